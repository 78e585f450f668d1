//! What work costs one protocol: closed loops on its real cluster, and what its CPU time went into.

use std::path::Path;
use std::time::{Duration, Instant};

use consensus_bench_data::machine::CpuTimes;
use consensus_bench_data::scenario::{Scenario, StorageConfig};
use consensus_bench_run::block::{BlockShape, launch_serving, measure_closed, measure_open, require_safe};
use consensus_bench_run::run::{ClosedStage, RunError, VirtualCluster};
use consensus_bench_run::suite::{Microbenchmark, Primitive, Registration};
use consensus_bench_stats::median;
use protocol_core::{LaunchError, Observation, Settings, SharedCores, SimulationSpec};

use super::{FittedCell, ProtocolCosts, WorkCosts, fit, within};

/// Commands of the round that shows how fast a cell is, per client and at least.
const PROBE_PER_CLIENT: u64 = 4;
const PROBE_AT_LEAST: u64 = 500;
/// Requests per second that find the cluster asleep, and how long they are sent in each round.
const SPARSE_PER_S: f64 = 1_000.0;
const SPARSE_FOR: Duration = Duration::from_millis(500);
/// Numbers of clients of the loops that show how fast the machine is.
const SPEED_CLIENTS: std::ops::RangeInclusive<usize> = 8..=512;
/// Commits that show what one takes without sleep.
const AWAKE_COMMITS: u64 = 200;
/// A primitive is timed over batches of at least this long, and the fastest of this many counts.
const BATCH: Duration = Duration::from_millis(10);
const BATCHES: usize = 7;

/// Which closed loops are measured.
#[derive(Clone, Debug)]
pub struct Design {
    /// Sizes of the cluster.
    pub replicas: Vec<usize>,
    /// Numbers of clients, each with one request in flight.
    pub clients: Vec<usize>,
    /// Bytes of every payload.
    pub payloads: Vec<usize>,
    /// Rounds of each.
    pub rounds: usize,
    /// Length of a round, about.
    pub round_s: f64,
}

impl Default for Design {
    /// Loads that no validation runs: another number of clients and another payload each.
    fn default() -> Self {
        Design {
            replicas: vec![3, 5],
            clients: vec![2, 8, 32, 128, 512, 2048],
            payloads: vec![16, 1024],
            rounds: 5,
            round_s: 0.12,
        }
    }
}

impl Design {
    /// The same in a second: it shows that everything runs.
    pub fn brief() -> Self {
        Design {
            replicas: vec![3, 5],
            clients: vec![2, 32, 512],
            payloads: vec![16, 1024],
            rounds: 2,
            round_s: 0.02,
        }
    }
}

/// Measures one protocol, or refuses one that virtual time is not for. `folder` is for scratch files;
/// `now_unix_s` goes into the result.
pub fn measure_protocol(
    registration: &Registration,
    design: &Design,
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
            let pair = registration.pair(&scenario, Default::default());
            let closed = launch_serving(&pair, &scenario, folder)?;
            for &clients in &design.clients {
                let cell = FittedCell { replicas, clients, payload_bytes, ..FittedCell::default() };
                cells.push(measure_cell(&closed, cell, design)?);
            }
            require_safe(&closed.check()?)?;
        }
    }
    let known = within(&cells, known);
    let costs = fit(&mut cells, &known).ok_or(RunError::NotFitted)?;
    let resume_ns = measure_resume(registration, &costs, design.rounds, folder)?;
    let mut errors: Vec<f64> =
        cells.iter().map(|cell| (cell.fitted_ns / cell.measured_ns - 1.0).abs()).collect();
    errors.sort_by(f64::total_cmp);
    let descriptor = registration.protocol.descriptor();
    Ok(ProtocolCosts {
        protocol: registration.name.clone(),
        implementation: descriptor.implementation.into(),
        calibrated_unix_s: now_unix_s,
        disturbed: Vec::new(),
        costs,
        resume_ns,
        fit_error_median: errors.get(errors.len() / 2).copied().unwrap_or(0.0),
        fit_error_max: errors.last().copied().unwrap_or(0.0),
        cells,
    })
}

/// A scenario without phases, for closed loops in memory over perfect links.
fn closed_scenario() -> Scenario {
    Scenario { storage: StorageConfig::Memory, ..Scenario::named("calibrate") }
}

fn measure_cell(closed: &ClosedStage, cell: FittedCell, design: &Design) -> Result<FittedCell, RunError> {
    let probe = (cell.clients as u64 * PROBE_PER_CLIENT).max(PROBE_AT_LEAST);
    let length = Duration::from_secs_f64(design.round_s);
    let shape = BlockShape::round(cell.clients, probe).sized_to(closed, length, 2)?;
    let before = closed.stage().observe()?;
    let block = measure_closed(closed, BlockShape { rounds: design.rounds, ..shape })?;
    let after = closed.stage().observe()?;
    // Where the system counts no CPU time, wall time stands for it: in a closed loop in memory the cluster's thread never
    // sleeps.
    let measured_ns = block.cpu_ns_per_commit().unwrap_or_else(|| 1e9 / block.throughput_per_s());
    let delivered = |seen: &Observation| seen.replicas.iter().map(|replica| replica.delivered).sum::<u64>();
    let cell = FittedCell { measured_ns, ..cell };
    let commits = shape.commands * design.rounds as u64;
    let deliveries = delivered(&after) - delivered(&before);
    Ok(cell.with_work(&(after.total() - before.total()), deliveries, commits))
}

/// How much longer a protocol's work takes now than its costs say: other programs slow cores that they share, to half
/// their speed and for minutes. The median over a few of the calibration's closed loops.
pub fn slowness(registration: &Registration, costs: &ProtocolCosts, folder: &Path) -> Result<f64, RunError> {
    let Some(first) = costs.cells.first() else { return Ok(1.0) };
    let scenario =
        Scenario { replicas: first.replicas, payload_bytes: first.payload_bytes, ..closed_scenario() };
    let pair = registration.pair(&scenario, Default::default());
    let closed = launch_serving(&pair, &scenario, folder)?;
    let cluster = |cell: &&FittedCell| {
        (cell.replicas, cell.payload_bytes) == (first.replicas, first.payload_bytes)
            && SPEED_CLIENTS.contains(&cell.clients)
    };
    let design = Design { rounds: 3, round_s: 0.03, ..Design::default() };
    let mut ratios = Vec::new();
    for then in costs.cells.iter().filter(cluster) {
        let cell = FittedCell { clients: then.clients, ..FittedCell::default() };
        if ratios.is_empty() {
            // The first time fills caches, as the loops before it did in the calibration.
            measure_cell(&closed, cell.clone(), &design)?;
        }
        ratios.push(measure_cell(&closed, cell, &design)?.measured_ns / then.fitted_ns);
    }
    Ok(median(&mut ratios).unwrap_or(1.0))
}

/// How much longer a request takes that finds the cluster asleep than its work does in virtual time: the
/// smallest cluster of the protocol under a sparse load, where there is least of anything else. In it are
/// the kernel's wake-up, and caches that went cold meanwhile.
fn measure_resume(
    registration: &Registration,
    costs: &WorkCosts,
    rounds: usize,
    folder: &Path,
) -> Result<f64, RunError> {
    let (replicas, _) = registration.protocol.descriptor().cluster_sizes;
    let scenario = Scenario { replicas, ..closed_scenario() };
    let pair = registration.pair(&scenario, Default::default());
    let mut medians = Vec::with_capacity(rounds);
    for _ in 0..rounds {
        let result = measure_open(&pair, SPARSE_PER_S, SPARSE_FOR / 5, SPARSE_FOR, folder)?;
        medians.extend(result.metric("service_ns_p50").map(|metric| metric.value));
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
    let awake_ns = 1e9 / cluster.closed(1, AWAKE_COMMITS)?.throughput_per_s();
    Ok((slept_ns - awake_ns).max(0.0))
}

/// Times the primitives that a protocol computes with; those that it has none of cost nothing.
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

/// Nanoseconds that one of `run(n)`'s n repetitions takes: of the fastest batch, because whatever disturbs
/// a computation makes it slower. CPU time, as that of commits, where the system reports it.
pub fn measure_primitive(run: fn(u64)) -> f64 {
    let time = |repetitions| {
        let (started, spent) = (Instant::now(), CpuTimes::now());
        run(repetitions);
        let spent = CpuTimes::now().zip(spent).map(|(now, before)| (now - before).thread_ns);
        spent.map_or_else(|| started.elapsed(), Duration::from_nanos)
    };
    let mut repetitions = 1;
    while time(repetitions) < BATCH && repetitions < 1 << 40 {
        repetitions *= 2;
    }
    let fastest = (0..BATCHES).map(|_| time(repetitions)).min().unwrap_or_default();
    fastest.as_nanos() as f64 / repetitions as f64
}

/// Whether an error only says that there is no virtual time for a protocol.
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
        let (once, often) = (measure_primitive(hash), measure_primitive(|count| hash(count * 10)));
        assert!(once > 0.0 && often > 3.0 * once, "{once} {often}");
    }
}
