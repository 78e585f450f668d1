//! A load in virtual time, with the costs of this machine.

use std::time::Duration;

use consensus_bench_data::scenario::{Arrivals, StorageConfig};
use consensus_bench_load::load_kind::LoadKind;
use consensus_bench_run::runner::RunError;
use consensus_bench_run::suite::Registration;
use consensus_bench_run::{VirtualCluster, VirtualOpenLoop};
use consensus_bench_stats::{Spread, median};
use protocol_core::{Settings, SharedCores, SimulationSpec};

use super::real::Block;
use super::{ComparedQuantity, ValidationLoad};
use crate::calibration::{Calibration, CostModel, WorkCosts};

const WARM_UP_COMMITS: u64 = 200;
/// The number of flush times that represent one measured distribution.
const TIMES_PER_SPREAD: usize = 200;
/// The length of a simulation: requests for an open loop, and commits per client and in total at least for a closed
/// loop.
const REQUESTS: f64 = 20_000.0;
const COMMITS_PER_CLIENT: u64 = 40;
const MIN_COMMITS: u64 = 5_000;
/// The number of crashes, each with its own seed. The mean is used, as in real time.
const CRASHES: u64 = 12;
/// The time of the leader's crash, and the length of the observation after it.
const CRASH_AFTER_S: f64 = 0.3;
const OBSERVATION_S: f64 = 5.0;

/// Checks that a protocol can be simulated, and then that its costs were measured. The order matters, because a
/// protocol without virtual time has no costs either.
pub(super) fn check_can_simulate(
    registration: &Registration,
    calibration: &Calibration,
) -> Result<(), RunError> {
    registration.simulates()?;
    calibration.of(&registration.name)?;
    Ok(())
}

/// Simulates one load, with the disk and cores as fast as they were around the real blocks. `core` is the library that
/// stands in for a server; it runs with that server's timeouts.
pub(super) fn run(
    real: &Registration,
    core: Option<&Registration>,
    load: &ValidationLoad,
    calibration: &Calibration,
    blocks: &[Block],
) -> Result<Vec<(ComparedQuantity, f64)>, RunError> {
    let registration = core.unwrap_or(real);
    let mut slowness: Vec<f64> = blocks.iter().map(|block| block.slowness).collect();
    let slowness = median(&mut slowness).unwrap_or(1.0);
    let flushes: Vec<u64> =
        blocks.iter().flat_map(|block| &block.flushes).flat_map(representative_times).collect();
    let lateness = calibration.machine_times.hand_over.longer(slowness);
    let start = |seed: u64| {
        let mut spec = simulation_spec(registration, load, calibration, seed, slowness)?;
        if core.is_some() {
            let settings = Settings::checked(real.settings.clone(), &real.protocol.descriptor())?;
            spec.timing = real.protocol.timing(spec.timing, &settings);
        }
        spec.flushes_ns.clone_from(&flushes);
        let mut cluster =
            VirtualCluster::start(&*registration.protocol, &spec, load.scenario(registration).payload_bytes)?;
        cluster.closed(1, WARM_UP_COMMITS)?;
        Ok::<_, RunError>(cluster)
    };
    let open = |rate_per_s, duration_s, seed| VirtualOpenLoop {
        arrivals: Arrivals::Poisson,
        rate_per_s,
        duration_s,
        timeout: load.scenario(registration).timeout(),
        seed,
        lateness: Some(&lateness),
    };
    match load.loop_kind() {
        LoadKind::Open { rate_per_s } if !load.has_crash() => {
            let mut cluster = start(1)?;
            let summary = cluster.open(&open(rate_per_s, REQUESTS / rate_per_s, 1)).summary();
            check_safety(&mut cluster)?;
            Ok(vec![(ComparedQuantity::P50, summary.p50_ns), (ComparedQuantity::P99, summary.p99_ns)])
        }
        LoadKind::Closed { clients } => {
            let mut cluster = start(1)?;
            let commits = (clients as u64 * COMMITS_PER_CLIENT).max(MIN_COMMITS);
            let rate_per_s = cluster.closed(clients, commits)?.summary().rate_per_s;
            check_safety(&mut cluster)?;
            let throughput = (ComparedQuantity::Throughput, rate_per_s);
            // In memory and over perfect links some replica is always busy, so elapsed time equals CPU time.
            let busy = load.delay_ms == 0.0 && load.storage == StorageConfig::Memory;
            let per_cpu_second = busy.then_some((ComparedQuantity::PerCpuSecond, rate_per_s));
            Ok(std::iter::once(throughput).chain(per_cpu_second).collect())
        }
        LoadKind::Open { rate_per_s } => {
            let mut sum = 0.0;
            for seed in 0..CRASHES {
                let mut cluster = start(seed)?;
                let load = open(rate_per_s, CRASH_AFTER_S + OBSERVATION_S, seed);
                let took = cluster.crash_leader(&load, CRASH_AFTER_S)?;
                sum += took.ok_or(RunError::NotServed(Duration::from_secs_f64(OBSERVATION_S)))? as f64;
            }
            Ok(vec![(ComparedQuantity::Recovery, sum / CRASHES as f64)])
        }
    }
}

/// Returns equally likely times with the distribution of `spread`.
fn representative_times(spread: &Spread) -> impl Iterator<Item = u64> {
    let middle = |index: usize| (index as f64 + 0.5) / TIMES_PER_SPREAD as f64;
    (0..TIMES_PER_SPREAD).map(move |index| spread.undisturbed_at(middle(index)) as u64)
}

fn simulation_spec(
    registration: &Registration,
    load: &ValidationLoad,
    calibration: &Calibration,
    seed: u64,
    slowness: f64,
) -> Result<SimulationSpec, RunError> {
    let scenario = load.scenario(registration);
    let settings = Settings::checked(registration.settings.clone(), &registration.protocol.descriptor())?;
    let link = calibration.machine_times.link(scenario.network_spec().link);
    let spec = SimulationSpec {
        timing: scenario.timing().set_by(&settings),
        settings,
        links: vec![vec![link; scenario.replicas]; scenario.replicas],
        durable: scenario.storage == StorageConfig::Wal,
        ..SimulationSpec::uniform(scenario.replicas, Duration::ZERO, seed)
    };
    let CostModel { costs, cores } = calibration.model(&registration.name)?;
    let costs = WorkCosts::from(costs).slower(slowness).into();
    let slower = |cores: SharedCores| {
        let resume_ns = (cores.resume_ns as f64 * slowness) as u64;
        SharedCores { resume_ns, ..cores }
    };
    Ok(SimulationSpec { costs, cores: cores.map(slower), ..spec })
}

fn check_safety(cluster: &mut VirtualCluster) -> Result<(), RunError> {
    let safety = cluster.check();
    if safety.violations.is_empty() {
        return Ok(());
    }
    Err(RunError::Unsafe(safety.violations.join("; ")))
}
