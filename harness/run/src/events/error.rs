//! The errors of an episode.

use consensus_bench_data::results::Safety;
use protocol_core::{ActionError, LaunchError};
use thiserror::Error;

use crate::host::HostError;
use crate::runner::RunError;

/// The reason why an episode produced no numbers.
#[derive(Debug, Error)]
pub(super) enum EventError {
    /// The cluster does not support an event.
    #[error(transparent)]
    Refused(#[from] ActionError),
    /// A disk fault affected no flush, so it cannot have caused anything that was observed.
    #[error(
        "nothing was flushed during the fault, so the fault had no effect; lengthen it, or look for a setting \
         that makes the system flush before it responds"
    )]
    NoFlushAffected,
    /// No cycle had a healthy period.
    #[error(
        "the cluster fell behind its load even before the events, so no outage can be measured: lower `rate_per_s`"
    )]
    Overloaded,
    /// Violations were found although the cluster's final check did not run, with the failure that prevented it.
    #[error("{}", .0.violations.join("; "))]
    Violations(Box<Safety>, Option<String>),
    /// The cluster failed.
    #[error(transparent)]
    Run(#[from] RunError),
}

impl EventError {
    /// Returns whether the cluster failed before any event happened to it.
    pub(super) fn precedes_events(&self) -> bool {
        matches!(
            self,
            EventError::Overloaded
                | EventError::Run(RunError::NoFirstCommit(_) | RunError::Host(HostError::Launch(_)))
        )
    }

    /// Adds the violations that were found before this error, if there are any. Neither must hide the other.
    pub(super) fn or_violations(self, found: &Safety) -> EventError {
        let mut found = Box::new(found.clone());
        match self {
            EventError::Violations(more, failure) => {
                found.violations.extend(more.violations);
                EventError::Violations(found, failure)
            }
            _ if found.violations.is_empty() => self,
            EventError::Run(error) => EventError::Violations(found, Some(error.to_string())),
            _ => EventError::Violations(found, None),
        }
    }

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
