//! The plans that a results file holds beside its results.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::files::{self, FileError, RESULTS_DOCUMENT};
use crate::released::stored_work::StoredWork;
use crate::results::{Knob, Metric, Qualified, RunResults, ScenarioResult};
use crate::row::{Record, Row};
use crate::scenario::plan::Work;

/// The parts of a run's plans and records that its results cannot represent.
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
}

/// A protocol that was refused for a scenario before the start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Refused {
    /// The scenario's name.
    pub scenario: String,
    /// The protocol's name.
    pub protocol: String,
    /// The reason for the refusal, on one line.
    pub reason: String,
}

/// A results file as it is written.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "RunResults")]
pub struct PlannedRun<'a> {
    /// The results.
    #[serde(flatten)]
    pub run: &'a RunResults,
    /// The plans of the results.
    #[serde(flatten)]
    pub plans: &'a RunPlans,
}

impl PlannedRun<'_> {
    /// Writes the results file atomically.
    pub fn write(&self, path: &Path) -> Result<(), FileError> {
        files::write_readable_results(path, self)
    }
}

impl RunPlans {
    /// Reads the plans from a results file.
    pub fn read(path: &Path) -> Result<RunPlans, FileError> {
        RESULTS_DOCUMENT.read(path)
    }

    /// Stores a row's work, its record and the classification of its numbers.
    pub fn enter(&mut self, row: &Row) {
        let result = &row.result;
        self.plans.insert(row_key(result), StoredWork::from(row));
        if !row.record.is_empty() {
            self.records.insert(row_key(result), row.record.clone());
        }
        self.served_nothing.extend(row.served_nothing.then(|| row_key(result)));
        let number_of = result.classifier();
        let qualified = |metric: &Metric| Some((metric.name.clone(), Qualified::of(number_of(metric))?));
        let numbers: BTreeMap<_, _> = result.metrics.iter().filter_map(qualified).collect();
        if !numbers.is_empty() {
            self.numbers.insert(row_key(result), numbers);
        }
    }

    /// Stores the knobs that were doubled for a row.
    pub fn note_doubled(&mut self, result: &ScenarioResult, knobs: Vec<Knob>) {
        self.doubled.insert(row_key(result), knobs);
    }

    /// Returns the knobs that were doubled for a row, or `None` if the row was not checked with all requested knobs.
    pub fn doubled_in(&self, result: &ScenarioResult) -> Option<&[Knob]> {
        self.doubled.get(&row_key(result)).map(Vec::as_slice)
    }

    /// Returns the work of a row.
    pub fn work(&self, result: &ScenarioResult) -> Work {
        let stored = self.plans.get(&row_key(result)).and_then(|work| work.under(&result.scenario));
        stored.unwrap_or_else(|| Work::from(&result.scenario))
    }

    /// Combines a result from the same file with its plan and record into a row.
    pub fn row(&self, result: &ScenarioResult) -> Row {
        let record = self.records.get(&row_key(result)).cloned().unwrap_or_default();
        let deployment = self.plans.get(&row_key(result)).and_then(StoredWork::deployment);
        let mut row = Row { work: self.work(result), deployment, record, ..Row::from(result.clone()) };
        row.served_nothing |= self.served_nothing.contains(&row_key(result));
        row
    }

    /// Converts all results from the same file into rows.
    pub fn rows(&self, run: &RunResults) -> Vec<Row> {
        run.results.iter().map(|result| self.row(result)).collect()
    }

    /// Adds the plans and records of other rows.
    pub fn extend(&mut self, other: RunPlans) {
        self.plans.extend(other.plans);
        self.records.extend(other.records);
        self.served_nothing.extend(other.served_nothing);
    }

    /// Returns the plan of a single row.
    pub(super) fn for_result(&self, result: &ScenarioResult) -> RunPlans {
        let mut plans = RunPlans::default();
        if self.plans.contains_key(&row_key(result)) {
            plans.enter(&self.row(result));
        }
        plans
    }
}

fn row_key(result: &ScenarioResult) -> String {
    format!("{} {}", result.scenario.name, result.row_name())
}
