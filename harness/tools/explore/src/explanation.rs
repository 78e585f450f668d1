//! The files that explain a violation.

use std::path::{Path, PathBuf};

use consensus_bench_data::files::{FileError, write_atomically};
use consensus_bench_schedules::{Case, Explained, MAX_ENTRIES, write_in_new_folder};

use crate::page::render_page;

/// The files that explain a violation.
pub struct ExplanationFiles {
    /// The HTML page with the diagram.
    pub diagram: PathBuf,
    /// The text file that lists every step.
    pub trace: PathBuf,
}

/// Writes the diagram and the trace of a run's first violation to `beside`, each with its own extension. Returns `None` after a
/// pass.
pub fn write_explanation(
    case: &Case,
    run: &Explained,
    beside: &Path,
) -> Result<Option<ExplanationFiles>, FileError> {
    let Some((story, title)) = run.story.as_ref().zip(run.headline(&case.protocol)) else {
        return Ok(None);
    };
    let written =
        ExplanationFiles { diagram: beside.with_extension("html"), trace: beside.with_extension("trace") };
    let (replicas, _) = case.size_and_settings();
    write_in_new_folder(
        &written.diagram,
        &render_page(&title, replicas, &run.history, story, &case.to_text()),
    )?;
    let steps = run.history.iter().map(|entry| format!("{} {}\n", entry.format_prefix(), entry.describe()));
    let cut =
        (run.history.len() >= MAX_ENTRIES).then(|| format!("the trace ends after {MAX_ENTRIES} steps\n"));
    write_atomically(&written.trace, steps.chain(cut).chain([title + "\n"]).collect::<String>().as_bytes())?;
    Ok(Some(written))
}
