//! Runs a load on one cluster while the caller changes a tunable between intervals.
//!
//! The schedule and its backlog go on across intervals, as they do in any other load. The caller must therefore decide
//! before an interval's last requests have ended, and sees them with the time that they have waited so far. The record
//! of the run has their full times.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use consensus_bench_data::results::Safety;
use consensus_bench_data::scenario::{Phase, PhaseKind, Ramp};
use consensus_bench_load::generator::{Control, RequestTracker, SentInterval, run_phase};
use consensus_bench_load::interrupt;
use consensus_bench_load::ledger::{MIN_SUCCESS_FOR_P99, Summary, WindowId};
use protocol_core::{Cluster, Counters, SimulationSpec};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::core_use::CoreUse;
use crate::job::Job;
use crate::measure::Latencies;
use crate::real_time::open::{OpenClients, OpenLoad, check_tracker};
use crate::runner::RunError;
use crate::{Stage, VirtualCluster, VirtualOpenLoop};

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
    /// The median response time in nanoseconds; NaN if no request was due.
    pub response_ns_p50: f64,
    /// 99th percentile of the response time. A failed request counts as the timeout.
    pub response_ns_p99: f64,
    /// The share of the requests that were answered; NaN if none was due.
    pub success: f64,
}

impl LiveInterval {
    /// Returns whether the 99th percentile is known to be below `below_ns`. It is `false` if no request was due.
    pub fn holds(&self, below_ns: f64) -> bool {
        self.response_ns_p99 < below_ns && self.success >= MIN_SUCCESS_FOR_P99
    }

    fn new(from_s: f64, value: f64, Summary { success, rate_per_s, p50_ns, p99_ns }: Summary) -> Self {
        LiveInterval {
            from_s,
            value,
            throughput_per_s: rate_per_s,
            response_ns_p50: p50_ns,
            response_ns_p99: p99_ns,
            success,
        }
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
    /// The time that the oldest open request had waited at the interval's end, in nanoseconds.
    pub backlog_ns: f64,
}

impl LiveStep {
    /// Replaces the numbers so far with those of all the interval's requests.
    fn settle(&mut self, summary: Summary) {
        self.interval = LiveInterval::new(self.interval.from_s, self.interval.value, summary);
    }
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
    adapt: impl FnMut(&LiveStep) -> f64 + Send + 'static,
) -> Result<LiveRecord, RunError> {
    let stage = Stage::start(job, &job.scenario, folder)?;
    let open = OpenLoad::of(job)?;
    // A generator that cannot keep up takes up to twice the planned time.
    let longest = Duration::from_secs_f64(2.0 * plan.interval_s * plan.rates_per_s.len() as f64);
    let limit = longest + job.scenario.timeout() * 2 + job.limits.start + job.limits.grace;
    let plan = plan.clone();
    let running = stage.start_load(move |cluster| {
        cluster.set_live(plan.tunable, plan.start)?;
        let clients = open.start(cluster)?;
        let record = steer(cluster, &clients, &plan, adapt)?;
        Ok((clients.tracker, record))
    })?;
    let (tracker, record) = running.wait(limit).map_err(|error| stage.cause_of(error))?;
    record_if_safe(check_tracker(&stage, &tracker)?, record)
}

/// Sends all intervals as one phase, and waits for its last request.
fn steer(
    cluster: &Arc<dyn Cluster>,
    clients: &OpenClients,
    plan: &LivePlan,
    mut adapt: impl FnMut(&LiveStep) -> f64,
) -> Result<LiveRecord, RunError> {
    let &LivePlan { tunable, interval_s, .. } = plan;
    let tracker = &*clients.tracker;
    let core_use = CoreUse::of(&**cluster);
    let mut steps = RealSteps::default();
    let mut value = plan.start;
    let mut changed = Ok(());
    let mut next_rate = |sent: &SentInterval| {
        value = adapt(steps.add(tracker, sent, steps.all.len() as f64 * interval_s, value)?);
        changed = cluster.set_live(tunable, value);
        steps.settle_ended(tracker);
        plan.rates_per_s.get(steps.all.len()).copied().filter(|_| changed.is_ok())
    };
    if let Some(&rate_per_s) = plan.rates_per_s.first() {
        let duration_s = interval_s * plan.rates_per_s.len() as f64;
        let ramp = Some(Ramp { increment_per_s: 0.0, interval_s });
        let phase = Phase { kind: PhaseKind::Steady, duration_s, requests: None, rate_per_s, ramp };
        run_phase(&clients.pacer, &clients.open_loop(0), &phase, Control::Steered(&mut next_rate));
    }
    changed?;
    if let Some(why) = cluster.refuses() {
        return Err(RunError::Failed(why));
    }
    let waited_share = CoreUse::of(&**cluster).share_waited_since(&core_use);
    tracker.drain(&clients.pacer);
    steps.settle_ended(tracker);
    let RealSteps { all: steps, late, .. } = steps;
    let of_generator =
        || format!("the generator sent requests over 1 ms late in {late} of {} intervals", steps.len());
    let disturbed =
        CoreUse::disturbance(&[waited_share]).or_else(|| (late * 10 > steps.len()).then(of_generator));
    Ok(LiveRecord { steps, disturbed })
}

/// The intervals of a run in real time so far.
#[derive(Default)]
struct RealSteps {
    all: Vec<LiveStep>,
    /// The windows and lengths of the last intervals, from the first that has open requests.
    unsettled: VecDeque<(WindowId, u64)>,
    /// The number of intervals in which the generator was late.
    late: usize,
}

impl RealSteps {
    fn add(
        &mut self,
        tracker: &RequestTracker,
        sent: &SentInterval,
        from_s: f64,
        value: f64,
    ) -> Option<&LiveStep> {
        let so_far = tracker.summary_so_far(sent.window, sent.duration_ns)?;
        self.unsettled.push_back((sent.window, sent.duration_ns));
        self.all.push(LiveStep {
            interval: LiveInterval::new(from_s, value, so_far),
            rate_per_s: sent.offered_per_s,
            commits: (so_far.rate_per_s * sent.duration_ns as f64 / 1e9).round(),
            spent: sent.observed.1.total() - sent.observed.0.total(),
            backlog_ns: tracker.backlog_ns() as f64,
        });
        self.all.last()
    }

    fn settle_ended(&mut self, tracker: &RequestTracker) {
        while let Some(&(window, duration_ns)) = self.unsettled.front()
            && let Some(ended) = tracker.take_if_ended(window)
        {
            let index = self.all.len() - self.unsettled.len();
            self.all[index].settle(ended.requests.summary(duration_ns));
            self.late += usize::from(ended.queue_delay.value_at_quantile(0.99) > MAX_LATENESS_NS);
            self.unsettled.pop_front();
        }
    }
}

/// Runs the load in virtual time. `adapt` chooses the tunable's next value after each interval.
pub fn live_virtual(
    job: &Job,
    spec: &SimulationSpec,
    plan: &LivePlan,
    mut adapt: impl FnMut(&LiveStep) -> f64,
) -> Result<LiveRecord, RunError> {
    let mut cluster = VirtualCluster::start(&*job.protocol, spec, job.scenario.payload_bytes)?;
    let mut generator = cluster.generator(&VirtualOpenLoop {
        arrivals: job.scenario.arrivals,
        rate_per_s: plan.rates_per_s.first().copied().unwrap_or(1.0),
        duration_s: plan.interval_s,
        timeout: job.scenario.timeout(),
        seed: job.scenario.seed,
        lateness: None,
    });
    let duration_ns = generator.duration_ns();
    let mut value = plan.start;
    let mut steps = Vec::with_capacity(plan.rates_per_s.len());
    let mut windows = Vec::with_capacity(plan.rates_per_s.len());
    for (index, &rate_per_s) in plan.rates_per_s.iter().enumerate().take_while(|_| !interrupt::requested()) {
        generator.clients.simulation.set_live(plan.tunable, value)?;
        let before = generator.clients.simulation.observe().total();
        let window = generator.ledger.begin_window(Some(Latencies::default()));
        let end = generator.send(rate_per_s);
        generator.run_until(end);
        let so_far = generator.ledger.so_far(window, end.0).unwrap_or_default();
        let step = LiveStep {
            interval: LiveInterval::new(index as f64 * plan.interval_s, value, so_far.summary(duration_ns)),
            rate_per_s,
            commits: so_far.counts.arrived as f64,
            spent: generator.clients.simulation.observe().total() - before,
            backlog_ns: generator.ledger.backlog_ns(end.0) as f64,
        };
        value = adapt(&step);
        steps.push(step);
        windows.push(window);
    }
    generator.ledger.begin_window(None);
    generator.drain();
    for (step, window) in steps.iter_mut().zip(windows) {
        step.settle(generator.ledger.take(window).requests.summary(duration_ns));
    }
    record_if_safe(cluster.check_unless_behind()?, LiveRecord { steps, disturbed: None })
}

fn record_if_safe(safety: Safety, record: LiveRecord) -> Result<LiveRecord, RunError> {
    if safety.violations.is_empty() {
        return Ok(record);
    }
    Err(RunError::Unsafe(safety.violations.join("; ")))
}
