//! Renders a report in the format that a flag names, and writes it.

use std::path::{Path, PathBuf};
use std::str::FromStr;

use clap::ValueEnum;
use consensus_bench_command::failure::Failure;
use consensus_bench_compare::verdict::Report;
use consensus_bench_compare::view;
use consensus_bench_data::files::write_atomically;
use consensus_bench_data::sharing::shared_text;
use consensus_bench_owned::{Proof, Temporary, remove};
use consensus_bench_report::page::answer_page;

use crate::GateError;

/// The output format of a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum OutputFormat {
    /// For a terminal
    Text,
    /// For a comment on a pull request
    Markdown,
    /// For a browser, with the flame graphs of losses
    Html,
    /// For programs
    Json,
    /// For CI systems: JUnit XML
    Junit,
}

/// Renders a report in the given format, with a trailing line break. The forms that are published have no private paths.
pub(super) fn render(report: &Report, format: OutputFormat) -> anyhow::Result<String> {
    let text = match format {
        OutputFormat::Text => view::screen(report),
        OutputFormat::Markdown => shared_text(&view::markdown(report)),
        OutputFormat::Html => answer_page(report),
        OutputFormat::Json => view::json_text(&report.into())?,
        OutputFormat::Junit => shared_text(&view::junit(report)?),
    };
    Ok(text.trim_end_matches('\n').to_string() + "\n")
}

/// Writes a report to a file atomically.
pub fn write(report: &Report, format: OutputFormat, path: &Path) -> anyhow::Result<()> {
    Ok(write_atomically(path, render(report, format)?.as_bytes())?)
}

/// A file to write.
#[derive(Clone)]
pub(super) struct OutputFile {
    pub(super) format: OutputFormat,
    pub(super) path: PathBuf,
}

/// Creates the folders of the output files and removes earlier reports. A bad path is thus found before minutes of
/// judging, and a failure leaves no outdated verdict behind.
pub(super) fn prepare_outputs(outputs: &[OutputFile]) -> Result<(), Failure> {
    let refused = |path: &Path, error| Failure::usage(format!("--write: {}: {error}", path.display()));
    for OutputFile { path, .. } in outputs {
        if let Some(folder) = path.parent() {
            std::fs::create_dir_all(folder).map_err(|error| refused(folder, error))?;
        }
        if path.symlink_metadata().is_ok_and(|found| found.is_file()) {
            remove(path, Proof::Named).map_err(|error| refused(path, error))?;
        }
    }
    Ok(())
}

/// Refuses a home that could not keep what a comparison measures.
pub(super) fn prepare_home(home: &Path) -> Result<(), GateError> {
    let probe = std::fs::create_dir_all(home).and_then(|()| Temporary::folder_in(home));
    probe.map(drop).map_err(|source| GateError::Home { path: home.into(), source })
}

impl FromStr for OutputFile {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (format, path) = text.split_once('=').ok_or("give it as FORMAT=PATH: markdown=comment.md")?;
        let format = OutputFormat::from_str(format, false)?;
        Ok(OutputFile { format, path: path.into() })
    }
}
