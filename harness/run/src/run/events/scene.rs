//! A cluster under load as the event runner sees it, in either clock.

use std::time::Duration;

use protocol_core::{Action, AppliedLog, Change, ChangeError, DiskSeen, Observation, ReplicaId, Standing};

use super::super::RunError;
use super::error::EventError;

/// How closely a cluster is watched. In real time every look disturbs it; in virtual time looks are free.
#[derive(Clone, Copy)]
pub(super) struct Pace {
    /// Between two looks while something is awaited.
    pub(super) look: Duration,
    /// The same while an operator's step is timed.
    pub(super) operator_look: Duration,
    /// The same while replicas catch up after faults; none where that is not timed.
    pub(super) catch_up_look: Option<Duration>,
    /// Whether time is real. Then looks get rarer during a long wait, and a failover is watched step by step.
    pub(super) is_real: bool,
    /// How long the cluster may make no progress towards something that it must do.
    pub(super) limit: Duration,
    /// How long a replica whose disk works again may take to come back, before it is restarted.
    pub(super) patience: Duration,
}

impl Pace {
    /// Looks during a wait in real time, at least.
    const LOOKS: u32 = 200;

    /// The time until the next look, after so long a wait.
    pub(super) fn next_look(&self, waited: Duration) -> Duration {
        if self.is_real { self.look.max(waited / Pace::LOOKS) } else { self.look }
    }
}

/// A cluster under load.
pub(super) trait Scene {
    fn pace(&self) -> Pace;
    fn now_ns(&self) -> u64;
    /// Lets time pass under load.
    fn pass(&mut self, time: Duration) -> Result<(), RunError>;
    fn observe(&self) -> Result<Observation, RunError>;
    fn act(&mut self, action: Action) -> Result<(), EventError>;
    fn change(&mut self, at: ReplicaId, change: Change) -> Result<Result<(), ChangeError>, RunError>;
    fn standing(&self, id: ReplicaId) -> Result<Standing, RunError>;
    fn disk_seen(&self, id: ReplicaId) -> Result<DiskSeen, RunError>;
    /// What the running replicas have applied so far.
    fn audit(&self) -> Result<Vec<(ReplicaId, AppliedLog)>, RunError>;
    /// Requests that were acknowledged so far, reads included.
    fn acknowledged(&self) -> u64;
    /// A count that rises whenever a write is served.
    fn writes_served(&self, now: &Observation) -> u64;

    /// Whether a replica answers reads of what it holds; none where clients can't ask it.
    fn answers_reads(&self, _id: ReplicaId) -> Result<Option<bool>, RunError> {
        Ok(None)
    }

    /// CPU time so far, of a replica that has a process of its own.
    fn cpu_ns(&self, _id: ReplicaId) -> Option<u64> {
        None
    }
}
