//! A closed loop in virtual time, which is measured over whole rounds of its clients.
//!
//! Simulated clients often run in lockstep, so their answers come in bursts. A window that ended within a burst would
//! count the burst's answers without the wait for the next one, and exceed the rate that Little's law allows.

use std::time::Duration;

use consensus_bench_load::ledger::{Ledger, WindowId};
use protocol_core::{Answered, Time};

use super::clients::VirtualClients;
use super::record::{OBSERVATIONS, VirtualRecord, enter_answer, enter_time_out};
use super::simulated::NEVER;
use crate::measure::{LagSums, Latencies};
use crate::runner::RunError;

/// The most rounds for which the load goes on to await the requests of an earlier window. A request that is slower still
/// may have been starved, and then ends only with the load.
const MAX_ROUNDS_AFTER_WINDOW: u64 = 4;

/// Clients that each send their next request when the previous one has ended.
pub(super) struct VirtualClosedLoop<'a> {
    pub(super) clients: &'a mut VirtualClients,
    ledger: Ledger<Latencies>,
    count: u64,
    patience: Patience,
}

/// The time for which clients wait for an answer.
#[derive(Clone, Copy)]
pub(super) enum Patience {
    /// They wait indefinitely.
    Unlimited,
    /// They give a request up after this time, except in the warm-up. The cluster is not told, and goes on working for it.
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

impl<'a> VirtualClosedLoop<'a> {
    /// Sends the first request of each of `count` clients.
    pub(super) fn start(clients: &'a mut VirtualClients, count: usize, patience: Patience) -> Self {
        let timeout = match patience {
            Patience::Unlimited => None,
            Patience::Timeout(timeout) | Patience::Deadline(timeout) => Some(timeout),
        };
        let ledger = Ledger::new(timeout, clients.submitted());
        let mut load = VirtualClosedLoop { clients, ledger, count: count as u64, patience };
        (0..count).for_each(|_| load.send(load.clients.now()));
        load
    }

    /// Ends `requests` requests, and keeps up the load until those that were sent meanwhile have ended too. They have
    /// waited for the cluster's start, or behind others that did.
    pub(super) fn warm_up(&mut self, requests: u64) -> Result<(), RunError> {
        let patience = self.patience;
        if let Patience::Timeout(_) = patience {
            self.patience = Patience::Unlimited;
        }
        let mut ended = 0;
        let mut first_after = 0;
        while ended < requests {
            first_after = self.ledger.next_number();
            ended += self.replace_ended()?;
        }
        self.go_on_while(|ledger| ledger.oldest_open().is_some_and(|oldest| oldest < first_after))?;
        self.patience = patience;
        Ok(())
    }

    /// Runs a window in which at least `requests` are due, and returns at its end.
    pub(super) fn measure(&mut self, requests: u64) -> Result<ClosedWindow, RunError> {
        let requests = requests.next_multiple_of(self.count);
        let began = self.clients.now();
        let id = self.ledger.begin_window(Some(Latencies::default()));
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
    pub(super) fn finish(mut self, window: ClosedWindow) -> Result<VirtualRecord, RunError> {
        let ClosedWindow { id, duration_ns, looks } = window;
        // A single client has no others whose load its last request should meet.
        if self.count > 1 {
            self.go_on_while(|ledger| ledger.is_open(id))?;
        }
        while self.clients.open() > 0 {
            for ending in self.wait()? {
                self.end(&ending);
            }
        }
        Ok(VirtualRecord { latencies: self.ledger.take(id), duration_ns, looks })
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
                if !self.clients.run_until_answer(due + timeout) {
                    overdue = Some(Ending::TimeOut(oldest));
                }
                self.clients.take_answers()
            }
            _ => self.clients.wait()?,
        };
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
        Some(match self.patience {
            Patience::Timeout(_) => Time(end.ended_ns.min((end.due_ns + end.response_ns).max(now.0))),
            _ => Time(end.ended_ns),
        })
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
