//! One block of a load in real time.

use std::path::Path;
use std::time::{Duration, Instant};

use consensus_bench_data::machine::CpuTimes;
use consensus_bench_data::machine::run_delay_ns;
use consensus_bench_data::results::ScenarioResult;
use consensus_bench_data::scenario::{
    FaultConfig, FaultKind, FaultPlan, FaultTarget, Measure, Phase, PhaseKind, Scenario, StorageConfig,
};
use consensus_bench_data::threshold::RUN_DELAY_AT_MOST;
use consensus_bench_load::progress::Progress;
use consensus_bench_run::place::is_server;
use consensus_bench_run::run::{ClosedStage, RunError, complete};
use consensus_bench_run::suite::Registration;
use consensus_bench_stats::Spread;

use super::{Effort, Load, LoadKind, Quantity};
use crate::calibration::{Calibration, measure_rare_flushes, slowness};

const ROUND_LIMIT: Duration = Duration::from_secs(60);
const WARM_UP_S: f64 = 0.3;
/// Commands that show how fast a closed loop is, per client and at least.
const PROBE_PER_CLIENT: u64 = 8;
const PROBE_AT_LEAST: u64 = 200;
/// Rounds of flushes before a block that has logs.
const FLUSHES: usize = 30;
/// Crashes of one block, and how long the leader is down: longer than it takes to replace it.
const CRASHES: usize = 2;
const OUTAGE_S: f64 = 0.9;
const OUTAGE_OF_SERVERS_S: f64 = 3.0;

/// What one block gave.
#[derive(Clone, Debug)]
pub(super) struct Block {
    pub(super) values: Vec<(Quantity, f64)>,
    /// Whether the machine disturbed it.
    pub(super) disturbed: bool,
    /// How long flushes took just before and after; none without logs.
    pub(super) flushes: Vec<Spread>,
    /// How much longer than in the calibration work took just before.
    pub(super) slowness: f64,
}

/// Runs a block. `core` is the library that virtual time has instead of a server.
pub(super) fn run(
    registration: &Registration,
    core: Option<&Registration>,
    load: &Load,
    calibration: &Calibration,
    (effort, number): (Effort, usize),
    folder: &Path,
) -> Result<Block, RunError> {
    // Blocks must not repeat each other's arrivals.
    let scenario = Scenario { seed: number as u64 + 1, ..load.scenario(registration) };
    let resume_ns = calibration.machine_times.resume.median();
    let has_logs = scenario.storage == StorageConfig::Wal;
    let flushes = || measure_rare_flushes(folder, FLUSHES, resume_ns, load.pause());
    let before = has_logs.then(flushes).transpose()?;
    let simulated = core.unwrap_or(registration);
    let slowness = slowness(simulated, calibration.of(&simulated.name)?, folder)?;
    let (values, disturbed) = match load.kind {
        LoadKind::Open(rate_per_s) => open_block(registration, scenario, rate_per_s, effort, folder),
        LoadKind::Closed(clients) => closed_block(registration, &scenario, clients, effort, folder),
        LoadKind::LeaderCrash(rate_per_s) => crash_block(registration, scenario, rate_per_s, folder),
    }?;
    let after = has_logs.then(flushes).transpose()?;
    Ok(Block { values, disturbed, flushes: before.into_iter().chain(after).collect(), slowness })
}

/// What a block gave, and whether the machine disturbed it.
type Measured = (Vec<(Quantity, f64)>, bool);

fn measured(
    registration: &Registration,
    scenario: &Scenario,
    folder: &Path,
) -> Result<ScenarioResult, RunError> {
    complete(registration.pair(scenario, Default::default()).run(folder, &Progress::default()))
}

fn crash_block(
    registration: &Registration,
    scenario: Scenario,
    rate_per_s: f64,
    folder: &Path,
) -> Result<Measured, RunError> {
    let lasts_s = if is_server(&*registration.protocol) { OUTAGE_OF_SERVERS_S } else { OUTAGE_S };
    let scenario = Scenario { measure: crash_plan(rate_per_s, lasts_s), ..scenario };
    let result = measured(registration, &scenario, folder)?;
    let cycles = result.faults.iter().flat_map(|fault| &fault.cycles);
    let times: Vec<u64> = cycles.filter_map(|cycle| cycle.first_commit_ns).collect();
    let mean = times.iter().sum::<u64>() as f64 / times.len() as f64;
    let values = if times.is_empty() { Vec::new() } else { vec![(Quantity::Recovery, mean)] };
    Ok((values, !result.disturbed.is_empty()))
}

fn open_block(
    registration: &Registration,
    scenario: Scenario,
    rate_per_s: f64,
    effort: Effort,
    folder: &Path,
) -> Result<Measured, RunError> {
    let phase = |kind, duration_s| Phase { kind, duration_s, requests: None, rate_per_s, ramp: None };
    let phases = vec![phase(PhaseKind::WarmUp, WARM_UP_S), phase(PhaseKind::Steady, effort.block_s)];
    let result = measured(registration, &Scenario { phases, ..scenario }, folder)?;
    let value = |name: &str| result.metric(name).map(|metric| metric.value);
    let named = [(Quantity::P50, "response_ns_p50"), (Quantity::P99, "response_ns_p99")];
    let values = named.into_iter().filter_map(|(quantity, name)| Some((quantity, value(name)?)));
    Ok((values.collect(), !result.disturbed.is_empty()))
}

fn closed_block(
    registration: &Registration,
    scenario: &Scenario,
    clients: usize,
    effort: Effort,
    folder: &Path,
) -> Result<Measured, RunError> {
    let pair = registration.pair(scenario, Default::default());
    let closed = ClosedStage::launch(&pair, scenario, folder)?;
    closed.round(1, 1, pair.limits.start)?;
    let probe = (clients as u64 * PROBE_PER_CLIENT).max(PROBE_AT_LEAST);
    let took = closed.round(clients, probe, ROUND_LIMIT)?.as_secs_f64();
    let commands = ((probe as f64 * effort.block_s / took) as u64).max(2 * clients as u64);
    let (started, waited, cpu) = (Instant::now(), run_delay_ns(), CpuTimes::now());
    let took = closed.round(clients, commands, ROUND_LIMIT)?;
    let cpu = CpuTimes::now().zip(cpu).map(|(now, before)| now - before);
    let elapsed = started.elapsed().as_nanos() as f64;
    let waited = run_delay_ns().zip(waited).map(|(after, before)| after.saturating_sub(before));
    let safety = closed.check()?;
    if !safety.violations.is_empty() {
        return Err(RunError::Unsafe(safety.violations.join("; ")));
    }
    let mut values = vec![(Quantity::Throughput, commands as f64 / took.as_secs_f64())];
    // The calling thread only waits.
    let spent_ns = cpu.map(|cpu| cpu.others_ns() as f64);
    values.extend(spent_ns.map(|spent_ns| (Quantity::PerCpuSecond, commands as f64 * 1e9 / spent_ns)));
    Ok((values, waited.is_some_and(|waited| waited as f64 / elapsed > RUN_DELAY_AT_MOST)))
}

fn crash_plan(rate_per_s: f64, for_s: f64) -> Measure {
    Measure::FaultTolerance(FaultPlan {
        rate_per_s,
        before_s: 0.3,
        for_s,
        after_s: 0.3,
        cycles: CRASHES,
        faults: vec![FaultConfig {
            kind: FaultKind::Crash,
            target: FaultTarget::Leader,
            for_s: None,
            replicas: None,
            cycles: None,
            loss: 0.0,
            extra_delay_ms: 0.0,
        }],
    })
}
