//! Loads on a simulated cluster whose work has costs: closed loops, open loops at offered rates, and a leader's crash
//! under load.

use std::time::Duration;

use consensus_bench_data::results::Safety;
use consensus_bench_data::scenario::Arrivals;
use consensus_bench_load::load::ArrivalSchedule;
use consensus_bench_stats::Spread;
use protocol_core::simulation::waking_ns;
use protocol_core::{Fault, Observation, Protocol, Simulation, SimulationSpec, Time};
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::super::RunError;
use super::clients::VirtualClients;
use super::simulated::NEVER;
use crate::measure::{LagSums, Latencies};

/// The number of observations of the cluster during an open loop.
const OBSERVATIONS: u64 = 32;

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

/// The measurements of a simulated load.
#[derive(Clone, Debug, Default)]
pub struct VirtualRecord {
    /// The latencies of acknowledged commands, from sent to answered.
    pub latencies: Latencies,
    /// The times from due to answered in nanoseconds, ascending. Failed requests count with the timeout.
    pub response_ns: Vec<u64>,
    /// The number of commands acknowledged before the load's end.
    pub in_time: u64,
    /// The load's length in virtual seconds.
    pub seconds: f64,
    /// The observations of the cluster during an open loop.
    pub looks: LagSums,
}

impl VirtualRecord {
    /// Returns the acknowledged commands per virtual second of the load.
    pub fn throughput_per_s(&self) -> f64 {
        self.in_time as f64 / self.seconds
    }
}

/// A cluster in virtual time with its clients.
pub struct VirtualCluster {
    clients: VirtualClients,
    /// The due time of each command, indexed by id.
    due: Vec<u64>,
}

impl VirtualCluster {
    /// Starts a cluster and commits a first command, so that there is a leader.
    pub fn start(
        protocol: &dyn Protocol,
        spec: &SimulationSpec,
        payload_bytes: usize,
    ) -> Result<VirtualCluster, RunError> {
        let clients = VirtualClients::start(protocol, spec, payload_bytes)?;
        let mut cluster = VirtualCluster { clients, due: Vec::new() };
        cluster.closed(1, 1)?;
        Ok(cluster)
    }

    /// Changes a tunable now.
    pub fn set_live(&mut self, tunable: &str, value: f64) -> Result<(), RunError> {
        Ok(self.clients.simulation.set_live(tunable, value)?)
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

    /// Commits `commits` commands with `clients` in flight, and then waits for those still in flight.
    pub fn closed(&mut self, clients: usize, commits: u64) -> Result<VirtualRecord, RunError> {
        let started = self.clients.now();
        let mut record = VirtualRecord::default();
        while self.clients.open() < clients {
            self.send(started.0, started.0, NEVER);
        }
        while record.in_time < commits {
            for answered in self.clients.wait()? {
                if answered.outcome.is_ok() && record.in_time < commits {
                    record.in_time += 1;
                    record.latencies.record(&answered);
                    record.seconds = (answered.answered.0 - started.0) as f64 / 1e9;
                }
                self.send(answered.answered.0, answered.answered.0, NEVER);
            }
        }
        self.clients.drain()?;
        Ok(record)
    }

    /// Sends at a fixed rate regardless of the answers, and waits until every request has ended or timed out.
    pub fn open(&mut self, load: &VirtualOpenLoop) -> VirtualRecord {
        let started = self.clients.now().0;
        let ends = started + (load.duration_s * 1e9) as u64;
        let timeout = load.timeout.as_nanos() as u64;
        let first = self.due.len() as u64;
        self.schedule(load, started);
        let mut record = VirtualRecord { seconds: load.duration_s, ..VirtualRecord::default() };
        let sent = self.due.len() as u64 - first;
        let look_every = (sent / OBSERVATIONS).max(1);
        let mut next_look = look_every;
        while self.clients.open() > 0 && self.clients.run_until_answer(Time(ends + timeout)) {
            if record.response_ns.len() as u64 >= next_look {
                next_look += look_every;
                record.looks.take(&self.clients.simulation.observe());
            }
            for answered in self.clients.take_answers() {
                let response = answered.answered.0 - self.due[answered.id.0 as usize];
                if answered.outcome.is_ok() && response <= timeout {
                    record.latencies.record(&answered);
                    record.response_ns.push(response);
                    record.in_time += u64::from(answered.answered.0 <= ends);
                }
            }
        }
        // Requests without an answer by now count as timed out.
        self.clients.give_up();
        record.response_ns.resize(sent as usize, timeout);
        record.response_ns.sort_unstable();
        record
    }

    /// Crashes the leader after `before_s` of an open loop. Returns the nanoseconds until a command that was due after
    /// the crash is acknowledged, or `None` if that does not happen during the load.
    pub fn crash_leader(&mut self, load: &VirtualOpenLoop, before_s: f64) -> Result<Option<u64>, RunError> {
        let started = self.clients.now().0;
        self.schedule(load, started);
        let crash_at = started + (before_s * 1e9) as u64;
        self.clients.simulation.run_until(Time(crash_at));
        self.clients.take_answers();
        let leader = self.observe().leader.ok_or(RunError::NoLeader(Duration::ZERO))?;
        self.clients.simulation.inject(Fault::Crash(leader))?;
        let ends = Time(started + (load.duration_s * 1e9) as u64);
        while self.clients.run_until_answer(ends) {
            for answered in self.clients.take_answers() {
                if answered.outcome.is_ok() && self.due[answered.id.0 as usize] >= crash_at {
                    return Ok(Some(answered.answered.0 - crash_at));
                }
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
    pub fn check_unless_behind(&mut self) -> Result<Safety, RunError> {
        self.clients.check()
    }

    /// Submits all requests of an open loop. A generator that is awake when a request is due sends it immediately. A
    /// generator that slept is late, and later after a longer sleep.
    fn schedule(&mut self, load: &VirtualOpenLoop, started: u64) {
        let mut random = ChaCha8Rng::seed_from_u64(load.seed);
        random.set_stream(1);
        let mut awake_at = started;
        for offset in ArrivalSchedule::new(load.arrivals, load.rate_per_s, load.duration_s, load.seed) {
            let due = started + offset;
            if due > awake_at {
                let usual = load.lateness.map_or(0.0, |late| late.undisturbed_at(random.random()));
                awake_at = due + waking_ns(usual as u64, due - awake_at);
            }
            let deadline = Time(awake_at.saturating_add(load.timeout.as_nanos() as u64));
            self.send(due, awake_at, deadline);
        }
    }

    fn send(&mut self, due: u64, at: u64, deadline: Time) {
        self.due.push(due);
        self.clients.send(Time(at), deadline);
    }
}
