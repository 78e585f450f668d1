//! Why an episode gave no numbers.

use protocol_core::{ActionError, LaunchError};
use thiserror::Error;

use super::super::RunError;

/// Why an episode gave no numbers.
#[derive(Debug, Error)]
pub(super) enum EventError {
    /// The cluster can't be given an event.
    #[error(transparent)]
    Refused(#[from] ActionError),
    /// A fault of a disk hit no flush, so nothing that was seen is its doing.
    #[error(
        "nothing was flushed during the fault, so it had no effect; a setting may make the server flush before it responds"
    )]
    Unseen,
    /// Logs that the final check would not see contradict each other.
    #[error("the logs of replicas conflict")]
    Conflicts(Vec<String>),
    /// The cluster did not survive.
    #[error(transparent)]
    Run(#[from] RunError),
}

impl EventError {
    /// A failure with the seed that repeats it.
    pub(super) fn of_seed(self, seed: u64) -> EventError {
        if let EventError::Run(error) = self { failed(format!("seed {seed}: {error}")) } else { self }
    }
}

impl From<LaunchError> for EventError {
    fn from(error: LaunchError) -> Self {
        EventError::Run(error.into())
    }
}

/// A step that the cluster did not take.
pub(super) fn failed(why: impl ToString) -> EventError {
    RunError::Failed(why.to_string()).into()
}
