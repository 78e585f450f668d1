//! The file of exact metrics. Counts in virtual time are the same on every machine, so the file is committed.

use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::files::{self, Document, FileError};
use crate::metric::Variant;
use crate::results::{Class, ScenarioResult};
use crate::scenario::{USUAL_SEED, Work};

/// The schema version of [`ExactValues`]. A file has the lowest version that can express it, which is 1 without `tasks`.
const EXACT_SCHEMA_VERSION: u32 = 2;
const VERSION_WITHOUT_TASKS: u32 = 1;
const EXACT_DOCUMENT: Document = Document { what: "exact counts", version: EXACT_SCHEMA_VERSION };

/// The values of exact metrics by row and name. A row is named `scenario/protocol`, followed by `/seed=N` if the seed
/// is not the default. The file has one metric per line, so that diffs are readable.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ExactValues {
    schema_version: u32,
    rows: BTreeMap<String, BTreeMap<String, f64>>,
    /// The digests of the tasks of rows with custom scenarios.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    tasks: BTreeMap<String, String>,
}

impl Default for ExactValues {
    fn default() -> Self {
        ExactValues::from(BTreeMap::new())
    }
}

impl From<BTreeMap<String, BTreeMap<String, f64>>> for ExactValues {
    fn from(rows: BTreeMap<String, BTreeMap<String, f64>>) -> Self {
        ExactValues { schema_version: VERSION_WITHOUT_TASKS, rows, tasks: BTreeMap::new() }
    }
}

impl ExactValues {
    /// Collects the exact metrics of all rows in the form stored in files; see [`ExactValues::without_zeros`].
    pub fn of<'a>(results: impl IntoIterator<Item = &'a ScenarioResult>) -> Self {
        ExactValues::with_zeros(results).without_zeros()
    }

    /// Collects the exact metrics including zeros, so that a count that rises from zero is judged as worse rather than
    /// as new.
    pub fn with_zeros<'a>(results: impl IntoIterator<Item = &'a ScenarioResult>) -> Self {
        let mut rows: BTreeMap<String, BTreeMap<String, f64>> = BTreeMap::new();
        for result in results {
            let values = exact_metrics(result);
            if !values.is_empty() {
                rows.insert(row_of(result), values);
            }
        }
        ExactValues::from(rows)
    }

    /// Removes all zeros, which keeps the file easy to read.
    pub fn without_zeros(mut self) -> Self {
        self.rows.values_mut().for_each(|row| row.retain(|_, value| *value != 0.0));
        self.rows.retain(|_, row| !row.is_empty());
        self.with_tasks([])
    }

    /// Reads the values from a file.
    pub fn read(path: &Path) -> Result<Self, FileError> {
        EXACT_DOCUMENT.read(path)
    }

    /// Parses the content of a file. `path` is used in error messages.
    pub fn parse(path: &Path, text: &[u8]) -> Result<Self, FileError> {
        EXACT_DOCUMENT.parse(path, text)
    }

    /// Writes the values to a file atomically.
    pub fn write(&self, path: &Path) -> Result<(), FileError> {
        let text = self
            .to_text()
            .map_err(|error| FileError::NotJson { path: path.into(), reason: error.to_string() })?;
        files::write_atomically(path, text.as_bytes())
    }

    /// Serializes the values as the text of their file.
    pub fn to_text(&self) -> Result<String, serde_json::Error> {
        Ok(serde_json::to_string_pretty(self)? + "\n")
    }

    /// Adds the rows of `others`, replacing rows with the same name.
    pub fn with(mut self, others: ExactValues) -> Self {
        self.tasks.retain(|row, _| !others.rows.contains_key(row));
        self.rows.extend(others.rows);
        self.with_tasks(others.tasks)
    }

    /// Keeps only the rows for which `wanted` returns true.
    pub fn only(mut self, wanted: impl Fn(&str) -> bool) -> Self {
        self.rows.retain(|row, _| wanted(row));
        self.with_tasks([])
    }

    /// Adds task digests by row. Digests of rows without values are dropped.
    pub fn with_tasks(mut self, tasks: impl IntoIterator<Item = (String, String)>) -> Self {
        self.tasks.extend(tasks);
        self.tasks.retain(|row, _| self.rows.contains_key(row));
        self.schema_version =
            if self.tasks.is_empty() { VERSION_WITHOUT_TASKS } else { EXACT_SCHEMA_VERSION };
        self
    }

    /// Returns the digest of a row's task, or `None` for built-in scenarios and in older files.
    pub fn task(&self, row: &str) -> Option<&str> {
        self.tasks.get(row).map(String::as_str)
    }

    /// Returns the value of a metric in a row, if there is one.
    pub fn get(&self, row: &str, metric: &str) -> Option<f64> {
        self.rows.get(row)?.get(metric).copied()
    }

    /// Returns the values of a row, by metric.
    pub fn row(&self, row: &str) -> Option<&BTreeMap<String, f64>> {
        self.rows.get(row)
    }

    /// Returns all pairs of row name and metric name, in order.
    pub fn metrics(&self) -> impl Iterator<Item = (&str, &str)> + Clone {
        self.rows
            .iter()
            .flat_map(|(row, metrics)| metrics.keys().map(move |metric| (row.as_str(), metric.as_str())))
    }

    /// Returns each metric of a row with its value here and in `other`. Those that only `other` has come last.
    pub fn beside<'a>(
        &'a self,
        other: &'a ExactValues,
        row: &'a str,
    ) -> impl Iterator<Item = (&'a str, [Option<f64>; 2])> {
        let names = |values: &'a ExactValues| values.row(row).into_iter().flat_map(BTreeMap::keys);
        let added = names(other).filter(move |name| self.get(row, name).is_none());
        names(self)
            .chain(added)
            .map(move |name| (name.as_str(), [self, other].map(|values| values.get(row, name))))
    }

    /// Returns the names of the rows that `other` lacks.
    pub fn rows_beyond<'a>(&'a self, other: &'a ExactValues) -> impl Iterator<Item = &'a str> {
        self.rows().filter(|row| other.row(row).is_none())
    }

    /// Returns the names of all rows, in order.
    pub fn rows(&self) -> impl Iterator<Item = &str> {
        self.rows.keys().map(String::as_str)
    }
}

impl FromIterator<(String, String, f64)> for ExactValues {
    fn from_iter<I: IntoIterator<Item = (String, String, f64)>>(values: I) -> Self {
        let mut rows: BTreeMap<String, BTreeMap<String, f64>> = BTreeMap::new();
        for (row, metric, value) in values {
            rows.entry(row).or_default().insert(metric, value);
        }
        ExactValues::from(rows)
    }
}

/// Returns a row's exact metrics by name. Ratios to floors are omitted, because they follow from the other metrics.
pub fn exact_metrics(row: &ScenarioResult) -> BTreeMap<String, f64> {
    row.metrics
        .iter()
        .filter(|metric| metric.class == Class::Exact && metric.key.variant() != Variant::OverFloor)
        .map(|metric| (metric.key.to_string(), metric.value))
        .collect()
}

/// Returns the name of a result's row.
pub fn row_of(row: &ScenarioResult) -> String {
    let scenario = &row.scenario;
    let protocol = format!("{}{}", row.protocol, row.variant_after("/"));
    // The seeds of a workload count from 0.
    let usual = if scenario.work == Work::Path { 0 } else { USUAL_SEED };
    match scenario.seed {
        seed if seed == usual => format!("{}/{protocol}", scenario.name),
        seed => format!("{}/{protocol}/seed={seed}", scenario.name),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values_for_row(row: &str) -> ExactValues {
        ExactValues::from_iter([(row.to_string(), "messages".to_string(), 8.0)])
    }

    #[test]
    fn a_file_has_the_second_version_only_while_it_has_tasks() {
        let first = br#"{ "schema_version": 1, "rows": { "own/a": { "messages": 8.0 } } }"#;
        let read = |text: &[u8]| ExactValues::parse(Path::new("exact.json"), text).unwrap();
        assert_eq!(read(first), values_for_row("own/a"));
        let both = read(first).with(values_for_row("own/b").with_tasks([("own/b".into(), "1f".into())]));
        let text = both.to_text().unwrap();
        assert!(text.contains("\"schema_version\": 2"), "{text}");
        assert_eq!((read(text.as_bytes()).task("own/b"), both.task("own/a")), (Some("1f"), None));
        assert_eq!(both.clone().with(values_for_row("own/b")).task("own/b"), None);
        assert_eq!(both.only(|row| row == "own/a"), read(first));
    }
}
