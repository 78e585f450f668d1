//! A closed loop in virtual time, which is measured over whole rounds of its clients.
//!
//! Simulated clients often run in lockstep, so their answers come in bursts. A window that ended within a burst would
//! count the burst's answers without the wait for the next one, and exceed the rate that Little's law allows.

use std::time::Duration;

use consensus_bench_load::ledger::{Ledger, WindowId};
use protocol_core::{Answered, Time};

use super::clients::VirtualClients;
use super::record::{OBSERVATIONS, VirtualRecord, enter_answer};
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
    /// The clients' timeout, or `None` to wait indefinitely.
    timeout: Option<Duration>,
}

/// A window whose last requests are still in flight.
pub(super) struct ClosedWindow {
    id: WindowId,
    duration_ns: u64,
    looks: LagSums,
}

impl<'a> VirtualClosedLoop<'a> {
    /// Sends the first request of each of `count` clients.
    pub(super) fn start(clients: &'a mut VirtualClients, count: usize, timeout: Option<Duration>) -> Self {
        let ledger = Ledger::new(timeout, clients.submitted());
        let mut load = VirtualClosedLoop { clients, ledger, count: count as u64, timeout };
        (0..count).for_each(|_| load.send(load.clients.now()));
        load
    }

    /// Ends `requests` requests, and keeps up the load until those that were sent meanwhile have ended too. They have
    /// waited for the cluster's start, or behind others that did.
    pub(super) fn warm_up(&mut self, requests: u64) -> Result<(), RunError> {
        let mut ended = 0;
        let mut first_after = 0;
        while ended < requests {
            first_after = self.ledger.next_number();
            ended += self.replace_answered()?;
        }
        self.go_on_while(|ledger| ledger.oldest_open().is_some_and(|oldest| oldest < first_after))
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
            for answered in self.clients.wait()? {
                self.replace(&answered);
                due += 1;
                if due == requests {
                    window.duration_ns = answered.answered.0 - began.0;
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
            for answered in self.clients.wait()? {
                enter_answer(&mut self.ledger, self.clients, &answered);
            }
        }
        Ok(VirtualRecord { latencies: self.ledger.take(id), duration_ns, looks })
    }

    fn go_on_while(&mut self, awaits: impl Fn(&mut Ledger<Latencies>) -> bool) -> Result<(), RunError> {
        let mut ended = 0;
        while awaits(&mut self.ledger) && ended < MAX_ROUNDS_AFTER_WINDOW * self.count {
            ended += self.replace_answered()?;
        }
        Ok(())
    }

    /// Waits for the next answers, sends a new request for each, and returns their number.
    fn replace_answered(&mut self) -> Result<u64, RunError> {
        let answers = self.clients.wait()?;
        answers.iter().for_each(|answered| self.replace(answered));
        Ok(answers.len() as u64)
    }

    fn replace(&mut self, answered: &Answered) {
        enter_answer(&mut self.ledger, self.clients, answered);
        self.send(answered.answered);
    }

    fn send(&mut self, at: Time) {
        self.ledger.send(at.0, at.0);
        self.clients.send(at, self.timeout.map_or(NEVER, |timeout| at + timeout));
    }
}
