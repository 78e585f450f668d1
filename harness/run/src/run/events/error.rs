//! The errors of an episode.

use protocol_core::{ActionError, LaunchError};
use thiserror::Error;

use super::super::RunError;

/// The reason why an episode produced no numbers.
#[derive(Debug, Error)]
pub(super) enum EventError {
    /// The cluster does not support an event.
    #[error(transparent)]
    Refused(#[from] ActionError),
    /// A disk fault affected no flush, so it cannot have caused anything that was observed.
    #[error(
        "nothing was flushed during the fault, so the fault had no effect; look for a setting that makes the \
         server flush before it responds"
    )]
    NoFlushAffected,
    /// Logs that the final check would not see conflict with each other.
    #[error("the logs of replicas conflict")]
    Conflicts(Vec<String>),
    /// The cluster failed.
    #[error(transparent)]
    Run(#[from] RunError),
}

impl EventError {
    /// Adds the seed that reproduces a failure to its message.
    pub(super) fn with_seed(self, seed: u64) -> EventError {
        if let EventError::Run(error) = self { failed(format!("seed {seed}: {error}")) } else { self }
    }
}

impl From<LaunchError> for EventError {
    fn from(error: LaunchError) -> Self {
        EventError::Run(error.into())
    }
}

/// Returns the error for a step that the cluster did not complete.
pub(super) fn failed(why: impl ToString) -> EventError {
    RunError::Failed(why.to_string()).into()
}
