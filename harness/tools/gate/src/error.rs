//! The errors that prevent a verdict, and their exit codes.

use std::path::PathBuf;

use consensus_bench_compare::sides::ComparisonError;
use consensus_bench_compare::verdict::Omission;
use consensus_bench_data::files::FileError;
use consensus_bench_data::scenario::ScenarioError;
use consensus_bench_load::interrupt::EXIT_INTERRUPTED;
use consensus_bench_process::exit::{EXIT_BASELINE, EXIT_TOOL, EXIT_USAGE, exit_code_of_file};
use consensus_bench_run::suite::SuiteError;
use consensus_bench_schedules::ExploreError;
use consensus_bench_store::{StoreError, exit_code_of};
use thiserror::Error;

use crate::instructions_error::InstructionsError;
use crate::noise::NoiseError;
use crate::options::{BASE, HEAD};
use crate::source::SourceError;
use crate::source::cargo::first_error;
use consensus_bench_compare::policy::PolicyError;

/// The reason why there is no report.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum GateError {
    /// The policy is not usable.
    #[error(transparent)]
    Policy(#[from] PolicyError),
    /// A commit can't be checked out or built.
    #[error(transparent)]
    Source(#[from] SourceError),
    /// A protocol or scenario is not available.
    #[error(transparent)]
    Suite(#[from] SuiteError),
    /// The policy names an unknown protocol.
    #[error("{}: [targets]: {source}", path.display())]
    PolicyProtocol { path: PathBuf, source: SuiteError },
    /// A scenario of the policy is not available.
    #[error(transparent)]
    Scenario(#[from] ScenarioError),
    /// A baseline is missing or unusable.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The folder for the comparison's files takes none.
    #[error("{}: can't be written: {source}; set CONSENSUS_BENCH_HOME to a folder that can", path.display())]
    Home { path: PathBuf, source: std::io::Error },
    /// A baseline file is missing or unusable.
    #[error(transparent)]
    File(#[from] FileError),
    /// The noise file is unusable, or was measured on another machine.
    #[error(transparent)]
    Noise(#[from] NoiseError),
    /// Schedules could not be run.
    #[error(transparent)]
    Explore(#[from] ExploreError),
    /// The program of a side can't list its protocols.
    #[error(transparent)]
    Side(#[from] ComparisonError),
    /// Instructions can't be counted.
    #[error(transparent)]
    Instructions(#[from] InstructionsError),
    /// Instructions of the base can't be counted.
    #[error("{BASE}: {0}")]
    InstructionsOfBase(InstructionsError),
    /// The base's program can't produce counts.
    #[error("the base's program can't produce counts: {0}")]
    BaseCounts(String),
    /// There is nothing to compare with.
    #[error("{0}")]
    NothingToCompare(String),
    /// The gate was interrupted, so there is no verdict.
    #[error("interrupted: there is no verdict")]
    Interrupted,
    /// A file operation failed.
    #[error("{}: {source}", path.display())]
    Io { path: PathBuf, source: std::io::Error },
}

impl GateError {
    /// Returns the exit code, which distinguishes a usage error, a missing baseline and a failure.
    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            GateError::Policy(_)
            | GateError::Suite(_)
            | GateError::PolicyProtocol { .. }
            | GateError::Scenario(_) => EXIT_USAGE,
            GateError::Source(SourceError::NoCommit { .. } | SourceError::Dirty { .. }) => EXIT_USAGE,
            GateError::Source(SourceError::Build { name, .. }) if name.starts_with(BASE) => EXIT_BASELINE,
            GateError::Source(SourceError::SharedLibrary { .. } | SourceError::SharedProgram { .. }) => {
                EXIT_BASELINE
            }
            GateError::NothingToCompare(_) | GateError::InstructionsOfBase(_) => EXIT_BASELINE,
            GateError::Interrupted => EXIT_INTERRUPTED,
            GateError::Store(error) => exit_code_of(error),
            GateError::File(error) | GateError::Noise(NoiseError::File(error)) => exit_code_of_file(error),
            GateError::Noise(NoiseError::OtherMachine { .. }) | GateError::BaseCounts(_) => EXIT_BASELINE,
            GateError::Side(ComparisonError::Base(..)) => EXIT_BASELINE,
            _ => EXIT_TOOL,
        }
    }

    /// Returns the compiler's first error if the head does not build.
    pub(crate) fn build_error_of_head(&self) -> Option<String> {
        match self {
            GateError::Source(SourceError::Build { name, output }) if name == HEAD => {
                Some(first_error(output))
            }
            _ => None,
        }
    }

    /// Returns the error as the reason why a check has no verdict.
    pub(crate) fn omission(&self) -> Omission {
        match self.exit_code() {
            EXIT_BASELINE => Omission::UnusableBase,
            EXIT_INTERRUPTED => Omission::Interrupted,
            _ => Omission::Error,
        }
    }
}
