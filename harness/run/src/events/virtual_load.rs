//! An open loop in virtual time. Several clients each send at fixed intervals regardless of the answers, and the end of
//! every request is recorded.

use consensus_bench_data::results::Safety;
use consensus_bench_data::scenario::Scenario;
use consensus_bench_load::generator::{SentRequest, Trace};
use consensus_bench_load::ledger::RequestEnd;
use protocol_core::{Protocol, SimulationSpec, SubmitError, Time};
use rand::Rng;

use super::journal::Journal;
use crate::runner::RunError;
use crate::virtual_time::VirtualClients;
use crate::virtual_time::simulated::SECOND_NS;

/// A load on one cluster.
pub(super) struct VirtualLoad {
    pub(super) clients: VirtualClients,
    /// The time of each client's next request.
    next_ns: Vec<u64>,
    period_ns: u64,
    timeout_ns: u64,
    /// The requests, indexed by command id.
    pub(super) sent: Vec<SentRequest>,
    pub(super) journal: Journal,
    acknowledged: u64,
}

impl VirtualLoad {
    /// Starts a cluster with clients that share `rate_per_s`. Each client begins at a random offset.
    pub(super) fn start(
        protocol: &dyn Protocol,
        spec: &SimulationSpec,
        scenario: &Scenario,
        clients: usize,
        rate_per_s: f64,
        random: &mut impl Rng,
    ) -> Result<Self, RunError> {
        let period_ns = ((clients as f64 / rate_per_s * SECOND_NS as f64).round() as u64).max(1);
        let mut virtual_clients = VirtualClients::start(protocol, spec, scenario.payload_bytes)?;
        virtual_clients.simulation.record_routes();
        Ok(VirtualLoad {
            clients: virtual_clients,
            next_ns: (0..clients).map(|_| random.random_range(0..period_ns)).collect(),
            period_ns,
            timeout_ns: scenario.timeout().as_nanos() as u64,
            sent: Vec::new(),
            journal: Journal::new(spec.replicas, false),
            acknowledged: 0,
        })
    }

    /// Returns the number of requests acknowledged so far, including late acknowledgements.
    pub(super) fn acknowledged(&self) -> u64 {
        self.acknowledged
    }

    /// Stops the clients from sending.
    pub(super) fn stop_sending(&mut self) {
        self.next_ns.clear();
    }

    /// Advances virtual time by `ns`.
    pub(super) fn advance(&mut self, ns: u64) {
        let until_ns = self.clients.now().0.saturating_add(ns);
        self.send_until(until_ns);
        self.clients.simulation.run_until(Time(until_ns));
        self.take_answers();
    }

    /// Submits all requests that are due before `until_ns`, in order.
    fn send_until(&mut self, until_ns: u64) {
        while let Some(next) = self.next_ns.iter_mut().min_by_key(|next| **next) {
            let due_ns = *next;
            if due_ns >= until_ns {
                return;
            }
            *next += self.period_ns;
            self.sent.push(SentRequest::new(due_ns, self.clients.next_is_read()));
            self.clients.send(Time(due_ns), Time(due_ns.saturating_add(self.timeout_ns)));
        }
    }

    /// Records the acknowledgements. Refused requests stay open until their timeout, because a client would not know
    /// more.
    fn take_answers(&mut self) {
        for answered in self.clients.take_answers() {
            let route = self.clients.simulation.take_route(answered.id);
            let sent = self.sent.get_mut(answered.id.0 as usize);
            if let (Some(sent), Ok(_)) = (sent, answered.outcome) {
                sent.acknowledged_ns = Some(answered.answered.0);
                sent.route = route;
                self.acknowledged += 1;
            }
        }
    }

    /// Stops sending, waits for the open requests, and checks the replicas' logs.
    pub(super) fn end(&mut self) -> Result<Safety, RunError> {
        let answered_by = self.clients.now().0.saturating_add(self.timeout_ns);
        self.clients.simulation.run_until(Time(answered_by));
        self.take_answers();
        self.clients.check()
    }

    /// Returns the ends of all requests in chronological order. A request that exceeded the timeout ends at the
    /// timeout.
    pub(super) fn trace(&self) -> Trace {
        let ended = |sent: &SentRequest| {
            let limit = sent.sent_ns.saturating_add(self.timeout_ns);
            let in_time = sent.acknowledged_ns.filter(|&at| at <= limit);
            let answer = in_time.map(drop).ok_or(SubmitError::TimedOut);
            RequestEnd::new(
                sent.sent_ns,
                sent.sent_ns,
                in_time.unwrap_or(limit),
                answer,
                Some(self.timeout_ns),
            )
        };
        let [writes, reads] = [false, true].map(|is_read| {
            let mut ends: Vec<RequestEnd> =
                self.sent.iter().filter(|sent| sent.is_read == is_read).map(ended).collect();
            ends.sort_by_key(|one| one.ended_ns);
            ends
        });
        Trace { writes, reads }
    }
}
