//! The common set-up of all runs in virtual time.

use consensus_bench_data::scenario::{Scenario, StorageConfig};
use consensus_bench_data::topology::{self, Topology};
use protocol_core::{SimulationSpec, Time, Timing};

use crate::job::Job;
use crate::runner::RunError;

pub(crate) const SECOND_NS: u64 = 1_000_000_000;
/// The deadline of requests that never time out.
pub(crate) const NEVER: Time = Time(u64::MAX);

/// Returns the failure-detection timing of a scenario's cluster on a topology, before settings are applied.
pub(crate) fn timing(scenario: &Scenario, topology: &Topology, replicas: usize) -> Timing {
    scenario.timing_for_delay(topology.largest_one_way(replicas))
}

/// Returns the specification of the job's cluster on a topology. The failure-detection timing follows the slowest
/// link, unless the scenario sets its own.
pub fn spec(job: &Job, topology: &str, replicas: usize, seed: u64) -> Result<SimulationSpec, RunError> {
    let topology = topology::resolve(topology)?;
    let scenario = &job.scenario;
    let timing = timing(scenario, &topology, replicas);
    let (settings, timing) = job.settings_in_force(replicas, timing)?;
    Ok(SimulationSpec {
        replicas,
        timing,
        settings,
        seed,
        links: topology.links(replicas)?,
        client_delays: topology.client_delays(replicas),
        costs: Default::default(),
        cores: None,
        flushes_ns: Vec::new(),
        durable: scenario.storage == StorageConfig::Wal,
        clock_skew_ppm: Vec::new(),
    })
}

/// Returns the one-way delay of the links in nanoseconds, if all have the same delay.
pub(crate) fn uniform_delay(spec: &SimulationSpec) -> Option<u64> {
    let between = |from: usize| spec.links[from].iter().enumerate().filter(move |(to, _)| *to != from);
    let mut delays = (0..spec.replicas).flat_map(between).map(|(_, link)| link.delay);
    let first = delays.next()?;
    delays.all(|delay| delay == first).then_some(first.as_nanos() as u64)
}
