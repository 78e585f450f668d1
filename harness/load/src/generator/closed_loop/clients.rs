//! The part of a closed loop that every commit runs through: it enters the answer, and sends the client's next request.

use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::{Duration, Instant};

use protocol_core::{
    Answers, Cluster, Command, CommandId, CommandSource, Committed, IdSet, ReplicaId, Reply, Request,
    SubmitError, locked,
};
use tokio::runtime::Handle;
use tokio::sync::Notify;

use super::clock;
use super::rounds::Rounds;
use crate::command_maker::CommandMaker;
use crate::generator::{SpanTotals, burn};
use crate::ledger::{BatchLedger, RequestOutcome, Waits, WindowId};
use crate::resources::thread_live_bytes;
use crate::safety::{Journal, Registers};

/// The time that a client waits after a failure, so that a cluster without a leader is not flooded.
pub(super) const PAUSE_AFTER_FAILURE: Duration = Duration::from_millis(1);

pub(super) struct Clients {
    me: Weak<Clients>,
    cluster: Arc<dyn Cluster>,
    runtime: Handle,
    maker: CommandMaker,
    pub(super) timeout: Duration,
    /// The start of the ledger's clock.
    epoch: Instant,
    /// Signals the end of a round, of a window's last request, or of all requests.
    progressed: Notify,
    state: Mutex<State>,
}

/// The state of the loop. One lock, taken once per batch of answers, is cheaper than several atomics.
pub(super) struct State {
    pub(super) ledger: BatchLedger,
    /// The number of clients of the current or the latest run.
    clients: u64,
    /// The number of clients that are pausing after a failure.
    pausing: u64,
    /// The total number of answers at which the clients stop.
    goal: u64,
    pub(super) rounds: Option<Rounds>,
    commands: CommandSource,
    pub(super) acknowledged: IdSet,
    pub(super) last_error: Option<SubmitError>,
    /// The total time in each part of the service time, if it was requested.
    pub(super) spans: Option<SpanTotals>,
    /// The number of busy-loop iterations to run for every acknowledged command.
    pub(super) burn: u64,
    /// The number of iterations that have not been run yet.
    pending_burn: u64,
    /// The check of reads and writes, or `None` if the protocol has no registers.
    pub(super) checker: Option<Checker>,
}

/// Notes the operations on registers, and checks them outside the measured time if it can.
pub(super) struct Checker {
    pub(super) registers: Registers,
    /// The heap that the registers have taken.
    bytes: i64,
    journal: Journal,
    /// The number of steps in all journals so far. It orders them as a clock would, because all are taken under one lock.
    steps: u64,
}

impl Clients {
    pub(super) fn new(
        cluster: Arc<dyn Cluster>,
        runtime: Handle,
        maker: CommandMaker,
        timeout: Duration,
    ) -> Arc<Clients> {
        let checker = maker.registers().map(|registers| Checker {
            registers,
            bytes: 0,
            journal: Journal::default(),
            steps: 0,
        });
        let state = State {
            ledger: BatchLedger::new(timeout),
            clients: 0,
            pausing: 0,
            goal: 0,
            rounds: None,
            commands: CommandSource::default(),
            acknowledged: IdSet::default(),
            last_error: None,
            spans: None,
            burn: 0,
            pending_burn: 0,
            checker,
        };
        Arc::new_cyclic(|me| Clients {
            me: me.clone(),
            cluster,
            runtime,
            maker,
            timeout,
            epoch: clock(),
            progressed: Notify::new(),
            state: Mutex::new(state),
        })
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        locked(&self.state)
    }

    /// Sends a request for each client that has none.
    pub(super) fn send_for_idle_clients(&self) {
        // The caller holds the loop, so the upgrade succeeds.
        let Some(me) = self.me.upgrade() else { return };
        let mut state = self.state();
        let (now, now_ns) = self.now();
        let numbers = self.enter_requests(&mut state, u64::MAX, now_ns);
        let request = |id| {
            let command = state.command(id, &self.maker);
            Request::new(command, now, now + self.timeout, Reply::new(id, me.clone()))
        };
        let requests: Vec<Request> = numbers.map(CommandId).map(request).collect();
        drop(state);

        if !requests.is_empty() {
            self.cluster.submit_all(requests);
        }
    }

    /// Waits until `is_done` holds, and returns `false` if `limit` comes first. Meanwhile it gives up the requests that
    /// exceed the time-out, because an idle or hung replica does not.
    pub(super) async fn wait_until(
        &self,
        limit: Option<Instant>,
        is_done: impl Fn(&mut State) -> bool,
    ) -> bool {
        loop {
            let (now, now_ns) = self.now();
            let oldest_sent_ns = {
                let mut state = self.state();
                if is_done(&mut state) {
                    return true;
                }
                state.ledger.oldest().map_or(now_ns, |(_, sent_ns)| sent_ns)
            };
            if limit.is_some_and(|limit| now >= limit) {
                return false;
            }

            let overdue = self.epoch + Duration::from_nanos(oldest_sent_ns) + self.timeout;
            let wake_up = limit.map_or(overdue, |limit| limit.min(overdue));
            if tokio::time::timeout_at(wake_up.into(), self.progressed.notified()).await.is_err() {
                self.give_up_overdue();
            }
        }
    }

    fn give_up_overdue(&self) {
        let mut state = self.state();
        let (_, now_ns) = self.now();
        while let Some((numbers, sent_ns)) = state.ledger.oldest()
            && u128::from(now_ns.saturating_sub(sent_ns)) >= self.timeout.as_nanos()
        {
            state.fail(numbers, now_ns, SubmitError::TimedOut);
        }
        drop(state);

        self.send_for_idle_clients();
    }

    /// Returns the time, and the same on the ledger's clock. It is the only reading for a batch of answers and of requests.
    #[inline]
    fn now(&self) -> (Instant, u64) {
        let now = clock();
        (now, (now - self.epoch).as_nanos() as u64)
    }

    /// Ends a round if that is due, and enters a request for up to `most` idle clients. Returns the requests' numbers.
    #[inline]
    fn enter_requests(&self, state: &mut State, most: u64, now_ns: u64) -> Range<u64> {
        let has_progressed = state.cut_rounds(now_ns);
        let numbers = state.ledger.send(state.idle_clients().min(most), now_ns);
        if has_progressed || state.ledger.total().open() == 0 {
            self.progressed.notify_one();
        }
        numbers
    }

    /// Lets the client of a failed request go on after a pause, from a new task. A direct call would recurse if the
    /// cluster refuses immediately.
    #[cold]
    fn fail(&self, id: CommandId, error: SubmitError) {
        let Some(me) = self.me.upgrade() else { return };
        let mut state = self.state();
        if let Some(checker) = &mut state.checker {
            checker.answer(id, None);
        }
        if !state.fail(id.0..id.0 + 1, self.now().1, error) {
            return;
        }
        state.pausing += 1;
        state.ledger.waits.add_pause(PAUSE_AFTER_FAILURE);
        drop(state);

        self.runtime.spawn(async move {
            tokio::time::sleep(PAUSE_AFTER_FAILURE).await;
            me.state().pausing -= 1;
            me.send_for_idle_clients();
        });
    }
}

impl Answers for Clients {
    fn answer(&self, id: CommandId, outcome: Result<Committed, SubmitError>) {
        let committed = match outcome {
            Ok(committed) => committed,
            Err(error) => return self.fail(id, error),
        };

        let mut state = self.state();
        let (now, now_ns) = self.now();
        state.acknowledge(id.0..id.0 + 1, now_ns);
        state.note_commit(id, &committed);
        let Some(next) = self.enter_requests(&mut state, 1, now_ns).next().map(CommandId) else { return };
        let command = state.command(next, &self.maker);
        drop(state);

        // The caller holds the loop, so the upgrade succeeds.
        let Some(me) = self.me.upgrade() else { return };
        self.cluster.submit(Request::new(command, now, now + self.timeout, Reply::new(next, me)));
    }

    fn acknowledge_all(&self, _: Option<ReplicaId>, all: &mut Vec<(Reply, Committed)>) {
        let mut requests = Vec::with_capacity(all.len());
        let mut state = self.state();
        let (now, now_ns) = self.now();
        let deadline = now + self.timeout;

        for run in all.chunk_by(|(one, _), (next, _)| one.id().0 + 1 == next.id().0) {
            let first = run[0].0.id().0;
            state.acknowledge(first..first + run.len() as u64, now_ns);
        }

        let mut numbers = self.enter_requests(&mut state, all.len() as u64, now_ns);
        for (reply, committed) in all.drain(..) {
            state.note_commit(reply.id(), &committed);
            if let Some(reply) = reply.pass_on(numbers.next().map(CommandId)) {
                let command = state.command(reply.id(), &self.maker);
                requests.push(Request::new(command, now, deadline, reply));
            }
        }
        drop(state);

        self.cluster.submit_all(requests);
    }
}

impl State {
    /// Lets `clients` clients run until there are `goal` answers in all.
    pub(super) fn start(&mut self, clients: u64, goal: u64, rounds: Option<Rounds>) {
        if let Some(checker) = &mut self.checker {
            checker.check();
        }
        self.ledger.waits = self.waits_of(clients);
        self.clients = clients;
        self.goal = goal;
        self.rounds = rounds;
    }

    /// Lets the clients send nothing more, and drops the record of their rounds.
    pub(super) fn stop(&mut self) {
        self.goal = 0;
        if let Some(window) = self.end_rounds() {
            self.ledger.take(window);
        }
        self.rounds = None;
    }

    /// Ends the rounds now, and returns their window if it has begun.
    pub(super) fn end_rounds(&mut self) -> Option<WindowId> {
        let rounds = self.rounds.as_mut()?;
        rounds.end(&mut self.ledger);
        rounds.window
    }

    pub(super) fn waits_of(&self, clients: u64) -> Waits {
        if clients == self.clients { self.ledger.waits } else { Waits::default() }
    }

    /// Ends a round if that is due. Returns whether it did, or else whether all requests of all rounds have ended.
    #[inline]
    fn cut_rounds(&mut self, now_ns: u64) -> bool {
        let Some(rounds) = &mut self.rounds else { return false };
        if self.ledger.total().answered >= rounds.next_cut {
            rounds.cut(&mut self.ledger, now_ns);
            return true;
        }
        rounds.is_over() && rounds.window.is_some_and(|window| !self.ledger.is_open(window))
    }

    /// Returns the number of clients that are to send a request.
    #[inline]
    fn idle_clients(&self) -> u64 {
        let total = self.ledger.total();
        let idle = self.clients.saturating_sub(total.open() + self.pausing);
        idle.min(self.goal.saturating_sub(total.answered + total.open() + self.pausing))
    }

    /// Ends requests by their commits, which count as timed out if they are late.
    #[inline]
    fn acknowledge(&mut self, numbers: Range<u64>, now_ns: u64) {
        if self.burn > 0 {
            self.burn_for(numbers.end - numbers.start);
        }
        if self.ledger.answer(numbers, now_ns, Ok(())) == Some(RequestOutcome::TimedOut) {
            self.last_error = Some(SubmitError::TimedOut);
        }
    }

    /// Ends requests without a commit. Returns `false` if their clients had given them up.
    fn fail(&mut self, numbers: Range<u64>, now_ns: u64, error: SubmitError) -> bool {
        let were_open = self.ledger.answer(numbers, now_ns, Err(error)).is_some();
        if were_open {
            self.last_error = Some(error);
        }
        were_open
    }

    /// Notes a commit for the safety check. It binds the cluster even if its client had given it up.
    #[inline]
    fn note_commit(&mut self, id: CommandId, committed: &Committed) {
        self.acknowledged.insert(id);
        if let Some(checker) = &mut self.checker {
            checker.answer(id, Some(committed.output));
        }
        if let Some(spans) = &mut self.spans {
            spans.record(&committed.phases);
        }
    }

    #[inline]
    fn command(&mut self, id: CommandId, maker: &CommandMaker) -> Command {
        if let Some(checker) = &mut self.checker {
            checker.invoke(id);
        }
        maker.command_from(&mut self.commands, id)
    }

    /// Runs the busy loop for many commands at once, because the processor would overlap a few iterations with the
    /// command's own work.
    fn burn_for(&mut self, commands: u64) {
        const MIN_BATCH_ITERATIONS: u64 = 5_000;
        self.pending_burn += self.burn * commands;
        if self.pending_burn >= MIN_BATCH_ITERATIONS {
            burn(std::mem::take(&mut self.pending_burn));
        }
    }
}

impl Checker {
    /// Checks the operations so far, and returns the heap that the check holds.
    pub(super) fn check(&mut self) -> u64 {
        let before = thread_live_bytes().unwrap_or(0);
        self.journal.check(&mut self.registers);
        self.bytes += thread_live_bytes().unwrap_or(0) - before;
        (self.journal.heap_bytes() as u64).saturating_add_signed(self.bytes)
    }

    fn invoke(&mut self, id: CommandId) {
        let at = self.next_step();
        self.journal.invoke(id, at);
    }

    fn answer(&mut self, id: CommandId, output: Option<u64>) {
        let at = self.next_step();
        self.journal.answer(id, at, output);
    }

    fn next_step(&mut self) -> u64 {
        if self.journal.is_full() {
            self.check();
        }
        self.steps += 1;
        self.steps
    }
}
