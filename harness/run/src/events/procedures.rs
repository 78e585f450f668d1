//! Carries out an operator's [`Procedure`]s on a cluster under load, while the timeline's faults begin and end.
//!
//! A new member was removed right after the cluster's start, so its log is short but not empty. The state is
//! incompressible and never changes. A snapshot is one message and one log record, which the replica's own
//! thread copies. In virtual time that copy is free.

use std::time::Duration;

use consensus_bench_data::scenario::{Event, Procedure};
use protocol_core::{Change, ChangeError, Fault, Observation, Protocol, ReplicaId, Standing};

use super::error::{EventError, failed};
use super::timeline::Timeline;
use crate::control::{RequestTimer, can_change_members, can_move_leader, live_leader, max_delivered};
use crate::runner::RunError;

/// The time after which a change that has not taken effect is requested again.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// A fault follows the start of a change by one to four times this delay, depending on the cycle, so that it hits
/// different steps of the change.
const FAULT_DELAY_STEP: Duration = Duration::from_micros(400);
/// During a wait, the polling interval grows to the elapsed time divided by this, which bounds the relative error.
const POLL_BACKOFF_DIVISOR: u32 = 500;
/// The slowest rate at which a state is expected to be saved or sent.
const MIN_STATE_BYTES_PER_S: f64 = 5e6;

/// Returns whether a protocol supports all changes that a procedure needs.
pub(super) fn is_supported(procedure: Procedure, protocol: &dyn Protocol) -> bool {
    let compacts =
        procedure.state_bytes().is_none_or(|state_bytes| protocol.supports(&Change::Compact { state_bytes }));
    compacts
        && match procedure {
            Procedure::Return(_) => true,
            Procedure::MoveLeader => can_move_leader(protocol),
            _ => can_change_members(protocol),
        }
}

/// Returns the extra time that a step may take to save a state, or to send it at `bandwidth` bytes per second.
pub(super) fn state_transfer_time(state_bytes: Option<u64>, bandwidth: Option<f64>) -> Duration {
    let rate = bandwidth.map_or(MIN_STATE_BYTES_PER_S, |rate| MIN_STATE_BYTES_PER_S.min(rate / 4.0));
    Duration::from_secs_f64(state_bytes.unwrap_or(0) as f64 / rate)
}

/// A procedure for which the cluster has been prepared.
pub(super) struct PreparedProcedure {
    pub(super) event: Event,
    procedure: Procedure,
    /// The replica that is down and will be started.
    away: Option<ReplicaId>,
    /// The member that is down and will be replaced.
    dead: Option<ReplicaId>,
}

/// A procedure that was carried out.
pub(super) struct CompletedProcedure {
    pub(super) event: Event,
    /// The replica that joined, left or became the leader.
    pub(super) replica: ReplicaId,
    pub(super) began_ns: u64,
    pub(super) done_ns: u64,
    /// The leader's CPU time during the procedure, or `None` if the leader has no process of its own.
    pub(super) leader_cpu_ns: Option<u64>,
}

impl Timeline<'_> {
    /// Takes down the replicas that will join, return or be replaced, and gives the others their state.
    pub(super) fn prepare_procedures(&mut self) -> Result<Vec<PreparedProcedure>, EventError> {
        let episode = self.tolerance.episode;
        let scenario = |&event: &Event| {
            Some(PreparedProcedure { event, procedure: event.procedure()?, away: None, dead: None })
        };
        let mut planned: Vec<PreparedProcedure> = episode.events.iter().filter_map(scenario).collect();
        if !planned.is_empty() {
            self.catch_up()?;
        }
        for one in planned.iter_mut().filter(|one| one.procedure.needs_spare()) {
            let (_, spare) = self.leader_and_follower()?;
            self.members.remove(&spare);
            self.set_members()?;
            self.inject(Fault::Crash(spare))?;
            one.away = Some(spare);
        }
        for one in &mut planned {
            let down = match one.procedure {
                Procedure::ReplaceDead => &mut one.dead,
                Procedure::Return(_) => &mut one.away,
                _ => continue,
            };
            let (_, follower) = self.leader_and_follower()?;
            self.inject(Fault::Crash(*down.insert(follower)))?;
        }
        if let Some(state_bytes) = episode.state_bytes() {
            self.pass(Duration::from_secs_f64(episode.load.before_s))?;
            for id in self.running_members()? {
                self.compact(id, state_bytes)?;
            }
        }
        Ok(planned)
    }

    pub(super) fn execute(&mut self, planned: &PreparedProcedure) -> Result<CompletedProcedure, EventError> {
        let PreparedProcedure { event, procedure, away, dead } = *planned;
        let (leader, follower) = self.leader_and_follower()?;
        let cpu_before = self.cluster.cpu_ns(leader);
        // The start-up time of a process is not a property of the protocol, so it is not timed.
        away.map_or(Ok(()), |id| self.inject(Fault::Restart(id)))?;
        let began_ns = self.cluster.now_ns();
        let replica = away.unwrap_or(if procedure == Procedure::RemoveLeader { leader } else { follower });
        match procedure {
            Procedure::MoveLeader => {
                let has_moved = |leader, _: &Standing| leader == replica;
                self.request_change("the leader did not move", Change::Leader(replica), has_moved)?;
            }
            Procedure::RemoveFollower | Procedure::RemoveLeader => {
                self.members.remove(&replica);
                self.set_members()?;
            }
            Procedure::Return(_) => {}
            _ => {
                self.members.retain(|&id| Some(id) != dead);
                self.members.insert(replica);
                self.inject_during_change(procedure, leader)?;
                self.set_members()?;
            }
        }
        if let Some(state_bytes) = procedure.state_bytes() {
            self.wait("no snapshot arrived", |timeline, _| {
                Ok(timeline.cluster.standing(replica)?.state_bytes == state_bytes)
            })?;
            self.catch_up()?;
        }
        let done_ns = self.cluster.now_ns();
        let cpu_after = self.cluster.cpu_ns(leader);
        match procedure {
            Procedure::AddWithCrash => self.inject(Fault::Restart(leader))?,
            Procedure::AddWithCut => self.inject(Fault::Heal)?,
            _ => {}
        }
        let leader_cpu_ns = cpu_after.zip(cpu_before).map(|(after, before)| after.saturating_sub(before));
        Ok(CompletedProcedure { event, replica, began_ns, done_ns, leader_cpu_ns })
    }

    /// Stops the replicas that were removed. They receive no more commands, so the safety check must not expect any.
    pub(super) fn stop_non_members(&mut self) -> Result<(), EventError> {
        let now = self.cluster.observe()?;
        let members = self.members.clone();
        let mut others = ReplicaId::all(now.replicas.len())
            .filter(|id| !members.contains(id) && now.replicas[id.index()].live);
        others.try_for_each(|id| self.inject(Fault::Crash(id)))
    }

    /// Begins the change and then crashes or cuts off the leader, for the procedures that include such a fault.
    fn inject_during_change(&mut self, procedure: Procedure, leader: ReplicaId) -> Result<(), EventError> {
        let others = ReplicaId::all(self.tolerance.episode.replicas()).filter(|&id| id != leader);
        let faults = match procedure {
            Procedure::AddWithCrash => vec![Fault::Crash(leader)],
            Procedure::AddWithCut => others
                .flat_map(|id| [Fault::Cut { from: leader, to: id }, Fault::Cut { from: id, to: leader }])
                .collect(),
            _ => return Ok(()),
        };
        self.begin_member_change();
        self.cluster.change(leader, Change::Members(self.members.clone()))?.map_err(failed)?;
        self.pass(FAULT_DELAY_STEP * (1 + self.cycle as u32 % 4))?;
        faults.into_iter().try_for_each(|fault| self.inject(fault))?;
        self.wait("no other replica became leader", |_, now| {
            Ok(live_leader(now).is_some_and(|new| new != leader))
        })
        .map(drop)
    }

    /// Returns the leader, and the running follower that this cycle selects.
    fn leader_and_follower(&mut self) -> Result<(ReplicaId, ReplicaId), EventError> {
        let mut roles = None;
        self.wait("there was no leader", |timeline, now| {
            let leader = live_leader(now).filter(|leader| timeline.members.contains(leader));
            let follows = |&&id: &&ReplicaId| Some(id) != leader && now.replicas[id.index()].live;
            roles = leader
                .zip(timeline.members.iter().rev().filter(follows).cycle().nth(timeline.cycle).copied());
            Ok(roles.is_some())
        })?;
        Ok(roles.ok_or(RunError::NoLeader(self.step_limit))?)
    }

    /// Requests the wanted members, and waits until one of them is the leader and has applied the change.
    fn set_members(&mut self) -> Result<(), EventError> {
        let wanted = self.members.clone();
        let replicas = self.tolerance.episode.replicas();
        self.begin_member_change();
        self.request_change(
            "the members did not change",
            Change::Members(wanted.clone()),
            |leader, standing| wanted.contains(&leader) && standing.has_members(&wanted, replicas),
        )?;
        self.finish_member_change();
        Ok(())
    }

    /// Requests a change until `is_done`.
    fn request_change(
        &mut self,
        failure: &str,
        change: Change,
        is_done: impl Fn(ReplicaId, &Standing) -> bool,
    ) -> Result<(), EventError> {
        let mut timer = RequestTimer::default();
        let asking = |timeline: &mut Timeline, now: &Observation| {
            let Some(leader) = live_leader(now) else { return Ok(false) };
            if is_done(leader, &timeline.cluster.standing(leader)?) {
                return Ok(true);
            }
            timer.see_leader(Some(leader));
            if timer.poll(timeline.cluster.now_ns(), RETRY_INTERVAL) {
                match timeline.cluster.change(leader, change.clone())? {
                    // The replicas that the change needs will be back when the faults are over.
                    Err(ChangeError::Down(_) | ChangeError::NoQuorum { .. }) if timeline.is_busy() => {}
                    answer => answer.map_err(failed)?,
                }
            }
            Ok(false)
        };
        self.wait(failure, asking).map(drop)
    }

    /// Gives a replica its state, and waits until saving the state no longer delays the replica.
    fn compact(&mut self, id: ReplicaId, state_bytes: u64) -> Result<(), EventError> {
        // The replica may still be saving a snapshot from the previous replica.
        self.wait_for_progress(id)?;
        self.cluster.change(id, Change::Compact { state_bytes })?.map_err(failed)?;
        self.wait("no snapshot was taken", |timeline, _| Ok(timeline.cluster.standing(id)?.compactions > 0))?;
        self.wait_for_progress(id)
    }

    /// Waits until a replica has applied new commands several times, because the first may have been flushed long ago.
    fn wait_for_progress(&mut self, id: ReplicaId) -> Result<(), EventError> {
        (0..3).try_for_each(|_| {
            let most = max_delivered(&self.cluster.observe()?);
            let has_more =
                |_: &mut Timeline, now: &Observation| Ok(now.replicas[id.index()].delivered > most);
            self.wait("a member applied nothing new", has_more).map(drop)
        })
    }

    /// Waits until every running member that is not silenced has applied as much as the most advanced replica has now.
    fn catch_up(&mut self) -> Result<(), EventError> {
        let most = max_delivered(&self.cluster.observe()?);
        let members = self.running_members()?;
        let all_have = |timeline: &mut Timeline, now: &Observation| {
            Ok(members
                .iter()
                .all(|&id| now.replicas[id.index()].delivered >= most || timeline.is_silenced(id)))
        };
        self.wait("members did not catch up", all_have).map(drop)
    }

    fn wait(
        &mut self,
        failure: &str,
        mut holds: impl FnMut(&mut Timeline, &Observation) -> Result<bool, EventError>,
    ) -> Result<Observation, EventError> {
        let began_ns = self.cluster.now_ns();
        let limit = self.step_limit;
        let mut calm_ns = began_ns;
        loop {
            let now = self.cluster.observe()?;
            if holds(self, &now)? {
                return Ok(now);
            }
            let now_ns = self.cluster.now_ns();
            // A fault may stop a replica, and delay a step for as long as the fault lasts.
            if self.is_busy() {
                calm_ns = now_ns;
            } else if let Some(why) = crate::safety::stopped(&now) {
                return Err(RunError::ReplicaStopped(why).into());
            }
            if Duration::from_nanos(now_ns - calm_ns) >= limit {
                return Err(failed(format!("{failure} within {limit:.0?}")));
            }
            let backoff = Duration::from_nanos(now_ns - began_ns) / POLL_BACKOFF_DIVISOR;
            self.pass(self.cluster.config().operator_poll_interval.max(backoff))?;
        }
    }

    fn running_members(&self) -> Result<Vec<ReplicaId>, RunError> {
        let now = self.cluster.observe()?;
        Ok(self.members.iter().copied().filter(|id| now.replicas[id.index()].live).collect())
    }
}
