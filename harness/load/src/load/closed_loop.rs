//! The closed loop: a fixed number of clients, each with one request in flight. Clients are not tasks. The code that
//! receives an answer sends the next request, so the loop has almost no overhead.

use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::{Duration, Instant};

use protocol_core::{
    Answers, Cluster, Command, CommandId, CommandSource, Committed, IdSet, Reply, Request, SubmitError,
    locked,
};
use thiserror::Error;
use tokio::runtime::Handle;
use tokio::sync::Notify;

use super::SpanTotals;
use crate::machine::CpuTimes;
use crate::safety::Registers;
use crate::workload::Workload;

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
    workload: Workload,
    deadline: Duration,
    round_over: Notify,
    round: Mutex<Round>,
}

/// The state of the loop. One lock, taken once per command, is cheaper than several atomics.
#[derive(Default)]
struct Round {
    next_id: u64,
    /// The lowest id whose answer counts for the current round. Commands of a round that was given up have lower ids.
    first_id: u64,
    /// The numbers of commands that this round still has to send and to get acknowledged.
    to_send: u64,
    to_acknowledge: u64,
    commands: CommandSource,
    acknowledged: IdSet,
    last_error: Option<SubmitError>,
    /// The latencies of commands, if they were requested.
    timed: Option<Latencies>,
    /// The total time in each part of the service time, if it was requested.
    spans: Option<SpanTotals>,
    /// The number of busy-loop iterations to run for every acknowledged command.
    burn: u64,
    /// The number of iterations that have not been run yet.
    pending_burn: u64,
    /// The registers with the epoch of their timestamps, or `None` if the protocol has no registers.
    registers: Option<(Instant, Registers)>,
}

/// The send times of commands, and the latencies of the acknowledged commands.
#[derive(Default)]
struct Latencies {
    /// The id of the first command.
    first: u64,
    sent: Vec<Instant>,
    took: Vec<Duration>,
}

impl Latencies {
    fn record_acknowledgement(&mut self, id: CommandId) {
        let index = id.0.checked_sub(self.first).and_then(|index| usize::try_from(index).ok());
        if let Some(sent) = index.and_then(|index| self.sent.get(index)) {
            self.took.push(sent.elapsed());
        }
    }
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

    fn next_command(&mut self, workload: &Workload) -> Command {
        let id = CommandId(self.next_id);
        self.next_id += 1;
        if let Some(timed) = &mut self.timed {
            timed.sent.push(Instant::now());
        }
        if let Some((epoch, registers)) = &mut self.registers {
            registers.invoke(id, epoch.elapsed().as_nanos() as u64);
        }
        workload.command_from(&mut self.commands, id)
    }

    fn record_answer(&mut self, id: CommandId, outcome: &Result<Committed, SubmitError>) {
        if let Some((epoch, registers)) = &mut self.registers {
            let output = outcome.as_ref().ok().map(|committed| committed.output);
            registers.answer(id, epoch.elapsed().as_nanos() as u64, output);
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
            Workload::plain(payload_bytes).with_registers(registers),
            deadline,
        )
    }

    /// Creates clients that send the commands of `workload` and check the values that they read.
    #[doc(hidden)]
    pub fn of_workload(
        cluster: Arc<dyn Cluster>,
        runtime: Handle,
        workload: Workload,
        deadline: Duration,
    ) -> Self {
        let registers = workload.registers().map(|registers| (Instant::now(), registers));
        ClosedLoop {
            shared: Arc::new_cyclic(|me| Clients {
                me: me.clone(),
                cluster,
                runtime,
                workload,
                deadline,
                round_over: Notify::new(),
                round: Mutex::new(Round { registers, ..Round::default() }),
            }),
        }
    }

    /// Commits `commands` commands with `clients` requests in flight, and returns how long that took. Only acknowledged
    /// commands count, so a refused command is replaced by another.
    pub async fn round(
        &self,
        clients: usize,
        commands: u64,
        timeout: Duration,
    ) -> Result<Duration, ClosedLoopError> {
        let shared = &self.shared;
        let first_wave: Vec<Command> = {
            let mut round = shared.round();
            let first_wave = commands.min(clients as u64);
            round.to_send = commands - first_wave;
            round.to_acknowledge = commands;
            (0..first_wave).map(|_| round.next_command(&shared.workload)).collect()
        };
        let _end = EndOfRound(shared);
        let started = Instant::now();
        first_wave.into_iter().for_each(|command| shared.submit(command));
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
            last_error: round.last_error.map_or("none".into(), |error| error.to_string()),
        })
    }

    /// Runs a round and also returns the latency of each command, which costs two clock readings per command.
    pub async fn timed_round(
        &self,
        clients: usize,
        commands: u64,
        timeout: Duration,
    ) -> Result<(Duration, Vec<Duration>), ClosedLoopError> {
        {
            let mut round = self.shared.round();
            round.timed = Some(Latencies { first: round.next_id, ..Latencies::default() });
        }
        let ended = self.round(clients, commands, timeout).await;
        let timed = self.shared.round().timed.take();
        ended.map(|took| (took, timed.map(|timed| timed.took).unwrap_or_default()))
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
        self.shared.round().registers.as_ref().map(|(_, registers)| registers.clone())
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
        let sent = Instant::now();
        let reply = Reply::new(command.id(), answers);
        self.cluster.submit(Request::new(command, sent, sent + self.deadline, reply));
    }

    /// Replaces a failed command from a new task after a pause, unless its round is over by then. A direct call would
    /// recurse if the cluster refuses immediately.
    fn submit_after_pause(&self, failed: CommandId) {
        let Some(again) = self.me.upgrade() else { return };
        self.runtime.spawn(async move {
            tokio::time::sleep(PAUSE_AFTER_FAILURE).await;
            let next = {
                let mut round = again.round();
                (failed.0 >= round.first_id).then(|| round.next_command(&again.workload))
            };
            if let Some(next) = next {
                again.submit(next);
            }
        });
    }
}

impl Answers for Clients {
    fn answer(&self, id: CommandId, outcome: Result<Committed, SubmitError>) {
        let (next, over) = {
            let mut round = self.round();
            round.record_answer(id, &outcome);
            if let Err(error) = outcome {
                round.last_error = Some(error);
                drop(round);
                return self.submit_after_pause(id);
            }
            round.acknowledged.insert(id);
            if id.0 < round.first_id {
                return;
            }
            round.burn();
            if let Some(timed) = &mut round.timed {
                timed.record_acknowledgement(id);
            }
            let over = round.to_acknowledge == 1;
            round.to_acknowledge = round.to_acknowledge.saturating_sub(1);
            let next = (round.to_send > 0).then(|| {
                round.to_send -= 1;
                round.next_command(&self.workload)
            });
            (next, over)
        };
        if let Some(next) = next {
            self.submit(next);
        }
        if over {
            self.round_over.notify_one();
        }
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
        let (started, before) = (Instant::now(), CpuTimes::now());
        burn(ITERATIONS);
        let spent = CpuTimes::now().zip(before).map(|(now, before)| (now - before).thread_ns as f64);
        spent.unwrap_or(started.elapsed().as_nanos() as f64) / ITERATIONS as f64
    };
    (0..5).map(timed).fold(f64::INFINITY, f64::min)
}

#[cfg(test)]
mod tests {
    use protocol_core::{Phases, Slot};

    use super::super::holding::Holding;
    use super::*;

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
