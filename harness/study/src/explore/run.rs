//! One schedule in virtual time, and whether the cluster kept its promises.

use std::collections::BTreeMap;
use std::time::Duration;

use consensus_bench_run::run::simulate;
use consensus_bench_run::safety::{self, Claims, Registers};
use protocol_core::simulation::Trace;
use protocol_core::{
    AppliedLog, Command, CommandId, DiskFault, FaultError, IdSet, LaunchError, Observation, Operation, Order,
    Protocol, ReplicaId, ReplicaStatus, Settings, Simulation, Slot, Time,
};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::operator::Operator;
use super::panics;
use super::schedule::{Action, Schedule, Step};

/// How often replicas are compared while they run. A restart forgets what was applied before it, so
/// looking at the end alone would miss it.
const LOOK_EVERY: Duration = Duration::from_millis(5);
/// Events of one run, at most: several times what a healthy run takes.
const MOST_EVENTS: u64 = 2_000_000;
/// Virtual time after the last fault within which every replica must have caught up and answer.
const RECOVERY: Duration = Duration::from_secs(60);
/// Commands sent after the last fault.
const PROBES: u64 = 3;
/// Before the first of them, so that they test a cluster that had time to find a leader.
const CALM: Duration = Duration::from_secs(1);
/// Probes of registers: only a read shows what a key holds in the end.
const REGISTER_PROBES: u64 = 16;
/// Registers, unless the settings say how many: few, so that operations meet.
const REGISTERS: f64 = 2.0;
/// Reads among the commands of a log, in percent, unless the settings say how many.
const READS_OF_LOG: f64 = 40.0;
/// Of so many reads one goes to a replica that need not lead.
const ASKED_ANYWHERE: u64 = 2;

/// Why a schedule could not be run. What a protocol does wrong is a [`Violation`] instead.
#[derive(Debug, Error)]
pub enum ExploreError {
    /// The protocol can't be simulated, or not in this size.
    #[error(transparent)]
    Launch(#[from] LaunchError),
    /// The simulation refuses a kind of fault.
    #[error("the simulation can't follow the schedule: {0}")]
    Fault(#[from] FaultError),
}

/// What a cluster promises.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Promise {
    /// No replica panics, stops by itself, or fails to start from its own log; and each does the same again under the
    /// same seed, which is looked at before a schedule is made smaller.
    Health,
    /// All replicas apply the same commands in the same slots, in all their lives.
    Agreement,
    /// Only what clients sent is applied.
    Validity,
    /// Slots ascend, and a command comes twice only if a client sent it twice.
    Integrity,
    /// What was acknowledged is applied on every replica; where replicas share no order, on every one that
    /// did not crash.
    Durability,
    /// Reads and writes of a register take effect one after the other, each while it is under way.
    Linearizability,
    /// Once all faults have ended, commands are answered and replicas catch up. Where replicas share no
    /// order, no single command is promised to reach them all, and it is enough that some of the new ones
    /// do.
    Liveness,
}

impl Promise {
    /// The name in reports.
    pub fn name(self) -> &'static str {
        match self {
            Promise::Health => "health",
            Promise::Agreement => "agreement",
            Promise::Validity => "validity",
            Promise::Integrity => "integrity",
            Promise::Durability => "durability",
            Promise::Linearizability => "linearizability",
            Promise::Liveness => "liveness",
        }
    }
}

/// A broken promise.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violation {
    /// Which.
    pub promise: Promise,
    /// How it was broken.
    pub what: String,
}

/// What came of a schedule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    /// Broken promises, the first one first; none is a pass.
    pub violations: Vec<Violation>,
    /// Events that were handled; 0 after a panic, which takes the count with it.
    pub events: u64,
    /// Commands that were acknowledged to clients.
    pub acknowledged: u64,
    /// Digest of what the replicas applied: distinguishes two runs.
    pub digest: u64,
}

impl Outcome {
    /// Whether this promise was broken.
    pub fn breaks(&self, promise: Promise) -> bool {
        self.violations.iter().any(|violation| violation.promise == promise)
    }
}

/// Runs a schedule, ends all faults, and checks what clients and replicas know then.
pub fn run(
    protocol: &dyn Protocol,
    settings: &Settings,
    schedule: &Schedule,
) -> Result<Outcome, ExploreError> {
    run_traced(protocol, settings, schedule, None)
}

/// The same, with a trace that gets every event.
pub(super) fn run_traced(
    protocol: &dyn Protocol,
    settings: &Settings,
    schedule: &Schedule,
    trace: Option<&Trace>,
) -> Result<Outcome, ExploreError> {
    let ran = panics::catch(|| -> Result<Outcome, ExploreError> {
        let mut run = Run::start(protocol, &with_reads(protocol, settings), schedule, trace)?;
        run.follow(schedule)?;
        run.recover(schedule)?;
        run.judge();
        Ok(run.outcome)
    });
    ran.unwrap_or_else(|what| {
        let violations = vec![Violation { promise: Promise::Health, what }];
        Ok(Outcome { violations, ..Outcome::default() })
    })
}

/// The settings with registers that are read, wherever a protocol has any.
fn with_reads(protocol: &dyn Protocol, settings: &Settings) -> Settings {
    let descriptor = protocol.descriptor();
    match descriptor.order {
        Order::Reads | Order::Eventual => settings.or(&Operation::KEYS, REGISTERS),
        Order::Total if descriptor.tunables.contains(&Operation::READ_PERCENT_OF_LOG) => {
            settings.or(&Operation::KEYS, REGISTERS).or(&Operation::READ_PERCENT_OF_LOG, READS_OF_LOG)
        }
        Order::Total | Order::Set => settings.clone(),
    }
}

struct Run {
    order: Order,
    simulation: Box<dyn Simulation>,
    operator: Operator,
    down: Vec<bool>,
    paused: Vec<bool>,
    /// Whose disk refused a flush at some time.
    may_stop: Vec<bool>,
    submitted: u64,
    acknowledged: IdSet,
    /// What clients did and saw, where reads must be linearizable.
    registers: Option<Registers>,
    /// By slot, whose command was acknowledged there.
    answered: BTreeMap<Slot, CommandId>,
    /// By number of deliveries, a digest and who had it.
    digests: BTreeMap<u64, (u64, usize)>,
    /// Hears where replicas stand, of a simulation that can't be traced.
    looks: Option<Trace>,
    outcome: Outcome,
}

impl Run {
    fn start(
        protocol: &dyn Protocol,
        settings: &Settings,
        schedule: &Schedule,
        trace: Option<&Trace>,
    ) -> Result<Run, ExploreError> {
        let descriptor = protocol.descriptor();
        let promised = descriptor.order != Order::Eventual;
        let mut simulation = simulate(protocol, &schedule.spec(settings))?;
        let looks = trace.filter(|trace| !simulation.trace(trace)).cloned();
        let mut run = Run {
            order: descriptor.order,
            simulation,
            operator: Operator::new(schedule.replicas),
            down: vec![false; schedule.replicas],
            paused: vec![false; schedule.replicas],
            may_stop: vec![false; schedule.replicas],
            submitted: 0,
            acknowledged: IdSet::default(),
            registers: Registers::of(&descriptor, settings).filter(|_| promised),
            answered: BTreeMap::new(),
            digests: BTreeMap::new(),
            looks,
            outcome: Outcome::default(),
        };
        run.simulation.limit_events(MOST_EVENTS);
        schedule.commands_us.iter().for_each(|&at_us| run.submit(micros(at_us), schedule.seed));
        Ok(run)
    }

    fn submit(&mut self, at: Time, seed: u64) {
        let command = Command::new(CommandId(self.submitted), &seed.to_le_bytes());
        self.submitted += 1;
        let is_read = self.registers.as_ref().is_some_and(|registers| registers.is_read(command.id()));
        if let Some(registers) = &mut self.registers {
            registers.invoke(command.id(), at.0);
        }
        // Clients never give up: liveness is judged by the end of the run.
        let deadline = Time(u64::MAX);
        // Some did not hear of the latest leader, and may read from one that is out of date.
        let asked = ReplicaId((command.id().0 / ASKED_ANYWHERE % self.down.len() as u64) as u32);
        let anywhere = is_read && command.id().0.is_multiple_of(ASKED_ANYWHERE);
        if !(anywhere && self.simulation.submit_to(asked, at, command.clone(), deadline)) {
            self.simulation.submit(at, command, deadline);
        }
    }

    fn is_storm(&self) -> bool {
        self.simulation.events() >= MOST_EVENTS
    }

    fn break_promise(&mut self, promise: Promise, what: String) {
        if !self.outcome.breaks(promise) {
            self.outcome.violations.push(Violation { promise, what });
        }
    }

    fn follow(&mut self, schedule: &Schedule) -> Result<(), ExploreError> {
        for &Step { at_us, action } in &schedule.steps {
            self.run_until(micros(at_us));
            self.act(action)?;
        }
        self.run_until(micros(schedule.horizon_us));
        Ok(())
    }

    /// Runs, and compares replicas on the way.
    fn run_until(&mut self, until: Time) {
        while self.simulation.now() < until && !self.is_storm() {
            let look_at = (self.simulation.now() + LOOK_EVERY).min(until);
            self.simulation.run_until(look_at);
            let now = self.look();
            self.operator.follow_up(&now, &mut *self.simulation);
        }
    }

    /// An action on a replica that is in no state for it does nothing: shrinking takes the crash out
    /// before the restart.
    fn act(&mut self, action: Action) -> Result<(), ExploreError> {
        self.look();
        if let Some((task, replica)) = action.task() {
            self.operator.begin(task, replica, &mut *self.simulation);
            return Ok(());
        }
        let applies = match action {
            Action::Crash { replica } => !self.down[replica as usize],
            Action::Restart { replica } => self.down[replica as usize],
            Action::Pause { replica } => !self.down[replica as usize] && !self.paused[replica as usize],
            Action::Resume { replica } => self.paused[replica as usize],
            Action::Corrupt { replica, .. } => !self.down[replica as usize],
            Action::Cut { .. } | Action::Degrade { .. } | Action::Heal => true,
        };
        if !applies {
            return Ok(());
        }
        if let Some((replica, fault)) = action.of_disk() {
            self.may_stop[replica.index()] |= matches!(fault, DiskFault::Fail | DiskFault::FailOnce);
            // A simulation that gives disks no faults follows the rest of the schedule.
            self.simulation.break_disk(replica, fault).ok();
            return Ok(());
        }
        if action == Action::Heal {
            let all = ReplicaId::all(self.down.len());
            all.for_each(|replica| drop(self.simulation.break_disk(replica, DiskFault::Heal)));
        }
        match (action, self.simulation.inject(action.fault())) {
            (Action::Restart { replica }, Err(FaultError::NotApplicable { why, .. })) => {
                self.break_promise(Promise::Health, format!("replica {replica} can't restart: {why}"));
                return Ok(());
            }
            (_, injected) => injected?,
        }
        match action {
            Action::Crash { replica } => {
                (self.down[replica as usize], self.paused[replica as usize]) = (true, false);
            }
            Action::Restart { replica } => self.down[replica as usize] = false,
            Action::Pause { replica } => self.paused[replica as usize] = true,
            Action::Resume { replica } => self.paused[replica as usize] = false,
            Action::Cut { .. } | Action::Degrade { .. } | Action::Heal | Action::Corrupt { .. } => {}
        }
        Ok(())
    }

    /// Takes answers, and compares replicas that applied as many commands, in whichever life.
    fn look(&mut self) -> Observation {
        for answer in self.simulation.take_answers() {
            if let Some(registers) = &mut self.registers {
                let output = answer.outcome.is_ok().then_some(answer.output);
                registers.answer(answer.id, answer.answered.0, output);
            }
            let Ok(slot) = answer.outcome else { continue };
            self.acknowledged.insert(answer.id);
            // Reads need no slot of their own.
            let is_read = self.registers.as_ref().is_some_and(|registers| registers.is_read(answer.id));
            if self.order != Order::Total || is_read {
                continue;
            }
            let first = *self.answered.entry(slot).or_insert(answer.id);
            if first != answer.id {
                let (slot, first, second) = (slot.0, first.0, answer.id.0);
                let what = format!("slot {slot} was acknowledged for commands {first} and {second}");
                self.break_promise(Promise::Agreement, what);
            }
        }
        let observation = self.simulation.observe();
        if let Some(looks) = &self.looks {
            looks.look(self.simulation.now(), &observation);
        }
        self.note_stopped(&observation);
        let comparable =
            |status: &ReplicaStatus| status.live && !status.corrupted && self.order == Order::Total;
        let replicas: Vec<_> =
            observation.replicas.iter().enumerate().filter(|(_, status)| comparable(status)).collect();
        for (replica, status) in replicas {
            let (digest, other) = *self.digests.entry(status.delivered).or_insert((status.digest, replica));
            if digest != status.digest {
                let delivered = status.delivered;
                let what = format!(
                    "replicas {other} and {replica} diverge within their first {delivered} deliveries"
                );
                self.break_promise(Promise::Agreement, what);
            }
        }
        observation
    }

    /// Replicas that stopped by themselves are down. That is a promise broken, unless their disks refused a flush.
    fn note_stopped(&mut self, observation: &Observation) {
        for (replica, status) in observation.replicas.iter().enumerate() {
            if status.live || self.down[replica] {
                continue;
            }
            (self.down[replica], self.paused[replica]) = (true, false);
            if !self.may_stop[replica] {
                let why = status.failure.as_deref().unwrap_or("cause unknown");
                self.break_promise(Promise::Health, format!("replica {replica} stopped by itself: {why}"));
            }
        }
    }

    /// Ends all faults, and waits until commands are answered and replicas stand at the same point.
    fn recover(&mut self, schedule: &Schedule) -> Result<(), ExploreError> {
        self.act(Action::Heal)?;
        self.operator.add_all();
        for replica in 0..schedule.replicas as u32 {
            self.act(Action::Resume { replica })?;
            self.act(Action::Restart { replica })?;
        }
        let end = self.simulation.now() + RECOVERY;
        self.run_until(self.simulation.now() + CALM);
        let mut first_probe = self.submitted;
        let probes = if self.order.shows_in_logs() { PROBES } else { REGISTER_PROBES };
        (0..probes).for_each(|_| self.submit(self.simulation.now(), schedule.seed));
        let mut probe_again = self.simulation.now() + CALM;
        loop {
            // Those that hear only now that a flush had failed. One that can't restart would be tried for ever.
            let all = 0..schedule.replicas as u32;
            for replica in all.filter(|_| !self.outcome.breaks(Promise::Health)).collect::<Vec<_>>() {
                self.act(Action::Restart { replica })?;
            }
            let observation = self.look();
            let mut replicas = observation.replicas.iter().filter(|replica| !replica.corrupted);
            let delivered = replicas.clone().next().map_or(0, |replica| replica.delivered);
            let probes = first_probe..self.submitted;
            let missing = probes.clone().filter(|&id| !self.acknowledged.contains(CommandId(id))).count();
            let level = self.order != Order::Total || replicas.all(|replica| replica.delivered == delivered);
            let are_members = self.operator.follow_up(&observation, &mut *self.simulation);
            if missing == 0 && level && are_members {
                return Ok(());
            }
            if self.is_storm() {
                let what = format!("{MOST_EVENTS} events without an end: possible message storm");
                self.break_promise(Promise::Liveness, what);
                return Ok(());
            }
            if self.simulation.now() >= end {
                let counts: Vec<u64> = observation.replicas.iter().map(|replica| replica.delivered).collect();
                let what = format!(
                    "{RECOVERY:?} after all faults ended {missing} of {} new commands were not \
                     answered, and replicas applied {counts:?} commands{}",
                    probes.end - probes.start,
                    if are_members { "" } else { "; not all are members again" }
                );
                self.break_promise(Promise::Liveness, what);
                return Ok(());
            }
            if self.order == Order::Set && self.simulation.now() >= probe_again {
                first_probe = self.submitted;
                (0..PROBES).for_each(|_| self.submit(self.simulation.now(), schedule.seed));
                probe_again = self.simulation.now() + CALM;
            }
            self.simulation.run_until(self.simulation.now() + LOOK_EVERY);
        }
    }

    fn judge(&mut self) {
        let (logs, observation) = (self.simulation.audit(), self.simulation.observe());
        self.outcome.events = self.simulation.events();
        self.outcome.acknowledged = self.acknowledged.len();
        self.outcome.digest = observation
            .replicas
            .iter()
            .fold(0, |digest: u64, replica| digest.rotate_left(7) ^ replica.digest ^ replica.delivered);
        if let Some(what) = safety::stopped(&observation) {
            self.break_promise(Promise::Health, what);
        }
        if let Some(mut registers) = self.registers.take() {
            for what in registers.broken() {
                self.break_promise(Promise::Linearizability, what);
            }
        }
        let claims = Claims { submitted: self.submitted, acknowledged: self.acknowledged.clone() };
        let safety = safety::check(&logs, &observation, &claims);
        if safety.violations.is_empty() {
            return;
        }
        let what = safety.violations.join("; ");
        let mut known = false;
        for (promise, broken) in [
            (Promise::Agreement, parted(&logs)),
            (Promise::Validity, logs.iter().any(|(_, log)| invents(log, self.submitted))),
            (Promise::Integrity, safety.applied_twice > 0 || logs.iter().any(|(_, log)| breaks_rules(log))),
            (Promise::Durability, safety.lost > 0),
        ] {
            if broken {
                known = true;
                self.break_promise(promise, what.clone());
            }
        }
        if !known {
            self.break_promise(Promise::Integrity, what);
        }
    }
}

fn parted(logs: &[(ReplicaId, AppliedLog)]) -> bool {
    logs.iter().any(|(_, log)| logs.iter().any(|(_, other)| log.agrees_with(other).is_err()))
}

fn invents(log: &AppliedLog, submitted: u64) -> bool {
    log.ids().difference(&IdSet::default()).any(|id| id.0 >= submitted)
}

fn breaks_rules(log: &AppliedLog) -> bool {
    !log.violations().is_empty()
}

fn micros(at_us: u64) -> Time {
    Time(at_us.saturating_mul(1_000))
}
