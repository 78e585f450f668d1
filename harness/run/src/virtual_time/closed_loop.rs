//! A closed loop in virtual time, which is measured over whole rounds of its clients.
//!
//! Simulated clients often run in lockstep, so their answers come in bursts. A window that ended within a burst would
//! count the burst's answers without the wait for the next one, and exceed the rate that Little's law allows.

use std::time::Duration;

use consensus_bench_load::generator::LoopLength;
use consensus_bench_load::ledger::{Ledger, Waits, WindowId};
use consensus_bench_load::resources::thread_live_bytes;
use protocol_core::{Answered, Time};

use super::clients::{LONGEST_WAIT, STALL_TIMEOUT_S, VirtualClients};
use super::record::{OBSERVATIONS, VirtualRecord, enter_answer, enter_time_out};
use super::simulated::NEVER;
use crate::measure::{LagSums, Latencies};
use crate::runner::RunError;

/// The most rounds for which the load goes on to await the requests of an earlier window. A request that is slower still
/// may have been starved, and then ends only with the load.
const MAX_ROUNDS_AFTER_WINDOW: u64 = 4;
/// The time without an answer after which the cluster is taken to have dropped the requests that their clients gave up.
const ABANDONED_WAIT: Duration = Duration::from_secs(60);
/// The most commands to which a loop grows for its slowest answers.
const MAX_LENGTHENED_COMMANDS: f64 = 500_000.0;
/// The most memory that those commands may take, for which no run was admitted.
const MAX_LENGTHENED_BYTES: f64 = 256e6;

/// Clients that each send their next request when the previous one has ended.
pub(super) struct VirtualClosedLoop<'a> {
    pub(super) clients: &'a mut VirtualClients,
    ledger: Ledger<Latencies>,
    count: u64,
    patience: Patience,
    is_warming_up: bool,
    /// The times of the first and of the latest answer. Until there is one, the latter is the start of the loop.
    first_answer: Option<Time>,
    latest_answer: Time,
    /// The waits of the requests that have ended since the window began.
    waits: Waits,
    /// The live heap and the number of requests at the start of the loop.
    heap_before: Option<i64>,
    sent_before: u64,
}

/// The time for which clients wait for an answer.
#[derive(Clone, Copy)]
pub(super) enum Patience {
    /// They give a request up after this time, which does not include the cluster's start. The cluster is not told, and goes
    /// on working for it.
    Timeout(Duration),
    /// The cluster itself ends a request after this time. Gossip may miss a replica, and then no answer would ever come.
    Deadline(Duration),
}

/// An event that may end a request.
enum Ending {
    Answer(Answered),
    /// The time-out of the request with this number.
    TimeOut(u64),
}

/// A window whose last requests are still in flight.
pub(super) struct ClosedWindow {
    id: WindowId,
    duration_ns: u64,
    looks: LagSums,
}

/// The measurements of a closed loop.
pub(super) struct ClosedRecord {
    pub(super) record: VirtualRecord,
    /// The commits per second that follow from the clients' waits.
    pub(super) implied_per_s: f64,
    /// The tail of those waits, in commands.
    tail_commands: f64,
    /// The growth of the heap with each command, or 0 if it is unknown.
    bytes_per_command: f64,
}

impl ClosedRecord {
    /// Returns whether a loop of this length was long enough for its slowest answers.
    pub(super) fn is_covered_by(&self, length: LoopLength) -> bool {
        length.covers(self.tail_commands)
    }

    /// Returns the length with which to repeat a loop that was too short, or `None` if it needs or can get no more.
    pub(super) fn longer_than(&self, length: LoopLength) -> Option<LoopLength> {
        let affordable = MAX_LENGTHENED_COMMANDS.min(MAX_LENGTHENED_BYTES / self.bytes_per_command.max(1.0));
        let wanted = LoopLength::for_tail(self.tail_commands, affordable);
        let longer = LoopLength {
            warm_up: wanted.warm_up.max(length.warm_up),
            measured: wanted.measured.max(length.measured),
        };
        let grows = longer.warm_up + longer.measured > (length.warm_up + length.measured) * 11 / 10;
        let suffices = self.is_covered_by(longer);
        Some(longer).filter(|_| (suffices || grows) && !self.is_covered_by(length))
    }
}

impl<'a> VirtualClosedLoop<'a> {
    /// Sends the first request of each of `count` clients.
    pub(super) fn start(clients: &'a mut VirtualClients, count: usize, patience: Patience) -> Self {
        let (Patience::Timeout(timeout) | Patience::Deadline(timeout)) = patience;
        let mut load = VirtualClosedLoop {
            ledger: Ledger::new(Some(timeout), clients.submitted()),
            count: count as u64,
            patience,
            is_warming_up: false,
            first_answer: None,
            latest_answer: clients.now(),
            waits: Waits::default(),
            heap_before: thread_live_bytes(),
            sent_before: clients.submitted(),
            clients,
        };
        (0..count).for_each(|_| load.send(load.clients.now()));
        load
    }

    /// Ends `requests` requests, and keeps up the load until those that were sent meanwhile have ended too. They have
    /// waited for the cluster's start, or behind others that did.
    pub(super) fn warm_up(&mut self, requests: u64) -> Result<(), RunError> {
        self.is_warming_up = true;
        let mut ended = 0;
        let mut first_after = 0;
        while ended < requests {
            first_after = self.ledger.next_number();
            ended += self.replace_ended()?;
        }
        self.go_on_while(|ledger| ledger.oldest_open().is_some_and(|oldest| oldest < first_after))?;
        self.is_warming_up = false;
        Ok(())
    }

    /// Runs a window in which at least `requests` are due, and returns at its end.
    pub(super) fn measure(&mut self, requests: u64) -> Result<ClosedWindow, RunError> {
        let requests = requests.next_multiple_of(self.count);
        let began = self.clients.now();
        let id = self.ledger.begin_window(Some(Latencies::default()));
        self.waits = Waits::default();
        let mut window = ClosedWindow { id, duration_ns: 0, looks: LagSums::default() };
        let look_every = (requests / OBSERVATIONS).max(1);
        let mut next_look = look_every;
        let mut due = 0;
        while due < requests {
            if due >= next_look {
                next_look = due + look_every;
                window.looks.take(&self.clients.simulation.observe());
            }
            for ending in self.wait()? {
                let Some(at) = self.replace(&ending) else { continue };
                due += 1;
                if due == requests {
                    window.duration_ns = at.0 - began.0;
                    self.ledger.begin_window(None);
                }
            }
        }
        Ok(window)
    }

    /// Keeps up the load for the window's last requests, and then waits until no request is open.
    pub(super) fn finish(mut self, window: ClosedWindow) -> Result<ClosedRecord, RunError> {
        let ClosedWindow { id, duration_ns, looks } = window;
        // A single client has no others whose load its last request should meet.
        if self.count > 1 {
            self.go_on_while(|ledger| ledger.is_open(id))?;
        }
        while self.ledger.oldest_open().is_some() {
            for ending in self.wait()? {
                self.end(&ending);
            }
        }
        self.await_abandoned()?;

        // The load may have ended before the slowest answers, so their times tell the tail, and not how often they were
        // overtaken. A single client is never overtaken.
        let per_s = self.waits.implied_per_s(self.count as usize);
        let tail_commands = if self.count > 1 { self.waits.tail().as_secs_f64() * per_s } else { 0.0 };
        let record = VirtualRecord { latencies: self.ledger.take(id), duration_ns, looks };
        let grown_bytes = thread_live_bytes().zip(self.heap_before).map_or(0, |(now, before)| now - before);
        let bytes_per_command = grown_bytes as f64 / (self.clients.submitted() - self.sent_before) as f64;
        Ok(ClosedRecord {
            implied_per_s: per_s * record.counts().success(),
            record,
            tail_commands,
            bytes_per_command,
        })
    }

    /// Lets the cluster finish the requests that their clients gave up. If it has dropped some, it must still answer others.
    fn await_abandoned(&mut self) -> Result<(), RunError> {
        while self.clients.open() > 0 {
            if !self.clients.run_until_answer(self.clients.now() + ABANDONED_WAIT) {
                self.clients.give_up();
                return self.clients.send_and_wait().map(drop);
            }
            self.clients.take_answers();
        }
        Ok(())
    }

    fn go_on_while(&mut self, awaits: impl Fn(&mut Ledger<Latencies>) -> bool) -> Result<(), RunError> {
        let mut ended = 0;
        while awaits(&mut self.ledger) && ended < MAX_ROUNDS_AFTER_WINDOW * self.count {
            ended += self.replace_ended()?;
        }
        Ok(())
    }

    /// Waits for the next ends of requests, sends a new request for each, and returns their number.
    fn replace_ended(&mut self) -> Result<u64, RunError> {
        Ok(self.wait()?.filter_map(|ending| self.replace(&ending)).count() as u64)
    }

    /// Waits for the next answers, or for the time-out of the oldest request if that comes first.
    fn wait(&mut self) -> Result<impl Iterator<Item = Ending> + use<>, RunError> {
        let mut overdue = None;
        let answers = match (self.patience, self.ledger.oldest_open()) {
            (Patience::Timeout(timeout), Some(oldest)) => {
                // The oldest request may be due in the future, when its client gets the previous answer.
                let due = Time(NEVER.0 - self.ledger.backlog_ns(NEVER.0));
                let limit = match (self.is_warming_up, self.first_answer) {
                    (true, None) => due + LONGEST_WAIT,
                    (true, Some(first)) => due.max(first) + timeout,
                    (false, _) => due + timeout,
                };
                if !self.clients.run_until_answer(limit) {
                    overdue = Some(Ending::TimeOut(oldest));
                }
                self.clients.take_answers()
            }
            _ => self.clients.wait()?,
        };

        // One lost request is no stall, however long its client waits.
        let (Patience::Timeout(timeout) | Patience::Deadline(timeout)) = self.patience;
        let stall = Duration::from_secs(STALL_TIMEOUT_S).max(2 * timeout);
        let now = self.clients.now();
        if !answers.is_empty() {
            self.first_answer.get_or_insert(now);
            self.latest_answer = now;
        } else if now >= self.latest_answer + stall {
            return Err(RunError::Stalled(stall.as_secs()));
        }
        Ok(answers.into_iter().map(Ending::Answer).chain(overdue))
    }

    /// Ends a request, and returns the time at which its client is free. Returns `None` if it had given the request up.
    fn end(&mut self, ending: &Ending) -> Option<Time> {
        let now = self.clients.now();
        let end = match ending {
            Ending::Answer(answered) => enter_answer(&mut self.ledger, self.clients, answered),
            Ending::TimeOut(number) => enter_time_out(&mut self.ledger, self.clients, *number, now),
        }?;
        // An answer that is still on its way to the client may arrive after the time-out.
        let free_ns = match self.patience {
            Patience::Timeout(_) if !self.is_warming_up => {
                end.ended_ns.min((end.due_ns + end.response_ns).max(now.0))
            }
            _ => end.ended_ns,
        };
        self.waits.add(1, free_ns.saturating_sub(end.due_ns), 0);
        Some(Time(free_ns))
    }

    fn replace(&mut self, ending: &Ending) -> Option<Time> {
        let at = self.end(ending)?;
        self.send(at);
        Some(at)
    }

    fn send(&mut self, at: Time) {
        self.ledger.send(at.0, at.0);
        let deadline = if let Patience::Deadline(timeout) = self.patience { at + timeout } else { NEVER };
        self.clients.send(at, deadline);
    }
}
