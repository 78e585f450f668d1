//! The shortest response time that a cluster's links and flushes allow.

use std::time::Duration;

use protocol_core::{Costs, FaultModel, LinkSpec, Order, ReplicaId, SimulationSpec};

use super::MAX_OVER_FLOOR;
use crate::job::Job;
use crate::measure::times_of_knowing;
use crate::reading::reads_bypass_log;

/// The messages and flushes in sequence that every protocol of a kind needs, and their times.
#[derive(Clone, Copy, Debug)]
pub(super) struct Floor {
    /// The number of messages between replicas.
    pub(super) delays: usize,
    /// The time of those messages, and of the request and its answer.
    pub(super) links_ns: u64,
    /// The number of flushes that take time.
    pub(super) flushes: usize,
    /// The time of all those flushes.
    pub(super) flushes_ns: u64,
    /// The most that jitter, or the place of a rotating leader, adds without any fault of the protocol.
    allowance_ns: u64,
}

impl Floor {
    /// Returns the floor of a cluster with this stable leader, or the reason why it has none.
    pub(super) fn of(job: &Job, spec: &SimulationSpec, leader: Option<ReplicaId>) -> Result<Floor, String> {
        let descriptor = job.protocol.descriptor();
        let delays = (descriptor.floors)(spec.replicas).delays as usize;
        let links = || spec.links.iter().flatten();
        if descriptor.order != Order::Total {
            return Err("it commits to no common log, so its response time has no floor".into());
        } else if delays == 0 || spec.replicas < 2 {
            return Err("it has no floor: its descriptor declares no message delays for this size".into());
        } else if reads_bypass_log(&descriptor, &spec.settings) {
            return Err("its reads bypass the log, so they don't have the floor of a commit".into());
        } else if job.scenario.deployment.is_some()
            || (Costs { fsync_ns: 0.0, ..spec.costs }) != Costs::default()
            || links().any(|link| link.bandwidth.is_some() || link.loss > 0.0)
        {
            return Err("no floor is known where processing, bandwidth or lost messages take time".into());
        }
        let is_byzantine = descriptor.fault_model == FaultModel::Byzantine;
        let faults = (descriptor.tolerates)(spec.replicas, &spec.settings).min(spec.replicas - 1);
        let rounds = Rounds { spec, delays, faults, is_byzantine };
        // Without a stable leader, the floor is that of the best placed replica.
        let leaders: Vec<_> =
            leader.map_or_else(|| ReplicaId::all(spec.replicas).collect(), |leader| vec![leader]);
        let soonest = leaders.iter().map(|&leader| rounds.response_ns(leader, |link| link.delay)).min();
        let latest =
            leaders.iter().map(|&leader| rounds.response_ns(leader, |link| link.delay + link.jitter)).max();
        let Some((links_ns @ 1.., latest_ns)) = soonest.zip(latest) else {
            return Err("its links have no delay, so its floor is zero".into());
        };
        // A leader that can only crash may flush while its followers do. A Byzantine protocol must not contradict any of
        // its messages after a restart, so each needs a flush before it.
        let flushes = match (spec.durable && spec.costs.fsync_ns > 0.0, is_byzantine) {
            (false, _) => 0,
            (true, false) => 1,
            (true, true) => delays,
        };
        let flushes_ns = flushes as u64 * spec.costs.fsync_ns as u64;
        Ok(Floor { delays, links_ns, flushes, flushes_ns, allowance_ns: latest_ns - links_ns })
    }

    /// Returns the shortest response time in nanoseconds.
    pub(super) fn response_ns(&self) -> u64 {
        self.links_ns + self.flushes_ns
    }

    /// Returns whether a response time is so far above the floor that it gets an explanation.
    pub(super) fn is_exceeded_by(&self, response_ns: f64) -> bool {
        response_ns > MAX_OVER_FLOOR * (self.response_ns() + self.allowance_ns) as f64
    }
}

/// The rounds of messages of a commit.
struct Rounds<'a> {
    spec: &'a SimulationSpec,
    delays: usize,
    faults: usize,
    is_byzantine: bool,
}

impl Rounds<'_> {
    /// Returns the nanoseconds from the client's request to its answer, which a Byzantine protocol's client needs from one
    /// correct replica at least.
    fn response_ns(&self, leader: ReplicaId, delay: fn(&LinkSpec) -> Duration) -> u64 {
        let clients = &self.spec.client_delays;
        let quorum = self.spec.replicas - self.faults;
        let known = times_of_knowing(self.spec, leader, self.delays, quorum, delay);
        let mut answers: Vec<_> = known.iter().zip(clients).map(|(known, back)| *known + *back).collect();
        let answered = if self.is_byzantine {
            answers.sort();
            answers[self.faults]
        } else {
            answers[leader.index()]
        };
        (clients[leader.index()] + answered).as_nanos() as u64
    }
}
