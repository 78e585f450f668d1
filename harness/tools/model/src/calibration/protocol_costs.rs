//! Measures the costs of a protocol's work, by running closed loops on its real cluster and then timing the same loops
//! step by step.

use std::path::Path;
use std::time::{Duration, Instant};

use consensus_bench_data::machine::CpuTimes;
use consensus_bench_data::metric;
use consensus_bench_data::scenario::{Scenario, StorageConfig};
use consensus_bench_run::block::{
    BlockShape, MeasuredBlock, launch_serving, measure_closed, measure_open, require_safe, size_rounds,
};
use consensus_bench_run::runner::RunError;
use consensus_bench_run::settle::job_of;
use consensus_bench_run::suite::{Microbenchmark, Primitive, Registration};
use consensus_bench_run::{ClosedStage, VirtualCluster};
use consensus_bench_stats::median;
use protocol_core::{LaunchError, Observation, Settings, SharedCores, SimulationSpec};

use super::own_steps::fit_own_steps;
use super::{FittedCell, ProtocolCosts, WorkCosts, fit, within};

/// The size of the probe round that estimates a cell's speed: commands per client, and a minimum in total.
const PROBE_COMMANDS_PER_CLIENT: u64 = 4;
const MIN_PROBE_COMMANDS: u64 = 500;
/// A rate low enough that the cluster sleeps between requests, and the duration of each round at that rate.
const SPARSE_PER_S: f64 = 1_000.0;
const SPARSE_ROUND_DURATION: Duration = Duration::from_millis(500);
/// The client counts of the loops that measure the machine's current speed.
const SPEED_CHECK_CLIENTS: std::ops::RangeInclusive<usize> = 8..=512;
/// The number of commits that measure a commit's time without wake-ups.
const AWAKE_COMMITS: u64 = 200;
/// The minimum duration of a batch when a primitive is timed, and the number of batches. The fastest batch is used.
const MIN_BATCH_DURATION: Duration = Duration::from_millis(10);
const BATCHES: usize = 7;
/// The repetitions of the timed steps for each round of the design, and the longest timed loop in rounds.
const REPETITIONS_PER_ROUND: usize = 2;
const LONGEST_TIMED_ROUNDS: f64 = 3.0;
/// The warning for costs that could only be fitted to the real clusters.
const SUM_ONLY_WARNING: &str = "its steps could not be timed, so the costs fit only the sum over all replicas, and the leader's share is uncertain";

/// The closed loops that a calibration measures.
#[derive(Clone, Debug)]
pub struct CalibrationDesign {
    /// Sizes of the cluster.
    pub replicas: Vec<usize>,
    /// Numbers of clients, each with one request in flight.
    pub clients: Vec<usize>,
    /// Payload sizes in bytes.
    pub payloads: Vec<usize>,
    /// The number of rounds of each combination.
    pub rounds: usize,
    /// The approximate length of a round, in seconds.
    pub round_s: f64,
}

impl Default for CalibrationDesign {
    /// Uses client counts and payload sizes that differ from those of every validation load.
    fn default() -> Self {
        CalibrationDesign {
            replicas: vec![3, 5],
            clients: vec![2, 8, 32, 128, 512, 2048],
            payloads: vec![16, 1024],
            rounds: 5,
            round_s: 0.12,
        }
    }
}

impl CalibrationDesign {
    /// Returns a design that takes about a second, as a smoke test.
    pub fn brief() -> Self {
        CalibrationDesign {
            replicas: vec![3, 5],
            clients: vec![2, 32, 512],
            payloads: vec![16, 1024],
            rounds: 2,
            round_s: 0.02,
        }
    }
}

/// Measures a protocol's costs, or fails if it cannot run in virtual time. `folder` is for scratch files, and
/// `now_unix_s` is stored in the result.
pub fn measure_protocol(
    registration: &Registration,
    design: &CalibrationDesign,
    folder: &Path,
    now_unix_s: u64,
) -> Result<ProtocolCosts, RunError> {
    let sizes = registration.sizes_near(&design.replicas);
    registration.simulates()?;
    let known = measure_primitives(&registration.microbenchmarks);
    let mut cells = Vec::new();
    for replicas in sizes {
        for &payload_bytes in &design.payloads {
            let scenario = Scenario { replicas, payload_bytes, ..closed_scenario() };
            let job = job_of(registration, &scenario, Default::default());
            let closed = launch_serving(&job, &scenario, folder)?;
            for &clients in &design.clients {
                let cell = FittedCell { replicas, clients, payload_bytes, ..FittedCell::default() };
                cells.push(measure_cell(&closed, cell, design)?);
            }
            require_safe(&closed.check()?)?;
        }
    }
    let known = within(&cells, known);
    let repetitions = REPETITIONS_PER_ROUND * design.rounds;
    let longest_s = LONGEST_TIMED_ROUNDS * design.round_s;
    let own = fit_own_steps(registration, &cells, &known, repetitions, longest_s)?;
    // The timed steps may have lowered the cost of an authentication code.
    let known = own.as_ref().map_or(known, |(costs, _)| *costs);
    let on_one_thread = fit(&mut cells, &known).ok_or(RunError::NotFitted)?;
    let resume_ns = measure_resume(registration, &on_one_thread, design.rounds, folder)?;
    let disturbed = Vec::from_iter(own.is_none().then(|| SUM_ONLY_WARNING.to_string()));
    let (costs, fitted) = own.unwrap_or_else(|| (on_one_thread, cells.clone()));
    let mut errors: Vec<f64> =
        fitted.iter().map(|cell| (cell.fitted_ns / cell.measured_ns - 1.0).abs()).collect();
    errors.sort_by(f64::total_cmp);
    let descriptor = registration.protocol.descriptor();
    Ok(ProtocolCosts {
        protocol: registration.name.clone(),
        implementation: descriptor.implementation.into(),
        calibrated_unix_s: now_unix_s,
        disturbed,
        costs,
        resume_ns,
        fit_error_median: errors.get(errors.len() / 2).copied().unwrap_or(0.0),
        fit_error_max: errors.last().copied().unwrap_or(0.0),
        cells,
    })
}

/// Returns a scenario without phases, for closed loops in memory over perfect links.
fn closed_scenario() -> Scenario {
    Scenario { storage: StorageConfig::Memory, ..Scenario::named("calibrate") }
}

fn measure_cell(
    closed: &ClosedStage,
    cell: FittedCell,
    design: &CalibrationDesign,
) -> Result<FittedCell, RunError> {
    let probe = (cell.clients as u64 * PROBE_COMMANDS_PER_CLIENT).max(MIN_PROBE_COMMANDS);
    let length = Duration::from_secs_f64(design.round_s);
    let shape = size_rounds(closed, BlockShape::round(cell.clients, probe), length, 2)?;

    let before = closed.stage().observe()?;
    let answered_before = closed.counts().answered;
    // Use wall time if the system reports no CPU time: in an in-memory closed loop the cluster's thread never sleeps.
    let cost_ns = |one: MeasuredBlock| one.cpu_ns_per_commit.unwrap_or(1e9 / one.block.throughput_per_s());
    let costs_ns = (0..design.rounds).map(|_| measure_closed(closed, shape).map(cost_ns));
    let measured_ns = median(&mut costs_ns.collect::<Result<Vec<_>, _>>()?).unwrap_or_default();
    let after = closed.stage().observe()?;

    let delivered = |seen: &Observation| seen.replicas.iter().map(|replica| replica.delivered).sum::<u64>();
    let cell = FittedCell { measured_ns, ..cell };
    let commits = closed.counts().answered - answered_before;
    let deliveries = delivered(&after) - delivered(&before);
    Ok(cell.with_work(&(after.total() - before.total()), deliveries, commits))
}

/// Returns the factor by which a protocol's work is now slower than its calibrated costs, as the median over a few of
/// the calibration's closed loops. Other programs can halve the speed of shared cores for minutes.
pub(crate) fn slowness(
    registration: &Registration,
    costs: &ProtocolCosts,
    folder: &Path,
) -> Result<f64, RunError> {
    let Some(first) = costs.cells.first() else { return Ok(1.0) };
    let scenario =
        Scenario { replicas: first.replicas, payload_bytes: first.payload_bytes, ..closed_scenario() };
    let job = job_of(registration, &scenario, Default::default());
    let closed = launch_serving(&job, &scenario, folder)?;
    let cluster = |cell: &&FittedCell| {
        (cell.replicas, cell.payload_bytes) == (first.replicas, first.payload_bytes)
            && SPEED_CHECK_CLIENTS.contains(&cell.clients)
    };
    let design = CalibrationDesign { rounds: 3, round_s: 0.03, ..CalibrationDesign::default() };
    let mut ratios = Vec::new();
    for then in costs.cells.iter().filter(cluster) {
        let cell = FittedCell { clients: then.clients, ..FittedCell::default() };
        if ratios.is_empty() {
            // Warm the caches first, as the preceding loops did during the calibration.
            measure_cell(&closed, cell.clone(), &design)?;
        }
        ratios.push(measure_cell(&closed, cell, &design)?.measured_ns / then.fitted_ns);
    }
    Ok(median(&mut ratios).unwrap_or(1.0))
}

/// Measures how much longer a request to a sleeping cluster takes than its work does in virtual time. The difference
/// includes the kernel's wake-up and cold caches. The protocol's smallest cluster under a sparse load is used, because
/// other effects are smallest there.
fn measure_resume(
    registration: &Registration,
    costs: &WorkCosts,
    rounds: usize,
    folder: &Path,
) -> Result<f64, RunError> {
    let (replicas, _) = registration.protocol.descriptor().cluster_sizes;
    let scenario = Scenario { replicas, ..closed_scenario() };
    let job = job_of(registration, &scenario, Default::default());
    let mut medians = Vec::with_capacity(rounds);
    for _ in 0..rounds {
        let result =
            measure_open(&job, SPARSE_PER_S, SPARSE_ROUND_DURATION / 5, SPARSE_ROUND_DURATION, folder)?;
        medians.extend(result.metric(metric::SERVICE_NS_P50).map(|metric| metric.value));
    }
    medians.sort_by(f64::total_cmp);
    let slept_ns = medians.get(medians.len() / 2).copied().unwrap_or(0.0);
    let settings = Settings::checked(registration.settings.clone(), &registration.protocol.descriptor())?;
    let spec = SimulationSpec {
        costs: (*costs).into(),
        cores: Some(SharedCores { count: 1, resume_ns: 0 }),
        timing: scenario.timing().set_by(&settings),
        settings,
        ..SimulationSpec::uniform(replicas, Duration::ZERO, 1)
    };
    let mut cluster = VirtualCluster::start(&*registration.protocol, &spec, scenario.payload_bytes)?;
    let awake_ns = 1e9 / cluster.closed(1, AWAKE_COMMITS)?.summary().rate_per_s;
    Ok((slept_ns - awake_ns).max(0.0))
}

/// Times the primitives that a protocol uses. A primitive without a microbenchmark costs nothing.
fn measure_primitives(microbenchmarks: &[Microbenchmark]) -> WorkCosts {
    let mut costs = WorkCosts::default();
    for microbenchmark in microbenchmarks {
        let ns = measure_primitive(microbenchmark.run);
        match microbenchmark.primitive {
            Primitive::Sign => costs.sign_ns = ns,
            Primitive::Verify => costs.verify_ns = ns,
            Primitive::Mac => costs.mac_ns = ns,
        }
    }
    costs
}

/// Returns the nanoseconds per repetition of `run(n)`, which repeats a primitive n times. The fastest batch is used,
/// because noise only slows a computation down. Like commits, it is measured in CPU time if the system reports that.
pub(crate) fn measure_primitive(run: fn(u64)) -> f64 {
    let time = |repetitions| {
        let started = Instant::now();
        let spent = CpuTimes::now();
        run(repetitions);
        let spent = CpuTimes::now().zip(spent).map(|(now, before)| (now - before).thread_ns);
        spent.map_or_else(|| started.elapsed(), Duration::from_nanos)
    };
    let mut repetitions = 1;
    while time(repetitions) < MIN_BATCH_DURATION && repetitions < 1 << 40 {
        repetitions *= 2;
    }
    let fastest = (0..BATCHES).map(|_| time(repetitions)).min().unwrap_or_default();
    fastest.as_nanos() as f64 / repetitions as f64
}

/// Returns whether an error only means that the protocol cannot run in virtual time.
pub fn is_not_simulated(error: &RunError) -> bool {
    matches!(error, RunError::Settings(LaunchError::NotSimulated { .. }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_primitive_that_does_ten_times_as_much_takes_longer() {
        fn hash(rounds: u64) {
            let mut state = 1_u64;
            for round in 0..rounds {
                state = std::hint::black_box(state.wrapping_mul(0x0100_0000_01b3) ^ round);
            }
        }
        let once = measure_primitive(hash);
        let often = measure_primitive(|count| hash(count * 10));
        assert!(once > 0.0 && often > 3.0 * once, "{once} {often}");
    }
}
