//! The faults of one cycle on their timeline. While time passes, each fault begins and ends when it is due, whatever else
//! is waited for.

use std::time::Duration;

use consensus_bench_data::plan::Event;
use consensus_bench_data::scenario::FaultTarget;
use protocol_core::{Action, Fault, Members, Observation, ReplicaId};

use super::super::RunError;
use super::super::observed::{is_led, view};
use super::error::EventError;
use super::scene::Scene;
use super::tolerance::Tolerance;
use crate::measure::{DiskCycle, Succession};

/// A scene with the faults that are still to come, those in force, and those that are over.
pub(super) struct Timeline<'a> {
    pub(super) scene: &'a mut dyn Scene,
    pub(super) tolerance: &'a Tolerance<'a>,
    /// Which repetition this is. Each one hits other followers, as some are placed better than others.
    pub(super) cycle: usize,
    /// The replicas that are to be members now.
    pub(super) members: Members,
    pub(super) over: Vec<Given>,
    /// Each with the time at which it is due.
    pending: Vec<(u64, Event)>,
    in_force: Vec<Given>,
    /// The latest leader that was seen.
    leader: Option<ReplicaId>,
    /// Whether the lead moves on by itself, so that a new leader does not indicate a failover.
    leader_rotates: bool,
    /// Since when a fault that is due has found no replica to hit.
    postponed_ns: Option<u64>,
}

/// A fault that was given, and what was seen of it.
pub(super) struct Given {
    pub(super) event: Event,
    pub(super) hit: Vec<ReplicaId>,
    /// Before and after it was given.
    pub(super) began_ns: u64,
    pub(super) held_ns: u64,
    /// Before and after it was taken back.
    pub(super) end_ns: u64,
    pub(super) ended_ns: u64,
    /// The cluster just before it was taken back.
    pub(super) during: Observation,
    /// Who took over; none unless it hit a leader that others can replace.
    pub(super) succession: Option<Succession>,
    /// What became of each disk that it hit.
    pub(super) disks: Vec<(ReplicaId, DiskCycle)>,
    view_before: u64,
    leader_before: Option<ReplicaId>,
    links: Vec<Fault>,
}

impl<'a> Timeline<'a> {
    /// A timeline on which nothing is due yet.
    pub(super) fn new(scene: &'a mut dyn Scene, tolerance: &'a Tolerance<'a>, cycle: usize) -> Self {
        let members = ReplicaId::all(tolerance.episode.replicas()).collect();
        let (over, pending, in_force) = (Vec::new(), Vec::new(), Vec::new());
        Timeline {
            scene,
            tolerance,
            cycle,
            members,
            over,
            pending,
            in_force,
            leader: None,
            leader_rotates: false,
            postponed_ns: None,
        }
    }

    /// Makes the faults due, with now as the time zero.
    pub(super) fn start(&mut self, leader: Option<ReplicaId>, leader_rotates: bool) {
        let (episode, now_ns) = (self.tolerance.episode, self.scene.now_ns());
        self.pending =
            episode.faults().map(|event| (now_ns + nanos(episode.span_s(event).0), *event)).collect();
        (self.leader, self.leader_rotates) = (leader, leader_rotates);
    }

    /// Lets time pass.
    pub(super) fn pass(&mut self, time: Duration) -> Result<(), EventError> {
        let until_ns = self.scene.now_ns() + time.as_nanos() as u64;
        loop {
            self.act_on_what_is_due()?;
            let now_ns = self.scene.now_ns();
            if now_ns >= until_ns {
                return Ok(());
            }
            let next_ns = self.next_ns().map_or(until_ns, |next_ns| next_ns.min(until_ns));
            self.scene.pass(Duration::from_nanos(next_ns.saturating_sub(now_ns)))?;
        }
    }

    /// Lets time pass until all faults are over.
    pub(super) fn finish(&mut self) -> Result<(), EventError> {
        self.pass(Duration::ZERO)?;
        while let Some(next_ns) = self.next_ns() {
            self.pass(Duration::from_nanos(next_ns.saturating_sub(self.scene.now_ns())))?;
        }
        Ok(())
    }

    /// Takes back whatever can be after an error, so that the safety check finds a cluster that can settle.
    pub(super) fn abandon(&mut self) {
        self.pending.clear();
        while let Some(given) = self.in_force.pop() {
            self.take_back(&given, |_| true).ok();
        }
    }

    /// Whether a fault is in force or still to come.
    pub(super) fn is_busy(&self) -> bool {
        !self.pending.is_empty() || !self.in_force.is_empty()
    }

    /// Whether a replica has a fault now.
    pub(super) fn is_hit(&self, id: ReplicaId) -> bool {
        self.in_force.iter().any(|given| given.hit.contains(&id))
    }

    pub(super) fn inject(&mut self, fault: Fault) -> Result<(), EventError> {
        self.scene.act(Action::Fault(fault))
    }

    /// When something is to be done or looked at next.
    fn next_ns(&self) -> Option<u64> {
        let (pace, now_ns) = (self.scene.pace(), self.scene.now_ns());
        let look = |since_ns: u64| {
            now_ns + pace.next_look(Duration::from_nanos(now_ns - since_ns)).as_nanos() as u64
        };
        let begins = self.pending.iter().map(|&(due_ns, _)| match self.postponed_ns {
            Some(since_ns) if due_ns <= now_ns => look(since_ns),
            _ => due_ns,
        });
        let ends = self.in_force.iter().map(|given| given.end_ns);
        let watched = self.in_force.iter().filter(|given| pace.is_real && given.awaits_successor());
        begins.chain(ends).chain(watched.map(|given| look(given.began_ns))).min()
    }

    fn act_on_what_is_due(&mut self) -> Result<(), EventError> {
        self.watch_successions()?;
        while let Some(index) = self.in_force.iter().position(|given| given.end_ns <= self.scene.now_ns()) {
            self.end(index)?;
        }
        let (now_ns, mut index, mut waits) = (self.scene.now_ns(), 0, false);
        while let Some(&(_, event)) = self.pending.get(index).filter(|(due_ns, _)| *due_ns <= now_ns) {
            if self.begin(event)? {
                self.pending.remove(index);
            } else {
                (index, waits) = (index + 1, true);
            }
        }
        // Another fault may be in the way for as long as it lasts.
        let since_ns = self.postponed_ns.filter(|_| self.in_force.is_empty()).unwrap_or(now_ns);
        self.postponed_ns = waits.then_some(since_ns);
        let limit = self.scene.pace().limit;
        if waits && now_ns - since_ns >= limit.as_nanos() as u64 {
            return Err(RunError::NoLeader(limit).into());
        }
        Ok(())
    }

    fn watch_successions(&mut self) -> Result<(), RunError> {
        if !self.scene.pace().is_real || !self.in_force.iter().any(Given::awaits_successor) {
            return Ok(());
        }
        let (now, now_ns) = (self.scene.observe()?, self.scene.now_ns());
        for given in &mut self.in_force {
            let (is_replaced, since_ns) = (given.is_replaced(&now), now_ns - given.began_ns);
            let Some(seen) = &mut given.succession else { continue };
            if view(&now) > given.view_before {
                seen.new_term_ns.get_or_insert(since_ns);
            }
            if is_replaced {
                seen.new_leader_ns.get_or_insert(since_ns);
            }
        }
        Ok(())
    }

    /// The replicas that a fault hits now; none until all of them run and have no other fault.
    fn targets(&mut self, event: &Event, now: &Observation) -> Option<Vec<ReplicaId>> {
        let led =
            if self.tolerance.leaderless { Some(ReplicaId(0)) } else { now.leader.filter(|_| is_led(now)) };
        self.leader = led.or(self.leader);
        let is_free = |id: &ReplicaId| now.replicas[id.index()].live && !self.is_hit(*id);
        let others: Vec<ReplicaId> =
            self.members.iter().copied().filter(|id| Some(*id) != self.leader && is_free(id)).collect();
        let (leads, followers) = self.tolerance.hits(event.target.unwrap_or(FaultTarget::Leader));
        let leader = if leads { Some(led.filter(is_free)?) } else { None };
        let others =
            others.get(..followers).map(|_| others.iter().cycle().skip(self.cycle).take(followers))?;
        Some(leader.into_iter().chain(others.copied()).collect())
    }

    /// Whether the fault found its replicas.
    fn begin(&mut self, event: Event) -> Result<bool, EventError> {
        let now = self.scene.observe()?;
        let Some(hit) = self.targets(&event, &now) else { return Ok(false) };
        let links = event.on_links(now.replicas.len(), now.leader, &hit);
        let leader_before = self.leader.filter(|leader| !self.tolerance.leaderless && hit.contains(leader));
        let began_ns = self.scene.now_ns();
        let on_replicas = hit.iter().filter_map(|&id| event.on_replica(id).0);
        let mut actions = links.iter().copied().map(Action::Fault).chain(on_replicas);
        let given = actions.try_for_each(|action| self.scene.act(action));
        drop(actions);
        let (held_ns, (begin_s, end_s)) = (self.scene.now_ns(), self.tolerance.episode.span_s(&event));
        self.in_force.push(Given {
            event,
            hit,
            began_ns,
            held_ns,
            end_ns: held_ns + nanos(end_s - begin_s),
            ended_ns: held_ns,
            succession: leader_before
                .filter(|_| self.tolerance.tolerated && !self.leader_rotates)
                .map(|_| Succession::default()),
            disks: Vec::new(),
            view_before: view(&now),
            during: now,
            leader_before,
            links,
        });
        given.map(|()| true)
    }

    fn end(&mut self, index: usize) -> Result<(), EventError> {
        let during = self.scene.observe()?;
        let given = &self.in_force[index];
        let disks = given.hit.iter().filter(|_| given.event.disk_trouble().is_some());
        let answers = disks.map(|&id| Ok((id, self.scene.answers_reads(id)?)));
        let answers = answers.collect::<Result<Vec<_>, RunError>>()?;
        let mut given = self.in_force.remove(index);
        given.end_ns = self.scene.now_ns();
        self.take_back(&given, |id| during.replicas[id.index()].live)?;
        given.ended_ns = self.scene.now_ns();
        for (id, answers_reads) in answers {
            let (seen, stopped) =
                (self.scene.disk_seen(id)?, !self.scene.observe()?.replicas[id.index()].live);
            if stopped {
                self.inject(Fault::Restart(id))?;
            }
            let is_replaced = |seen: Succession| seen.new_leader_ns.is_some() || given.is_replaced(&during);
            let replaced = given.succession.filter(|_| given.leader_before == Some(id)).map(is_replaced);
            given
                .disks
                .push((id, DiskCycle { seen, replaced, stopped, answers_reads, restart_needed: false }));
        }
        self.over.push(Given { during, ..given });
        Ok(())
    }

    /// Takes back all that it can, and returns the first error.
    fn take_back(&mut self, given: &Given, is_live: impl Fn(ReplicaId) -> bool) -> Result<(), EventError> {
        let mut actions: Vec<Action> =
            given.hit.iter().filter_map(|&id| given.event.on_replica(id).1).collect();
        // A replica that gave up meanwhile is reported as that, and not as one that can't be resumed.
        actions.retain(|action| !matches!(action, Action::Fault(Fault::Resume(id) | Fault::Corrupt(id, _)) if !is_live(*id)));
        if !given.links.is_empty() {
            // Links only heal all at once.
            let others = self.in_force.iter().flat_map(|other| other.links.iter().copied());
            actions.extend([Fault::Heal].into_iter().chain(others).map(Action::Fault));
        }
        actions.into_iter().map(|action| self.scene.act(action)).fold(Ok(()), Result::and)
    }
}

impl Given {
    fn awaits_successor(&self) -> bool {
        self.succession.is_some_and(|seen| seen.new_leader_ns.is_none())
    }

    fn is_replaced(&self, now: &Observation) -> bool {
        is_led(now) && now.leader.is_some_and(|leader| !self.hit.contains(&leader))
    }

    /// Whether it is a fault of disks that met no flush.
    pub(super) fn is_unseen(&self) -> bool {
        let needs_witness = self.event.disk_trouble().is_some_and(|trouble| trouble.needs_witness());
        needs_witness && self.disks.iter().all(|(_, disk)| disk.seen.held + disk.seen.failed == 0)
    }
}

pub(super) fn nanos(seconds: f64) -> u64 {
    (seconds * 1e9).round() as u64
}
