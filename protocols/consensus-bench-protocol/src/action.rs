//! What can be done to a running cluster, in either clock.

use std::time::Duration;

use thiserror::Error;

use crate::cluster::{Cluster, Fault, FaultError};
use crate::disk_fault::{DiskFault, DiskFaultError};
use crate::replica::ReplicaId;

/// One step of an event. Unlike [`Fault`], it may gain variants.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub enum Action {
    /// A fault of a replica or a link begins or ends.
    Fault(Fault),
    /// A fault of a replica's disk begins or ends.
    Disk(ReplicaId, DiskFault),
    /// A replica's clock jumps ahead, and its timers run out sooner by as much. In virtual time only.
    JumpClock(ReplicaId, Duration),
    /// All messages that are on their way to or from a replica are lost. In virtual time only. Connections lose nothing
    /// while they last, so the replica has to crash or be cut off at the same moment.
    LoseMessages(ReplicaId),
}

/// Why an action was not taken.
#[derive(Clone, Debug, PartialEq, Error)]
#[non_exhaustive]
#[allow(missing_docs)]
pub enum ActionError {
    #[error(transparent)]
    Fault(#[from] FaultError),
    #[error(transparent)]
    Disk(#[from] DiskFaultError),
    /// This kind of cluster can't do it.
    #[error("its adapter does not support this event")]
    Unsupported,
}

impl Action {
    /// Does it to a cluster in real time, and returns once it took hold. [`Simulation::act`](crate::Simulation::act) does
    /// it in virtual time.
    pub async fn on(self, cluster: &dyn Cluster) -> Result<(), ActionError> {
        match self {
            Action::Fault(fault) => Ok(cluster.inject(fault).await?),
            Action::Disk(id, fault) => Ok(cluster.break_disk(id, fault).await?),
            Action::JumpClock(..) | Action::LoseMessages(_) => Err(ActionError::Unsupported),
        }
    }
}
