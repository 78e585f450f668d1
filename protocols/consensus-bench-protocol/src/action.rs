//! Actions on a running cluster, in real or virtual time.

use std::time::Duration;

use thiserror::Error;

use crate::cluster::{Cluster, Fault, FaultError};
use crate::disk_fault::{DiskFault, DiskFaultError};
use crate::replica::ReplicaId;

/// One step of an event. Unlike [`Fault`], this enum may gain variants.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub enum Action {
    /// A fault of a replica or a link begins or ends.
    Fault(Fault),
    /// A fault of a replica's disk begins or ends.
    Disk(ReplicaId, DiskFault),
    /// A replica's clock jumps ahead, so its timers expire earlier by the same amount. Only virtual time supports this.
    JumpClock(ReplicaId, Duration),
    /// All messages in flight to or from a replica are lost. Only virtual time supports this. An open connection never
    /// loses messages, so the replica must crash or be cut off at the same moment.
    LoseMessages(ReplicaId),
}

/// The reason why an action failed.
#[derive(Clone, Debug, PartialEq, Error)]
#[non_exhaustive]
#[allow(missing_docs)]
pub enum ActionError {
    #[error(transparent)]
    Fault(#[from] FaultError),
    #[error(transparent)]
    Disk(#[from] DiskFaultError),
    /// This kind of cluster does not support the action.
    #[error("its adapter does not support this event")]
    Unsupported,
}

impl Action {
    /// Performs the action on a cluster in real time, and returns once it has taken effect.
    /// [`Simulation::act`](crate::Simulation::act) is the equivalent for virtual time.
    pub async fn on(self, cluster: &dyn Cluster) -> Result<(), ActionError> {
        match self {
            Action::Fault(fault) => Ok(cluster.inject(fault).await?),
            Action::Disk(id, fault) => Ok(cluster.break_disk(id, fault).await?),
            Action::JumpClock(..) | Action::LoseMessages(_) => Err(ActionError::Unsupported),
        }
    }
}
