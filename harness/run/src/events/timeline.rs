//! Runs the faults of one cycle on their timeline. Each fault begins and ends when it is due, whatever else the runner
//! is waiting for.
//!
//! The order of events in a file has no meaning. A replica has at most one fault of each sort: down, paused,
//! Byzantine, or with a disk that stalls or fails. A second one waits for another replica and then lasts its
//! full time, and one that never finds a replica is reported as left out. In real time, injecting a fault can
//! delay the next event.

use std::time::Duration;

use consensus_bench_data::scenario::{Event, ExclusiveFault};
use protocol_core::{Action, Fault, Members, Observation, ReplicaId};

use super::error::EventError;
use super::fault_tracker::{FaultTracker, InjectedFault};
use super::links::HealMode;
use super::loaded_cluster::LoadedCluster;
use super::moments::Roster;
use super::tolerance::Tolerance;
use crate::control::live_leader;
use crate::measure::Succession;
use crate::runner::RunError;

/// The polling interval for replicas that may still stop because of a failed flush.
const DISK_POLL_INTERVAL_NS: u64 = 20_000_000;

/// A cluster with its pending, active and finished faults.
pub(super) struct Timeline<'a> {
    pub(super) cluster: &'a mut dyn LoadedCluster,
    pub(super) tolerance: &'a Tolerance<'a>,
    /// The index of the repetition. Each repetition affects different followers, because some are better placed than
    /// others.
    pub(super) cycle: usize,
    /// The time limit for each step of a procedure, counted from when no fault is in force or pending.
    pub(super) step_limit: Duration,
    /// The replicas that should currently be members.
    pub(super) members: Members,
    pub(super) faults: FaultTracker,
    /// The faults that never found a replica to affect.
    pub(super) missed: Vec<Event>,
    /// The current roster. `rosters` holds every roster so far, each with its start time.
    roster: Roster,
    pub(super) rosters: Vec<(u64, Roster)>,
    pending: Vec<PendingFault>,
    /// The leader followed by its followers when the timeline began, for faults that name these roles.
    roles: Vec<ReplicaId>,
    /// The members when the timeline began, for faults that name a replica by number. A replica that has yet to join
    /// does not count, even if its id is lower than a member's.
    numbered: Vec<ReplicaId>,
    /// Whether leadership rotates by itself, so that a new leader does not indicate a failover.
    leader_rotates: bool,
    /// The time since which no fault has been in force.
    calm_ns: u64,
}

/// A fault that has not begun yet.
struct PendingFault {
    event: Event,
    due_ns: u64,
    /// The next time to look for replicas to affect. It is later than `due_ns` if an earlier attempt found none.
    next_ns: u64,
}

impl<'a> Timeline<'a> {
    /// Creates a timeline on which nothing is scheduled yet.
    pub(super) fn new(
        cluster: &'a mut dyn LoadedCluster,
        tolerance: &'a Tolerance<'a>,
        cycle: usize,
        step_limit: Duration,
    ) -> Self {
        let episode = tolerance.episode;
        let members: Members = ReplicaId::all(episode.replicas()).collect();
        let roster = Roster::new(members.clone());
        let heal_mode = if episode.is_timeline() { cluster.config().heal_mode } else { HealMode::AllAtOnce };
        Timeline {
            cluster,
            tolerance,
            cycle,
            step_limit,
            members,
            faults: FaultTracker::new(episode.replicas(), heal_mode),
            missed: Vec::new(),
            rosters: vec![(0, roster.clone())],
            roster,
            pending: Vec::new(),
            roles: Vec::new(),
            numbered: Vec::new(),
            leader_rotates: false,
            calm_ns: 0,
        }
    }

    /// Schedules the faults, and returns the time from which they count.
    pub(super) fn start(&mut self, leader_rotates: bool, now: &Observation) -> u64 {
        let leader = self.leader(now);
        self.numbered = self.members.iter().copied().collect();
        self.roles = leader.into_iter().chain(self.followers(leader, |_| true)).collect();
        let episode = self.tolerance.episode;
        let zero_ns = self.cluster.now_ns();
        self.cluster.journal().begin_cycle(self.cycle, zero_ns);
        let pending = |&event: &Event| {
            let due_ns = zero_ns + episode.span_ns(&event).start;
            PendingFault { event, due_ns, next_ns: due_ns }
        };
        self.pending = episode.faults().map(pending).collect();
        self.leader_rotates = leader_rotates;
        zero_ns
    }

    /// Lets time pass, beginning and ending faults as they fall due.
    pub(super) fn pass(&mut self, time: Duration) -> Result<(), EventError> {
        let until_ns = self.cluster.now_ns() + time.as_nanos() as u64;
        loop {
            self.process_due_faults()?;
            let now_ns = self.cluster.now_ns();
            if now_ns >= until_ns {
                return Ok(());
            }
            let next_ns = self.next_ns().map_or(until_ns, |next_ns| next_ns.min(until_ns));
            let next_ns =
                if self.watches_disks() { next_ns.min(now_ns + DISK_POLL_INTERVAL_NS) } else { next_ns };
            self.cluster.pass(Duration::from_nanos(next_ns.saturating_sub(now_ns)))?;
        }
    }

    /// Lets time pass until all faults are over.
    pub(super) fn finish(&mut self) -> Result<(), EventError> {
        self.pass(Duration::ZERO)?;
        while let Some(next_ns) = self.next_ns() {
            self.pass(Duration::from_nanos(next_ns.saturating_sub(self.cluster.now_ns())))?;
        }
        Ok(())
    }

    /// Lifts as many faults as possible after an error, so that the cluster can settle for the safety check.
    pub(super) fn abandon(&mut self) {
        self.pending.clear();
        while let Some(last) = self.faults.in_force.len().checked_sub(1) {
            self.faults.end(self.cluster, last).ok();
        }
    }

    /// Returns whether a fault is in force or pending.
    pub(super) fn is_busy(&self) -> bool {
        !self.pending.is_empty() || !self.faults.in_force.is_empty()
    }

    /// Returns whether a fault keeps a replica from taking part.
    pub(super) fn is_silenced(&self, id: ReplicaId) -> bool {
        self.faults.at(id).any(Event::silences)
    }

    /// Injects a fault that is not part of the timeline, such as the operator's crash of a replica.
    pub(super) fn inject(&mut self, fault: Fault) -> Result<(), EventError> {
        if let Fault::Restart(id) = fault {
            self.roster.down.remove(&id);
            self.record_roster();
        }
        self.cluster.act(Action::Fault(fault))?;
        if let Fault::Crash(id) = fault {
            self.roster.down.insert(id);
            self.record_roster();
        }
        Ok(())
    }

    /// Records that the wanted members are about to be requested.
    pub(super) fn begin_member_change(&mut self) {
        let now_ns = self.cluster.now_ns();
        self.cluster.journal().request_members(now_ns, &self.members);
        self.roster.next.clone_from(&self.members);
        self.record_roster();
    }

    /// Records that the cluster has the wanted members.
    pub(super) fn finish_member_change(&mut self) {
        self.roster.members.clone_from(&self.members);
        self.record_roster();
    }

    fn record_roster(&mut self) {
        self.rosters.push((self.cluster.now_ns(), self.roster.clone()));
    }

    /// Returns the time of the next action or poll.
    fn next_ns(&self) -> Option<u64> {
        let in_force = || self.faults.in_force.iter();
        let watched = in_force().filter(|_| self.cluster.config().is_real).flat_map(|injected| {
            injected
                .awaits_successor()
                .then(|| self.next_poll_ns(injected.began_ns))
                .into_iter()
                .chain(injected.probe_ns())
        });
        self.pending
            .iter()
            .map(|one| one.next_ns)
            .chain(in_force().map(|injected| injected.end_ns))
            .chain(watched)
            .min()
    }

    /// Returns whether to watch for replicas that stop after a failed flush. Later events must not meet a replica that
    /// an earlier event has stopped unnoticed.
    fn watches_disks(&self) -> bool {
        self.tolerance.episode.is_timeline() && self.faults.with_failed_flush().next().is_some()
    }

    fn next_poll_ns(&self, since_ns: u64) -> u64 {
        let now_ns = self.cluster.now_ns();
        now_ns
            + self.cluster.config().next_poll_delay(Duration::from_nanos(now_ns - since_ns)).as_nanos() as u64
    }

    fn process_due_faults(&mut self) -> Result<(), EventError> {
        if self.cluster.config().is_real {
            self.faults.watch(self.cluster)?;
        }
        let episode = self.tolerance.episode;
        let now_ns = self.cluster.now_ns();
        let is_due = |one: &PendingFault| one.next_ns <= now_ns;
        // In real time a fault begins slightly late. It must still end before a fault that is planned to begin at its
        // end.
        let planned_ns =
            self.pending.iter().filter(|one| is_due(one)).map(|one| episode.span_ns(&one.event).start).max();
        let is_over = |injected: &InjectedFault| {
            injected.end_ns <= now_ns
                || !injected.was_postponed && Some(episode.span_ns(&injected.event).end) <= planned_ns
        };
        while let Some(index) = self.faults.in_force.iter().position(is_over) {
            self.faults.end(self.cluster, index)?;
            self.calm_ns = now_ns;
        }
        if self.watches_disks() {
            let members = &self.members;
            let down = &self.roster.down;
            self.faults.restart_after_failed_flush(self.cluster, |id| {
                members.contains(&id) && !down.contains(&id)
            })?;
        }
        // Simultaneous faults refer to the same leader.
        let Some(mut index) = self.pending.iter().position(is_due) else { return Ok(()) };
        let leader = self.leader(&self.cluster.observe()?);
        while let Some(found) = self.pending[index..].iter().position(is_due) {
            index += found;
            if self.begin(index, leader)? || self.give_up_if_overdue(index, leader)? {
                self.pending.remove(index);
            } else {
                self.pending[index].next_ns = self.next_poll_ns(self.pending[index].due_ns);
                index += 1;
            }
        }
        Ok(())
    }

    fn leader(&self, now: &Observation) -> Option<ReplicaId> {
        if self.tolerance.leaderless { Some(ReplicaId(0)) } else { live_leader(now) }
    }

    /// Returns whether a pending fault has waited too long for its replicas. It keeps waiting as long as another fault
    /// is in force.
    fn give_up_if_overdue(&mut self, index: usize, leader: Option<ReplicaId>) -> Result<bool, RunError> {
        let PendingFault { event, due_ns, .. } = &self.pending[index];
        let limit = self.cluster.config().limit;
        let waited = Duration::from_nanos(self.cluster.now_ns() - self.calm_ns.max(*due_ns));
        if waited < limit || !self.faults.in_force.is_empty() {
            return Ok(false);
        }
        leader.ok_or(RunError::NoLeader(limit))?;
        self.missed.push(*event);
        Ok(true)
    }

    /// Returns the replicas that a fault would affect now, or `None` if too few are available.
    ///
    /// Followers that still take part are chosen first, and two identical faults affect different followers. Other
    /// faults are not avoided, so that a harmless fault never changes which replicas the others affect.
    fn targets(&self, event: &Event, leader: Option<ReplicaId>, now: &Observation) -> Option<Vec<ReplicaId>> {
        let exclusive_fault = event.exclusive_fault();
        let is_live = |id: ReplicaId| now.replicas[id.index()].live;
        let is_seized = |id| {
            exclusive_fault.is_some()
                && self.faults.at(id).any(|other| other.exclusive_fault() == exclusive_fault)
        };
        let is_free = |id: &ReplicaId| !self.roster.down.contains(id) && !is_seized(*id);
        let mut hit = Vec::new();
        for named in event.named() {
            hit.push(
                named.among(&self.numbered, &self.roles).filter(|id| event.link.is_some() || is_free(id))?,
            );
        }
        let (leads, followers) =
            event.target.map_or((false, 0), |one| self.tolerance.hits(one, self.members.len()));
        let still_leads = |id: &ReplicaId| is_free(id) && (self.tolerance.leaderless || is_live(*id));
        if leads {
            hit.push(leader.filter(still_leads)?);
        }
        let mut others = self.followers(leader, is_free);
        let effect = |event: &Event| (event.kind, event.loss, event.extra_delay_ms, event.jump_ms);
        let same_at = |id| self.faults.at(id).filter(|other| effect(other) == effect(event)).count();
        others.sort_by_cached_key(|&id| (!is_live(id), self.is_silenced(id), same_at(id)));
        hit.extend(others.get(..followers)?);
        // Postponed faults must not add up to more Byzantine replicas than the protocol tolerates.
        let alike = self
            .faults
            .in_force
            .iter()
            .filter(|injected| injected.event.exclusive_fault() == exclusive_fault);
        let too_many = exclusive_fault == Some(ExclusiveFault::Behaviour)
            && hit.len() + alike.map(|injected| injected.hit.len()).sum::<usize>()
                > self.tolerance.tolerates(self.members.len());
        (!hit.is_empty() && !too_many).then_some(hit)
    }

    /// Returns the members other than the leader that satisfy `passes`. Each cycle rotates the list by one.
    fn followers(&self, leader: Option<ReplicaId>, passes: impl Fn(&ReplicaId) -> bool) -> Vec<ReplicaId> {
        let mut others: Vec<_> =
            self.members.iter().copied().filter(|id| Some(*id) != leader && passes(id)).collect();
        let turn = self.cycle.checked_rem(others.len()).unwrap_or(0);
        others.rotate_left(turn);
        others
    }

    /// Begins a pending fault if its replicas are available, and returns whether it did.
    fn begin(&mut self, index: usize, leader: Option<ReplicaId>) -> Result<bool, EventError> {
        let PendingFault { event, due_ns, next_ns } = &self.pending[index];
        let now = self.cluster.observe()?;
        let Some(hit) = self.targets(event, leader, &now) else { return Ok(false) };
        let mut injected =
            InjectedFault::new(*event, hit, leader.filter(|_| !self.tolerance.leaderless), now);
        let is_out = |&&id: &&ReplicaId| {
            self.is_silenced(id)
                || self.roster.down.contains(&id)
                || event.silences() && injected.hit.contains(&id)
        };
        let can_be_replaced =
            self.members.iter().filter(is_out).count() <= self.tolerance.tolerates(self.members.len());
        injected.succession = injected
            .leader
            .filter(|_| can_be_replaced && !self.leader_rotates)
            .map(|_| Succession::default());
        injected.was_postponed = next_ns > due_ns;
        let span = self.tolerance.episode.span_ns(event);
        self.faults.begin(self.cluster, injected, span.end - span.start).map(|()| true)
    }
}
