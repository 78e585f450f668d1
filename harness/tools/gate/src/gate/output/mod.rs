//! Renders a gate report for a terminal, a pull request comment, a program or a CI system. All formats use the same
//! words, from the module `wording`.

mod causes;
mod json;
mod junit;
mod markdown;
mod proof;
mod proof_words;
mod text;
mod wording;

#[cfg(test)]
pub(super) mod samples;

use std::path::Path;

use clap::ValueEnum;
use consensus_bench_data::files::{FileError, write_atomically};
use thiserror::Error;

use crate::report::GateReport;

pub use json::ReportError;
pub use markdown::{LONGEST_COMMENT, MARKER};
pub use proof::{ProofFormat, render_proof, write_proof};
pub use wording::summary_of_costs;

/// The output format of a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum OutputFormat {
    /// For a terminal
    Text,
    /// For a comment on a pull request
    Markdown,
    /// For programs
    Json,
    /// For CI systems: JUnit XML
    Junit,
}

/// The reason why a report was not written.
#[derive(Debug, Error)]
pub enum OutputError {
    /// The JSON would not parse back to the same report.
    #[error(transparent)]
    Json(#[from] ReportError),
    /// The report can't be serialized as XML.
    #[error("the report as JUnit XML: {0}")]
    Junit(#[from] quick_junit::SerializeError),
    /// The file can't be written.
    #[error(transparent)]
    File(#[from] FileError),
}

/// Renders a report in the given format, with a trailing line break.
pub fn render(report: &GateReport, format: OutputFormat) -> Result<String, OutputError> {
    let mut text = match format {
        OutputFormat::Text => text::summary(report),
        OutputFormat::Markdown => markdown::markdown(report),
        OutputFormat::Json => json::json(report)?,
        OutputFormat::Junit => junit::junit(report)?,
    };
    if !text.ends_with('\n') {
        text.push('\n');
    }
    Ok(text)
}

/// Renders a report for a terminal with every changed value, whereas [`render`] prints one line per cause.
pub fn render_details(report: &GateReport) -> String {
    text::text(report) + "\n"
}

/// Writes a report to a file atomically.
pub fn write(report: &GateReport, format: OutputFormat, path: &Path) -> Result<(), OutputError> {
    Ok(write_atomically(path, render(report, format)?.as_bytes())?)
}
