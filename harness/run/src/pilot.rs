//! Pilots: short simulations of a job's cluster, from which its time and memory are estimated. Their numbers are not
//! reported.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, Instant};

use consensus_bench_data::scenario::{Scenario, StorageConfig};
use protocol_core::SimulationSpec;

use crate::job::Job;
use crate::place::is_server;
use crate::runner::RunError;
use crate::virtual_time::VirtualClients;
use crate::{isolated, stoppable};

/// The time after which a pilot is given up.
pub(crate) const TIME_LIMIT: Duration = Duration::from_secs(2);
/// The most bytes of payload that a pilot sends at once, unless a single command has more.
pub(crate) const BYTES_PER_ROUND: usize = 1 << 20;
/// The clients' timeout. Gossip may miss a replica, and then no answer would ever come.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(10);

impl Job {
    /// Returns a simulated cluster with the size, links, storage and timing that a scenario has in real time.
    pub fn twin_spec(&self, scenario: &Scenario, seed: u64) -> Result<SimulationSpec, RunError> {
        let (settings, timing) = self.settings_in_force(scenario.replicas, scenario.timing())?;
        Ok(SimulationSpec {
            timing,
            settings,
            durable: scenario.storage == StorageConfig::Wal,
            links: vec![vec![scenario.network_spec().link; scenario.replicas]; scenario.replicas],
            ..SimulationSpec::uniform(scenario.replicas, Duration::ZERO, seed)
        })
    }
}

/// Runs the simulations of `work`. Returns `None` if the protocol is not a library in this process, or if they fail or exceed
/// `limit`.
pub(crate) fn run<T: Send>(
    job: &Job,
    limit: Duration,
    work: impl FnOnce() -> Result<T, RunError> + Send,
) -> Option<T> {
    if is_server(&*job.protocol) || job.protocol.is_program() {
        return None;
    }
    let limited = || stoppable(Some(Instant::now() + limit), || isolated(&*job.protocol, work));
    // An adapter that fails or panics here does so again in the run, which reports it.
    catch_unwind(AssertUnwindSafe(limited)).ok()?.ok()?.ok()
}

/// Sends this many commands at once, and waits until all have ended.
pub(crate) fn commit(clients: &mut VirtualClients, commands: usize) -> Result<(), RunError> {
    let now = clients.now();
    (0..commands).for_each(|_| clients.send(now, now + CLIENT_TIMEOUT));
    clients.drain().map(drop)
}

/// Returns the seconds for which a commit waits for the scenario's links at least.
pub(crate) fn least_response_s(job: &Job) -> f64 {
    (job.protocol.descriptor().floors)(job.scenario.replicas).delays * job.scenario.network.delay_ms / 1e3
}

/// Returns the seconds for which a command's payload occupies a link.
pub(crate) fn transfer_s(scenario: &Scenario) -> f64 {
    let bandwidth = scenario.network.bandwidth_bytes_per_s.filter(|_| scenario.replicas > 1);
    bandwidth.map_or(0.0, |bytes_per_s| scenario.payload_bytes as f64 / bytes_per_s)
}
