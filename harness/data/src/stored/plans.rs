//! The tables that a results file and the history hold beside their results.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::work::StoredWork;
use crate::files::{FileError, RESULTS_DOCUMENT};
use crate::results::{Features, Knob, Metric, Qualified, Record, Refused, RunResults, ScenarioResult};

/// The parts of a run's scenarios and records that its results cannot represent.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RunPlans {
    /// The work of each row, keyed by scenario and row name. In older files it is missing and follows from the
    /// scenario.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub plans: BTreeMap<String, StoredWork>,
    /// The record of each row that has events.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub records: BTreeMap<String, Record>,
    /// The rows that failed because no request was served.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub served_nothing: BTreeSet<String>,
    /// The requested runs that were refused.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub refused: Vec<Refused>,
    /// The classification of each row's metrics that are not simply exact or measured.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub numbers: BTreeMap<String, BTreeMap<String, Qualified>>,
    /// The benchmark settings that were doubled in reruns of each row.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub doubled: BTreeMap<String, Vec<Knob>>,
    /// The cargo features of the program; none if they are unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub features: Option<Features>,
}

impl RunPlans {
    /// Reads only these tables from a results file.
    pub fn read(path: &Path) -> Result<RunPlans, FileError> {
        RESULTS_DOCUMENT.read(path)
    }

    /// Returns the tables for the rows of these runs.
    pub(crate) fn of_runs<'a>(runs: impl IntoIterator<Item = &'a RunResults>) -> RunPlans {
        let mut plans = RunPlans::default();
        for run in runs {
            plans.refused.extend(run.refused.iter().cloned());
            for row in &run.results {
                plans.enter(row);
                plans.enter_numbers(row);
            }
        }
        plans
    }

    /// Stores a row's work, its record, the kind of its failure and its program's features.
    pub fn enter(&mut self, row: &ScenarioResult) {
        self.plans.insert(row_key(row), StoredWork::from(&row.scenario));
        if !row.record.is_empty() {
            self.records.insert(row_key(row), row.record.clone());
        }
        self.features.clone_from(&row.features);
        self.served_nothing.extend(row.served_nothing.then(|| row_key(row)));
    }

    fn enter_numbers(&mut self, row: &ScenarioResult) {
        let number_of = row.classifier();
        let qualified = |metric: &Metric| Some((metric.key.to_string(), Qualified::of(number_of(metric))?));
        let numbers: BTreeMap<_, _> = row.metrics.iter().filter_map(qualified).collect();
        if !numbers.is_empty() {
            self.numbers.insert(row_key(row), numbers);
        }
        self.doubled.extend(row.doubled.clone().map(|knobs| (row_key(row), knobs)));
    }

    /// Completes a row that was read from the same file.
    pub fn restore(&self, row: &mut ScenarioResult) {
        let key = row_key(row);
        if let Some(work) = self.plans.get(&key) {
            work.restore(&mut row.scenario);
        }
        row.record = self.records.get(&key).cloned().unwrap_or_default();
        row.served_nothing |= self.served_nothing.contains(&key);
        row.doubled = self.doubled.get(&key).cloned();
        row.features.clone_from(&self.features);
    }
}

fn row_key(row: &ScenarioResult) -> String {
    format!("{} {}", row.scenario.name, row.row_name())
}
