//! Reads the result files of other tools into a common table. Each row records how its times were measured, and
//! imported numbers are never ranked against those of a run.
//!
//! A history of operations is also checked for safety.

mod beside;
mod clock;
mod etcd_benchmark;
mod file;
mod finding;
mod go_ycsb;
mod histograms;
mod history;
mod k6;
mod lines;
mod moment;
mod notation;
mod old_histogram;
mod open_messaging;
mod operation;
mod place;
mod runs;
mod text;
mod values;
mod verdict;
mod ycsb;

use std::path::{Path, PathBuf};

use consensus_bench_data::escape::printable;
use consensus_bench_run::safety::transactions::IsolationLevel;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use thiserror::Error;

pub use beside::beside;
pub(crate) use beside::{put_beside, put_files_beside};
pub(crate) use file::file_of;
pub(crate) use finding::{ViolationReport, findings_page};
pub(crate) use text::imported_table;
pub use text::{HEADS, cells, legend, safety};
pub use verdict::HistoryVerdict;

/// The results imported from one file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Imported {
    /// The name of the results, chosen by the user or taken from the file.
    pub name: String,
    /// The tool that wrote the file.
    pub tool: String,
    /// A row for each kind of request.
    pub rows: Vec<ImportedRow>,
    /// The result of the safety check, or `None` if the file records no responses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdict: Option<HistoryVerdict>,
}

/// The results for one kind of request.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ImportedRow {
    /// The tool's name for this kind of request.
    pub requests: String,
    /// Whether times are measured from when a request was due rather than from when it was sent, or `None` if the file
    /// does not say.
    pub with_waiting: Option<bool>,
    /// Requests per second.
    pub per_s: Option<f64>,
    /// Share of requests that succeeded.
    pub success: Option<f64>,
    /// Pairs of a percentile (such as 50, 99 or 99.9) and its time in nanoseconds. Percentile 100 is the maximum.
    pub ns: Vec<(f64, f64)>,
    /// The share of the timed requests that got an answer, if `ns` counts the others as the slowest. Otherwise `ns` covers
    /// only the requests that succeeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answered: Option<f64>,
}

impl Imported {
    /// Returns whether the responses violate a guarantee, in which case no number may be shown.
    pub fn is_unsafe(&self) -> bool {
        self.verdict.as_ref().is_some_and(|verdict| !verdict.violations.is_empty())
    }

    /// Returns whether the file has responses that could not be checked.
    pub(crate) fn is_unchecked(&self) -> bool {
        self.verdict.as_ref().is_some_and(|verdict| !verdict.undecided.is_empty())
    }
}

/// The percentiles that are imported if a tool reports them.
const PERCENTILES: [f64; 5] = [50.0, 95.0, 99.0, 99.9, 100.0];

/// Requests that a tool has left out of its times are negligible up to this share of those beyond a percentile.
const NEGLIGIBLE_SHARE: f64 = 0.1;

impl ImportedRow {
    /// Returns whether a percentile is only a lower bound, because requests without an answer would have raised it.
    pub fn is_bound(&self, percent: f64) -> bool {
        match (self.answered, self.success) {
            (Some(answered), _) => 100.0 * answered < percent,
            // A row without any success has the times of the failures themselves.
            (None, Some(success)) => {
                success > 0.0 && 1.0 - success > NEGLIGIBLE_SHARE * (1.0 - percent / 100.0)
            }
            (None, None) => false,
        }
    }

    /// Returns whether all numbers are finite, so that the row can be written as JSON and read back.
    fn is_finite(&self) -> bool {
        let times = self.ns.iter().map(|(_, ns)| *ns);
        times.chain(self.per_s).chain(self.success).all(f64::is_finite)
    }

    fn has_numbers(&self) -> bool {
        !self.ns.is_empty() || self.per_s.is_some() || self.success.is_some()
    }
}

/// The information about a file that only the user can supply.
#[derive(Clone, Debug)]
pub struct Options {
    /// The name for the results. The default is the file's name.
    pub name: Option<String>,
    /// Nanoseconds in one unit of a histogram's values.
    pub ns_per_unit: f64,
    /// The isolation level that the system guarantees for transactions.
    pub promise: IsolationLevel,
    /// Nanoseconds in one unit of a history's times, if they are numbers rather than dates.
    pub ns_per_time: f64,
    /// The initial value of a history's objects, in the history's notation. For sets and queues it is a list of
    /// elements. By default they start empty.
    pub initial: Option<String>,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            name: None,
            ns_per_unit: 1.0,
            promise: IsolationLevel::StrictlySerializable,
            ns_per_time: 1.0,
            initial: None,
        }
    }
}

/// An error that prevents an import. Its message is one line that names the file, the cause and the remedy.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum ImportError {
    /// The file cannot be read.
    #[error("{}: {source}", path.display())]
    Unreadable { path: PathBuf, source: std::io::Error },
    /// The file is too large to load into memory.
    #[error("{}: larger than 1 GiB: split it, or import the tool's summary", path.display())]
    TooLarge { path: PathBuf },
    /// The file is in none of the known formats.
    #[error(
        "{}: not a file that can be imported: an HdrHistogram log, a history of operations (JSON or EDN, whose entries have \
         `process`, `type` and `f`), or a result of etcd's benchmark, k6, the OpenMessaging Benchmark or YCSB", path.display()
    )]
    Unknown { path: PathBuf },
    /// The file cannot be parsed in any format, for example because it is empty.
    #[error("{}: {reason}", path.display())]
    Unusable {
        path: PathBuf,
        /// A description of the problem.
        reason: String,
    },
    /// The file is in a known format, but is damaged or lacks required data.
    #[error("{}: {tool}: {reason}", path.display())]
    Damaged {
        path: PathBuf,
        /// The tool that appears to have written the file.
        tool: &'static str,
        /// A description of the problem and its location.
        reason: String,
    },
}

/// A reader of one tool's files.
struct Reader {
    tool: &'static str,
    /// Parses a text. Returns `None` if it is not in the tool's format.
    read: fn(&str, &Options) -> Option<Result<ParsedFile, String>>,
    /// Whether `read` skips the lines that it does not know, and so would ignore the results of other tools.
    skips_lines: bool,
    /// Returns whether a line is a part of the tool's results.
    is_result: fn(&str) -> bool,
}

/// The data that a reader extracts from a file.
#[derive(Debug, Default)]
struct ParsedFile {
    rows: Vec<ImportedRow>,
    verdict: Option<HistoryVerdict>,
    /// The details of the verdict's first violations.
    findings: Vec<ViolationReport>,
}

impl From<Vec<ImportedRow>> for ParsedFile {
    fn from(rows: Vec<ImportedRow>) -> ParsedFile {
        ParsedFile { rows, ..ParsedFile::default() }
    }
}

const HISTORY: &str = "history of operations";

/// The readers, in the order in which they are tried. Histories come first: they can be far larger than other results,
/// and their first entry is enough to recognise them.
const READERS: [Reader; 8] = [
    Reader { tool: HISTORY, read: history::read, skips_lines: false, is_result: history::is_result },
    Reader { tool: HISTORY, read: history::read_lines, skips_lines: true, is_result: lines::is_result },
    Reader { tool: "YCSB", read: ycsb::read, skips_lines: true, is_result: ycsb::is_result },
    Reader { tool: "YCSB", read: go_ycsb::read, skips_lines: true, is_result: go_ycsb::is_result },
    Reader {
        tool: "etcd benchmark",
        read: etcd_benchmark::read,
        skips_lines: true,
        is_result: etcd_benchmark::is_result,
    },
    Reader { tool: "k6", read: k6::read, skips_lines: false, is_result: k6::is_result },
    Reader {
        tool: "OpenMessaging Benchmark",
        read: open_messaging::read,
        skips_lines: false,
        is_result: open_messaging::is_result,
    },
    Reader {
        tool: "HdrHistogram log",
        read: histograms::read,
        skips_lines: false,
        is_result: histograms::is_result,
    },
];

/// Reads a file in any of the known formats, which may be compressed. Also returns the operations involved in its first violations.
pub(crate) fn import(
    path: &Path,
    options: &Options,
) -> Result<(Imported, Vec<ViolationReport>), ImportError> {
    read(path, &file::read_text(path)?, options)
}

/// Parses the text of a file. `path` is used only for the default name and in errors.
pub fn parse(path: &Path, text: &str, options: &Options) -> Result<Imported, ImportError> {
    read(path, text, options).map(|(imported, _)| imported)
}

fn read(path: &Path, text: &str, options: &Options) -> Result<(Imported, Vec<ViolationReport>), ImportError> {
    let stem = || path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
    let unusable = |reason: &str| Err(ImportError::Unusable { path: path.into(), reason: printable(reason) });
    if history::is_verdict_of_jepsen(text) {
        return unusable("it is Jepsen's verdict, and not its operations: import the history.edn beside it");
    }
    for (index, Reader { tool, read, skips_lines, .. }) in READERS.into_iter().enumerate() {
        let Some(found) = read(text, options) else { continue };
        let damaged = |reason: String| {
            // The reason may quote the file, so it has to be made printable.
            ImportError::Damaged { path: path.into(), tool, reason: printable(&reason) }
        };
        if skips_lines && let Some(line) = find_foreign_result(text, index) {
            return Err(damaged(format!(
                "line {line} has results of another tool: put each tool's output into a file of its own"
            )));
        }
        let ParsedFile { rows, verdict, findings } = found.map_err(damaged)?;
        if !rows.iter().any(ImportedRow::has_numbers) && verdict.is_none() {
            return Err(damaged("it has no numbers".into()));
        }
        if !rows.iter().all(ImportedRow::is_finite) {
            return Err(damaged("a number is too large".into()));
        }
        let name = options.name.clone().unwrap_or_else(stem);
        return Ok((Imported { name, tool: tool.into(), rows, verdict }, findings));
    }
    if text.trim().is_empty() {
        return unusable("it is empty");
    }
    // The text may be one JSON value or a sequence of values.
    let damage = serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>().find_map(Result::err);
    match damage.filter(|_| text.trim_start().starts_with('{') && !history::is_edn_map(text)) {
        Some(error) => unusable(&format!("damaged or truncated JSON: {error}")),
        None => Err(ImportError::Unknown { path: path.into() }),
    }
}

/// Returns the number of the first line that belongs to the results of any reader but `READERS[own]`.
fn find_foreign_result(text: &str, own: usize) -> Option<usize> {
    let is_foreign = |line: &str| {
        READERS.iter().enumerate().any(|(index, reader)| index != own && (reader.is_result)(line))
    };
    text.lines().position(is_foreign).map(|index| index + 1)
}

/// The maximum size of a JSON summary in bytes. A larger file is not a summary, and parsing it would take thirty times
/// its size in memory.
const MAX_SUMMARY_BYTES: usize = 64 << 20;

/// Parses a file of JSON objects, such as the summary that a tool writes at the end of each run. `rows` returns the rows
/// of one, or `None` if it is of another tool. Returns `None` if all of them are.
fn parse_summaries(
    text: &str,
    rows: fn(&Value) -> Option<Vec<ImportedRow>>,
) -> Option<Result<Vec<Vec<ImportedRow>>, String>> {
    if text.len() > MAX_SUMMARY_BYTES || !text.trim_start().starts_with('{') {
        return None;
    }
    let summaries = serde_json::Deserializer::from_str(text).into_iter::<Value>();
    let runs: Vec<Option<Vec<ImportedRow>>> =
        summaries.map(|summary| Some(rows(&summary.ok()?))).collect::<Option<_>>()?;
    let own = |(index, rows): (usize, Option<Vec<ImportedRow>>)| {
        rows.ok_or_else(|| {
            format!("JSON value {} is not a summary of this tool: put it into a file of its own", index + 1)
        })
    };
    runs.iter().any(Option::is_some).then(|| runs.into_iter().enumerate().map(own).collect())
}

/// Returns a JSON value as a number. Strings are parsed too, because some programs write numbers that way.
fn json_number(value: &Value) -> Option<f64> {
    value.as_f64().or_else(|| value.as_str()?.trim().parse().ok())
}

#[cfg(test)]
mod tests;
