//! The errors of all runners.

use std::path::PathBuf;
use std::time::Duration;

use consensus_bench_data::results::ScenarioResult;
use protocol_core::{FaultError, LaunchError, LiveError};
use thiserror::Error;

use consensus_bench_data::results::Outcome;
use consensus_bench_data::topology::TopologyError;
use consensus_bench_load::generator::ClosedLoopError;

use crate::costs::CalibrationError;
use crate::histogram_log::LogError;
use crate::host::HostError;

/// The reason why a job did not run to completion.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum RunError {
    /// An operation on the cluster failed.
    #[error(transparent)]
    Host(#[from] HostError),
    /// The protocol does not have or allow the settings.
    #[error(transparent)]
    Settings(#[from] LaunchError),
    #[error("no command was acknowledged within {0:?} of the launch")]
    NoFirstCommit(Duration),
    /// The closed loop did not end.
    #[error(transparent)]
    ClosedLoop(#[from] ClosedLoopError),
    /// The histograms were not written.
    #[error("histograms: {0}")]
    Histograms(#[from] LogError),
    /// A replica stopped by itself.
    #[error("{0}")]
    ReplicaStopped(String),
    /// The load did not end, because the cluster blocks its clients.
    #[error("the load did not end within {0:?}: a call that submits a request to the cluster is blocked")]
    LoadHung(Duration),
    /// The cluster does not support a fault.
    #[error(transparent)]
    Fault(#[from] FaultError),
    /// A tunable can't be changed while the cluster runs.
    #[error(transparent)]
    Live(#[from] LiveError),
    /// Nothing was committed after a fault ended.
    #[error("nothing was committed within {0:?} of the fault's end")]
    NotServed(Duration),
    /// The replicas did not catch up after a fault.
    #[error("replicas did not catch up within {0:?} of the fault's end")]
    NotCaughtUp(Duration),
    /// There is no leader, although a fault was meant for the leader.
    #[error("no leader within {0:?}")]
    NoLeader(Duration),
    /// A topology could not be loaded.
    #[error(transparent)]
    Topology(#[from] TopologyError),
    /// Commits stopped in virtual time.
    #[error("nothing was committed within {0} s of virtual time")]
    Stalled(u64),
    /// The costs that a scenario requests were not measured.
    #[error(transparent)]
    Calibration(#[from] CalibrationError),
    /// A run that is part of a measurement failed.
    #[error("{0}")]
    Failed(String),
    /// The safety check of a measurement failed.
    #[error("SAFETY VIOLATION: {0}")]
    Unsafe(String),
    /// There are no measurements to fit costs to.
    #[error("no costs can be fitted to the measurements: the closed loops took no CPU time")]
    NotFitted,
    /// The system could not provide a file or a thread.
    #[error("{what} {}: {source}", path.display())]
    Io { what: &'static str, path: PathBuf, source: std::io::Error },
}

/// Returns the result if its numbers may be used, and otherwise its failure as an error.
pub fn complete(row: ScenarioResult) -> Result<ScenarioResult, RunError> {
    match &row.outcome {
        Outcome::Failed { reason } => Err(RunError::Failed(reason.clone())),
        Outcome::Unsafe => Err(RunError::Unsafe(row.safety.violations.join("; "))),
        Outcome::Completed | Outcome::Interrupted => Ok(row),
    }
}

#[cfg(test)]
mod tests {
    use crate::bottlenecks::NOT_SERVED;

    use super::*;

    #[test]
    fn not_served_prefixes_match_the_error_messages() {
        for error in [RunError::Stalled(600), RunError::NoFirstCommit(Duration::from_secs(10))] {
            let text = error.to_string();
            assert!(NOT_SERVED.iter().any(|begin| text.starts_with(begin)), "{text}");
        }
    }
}
