//! Loads on a simulated cluster whose work has costs: closed loops, open loops at offered rates, and a leader's crash
//! under load.

use std::time::Duration;

use consensus_bench_data::results::Safety;
use consensus_bench_load::generator::LoopLength;
use protocol_core::{Fault, Observation, Protocol, Simulation, SimulationSpec, Time};

use super::clients::{LONGEST_WAIT, VirtualClients};
use super::closed_loop::{Patience, VirtualClosedLoop};
use super::open_loop::{VirtualGenerator, VirtualOpenLoop};
use super::record::VirtualRecord;
use crate::runner::RunError;

/// A cluster in virtual time with its clients.
pub struct VirtualCluster {
    pub(super) clients: VirtualClients,
    /// The median response time of the latest loop with a single client.
    idle_response_ns: u64,
}

impl VirtualCluster {
    /// Starts a cluster and commits a first command, so that there is a leader.
    pub fn start(
        protocol: &dyn Protocol,
        spec: &SimulationSpec,
        payload_bytes: usize,
    ) -> Result<VirtualCluster, RunError> {
        let clients = VirtualClients::start(protocol, spec, payload_bytes)?;
        let mut cluster = VirtualCluster { clients, idle_response_ns: 0 };
        cluster.closed(1, 1)?;
        Ok(cluster)
    }

    pub(super) fn simulation(&mut self) -> &mut dyn Simulation {
        &mut *self.clients.simulation
    }

    /// Returns the cluster's current state.
    pub fn observe(&self) -> Observation {
        self.clients.simulation.observe()
    }

    /// Returns the number of commands sent so far. A closed loop has committed all of its commands when it returns.
    pub fn sent(&self) -> u64 {
        self.clients.submitted()
    }

    /// Returns the number of simulation events so far.
    pub fn events(&self) -> u64 {
        self.clients.simulation.events()
    }

    /// Measures at least `requests` requests with `clients` in flight, and then waits for those still in flight.
    pub fn closed(&mut self, clients: usize, requests: u64) -> Result<VirtualRecord, RunError> {
        let mut load = VirtualClosedLoop::start(&mut self.clients, clients, Patience::Timeout(LONGEST_WAIT));
        let window = load.measure(requests)?;
        let record = load.finish(window)?.record;
        if clients == 1 {
            self.idle_response_ns = record.summary().p50_ns as u64;
        }
        Ok(record)
    }

    /// Measures like [`closed`](Self::closed), but after a warm-up, with clients that give a request up after `timeout`, and for
    /// as long as the slowest answers need.
    pub fn closed_within(
        &mut self,
        clients: usize,
        requests: u64,
        timeout: Duration,
    ) -> Result<VirtualRecord, RunError> {
        let mut length = LoopLength { warm_up: clients as u64, measured: requests };
        loop {
            let mut load = VirtualClosedLoop::start(&mut self.clients, clients, Patience::Timeout(timeout));
            load.warm_up(length.warm_up)?;
            let window = load.measure(length.measured)?;
            let closed = load.finish(window)?;
            match closed.longer_than(length) {
                Some(longer) => length = longer,
                None => return Ok(closed.record),
            }
        }
    }

    /// Returns the response time of the cluster without load.
    pub(super) fn idle_response_s(&self) -> f64 {
        self.idle_response_ns as f64 / 1e9
    }

    /// Sends at a fixed rate regardless of the answers, and waits until every request has ended or timed out.
    pub fn open(&mut self, load: &VirtualOpenLoop) -> VirtualRecord {
        let idle_response_ns = self.idle_response_ns;
        self.generator(load).measure(idle_response_ns)
    }

    /// Begins an open loop whose windows the caller chooses.
    pub(crate) fn generator<'a>(&'a mut self, load: &VirtualOpenLoop<'a>) -> VirtualGenerator<'a> {
        VirtualGenerator::start(&mut self.clients, *load)
    }

    /// Crashes the leader after `before_s` of an open loop. Returns the nanoseconds until a command that was due after
    /// the crash is acknowledged, or `None` if that does not happen during the load.
    pub fn crash_leader(&mut self, load: &VirtualOpenLoop, before_s: f64) -> Result<Option<u64>, RunError> {
        let crash_at = Time(self.clients.now().0 + (before_s * 1e9) as u64);
        let mut generator = self.generator(load);
        let ends = generator.send(load.rate_per_s);
        generator.run_until(crash_at);
        let simulation = &mut generator.clients.simulation;
        let leader = simulation.observe().leader.ok_or(RunError::NoLeader(Duration::ZERO))?;
        simulation.inject(Fault::Crash(leader))?;
        while let Some(ended) = generator.next_answers(ends) {
            if let Some(first) = ended.iter().find(|end| end.is_answered() && end.due_ns >= crash_at.0) {
                return Ok(Some(first.ended_ns - crash_at.0));
            }
        }
        Ok(None)
    }

    /// Checks the replicas' logs. A replica that stays behind counts as a violation.
    pub fn check(&mut self) -> Safety {
        self.check_unless_behind()
            .unwrap_or_else(|error| Safety { violations: vec![error.to_string()], ..Safety::default() })
    }

    /// Checks the replicas' logs. A replica that stays behind is an error instead of a violation.
    pub(crate) fn check_unless_behind(&mut self) -> Result<Safety, RunError> {
        self.clients.check()
    }
}
