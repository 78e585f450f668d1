//! The scenarios that a policy names: those of its own files, and built-in ones.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use consensus_bench_data::plan::{Placement, Plan, Plans};
use consensus_bench_data::scenario::ScenarioError;
use consensus_bench_run::workloads::Workload;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Policy;

/// The name that stands for all paths among the scenarios of `[exact]`.
pub(crate) const PATHS_NAME: &str = "paths";

/// The project's own scenarios.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct ScenariosPolicy {
    /// The scenario files, as paths relative to the policy's folder.
    files: Vec<PathBuf>,
    /// The folder of the policy, or an empty path if no file is named.
    #[serde(skip)]
    folder: PathBuf,
}

impl ScenariosPolicy {
    /// Makes the files relative to the policy at `path`.
    pub(super) fn relative_to(self, path: &Path) -> Self {
        let folder = if self.files.is_empty() { None } else { path.parent() };
        ScenariosPolicy { folder: folder.map(Path::to_path_buf).unwrap_or_default(), ..self }
    }

    pub(crate) fn paths(&self) -> impl Iterator<Item = PathBuf> {
        self.files.iter().map(|file| self.folder.join(file))
    }
}

impl Policy {
    /// Returns the plans of the named scenarios. The policy's own scenario overrides a built-in one, so that it is
    /// unaffected when a later version ships a scenario of the same name.
    pub(crate) fn plans_named(&self, names: &[String]) -> Result<Vec<Plan>, ScenarioError> {
        let mut known = Plans::of_profile("quick")?;
        let own = self.own_plans()?;
        known.all.retain(|plan| !own.contains_key(&plan.name));
        known.all.splice(0..0, own.values().map(|(_, plan)| plan.clone()));
        let named =
            |name: &String| own.get(name).map_or_else(|| known.take(name), |(_, plan)| Ok(plan.clone()));
        names.iter().filter(|name| *name != PATHS_NAME || own.contains_key(*name)).map(named).collect()
    }

    /// Returns the workloads that all tiers judge: the paths and the policy's own scenarios, as far as `[exact]` lists
    /// them. An own scenario replaces a path of the same name.
    pub(crate) fn workloads(&self) -> Result<Vec<Workload>, ScenarioError> {
        let (own, listed) = (self.own_plans()?, &self.exact.scenarios);
        let has_paths = listed.iter().any(|name| name == PATHS_NAME) && !own.contains_key(PATHS_NAME);
        let paths = Workload::paths().filter(|path| has_paths && !own.contains_key(path.name()));
        let scenarios =
            listed.iter().filter_map(|name| own.get(name)).filter(|(_, plan)| plan.work.is_virtual());
        Ok(paths.chain(scenarios.map(|(_, plan)| Workload::Scenario(Box::new(plan.clone())))).collect())
    }

    /// Returns the file of each of the policy's own scenarios, by the scenario's name.
    pub(crate) fn files_of_scenarios(&self) -> Result<BTreeMap<String, PathBuf>, ScenarioError> {
        Ok(self.own_plans()?.into_iter().map(|(name, (file, _))| (name, file)).collect())
    }

    /// Returns a note for each file with placement settings, which the gate ignores.
    pub(crate) fn ignored_placement_notes(&self) -> Vec<String> {
        let is_placed = |plans: Plans| plans.all.iter().any(|plan| plan.placement != Placement::default());
        let placed = self.scenarios.paths().filter(|path| Plans::read(path).is_ok_and(is_placed));
        placed
            .map(|path| {
                format!("{}: `place`, `hosts` and `generators` apply only to `run --file`", path.display())
            })
            .collect()
    }

    fn own_plans(&self) -> Result<BTreeMap<String, (PathBuf, Plan)>, ScenarioError> {
        let mut all = BTreeMap::<String, (PathBuf, Plan)>::new();
        for path in self.scenarios.paths() {
            for plan in Plans::read(&path)?.all {
                // Rows are identified by name, so only one of two scenarios with the same name would be judged.
                let name = plan.name.clone();
                if let Some((other, _)) = all.get(&name) {
                    let reason =
                        format!("{} has a scenario `{name}` too: rename one of them", other.display());
                    return Err(ScenarioError::Syntax { file: path.display().to_string(), reason });
                }
                all.insert(name, (path.clone(), Plan { placement: Placement::default(), ..plan }));
            }
        }
        Ok(all)
    }
}

/// Returns the paths that a policy has judged.
pub fn paths_of(policy: &Policy) -> Vec<Workload> {
    let all = policy.workloads().unwrap_or_default();
    all.into_iter().filter(|workload| matches!(workload, Workload::Path(_))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOAD: &str = "measure = { kind = \"exact\", topologies = [\"lan\"] }\n";

    fn scenario(name: &str) -> String {
        format!("[[scenario]]\nname = \"{name}\"\n{LOAD}")
    }

    #[test]
    fn scenario_files_are_relative_to_the_policy_and_override_builtins() {
        let folder = tempfile::tempdir().unwrap();
        let write = |file: &str, text: &str| std::fs::write(folder.path().join(file), text).unwrap();
        write("own.toml", &(scenario("mine") + &scenario("wan")));
        write("policy.toml", "[scenarios]\nfiles = [\"own.toml\"]\n");
        let policy = Policy::read(&folder.path().join("policy.toml")).unwrap();
        let found = policy.plans_named(&["mine", "wan", "cost"].map(String::from)).unwrap();
        let built_in = Policy::shipped().unwrap().plans_named(&["wan", "cost"].map(String::from)).unwrap();
        assert_eq!((found[0].name.as_str(), &found[2]), ("mine", &built_in[1]));
        assert_ne!(found[1], built_in[0]);
        let (own, files) = (folder.path().join("own.toml"), policy.files_of_scenarios().unwrap());
        assert_eq!((files.get("wan"), files.get("cost")), (Some(&own), None));

        let error = |names: &[&str]| {
            let names: Vec<String> = names.iter().map(|name| name.to_string()).collect();
            policy.plans_named(&names).unwrap_err().to_string()
        };
        assert!(error(&["mein"]).starts_with("no scenario `mein`; available: mine, wan, low_load"));
        write("own.toml", &scenario("mine").replace("lan", "nowhere"));
        assert!(error(&["cost"]).contains("own.toml: scenario `mine`: measure.topologies"));
    }

    #[test]
    fn two_files_with_a_scenario_of_one_name_are_refused() {
        let folder = tempfile::tempdir().unwrap();
        for file in ["a.toml", "b.toml"] {
            std::fs::write(folder.path().join(file), scenario("mine")).unwrap();
        }
        let text = "[scenarios]\nfiles = [\"a.toml\", \"b.toml\"]\n";
        let policy = Policy::parse(&folder.path().join("policy.toml"), text).unwrap();
        let error = policy.plans_named(&[]).unwrap_err().to_string();
        assert!(
            error.contains("b.toml: ") && error.ends_with("has a scenario `mine` too: rename one of them")
        );
    }
}
