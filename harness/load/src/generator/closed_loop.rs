//! The closed loop: a fixed number of clients, each with one request in flight. Clients are not tasks. The code that
//! receives an answer sends the next request, so the loop has almost no overhead.

use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::{Duration, Instant};

use protocol_core::{
    Answers, Cluster, Command, CommandId, CommandSource, Committed, IdSet, ReplicaId, Reply, Request,
    SubmitError, locked,
};
use thiserror::Error;
use tokio::runtime::Handle;
use tokio::sync::Notify;

use super::SpanTotals;
use crate::command_maker::CommandMaker;
use crate::ledger::{Counts, Ledger, RequestOutcome, Tally};
use crate::machine::CpuTimes;
use crate::resources::thread_live_bytes;
use crate::safety::{Journal, Registers};

/// The time that a client waits after a failure, so that a cluster without a leader is not flooded.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_millis(1);

/// The reason why a round of a closed loop did not complete.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[allow(missing_docs)]
pub enum ClosedLoopError {
    /// Not all commands were acknowledged in time.
    #[error("{acknowledged} of {wanted} commands acknowledged within {timeout:?}; last error: {last_error}")]
    TimedOut {
        acknowledged: u64,
        wanted: u64,
        timeout: Duration,
        /// The latest refusal, if any.
        last_error: String,
    },
}

/// A closed loop on one cluster. It can run several rounds, and ids continue from one round to the next.
pub struct ClosedLoop {
    shared: Arc<Clients>,
}

struct Clients {
    me: Weak<Clients>,
    cluster: Arc<dyn Cluster>,
    runtime: Handle,
    maker: CommandMaker,
    deadline: Duration,
    round_over: Notify,
    round: Mutex<Round>,
}

/// The state of the loop. One lock, taken once per command, is cheaper than several atomics.
#[derive(Default)]
struct Round {
    timeout_ns: u64,
    next_id: u64,
    /// The lowest id whose answer counts for the current round. Commands of a round that was given up have lower ids.
    first_id: u64,
    /// The numbers of commands that this round still has to send and to get acknowledged.
    to_send: u64,
    to_acknowledge: u64,
    commands: CommandSource,
    acknowledged: IdSet,
    last_error: Option<SubmitError>,
    /// The counts of the requests that ended without an answer in time.
    unanswered: Counts,
    /// The number of those that were acknowledged after their time-out.
    late: u64,
    /// The ledger of a round whose requests are timed, with the start of its clock.
    timed: Option<(Ledger<Tally>, Instant)>,
    /// The total time in each part of the service time, if it was requested.
    spans: Option<SpanTotals>,
    /// The number of busy-loop iterations to run for every acknowledged command.
    burn: u64,
    /// The number of iterations that have not been run yet.
    pending_burn: u64,
    /// The checker, or `None` if the protocol has no registers.
    registers: Option<Registers>,
    /// The heap that the checker has taken.
    checker_bytes: i64,
    journal: Journal,
    /// The number of steps in all journals so far. It orders them as a clock would, because all are taken under one lock.
    steps: u64,
}

/// A guard that ends a round, also if it times out or is cancelled. Later answers then start no new command.
struct EndOfRound<'a>(&'a Clients);

impl Drop for EndOfRound<'_> {
    fn drop(&mut self) {
        let mut round = self.0.round();
        round.first_id = round.next_id;
    }
}

impl Round {
    /// Runs the busy loop for many commands at once, because the processor would overlap a few iterations with the
    /// command's own work.
    fn burn(&mut self) {
        const MIN_BATCH_ITERATIONS: u64 = 5_000;
        self.pending_burn += self.burn;
        if self.pending_burn >= MIN_BATCH_ITERATIONS {
            burn(std::mem::take(&mut self.pending_burn));
        }
    }

    fn next_command(&mut self, maker: &CommandMaker) -> Command {
        let id = CommandId(self.next_id);
        self.next_id += 1;
        if let Some((ledger, epoch)) = &mut self.timed {
            let now_ns = epoch.elapsed().as_nanos() as u64;
            ledger.send(now_ns, now_ns);
        }
        if self.registers.is_some() {
            let at = self.next_step();
            self.journal.invoke(id, at);
        }
        maker.command_from(&mut self.commands, id)
    }

    fn next_step(&mut self) -> u64 {
        if self.journal.is_full() {
            self.check_operations();
        }
        self.steps += 1;
        self.steps
    }

    fn check_operations(&mut self) {
        if let Some(registers) = &mut self.registers {
            let before = thread_live_bytes().unwrap_or(0);
            self.journal.check(registers);
            self.checker_bytes += thread_live_bytes().unwrap_or(0) - before;
        }
    }

    /// Records a commit, and returns its client's next command, if the round has one.
    fn acknowledge(&mut self, id: CommandId, committed: Committed, maker: &CommandMaker) -> Option<Command> {
        // A replica looks for expired requests only now and then. Its own times spare the loop a reading of the clock.
        if committed.phases.total_ns() > self.timeout_ns {
            return self.replace_late(id, committed, maker);
        }
        self.record_answer(id, &Ok(committed));
        self.acknowledged.insert(id);
        if id.0 < self.first_id {
            return None;
        }
        self.burn();
        self.time_answer(id, Ok(()));
        self.to_acknowledge = self.to_acknowledge.saturating_sub(1);
        self.to_send = self.to_send.checked_sub(1)?;
        Some(self.next_command(maker))
    }

    /// Records a commit after the time-out, which binds the cluster but counts as timed out. Returns the command that
    /// replaces it, unless its round is over.
    #[cold]
    fn replace_late(&mut self, id: CommandId, committed: Committed, maker: &CommandMaker) -> Option<Command> {
        self.record_answer(id, &Ok(committed));
        self.acknowledged.insert(id);
        self.late += 1;
        self.count_failure(id, SubmitError::TimedOut);
        (id.0 >= self.first_id).then(|| self.next_command(maker))
    }

    fn fail(&mut self, id: CommandId, error: SubmitError) {
        self.record_answer(id, &Err(error));
        self.count_failure(id, error);
    }

    fn count_failure(&mut self, id: CommandId, error: SubmitError) {
        self.time_answer(id, Err(error));
        self.unanswered.end(RequestOutcome::of_error(error));
        self.last_error = Some(error);
    }

    fn time_answer(&mut self, id: CommandId, answer: Result<(), SubmitError>) {
        if let Some((ledger, epoch)) = &mut self.timed {
            ledger.answer(id.0, epoch.elapsed().as_nanos() as u64, answer);
        }
    }

    fn record_answer(&mut self, id: CommandId, outcome: &Result<Committed, SubmitError>) {
        if self.registers.is_some() {
            let at = self.next_step();
            self.journal.answer(id, at, outcome.as_ref().ok().map(|committed| committed.output));
        }
        if let (Some(spans), Ok(committed)) = (&mut self.spans, outcome) {
            spans.record(&committed.phases);
        }
    }
}

impl ClosedLoop {
    /// Creates clients that send commands of `payload_bytes` to `cluster`, which runs on `runtime`. They report every
    /// operation to `registers`, if given.
    pub fn new(
        cluster: Arc<dyn Cluster>,
        runtime: Handle,
        payload_bytes: usize,
        deadline: Duration,
        registers: Option<Registers>,
    ) -> Self {
        Self::of_workload(
            cluster,
            runtime,
            CommandMaker::plain(payload_bytes).with_registers(registers),
            deadline,
        )
    }

    /// Creates clients that send the commands of `maker` and check the values that they read.
    pub fn of_workload(
        cluster: Arc<dyn Cluster>,
        runtime: Handle,
        maker: CommandMaker,
        deadline: Duration,
    ) -> Self {
        let registers = maker.registers();
        ClosedLoop {
            shared: Arc::new_cyclic(|me| Clients {
                me: me.clone(),
                cluster,
                runtime,
                maker,
                deadline,
                round_over: Notify::new(),
                round: Mutex::new(Round {
                    registers,
                    timeout_ns: deadline.as_nanos() as u64,
                    ..Round::default()
                }),
            }),
        }
    }

    /// Commits `commands` commands with `clients` requests in flight, and returns how long that took. A command that
    /// fails or times out is replaced by another, and lowers the success in [`counts`](ClosedLoop::counts).
    pub async fn round(
        &self,
        clients: usize,
        commands: u64,
        timeout: Duration,
    ) -> Result<Duration, ClosedLoopError> {
        let shared = &self.shared;
        let first_wave: Vec<Command> = {
            let mut round = shared.round();
            round.check_operations();
            let first_wave = commands.min(clients as u64);
            round.to_send = commands - first_wave;
            round.to_acknowledge = commands;
            (0..first_wave).map(|_| round.next_command(&shared.maker)).collect()
        };
        let _end = EndOfRound(shared);
        let started = Instant::now();
        let request =
            |command: Command| shared.request(Reply::new(command.id(), shared.clone()), command, started);
        shared.cluster.submit_all(first_wave.into_iter().map(request).collect());
        let all_acknowledged = async {
            // A round that completed just after its timeout has left a notification behind.
            while shared.round().to_acknowledge > 0 {
                shared.round_over.notified().await;
            }
        };
        let over = tokio::time::timeout(timeout, all_acknowledged).await;
        let took = started.elapsed();
        if over.is_ok() {
            return Ok(took);
        }
        let round = shared.round();
        Err(ClosedLoopError::TimedOut {
            acknowledged: commands - round.to_acknowledge,
            wanted: commands,
            timeout,
            last_error: match round.last_error {
                Some(SubmitError::TimedOut) => {
                    format!("no answer within {:?}, which the scenario's `timeout_ms` sets", shared.deadline)
                }
                Some(error) => error.to_string(),
                None => "none".into(),
            },
        })
    }

    /// Runs a round and also returns the tally of its requests, which costs two clock readings per command.
    pub async fn timed_round(
        &self,
        clients: usize,
        commands: u64,
        timeout: Duration,
    ) -> Result<(Duration, Tally), ClosedLoopError> {
        let mut ledger = Ledger::new(Some(self.shared.deadline), self.submitted());
        let window = ledger.begin_window(Some(Tally::default()));
        self.shared.round().timed = Some((ledger, Instant::now()));
        let ended = self.round(clients, commands, timeout).await;
        let timed = self.shared.round().timed.take();
        Ok((ended?, timed.map(|(mut ledger, _)| ledger.take(window)).unwrap_or_default()))
    }

    /// Returns the counts of all requests so far.
    pub fn counts(&self) -> Counts {
        let round = self.shared.round();
        let answered = round.acknowledged.len() - round.late;
        Counts { due: round.next_id, answered, arrived: answered, ..round.unanswered }
    }

    /// Adds `iterations` of a busy loop to every command acknowledged from now on, on the thread that answers it. This
    /// deliberate slowdown tests whether a slowdown is detected.
    pub fn burn(&self, iterations: u64) {
        self.shared.round().burn = iterations;
    }

    /// Starts summing the parts of the service time of acknowledged commands.
    pub fn watch_spans(&self) {
        self.shared.round().spans = Some(SpanTotals::default());
    }

    /// Stops summing and returns the sums since [`watch_spans`](ClosedLoop::watch_spans), or `None` if it was not
    /// called. The sums do not include the total service time.
    pub fn take_spans(&self) -> Option<SpanTotals> {
        self.shared.round().spans.take()
    }

    /// Returns the exclusive upper bound of the ids assigned so far.
    pub fn submitted(&self) -> u64 {
        self.shared.round().next_id
    }

    /// Returns the registers with all operations so far, or `None` if the protocol has no registers.
    pub fn registers(&self) -> Option<Registers> {
        self.check_operations();
        self.shared.round().registers.clone()
    }

    /// Checks the reads and writes so far, which the next round would otherwise do before it begins. Returns the heap that
    /// the check holds.
    pub fn check_operations(&self) -> u64 {
        let mut round = self.shared.round();
        round.check_operations();
        (round.journal.heap_bytes() as u64).saturating_add_signed(round.checker_bytes)
    }

    /// Returns the ids of the acknowledged commands.
    pub fn acknowledged(&self) -> IdSet {
        self.shared.round().acknowledged.clone()
    }
}

impl Clients {
    fn round(&self) -> MutexGuard<'_, Round> {
        locked(&self.round)
    }

    fn submit(&self, command: Command) {
        // The caller holds the loop, so the upgrade succeeds.
        let Some(answers) = self.me.upgrade() else { return };
        self.cluster.submit(self.request(Reply::new(command.id(), answers), command, Instant::now()));
    }

    fn request(&self, reply: Reply, command: Command, sent: Instant) -> Request {
        Request::new(command, sent, sent + self.deadline, reply)
    }

    /// Unlocks the round, and reports its end if all is acknowledged.
    fn release(&self, round: MutexGuard<'_, Round>) {
        if round.to_acknowledge == 0 {
            drop(round);
            self.round_over.notify_one();
        }
    }

    /// Replaces a failed command from a new task after a pause, unless its round is over by then. A direct call would
    /// recurse if the cluster refuses immediately.
    fn submit_after_pause(&self, failed: CommandId) {
        let Some(again) = self.me.upgrade() else { return };
        self.runtime.spawn(async move {
            tokio::time::sleep(PAUSE_AFTER_FAILURE).await;
            let next = {
                let mut round = again.round();
                (failed.0 >= round.first_id).then(|| round.next_command(&again.maker))
            };
            if let Some(next) = next {
                again.submit(next);
            }
        });
    }
}

impl Answers for Clients {
    fn answer(&self, id: CommandId, outcome: Result<Committed, SubmitError>) {
        let mut round = self.round();
        let committed = match outcome {
            Ok(committed) => committed,
            Err(error) => {
                round.fail(id, error);
                drop(round);
                return self.submit_after_pause(id);
            }
        };
        let next = round.acknowledge(id, committed, &self.maker);
        self.release(round);
        if let Some(next) = next {
            self.submit(next);
        }
    }

    fn acknowledge_all(&self, _: Option<ReplicaId>, all: &mut Vec<(Reply, Committed)>) {
        let mut requests = Vec::with_capacity(all.len());
        let sent = Instant::now();
        let deadline = sent + self.deadline;
        let mut round = self.round();
        for (reply, committed) in all.drain(..) {
            let next = round.acknowledge(reply.id(), committed, &self.maker);
            if let Some((reply, command)) = reply.pass_on(next.as_ref().map(Command::id)).zip(next) {
                requests.push(Request::new(command, sent, deadline, reply));
            }
        }
        self.release(round);
        self.cluster.submit_all(requests);
    }
}

/// Runs a busy loop that the compiler can neither shorten nor remove. It is never inlined, because crates are optimised
/// differently and an iteration must take the same time for every caller.
#[inline(never)]
pub fn burn(iterations: u64) {
    for iteration in 0..iterations {
        std::hint::black_box(iteration);
    }
}

/// Returns the nanoseconds per iteration of `burn`, the loop that slows blocks down deliberately. The result is the
/// fastest of a few tries, in CPU time if the system reports it.
pub fn burn_ns() -> f64 {
    const ITERATIONS: u64 = 2_000_000;
    let timed = |_| {
        let started = Instant::now();
        let before = CpuTimes::now();
        burn(ITERATIONS);
        let spent = CpuTimes::now().zip(before).map(|(now, before)| (now - before).thread_ns as f64);
        spent.unwrap_or(started.elapsed().as_nanos() as f64) / ITERATIONS as f64
    };
    (0..5).map(timed).fold(f64::INFINITY, f64::min)
}

#[cfg(test)]
mod tests {
    use protocol_core::{Phases, Slot};

    use super::*;
    use crate::generator::holding::Holding;

    #[test]
    fn a_replaced_command_counts_with_the_time_out() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        let cluster = Arc::new(Holding::default());
        let timeout = Duration::from_secs(60);
        let clients = ClosedLoop::new(cluster.clone(), runtime.handle().clone(), 8, timeout, None);
        runtime.spawn(async move {
            let committed = Committed { slot: Slot(0), output: 0, phases: Phases::default() };
            for outcome in [Err(SubmitError::Unavailable), Ok(committed)] {
                while locked(&cluster.0).is_empty() {
                    tokio::time::sleep(PAUSE_AFTER_FAILURE).await;
                }
                let request = locked(&cluster.0).remove(0);
                request.reply.answer(outcome);
            }
        });
        let (_, tally) = runtime.block_on(clients.timed_round(1, 1, timeout)).unwrap();
        let summary = tally.summary(1);
        assert_eq!((summary.success, summary.p99_ns), (0.5, 60e9));
        assert_eq!(clients.counts(), tally.counts);
    }

    #[test]
    fn a_commit_after_the_time_out_counts_as_timed_out_and_still_binds() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        let cluster = Arc::new(Holding::default());
        let timeout = Duration::from_secs(60);
        let clients = ClosedLoop::new(cluster.clone(), runtime.handle().clone(), 8, timeout, None);
        runtime.spawn(async move {
            for quorum_wait_ns in [60_000_000_001, 1] {
                let phases = Phases { quorum_wait_ns, ..Phases::default() };
                let request = locked(&cluster.0).remove(0);
                request.reply.answer(Ok(Committed { slot: Slot(0), output: 0, phases }));
            }
        });
        runtime.block_on(clients.round(1, 1, timeout)).unwrap();
        assert_eq!(clients.counts(), Counts { due: 2, answered: 1, failed: 0, timed_out: 1, arrived: 1 });
        assert_eq!(clients.acknowledged().len(), 2);
    }

    #[test]
    fn answers_after_a_timeout_start_no_command_and_complete_no_other_round() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        let cluster = Arc::new(Holding::default());
        let clients =
            ClosedLoop::new(cluster.clone(), runtime.handle().clone(), 8, Duration::from_secs(60), None);
        let held = || locked(&cluster.0).remove(0).reply;
        runtime.block_on(async {
            assert!(clients.round(2, 5, Duration::ZERO).await.is_err());
            held().answer(Err(SubmitError::Unavailable));
            tokio::task::yield_now().await;
            tokio::time::sleep(5 * PAUSE_AFTER_FAILURE).await;
            tokio::task::yield_now().await;
            assert_eq!(clients.submitted(), 2);

            let late = held();
            runtime.spawn(async {
                late.answer(Ok(Committed { slot: Slot(0), output: 0, phases: Phases::default() }))
            });
            let next = clients.round(1, 1, 5 * PAUSE_AFTER_FAILURE).await;
            assert!(matches!(next, Err(ClosedLoopError::TimedOut { acknowledged: 0, .. })), "{next:?}");
        });
    }
}
