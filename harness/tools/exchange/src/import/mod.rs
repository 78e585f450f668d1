//! What other tools measured: their files, read into one table. Its numbers say what is counted in them, and are never ranked
//! beside those of a run.
//!
//! A history of operations is checked for safety.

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
mod text;
mod values;
mod verdict;
mod ycsb;

use std::path::{Path, PathBuf};

use consensus_bench_data::output::printable;
use consensus_bench_run::safety::transactions::Promise;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use thiserror::Error;

pub use beside::{beside, put_beside, put_files_beside};
pub(crate) use finding::{Finding, page};
pub use text::{HEADS, cells, imported_table, safety};
pub use verdict::Verdict;

/// The numbers of one file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Imported {
    /// What its numbers are about, as the person calls it.
    pub name: String,
    /// The tool that wrote it.
    pub tool: String,
    /// A row for each kind of request.
    pub rows: Vec<Row>,
    /// What the answers say about the system; none where a file has no answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdict: Option<Verdict>,
}

/// One kind of request.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Row {
    /// As the tool calls it.
    pub requests: String,
    /// Whether the times begin when a request was due, and not when it was sent; none where the file does not tell.
    pub with_waiting: Option<bool>,
    /// Requests per second.
    pub per_s: Option<f64>,
    /// Share of requests that succeeded.
    pub success: Option<f64>,
    /// Percentiles in nanoseconds, by their number: 50, 99, 99.9; 100 is the maximum.
    pub ns: Vec<(f64, f64)>,
}

impl Imported {
    /// Whether the answers broke a promise, so that no number may be shown.
    pub fn is_unsafe(&self) -> bool {
        self.verdict.as_ref().is_some_and(|verdict| !verdict.violations.is_empty())
    }

    /// Whether there are answers of which some were not checked.
    pub fn is_unchecked(&self) -> bool {
        self.verdict.as_ref().is_some_and(|verdict| !verdict.undecided.is_empty())
    }
}

/// Percentiles that are read, where a tool has them.
const PERCENTILES: [f64; 5] = [50.0, 95.0, 99.0, 99.9, 100.0];

impl Row {
    /// Whether it can be written as JSON and read back.
    fn is_finite(&self) -> bool {
        let times = self.ns.iter().map(|(_, ns)| *ns);
        times.chain(self.per_s).chain(self.success).all(f64::is_finite)
    }
}

/// What only the person knows about a file.
#[derive(Clone, Debug)]
pub struct Known {
    /// What to call the numbers; the file's name by default.
    pub name: Option<String>,
    /// Nanoseconds in one unit of a histogram's values.
    pub ns_per_unit: f64,
    /// What the system promises of its transactions.
    pub promise: Promise,
}

/// How files are read.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Options {
    /// What only the person knows about them.
    pub known: Known,
    /// Nanoseconds in one unit of the times in a history, where they are numbers.
    pub ns_per_time: f64,
    /// What the registers of a history held at first, in its notation; by default what explains the answers. Of sets and queues a
    /// list of elements, by default none.
    pub initial: Option<String>,
}

impl From<Known> for Options {
    fn from(known: Known) -> Options {
        Options { known, ns_per_time: 1.0, initial: None }
    }
}

/// Why nothing was imported. One line that names the file, the cause and the remedy.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum ImportError {
    /// It can't be read.
    #[error("{}: {source}", path.display())]
    Unreadable { path: PathBuf, source: std::io::Error },
    /// More than is held in memory.
    #[error("{}: larger than 1 GiB: split it, or import the tool's summary", path.display())]
    TooLarge { path: PathBuf },
    /// Of no tool that is known.
    #[error(
        "{}: not a file that can be imported: an HdrHistogram log, a history of operations (JSON or EDN, whose entries have \
         `process`, `type` and `f`), or a result of etcd's benchmark, k6, the OpenMessaging Benchmark or YCSB", path.display()
    )]
    Unknown { path: PathBuf },
    /// Nothing that any tool could read.
    #[error("{}: {reason}", path.display())]
    Unusable {
        path: PathBuf,
        /// What is the matter.
        reason: String,
    },
    /// Of a known tool, but damaged or without what is needed.
    #[error("{}: {tool}: {reason}", path.display())]
    Damaged {
        path: PathBuf,
        /// Whose file it seems to be.
        tool: &'static str,
        /// What is the matter, and where.
        reason: String,
    },
}

/// A reader of one tool's files: what it finds, or why it can't; none if the text is not of its tool.
type Reader = fn(&str, &Options) -> Option<Result<Found, String>>;

/// What a reader finds.
#[derive(Debug, Default)]
struct Found {
    rows: Vec<Row>,
    verdict: Option<Verdict>,
    /// The first violations of the verdict.
    findings: Vec<Finding>,
}

impl From<Vec<Row>> for Found {
    fn from(rows: Vec<Row>) -> Found {
        Found { rows, ..Found::default() }
    }
}

/// The rows of all results in a file. If there are several results, each row says which one it belongs to.
fn rows_of_results(results: impl IntoIterator<Item = Vec<Row>>) -> Vec<Row> {
    let results = Vec::from_iter(results.into_iter().filter(|rows| !rows.is_empty()));
    let are_several = results.len() > 1;
    let numbered = |(index, rows): (usize, Vec<Row>)| {
        let number = if are_several { format!(", result {}", index + 1) } else { String::new() };
        rows.into_iter().map(move |row| Row { requests: row.requests + &number, ..row })
    };
    results.into_iter().enumerate().flat_map(numbered).collect()
}

/// By tool, in the order in which they are asked. A history may be far larger than results, and is known by its first entry.
const READERS: [(&str, Reader); 7] = [
    ("history of operations", history::read),
    ("YCSB", ycsb::read),
    ("YCSB", go_ycsb::read),
    ("etcd benchmark", etcd_benchmark::read),
    ("k6", k6::read),
    ("OpenMessaging Benchmark", open_messaging::read),
    ("HdrHistogram log", histograms::read),
];

/// The readers that pick their lines among others, and so would pass over one another's.
const IN_LINES: std::ops::Range<usize> = 1..4;

/// Reads a file of any known tool.
pub fn import(path: &Path, known: &Known) -> Result<Imported, ImportError> {
    import_with(path, &known.clone().into())
}

/// Reads a file of any known tool, also a compressed one.
pub fn import_with(path: &Path, options: &Options) -> Result<Imported, ImportError> {
    import_with_findings(path, options).map(|(imported, _)| imported)
}

/// The same, with the operations that show its first violations.
pub(crate) fn import_with_findings(
    path: &Path,
    options: &Options,
) -> Result<(Imported, Vec<Finding>), ImportError> {
    read(path, &file::text_of(path)?, options)
}

/// Reads the text of one; `path` names it.
pub fn parse(path: &Path, text: &str, known: &Known) -> Result<Imported, ImportError> {
    parse_with(path, text, &known.clone().into())
}

/// Reads the text of one; `path` names it.
pub fn parse_with(path: &Path, text: &str, options: &Options) -> Result<Imported, ImportError> {
    read(path, text, options).map(|(imported, _)| imported)
}

fn read(path: &Path, text: &str, options: &Options) -> Result<(Imported, Vec<Finding>), ImportError> {
    let stem = || path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
    for (index, (tool, read)) in READERS.into_iter().enumerate() {
        let Some(found) = read(text, options) else { continue };
        let damaged = |reason: String| {
            // It may repeat words of the file.
            ImportError::Damaged { path: path.into(), tool, reason: printable(&reason) }
        };
        let mut later_summaries = READERS.iter().take(IN_LINES.end).skip(index + 1);
        if IN_LINES.contains(&index) && later_summaries.any(|(_, read)| read(text, options).is_some()) {
            return Err(damaged(
                "it also has results of another tool: put each tool's output into a file of its own".into(),
            ));
        }
        let Found { rows, verdict, findings } = found.map_err(damaged)?;
        if rows.is_empty() && verdict.is_none() {
            return Err(damaged("it has no numbers".into()));
        }
        if !rows.iter().all(Row::is_finite) {
            return Err(damaged("a number is too large".into()));
        }
        let name = options.known.name.clone().unwrap_or_else(stem);
        return Ok((Imported { name, tool: tool.into(), rows, verdict }, findings));
    }
    let unusable = |reason: &str| Err(ImportError::Unusable { path: path.into(), reason: printable(reason) });
    if text.trim().is_empty() {
        return unusable("it is empty");
    }
    // One value, or one after the other.
    let damage = serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>().find_map(Result::err);
    match damage.filter(|_| text.trim_start().starts_with('{')) {
        Some(error) => unusable(&format!("damaged or truncated JSON: {error}")),
        None => Err(ImportError::Unknown { path: path.into() }),
    }
}

/// Larger JSON is not a summary, and would take thirty times its size in memory.
const LARGEST_SUMMARY: usize = 64 << 20;

/// A file that is one JSON object, as tools write at their end.
fn summary(text: &str) -> Option<Value> {
    let may_be_one = text.len() <= LARGEST_SUMMARY && text.trim_start().starts_with('{');
    may_be_one.then(|| serde_json::from_str(text).ok())?
}

/// A number of a JSON file; some programs write them as text.
fn number(value: &Value) -> Option<f64> {
    value.as_f64().or_else(|| value.as_str()?.trim().parse().ok())
}

#[cfg(test)]
mod tests;
