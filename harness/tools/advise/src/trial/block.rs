//! Measures a block in real time: a fresh cluster under a closed or an open loop, for about the requested length.

use std::path::Path;
use std::time::Duration;

use consensus_bench_data::results::{Better, Class, Metric};
use consensus_bench_paired::{WARM_UP_SHARE, open_loop};
use consensus_bench_run::block::{BlockShape, launch_serving, measure_closed, require_safe};
use consensus_bench_run::job::Job;
use consensus_bench_run::measure::disturbances;
use consensus_bench_run::run::RunError;
use consensus_bench_stats::nearest_rank;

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
    let closed = launch_serving(job, &job.plan, folder)?;
    let limit = length * BLOCK_TIMEOUT_FACTOR + job.limits.grace;
    let pilot =
        BlockShape { limit, ..BlockShape::round(clients, clients as u64 * PILOT_COMMANDS_PER_CLIENT) };
    let warm_up = pilot.sized_to(&closed, length.mul_f64(WARM_UP_SHARE), MIN_COMMANDS_PER_CLIENT)?;
    let shape = warm_up.sized_to(&closed, length, MIN_COMMANDS_PER_CLIENT)?;
    let block = measure_closed(&closed, BlockShape { with_latencies: true, ..shape })?;
    require_safe(&closed.check()?)?;
    let at = |quantile| nearest_rank(&block.latencies_ns, quantile).map_or(f64::NAN, |ns| ns as f64);
    Ok(Sample {
        throughput_per_s: block.throughput_per_s(),
        response_ns_p50: at(0.5),
        response_ns_p99: at(0.99),
        cpu_ns_per_commit: block.cpu_ns_per_commit(),
        // A closed loop ends only when every command was acknowledged.
        success: 1.0,
        disturbed: disturbances(&block.run_delay.map(run_delay_metric).into_iter().collect::<Vec<_>>()),
    })
}

fn run_delay_metric(ratio: f64) -> Metric {
    Metric {
        name: "run_delay_ratio".into(),
        value: ratio,
        lower: None,
        upper: None,
        unit: "1".into(),
        better: Better::Neither,
        class: Class::Wall,
        n: 1,
    }
}

/// Measures a block of an open loop.
pub(super) fn sample_open_loop(
    job: &Job,
    rate_per_s: f64,
    length: Duration,
    folder: &Path,
) -> Result<Sample, RunError> {
    let result = open_loop(job, rate_per_s, length, folder)?;
    let metric = |name: &str| result.metric(name).map(|metric| metric.value);
    Ok(Sample {
        throughput_per_s: metric("throughput_per_s").unwrap_or(f64::NAN),
        response_ns_p50: metric("response_ns_p50").unwrap_or(f64::NAN),
        response_ns_p99: metric("response_ns_p99").unwrap_or(f64::NAN),
        cpu_ns_per_commit: metric("cpu_ns_per_commit"),
        success: metric("success_ratio").unwrap_or(0.0),
        disturbed: result.disturbed,
    })
}
