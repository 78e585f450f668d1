//! The scenarios that a policy names: those of its own files, and built-in ones.

use std::path::{Path, PathBuf};

use consensus_bench_data::scenario::{self, Scenario, ScenarioError};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Policy;

/// Scenarios of one's own.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct ScenariosPolicy {
    /// Files of scenarios, as paths from the folder of the policy.
    files: Vec<PathBuf>,
    /// That folder; empty where no file is named.
    #[serde(skip)]
    folder: PathBuf,
}

impl ScenariosPolicy {
    /// As the policy at `path` has it.
    pub(super) fn beside(self, path: &Path) -> Self {
        let folder = if self.files.is_empty() { None } else { path.parent() };
        ScenariosPolicy { folder: folder.map(Path::to_path_buf).unwrap_or_default(), ..self }
    }

    fn paths(&self) -> impl Iterator<Item = PathBuf> {
        self.files.iter().map(|file| self.folder.join(file))
    }
}

impl Policy {
    /// Scenarios by name. One of the policy's own takes the place of a built-in one, so that it stays what it is when a
    /// later version ships another one of its name.
    pub(crate) fn scenarios_called(&self, names: &[String]) -> Result<Vec<Scenario>, ScenarioError> {
        let mut all: Vec<Scenario> = self.own_scenarios()?.into_iter().map(|(_, own)| own).collect();
        let others = scenario::profile("quick")?;
        let is_new = |scenario: &Scenario| all.iter().all(|own| own.name != scenario.name);
        let others: Vec<Scenario> = others.into_iter().filter(is_new).collect();
        all.extend(others);
        names.iter().map(|name| scenario::find(&all, name).cloned()).collect()
    }

    /// The file of a scenario; none of a built-in one.
    pub(crate) fn file_of(&self, name: &str) -> Result<Option<PathBuf>, ScenarioError> {
        Ok(self.own_scenarios()?.into_iter().find(|(_, own)| own.name == name).map(|(file, _)| file))
    }

    fn own_scenarios(&self) -> Result<Vec<(PathBuf, Scenario)>, ScenarioError> {
        let mut all: Vec<(PathBuf, Scenario)> = Vec::new();
        for path in self.scenarios.paths() {
            for scenario in scenario::read(&path)? {
                // Rows go by the name, so that of two with one name only one would be judged.
                if let Some((other, _)) = all.iter().find(|(_, other)| other.name == scenario.name) {
                    let (file, name) = (path.display().to_string(), &scenario.name);
                    let reason =
                        format!("{} has a scenario `{name}` too: rename one of them", other.display());
                    return Err(ScenarioError::Syntax { file, reason });
                }
                all.push((path.clone(), scenario));
            }
        }
        Ok(all)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOAD: &str = "measure = { kind = \"exact\", topologies = [\"lan\"] }\n";

    fn scenario(name: &str) -> String {
        format!("[[scenario]]\nname = \"{name}\"\n{LOAD}")
    }

    #[test]
    fn files_are_found_from_the_policys_folder_and_come_before_what_is_built_in() {
        let folder = tempfile::tempdir().unwrap();
        let write = |file: &str, text: &str| std::fs::write(folder.path().join(file), text).unwrap();
        write("own.toml", &(scenario("mine") + &scenario("wan")));
        write("policy.toml", "[scenarios]\nfiles = [\"own.toml\"]\n");
        let policy = Policy::read(&folder.path().join("policy.toml")).unwrap();
        let found = policy.scenarios_called(&["mine", "wan", "cost"].map(String::from)).unwrap();
        let built_in =
            Policy::shipped().unwrap().scenarios_called(&["wan", "cost"].map(String::from)).unwrap();
        assert_eq!((found[0].name.as_str(), &found[2]), ("mine", &built_in[1]));
        assert_ne!(found[1], built_in[0]);
        let own = Some(folder.path().join("own.toml"));
        assert_eq!((policy.file_of("wan").unwrap(), policy.file_of("cost").unwrap()), (own, None));

        let error = |names: &[&str]| {
            let names: Vec<String> = names.iter().map(|name| name.to_string()).collect();
            policy.scenarios_called(&names).unwrap_err().to_string()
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
        let error = policy.scenarios_called(&[]).unwrap_err().to_string();
        assert!(
            error.contains("b.toml: ") && error.ends_with("has a scenario `mine` too: rename one of them")
        );
    }
}
