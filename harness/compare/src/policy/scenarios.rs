//! The scenarios that a policy names: those of its own files, and built-in ones.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use consensus_bench_data::scenario::{Lifespan, Placement, Scenario, ScenarioError, Scenarios, Work};
use consensus_bench_run::workloads::Workload;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Policy;
use crate::benchmark::{Benchmark, ClosedLoop, LONG_LIFE, LOOPS, PATHS_NAME, standard_scenarios};

/// The time limit of the long life, as a multiple of a block's length.
const BLOCKS_PER_LIFE: f64 = 80.0;

/// The project's own scenarios.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(super) struct ScenariosPolicy {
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
}

impl Policy {
    /// Returns the policy's own scenarios, the preset `quick`, and the standard benchmarks. An own scenario overrides a
    /// built-in one, so that it is unaffected when a later version ships a scenario of the same name.
    fn known_scenarios(&self) -> Result<Scenarios, ScenarioError> {
        let mut known = Scenarios::of_profile("quick")?;
        let own = self.own_scenarios()?;
        known.all.extend(standard_scenarios());
        known.all.retain(|scenario| !own.contains_key(&scenario.name));
        known.all.splice(0..0, own.into_values().map(|(_, scenario)| scenario));
        Ok(known)
    }

    fn own_scenarios(&self) -> Result<BTreeMap<String, (PathBuf, Scenario)>, ScenarioError> {
        let mut all = BTreeMap::<String, (PathBuf, Scenario)>::new();
        for path in self.scenario_files() {
            for scenario in Scenarios::read(&path)?.all {
                // Rows are identified by name, so only one of two scenarios with the same name would be judged.
                let name = scenario.name.clone();
                if let Some((other, _)) = all.get(&name) {
                    let reason =
                        format!("{} has a scenario `{name}` too: rename one of them", other.display());
                    return Err(ScenarioError::Syntax { file: path.display().to_string(), reason });
                }
                all.insert(name, (path.clone(), Scenario { placement: Placement::default(), ..scenario }));
            }
        }
        Ok(all)
    }
}

impl Policy {
    /// Returns the scenarios that can be named besides those of `file`: the policy's own, and the standard benchmarks.
    pub fn scenarios_beside(&self, file: &Scenarios) -> Result<Vec<Scenario>, ScenarioError> {
        let mut names: BTreeSet<String> = file.all.iter().map(|scenario| scenario.name.clone()).collect();
        let all =
            self.own_scenarios()?.into_values().map(|(_, scenario)| scenario).chain(standard_scenarios());
        Ok(all.filter(|scenario| names.insert(scenario.name.clone())).collect())
    }

    /// Returns the named scenarios.
    pub fn scenarios_named(&self, names: &[String]) -> Result<Vec<Scenario>, ScenarioError> {
        let known = self.known_scenarios()?;
        with_all_paths(names, &known).iter().map(|name| known.take(name)).collect()
    }

    /// Returns the benchmarks of every comparison: the closed loops, the long life, and those that `[exact]` lists.
    pub fn listed_benchmarks(&self) -> Result<Vec<Benchmark>, ScenarioError> {
        let span = Lifespan { commands: None, limit_s: BLOCKS_PER_LIFE * self.paired.block_ms / 1e3 };
        let life = Scenario { work: Work::LongLife(span), ..Scenario::named(LONG_LIFE) };
        let timed = LOOPS.iter().map(ClosedLoop::scenario).chain([life]).map(Benchmark::of);
        let listed = self.benchmarks_named(&self.exact.scenarios)?;
        Ok(timed.chain(listed.into_iter().filter(|one| !matches!(one, Benchmark::Timed { .. }))).collect())
    }

    /// Returns the named benchmarks. An own scenario in virtual time is also a workload.
    pub fn benchmarks_named(&self, names: &[String]) -> Result<Vec<Benchmark>, ScenarioError> {
        let own = self.own_scenarios()?;
        let mut benchmarks = Vec::new();
        for scenario in self.scenarios_named(names)? {
            if scenario.work.is_virtual() && own.contains_key(&scenario.name) {
                benchmarks.push(Benchmark::Workload(Workload::Scenario(scenario.clone().into())));
            }
            benchmarks.push(Benchmark::of(scenario));
        }
        Ok(benchmarks)
    }

    /// Returns every benchmark that can be named.
    pub fn all_benchmarks(&self) -> Result<Vec<Benchmark>, ScenarioError> {
        let names: Vec<String> =
            self.known_scenarios()?.all.into_iter().map(|scenario| scenario.name).collect();
        Ok([self.listed_benchmarks()?, self.benchmarks_named(&names)?].concat())
    }

    /// Returns the workloads among the benchmarks of every comparison.
    pub fn listed_workloads(&self) -> Result<Vec<Workload>, ScenarioError> {
        Ok(self.listed_benchmarks()?.iter().filter_map(Benchmark::workload).cloned().collect())
    }

    /// Returns the file of each of the policy's own scenarios, by the scenario's name.
    pub fn files_of_scenarios(&self) -> Result<BTreeMap<String, PathBuf>, ScenarioError> {
        Ok(self.own_scenarios()?.into_iter().map(|(name, (file, _))| (name, file)).collect())
    }

    /// Returns a note for each file with placement settings, which the gate ignores.
    pub fn ignored_placement_notes(&self) -> Vec<String> {
        let is_placed = |scenarios: Scenarios| {
            scenarios.all.iter().any(|scenario| scenario.placement != Placement::default())
        };
        let placed = self.scenario_files().filter(|path| Scenarios::read(path).is_ok_and(is_placed));
        placed
            .map(|path| {
                format!("{}: `place`, `hosts` and `generators` apply only to `run --file`", path.display())
            })
            .collect()
    }

    /// Returns the paths of the policy's scenario files.
    pub fn scenario_files(&self) -> impl Iterator<Item = PathBuf> {
        self.scenarios.files.iter().map(|file| self.scenarios.folder.join(file))
    }
}

/// Returns each name once, with the known paths in place of the name that stands for them all.
pub fn with_all_paths(names: &[String], known: &Scenarios) -> Vec<String> {
    let paths = || {
        known
            .all
            .iter()
            .filter(|scenario| scenario.work == Work::Path)
            .map(|scenario| scenario.name.clone())
            .collect()
    };
    let expand = |name: &String| {
        if name == PATHS_NAME && known.take(name).is_err() { paths() } else { vec![name.clone()] }
    };
    let mut seen = BTreeSet::new();
    names.iter().flat_map(expand).filter(|name| seen.insert(name.clone())).collect()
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
        let found = policy.scenarios_named(&["mine", "wan", "cost"].map(String::from)).unwrap();
        let built_in =
            Policy::shipped().unwrap().scenarios_named(&["wan", "cost"].map(String::from)).unwrap();
        assert_eq!((found[0].name.as_str(), &found[2]), ("mine", &built_in[1]));
        assert_ne!(found[1], built_in[0]);
        let own = folder.path().join("own.toml");
        let files = policy.files_of_scenarios().unwrap();
        assert_eq!((files.get("wan"), files.get("cost")), (Some(&own), None));

        let error = |names: &[&str]| {
            let names: Vec<String> = names.iter().map(|name| name.to_string()).collect();
            policy.scenarios_named(&names).unwrap_err().to_string()
        };
        assert!(error(&["mein"]).starts_with("no scenario `mein`; did you mean `mine`?"));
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
        let error = policy.scenarios_named(&[]).unwrap_err().to_string();
        assert!(
            error.contains("b.toml: ") && error.ends_with("has a scenario `mine` too: rename one of them")
        );
    }
}
