//! The plans that a results file holds beside its results.

use std::collections::BTreeMap;
use std::path::Path;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::files::{self, FileError, RESULTS};
use crate::results::{RunResults, ScenarioResult};
use crate::scenario::legacy::work_of;
use crate::scenario::plan::Work;

/// What was planned for a run, beyond what the scenarios of its results say.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RunPlans {
    /// What was done in each row, by its scenario and its name. Older files have none: their scenarios say it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub plans: BTreeMap<String, Work>,
    /// What was asked for and did not run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub refused: Vec<Refused>,
}

/// A protocol that was refused for a scenario before the start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Refused {
    /// The scenario's name.
    pub scenario: String,
    /// The protocol's name.
    pub protocol: String,
    /// Why, on one line.
    pub reason: String,
}

/// A results file as it is written.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "RunResults")]
pub struct PlannedRun<'a> {
    /// The results.
    #[serde(flatten)]
    pub run: &'a RunResults,
    /// Their plans.
    #[serde(flatten)]
    pub plans: &'a RunPlans,
}

impl PlannedRun<'_> {
    /// Writes it, whole or not at all.
    pub fn write(&self, path: &Path) -> Result<(), FileError> {
        files::write_readable_results(path, self)
    }
}

impl RunPlans {
    /// The plans in a results file.
    pub fn read(path: &Path) -> Result<RunPlans, FileError> {
        RESULTS.read(path)
    }

    /// Notes what was done in a row.
    pub fn enter(&mut self, result: &ScenarioResult, work: Work) {
        self.plans.insert(row_of(result), work);
    }

    /// What was done in a row.
    pub fn work_of(&self, result: &ScenarioResult) -> Work {
        self.plans.get(&row_of(result)).cloned().unwrap_or_else(|| work_of(&result.scenario))
    }

    /// The plan of one row alone.
    pub(super) fn of(&self, result: &ScenarioResult) -> RunPlans {
        let row = self.plans.get_key_value(&row_of(result)).map(|(row, work)| (row.clone(), work.clone()));
        RunPlans { plans: row.into_iter().collect(), refused: Vec::new() }
    }
}

fn row_of(result: &ScenarioResult) -> String {
    format!("{} {}", result.scenario.name, result.row_name())
}
