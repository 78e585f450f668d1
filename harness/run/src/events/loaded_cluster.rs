//! The event runner's interface to a cluster under load, in real or virtual time.

use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant};

use protocol_core::{
    Action, AppliedLog, Change, ChangeError, DiskSeen, Fault, Observation, ReplicaId, Standing,
};
use tokio::task::AbortHandle;

use super::error::EventError;
use super::journal::Journal;
use super::links::HealMode;
use crate::runner::RunError;

/// The polling intervals and time limits for watching a cluster. Every poll disturbs a real-time cluster, but polls are
/// free in virtual time.
#[derive(Clone, Copy)]
pub(super) struct WatchConfig {
    /// The polling interval during a wait.
    pub(super) poll_interval: Duration,
    /// The polling interval while an operator's step is timed.
    pub(super) operator_poll_interval: Duration,
    /// The polling interval while replicas catch up after faults, or `None` if catching up is not timed.
    pub(super) catch_up_poll_interval: Option<Duration>,
    /// Whether time is real. If so, polls become rarer during a long wait, and each stage of a failover is recorded.
    pub(super) is_real: bool,
    /// Whether the replicas are servers, which a fault may fail to reach.
    pub(super) is_server: bool,
    /// The longest time that the cluster may go without progress on something that it must do.
    pub(super) limit: Duration,
    /// The time that a replica gets to recover after its disk works again, before it is restarted.
    pub(super) restart_timeout: Duration,
    /// The way in which the cluster's links are restored.
    pub(super) heal_mode: HealMode,
}

impl WatchConfig {
    /// During a real-time wait, the polling interval grows to the elapsed time divided by this.
    const POLL_BACKOFF_DIVISOR: u32 = 200;

    /// Returns the time until the next poll, given the time waited so far.
    pub(super) fn next_poll_delay(&self, waited: Duration) -> Duration {
        if self.is_real {
            self.poll_interval.max(waited / WatchConfig::POLL_BACKOFF_DIVISOR)
        } else {
            self.poll_interval
        }
    }
}

/// A background check of whether a replica answers reads. The timeline never waits for it.
pub(super) struct ReadProbe {
    pub(super) asked: Instant,
    pub(super) answer: Receiver<Option<bool>>,
    pub(super) task: AbortHandle,
}

impl ReadProbe {
    /// The time that even a healthy replica may take to answer.
    const RESPONSE_TIMEOUT: Duration = Duration::from_millis(200);

    /// Returns whether the replica has answered, or `None` if clients cannot query it or it had too little time.
    pub(super) fn answer(self) -> Option<bool> {
        self.answer
            .try_recv()
            .unwrap_or_else(|_| (self.asked.elapsed() >= ReadProbe::RESPONSE_TIMEOUT).then_some(false))
    }
}

impl Drop for ReadProbe {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// A cluster under load.
pub(super) trait LoadedCluster {
    fn config(&self) -> WatchConfig;
    fn now_ns(&self) -> u64;
    /// Lets time pass under load.
    fn pass(&mut self, time: Duration) -> Result<(), RunError>;
    fn observe(&self) -> Result<Observation, RunError>;
    /// Carries out actions as close together as possible, and returns the first error. The runner calls `act` or
    /// `inject_all` instead, which keep the journal.
    fn perform(&mut self, actions: &[Action]) -> Result<(), EventError>;
    fn journal(&mut self) -> &mut Journal;
    fn change(&mut self, at: ReplicaId, change: Change) -> Result<Result<(), ChangeError>, RunError>;
    fn standing(&self, id: ReplicaId) -> Result<Standing, RunError>;
    fn disk_seen(&self, id: ReplicaId) -> Result<DiskSeen, RunError>;
    /// Returns the logs that the running replicas have applied so far.
    fn audit(&self) -> Result<Vec<(ReplicaId, AppliedLog)>, RunError>;
    /// Returns the number of requests acknowledged so far, including reads.
    fn acknowledged(&self) -> u64;
    /// Returns a counter that rises whenever a write is served.
    fn writes_served(&self, now: &Observation) -> u64;

    fn act(&mut self, action: Action) -> Result<(), EventError> {
        perform_and_record(self, &[action])
    }

    /// Injects link faults as close together as possible, and returns the first error.
    fn inject_all(&mut self, faults: Vec<Fault>) -> Result<(), EventError> {
        if faults.is_empty() {
            return Ok(());
        }
        perform_and_record(self, &faults.into_iter().map(Action::Fault).collect::<Vec<_>>())
    }

    /// Starts a read from one replica, or returns `None` if clients cannot query it.
    fn probe_reads(&self, _id: ReplicaId) -> Option<ReadProbe> {
        None
    }

    /// Returns a replica's CPU time so far, if it has a process of its own.
    fn cpu_ns(&self, _id: ReplicaId) -> Option<u64> {
        None
    }
}

fn perform_and_record(
    cluster: &mut (impl LoadedCluster + ?Sized),
    actions: &[Action],
) -> Result<(), EventError> {
    let began_ns = cluster.now_ns();
    let performed = cluster.perform(actions);
    let time = began_ns..cluster.now_ns();
    let journal = cluster.journal();
    journal.record(time, actions);
    journal.is_reliable &= performed.is_ok();
    performed
}
