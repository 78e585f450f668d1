//! Runs one schedule in virtual time, and checks the cluster's guarantees.

mod recovery;
mod verdict;

use std::collections::BTreeMap;
use std::time::Duration;

use consensus_bench_common::command_maker::CommandMaker;
use consensus_bench_common::control::{RunState, update_run_states};
use consensus_bench_common::safety::Registers;
use consensus_bench_common::stoppable::{isolated, simulate};
use protocol_core::simulation::Trace;
use protocol_core::{
    Action, CommandId, DiskFault, Fault, FaultError, IdSet, Members, Mix, Observation, Operation, Order,
    Protocol, ReplicaId, ReplicaStatus, Settings, Simulation, Slot, Time,
};

use super::crash;
use super::event::{DiskCondition, ScheduleEvent, TimedEvent};
use super::history::EntryKind;
use super::invariants::Invariants;
use super::memory;
use super::operator::{Operator, OperatorTask};
use super::outcome::{ExploreError, Outcome, Promise};
use super::panics;
use super::schedule::{Ending, Schedule};
use super::situation::Situation;
use super::strike::StrikeQueue;
use super::watch::{Blame, Watch};

/// The interval at which running replicas are compared. A restart forgets the commands applied before it, so a
/// comparison at the end alone would miss them.
const OBSERVE_INTERVAL: Duration = Duration::from_millis(5);
/// The number of events after which a run is cut off, several times that of a healthy run of the usual length.
pub(super) const MAX_EVENTS: u64 = 2_000_000;
/// A longer run gets a new event budget after each period of this length.
const BUDGET_PERIOD: Duration = Duration::from_secs(5);
/// The default number of registers. It is small, so that operations conflict.
const DEFAULT_REGISTERS: f64 = 2.0;
/// The default percentage of reads among the commands of a log.
const DEFAULT_READ_PERCENT: f64 = 40.0;
/// One in this many reads goes to a replica that need not be the leader. In a wide schedule this applies to all
/// commands.
const ANY_REPLICA_ONE_IN: u64 = 2;
/// The most times per run that all replicas are crashed to test an acknowledgement. The limit is needed because a log
/// that does not store commands as they were sent appears to lack every command.
const MAX_DURABILITY_TESTS: usize = 2;

/// The result of a run.
#[derive(Default)]
pub struct ScheduleResult {
    /// The violations and the counts.
    pub outcome: Outcome,
    /// Whether the run reached the event limit. Its violations are still real, but without any it has no verdict.
    pub is_cut_off: bool,
}

/// Runs a schedule, ends all faults, and checks the final state of clients and replicas. `trace` records every event.
pub fn run_schedule(
    protocol: &dyn Protocol,
    settings: &Settings,
    schedule: &Schedule,
    trace: Option<&Trace>,
) -> Result<ScheduleResult, ExploreError> {
    run_watched(protocol, settings, schedule, trace, &mut Watch::for_violations())
}

/// Runs and checks a schedule with the caller's `watch`. A panic, or the exit of a replica's program, is reported as a
/// violation.
pub(super) fn run_watched(
    protocol: &dyn Protocol,
    settings: &Settings,
    schedule: &Schedule,
    trace: Option<&Trace>,
    watch: &mut Watch,
) -> Result<ScheduleResult, ExploreError> {
    isolated(protocol, || run_on_this_thread(protocol, settings, schedule, trace, watch))
}

fn run_on_this_thread(
    protocol: &dyn Protocol,
    settings: &Settings,
    schedule: &Schedule,
    trace: Option<&Trace>,
    watch: &mut Watch,
) -> Result<ScheduleResult, ExploreError> {
    watch.running.iter().for_each(|running| running.move_to_this_thread());
    let witness = watch.witness.clone();
    let whole = || -> Result<ScheduleResult, ExploreError> {
        let settings = with_reads(protocol, &schedule.settings(&protocol.descriptor(), settings));
        let mut run = ScheduleRun::start(protocol, &settings, schedule, trace, watch)?;
        run.run_events(schedule)?;
        let tolerates = |members| (protocol.descriptor().tolerates)(members, &settings);
        let is_overloaded =
            schedule.ending() == Ending::BareMajority && !run.check_bare_majority(schedule, tolerates)?;
        let is_cut_off =
            is_overloaded || run.is_at_limit() || !run.recover(schedule)? || !run.restart_all(schedule)?;
        run.watch.running.iter().for_each(|running| running.end_steps());
        Ok(ScheduleResult { outcome: run.judge(schedule, is_cut_off), is_cut_off })
    };
    // The long run has no witness, whose records would count as the cluster's memory.
    let long_run = || match schedule.ending() {
        Ending::LongRun => memory::find_growth(protocol, settings, schedule),
        Ending::Recovery | Ending::BareMajority => Ok(None),
    };
    let both = || -> Result<_, ExploreError> { Ok((witness.during(whole)?, long_run()?)) };
    let ended = panics::catch(both);
    crash::blame(0);
    let (mut ran, unhealthy) = match ended {
        Ok(ran) => ran?,
        Err(crash) => (ScheduleResult::default(), Some(crash.to_string())),
    };
    if let Some(what) = unhealthy {
        watch.check_new_steps();
        watch.add_violation(Promise::Health, what);
    }
    ran.outcome.violations = watch.violations.clone();
    Ok(ran)
}

/// Returns the settings with defaults for registers and reads, if the protocol supports them.
fn with_reads(protocol: &dyn Protocol, settings: &Settings) -> Settings {
    let descriptor = protocol.descriptor();
    match descriptor.order {
        Order::Reads | Order::Eventual => settings.or(&Operation::KEYS, DEFAULT_REGISTERS),
        Order::Total if descriptor.tunables.contains(&Operation::READ_PERCENT_OF_LOG) => {
            let settings = settings.or(&Operation::READ_PERCENT_OF_LOG, DEFAULT_READ_PERCENT);
            // Setting keys would add registers to a log without reads, and change its snapshots.
            let reads = settings.get(&Operation::READ_PERCENT_OF_LOG) > 0.0;
            if reads { settings.or(&Operation::KEYS, DEFAULT_REGISTERS) } else { settings }
        }
        Order::Total | Order::Set => settings.clone(),
    }
}

struct ScheduleRun<'a> {
    watch: &'a mut Watch,
    order: Order,
    /// The mix of reads and writes, or `None` if commands only append.
    mix: Option<Mix>,
    maker: CommandMaker,
    /// Whether writes too may go to a replica that is not the leader.
    asks_any_replica: bool,
    simulation: Box<dyn Simulation>,
    operator: Operator,
    /// The members that were last recorded in the history.
    members: Members,
    /// The source of strikes. It is `None` for a plain schedule, and once all faults have ended.
    strikes: Option<StrikeQueue>,
    observe_interval: Duration,
    /// The number of disks that must hold a write when it is acknowledged: one more than the replicas that may fail.
    min_holders: usize,
    durability_tests_left: usize,
    /// The replicas that held the last write that was on too few disks.
    suspect_holders: Option<Vec<ReplicaId>>,
    run_states: Vec<RunState>,
    /// The number of replicas that may still crash, if none of them restarts.
    crashes_left: Option<usize>,
    /// Whether each replica's disk was ever made to fail a flush.
    may_stop: Vec<bool>,
    submitted: u64,
    acknowledged: IdSet,
    /// The commands that were acknowledged or have failed.
    ended: IdSet,
    /// Whether the cluster must recover without new commands.
    recovers_when_idle: bool,
    /// The description and the cause of a stall that lasted until new commands came.
    idle_stall: Option<(String, Blame)>,
    /// The history of client operations, if reads must be linearizable.
    registers: Option<Registers>,
    /// The command that was acknowledged in each slot.
    answered: BTreeMap<Slot, CommandId>,
    /// The first digest seen after each number of deliveries, and the replica that had it.
    digests: BTreeMap<u64, (u64, usize)>,
    /// The trace that records observations of the replicas, if the simulation cannot be traced itself.
    observation_trace: Option<Trace>,
    /// The count of events at which the run is cut off.
    max_events: u64,
    /// The time at which the event budget is renewed. It is `None` for a traced run, whose events all stay in memory.
    next_budget_at: Option<Time>,
}

impl<'a> ScheduleRun<'a> {
    fn start(
        protocol: &dyn Protocol,
        settings: &Settings,
        schedule: &Schedule,
        trace: Option<&Trace>,
        watch: &'a mut Watch,
    ) -> Result<ScheduleRun<'a>, ExploreError> {
        let descriptor = protocol.descriptor();
        let promised = descriptor.order != Order::Eventual;
        let mut simulation = simulate(protocol, &schedule.spec(settings))?;
        let observation_trace = trace.filter(|trace| !simulation.trace(trace)).cloned();
        let variation = schedule.variation.as_ref();
        let delay = Duration::from_micros(schedule.conditions.delay_us);
        // Each schedule uses different payloads.
        let maker = CommandMaker::of(&descriptor, settings, 0).with_payload(&schedule.seed.to_le_bytes());
        watch.invariants = Some(Invariants::new(&descriptor, &maker, schedule.replicas));
        let mut run = ScheduleRun {
            watch,
            order: descriptor.order,
            mix: match descriptor.order {
                Order::Total => Mix::of_log(settings),
                Order::Set => None,
                Order::Reads | Order::Eventual => Some(Mix::of_registers(settings)),
            },
            asks_any_replica: schedule.is_wide(),
            strikes: variation.map(|_| StrikeQueue::new(&schedule.strikes)),
            observe_interval: if schedule.strikes.is_empty() { OBSERVE_INTERVAL } else { delay },
            min_holders: (descriptor.tolerates)(schedule.replicas, settings) + 1,
            durability_tests_left: if variation.is_some_and(|one| one.tests_durability)
                && !descriptor.particulars.never_restarts
            {
                MAX_DURABILITY_TESTS
            } else {
                0
            },
            suspect_holders: None,
            simulation,
            operator: Operator::new(schedule.replicas),
            members: ReplicaId::all(schedule.replicas).collect(),
            run_states: vec![RunState::Running; schedule.replicas],
            crashes_left: descriptor.particulars.never_restarts.then(|| {
                (descriptor.tolerates)(schedule.replicas, settings).saturating_sub(schedule.byzantine().len())
            }),
            may_stop: vec![false; schedule.replicas],
            submitted: 0,
            acknowledged: IdSet::default(),
            ended: IdSet::default(),
            // Gossip repairs a lost update only if a later one reveals the gap.
            recovers_when_idle: protocol.recovers_when_idle() && descriptor.order != Order::Set,
            idle_stall: None,
            registers: maker.registers().filter(|_| promised),
            maker,
            answered: BTreeMap::new(),
            digests: BTreeMap::new(),
            observation_trace,
            max_events: MAX_EVENTS,
            next_budget_at: trace.is_none().then_some(Time(0) + BUDGET_PERIOD),
        };
        run.simulation.limit_events(MAX_EVENTS);
        schedule.commands_us.iter().for_each(|&at_us| run.submit(time_from_us(at_us)));
        Ok(run)
    }

    fn submit(&mut self, at: Time) {
        let id = CommandId(self.submitted);
        // Model clients that do not know the latest leader, and may read from an outdated replica.
        let may_stray =
            self.asks_any_replica || self.registers.as_ref().is_some_and(|registers| registers.is_read(id));
        let asked = ReplicaId((id.0 / ANY_REPLICA_ONE_IN % self.run_states.len() as u64) as u32);
        self.submit_to((may_stray && id.0.is_multiple_of(ANY_REPLICA_ONE_IN)).then_some(asked), at);
    }

    /// Submits the next command, first to `asked` if the simulation lets clients choose a replica.
    fn submit_to(&mut self, asked: Option<ReplicaId>, at: Time) {
        let command = self.maker.command(CommandId(self.submitted));
        self.submitted += 1;
        if let Some(registers) = &mut self.registers {
            registers.invoke(command.id(), at.0);
        }
        // Clients never give up: liveness is judged by the end of the run.
        let deadline = Time(u64::MAX);
        if !asked.is_some_and(|asked| self.simulation.submit_to(asked, at, command.clone(), deadline)) {
            self.simulation.submit(at, command, deadline);
        }
    }

    fn is_at_limit(&self) -> bool {
        self.simulation.events() >= self.max_events
    }

    /// Renews the event budget after each `BUDGET_PERIOD`.
    fn renew_limit(&mut self) {
        let now = self.simulation.now();
        if self.next_budget_at.is_some_and(|next| now > next) && !self.is_at_limit() {
            self.next_budget_at = Some(now + BUDGET_PERIOD);
            self.max_events = self.simulation.events() + MAX_EVENTS;
            self.simulation.limit_events(self.max_events);
        }
    }

    fn run_events(&mut self, schedule: &Schedule) -> Result<(), ExploreError> {
        for &TimedEvent { at_us, event } in &schedule.events {
            self.run_until(time_from_us(at_us))?;
            if self.is_at_limit() {
                return Ok(());
            }
            self.apply_event(event)?;
        }
        self.run_until(time_from_us(schedule.horizon_us))?;
        self.strikes = None;
        self.durability_tests_left = 0;
        self.observe_interval = OBSERVE_INTERVAL;
        // Recovery uses the last event budget.
        self.next_budget_at = None;
        Ok(())
    }

    /// Runs the simulation, and meanwhile compares the replicas and applies strikes.
    fn run_until(&mut self, until: Time) -> Result<(), ExploreError> {
        self.operator.timer.forget_leader();
        while self.simulation.now() < until && !self.is_at_limit() {
            self.renew_limit();
            let observe_at = (self.simulation.now() + self.observe_interval).min(until);
            if self.durability_tests_left > 0 {
                self.simulation.run_until_answer(observe_at);
            } else {
                self.simulation.run_until(observe_at);
            }
            let now = self.observe();
            if self.strikes.is_some() {
                self.operator.timer.see_leader(now.leader);
            }
            self.operator.request_members(&now, &mut *self.simulation);
            self.strike(now)?;
        }
        Ok(())
    }

    fn strike(&mut self, now: Observation) -> Result<(), ExploreError> {
        let (Some(strikes), at) = (&mut self.strikes, self.simulation.now()) else { return Ok(()) };
        if let Some(holders) = self.suspect_holders.take().filter(|_| self.durability_tests_left > 0) {
            self.durability_tests_left -= 1;
            let faults = strikes.test_durability(at, &holders, self.run_states.len());
            return faults.into_iter().try_for_each(|fault| self.apply_fault(fault));
        }
        let due = strikes.poll(at, now);
        // If the simulation cannot drop messages, the rest of the strike still applies.
        if let Some(id) = due.silenced.filter(|&id| {
            self.crashes_left.is_none() && self.simulation.act(Action::LoseMessages(id)).is_ok()
        }) {
            self.watch.record(at, || EntryKind::MessagesDropped(id));
        }
        due.events.into_iter().try_for_each(|event| self.apply_event(event))
    }

    /// Records an acknowledged write if all replicas that hold it are allowed to fail together. This is not yet a
    /// violation: the crash that follows shows whether the write is lost.
    fn count_holders(&mut self, id: CommandId) {
        if self.durability_tests_left == 0 || self.suspect_holders.is_some() || !self.operator.has_kept_all()
        {
            return;
        }
        let command = self.maker.command(id);
        let holds = |id: &ReplicaId| self.simulation.has_flushed(*id, command.encoded()) != Some(false);
        let holders: Vec<_> =
            ReplicaId::all(self.run_states.len()).filter(holds).take(self.min_holders).collect();
        self.suspect_holders = (holders.len() < self.min_holders).then_some(holders);
    }

    fn apply_fault(&mut self, fault: Fault) -> Result<(), ExploreError> {
        self.apply_event(ScheduleEvent::Fault(fault))
    }

    fn apply_event(&mut self, event: ScheduleEvent) -> Result<(), ExploreError> {
        let before = Situation::from_observation(&self.observe(), self.acknowledged.len());
        if matches!(event, ScheduleEvent::Fault(fault) if !self.applies(fault))
            || !self.admits_without_restarts(event)
        {
            return Ok(());
        }
        self.watch.record_event(self.simulation.now(), event, before);
        match event {
            ScheduleEvent::Fault(fault) => self.inject(fault)?,
            ScheduleEvent::Task(task, replica) => self.operator.begin(task, replica, &mut *self.simulation),
            ScheduleEvent::Disk(replica, disk) => {
                self.may_stop[replica.index()] |=
                    matches!(disk, DiskCondition::Failing | DiskCondition::FailingOnce);
                // If the simulation has no disk faults, the rest of the schedule still applies.
                self.simulation.break_disk(replica, disk.fault()).ok();
            }
        }
        Ok(())
    }

    /// Returns whether an event leaves enough members running if none of them restarts, and counts a crash.
    fn admits_without_restarts(&mut self, event: ScheduleEvent) -> bool {
        let Some(left) = &mut self.crashes_left else { return true };
        match event {
            ScheduleEvent::Fault(Fault::Crash(_)) => std::mem::replace(left, left.saturating_sub(1)) > 0,
            ScheduleEvent::Fault(Fault::Restart(_))
            | ScheduleEvent::Task(OperatorTask::Remove, _)
            | ScheduleEvent::Disk(_, DiskCondition::Failing | DiskCondition::FailingOnce) => false,
            _ => true,
        }
    }

    /// Returns whether the replica's state allows this fault. Other faults are ignored, because shrinking may remove
    /// the crash before a restart.
    fn applies(&self, fault: Fault) -> bool {
        match fault {
            Fault::Crash(id) | Fault::Corrupt(id, _) => self.run_states[id.index()] != RunState::Down,
            Fault::Restart(id) => self.run_states[id.index()] == RunState::Down,
            Fault::Pause(id) => self.run_states[id.index()] == RunState::Running,
            Fault::Resume(id) => self.run_states[id.index()] == RunState::Paused,
            Fault::Cut { .. } | Fault::Degrade { .. } | Fault::Heal => true,
        }
    }

    fn inject(&mut self, fault: Fault) -> Result<(), ExploreError> {
        if fault == Fault::Heal {
            let all = ReplicaId::all(self.run_states.len());
            all.for_each(|replica| drop(self.simulation.break_disk(replica, DiskFault::Heal)));
        }
        match (fault, self.simulation.inject(fault)) {
            (Fault::Restart(id), Err(FaultError::NotApplicable { why, .. })) => {
                self.watch.check_new_steps();
                self.watch.add_blamed_violation(
                    Promise::Health,
                    format!("replica {id} can't restart: {why}"),
                    Blame::Replica(id),
                );
                return Ok(());
            }
            (_, injected) => injected?,
        }
        update_run_states(&mut self.run_states, Action::Fault(fault));
        if let (Fault::Corrupt(id, _), Some(invariants)) = (fault, &mut self.watch.invariants) {
            invariants.mark_byzantine(id);
        }
        Ok(())
    }

    /// Collects the answers, and compares replicas that have applied the same number of commands, also across restarts.
    fn observe(&mut self) -> Observation {
        self.watch.check_new_steps();
        for answer in self.simulation.take_answers() {
            if let Some(registers) = &mut self.registers {
                let output = answer.outcome.is_ok().then_some(answer.output);
                registers.answer(answer.id, answer.answered.0, output);
            }
            self.ended.insert(answer.id);
            let Ok(slot) = answer.outcome else { continue };
            self.acknowledged.insert(answer.id);
            let operation = self.mix.map_or(Operation::Append, |mix| mix.operation(answer.id));
            self.watch.record(answer.decided, || EntryKind::Answer(answer, operation));
            // Reads need no slot of their own.
            let is_read = self.registers.as_ref().is_some_and(|registers| registers.is_read(answer.id));
            if !is_read {
                self.count_holders(answer.id);
            }
            if self.order != Order::Total || is_read {
                continue;
            }
            let first = *self.answered.entry(slot).or_insert(answer.id);
            if first != answer.id {
                let slot = slot.0;
                let first = first.0;
                let second = answer.id.0;
                let what = format!("slot {slot} was acknowledged for commands {first} and {second}");
                self.watch.add_violation(Promise::Agreement, what);
            }
        }
        let observation = self.simulation.observe();
        if let Some(observation_trace) = &self.observation_trace {
            observation_trace.look(self.simulation.now(), &observation);
        }
        self.record_stopped(&observation);
        if self.watch.history.is_some() {
            self.record_members(&observation);
        }
        let is_ordered = self.order == Order::Total;
        let comparable = |status: &ReplicaStatus| status.live && !status.corrupted && is_ordered;
        for (replica, status) in observation.replicas.iter().enumerate().filter(|(_, one)| comparable(one)) {
            let (digest, other) = *self.digests.entry(status.delivered).or_insert((status.digest, replica));
            if digest != status.digest {
                let what = describe_divergence(other, replica, status.delivered);
                self.watch.add_blamed_violation(
                    Promise::Agreement,
                    what,
                    Blame::Replica(ReplicaId(replica as u32)),
                );
            }
        }
        observation
    }

    /// Records in the history that the leader has applied a new membership.
    fn record_members(&mut self, now: &Observation) {
        let Some(members) = now.leader.and_then(|leader| self.simulation.standing(leader).members) else {
            return;
        };
        if members != self.members {
            self.members = members.clone();
            self.watch.record(self.simulation.now(), || EntryKind::Members(members));
        }
    }

    /// Marks replicas that stopped by themselves as down. That is a violation, unless their disk failed a flush.
    fn record_stopped(&mut self, observation: &Observation) {
        for (replica, status) in observation.replicas.iter().enumerate() {
            if status.live || self.run_states[replica] == RunState::Down {
                continue;
            }
            self.run_states[replica] = RunState::Down;
            if !self.may_stop[replica] {
                let why = panics::take_latest()
                    .or_else(|| status.failure.clone())
                    .unwrap_or("cause unknown".into());
                let what = format!("replica {replica} stopped by itself: {why}");
                let id = ReplicaId(replica as u32);
                self.watch.add_blamed_violation(Promise::Health, what, Blame::Replica(id));
            }
        }
    }
}

/// Describes two logs of one length that differ. They are of one replica if that has restarted or installed a snapshot.
fn describe_divergence(earlier: usize, later: usize, delivered: u64) -> String {
    if earlier == later {
        return format!(
            "replica {later} now has other commands in its first {delivered} deliveries than it had before"
        );
    }
    format!("replicas {earlier} and {later} diverge within their first {delivered} deliveries")
}

fn time_from_us(at_us: u64) -> Time {
    Time(at_us.saturating_mul(1_000))
}

#[cfg(test)]
mod tests {
    use super::describe_divergence;

    #[test]
    fn a_replica_diverges_from_another_or_from_its_own_past() {
        assert!(describe_divergence(1, 3, 7).starts_with("replicas 1 and 3 diverge"));
        assert!(describe_divergence(3, 3, 7).starts_with("replica 3 now has other commands"));
    }
}
