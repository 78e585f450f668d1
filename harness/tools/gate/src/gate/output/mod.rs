//! A report of the gate for people and for other tools: a terminal, a comment on a pull request, a program, a
//! CI system. All of them say the same in the same words, which `wording` has.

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

pub(crate) use causes::cause_of_counts;
pub use json::ReportError;
pub use markdown::{LONGEST_COMMENT, MARKER};
pub use proof::{ProofFormat, render_proof, write_proof};

/// How a report is written.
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

/// Why a report was not written.
#[derive(Debug, Error)]
pub enum OutputError {
    /// It would not read back as it is.
    #[error(transparent)]
    Json(#[from] ReportError),
    /// It is not XML.
    #[error("the report as JUnit XML: {0}")]
    Junit(#[from] quick_junit::SerializeError),
    /// The system doesn't let us write it.
    #[error(transparent)]
    File(#[from] FileError),
}

/// A report as text in the given format, with a line break at its end.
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

/// A report for a terminal with every value that changed, where [`render`] has one line for each cause.
pub fn render_details(report: &GateReport) -> String {
    text::text(report) + "\n"
}

/// Writes a report into a file, whole or not at all.
pub fn write(report: &GateReport, format: OutputFormat, path: &Path) -> Result<(), OutputError> {
    Ok(write_atomically(path, render(report, format)?.as_bytes())?)
}
