//! Results of k6: its summary as JSON, in the form of `--summary-export`, of `handleSummary` or of k6 2, and the points of
//! `--out json`.

mod metrics;
mod points;
mod summary;

use super::runs::{ToolRun, concat_runs};
use super::{Options, ParsedFile, parse_summaries};

pub(super) fn read(text: &str, _: &Options) -> Option<Result<ParsedFile, String>> {
    let runs = points::parse_runs(text).or_else(|| parse_summaries(text, summary::rows))?;
    Some(runs.map(|runs| concat_runs(runs.into_iter().map(ToolRun::from)).into()))
}

pub(super) fn is_result(line: &str) -> bool {
    ["_req_duration\"", "\"iteration_duration\"", "\"iterations\":"].iter().any(|name| line.contains(name))
}
