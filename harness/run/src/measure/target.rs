//! Metrics relative to the latency target: throughput, steadiness, the breaking point and recovery.

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{
    CurvePoint, Interval, Knee, KneeLimit, Metric, PhaseResult, ScenarioResult, ThroughputSummary,
};
use consensus_bench_data::scenario::{PhaseKind, Scenario, Target};

/// An interval counts as recovered if its p99 is within this factor of the steady p99.
const RECOVERED_P99_FACTOR: f64 = 1.1;
/// The number of consecutive intervals that must count as recovered, so that one lucky interval is not enough.
const MIN_RECOVERED_INTERVALS: usize = 3;
/// A higher p99 has settled if it meets the latency target for at least the last `1 / SETTLED_TAIL_DIVISOR` of the recovery
/// phase.
const SETTLED_TAIL_DIVISOR: usize = 4;
/// The share of the steady intervals whose p99 counts as usual.
const STEADY_P99_QUANTILE: f64 = 0.9;

/// Adds the metrics that depend on several phases: the throughput summary, the breaking point and the recovery time.
pub(crate) fn derived_metrics(
    scenario: &Scenario,
    knee: Option<(Knee, Vec<CurvePoint>)>,
    row: &mut ScenarioResult,
) {
    if let Some((knee, curve)) = knee {
        let intervals: Vec<Interval> = row.measured_intervals().copied().collect();
        let summary = throughput_summary(&intervals, &scenario.target, knee, curve);
        row.metrics.extend(summary_metrics(&summary));
        row.throughput = Some(summary);
    }
    let mut found = Vec::new();
    for phase in &row.phases {
        let before = row.phases.iter().take_while(|other| !std::ptr::eq(*other, phase));
        found.push(match phase.phase {
            PhaseKind::Stress => breaking_point(&phase.intervals, &scenario.target),
            PhaseKind::Recovery => recovery(phase, steady_p99(before), &scenario.target),
            _ => None,
        });
    }
    for (phase, metric) in row.phases.iter_mut().zip(found) {
        phase.metrics.extend(metric.clone());
        row.metrics.extend(metric);
    }
}

/// Returns whether an interval met the latency target without a growing queue.
pub fn meets_target(interval: &Interval, target: &Target) -> bool {
    let unfailed = 1.0 - interval.failed as f64 / interval.sent.max(1) as f64;
    target.holds(interval.p99_ns, unfailed) && interval.pace() >= target.success
}

/// Returns how long the stress phase missed the latency target at its end, if it did. This determines the size of the
/// backlog.
pub fn overloaded_ns(row: &ScenarioResult) -> Option<f64> {
    let intervals = &row.phases.iter().find(|phase| phase.phase == PhaseKind::Stress)?.intervals;
    let missed = intervals.iter().rev().take_while(|interval| !meets_target(interval, &row.scenario.target));
    missed.map(|interval| interval.duration_s * 1e9).reduce(|sum, ns| sum + ns)
}

/// Returns whether a row has a stress phase whose whole load was sent, and met the latency target.
pub fn outlasted_stress(row: &ScenarioResult) -> bool {
    let stress = row.phases.iter().find(|phase| phase.phase == PhaseKind::Stress);
    row.metric(metric::BREAKING_POINT_PER_S).is_none()
        && stress.is_some_and(|stress| stress.intervals.iter().all(Interval::was_sent))
}

/// Joins the counts of neighbouring intervals with the same offered rate. The best of many short ones would only be lucky.
fn steps_of(intervals: &[Interval]) -> impl Iterator<Item = Interval> {
    intervals.chunk_by(|a, b| a.offered_per_s == b.offered_per_s).map(|step| Interval {
        duration_s: step.iter().map(|one| one.duration_s).sum(),
        sent: step.iter().map(|one| one.sent).sum(),
        succeeded: step.iter().map(|one| one.succeeded).sum(),
        ..step[0]
    })
}

fn throughput_summary(
    intervals: &[Interval],
    target: &Target,
    knee: Knee,
    curve: Vec<CurvePoint>,
) -> ThroughputSummary {
    let seconds: f64 = intervals.iter().map(|interval| interval.duration_s).sum();
    let succeeded: u64 = intervals.iter().map(|interval| interval.succeeded).sum();
    let best = |least_success: f64| {
        let steps = steps_of(intervals).filter(|step| step.pace() >= least_success);
        // A rate holds if most of its probes do, whatever the success of the others.
        let points = curve.iter().filter(|point| point.held || point.success >= least_success);
        steps
            .map(|step| step.committed_per_s())
            .chain(points.map(|point| point.achieved_per_s))
            .max_by(f64::total_cmp)
    };
    ThroughputSummary {
        average_per_s: if seconds > 0.0 { succeeded as f64 / seconds } else { 0.0 },
        maximum_per_s: best(0.0).unwrap_or(0.0),
        optimal_per_s: best(target.success),
        knee,
        curve,
    }
}

fn summary_metrics(summary: &ThroughputSummary) -> Vec<Metric> {
    let rate = |key: &Key, value: f64, bounds| Metric::measured(key, value, bounds, 1);
    let mut metrics = vec![rate(metric::MAXIMUM_PER_S, summary.maximum_per_s, None)];
    metrics.extend(summary.optimal_per_s.map(|value| rate(metric::OPTIMAL_PER_S, value, None)));
    let knee = &summary.knee;
    metrics.extend(knee.sustainable_per_s.map(|held| {
        // The knee lies between the highest rate that held and the rate that failed, so these are its bounds.
        let bounds =
            knee.broke_at_per_s.filter(|_| knee.limit == KneeLimit::Target).map(|broke| (held, broke));
        rate(metric::SUSTAINABLE_PER_S, held, bounds)
    }));
    metrics
}

/// Returns whether the generator sent the interval's offered load.
pub fn generator_kept_up(interval: &Interval) -> bool {
    interval.was_sent()
}

/// Returns the offered rate of the first interval that missed the latency target. Its lower bound is the highest lower
/// rate that met the target. A miss is ignored as a pause if a later interval met the target at the same or a higher
/// rate. Returns `None` if no interval missed while the generator kept up.
fn breaking_point(intervals: &[Interval], target: &Target) -> Option<Metric> {
    let held = |interval: &&Interval| generator_kept_up(interval) && meets_target(interval, target);
    let breaks = |&index: &usize| {
        let mut later = intervals[index..].iter().filter(held);
        !meets_target(&intervals[index], target)
            && later.all(|one| one.offered_per_s < intervals[index].offered_per_s)
    };
    let broke = (0..intervals.len()).find(breaks)?;
    // A generator stall is irrelevant if a later interval met the latency target.
    let last_held = intervals[..broke].iter().rposition(|interval| held(&interval)).unwrap_or(0);
    if !intervals[last_held..=broke].iter().all(generator_kept_up) {
        return None;
    }
    let rate = intervals[broke].offered_per_s;
    let rates = intervals.iter().filter(held).map(|interval| interval.offered_per_s);
    let held = rates.filter(|&held| held < rate).fold(0.0, f64::max);
    Some(Metric::measured(metric::BREAKING_POINT_PER_S, rate, Some((held, rate)), 1))
}

/// Returns the p99 that recovery must reach: the latest steady phase's p99, or the usual p99 of its intervals if that
/// is higher. An interval has few requests, so its p99 varies widely even without overload.
fn steady_p99<'a>(phases: impl Iterator<Item = &'a PhaseResult>) -> Option<f64> {
    let steady = phases.filter(|phase| phase.phase == PhaseKind::Steady).last()?;
    let whole = steady.metrics.iter().find(|metric| metric.key == metric::RESPONSE_NS_P99)?.value;
    let mut of_intervals: Vec<_> = steady.intervals.iter().map(|interval| interval.p99_ns).collect();
    of_intervals.sort_unstable();
    Some(
        whole
            .max(consensus_bench_stats::nearest_rank(&of_intervals, STEADY_P99_QUANTILE).unwrap_or(0) as f64),
    )
}

/// Returns the time from the start of the recovery phase to the first of several intervals whose p99 is within 10 % of
/// the steady p99. An overload may leave a lasting change, such as a different broadcast tree. In that case recovery is
/// the time from which the latency target is always met. Returns `None` if neither happened.
fn recovery(phase: &PhaseResult, steady_p99: Option<f64>, target: &Target) -> Option<Metric> {
    let limit = steady_p99? * RECOVERED_P99_FACTOR;
    let calm = |interval: &Interval| interval.succeeded > 0 && interval.p99_ns as f64 <= limit;
    let back = phase.intervals.windows(MIN_RECOVERED_INTERVALS).position(|window| window.iter().all(calm));
    let misses = |interval: &Interval| {
        interval.succeeded == 0 || interval.failed > 0 || !target.holds(interval.p99_ns, 1.0)
    };
    let for_good = phase.intervals.iter().rposition(misses).map(|last_miss| last_miss + 1);
    let back = back.or(for_good
        .filter(|first| SETTLED_TAIL_DIVISOR * (phase.intervals.len() - first) >= phase.intervals.len()))?;
    // Requests count in the interval in which they were due, so the backlog was gone when the first recovered interval
    // began.
    let start_ns = |index: usize| phase.intervals[index].start_s * 1e9;
    Some(Metric::measured(
        metric::RECOVERY_NS,
        start_ns(back),
        Some((start_ns(back.max(1) - 1), start_ns(back.max(1)))),
        1,
    ))
}

#[cfg(test)]
mod tests {

    use super::*;

    fn interval(index: usize, offered: f64, succeeded: u64, p99_ns: u64) -> Interval {
        Interval {
            start_s: index as f64 * 0.5,
            duration_s: 0.5,
            offered_per_s: offered,
            sent: (offered * 0.5) as u64,
            answered: Some((offered * 0.5) as u64),
            succeeded,
            failed: 0,
            mean_ns: 0.0,
            p95_ns: 0,
            p99_ns,
            p50_ns: 0,
            cpu_ns: None,
            messages: 0,
            bytes: 0,
            syncs: 0,
            reached: 1.0,
        }
    }

    fn phase(kind: PhaseKind, intervals: Vec<Interval>, p99: f64) -> PhaseResult {
        let metrics = vec![Metric::measured(metric::RESPONSE_NS_P99, p99, None, 1)];
        PhaseResult { phase: kind, duration_s: 1.0, intervals, metrics, histograms: Default::default() }
    }

    #[test]
    fn the_breaking_point_is_the_first_rate_that_breaks_by_latency_or_success() {
        let target = Target::default();
        let slow = [interval(0, 100.0, 50, 1_000), interval(1, 200.0, 100, 200_000_000)];
        let point = breaking_point(&slow, &target).unwrap();
        assert_eq!((point.lower, point.value), (Some(100.0), 200.0));
        let failing = [interval(0, 100.0, 50, 1_000), interval(1, 200.0, 90, 1_000)];
        assert_eq!(breaking_point(&failing, &target).unwrap().value, 200.0);
        assert_eq!(breaking_point(&slow[..1], &target), None);
        let paused = [slow[1], interval(1, 300.0, 150, 1_000), interval(2, 400.0, 200, 200_000_000)];
        let point = breaking_point(&paused, &target).unwrap();
        assert_eq!((point.lower, point.value), (Some(300.0), 400.0));
        let repeated = [slow[1], interval(1, 200.0, 100, 1_000), interval(2, 300.0, 150, 200_000_000)];
        let point = breaking_point(&repeated, &target).unwrap();
        assert_eq!((point.lower, point.value), (Some(200.0), 300.0));
        let mut late = slow;
        late[1].reached = 0.8;
        assert_eq!(breaking_point(&late, &target), None, "it was the generator that broke");
    }

    #[test]
    fn recovery_needs_consecutive_intervals_near_the_steady_p99() {
        let p99s = [900, 105, 900, 110, 109, 90, 111];
        let intervals: Vec<Interval> =
            p99s.iter().enumerate().map(|(index, &p99)| interval(index, 100.0, 50, p99)).collect();
        let steady = phase(PhaseKind::Steady, Vec::new(), 100.0);
        let recovering = phase(PhaseKind::Recovery, intervals.clone(), 0.0);
        let recovery = |phase, steady_p99| recovery(phase, steady_p99, &Target::default());
        let found = recovery(&recovering, steady_p99([&steady].into_iter())).unwrap();
        assert_eq!((found.lower, found.value, found.upper), (Some(1e9), 1.5e9, Some(1.5e9)));
        let uneven = phase(PhaseKind::Steady, intervals.clone(), 100.0);
        assert_eq!(recovery(&recovering, steady_p99([&uneven].into_iter())).unwrap().value, 0.0);
        let never = phase(PhaseKind::Recovery, intervals[..5].to_vec(), 0.0);
        assert_eq!(recovery(&never, Some(100.0)), None);
        let higher_for_good =
            super::recovery(&recovering, Some(1.0), &Target { response_p99_ms: 115e-6, ..Target::default() });
        assert_eq!(higher_for_good.map(|metric| metric.value), Some(found.value));
        assert_eq!(recovery(&recovering, None), None, "without a steady phase there is nothing to reach");
    }

    #[test]
    fn summary_distinguishes_average_maximum_and_optimum() {
        let intervals = [interval(0, 100.0, 50, 1), interval(1, 200.0, 100, 1), interval(2, 400.0, 150, 1)];
        let knee = Knee {
            target_p99_ms: 100.0,
            target_success: 0.95,
            sustainable_per_s: Some(180.0),
            broke_at_per_s: Some(190.0),
            limit: KneeLimit::Target,
        };
        let summary = throughput_summary(&intervals, &Target::default(), knee, Vec::new());
        assert_eq!((summary.average_per_s, summary.maximum_per_s), (200.0, 300.0));
        assert_eq!(summary.optimal_per_s, Some(200.0));
        let metrics = summary_metrics(&summary);
        let sustainable = metrics.iter().find(|metric| metric.key.name() == "sustainable_per_s").unwrap();
        assert_eq!((sustainable.lower, sustainable.upper), (Some(180.0), Some(190.0)));

        let probe = |achieved_per_s, success| CurvePoint {
            offered_per_s: 1_000.0,
            achieved_per_s,
            success,
            p50_ns: 1,
            p99_ns: 1,
            held: false,
            generator_kept_up: true,
            confirming: false,
        };
        let curve = vec![probe(700.0, 1.0), probe(800.0, 0.9)];
        let summary = throughput_summary(&intervals, &Target::default(), knee, curve);
        assert_eq!((summary.optimal_per_s, summary.maximum_per_s), (Some(700.0), 800.0), "probes count too");

        // One request in ten fails, and the answers come in bursts.
        let uneven = [interval(0, 100.0, 70, 1), interval(1, 100.0, 20, 1)];
        let summary = throughput_summary(&uneven, &Target::default(), knee, Vec::new());
        assert_eq!((summary.optimal_per_s, summary.maximum_per_s), (None, 90.0));
    }
}
