//! The closed loop: a fixed number of clients, each with one request in flight. Clients are not tasks. The code that
//! receives an answer sends the next request, so the loop has almost no overhead.
//!
//! The clients never wait for each other. A round ends with a given number of answers, while they run on. If it waited for
//! its slowest request, a few slow answers would decide its rate.

mod clients;
mod rounds;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use protocol_core::{Cluster, IdSet, SubmitError};
use thiserror::Error;
use tokio::runtime::Handle;

use super::SpanTotals;
use crate::command_maker::CommandMaker;
use crate::ledger::{Counts, Tally, Waits};
use crate::safety::Registers;
use clients::{Clients, State};
use rounds::Rounds;

/// The longest wait for the last requests of a loop, during which its load may go on. A time-out of a minute fits into it.
const LAST_REQUESTS_LIMIT: Duration = Duration::from_secs(65);

/// The reason why a closed loop did not complete.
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
    /// A request was still open at the end, and its time-out is too long to wait for.
    #[error(
        "a request had no answer within {0:?}: lower the scenario's `timeout_ms`, so that it counts as timed out"
    )]
    Unanswered(Duration),
}

/// The clients of one cluster. They can run several times, and ids continue from one run to the next.
pub struct ClosedLoop {
    shared: Arc<Clients>,
}

impl ClosedLoop {
    /// Creates clients that send the commands of `maker` to `cluster`, which runs on `runtime`. They give a request up after
    /// `timeout`, and check the values that they read.
    pub fn new(cluster: Arc<dyn Cluster>, runtime: Handle, maker: CommandMaker, timeout: Duration) -> Self {
        ClosedLoop { shared: Clients::new(cluster, runtime, maker, timeout) }
    }

    /// Commits exactly `commands` commands with up to `clients` requests in flight. A command that fails or times out is
    /// replaced by another. Clients fall idle towards the end, so the time that this takes is no measure of a rate.
    pub async fn commit(
        &self,
        clients: usize,
        commands: u64,
        limit: Duration,
    ) -> Result<(), ClosedLoopError> {
        let before = self.counts().answered;
        self.shared.state().ledger.waits = Waits::default();
        let running = RunningLoop::start(&self.shared, clients, before + commands, None);
        running.await_answers(before + commands, commands, limit).await
    }

    /// Commits `commands` commands one after the other, and adds their requests to a tally.
    pub async fn commit_timed(
        &self,
        commands: u64,
        limit: Duration,
        requests: Tally<Histogram<u64>>,
    ) -> Result<Tally<Histogram<u64>>, ClosedLoopError> {
        let window = self.shared.state().ledger.begin_window(Some(requests));
        let committed = self.commit(1, commands, limit).await;

        let mut state = self.shared.state();
        state.ledger.begin_window(None);
        let requests = state.ledger.take(window).unwrap_or_else(|| self.empty_tally());
        committed.map(|()| requests)
    }

    /// Starts `clients` clients, which run until they are stopped. After `warm_up` answers, they record up to `rounds` rounds of
    /// `commands` answers each.
    pub fn start(&self, clients: usize, warm_up: u64, commands: u64, rounds: usize) -> RunningLoop {
        let rounds = Rounds::new(self.counts().answered + warm_up, commands, rounds, self.empty_tally());
        RunningLoop::start(&self.shared, clients, u64::MAX, Some(rounds))
    }

    /// Returns an empty tally that has room for the times of these clients.
    pub fn empty_tally(&self) -> Tally<Histogram<u64>> {
        Tally::up_to(self.shared.timeout)
    }

    /// Returns the counts of all requests so far.
    pub fn counts(&self) -> Counts {
        self.shared.state().ledger.total()
    }

    /// Returns the waits of the latest runs with this many clients, back to the start of the last [`commit`](Self::commit).
    pub fn waits(&self, clients: usize) -> Waits {
        self.shared.state().waits_of(clients as u64)
    }

    /// Adds `iterations` of a busy loop to every command acknowledged from now on, on the thread that answers it. This
    /// deliberate slowdown tests whether a slowdown is detected.
    pub fn burn(&self, iterations: u64) {
        self.shared.state().burn = iterations;
    }

    /// Starts summing the parts of the service time of acknowledged commands.
    pub fn watch_spans(&self) {
        self.shared.state().spans = Some(SpanTotals::default());
    }

    /// Stops summing and returns the sums since [`watch_spans`](ClosedLoop::watch_spans), or `None` if it was not
    /// called. The sums do not include the total service time.
    pub fn take_spans(&self) -> Option<SpanTotals> {
        self.shared.state().spans.take()
    }

    /// Returns the exclusive upper bound of the ids assigned so far.
    pub fn submitted(&self) -> u64 {
        self.counts().due
    }

    /// Returns the registers with all operations so far, or `None` if the protocol has no registers.
    pub fn registers(&self) -> Option<Registers> {
        self.check_operations();
        self.shared.state().checker.as_ref().map(|checker| checker.registers.clone())
    }

    /// Checks the reads and writes so far, which the clients would otherwise do before they start. Returns the heap that the
    /// check holds.
    pub fn check_operations(&self) -> u64 {
        self.shared.state().checker.as_mut().map_or(0, |checker| checker.check())
    }

    /// Returns the ids of the acknowledged commands.
    pub fn acknowledged(&self) -> IdSet {
        self.shared.state().acknowledged.clone()
    }
}

/// Clients that are running. They send nothing more once this is dropped, also if its future was cancelled.
pub struct RunningLoop {
    shared: Arc<Clients>,
}

impl RunningLoop {
    fn start(shared: &Arc<Clients>, clients: usize, goal: u64, rounds: Option<Rounds>) -> RunningLoop {
        shared.state().start(clients as u64, goal, rounds);
        shared.send_for_idle_clients();
        RunningLoop { shared: shared.clone() }
    }

    /// Plans other rounds, like [`ClosedLoop::start`]. The requests of the earlier ones must have been taken.
    pub(super) fn record_again(&self, warm_up: u64, commands: u64, rounds: usize) {
        let record = Tally::up_to(self.shared.timeout);
        let mut state = self.shared.state();
        let first_answer = state.ledger.total().answered + warm_up;
        state.rounds = Some(Rounds::new(first_answer, commands, rounds, record));
    }

    /// Waits for the end of a round, and returns the times of all rounds that have ended since the last call. Returns none
    /// after the last round. The warm-up and each round may take `limit`.
    pub async fn next_rounds(&self, limit: Duration) -> Result<Vec<Duration>, ClosedLoopError> {
        loop {
            let (next_cut, commands) = {
                let mut state = self.shared.state();
                let Some(rounds) = &mut state.rounds else { return Ok(Vec::new()) };
                let ended = rounds.take_ended();
                if !ended.is_empty() || rounds.is_over() {
                    return Ok(ended);
                }
                (rounds.next_cut, rounds.commands)
            };
            self.await_answers(next_cut, commands, limit).await?;
        }
    }

    /// Ends the rounds, and returns the requests that were due in them. The clients keep up the load until the last of
    /// these has ended, at the latest by its time-out.
    pub async fn take_requests(&self) -> Result<Tally<Histogram<u64>>, ClosedLoopError> {
        let window = self.shared.state().end_rounds();
        let has_ended = |state: &mut State| window.is_none_or(|id| !state.ledger.is_open(id));
        self.await_last_requests(has_ended).await?;

        let mut state = self.shared.state();
        state.rounds = None;
        let requests = window.and_then(|id| state.ledger.take(id));
        Ok(requests.unwrap_or_else(|| Tally::up_to(self.shared.timeout)))
    }

    /// Stops the clients, and waits until no request is open.
    pub async fn stop(&self) -> Result<(), ClosedLoopError> {
        self.shared.state().stop();
        self.await_last_requests(|state| state.ledger.total().open() == 0).await
    }

    async fn await_last_requests(
        &self,
        have_ended: impl Fn(&mut State) -> bool,
    ) -> Result<(), ClosedLoopError> {
        if self.shared.wait_until(Some(clock() + LAST_REQUESTS_LIMIT), have_ended).await {
            Ok(())
        } else {
            Err(ClosedLoopError::Unanswered(LAST_REQUESTS_LIMIT))
        }
    }

    /// Waits until there are `total` answers in all, of which the caller asked for the last `wanted`.
    async fn await_answers(&self, total: u64, wanted: u64, limit: Duration) -> Result<(), ClosedLoopError> {
        let are_there = |state: &mut State| state.ledger.total().answered >= total;
        if self.shared.wait_until(clock().checked_add(limit), are_there).await {
            return Ok(());
        }

        let state = self.shared.state();
        let missing = total.saturating_sub(state.ledger.total().answered);
        let last_error = match state.last_error {
            Some(SubmitError::TimedOut) => {
                format!("no answer within {:?}, which the scenario's `timeout_ms` sets", self.shared.timeout)
            }
            Some(error) => error.to_string(),
            None => "none".into(),
        };
        let acknowledged = wanted.saturating_sub(missing);
        Err(ClosedLoopError::TimedOut { acknowledged, wanted, timeout: limit, last_error })
    }
}

impl Drop for RunningLoop {
    fn drop(&mut self) {
        self.shared.state().stop();
    }
}

/// Returns the time. Tests run on tokio's paused clock, on which planted delays are exact.
#[inline]
pub(super) fn clock() -> Instant {
    if cfg!(test) { tokio::time::Instant::now().into_std() } else { Instant::now() }
}
