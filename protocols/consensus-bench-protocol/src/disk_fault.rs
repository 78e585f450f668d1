//! Faults of the disk that holds a replica's log.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::replica::ReplicaId;

/// A fault of one replica's disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum DiskFault {
    /// Flushes block until the disk [heals](DiskFault::Heal).
    Stall,
    /// Each flush takes this much longer.
    Slow(Duration),
    /// The next flush fails, and the data that it should have saved is lost.
    FailOnce,
    /// Every flush fails.
    Fail,
    /// The disk is full, so every write fails.
    Full,
    /// The replica loses power and goes down. Unflushed data is lost, and the last record may be torn.
    /// [`Fault::Restart`](crate::Fault::Restart) restarts the replica.
    PowerFailure,
    /// The disk works again, and blocked flushes continue.
    Heal,
}

/// The number of operations that a disk fault has affected, which shows that the fault took effect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskSeen {
    /// The number of flushes that were blocked or slowed down.
    pub held: u64,
    /// The number of flushes and writes that failed.
    pub failed: u64,
}

/// The reason why a disk fault was not injected.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{fault:?} of the disk of replica {replica}: {why}")]
pub struct DiskFaultError {
    /// The fault.
    pub fault: DiskFault,
    /// The replica that the disk belongs to.
    pub replica: ReplicaId,
    /// The reason, and how to make the fault possible.
    pub why: String,
}

impl DiskFaultError {
    /// Creates an error for a fault that cannot be injected.
    pub fn new(fault: DiskFault, replica: ReplicaId, why: impl ToString) -> Self {
        DiskFaultError { fault, replica, why: why.to_string() }
    }
}
