//! Tracks the faults in force on a cluster. It begins and ends each fault alongside the others, and records its
//! effects.

use std::collections::BTreeSet;
use std::time::Duration;

use consensus_bench_data::scenario::{Event, EventKind, ExclusiveFault};
use protocol_core::{Action, DiskSeen, Fault, Observation, ReplicaId};

use super::condition::ReplicaCondition;
use super::error::EventError;
use super::links::{HealMode, LinkConditions};
use super::loaded_cluster::{LoadedCluster, ReadProbe};
use crate::control::{live_leader, view};
use crate::measure::{DiskCycle, Succession};
use crate::runner::RunError;

/// A replica is probed with a read in the second half of its disk fault, but at most this long before the end.
const PROBE_LEAD: Duration = Duration::from_secs(4);

/// An injected fault with its observed effects. Times are on the cluster's clock.
pub(super) struct InjectedFault {
    pub(super) event: Event,
    pub(super) hit: Vec<ReplicaId>,
    /// The leader, if it is among the affected replicas.
    pub(super) leader: Option<ReplicaId>,
    /// The times just before and just after the fault was injected.
    pub(super) began_ns: u64,
    pub(super) held_ns: u64,
    /// The times just before and just after the fault was lifted. While it is in force, `end_ns` is its planned end.
    pub(super) end_ns: u64,
    pub(super) ended_ns: u64,
    /// Whether the fault had to wait for replicas to affect.
    pub(super) was_postponed: bool,
    /// The cluster's state just before the fault was lifted. Until then, it is the state just before the injection.
    pub(super) during: Observation,
    /// The takeover by another leader, or `None` unless the fault affected a leader that others can replace.
    pub(super) succession: Option<Succession>,
    /// The outcome for each affected disk.
    pub(super) disks: Vec<(ReplicaId, DiskCycle)>,
    /// The read probes, one for each disk once they have started.
    probes: Vec<Option<ReadProbe>>,
    links: Vec<Fault>,
    is_lifted: bool,
}

/// The faults of one cycle that have begun.
pub(super) struct FaultTracker {
    pub(super) in_force: Vec<InjectedFault>,
    pub(super) over: Vec<InjectedFault>,
    /// Each replica's current condition, and the part of its disk's flush counts that is already recorded.
    replicas: Vec<(ReplicaCondition, DiskSeen)>,
    heal_mode: HealMode,
}

impl InjectedFault {
    /// Creates a fault that is about to affect the replicas in `hit`.
    pub(super) fn new(
        event: Event,
        hit: Vec<ReplicaId>,
        leader: Option<ReplicaId>,
        now: Observation,
    ) -> InjectedFault {
        let disks =
            hit.iter().filter(|_| event.disk_trouble().is_some()).map(|&id| (id, DiskCycle::default()));
        InjectedFault {
            event,
            leader: leader.filter(|leader| hit.contains(leader)),
            began_ns: 0,
            held_ns: 0,
            end_ns: 0,
            ended_ns: 0,
            was_postponed: false,
            succession: None,
            disks: disks.collect(),
            probes: Vec::new(),
            links: event.on_links(now.replicas.len(), leader.or(now.leader), &hit),
            is_lifted: false,
            during: now,
            hit,
        }
    }

    pub(super) fn awaits_successor(&self) -> bool {
        self.succession.is_some_and(|seen| seen.new_leader_ns.is_none())
    }

    /// Returns when to probe the affected replicas with a read, or `None` if they have been probed or need no probe.
    pub(super) fn probe_ns(&self) -> Option<u64> {
        let lead_ns = ((self.end_ns - self.held_ns) / 2).min(PROBE_LEAD.as_nanos() as u64);
        (self.probes.len() < self.disks.len()).then(|| self.end_ns - lead_ns)
    }

    /// Returns whether this is a disk fault that affected no flush.
    pub(super) fn affected_no_flush(&self) -> bool {
        let needs_witness = self.event.disk_trouble().is_some_and(|trouble| trouble.needs_witness());
        needs_witness && self.disks.iter().all(|(_, disk)| disk.seen.held + disk.seen.failed == 0)
    }

    fn is_replaced(&self, now: &Observation) -> bool {
        live_leader(now).is_some_and(|leader| !self.hit.contains(&leader))
    }
}

impl FaultTracker {
    pub(super) fn new(replicas: usize, heal_mode: HealMode) -> FaultTracker {
        FaultTracker {
            in_force: Vec::new(),
            over: Vec::new(),
            replicas: vec![Default::default(); replicas],
            heal_mode,
        }
    }

    /// Returns the faults in force at a replica.
    pub(super) fn at(&self, id: ReplicaId) -> impl Iterator<Item = &Event> {
        let hitting =
            self.in_force.iter().filter(move |injected| !injected.is_lifted && injected.hit.contains(&id));
        hitting.map(|injected| &injected.event)
    }

    /// Injects a fault that should last `length_ns`. It counts as in force even after an error, because a part of it
    /// may be.
    pub(super) fn begin(
        &mut self,
        cluster: &mut dyn LoadedCluster,
        mut injected: InjectedFault,
        length_ns: u64,
    ) -> Result<(), EventError> {
        // Earlier flushes do not count for this fault.
        injected.hit.iter().try_for_each(|&id| self.record_flushes(cluster, id))?;
        injected.links.iter_mut().for_each(|fault| *fault = self.heal_mode.adapt_fault(*fault));
        injected.began_ns = cluster.now_ns();
        let index = self.in_force.len();
        self.in_force.push(injected);
        let injected = &self.in_force[index];
        let running = injected.hit.iter().filter(|id| injected.during.replicas[id.index()].live);
        let mut jumps = running
            .filter(|_| injected.event.kind == EventKind::ClockJump)
            .filter_map(|&id| injected.event.on_replica(id));
        let acted = cluster.inject_all(self.links().begin(&injected.links));
        let acted = acted.and_then(|()| jumps.try_for_each(|action| cluster.act(action)));
        drop(jumps);
        let acted = acted.and_then(|()| self.update_replicas(cluster, index));
        let injected = &mut self.in_force[index];
        injected.held_ns = cluster.now_ns();
        injected.end_ns = injected.held_ns + length_ns;
        acted
    }

    /// Lifts as much of a fault as possible, and returns the first error.
    pub(super) fn end(&mut self, cluster: &mut dyn LoadedCluster, index: usize) -> Result<(), EventError> {
        let during = cluster.observe();
        let injected = &mut self.in_force[index];
        for ((_, disk), probe) in injected.disks.iter_mut().zip(injected.probes.drain(..)) {
            disk.answers_reads = probe.and_then(ReadProbe::answer);
        }
        if let Ok(during) = &during {
            injected.during.clone_from(during);
        }
        injected.is_lifted = true;
        injected.end_ns = cluster.now_ns();
        let on_replicas = self.update_replicas(cluster, index);
        let on_links = cluster.inject_all(self.links().end(&self.in_force[index].links, self.heal_mode));
        let mut injected = self.in_force.remove(index);
        let ended = during.map(drop).map_err(EventError::from).and(on_replicas).and(on_links);
        let ended = ended.and_then(|()| self.record_disk_outcomes(cluster, &mut injected));
        injected.ended_ns = cluster.now_ns();
        self.over.push(injected);
        ended
    }

    /// Starts the probes that are due, and records takeovers from affected leaders.
    pub(super) fn watch(&mut self, cluster: &dyn LoadedCluster) -> Result<(), RunError> {
        for injected in &mut self.in_force {
            if injected.probe_ns().is_some_and(|due_ns| due_ns <= cluster.now_ns()) {
                injected.probes = injected.hit.iter().map(|&id| cluster.probe_reads(id)).collect();
            }
        }
        if !self.in_force.iter().any(InjectedFault::awaits_successor) {
            return Ok(());
        }
        let now = cluster.observe()?;
        let now_ns = cluster.now_ns();
        for injected in &mut self.in_force {
            let is_replaced = injected.is_replaced(&now);
            let since_ns = now_ns - injected.began_ns;
            let Some(seen) = &mut injected.succession else { continue };
            if view(&now) > view(&injected.during) {
                seen.new_term_ns.get_or_insert(since_ns);
            }
            if is_replaced {
                seen.new_leader_ns.get_or_insert(since_ns);
            }
        }
        Ok(())
    }

    fn links(&self) -> LinkConditions {
        LinkConditions::sum(
            self.in_force.iter().filter(|injected| !injected.is_lifted).map(|injected| &injected.links[..]),
        )
    }

    /// Applies the faults now in force to the replicas that one fault affects.
    fn update_replicas(&mut self, cluster: &mut dyn LoadedCluster, index: usize) -> Result<(), EventError> {
        let injected = &self.in_force[index];
        let hit: Vec<_> =
            injected.hit.iter().map(|&id| (id, injected.during.replicas[id.index()].live)).collect();
        hit.into_iter().map(|(id, is_live)| self.update(cluster, id, is_live)).fold(Ok(()), Result::and)
    }

    fn update(
        &mut self,
        cluster: &mut dyn LoadedCluster,
        id: ReplicaId,
        is_live: bool,
    ) -> Result<(), EventError> {
        let entered = self.record_flushes(cluster, id);
        let wanted = ReplicaCondition::sum(id, self.at(id));
        let before = self.replicas[id.index()].0;
        let mut after = before;
        let actions = after.transition_to(wanted, id, is_live);
        let acted = actions.into_iter().map(|action| cluster.act(action)).fold(Ok(()), Result::and);
        // A disk restarts its counts for each fault, and they are complete only after it has healed.
        let healed = if after.disk.is_none() { self.record_flushes(cluster, id) } else { Ok(()) };
        let counted =
            if after.disk == before.disk { self.replicas[id.index()].1 } else { DiskSeen::default() };
        self.replicas[id.index()] = (after, counted);
        acted.and(entered.and(healed).map_err(EventError::from))
    }

    /// Adds the flushes that a disk has held or failed since the last call to all of its faults.
    fn record_flushes(&mut self, cluster: &dyn LoadedCluster, id: ReplicaId) -> Result<(), RunError> {
        let (condition, counted) = &mut self.replicas[id.index()];
        if condition.disk.is_none() {
            return Ok(());
        }
        let seen = cluster.disk_seen(id)?;
        let held = seen.held.saturating_sub(counted.held);
        let failed = seen.failed.saturating_sub(counted.failed);
        let disks =
            self.in_force.iter_mut().flat_map(|injected| &mut injected.disks).filter(|(own, _)| *own == id);
        for sum in disks.map(|(_, disk)| &mut disk.seen).chain([counted]) {
            *sum = DiskSeen { held: sum.held + held, failed: sum.failed + failed };
        }
        Ok(())
    }

    /// Records the outcome for the replicas whose disks had a fault, and restarts those that the fault stopped.
    fn record_disk_outcomes(
        &mut self,
        cluster: &mut dyn LoadedCluster,
        injected: &mut InjectedFault,
    ) -> Result<(), EventError> {
        let is_replaced =
            |seen: Succession| seen.new_leader_ns.is_some() || injected.is_replaced(&injected.during);
        let replaced = injected.succession.map(is_replaced);
        for (id, disk) in &mut injected.disks {
            disk.replaced = replaced.filter(|_| injected.leader == Some(*id));
            let stopped = !self.is_down_by_fault(*id) && !cluster.observe()?.replicas[id.index()].live;
            disk.stopped = stopped || injected.event.exclusive_fault() == Some(ExclusiveFault::Down);
            if stopped {
                self.restart(cluster, *id)?;
            }
        }
        Ok(())
    }

    /// Returns the replicas that have survived a failed flush so far. A library may notice the error only later.
    pub(super) fn with_failed_flush(&self) -> impl Iterator<Item = ReplicaId> {
        let disks = self.over.iter().flat_map(|injected| &injected.disks);
        disks.filter(|(_, disk)| disk.seen.failed > 0 && !disk.stopped).map(|(id, _)| *id)
    }

    /// Restarts the replicas that stopped some time after a failed flush and should be running.
    pub(super) fn restart_after_failed_flush(
        &mut self,
        cluster: &mut dyn LoadedCluster,
        should_run: impl Fn(ReplicaId) -> bool,
    ) -> Result<(), EventError> {
        for id in self
            .with_failed_flush()
            .filter(|&id| should_run(id) && !self.is_down_by_fault(id))
            .collect::<BTreeSet<_>>()
        {
            if !cluster.observe()?.replicas[id.index()].live {
                let disks = self.over.iter_mut().flat_map(|injected| &mut injected.disks);
                disks
                    .filter(|(own, disk)| *own == id && disk.seen.failed > 0)
                    .for_each(|(_, disk)| disk.stopped = true);
                self.restart(cluster, id)?;
            }
        }
        Ok(())
    }

    /// Returns whether a fault in force explains why a replica is down.
    fn is_down_by_fault(&self, id: ReplicaId) -> bool {
        self.at(id)
            .any(|other| matches!(other.exclusive_fault(), Some(ExclusiveFault::Down | ExclusiveFault::Disk)))
    }

    fn restart(&mut self, cluster: &mut dyn LoadedCluster, id: ReplicaId) -> Result<(), EventError> {
        self.update(cluster, id, false)?;
        cluster.act(Action::Fault(Fault::Restart(id)))?;
        self.update(cluster, id, true)
    }
}
