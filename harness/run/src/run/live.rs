//! Runs a constant load on one cluster while the caller changes a tunable between intervals.

use std::path::Path;
use std::time::Duration;

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::Safety;
use consensus_bench_data::scenario::{Phase, PhaseKind, Ramp};
use consensus_bench_load::interrupt;
use consensus_bench_stats::nearest_rank;
use protocol_core::{Floors, SimulationSpec};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::open::{OpenLoad, check_tracker};
use super::{RunError, Stage, VirtualCluster, VirtualOpenLoop};
use crate::job::Job;
use crate::measure::phase_metrics;

/// A load, and the tunable that is changed during it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct LiveLoad {
    /// The name of the tunable.
    pub tunable: &'static str,
    /// The tunable's value in the first interval.
    pub start: f64,
    /// The rate in requests per second.
    pub rate_per_s: f64,
    /// The number of intervals.
    pub intervals: usize,
    /// The length of an interval in seconds.
    pub interval_s: f64,
}

/// The measurements of one interval, with the tunable's value during it.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct LiveInterval {
    /// The start, in seconds since the first interval began.
    pub from_s: f64,
    /// Value of the tunable.
    pub value: f64,
    /// Commits per second.
    pub throughput_per_s: f64,
    /// The median response time in nanoseconds; NaN if no request ended.
    pub response_ns_p50: f64,
    /// 99th percentile of the response time. A failed request counts as the timeout.
    pub response_ns_p99: f64,
}

impl LiveInterval {
    /// Returns whether the 99th percentile is below `below_ns`. It is `false` if no request ended.
    pub fn holds(&self, below_ns: f64) -> bool {
        self.response_ns_p99 < below_ns
    }
}

/// A callback that chooses the tunable's next value after an interval.
pub type Adapt = dyn FnMut(&LiveInterval) -> f64 + Send;

/// Runs the load in real time.
pub fn live_real(
    job: &Job,
    load: &LiveLoad,
    folder: &Path,
    mut adapt: Box<Adapt>,
) -> Result<Vec<LiveInterval>, RunError> {
    let stage = Stage::start(job, &job.plan, folder)?;
    let open = OpenLoad::of(job)?;
    let plan = *load;
    let running = stage.start_load(move |cluster| {
        cluster.set_live(plan.tunable, plan.start)?;
        let clients = open.start(cluster)?;
        let mut value = plan.start;
        let mut intervals = Vec::with_capacity(plan.intervals);
        for index in 0..plan.intervals {
            if interrupt::requested() {
                break;
            }
            // A ramp without an increment makes the phase a single interval.
            let whole = Some(Ramp { increment_per_s: 0.0, interval_s: plan.interval_s });
            let phase = Phase {
                kind: PhaseKind::Steady,
                duration_s: plan.interval_s,
                requests: None,
                rate_per_s: plan.rate_per_s,
                ramp: whole,
            };
            let record = clients.run(index as u64, &phase);
            let metrics = phase_metrics(&record, Floors::without_cryptography(0.0, 0.0), 1);
            let metric = |key: &Key| {
                metrics.iter().find(|metric| metric.key == key).map_or(f64::NAN, |metric| metric.value)
            };
            let interval = LiveInterval {
                from_s: index as f64 * plan.interval_s,
                value,
                throughput_per_s: metric(metric::THROUGHPUT_PER_S),
                response_ns_p50: metric(metric::RESPONSE_NS_P50),
                response_ns_p99: metric(metric::RESPONSE_NS_P99),
            };
            value = adapt(&interval);
            cluster.set_live(plan.tunable, value)?;
            intervals.push(interval);
        }
        Ok((clients.finish(), intervals))
    })?;
    let lasts = Duration::from_secs_f64(2.0 * load.interval_s * load.intervals as f64);
    let limit = lasts + job.plan.timeout() * 2 + job.limits.start + job.limits.grace;
    let (tracker, intervals) = running.wait(limit).map_err(|error| stage.cause_of(error))?;
    intervals_if_safe(check_tracker(&stage, &tracker)?, intervals)
}

/// Runs the load in virtual time, where each interval's requests end before the next interval begins.
pub fn live_virtual(
    job: &Job,
    spec: &SimulationSpec,
    load: &LiveLoad,
    adapt: &mut dyn FnMut(&LiveInterval) -> f64,
) -> Result<Vec<LiveInterval>, RunError> {
    let mut cluster = VirtualCluster::start(&*job.protocol, spec, job.plan.payload_bytes)?;
    let mut value = load.start;
    let mut intervals = Vec::with_capacity(load.intervals);
    for index in 0..load.intervals {
        cluster.set_live(load.tunable, value)?;
        let record = cluster.open(&VirtualOpenLoop {
            arrivals: job.plan.arrivals,
            rate_per_s: load.rate_per_s,
            duration_s: load.interval_s,
            timeout: job.plan.timeout(),
            seed: job.plan.seed.wrapping_add(index as u64),
            lateness: None,
        });
        let at = |quantile| nearest_rank(&record.response_ns, quantile).map_or(f64::NAN, |ns| ns as f64);
        let interval = LiveInterval {
            from_s: index as f64 * load.interval_s,
            value,
            throughput_per_s: record.throughput_per_s(),
            response_ns_p50: at(0.5),
            response_ns_p99: at(0.99),
        };
        value = adapt(&interval);
        intervals.push(interval);
    }
    intervals_if_safe(cluster.check_unless_behind()?, intervals)
}

fn intervals_if_safe(safety: Safety, intervals: Vec<LiveInterval>) -> Result<Vec<LiveInterval>, RunError> {
    if safety.violations.is_empty() {
        return Ok(intervals);
    }
    Err(RunError::Unsafe(safety.violations.join("; ")))
}
