//! Faults of the disk that a replica keeps its log on.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::replica::ReplicaId;

/// What befalls the disk of one replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum DiskFault {
    /// Flushes stand still until the disk [heals](DiskFault::Heal).
    Stall,
    /// Each flush takes this much longer.
    Slow(Duration),
    /// The next flush fails, and what it was to save is lost.
    FailOnce,
    /// Every flush fails.
    Fail,
    /// There is no room left: nothing more can be written.
    Full,
    /// The replica loses its power: it is down, what no flush has saved is gone, and the last record may be there in part.
    /// [`Fault::Restart`](crate::Fault::Restart) brings it back.
    PowerFailure,
    /// The disk works again, and what stood still goes on.
    Heal,
}

/// What a fault did to a disk since it was given: the witness that it happened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskSeen {
    /// Flushes that stood still, or were made slower.
    pub held: u64,
    /// Flushes and writes that failed.
    pub failed: u64,
}

/// Why a disk was not given a fault.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{fault:?} of the disk of replica {replica}: {why}")]
pub struct DiskFaultError {
    /// The fault.
    pub fault: DiskFault,
    /// Whose disk.
    pub replica: ReplicaId,
    /// The reason, and what would make it possible.
    pub why: String,
}

impl DiskFaultError {
    /// This fault can't be given, for this reason.
    pub fn new(fault: DiskFault, replica: ReplicaId, why: impl ToString) -> Self {
        DiskFaultError { fault, replica, why: why.to_string() }
    }
}
