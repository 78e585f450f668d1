//! An operator who carries out a [`Procedure`] on a cluster under load. The same in real and in virtual time.

use std::time::Duration;

use consensus_bench_data::scenario::Procedure;
use protocol_core::{Change, ChangeError, Fault, Members, Observation, Protocol, ReplicaId, Standing};

use super::RunError;
use super::standing::{is_led, most_delivered, view};
use crate::measure::{ChangeCycle, FaultMarks};

/// A change that does not show by then is asked for again.
const ASK_AGAIN_NS: u64 = 50_000_000;
/// Requests count as due during a change for at least so long: most changes are over before the next request.
const DURING_NS: u64 = 100_000_000;
/// A fault meets a change after one to four times this, in turn, and so at different steps.
const MEETS_AFTER: Duration = Duration::from_micros(400);
/// Looks at the cluster while something is awaited, at least: a time is right to within this part of it.
const LOOKS: u32 = 500;
/// Slower than this no state is expected to be saved or sent.
const SLOWEST_BYTES_PER_S: f64 = 5e6;

/// A cluster under load, in either clock.
pub(super) trait Operated {
    /// The shortest time between two looks.
    const LOOK_EVERY: Duration;

    fn now_ns(&self) -> u64;
    /// Lets time pass under load.
    fn pass(&mut self, time: Duration) -> Result<(), RunError>;
    fn observe(&self) -> Result<Observation, RunError>;
    fn standing(&self, id: ReplicaId) -> Result<Standing, RunError>;
    fn inject(&mut self, fault: Fault) -> Result<(), RunError>;
    fn change(&mut self, at: ReplicaId, change: Change) -> Result<Result<(), ChangeError>, RunError>;
    /// CPU time so far, of a replica that has a process of its own.
    fn cpu_ns(&self, _id: ReplicaId) -> Option<u64> {
        None
    }
}

/// Whether a protocol can make all changes that a procedure takes.
pub(super) fn is_supported(procedure: Procedure, protocol: &dyn Protocol) -> bool {
    let compacts =
        procedure.state_bytes().is_none_or(|state_bytes| protocol.supports(&Change::Compact { state_bytes }));
    compacts
        && match procedure {
            Procedure::Return(_) => true,
            Procedure::MoveLeader => protocol.supports(&Change::Leader(ReplicaId(0))),
            _ => protocol.supports(&Change::Members(Members::new())),
        }
}

/// One procedure on a new cluster.
#[derive(Clone, Copy)]
pub(super) struct Script {
    pub(super) procedure: Procedure,
    /// Which time it is carried out: decides the follower, and when a fault meets the change.
    pub(super) cycle: usize,
    /// Undisturbed time before it.
    pub(super) before_s: f64,
    /// Time after it in which the cluster is watched.
    pub(super) after_s: f64,
    /// For each step, without the time that the state takes.
    pub(super) limit: Duration,
    /// Bytes per second of a link, where that has a limit.
    pub(super) bandwidth: Option<f64>,
}

impl Script {
    /// Carries it out. In the end the members run, and no other replica.
    pub(super) fn follow(self, cluster: &mut impl Operated) -> Result<(FaultMarks, ChangeCycle), RunError> {
        let replicas = cluster.observe()?.replicas.len();
        let mut operator =
            Operator { cluster, script: self, replicas, members: ReplicaId::all(replicas).collect() };
        let away = operator.prepare()?;
        let seen = operator.watch(away)?;
        operator.stop_others()?;
        Ok(seen)
    }

    /// For each step.
    pub(super) fn limit_with_state(self) -> Duration {
        let rate = self.bandwidth.map_or(SLOWEST_BYTES_PER_S, |rate| SLOWEST_BYTES_PER_S.min(rate / 4.0));
        self.limit + Duration::from_secs_f64(self.procedure.state_bytes().unwrap_or(0) as f64 / rate)
    }
}

struct Operator<'a, C> {
    cluster: &'a mut C,
    script: Script,
    replicas: usize,
    /// Those that are wanted.
    members: Members,
}

impl<C: Operated> Operator<'_, C> {
    /// Sets the scene; returns the replica that is down and will be started.
    fn prepare(&mut self) -> Result<Option<ReplicaId>, RunError> {
        let procedure = self.script.procedure;
        self.catch_up()?;
        let (_, follower) = self.roles()?;
        if procedure.needs_spare() {
            self.members.remove(&follower);
            self.set_members()?;
        } else if procedure.state_bytes().is_none() {
            return Ok(None);
        }
        self.cluster.inject(Fault::Crash(follower))?;
        if procedure == Procedure::ReplaceDead {
            let (_, dead) = self.roles()?;
            self.cluster.inject(Fault::Crash(dead))?;
        }
        if let Some(state_bytes) = procedure.state_bytes() {
            self.cluster.pass(Duration::from_secs_f64(self.script.before_s))?;
            for id in self.members.clone().into_iter().filter(|&id| id != follower) {
                self.compact(id, state_bytes)?;
            }
        }
        Ok(Some(follower))
    }

    /// Before, during and after the procedure.
    fn watch(&mut self, away: Option<ReplicaId>) -> Result<(FaultMarks, ChangeCycle), RunError> {
        let calm_ns = self.cluster.now_ns();
        self.cluster.pass(Duration::from_secs_f64(self.script.before_s))?;
        let (leader, follower) = self.roles()?;
        let (before, cpu_before) = (self.cluster.observe()?, self.cluster.cpu_ns(leader));
        // How long a process takes to start says nothing of the protocol.
        away.map_or(Ok(()), |id| self.cluster.inject(Fault::Restart(id)))?;
        let began_ns = self.cluster.now_ns();
        let hit =
            away.unwrap_or(if self.script.procedure == Procedure::RemoveLeader { leader } else { follower });
        self.carry_out(leader, hit, &before)?;
        let (done_ns, cpu_after) = (self.cluster.now_ns(), self.cluster.cpu_ns(leader));
        match self.script.procedure {
            Procedure::AddWithCrash => self.cluster.inject(Fault::Restart(leader))?,
            Procedure::AddWithCut => self.cluster.inject(Fault::Heal)?,
            _ => {}
        }
        self.cluster.pass(Duration::from_secs_f64(self.script.after_s))?;
        let after = self.cluster.observe()?;
        let marks = FaultMarks {
            replicas: vec![hit.0],
            calm_ns,
            fault_ns: began_ns,
            held_ns: began_ns,
            end_ns: done_ns.max(began_ns + DURING_NS),
            ended_ns: done_ns,
            watched_ns: self.cluster.now_ns(),
            tolerated: true,
            views: view(&after).saturating_sub(view(&before)),
        };
        let leader_cpu_ns = cpu_after.zip(cpu_before).map(|(after, before)| after.saturating_sub(before));
        Ok((marks, ChangeCycle { sent: after.total() - before.total(), leader_cpu_ns }))
    }

    fn carry_out(&mut self, leader: ReplicaId, hit: ReplicaId, before: &Observation) -> Result<(), RunError> {
        let procedure = self.script.procedure;
        match procedure {
            Procedure::MoveLeader => {
                return self
                    .ask_leader("the leader did not move", Change::Leader(hit), |leader, _| leader == hit);
            }
            Procedure::RemoveFollower | Procedure::RemoveLeader => {
                self.members.remove(&hit);
                return self.set_members();
            }
            _ => {}
        }
        if procedure.needs_spare() {
            self.members.retain(|id| before.replicas[id.index()].live);
            self.members.insert(hit);
            self.meet_fault(leader)?;
            self.set_members()?;
        }
        let Some(state_bytes) = procedure.state_bytes() else { return Ok(()) };
        let has_state =
            |cluster: &mut C, _: &Observation| Ok(cluster.standing(hit)?.state_bytes == state_bytes);
        self.wait("no snapshot arrived", has_state)?;
        self.catch_up()
    }

    /// Begins the change and hits the leader, in the procedures that do so.
    fn meet_fault(&mut self, leader: ReplicaId) -> Result<(), RunError> {
        let others = ReplicaId::all(self.replicas).filter(|&id| id != leader);
        let faults = match self.script.procedure {
            Procedure::AddWithCrash => vec![Fault::Crash(leader)],
            Procedure::AddWithCut => others
                .flat_map(|id| [Fault::Cut { from: leader, to: id }, Fault::Cut { from: id, to: leader }])
                .collect(),
            _ => return Ok(()),
        };
        self.cluster.change(leader, Change::Members(self.members.clone()))?.map_err(refused)?;
        self.cluster.pass(MEETS_AFTER * (1 + self.script.cycle as u32 % 4))?;
        faults.into_iter().try_for_each(|fault| self.cluster.inject(fault))?;
        self.wait("no other replica led", |_, now| Ok(is_led(now) && now.leader != Some(leader))).map(drop)
    }

    /// The leader, and the follower whose turn it is.
    fn roles(&mut self) -> Result<(ReplicaId, ReplicaId), RunError> {
        let leader = self.wait("no replica led", |_, now| Ok(is_led(now)))?.leader;
        let follower =
            self.members.iter().rev().filter(|&&id| Some(id) != leader).cycle().nth(self.script.cycle);
        leader.zip(follower.copied()).ok_or(RunError::NoLeader(self.script.limit))
    }

    /// Until one of the wanted members leads and has applied that they are.
    fn set_members(&mut self) -> Result<(), RunError> {
        let (wanted, replicas) = (self.members.clone(), self.replicas);
        self.ask_leader("the members did not change", Change::Members(wanted.clone()), |leader, standing| {
            wanted.contains(&leader) && standing.has_members(&wanted, replicas)
        })
    }

    /// Asks each new leader at once, and the same one from time to time, until it is done.
    fn ask_leader(
        &mut self,
        failure: &str,
        change: Change,
        is_done: impl Fn(ReplicaId, &Standing) -> bool,
    ) -> Result<(), RunError> {
        let mut asked = None;
        let asking = |cluster: &mut C, now: &Observation| {
            let Some(leader) = now.leader.filter(|_| is_led(now)) else { return Ok(false) };
            if is_done(leader, &cluster.standing(leader)?) {
                return Ok(true);
            }
            if asked.is_none_or(|(id, at_ns)| id != leader || cluster.now_ns() >= at_ns + ASK_AGAIN_NS) {
                asked = Some((leader, cluster.now_ns()));
                cluster.change(leader, change.clone())?.map_err(refused)?;
            }
            Ok(false)
        };
        self.wait(failure, asking).map(drop)
    }

    /// Gives a replica its state, and waits until saving that holds nothing up any more.
    fn compact(&mut self, id: ReplicaId, state_bytes: u64) -> Result<(), RunError> {
        // It may be saving a snapshot of the one before.
        self.keep_up(id)?;
        self.cluster.change(id, Change::Compact { state_bytes })?.map_err(refused)?;
        self.wait("no snapshot was taken", |cluster, _| Ok(cluster.standing(id)?.compactions > 0))?;
        self.keep_up(id)
    }

    /// Until a replica has applied new commands several times: the first may have been flushed long ago.
    fn keep_up(&mut self, id: ReplicaId) -> Result<(), RunError> {
        (0..3).try_for_each(|_| {
            let most = most_delivered(&self.cluster.observe()?);
            self.wait("a member applied nothing new", |_, now| Ok(now.replicas[id.index()].delivered > most))
                .map(drop)
        })
    }

    /// Until every member has applied what any of them has now.
    fn catch_up(&mut self) -> Result<(), RunError> {
        let (most, members) = (most_delivered(&self.cluster.observe()?), self.members.clone());
        let all_have = |_: &mut C, now: &Observation| {
            Ok(members.iter().all(|id| now.replicas[id.index()].delivered >= most))
        };
        self.wait("members did not catch up", all_have).map(drop)
    }

    /// Replicas that were removed hear of no more commands, and so are not asked for them.
    fn stop_others(&mut self) -> Result<(), RunError> {
        let now = self.cluster.observe()?;
        let mut others = ReplicaId::all(self.replicas)
            .filter(|id| !self.members.contains(id) && now.replicas[id.index()].live);
        others.try_for_each(|id| self.cluster.inject(Fault::Crash(id)))
    }

    fn wait(
        &mut self,
        failure: &str,
        mut holds: impl FnMut(&mut C, &Observation) -> Result<bool, RunError>,
    ) -> Result<Observation, RunError> {
        let (began_ns, limit) = (self.cluster.now_ns(), self.script.limit_with_state());
        loop {
            let now = self.cluster.observe()?;
            if holds(self.cluster, &now)? {
                return Ok(now);
            }
            if let Some(why) = crate::safety::stopped(&now) {
                return Err(RunError::ReplicaStopped(why));
            }
            let waited = Duration::from_nanos(self.cluster.now_ns() - began_ns);
            if waited >= limit {
                return Err(RunError::Failed(format!("{failure} within {limit:.0?}")));
            }
            self.cluster.pass(C::LOOK_EVERY.max(waited / LOOKS))?;
        }
    }
}

fn refused(error: ChangeError) -> RunError {
    RunError::Failed(error.to_string())
}
