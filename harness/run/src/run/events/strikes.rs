//! Tracks the faults in force on a cluster. It begins and ends each fault alongside the others, and records its
//! effects.

use std::collections::BTreeSet;
use std::time::Duration;

use consensus_bench_data::plan::{Event, EventKind, Seizure};
use protocol_core::{Action, DiskSeen, Fault, Observation, ReplicaId};

use super::super::RunError;
use super::super::observed::{is_led, view};
use super::condition::Condition;
use super::error::EventError;
use super::links::{Links, Mending};
use super::scene::{Probe, Scene};
use crate::measure::{DiskCycle, Succession};

/// A replica is probed with a read in the second half of its disk fault, but at most this long before the end.
const PROBE_LEAD: Duration = Duration::from_secs(4);

/// An injected fault with its observed effects. Times are on the scene's clock.
pub(super) struct Given {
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
    probes: Vec<Option<Probe>>,
    links: Vec<Fault>,
    is_lifted: bool,
}

/// The faults of one cycle that have begun.
pub(super) struct Strikes {
    pub(super) in_force: Vec<Given>,
    pub(super) over: Vec<Given>,
    /// Each replica's current condition, and the part of its disk's flush counts that is already recorded.
    replicas: Vec<(Condition, DiskSeen)>,
    mending: Mending,
}

impl Given {
    /// Creates a fault that is about to affect the replicas in `hit`.
    pub(super) fn new(
        event: Event,
        hit: Vec<ReplicaId>,
        leader: Option<ReplicaId>,
        now: Observation,
    ) -> Given {
        let disks =
            hit.iter().filter(|_| event.disk_trouble().is_some()).map(|&id| (id, DiskCycle::default()));
        Given {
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
    pub(super) fn is_unseen(&self) -> bool {
        let needs_witness = self.event.disk_trouble().is_some_and(|trouble| trouble.needs_witness());
        needs_witness && self.disks.iter().all(|(_, disk)| disk.seen.held + disk.seen.failed == 0)
    }

    fn is_replaced(&self, now: &Observation) -> bool {
        is_led(now) && now.leader.is_some_and(|leader| !self.hit.contains(&leader))
    }
}

impl Strikes {
    pub(super) fn new(replicas: usize, mending: Mending) -> Strikes {
        Strikes {
            in_force: Vec::new(),
            over: Vec::new(),
            replicas: vec![Default::default(); replicas],
            mending,
        }
    }

    /// Returns the faults in force at a replica.
    pub(super) fn at(&self, id: ReplicaId) -> impl Iterator<Item = &Event> {
        let hitting = self.in_force.iter().filter(move |given| !given.is_lifted && given.hit.contains(&id));
        hitting.map(|given| &given.event)
    }

    /// Injects a fault that should last `length_ns`. It counts as in force even after an error, because a part of it
    /// may be.
    pub(super) fn begin(
        &mut self,
        scene: &mut dyn Scene,
        mut given: Given,
        length_ns: u64,
    ) -> Result<(), EventError> {
        // Earlier flushes do not count for this fault.
        given.hit.iter().try_for_each(|&id| self.enter_flushes(scene, id))?;
        given.links.iter_mut().for_each(|fault| *fault = self.mending.form_of(*fault));
        given.began_ns = scene.now_ns();
        let index = self.in_force.len();
        self.in_force.push(given);
        let given = &self.in_force[index];
        let running = given.hit.iter().filter(|id| given.during.replicas[id.index()].live);
        let jumps = running
            .filter(|_| given.event.kind == EventKind::ClockJump)
            .filter_map(|&id| given.event.on_replica(id));
        let mut actions = self.links().begin(&given.links).into_iter().map(Action::Fault).chain(jumps);
        let acted = actions.try_for_each(|action| scene.act(action));
        drop(actions);
        let acted = acted.and_then(|()| self.update_replicas(scene, index));
        let given = &mut self.in_force[index];
        given.held_ns = scene.now_ns();
        given.end_ns = given.held_ns + length_ns;
        acted
    }

    /// Lifts as much of a fault as possible, and returns the first error.
    pub(super) fn end(&mut self, scene: &mut dyn Scene, index: usize) -> Result<(), EventError> {
        let during = scene.observe();
        let given = &mut self.in_force[index];
        for ((_, disk), probe) in given.disks.iter_mut().zip(given.probes.drain(..)) {
            disk.answers_reads = probe.and_then(Probe::answer);
        }
        if let Ok(during) = &during {
            given.during.clone_from(during);
        }
        (given.is_lifted, given.end_ns) = (true, scene.now_ns());
        let on_replicas = self.update_replicas(scene, index);
        let on_links = scene.act_at_once(self.links().end(&self.in_force[index].links, self.mending));
        let mut given = self.in_force.remove(index);
        let ended = during.map(drop).map_err(EventError::from).and(on_replicas).and(on_links);
        let ended = ended.and_then(|()| self.conclude_disks(scene, &mut given));
        given.ended_ns = scene.now_ns();
        self.over.push(given);
        ended
    }

    /// Starts the probes that are due, and records takeovers from affected leaders.
    pub(super) fn watch(&mut self, scene: &dyn Scene) -> Result<(), RunError> {
        for given in &mut self.in_force {
            if given.probe_ns().is_some_and(|due_ns| due_ns <= scene.now_ns()) {
                given.probes = given.hit.iter().map(|&id| scene.probe_reads(id)).collect();
            }
        }
        if !self.in_force.iter().any(Given::awaits_successor) {
            return Ok(());
        }
        let (now, now_ns) = (scene.observe()?, scene.now_ns());
        for given in &mut self.in_force {
            let (is_replaced, since_ns) = (given.is_replaced(&now), now_ns - given.began_ns);
            let Some(seen) = &mut given.succession else { continue };
            if view(&now) > view(&given.during) {
                seen.new_term_ns.get_or_insert(since_ns);
            }
            if is_replaced {
                seen.new_leader_ns.get_or_insert(since_ns);
            }
        }
        Ok(())
    }

    fn links(&self) -> Links {
        Links::sum(self.in_force.iter().filter(|given| !given.is_lifted).map(|given| &given.links[..]))
    }

    /// Applies the faults now in force to the replicas that one fault affects.
    fn update_replicas(&mut self, scene: &mut dyn Scene, index: usize) -> Result<(), EventError> {
        let given = &self.in_force[index];
        let hit = Vec::from_iter(given.hit.iter().map(|&id| (id, given.during.replicas[id.index()].live)));
        hit.into_iter().map(|(id, is_live)| self.update(scene, id, is_live)).fold(Ok(()), Result::and)
    }

    fn update(&mut self, scene: &mut dyn Scene, id: ReplicaId, is_live: bool) -> Result<(), EventError> {
        let entered = self.enter_flushes(scene, id);
        let (wanted, before) = (Condition::sum(id, self.at(id)), self.replicas[id.index()].0);
        let mut after = before;
        let actions = after.approach(wanted, id, is_live);
        let acted = actions.into_iter().map(|action| scene.act(action)).fold(Ok(()), Result::and);
        // A disk restarts its counts for each fault, and they are complete only after it has healed.
        let healed = if after.disk.is_none() { self.enter_flushes(scene, id) } else { Ok(()) };
        let counted =
            if after.disk == before.disk { self.replicas[id.index()].1 } else { DiskSeen::default() };
        self.replicas[id.index()] = (after, counted);
        acted.and(entered.and(healed).map_err(EventError::from))
    }

    /// Adds the flushes that a disk has held or failed since the last call to all of its faults.
    fn enter_flushes(&mut self, scene: &dyn Scene, id: ReplicaId) -> Result<(), RunError> {
        let (condition, counted) = &mut self.replicas[id.index()];
        if condition.disk.is_none() {
            return Ok(());
        }
        let seen = scene.disk_seen(id)?;
        let (held, failed) =
            (seen.held.saturating_sub(counted.held), seen.failed.saturating_sub(counted.failed));
        let disks = self.in_force.iter_mut().flat_map(|given| &mut given.disks).filter(|(own, _)| *own == id);
        for sum in disks.map(|(_, disk)| &mut disk.seen).chain([counted]) {
            *sum = DiskSeen { held: sum.held + held, failed: sum.failed + failed };
        }
        Ok(())
    }

    /// Records the outcome for the replicas whose disks had a fault, and restarts those that the fault stopped.
    fn conclude_disks(&mut self, scene: &mut dyn Scene, given: &mut Given) -> Result<(), EventError> {
        let is_replaced = |seen: Succession| seen.new_leader_ns.is_some() || given.is_replaced(&given.during);
        let replaced = given.succession.map(is_replaced);
        for (id, disk) in &mut given.disks {
            disk.replaced = replaced.filter(|_| given.leader == Some(*id));
            let stopped = !self.keeps_down(*id) && !scene.observe()?.replicas[id.index()].live;
            disk.stopped = stopped || given.event.seizes() == Some(Seizure::Down);
            if stopped {
                self.restart(scene, *id)?;
            }
        }
        Ok(())
    }

    /// Returns the replicas that have survived a failed flush so far. A library may notice the error only later.
    pub(super) fn with_failed_flush(&self) -> impl Iterator<Item = ReplicaId> {
        let disks = self.over.iter().flat_map(|given| &given.disks);
        disks.filter(|(_, disk)| disk.seen.failed > 0 && !disk.stopped).map(|(id, _)| *id)
    }

    /// Restarts the replicas that stopped some time after a failed flush and should be running.
    pub(super) fn restart_late(
        &mut self,
        scene: &mut dyn Scene,
        should_run: impl Fn(ReplicaId) -> bool,
    ) -> Result<(), EventError> {
        for id in
            BTreeSet::from_iter(self.with_failed_flush().filter(|&id| should_run(id) && !self.keeps_down(id)))
        {
            if !scene.observe()?.replicas[id.index()].live {
                let disks = self.over.iter_mut().flat_map(|given| &mut given.disks);
                disks
                    .filter(|(own, disk)| *own == id && disk.seen.failed > 0)
                    .for_each(|(_, disk)| disk.stopped = true);
                self.restart(scene, id)?;
            }
        }
        Ok(())
    }

    /// Returns whether a fault in force explains why a replica is down.
    fn keeps_down(&self, id: ReplicaId) -> bool {
        self.at(id).any(|other| matches!(other.seizes(), Some(Seizure::Down | Seizure::Disk)))
    }

    fn restart(&mut self, scene: &mut dyn Scene, id: ReplicaId) -> Result<(), EventError> {
        self.update(scene, id, false)?;
        scene.act(Action::Fault(Fault::Restart(id)))?;
        self.update(scene, id, true)
    }
}
