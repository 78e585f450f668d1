//! The faults in force on a cluster: how each begins and ends beside the others, and what is seen of it.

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

/// A replica is asked for a read in the second half of a fault of its disk, but no earlier than this before the end.
const PROBE_LEAD: Duration = Duration::from_secs(4);

/// A fault that was given, and what was seen of it. Times are the scene's.
pub(super) struct Given {
    pub(super) event: Event,
    pub(super) hit: Vec<ReplicaId>,
    /// The leader, if it is among them.
    pub(super) leader: Option<ReplicaId>,
    /// Before and after it was given.
    pub(super) began_ns: u64,
    pub(super) held_ns: u64,
    /// Before and after it was taken back. While it is in force, the first is when its end is due.
    pub(super) end_ns: u64,
    pub(super) ended_ns: u64,
    /// Whether it had to wait for its replicas.
    pub(super) was_postponed: bool,
    /// The cluster just before it was taken back; until then, just before it was given.
    pub(super) during: Observation,
    /// Who took over; none unless it hit a leader that others can replace.
    pub(super) succession: Option<Succession>,
    /// What became of each disk that it hit.
    pub(super) disks: Vec<(ReplicaId, DiskCycle)>,
    /// One for each disk, once they have begun.
    probes: Vec<Option<Probe>>,
    links: Vec<Fault>,
    is_lifted: bool,
}

/// The faults of one cycle that have begun.
pub(super) struct Strikes {
    pub(super) in_force: Vec<Given>,
    pub(super) over: Vec<Given>,
    /// What each replica was given, and how much of what its disk has seen since is entered.
    replicas: Vec<(Condition, DiskSeen)>,
    mending: Mending,
}

impl Given {
    /// A fault that is about to hit these replicas of a cluster.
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

    /// When its replicas are to be asked for a read; none if they were, or need not be.
    pub(super) fn probe_ns(&self) -> Option<u64> {
        let lead_ns = ((self.end_ns - self.held_ns) / 2).min(PROBE_LEAD.as_nanos() as u64);
        (self.probes.len() < self.disks.len()).then(|| self.end_ns - lead_ns)
    }

    /// Whether it is a fault of disks that met no flush.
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

    /// The faults in force at a replica.
    pub(super) fn at(&self, id: ReplicaId) -> impl Iterator<Item = &Event> {
        let hitting = self.in_force.iter().filter(move |given| !given.is_lifted && given.hit.contains(&id));
        hitting.map(|given| &given.event)
    }

    /// Gives a fault that is to last so long. It is in force even after an error, as a part of it may be.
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

    /// Takes back all that it can of a fault in force, and returns the first error.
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

    /// Begins the probes that are due, and notes who took over from the leaders that were hit.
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

    /// Gives the replicas that a fault hits what is in force for them now.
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
        // A disk counts anew for each fault, and has counted all only when it has healed.
        let healed = if after.disk.is_none() { self.enter_flushes(scene, id) } else { Ok(()) };
        let counted =
            if after.disk == before.disk { self.replicas[id.index()].1 } else { DiskSeen::default() };
        self.replicas[id.index()] = (after, counted);
        acted.and(entered.and(healed).map_err(EventError::from))
    }

    /// Enters the flushes that a disk has held or failed since the last time for all of its faults.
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

    /// Notes what became of the replicas whose disks had a fault, and restarts those that it stopped.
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

    /// The replicas that have survived a failed flush so far. A library may notice the error only later.
    pub(super) fn with_failed_flush(&self) -> impl Iterator<Item = ReplicaId> {
        let disks = self.over.iter().flat_map(|given| &given.disks);
        disks.filter(|(_, disk)| disk.seen.failed > 0 && !disk.stopped).map(|(id, _)| *id)
    }

    /// Restarts those of them that have stopped since, and should run.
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

    /// Whether a fault in force explains that a replica is down.
    fn keeps_down(&self, id: ReplicaId) -> bool {
        self.at(id).any(|other| matches!(other.seizes(), Some(Seizure::Down | Seizure::Disk)))
    }

    fn restart(&mut self, scene: &mut dyn Scene, id: ReplicaId) -> Result<(), EventError> {
        self.update(scene, id, false)?;
        scene.act(Action::Fault(Fault::Restart(id)))?;
        self.update(scene, id, true)
    }
}
