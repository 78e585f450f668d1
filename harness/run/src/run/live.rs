//! Runs a load on one cluster while the caller changes a tunable between intervals.
//!
//! Each interval's requests end before the next interval begins, so a value is judged by exactly the requests that were
//! sent under it.

use std::path::Path;
use std::time::Duration;

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::Safety;
use consensus_bench_data::scenario::{Phase, PhaseKind, Ramp};
use consensus_bench_load::interrupt;
use consensus_bench_load::load::PhaseRecord;
use consensus_bench_stats::nearest_rank;
use protocol_core::{Counters, Floors, SimulationSpec};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::core_use::CoreUse;
use super::open::{OpenLoad, check_tracker};
use super::{RunError, Stage, VirtualCluster, VirtualOpenLoop};
use crate::job::Job;
use crate::measure::phase_metrics;

/// A run is disturbed if the generator's p99 of lateness exceeds this time in more than a tenth of its intervals.
const MAX_LATENESS_NS: u64 = 1_000_000;

/// A load, and the tunable that is changed during it.
#[derive(Clone, Debug, PartialEq)]
pub struct LivePlan {
    /// The name of the tunable.
    pub tunable: &'static str,
    /// The tunable's value in the first interval.
    pub start: f64,
    /// The requests per second of each interval.
    pub rates_per_s: Vec<f64>,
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

/// An interval with its load, and what the cluster spent in it.
#[derive(Clone, Copy, Debug)]
pub struct LiveStep {
    /// The measurements.
    pub interval: LiveInterval,
    /// The offered requests per second.
    pub rate_per_s: f64,
    /// The number of commits for which the cluster worked.
    pub commits: f64,
    /// The counts of all replicas.
    pub spent: Counters,
}

/// The intervals of a run.
#[derive(Clone, Debug)]
pub struct LiveRecord {
    /// The intervals, in order. An interrupted run has fewer than its plan.
    pub steps: Vec<LiveStep>,
    /// The reason why the response times are unreliable, if there is one.
    pub disturbed: Option<String>,
}

/// Runs the load in real time. `adapt` chooses the tunable's next value after each interval.
pub fn live_real(
    job: &Job,
    plan: &LivePlan,
    folder: &Path,
    mut adapt: impl FnMut(&LiveStep) -> f64 + Send + 'static,
) -> Result<LiveRecord, RunError> {
    let stage = Stage::start(job, &job.plan, folder)?;
    let open = OpenLoad::of(job)?;
    let LivePlan { tunable, start, rates_per_s, interval_s } = plan.clone();
    let running = stage.start_load(move |cluster| {
        cluster.set_live(tunable, start)?;
        let clients = open.start(cluster)?;
        let core_use = CoreUse::of(&**cluster);
        let mut late = 0;
        let mut value = start;
        let mut steps = Vec::with_capacity(rates_per_s.len());
        for (index, &rate_per_s) in rates_per_s.iter().enumerate().take_while(|_| !interrupt::requested()) {
            // A ramp without an increment makes the phase a single interval.
            let ramp = Some(Ramp { increment_per_s: 0.0, interval_s });
            let phase =
                Phase { kind: PhaseKind::Steady, duration_s: interval_s, requests: None, rate_per_s, ramp };
            let before = cluster.observe().total();
            let mut record = clients.run(index as u64, &phase);
            record.tail = Some(clients.wait_for_tail());
            late += usize::from(record.lateness.value_at_quantile(0.99) > MAX_LATENESS_NS);
            let interval = interval_of(&record, index as f64 * interval_s, value);
            let spent = cluster.observe().total() - before;
            let step = LiveStep { interval, rate_per_s, commits: commits_of(&record), spent };
            value = adapt(&step);
            cluster.set_live(tunable, value)?;
            steps.push(step);
        }
        let of_generator =
            || format!("the generator sent requests over 1 ms late in {late} of {} intervals", steps.len());
        let disturbed = CoreUse::disturbance(&[CoreUse::of(&**cluster).share_waited_since(&core_use)])
            .or_else(|| (late * 10 > steps.len()).then(of_generator));
        Ok((clients.finish(), LiveRecord { steps, disturbed }))
    })?;
    // An interval lasts until its last request has ended.
    let longest = Duration::from_secs_f64(2.0 * plan.interval_s) + job.plan.timeout();
    let limit = longest.mul_f64(plan.rates_per_s.len() as f64 + 2.0) + job.limits.start + job.limits.grace;
    let (tracker, record) = running.wait(limit).map_err(|error| stage.cause_of(error))?;
    record_if_safe(check_tracker(&stage, &tracker)?, record)
}

fn interval_of(record: &PhaseRecord, from_s: f64, value: f64) -> LiveInterval {
    let metrics = phase_metrics(record, Floors::without_cryptography(0.0, 0.0), 1);
    let metric =
        |key: &Key| metrics.iter().find(|metric| metric.key == key).map_or(f64::NAN, |metric| metric.value);
    LiveInterval {
        from_s,
        value,
        throughput_per_s: metric(metric::THROUGHPUT_PER_S),
        response_ns_p50: metric(metric::RESPONSE_NS_P50),
        response_ns_p99: metric(metric::RESPONSE_NS_P99),
    }
}

fn commits_of(record: &PhaseRecord) -> f64 {
    let recorders = record.intervals.iter().map(|interval| &interval.recorder).chain(&record.tail);
    recorders.map(|recorder| recorder.succeeded).sum::<u64>() as f64
}

/// Runs the load in virtual time. `adapt` chooses the tunable's next value after each interval.
pub fn live_virtual(
    job: &Job,
    spec: &SimulationSpec,
    plan: &LivePlan,
    mut adapt: impl FnMut(&LiveStep) -> f64,
) -> Result<LiveRecord, RunError> {
    let mut cluster = VirtualCluster::start(&*job.protocol, spec, job.plan.payload_bytes)?;
    let mut value = plan.start;
    let mut steps = Vec::with_capacity(plan.rates_per_s.len());
    for (index, &rate_per_s) in plan.rates_per_s.iter().enumerate().take_while(|_| !interrupt::requested()) {
        cluster.set_live(plan.tunable, value)?;
        let before = cluster.observe().total();
        let record = cluster.open(&VirtualOpenLoop {
            arrivals: job.plan.arrivals,
            rate_per_s,
            duration_s: plan.interval_s,
            timeout: job.plan.timeout(),
            seed: job.plan.seed.wrapping_add(index as u64),
            lateness: None,
        });
        let at = |quantile| nearest_rank(&record.response_ns, quantile).map_or(f64::NAN, |ns| ns as f64);
        let interval = LiveInterval {
            from_s: index as f64 * plan.interval_s,
            value,
            throughput_per_s: record.throughput_per_s(),
            response_ns_p50: at(0.5),
            response_ns_p99: at(0.99),
        };
        let commits =
            record.response_ns.partition_point(|ns| u128::from(*ns) < job.plan.timeout().as_nanos()) as f64;
        let step = LiveStep { interval, rate_per_s, commits, spent: cluster.observe().total() - before };
        value = adapt(&step);
        steps.push(step);
    }
    record_if_safe(cluster.check_unless_behind()?, LiveRecord { steps, disturbed: None })
}

fn record_if_safe(safety: Safety, record: LiveRecord) -> Result<LiveRecord, RunError> {
    if safety.violations.is_empty() {
        return Ok(record);
    }
    Err(RunError::Unsafe(safety.violations.join("; ")))
}
