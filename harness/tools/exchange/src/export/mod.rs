//! Exports the results of a run in the formats of other tools: benchmark trackers and critcmp.
//!
//! Every format identifies a metric by `scenario/protocol` and the metric's name. Anything that a format cannot
//! represent is left out and reported.

mod action_benchmark;
mod bencher;
mod critcmp;
mod open_metrics;

pub use open_metrics::escaped;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::ValueEnum;
use consensus_bench_data::results::{self, Metric, NumberKind, ScenarioResult, reason_not_to_compare};
use consensus_bench_data::sharing::shared_text;
use consensus_bench_store::NamedRuns;
use thiserror::Error;

/// The tool to export for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ToolFormat {
    /// Bencher's metric format, for its adapter `json`
    Bencher,
    /// github-action-benchmark: one smaller-is-better and one bigger-is-better file
    ActionBenchmark,
    /// critcmp: times and throughputs, each with its standard error
    Critcmp,
    /// OpenMetrics text, for Prometheus
    #[value(name = "openmetrics")]
    OpenMetrics,
}

/// The result of an export, which has not been written to disk yet.
#[derive(Clone, Debug, PartialEq)]
pub struct Export {
    /// The files to write.
    pub files: Vec<ExportedFile>,
    /// The rows and metrics that were left out, with the reasons.
    pub left_out: Vec<Remark>,
    /// The rows whose times and rates were left out because they were disturbed, with the causes.
    pub disturbed: Vec<Remark>,
}

/// A file of an export.
#[derive(Clone, Debug, PartialEq)]
pub struct ExportedFile {
    /// The path to write to.
    pub path: PathBuf,
    /// The content of the file.
    pub text: String,
    /// The number of values in the file.
    pub numbers: usize,
}

/// A note about a problem with a row or a metric.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remark {
    /// The name of the row, or of the row and the metric.
    pub name: String,
    /// The problem, as a clause to print after the name.
    pub reason: String,
}

/// An error that prevents an export. Its message is one line and gives the remedy.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum ExportError {
    /// None of the numbers can be exported.
    #[error("no number in `{name}` can be exported: {reason}")]
    Nothing {
        /// The name of the run or baseline.
        name: String,
        reason: String,
    },
    /// Two rows have the same name.
    #[error(
        "`{name}` has {row} twice, and other tools identify a row by this name: export a run that has it once"
    )]
    Twice {
        /// The name of the run or baseline.
        name: String,
        row: String,
    },
    /// Serializing the numbers as JSON failed.
    #[error("the numbers can't be written as JSON: {0}")]
    Json(#[from] serde_json::Error),
}

/// One metric of one row.
struct ExportedNumber<'a> {
    row: String,
    result: &'a ScenarioResult,
    metric: &'a Metric,
    /// The metric with its kind, such as a value or a bound.
    qualified: results::Number,
}

impl ExportedNumber<'_> {
    /// Returns the name that identifies this number in other tools: the row followed by the metric.
    fn id(&self) -> String {
        format!("{}/{}", self.row, self.metric.key)
    }

    /// Returns the 95 % confidence interval, if there is one with finite ends.
    fn interval(&self) -> Option<(f64, f64)> {
        self.qualified.interval().filter(|(lower, upper)| lower.is_finite() && upper.is_finite())
    }

    /// Returns the value, or the bound if the number is only a bound.
    fn value(&self) -> f64 {
        self.qualified.metric.value
    }

    fn left_out_remark(&self, reason: &str) -> Remark {
        Remark { name: self.id(), reason: reason.into() }
    }
}

/// Converts the results of a run or a baseline into the format of another tool. `output` is the file's path. If the
/// format needs two files, their names are derived from it.
pub fn export(recorded: &NamedRuns, format: ToolFormat, output: &Path) -> Result<Export, ExportError> {
    let (numbers, mut left_out, disturbed) = collect_numbers(recorded)?;
    let (mut files, unfit) = match format {
        ToolFormat::Bencher => bencher::files(&numbers, output)?,
        ToolFormat::ActionBenchmark => action_benchmark::files(&numbers, output)?,
        ToolFormat::Critcmp => critcmp::files(&numbers, output)?,
        ToolFormat::OpenMetrics => open_metrics::files(&numbers, output),
    };
    files.iter_mut().for_each(|file| file.text = shared_text(&file.text));
    left_out.extend(unfit);
    if files.iter().all(|file| file.numbers == 0) {
        let of_noise =
            disturbed.first().map(|row| format!("{} was disturbed: repeat it on an idle machine", row.name));
        let first = of_noise.or(left_out.first().map(|left| format!("{}: {}", left.name, left.reason)));
        let reason = first.unwrap_or_else(|| "it has no numbers".into());
        return Err(ExportError::Nothing { name: recorded.name.clone(), reason });
    }
    Ok(Export { files, left_out, disturbed })
}

/// Returns the metrics of a row that other tools may take for its properties, each with its number. They would plot and
/// compare a disturbed time like any other, whatever its mark.
pub(crate) fn exported_metrics(row: &ScenarioResult) -> impl Iterator<Item = (&Metric, results::Number)> {
    let number_of = row.classifier();
    row.sound_metrics()
        .map(move |metric| (metric, number_of(metric)))
        .filter(|(_, number)| !number.is_disturbed)
}

type CollectedNumbers<'a> = (Vec<ExportedNumber<'a>>, Vec<Remark>, Vec<Remark>);

/// Returns the numbers that may be shown, remarks on the rows and metrics that are left out, and remarks on disturbed
/// rows.
fn collect_numbers(recorded: &NamedRuns) -> Result<CollectedNumbers<'_>, ExportError> {
    let mut rows: BTreeMap<String, &ScenarioResult> = BTreeMap::new();
    let mut numbers = Vec::new();
    let mut left_out = Vec::new();
    let mut disturbed = Vec::new();
    for result in recorded.runs.iter().flat_map(|run| &run.results) {
        let row = format!("{}/{}{}", result.scenario.name, result.protocol, result.variant_after("/"));
        if let Some(reason) = reason_not_to_compare(result) {
            left_out.push(Remark { name: row, reason });
            continue;
        }
        if rows.insert(row.clone(), result).is_some() {
            return Err(ExportError::Twice { name: recorded.name.clone(), row });
        }
        if !result.disturbed.is_empty() {
            disturbed.push(Remark { name: row.clone(), reason: result.disturbed.join("; ") });
        }
        for (metric, qualified) in exported_metrics(result) {
            let number = ExportedNumber { row: row.clone(), result, metric, qualified };
            match number.qualified.reason.filter(|_| number.qualified.kind == NumberKind::Absent) {
                None => numbers.push(number),
                Some(reason) => left_out.push(number.left_out_remark(reason)),
            }
        }
    }
    Ok((numbers, left_out, disturbed))
}

#[cfg(test)]
pub(crate) mod installed;
#[cfg(test)]
mod samples;
#[cfg(test)]
mod tests;
