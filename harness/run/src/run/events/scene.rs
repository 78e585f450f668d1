//! A cluster under load as the event runner sees it, in either clock.

use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant};

use protocol_core::{
    Action, AppliedLog, Change, ChangeError, DiskSeen, Fault, Observation, ReplicaId, Standing,
};
use tokio::task::AbortHandle;

use super::super::RunError;
use super::error::EventError;
use super::links::Mending;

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
    /// How its links come back.
    pub(super) mending: Mending,
}

impl Pace {
    /// Looks during a wait in real time, at least.
    const LOOKS: u32 = 200;

    /// The time until the next look, after so long a wait.
    pub(super) fn next_look(&self, waited: Duration) -> Duration {
        if self.is_real { self.look.max(waited / Pace::LOOKS) } else { self.look }
    }
}

/// The question whether a replica answers reads. It runs beside the timeline, and is never waited for.
pub(super) struct Probe {
    pub(super) asked: Instant,
    pub(super) answer: Receiver<Option<bool>>,
    pub(super) task: AbortHandle,
}

impl Probe {
    /// A healthy replica may be silent for less than this.
    const FAIR: Duration = Duration::from_millis(200);

    /// Whether it has answered by now; none where clients can't ask it, or if it had too little time.
    pub(super) fn answer(self) -> Option<bool> {
        self.answer.try_recv().unwrap_or_else(|_| (self.asked.elapsed() >= Probe::FAIR).then_some(false))
    }
}

impl Drop for Probe {
    fn drop(&mut self) {
        self.task.abort();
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

    /// Gives faults of links with as little time between them as there can be, and returns the first error.
    fn act_at_once(&mut self, faults: Vec<Fault>) -> Result<(), EventError> {
        faults.into_iter().try_for_each(|fault| self.act(Action::Fault(fault)))
    }

    /// Begins to ask a replica for what it holds; none where clients can't ask it.
    fn probe_reads(&self, _id: ReplicaId) -> Option<Probe> {
        None
    }

    /// CPU time so far, of a replica that has a process of its own.
    fn cpu_ns(&self, _id: ReplicaId) -> Option<u64> {
        None
    }
}
