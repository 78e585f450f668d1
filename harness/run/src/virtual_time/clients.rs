//! The clients of a simulated cluster. They submit requests, collect the answers, and keep the acknowledgements for the
//! safety check. The loads that are built on them decide what to send and when.

use std::time::Duration;

use consensus_bench_data::results::Safety;
use consensus_bench_load::command_maker::CommandMaker;
use consensus_bench_load::resources::thread_live_bytes;
use protocol_core::{
    Answered, Command, CommandId, CommandSource, IdSet, LaunchError, Order, Protocol, ReplicaId, Simulation,
    SimulationSpec, Time,
};

use super::meter;
use super::meter::simulate;
use super::simulated::{NEVER, SECOND_NS};
use crate::resources::ThreadHeapCounts;
use crate::runner::RunError;
use crate::safety::{Claims, Registers, check_unless_behind, describe_wrong_payload, is_settled, progress};

/// The virtual time without an answer after which the cluster counts as stalled.
pub(super) const STALL_TIMEOUT_S: u64 = 600;
/// The time after which a client without a time-out of its own gives a request up, so that a second one fits before a stall.
pub(super) const LONGEST_WAIT: Duration = Duration::from_secs(STALL_TIMEOUT_S / 2);

/// The virtual time after the last request within which lagging replicas must make progress.
const SETTLE_TIMEOUT_NS: u64 = 10 * SECOND_NS;

/// The waits after which a cluster that has answered everything is looked at, in milliseconds.
const SHORT_WAITS_MS: [u64; 4] = [64, 128, 256, 512];

/// All clients of one simulation.
pub(crate) struct VirtualClients {
    pub(crate) simulation: Box<dyn Simulation>,
    maker: CommandMaker,
    /// The buffers that commands share, or `None` if each command has its own.
    commands: Option<CommandSource>,
    submitted: u64,
    open: usize,
    has_given_up: bool,
    acknowledged: IdSet,
    registers: Option<Registers>,
    /// The heap that the check of the registers holds, which is not the protocol's.
    pub(crate) checker_bytes: i64,
    /// Whether all replicas eventually apply the same commands in the same order.
    is_ordered: bool,
    /// The time that a replica takes to apply one command.
    delivery_ns: f64,
    /// The simulation's allocations so far, or `None` if they cannot be counted exactly.
    heap: Option<ThreadHeapCounts>,
    /// The answers that were taken, if they are kept.
    pub(super) kept_answers: Option<Vec<Answered>>,
}

impl VirtualClients {
    /// Starts a simulation and creates its clients.
    pub(crate) fn start(
        protocol: &dyn Protocol,
        spec: &SimulationSpec,
        payload_bytes: usize,
    ) -> Result<Self, LaunchError> {
        Ok(Self::from_simulation(simulate(protocol, spec)?, protocol, spec, payload_bytes))
    }

    /// Creates clients for an existing simulation.
    pub(super) fn from_simulation(
        simulation: Box<dyn Simulation>,
        protocol: &dyn Protocol,
        spec: &SimulationSpec,
        payload_bytes: usize,
    ) -> Self {
        let descriptor = protocol.descriptor();
        let mut maker = CommandMaker::of(&descriptor, &spec.settings, payload_bytes);
        // Only a deployment carries the values of reads back to their clients.
        if !simulation.card_bytes().is_empty() {
            maker = maker.with_empty_reads();
        }
        VirtualClients {
            simulation,
            commands: Some(CommandSource::default()),
            submitted: 0,
            open: 0,
            has_given_up: false,
            acknowledged: IdSet::default(),
            registers: maker.registers(),
            checker_bytes: 0,
            kept_answers: None,
            maker,
            is_ordered: descriptor.order == Order::Total,
            delivery_ns: spec.costs.delivery_ns,
            heap: ThreadHeapCounts::now()
                .filter(|_| !descriptor.particulars.heap_varies)
                .map(|_| ThreadHeapCounts::default()),
        }
    }

    /// Gives each command a buffer of its own if there are reads. A write that a replica keeps would otherwise keep the
    /// commands around it alive.
    pub(crate) fn with_separate_writes(mut self) -> Self {
        self.commands.take_if(|_| self.registers.is_some());
        self
    }

    pub(crate) fn now(&self) -> Time {
        self.simulation.now()
    }

    pub(crate) fn heap(&self) -> Option<ThreadHeapCounts> {
        self.heap
    }

    /// Returns the number of requests sent so far, which is also the next request's id.
    pub(crate) fn submitted(&self) -> u64 {
        self.submitted
    }

    /// Returns the number of unanswered requests.
    pub(crate) fn open(&self) -> usize {
        self.open
    }

    pub(crate) fn has_registers(&self) -> bool {
        self.registers.is_some()
    }

    /// Returns whether a command writes a register.
    pub(crate) fn is_write(&self, id: CommandId) -> bool {
        self.registers.as_ref().is_some_and(|registers| !registers.is_read(id))
    }

    /// Returns whether the next request is a read.
    pub(crate) fn next_is_read(&self) -> bool {
        self.registers.as_ref().is_some_and(|registers| registers.is_read(CommandId(self.submitted)))
    }

    /// Sends a request at `at`, which may be in the future.
    pub(crate) fn send(&mut self, at: Time, deadline: Time) {
        let command = self.next_command(at);
        self.count_allocations(|simulation| simulation.submit(at, command, deadline));
    }

    /// Sends a request to this replica first. Returns `false` if clients cannot choose their replica.
    pub(crate) fn send_to(&mut self, to: ReplicaId, at: Time, deadline: Time) -> bool {
        let command = self.next_command(at);
        self.count_allocations(|simulation| simulation.submit_to(to, at, command, deadline))
    }

    fn next_command(&mut self, at: Time) -> Command {
        let id = CommandId(self.submitted);
        let command = match &mut self.commands {
            Some(source) => self.maker.command_from(source, id),
            None => self.maker.command(id),
        };
        self.tell_checker(|registers| registers.invoke(id, at.0));
        self.submitted += 1;
        self.open += 1;
        command
    }

    fn tell_checker(&mut self, tell: impl FnOnce(&mut Registers)) {
        if let Some(registers) = &mut self.registers {
            let before = thread_live_bytes().unwrap_or(0);
            tell(registers);
            self.checker_bytes += thread_live_bytes().unwrap_or(0) - before;
        }
    }

    /// Sends the next read, skipping the writes before it.
    pub(crate) fn send_read(&mut self, at: Time, deadline: Time) {
        while self.has_registers() && !self.next_is_read() {
            self.submitted += 1;
        }
        self.send(at, deadline);
    }

    /// Runs until a request is answered or `limit` is reached, and returns whether there was an answer.
    pub(crate) fn run_until_answer(&mut self, limit: Time) -> bool {
        self.count_allocations(|simulation| simulation.run_until_answer(limit))
    }

    /// Waits for the next answers, and fails if the cluster stalls.
    pub(crate) fn wait(&mut self) -> Result<Vec<Answered>, RunError> {
        let limit = Time(self.now().0 + STALL_TIMEOUT_S * SECOND_NS);
        if !self.run_until_answer(limit) {
            return Err(RunError::Stalled(STALL_TIMEOUT_S));
        }
        Ok(self.take_answers())
    }

    /// Sends a request now, and [waits for it](Self::wait_for_last).
    pub(crate) fn send_and_wait(&mut self) -> Result<Option<Answered>, RunError> {
        self.send(self.now(), NEVER);
        self.wait_for_last()
    }

    /// Returns the answer to the last request. Returns `None` if it got none, although the cluster answers the next.
    pub(crate) fn wait_for_last(&mut self) -> Result<Option<Answered>, RunError> {
        if let Some(answered) = self.answer_to_last() {
            return Ok(Some(answered));
        }

        self.send(self.now(), NEVER);
        self.answer_to_last().map(|_| None).ok_or(RunError::Stalled(STALL_TIMEOUT_S))
    }

    fn answer_to_last(&mut self) -> Option<Answered> {
        let id = CommandId(self.submitted - 1);
        let limit = self.now() + LONGEST_WAIT;
        while self.run_until_answer(limit) {
            if let Some(answered) = self.take_answers().into_iter().find(|answered| answered.id == id) {
                return Some(answered);
            }
        }
        self.give_up();
        None
    }

    /// Waits until no request is open.
    pub fn drain(&mut self) -> Result<(), RunError> {
        while self.open > 0 {
            self.wait()?;
        }
        Ok(())
    }

    /// Takes the answers since the last call.
    pub(crate) fn take_answers(&mut self) -> Vec<Answered> {
        let answers = self.simulation.take_answers();
        meter::add_commits(|| answers.iter().filter(|answered| answered.outcome.is_ok()).count());
        self.tell_checker(|registers| {
            for one in &answers {
                registers.answer(one.id, one.answered.0, one.outcome.is_ok().then_some(one.output));
            }
        });
        if let Some(kept) = &mut self.kept_answers {
            kept.extend(&answers);
        }
        for answered in &answers {
            // Answers to abandoned requests may still arrive.
            self.open = self.open.saturating_sub(1);
            // An acknowledgement is binding even after the timeout.
            if answered.outcome.is_ok() {
                self.acknowledged.insert(answered.id);
            }
        }
        answers
    }

    /// Stops waiting for the open requests.
    pub(crate) fn give_up(&mut self) {
        self.has_given_up |= self.open > 0;
        self.open = 0;
    }

    /// Lets the cluster idle, and replicas catch up for as long as they make progress. Then checks their logs and the
    /// clients' reads. This must be the last call.
    pub(crate) fn check(&mut self) -> Result<Safety, RunError> {
        self.let_replicas_catch_up();
        self.check_logs().map(|safety| self.with_reads_judged(safety))
    }

    /// Checks like [`check`](Self::check), but as soon as the logs are complete. A timer may still do harm after that, so
    /// this suits only variations of a run that gets the whole check.
    pub(crate) fn check_briefly(&mut self) -> Result<Safety, RunError> {
        match self.check_early() {
            Some(safety) => Ok(self.with_reads_judged(safety)),
            None => self.check(),
        }
    }

    fn with_reads_judged(&mut self, mut safety: Safety) -> Safety {
        if let Some(registers) = self.registers.take() {
            registers.judge(&mut safety);
        }
        safety
    }

    /// Returns the verdict on the logs if all requests are answered, and the logs are soon complete and right.
    fn check_early(&mut self) -> Option<Safety> {
        if self.open > 0 || self.has_given_up {
            return None;
        }
        SHORT_WAITS_MS.into_iter().find(|wait_ms| {
            self.simulation.run_until(Time(self.now().0.saturating_add(wait_ms * 1_000_000)));
            !self.is_ordered || is_settled(&self.simulation.observe(), 0)
        })?;
        self.take_answers();
        self.check_logs().ok().filter(|safety| safety.violations.is_empty())
    }

    fn let_replicas_catch_up(&mut self) {
        let mut before = None;
        let mut wait_ns = SETTLE_TIMEOUT_NS;
        let mut stands_ns = 0;
        // On a network card, the data that a replica lacks may queue for a long time behind copies of data that it has.
        let patience_ns =
            if self.simulation.card_bytes().is_empty() { 0 } else { STALL_TIMEOUT_S * SECOND_NS };
        loop {
            self.simulation.run_until(Time(self.now().0.saturating_add(wait_ns)));
            // A replica shows no progress while it applies a batch, which may hold all commands.
            wait_ns = SETTLE_TIMEOUT_NS.saturating_add((self.submitted as f64 * self.delivery_ns) as u64);
            self.take_answers();
            let now = self.simulation.observe();
            let progress = progress(&now, self.submitted);
            let stands = before.replace(progress) >= Some(progress);
            stands_ns = if stands { wait_ns.saturating_add(stands_ns) } else { 0 };
            if !self.is_ordered || is_settled(&now, 0) || stands_ns > patience_ns {
                break;
            }
        }
    }

    fn check_logs(&self) -> Result<Safety, RunError> {
        let claims = Claims { submitted: self.submitted, acknowledged: self.acknowledged.clone() };
        let logs = self.simulation.audit();
        let observation = self.simulation.observe();
        // A failed replica that is down stopped because of a disk fault. A failed replica that is running received a
        // snapshot that it could not read.
        let failed = observation.replicas.iter().enumerate().filter(|(_, status)| status.live);
        if let Some((id, why)) = failed.filter_map(|(id, status)| Some((id, status.failure.as_ref()?))).next()
        {
            return Err(RunError::Failed(format!("replica {id} stopped: {why}")));
        }
        let mut safety = check_unless_behind(&logs, &observation, &claims).map_err(RunError::Failed)?;
        safety.violations.extend(describe_wrong_payload(&logs, &self.maker));
        Ok(safety)
    }

    /// Calls the simulation and counts its allocations. The surrounding loop also allocates, but that is not part of a
    /// commit's cost.
    fn count_allocations<T>(&mut self, call: impl FnOnce(&mut dyn Simulation) -> T) -> T {
        let before = ThreadHeapCounts::now();
        let returned = call(&mut *self.simulation);
        if let (Some(spent), Some(before), Some(after)) = (&mut self.heap, before, ThreadHeapCounts::now()) {
            *spent += after - before;
        }
        returned
    }
}
