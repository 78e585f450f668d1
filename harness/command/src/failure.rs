//! The error type of all commands.

use std::fmt::{self, Display};

use consensus_bench_process::exit::{EXIT_BASELINE, EXIT_TOOL, EXIT_USAGE};
use consensus_bench_store::StoreError;

use super::exit_code::ExitCode;

/// The error message of a command that needs simulations when no protocol can be simulated.
pub const NOT_SIMULATED: &str = "none of the protocols can be simulated; `--protocol NAME` shows the reason";

/// An error message for standard error, with its exit code.
#[derive(Debug)]
pub struct Failure {
    /// The cause and the remedy, in one line.
    pub message: String,
    /// The exit code.
    pub code: u8,
}

impl Failure {
    /// Creates a failure for a mistake on the command line or in a file that it names.
    pub fn usage(message: impl Into<String>) -> Failure {
        Failure { message: message.into(), code: EXIT_USAGE }
    }

    /// Creates a failure for an error in this program or the system.
    pub fn tool(message: impl Into<String>) -> Failure {
        Failure { message: message.into(), code: EXIT_TOOL }
    }

    /// Creates a failure for a baseline that is missing or unusable.
    pub fn baseline(message: impl Into<String>) -> Failure {
        Failure { message: message.into(), code: EXIT_BASELINE }
    }

    /// Creates a failure from `error`, with the subject `what` as a prefix of the message.
    pub fn of(what: impl Display, error: impl ExitCode + Display) -> Failure {
        let cause = error.to_string();
        let code = error.exit_code();
        let names_it = cause.starts_with(&format!("{what} can't be simulated"));
        Failure { message: if names_it { cause } else { format!("{what}: {cause}") }, code }
    }

    /// Converts an error from loading a run for display. A missing run is a usage error here, because the run is not
    /// used as a baseline.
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
