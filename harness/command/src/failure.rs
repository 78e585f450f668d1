//! Why a command ended without its result.

use std::fmt::{self, Display};

use consensus_bench_data::exit::{EXIT_BASELINE, EXIT_TOOL, EXIT_USAGE};
use consensus_bench_data::store::StoreError;

use super::exit_code::ExitCode;

/// Of commands that need simulations.
pub const NOT_SIMULATED: &str = "none of the protocols can be simulated; `--protocol NAME` shows the reason";

/// What a command says on standard error, and the exit code that goes with it.
#[derive(Debug)]
pub struct Failure {
    /// The cause and the remedy, in one line.
    pub message: String,
    /// The exit code.
    pub code: u8,
}

impl Failure {
    /// The command line, or a file that it names, is wrong.
    pub fn usage(message: impl Into<String>) -> Failure {
        Failure { message: message.into(), code: EXIT_USAGE }
    }

    /// This program or the system failed.
    pub fn tool(message: impl Into<String>) -> Failure {
        Failure { message: message.into(), code: EXIT_TOOL }
    }

    /// What there is to compare with is missing or unusable.
    pub fn baseline(message: impl Into<String>) -> Failure {
        Failure { message: message.into(), code: EXIT_BASELINE }
    }

    /// An error with what it is about in front.
    pub fn of(what: impl Display, error: impl ExitCode + Display) -> Failure {
        let (cause, code) = (error.to_string(), error.exit_code());
        let names_it = cause.starts_with(&format!("{what} can't be simulated"));
        Failure { message: if names_it { cause } else { format!("{what}: {cause}") }, code }
    }

    /// A run to show: one that is not there is a mistake on the command line, as nothing is compared with it.
    pub fn no_run(error: StoreError) -> Failure {
        match error {
            StoreError::UnknownReference { .. } | StoreError::NoRuns { .. } => {
                Failure::usage(error.to_string())
            }
            error => error.into(),
        }
    }
}

impl Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl<E: ExitCode + Display> From<E> for Failure {
    fn from(error: E) -> Self {
        Failure { code: error.exit_code(), message: error.to_string() }
    }
}

impl From<serde_json::Error> for Failure {
    fn from(error: serde_json::Error) -> Self {
        Failure::tool(format!("results as JSON: {error}"))
    }
}
