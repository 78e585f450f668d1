//! The errors of counting instructions.

use std::path::PathBuf;

pub use consensus_bench_callgrind::NO_VALGRIND;
use consensus_bench_process::child::ChildError;
use thiserror::Error;

/// The path of the benches' manifest within a source folder.
pub(crate) const MANIFEST: &str = "benches/instructions/Cargo.toml";

const NOT_COUNTED: &str = " is not counted";

/// The reason why there are no counts. The message is one line and includes the remedy.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum InstructionsError {
    /// There is no valgrind.
    #[error("{NO_VALGRIND}")]
    NoValgrind,
    /// The sources are older than the benches.
    #[error(
        "{}: there is no {MANIFEST}: use sources that contain this file, or compare with a stored baseline",
        source_folder.display()
    )]
    NoBenches { source_folder: PathBuf },
    /// A program could not be started.
    #[error("{program} can't be started: {source}")]
    NotStarted { program: String, source: std::io::Error },
    /// Cargo or a program that it ran failed.
    #[error("`{command}` in {} failed: {reason}", source_folder.display())]
    Failed {
        command: String,
        source_folder: PathBuf,
        /// The first error that it printed.
        reason: String,
    },
    /// A workload violated a guarantee.
    #[error("SAFETY VIOLATION: {reason}")]
    Unsafe { reason: String },
    /// The output was not as expected.
    #[error("{what}: {reason}{}", if what.ends_with(NOT_COUNTED) { "" } else { ": measure again, with complete sources" })]
    NotUnderstood {
        what: String,
        /// The problem with the output.
        reason: String,
    },
}

impl InstructionsError {
    /// Returns the error for a protocol that is not deterministic.
    pub(crate) fn not_counted(protocol: &str, reason: String) -> InstructionsError {
        InstructionsError::NotUnderstood { what: format!("{protocol}{NOT_COUNTED}"), reason }
    }

    /// Converts the error of a program that was asked to run commits.
    pub(crate) fn from_part_error(error: ChildError) -> InstructionsError {
        match error {
            ChildError::Unsafe { reason } => InstructionsError::Unsafe { reason },
            ChildError::NotStarted { program, source } => {
                InstructionsError::NotStarted { program: program.display().to_string(), source }
            }
            error => {
                InstructionsError::NotUnderstood { what: "commits to count".into(), reason: error.reason() }
            }
        }
    }
}
