//! One block of a load in real time.

use std::path::Path;
use std::time::Duration;

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::scenario::{
    Clock, Event, EventKind, EventLoad, FaultKind, FaultTarget, Scenario, StorageConfig, Work,
};
use consensus_bench_data::threshold::RUN_DELAY_AT_MOST;
use consensus_bench_load::load_kind::LoadKind;
use consensus_bench_load::progress::Progress;
use consensus_bench_run::block::{
    BlockShape, launch_serving, measure_closed, measure_open, require_safe, size_rounds,
};
use consensus_bench_run::place::is_server;
use consensus_bench_run::runner::{RunError, complete};
use consensus_bench_run::settle::job_of;
use consensus_bench_run::suite::Registration;
use consensus_bench_stats::Spread;

use super::{ComparedQuantity, ValidationEffort, ValidationLoad};
use crate::calibration::{Calibration, measure_rare_flushes, slowness};

const WARM_UP: Duration = Duration::from_millis(300);
/// The size of the probe that estimates a closed loop's speed: commands per client, and a minimum in total.
const PROBE_COMMANDS_PER_CLIENT: u64 = 8;
const MIN_PROBE_COMMANDS: u64 = 200;
/// The number of rounds of flushes that are timed before and after a block with logs.
const FLUSH_ROUNDS: usize = 30;
/// The number of crashes per block, and the time for which the leader stays down, which is longer than its replacement
/// takes.
const CRASHES: usize = 2;
const LIBRARY_DOWNTIME_S: f64 = 0.9;
const SERVER_DOWNTIME_S: f64 = 3.0;

/// The results of one block.
#[derive(Clone, Debug)]
pub(super) struct Block {
    pub(super) values: Vec<(ComparedQuantity, f64)>,
    /// Whether the machine disturbed the block.
    pub(super) disturbed: bool,
    /// The flush times just before and after the block. It is empty without logs.
    pub(super) flushes: Vec<Spread>,
    /// The factor by which work was slower than in the calibration, just before the block.
    pub(super) slowness: f64,
}

/// Runs a block. `core` is the library that stands in for a server in virtual time.
pub(super) fn run(
    registration: &Registration,
    core: Option<&Registration>,
    load: &ValidationLoad,
    calibration: &Calibration,
    effort: ValidationEffort,
    number: usize,
    folder: &Path,
) -> Result<Block, RunError> {
    // Each block gets its own seed, so that blocks do not repeat the same arrivals.
    let scenario = Scenario { seed: number as u64 + 1, ..load.scenario(registration) };
    let resume_ns = calibration.machine_times.resume.median();
    let has_logs = scenario.storage == StorageConfig::Wal;
    let flushes = || measure_rare_flushes(folder, FLUSH_ROUNDS, resume_ns, load.pause());
    let before = has_logs.then(flushes).transpose()?;
    let simulated = core.unwrap_or(registration);
    let slowness = slowness(simulated, calibration.of(&simulated.name)?, folder)?;
    let (values, disturbed) = match load.loop_kind() {
        LoadKind::Open { rate_per_s } if load.has_crash() => {
            crash_block(registration, scenario, rate_per_s, folder)
        }
        LoadKind::Open { rate_per_s } => open_block(registration, &scenario, rate_per_s, effort, folder),
        LoadKind::Closed { clients } => closed_block(registration, &scenario, clients, effort, folder),
    }?;
    let after = has_logs.then(flushes).transpose()?;
    Ok(Block { values, disturbed, flushes: before.into_iter().chain(after).collect(), slowness })
}

/// A block's values, and whether the machine disturbed it.
type BlockValues = (Vec<(ComparedQuantity, f64)>, bool);

fn crash_block(
    registration: &Registration,
    mut scenario: Scenario,
    rate_per_s: f64,
    folder: &Path,
) -> Result<BlockValues, RunError> {
    let lasts_s = if is_server(&*registration.protocol) { SERVER_DOWNTIME_S } else { LIBRARY_DOWNTIME_S };
    scenario.work = leader_crash_work(rate_per_s, lasts_s);
    let result = complete(
        job_of(registration, &scenario, Default::default()).run_sleeping(folder, &Progress::default()),
    )?;
    let cycles = result.faults.iter().flat_map(|fault| &fault.cycles);
    let times: Vec<u64> = cycles.filter_map(|cycle| cycle.first_commit_ns).collect();
    let mean = times.iter().sum::<u64>() as f64 / times.len() as f64;
    let values = if times.is_empty() { Vec::new() } else { vec![(ComparedQuantity::Recovery, mean)] };
    Ok((values, !result.disturbed.is_empty()))
}

fn open_block(
    registration: &Registration,
    scenario: &Scenario,
    rate_per_s: f64,
    effort: ValidationEffort,
    folder: &Path,
) -> Result<BlockValues, RunError> {
    let job = job_of(registration, scenario, Default::default());
    let result = measure_open(&job, rate_per_s, WARM_UP, Duration::from_secs_f64(effort.block_s), folder)?;
    let value = |key: &Key| result.metric(key).map(|metric| metric.value);
    let named =
        [(ComparedQuantity::P50, metric::RESPONSE_NS_P50), (ComparedQuantity::P99, metric::RESPONSE_NS_P99)];
    let values = named.into_iter().filter_map(|(quantity, name)| Some((quantity, value(name)?)));
    Ok((values.collect(), !result.disturbed.is_empty()))
}

fn closed_block(
    registration: &Registration,
    scenario: &Scenario,
    clients: usize,
    effort: ValidationEffort,
    folder: &Path,
) -> Result<BlockValues, RunError> {
    let job = job_of(registration, scenario, Default::default());
    let closed = launch_serving(&job, scenario, folder)?;
    let probe =
        BlockShape::round(clients, (clients as u64 * PROBE_COMMANDS_PER_CLIENT).max(MIN_PROBE_COMMANDS));
    let shape = size_rounds(&closed, probe, Duration::from_secs_f64(effort.block_s), 2)?;
    let measured = measure_closed(&closed, shape)?;
    require_safe(&closed.check()?)?;

    let mut values = vec![(ComparedQuantity::Throughput, measured.block.throughput_per_s())];
    values.extend(measured.cpu_ns_per_commit.map(|ns| (ComparedQuantity::PerCpuSecond, 1e9 / ns)));
    Ok((values, measured.run_delay_share().is_some_and(|share| share > RUN_DELAY_AT_MOST)))
}

fn leader_crash_work(rate_per_s: f64, for_s: f64) -> Work {
    let load =
        EventLoad { clock: Clock::Real, rate_per_s, before_s: 0.3, for_s, after_s: 0.3, repeats: CRASHES };
    Work::apart(load, [Event::new(EventKind::Fault(FaultKind::Crash), Some(FaultTarget::Leader))])
}
