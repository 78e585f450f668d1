//! Renders a report in the format that a flag names, and writes it.

use std::path::{Path, PathBuf};
use std::str::FromStr;

use clap::ValueEnum;
use consensus_bench_command::failure::Failure;
use consensus_bench_command::typed_command;
use consensus_bench_compare::verdict::{Finding, Omission, Report, Scope, SideDescription, Tier, TierReport};
use consensus_bench_compare::view;
use consensus_bench_data::files::write_atomically;
use consensus_bench_data::sharing::shared_text;
use consensus_bench_load::interrupt::EXIT_INTERRUPTED;
use consensus_bench_owned::{Proof, Temporary, remove};
use consensus_bench_process::exit::EXIT_BASELINE;
use consensus_bench_process::output::report_error;
use consensus_bench_report::page::answer_page;
use consensus_bench_store::git_commit;

use crate::GateError;
use crate::options::HEAD;
use crate::run::unbuilt_head;

/// The row of a failure that has ended the whole command.
const COMMAND_ROW: &str = "the change";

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

/// The files that a command has to write, however it ends.
#[derive(Default)]
pub struct OwedReports {
    pub(super) files: Vec<OutputFile>,
    /// The revision or the operand that the command compares with.
    pub(super) base: Option<String>,
}

impl OwedReports {
    /// Returns the files that `--write` names in a command line that is not valid as a whole.
    pub fn among(arguments: &[String]) -> OwedReports {
        let apart = arguments.windows(2).filter(|pair| pair[0] == "--write").map(|pair| pair[1].as_str());
        let joined = arguments.iter().filter_map(|argument| argument.strip_prefix("--write="));
        OwedReports {
            files: apart.chain(joined).filter_map(|value| value.parse().ok()).collect(),
            base: None,
        }
    }

    /// Creates the folders of the files and removes earlier reports. A bad path is thus found before minutes of judging, and a
    /// command that is killed leaves no outdated verdict behind.
    pub fn clear(&self) -> Result<(), Failure> {
        clear_files(&self.files)
    }

    /// Writes the files that the command has not written before it failed.
    pub fn write_failure(&self, failure: &Failure) {
        let omission = match failure.code {
            EXIT_BASELINE => Omission::UnusableBase,
            EXIT_INTERRUPTED => Omission::Interrupted,
            _ => Omission::Error,
        };
        let findings = vec![Finding::omitted(COMMAND_ROW, omission, &failure.message)];
        self.write_missing(TierReport { findings, ..TierReport::new(Tier::Safety) });
    }

    /// Writes the files for a head whose manifest does not build or start.
    pub fn write_unbuilt_head(&self, failure: &Failure) {
        self.write_missing(unbuilt_head(Tier::Safety, failure.message.clone()));
    }

    fn write_missing(&self, tier: TierReport) {
        let missing: Vec<&OutputFile> = self.files.iter().filter(|file| !file.path.exists()).collect();
        if missing.is_empty() {
            return;
        }

        let base = self.base.clone().map(SideDescription::named);
        let head = SideDescription { name: HEAD.into(), commit: git_commit() };
        let report =
            Report { reproduce: reproduce_command(), ..Report::new(Scope::Gate, base, head, vec![tier]) };
        let report = report.with_own_commands();
        for OutputFile { format, path } in missing {
            write(&report, *format, path).unwrap_or_else(report_error);
        }
    }
}

/// Returns the command that reproduces this run. It omits `--write`, whose paths are specific to this machine.
pub(super) fn reproduce_command() -> String {
    typed_command(&["--write"])
}

/// Creates the folders of the output files, and removes earlier reports.
pub(super) fn clear_files(outputs: &[OutputFile]) -> Result<(), Failure> {
    let refused = |path: &Path, error| Failure::usage(format!("--write: {}: {error}", path.display()));
    let clear = |OutputFile { path, .. }: &OutputFile| {
        if let Some(folder) = path.parent() {
            std::fs::create_dir_all(folder).map_err(|error| refused(folder, error))?;
        }
        if path.symlink_metadata().is_ok_and(|found| found.is_file()) {
            remove(path, Proof::Named).map_err(|error| refused(path, error))?;
        }
        Ok(())
    };

    // One bad path must not leave the earlier reports at the others.
    outputs.iter().map(clear).fold(Ok(()), Result::and)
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
