//! Measures a block in real time: a fresh cluster under a closed or an open loop, for about the requested length.

use std::path::Path;
use std::time::Duration;

use consensus_bench_compare::timings::{WARM_UP_SHARE, open_loop};
use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::Metric;
use consensus_bench_load::ledger::Times;
use consensus_bench_run::block::{BlockShape, launch_serving, measure_closed, require_safe, size_rounds};
use consensus_bench_run::job::Job;
use consensus_bench_run::measure::disturbances;
use consensus_bench_run::runner::RunError;

use super::Sample;

/// The commands per client in the pilot round that estimates the cluster's speed.
const PILOT_COMMANDS_PER_CLIENT: u64 = 4;
/// The minimum number of commands per client in a block. With fewer, some clients would be idle.
const MIN_COMMANDS_PER_CLIENT: u64 = 8;
/// The multiple of its length after which a block counts as hung.
const BLOCK_TIMEOUT_FACTOR: u32 = 20;

/// Measures a block of a closed loop.
pub(super) fn sample_closed_loop(
    job: &Job,
    clients: usize,
    length: Duration,
    folder: &Path,
) -> Result<Sample, RunError> {
    let closed = launch_serving(job, &job.scenario, folder)?;
    let limit = length * BLOCK_TIMEOUT_FACTOR + job.limits.grace;
    let pilot =
        BlockShape { limit, ..BlockShape::round(clients, clients as u64 * PILOT_COMMANDS_PER_CLIENT) };
    let warm_up = size_rounds(&closed, pilot, length.mul_f64(WARM_UP_SHARE), MIN_COMMANDS_PER_CLIENT)?;
    let shape = size_rounds(&closed, warm_up, length, MIN_COMMANDS_PER_CLIENT)?;
    let measured = measure_closed(&closed, shape)?;
    require_safe(&closed.check()?)?;

    let requests = &measured.block.requests;
    let run_delay =
        measured.run_delay_share().map(|ratio| Metric::measured(metric::RUN_DELAY_RATIO, ratio, None, 1));
    Ok(Sample {
        throughput_per_s: measured.block.throughput_per_s(),
        response_ns_p50: requests.response.quantile(0.5),
        response_ns_p99: requests.response.quantile(0.99),
        cpu_ns_per_commit: measured.cpu_ns_per_commit,
        success: requests.counts.success(),
        disturbed: disturbances(run_delay.as_slice()),
    })
}

/// Measures a block of an open loop.
pub(super) fn sample_open_loop(
    job: &Job,
    rate_per_s: f64,
    length: Duration,
    folder: &Path,
) -> Result<Sample, RunError> {
    let result = open_loop(job, rate_per_s, length, folder)?;
    let metric = |key: &Key| result.metric(key).map(|metric| metric.value);
    Ok(Sample {
        throughput_per_s: metric(metric::THROUGHPUT_PER_S).unwrap_or(f64::NAN),
        response_ns_p50: metric(metric::RESPONSE_NS_P50).unwrap_or(f64::NAN),
        response_ns_p99: metric(metric::RESPONSE_NS_P99).unwrap_or(f64::NAN),
        cpu_ns_per_commit: metric(metric::CPU_NS_PER_COMMIT),
        success: metric(metric::SUCCESS_RATIO).unwrap_or(0.0),
        disturbed: result.disturbed,
    })
}
