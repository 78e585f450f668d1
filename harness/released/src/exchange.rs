//! Receipts and exports.

use std::collections::BTreeMap;
use std::path::Path;

use consensus_bench_data::files::FileError;
use consensus_bench_data::results::{Manifest, Outcome, Qualified, Safety};
use consensus_bench_data::row::Run;
use consensus_bench_data::stored::StoredWork;
use consensus_bench_exchange::export::{self, Export, ExportError, ToolFormat};
use consensus_bench_exchange::receipt::{self, CheckedNumber, ReceiptComparison, Tally, ValueWithInterval};
use serde::{Deserialize, Serialize};

use crate::convert;
use crate::planned::PlannedResult;
use crate::results::RunResults;
use crate::scenario::Scenario;
use crate::store::Recorded;

/// The parts of a run that others can check.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Receipt {
    /// The run's id, which is its timestamp.
    pub run_id: String,
    /// The version, commit, machine and topologies. The command is reduced to the program's name, because its arguments
    /// may name private hosts.
    pub manifest: Manifest,
    /// The Git object id of the commit's `Cargo.lock`, or `None` if the working tree was modified or is not in Git.
    pub lock_file: Option<String>,
    /// The [`digest`](receipt::digest) of the program, or `None` if it has been rebuilt since the run.
    pub program: Option<String>,
    /// A row for each protocol and scenario.
    pub rows: Vec<ReceiptRow>,
}

crate::mirror! {
    Receipt, receipt::Receipt;
    equal: run_id, manifest, lock_file, program;
    lists: rows as rows;
}

/// The result of one protocol in one scenario.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ReceiptRow {
    /// The protocol's name in the suite.
    pub protocol: String,
    /// The library or server, with its version.
    pub implementation: String,
    /// The scenario as it ran, with its seed but without hooks.
    pub scenario: Scenario,
    /// The work that was done, if the scenario alone does not describe it.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<StoredWork>,
    /// The settings that differ from the defaults.
    pub settings: BTreeMap<String, f64>,
    /// The outcome of the row.
    pub outcome: Outcome,
    /// The reasons why the row's times are unreliable.
    pub disturbed: Vec<String>,
    /// The result of the safety check.
    pub safety: Safety,
    /// The counts, which are equal on every machine.
    pub equal: BTreeMap<String, f64>,
    /// The ratios that should hold on another machine, by reference protocol and metric.
    pub ratios: BTreeMap<String, BTreeMap<String, ValueWithInterval>>,
    /// The results of real-time fault cycles that should hold on another machine too, by fault and question.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub verdicts: BTreeMap<String, Tally>,
    /// The times and rates, which are specific to this machine.
    pub own: BTreeMap<String, ValueWithInterval>,
    /// The kinds of those counts, times and rates that are not plain exact or measured values, such as bounds.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub numbers: BTreeMap<String, Qualified>,
    /// The response times of the measured phase in nanoseconds, encoded as in an HdrHistogram log.
    pub histogram: Option<String>,
}

crate::mirror! {
    ReceiptRow, receipt::ReceiptRow;
    equal: protocol, implementation, settings, outcome, disturbed, safety, equal, ratios, verdicts, own,
        numbers, histogram;
    converted: scenario as plan;
    renamed: plan as work;
}

impl Receipt {
    /// Builds a receipt from a run's results. The caller adds the lock file, the program and the histograms, which are
    /// not part of the results.
    pub fn of(run: &RunResults) -> Receipt {
        receipt::Receipt::of(&run.into()).into()
    }

    /// Builds a receipt from a run's results and rows, so that it also holds the rows' events and sizes.
    #[doc(hidden)]
    pub fn of_rows(run: &RunResults, rows: &[PlannedResult]) -> Receipt {
        receipt::Receipt::of(&Run { rows: convert(rows), ..run.into() }).into()
    }

    /// Reads a receipt and verifies its digest.
    pub fn read(path: &Path) -> Result<Receipt, FileError> {
        receipt::Receipt::read(path).map(Into::into)
    }

    /// Writes the receipt atomically.
    pub fn write(&self, path: &Path) -> Result<(), FileError> {
        receipt::Receipt::from(self).write(path)
    }

    /// Pairs every number of this receipt with its counterpart in `other`. Overlapping intervals do not show that two
    /// runs agree: [`compare`](Receipt::compare) tests that.
    pub fn check(&self, other: &Receipt) -> Vec<CheckedNumber> {
        receipt::Receipt::from(self).check(&other.into())
    }

    /// Returns a line for each difference in the other run's conditions, with the numbers that it may change.
    pub fn differences(&self, other: &Receipt) -> Vec<String> {
        receipt::Receipt::from(self).differences(&other.into())
    }

    /// Keeps only the rows of these protocols and the ratios between them.
    pub fn keep(&mut self, protocols: &[String]) {
        let mut receipt = receipt::Receipt::from(&*self);
        receipt.keep(protocols);
        *self = receipt.into();
    }

    /// Compares this receipt with the receipt of a new run of its rows.
    pub fn compare(&self, new: &Receipt) -> ReceiptComparison {
        receipt::Receipt::from(self).compare(&new.into())
    }
}

impl ReceiptRow {
    /// Returns `scenario/protocol`.
    pub fn id(&self) -> String {
        format!("{}/{}", self.scenario.name, self.protocol)
    }
}

/// Converts the results of a run or a baseline into the format of another tool. `output` is the file's path. If the
/// format needs two files, their names are derived from it.
pub fn export(recorded: &Recorded, format: ToolFormat, output: &Path) -> Result<Export, ExportError> {
    export::export(&recorded.into(), format, output)
}
