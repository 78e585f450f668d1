//! An open loop in virtual time. One schedule spans all its windows, and so does a backlog.

use std::time::Duration;

use consensus_bench_data::scenario::Arrivals;
use consensus_bench_load::generator::ArrivalSchedule;
use consensus_bench_load::ledger::{Ledger, RequestEnd};
use consensus_bench_stats::Spread;
use protocol_core::Time;
use protocol_core::simulation::waking_ns;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::clients::VirtualClients;
use super::record::{OBSERVATIONS, VirtualRecord, enter_answer, enter_time_out};
use crate::measure::{LagSums, Latencies};

/// An open loop in virtual time.
#[derive(Clone, Copy, Debug)]
pub struct VirtualOpenLoop<'a> {
    /// The arrival process.
    pub arrivals: Arrivals,
    /// The rate in requests per second.
    pub rate_per_s: f64,
    /// The duration of sending, in seconds.
    pub duration_s: f64,
    /// The request timeout.
    pub timeout: Duration,
    /// The seed of the arrivals and the lateness.
    pub seed: u64,
    /// The distribution of the generator's lateness after a sleep, or `None` to send on time.
    pub lateness: Option<&'a Spread>,
}

/// The generator of a running open loop.
pub(crate) struct VirtualGenerator<'a> {
    pub(crate) clients: &'a mut VirtualClients,
    pub(crate) ledger: Ledger<Latencies>,
    load: VirtualOpenLoop<'a>,
    schedule: ArrivalSchedule,
    random: ChaCha8Rng,
    origin: Time,
    /// The end of the schedule so far, in nanoseconds since the origin.
    scheduled_ns: u64,
    /// The time at which the latest request is sent.
    awake_ns: u64,
}

impl<'a> VirtualGenerator<'a> {
    /// Begins a schedule now.
    pub(super) fn start(clients: &'a mut VirtualClients, load: VirtualOpenLoop<'a>) -> Self {
        let mut random = ChaCha8Rng::seed_from_u64(load.seed);
        random.set_stream(1);
        VirtualGenerator {
            ledger: Ledger::new(Some(load.timeout), clients.submitted()),
            schedule: ArrivalSchedule::new(load.arrivals, load.rate_per_s, 0.0, load.seed),
            origin: clients.now(),
            awake_ns: clients.now().0,
            scheduled_ns: 0,
            clients,
            load,
            random,
        }
    }

    /// Extends the schedule by the load's duration at this rate, and returns its new end. A generator that is awake when
    /// a request is due sends it immediately. A generator that slept is late, and later after a longer sleep.
    pub(crate) fn send(&mut self, rate_per_s: f64) -> Time {
        self.scheduled_ns += self.duration_ns();
        self.schedule.go_on(rate_per_s, self.scheduled_ns);
        for offset_ns in self.schedule.by_ref() {
            let due_ns = self.origin.0 + offset_ns;
            if due_ns > self.awake_ns {
                let usual = self.load.lateness.map_or(0.0, |late| late.undisturbed_at(self.random.random()));
                self.awake_ns = due_ns + waking_ns(usual as u64, due_ns - self.awake_ns);
            }
            self.ledger.send(due_ns, self.awake_ns);
            self.clients.send(Time(self.awake_ns), Time(self.awake_ns) + self.load.timeout);
        }
        Time(self.origin.0 + self.scheduled_ns)
    }

    /// Returns the load's duration in nanoseconds.
    pub(crate) fn duration_ns(&self) -> u64 {
        (self.load.duration_s * 1e9).round() as u64
    }

    /// Lets the time pass until `until`, and ends the requests that are answered or time out by then.
    pub(crate) fn run_until(&mut self, until: Time) {
        self.clients.simulation.run_until(until);
        self.enter_answers();
        while let Some(number) = self.ledger.overdue(until.0) {
            enter_time_out(&mut self.ledger, self.clients, number, until);
        }
    }

    /// Runs until the next answers, and returns the requests that they end. Returns `None` if there are none by `limit`.
    pub(super) fn next_answers(&mut self, limit: Time) -> Option<Vec<RequestEnd>> {
        if self.clients.open() > 0 && self.clients.run_until_answer(limit) {
            return Some(self.enter_answers());
        }
        None
    }

    /// Waits until every request has been answered or has timed out.
    pub(crate) fn drain(&mut self) {
        let limit = self.last_deadline();
        while self.next_answers(limit).is_some() {}
        self.clients.give_up();
        while let Some(number) = self.ledger.oldest_open() {
            enter_time_out(&mut self.ledger, self.clients, number, limit);
        }
    }

    /// Runs the whole load as one window. The cluster is empty when it begins, so the period of the rate lags behind the
    /// schedule by `idle_response_ns`. Under a heavy overload it lasts until half of the requests have ended, because the
    /// cluster may answer none while it accepts them all.
    pub(super) fn measure(mut self, idle_response_ns: u64) -> VirtualRecord {
        let window = self.ledger.begin_window(Some(Latencies::default()));
        let mut period_end_ns = self.send(self.load.rate_per_s).0 + idle_response_ns;
        let due = self.ledger.total().due;
        let look_every = (due / OBSERVATIONS).max(1);
        let mut next_look = look_every;
        let mut looks = LagSums::default();
        loop {
            let is_half_over = 2 * self.ledger.total().open() <= due;
            let limit = if is_half_over { Time(period_end_ns) } else { self.last_deadline() };
            let Some(ends) = self.next_answers(limit) else { break };
            let answers = ends.iter().filter(|end| end.is_answered());
            period_end_ns = answers.map(|end| end.ended_ns).fold(period_end_ns, u64::max);
            if self.ledger.total().answered >= next_look {
                next_look += look_every;
                looks.take(&self.clients.simulation.observe());
            }
        }
        self.ledger.begin_window(None);
        self.drain();
        let duration_ns = period_end_ns - idle_response_ns - self.origin.0;
        VirtualRecord { duration_ns, latencies: self.ledger.take(window), looks }
    }

    fn last_deadline(&self) -> Time {
        Time(self.awake_ns.max(self.origin.0 + self.scheduled_ns)) + self.load.timeout
    }

    fn enter_answers(&mut self) -> Vec<RequestEnd> {
        let answers = self.clients.take_answers();
        answers.iter().filter_map(|answered| enter_answer(&mut self.ledger, self.clients, answered)).collect()
    }
}
