//! Renders a report for a terminal, a pull request comment, a program or a CI system. All formats have the words of
//! [`crate::view`].

use std::path::Path;

use super::json_text::{ReportError, json};
use super::{junit, markdown};
use crate::view;
use clap::ValueEnum;
use consensus_bench_data::files::{FileError, write_atomically};
use consensus_bench_data::sharing::shared_text;
use thiserror::Error;

use crate::verdict::Report;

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

/// Renders a report in the given format, with a trailing line break. The forms that are published have no private paths.
pub fn render(report: &Report, format: OutputFormat) -> Result<String, OutputError> {
    let mut text = match format {
        OutputFormat::Text => view::screen(report),
        OutputFormat::Markdown => shared_text(&markdown::markdown(report)),
        OutputFormat::Json => json(&report.into())?,
        OutputFormat::Junit => shared_text(&junit::junit(report)?),
    };
    if !text.ends_with('\n') {
        text.push('\n');
    }
    Ok(text)
}

/// Writes a report to a file atomically.
pub fn write(report: &Report, format: OutputFormat, path: &Path) -> Result<(), OutputError> {
    Ok(write_atomically(path, render(report, format)?.as_bytes())?)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::view::samples;

    #[test]
    fn a_summary_gives_each_cause_once() {
        insta::assert_snapshot!(view::screen(&samples::everything()));
    }

    #[test]
    fn a_change_is_told_with_all_that_led_to_the_verdict() {
        let shown = view::full_text(&samples::everything());
        assert!(shown.lines().all(|line| line.chars().count() <= 100), "{shown}");
        insta::assert_snapshot!(shown);
    }

    #[test]
    fn a_pass_is_short() {
        insta::assert_snapshot!(view::full_text(&samples::pass()));
    }

    proptest! {
        #[test]
        fn no_text_moves_the_cursor(report in samples::any_report()) {
            let shown = view::full_text(&report) + &view::screen(&report);
            prop_assert!(!shown.chars().any(|c| c.is_control() && c != '\n'), "{shown:?}");
        }
    }
}
