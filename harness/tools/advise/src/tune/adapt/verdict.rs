//! Judges the runs of an adaptation against the latency target.

use consensus_bench_run::{LiveInterval, LiveStep};
use consensus_bench_stats::median;
use consensus_bench_table::quantity::{count, in_unit};
use serde::Serialize;

use super::course::{Course, SettledPhase};
use crate::tune::verdict::{
    MIN_JUDGED_REQUESTS, TargetVerdict, falls_behind, is_slight_overload, overload_words, rate_under_backlog,
};

/// The length of a run's intervals, and their clock.
#[derive(Clone, Copy)]
pub(super) struct Pace {
    pub(super) interval_s: f64,
    pub(super) is_virtual: bool,
}

/// The best result of a phase in which no run met the target.
#[derive(Debug, Serialize)]
pub(super) struct Unreachable {
    #[serde(flatten)]
    best: SettledPhase,
    /// The tunable that had this value, or `None` if no run was faster than the defaults.
    tunable: Option<&'static str>,
    /// The commits per second of that run, if it fell behind its load.
    overloaded_at_per_s: Option<f64>,
}

impl Unreachable {
    /// Returns the best result of a phase, or `None` if a run met the target in it. The name of a run is its tunable. The
    /// defaults have none, and come first.
    pub(super) fn of(
        phase: usize,
        runs: &[(Option<&'static str>, &Course)],
        pace: Pace,
    ) -> Option<Unreachable> {
        let overloaded =
            |run, may_be_value| overloaded_at_per_s(steps_of_phases(run).nth(phase)?, pace, may_be_value);
        // If the load overloads the defaults, a p99 that keeps rising is not the doing of a larger value.
        let may_be_value = runs.first().is_none_or(|(_, defaults)| overloaded(defaults, true).is_none());
        let results = runs.iter().filter_map(|&(tunable, run)| {
            let best = run.phases.get(phase).filter(|result| result.has_requests())?.clone();
            let overloaded_at_per_s = overloaded(run, may_be_value);
            Some(Unreachable { best, tunable, overloaded_at_per_s })
        });
        if results.clone().any(|one| one.best.meets_target() && one.overloaded_at_per_s.is_none()) {
            return None;
        }
        results.min_by(|a, b| a.best.response_ns_p99.total_cmp(&b.best.response_ns_p99))
    }

    pub(super) fn describe(&self, target: &str) -> String {
        let Unreachable { best, tunable, overloaded_at_per_s } = self;
        let more = match overloaded_at_per_s {
            Some(0.0) => format!("That is only a bound: {}", overload_words(0.0)),
            Some(per_s) => format!("That is only a bound. Lower the rate: {}", overload_words(*per_s)),
            None => "Not every value was tried".into(),
        };
        format!(
            "{target} is unreachable at {} requests/s: the best p99 was {}, with {}. {more}.",
            count(best.rate_per_s),
            in_unit(best.response_ns_p99, "ns"),
            tunable.map_or("the defaults".into(), |tunable| format!("{tunable}={}", best.value))
        )
    }
}

/// Returns the verdict on the run that an adaptation ends with, which an interrupt may have left out.
pub(super) fn verdict_on(run: Option<&Course>, unreachable: &[Unreachable], pace: Pace) -> TargetVerdict {
    let Some(run) = run else { return TargetVerdict::NotJudged };
    let has_too_few = |steps: &[LiveStep]| {
        steps[0].rate_per_s * pace.interval_s * (second_half(steps).len() as f64) < MIN_JUDGED_REQUESTS
    };
    let is_overloaded = |steps| overloaded_at_per_s(steps, pace, true).is_some();
    if steps_of_phases(run).any(has_too_few) || !run.phases.iter().all(SettledPhase::has_requests) {
        TargetVerdict::NotJudged
    } else if !unreachable.is_empty() {
        TargetVerdict::Unreachable
    } else if !run.meets_target() || steps_of_phases(run).any(is_overloaded) {
        TargetVerdict::Missed
    } else {
        TargetVerdict::Met
    }
}

/// Returns the commits per second of a phase in which the cluster falls behind its load. Such a run would miss any target if
/// it went on. With `may_be_value`, a rising p99 shows nothing while the tunable rises too.
fn overloaded_at_per_s(steps: &[LiveStep], pace: Pace, may_be_value: bool) -> Option<f64> {
    rate_under_growing_backlog(steps, pace, may_be_value)
        .or_else(|| rate_under_failures(second_half(steps), pace))
}

/// Returns the rate that explains a p99 which rises in each quarter of a phase. Commits come in bursts under a backlog, so
/// their own number says less.
fn rate_under_growing_backlog(steps: &[LiveStep], pace: Pace, may_be_value: bool) -> Option<f64> {
    let length = steps.len() / 4;
    let of_quarters = |of: fn(&LiveInterval) -> f64| -> Option<Vec<f64>> {
        let values = |quarter: &[LiveStep]| quarter.iter().map(|step| of(&step.interval)).collect::<Vec<_>>();
        steps.chunks(length.max(1)).take(4).map(|quarter| median(&mut values(quarter))).collect()
    };
    let [first, second, third, last] = of_quarters(|one| one.response_ns_p99)?[..] else { return None };
    let values = of_quarters(|one| one.value)?;
    // A larger value, such as a longer linger, can raise the p99 by itself.
    let rises = first < second && second < third && third < last && (values[3] <= values[1] || !may_be_value);
    let seconds = 2.0 * length as f64 * pace.interval_s;
    let offered_per_s = steps[0].rate_per_s;
    let per_s = rate_under_backlog(offered_per_s, last - second, seconds);
    let is_steady = pace.is_virtual && (values[3] == values[1] || !may_be_value) && has_left_its_range(steps);
    let is_behind =
        falls_behind(offered_per_s, per_s, seconds) || is_steady && is_slight_overload(offered_per_s, per_s);
    (rises && is_behind).then_some(per_s)
}

/// Returns whether every median of a phase's last quarter exceeds every one of its second quarter. Chance does that in
/// at most one of 70 phases that have four intervals in a quarter, and hardly ever in longer ones.
fn has_left_its_range(steps: &[LiveStep]) -> bool {
    const MIN_QUARTER: usize = 4;
    let length = steps.len() / 4;
    let medians =
        |quarter: usize| steps[quarter * length..][..length].iter().map(|step| step.interval.response_ns_p50);
    length >= MIN_QUARTER && medians(3).all(|late| medians(1).all(|early| late > early))
}

/// Returns the rate of a cluster whose backlog has reached the timeout, so that the requests above its capacity fail.
fn rate_under_failures(settled: &[LiveStep], pace: Pace) -> Option<f64> {
    let intervals = settled.len() as f64;
    let per_s = settled.iter().map(|step| step.rate_per_s * step.interval.success).sum::<f64>() / intervals;
    // A stall fails the requests of only a few intervals.
    let is_lasting = 2 * settled.iter().filter(|step| step.interval.success < 1.0).count() > settled.len();
    (is_lasting && falls_behind(settled.first()?.rate_per_s, per_s, intervals * pace.interval_s))
        .then_some(per_s)
}

fn steps_of_phases(run: &Course) -> impl Iterator<Item = &[LiveStep]> {
    run.steps.chunk_by(|a, b| a.rate_per_s == b.rate_per_s)
}

fn second_half(steps: &[LiveStep]) -> &[LiveStep] {
    &steps[steps.len() / 2..]
}

#[cfg(test)]
mod tests {
    use consensus_bench_run::LiveRecord;

    use super::super::course::Cost;
    use super::*;

    const INTERVAL_S: f64 = 0.25;
    const SIMULATED: Pace = Pace { interval_s: INTERVAL_S, is_virtual: true };

    /// Returns a run of 60 intervals under the target p99<1s, whose response time begins at `response_s`.
    fn run(rate_per_s: f64, capacity_per_s: f64, response_s: f64) -> Course {
        let step = |index: u32| {
            let from_s = f64::from(index) * INTERVAL_S;
            let response_ns = 1e9 * (response_s + from_s * (rate_per_s / capacity_per_s - 1.0).max(0.0));
            let interval = LiveInterval {
                from_s,
                value: 0.0,
                throughput_per_s: rate_per_s.min(capacity_per_s),
                response_ns_p50: response_ns,
                response_ns_p99: response_ns,
                success: 1.0,
            };
            LiveStep {
                interval,
                rate_per_s,
                commits: rate_per_s * INTERVAL_S,
                spent: Default::default(),
                backlog_ns: response_ns,
            }
        };
        Course::new(
            LiveRecord { steps: (0..60).map(step).collect(), disturbed: None },
            1e9,
            Cost::FlushesPerCommit,
        )
    }

    #[test]
    fn a_rising_value_does_not_excuse_the_backlog_of_a_load_that_overloads_the_defaults() {
        let defaults = run(10_300.0, 10_000.0, 0.01);
        let mut adapted = defaults.clone();
        adapted.steps.iter_mut().for_each(|step| step.interval.value = step.interval.from_s);
        assert!(Unreachable::of(0, &[(None, &defaults), (Some("linger_us"), &adapted)], SIMULATED).is_some());
    }

    fn verdict(result: &Course, other: &Course) -> TargetVerdict {
        let unreachable = Unreachable::of(0, &[(None, result), (Some("linger_us"), other)], SIMULATED);
        verdict_on(Some(result), unreachable.as_slice(), SIMULATED)
    }

    #[test]
    fn only_a_target_that_is_seen_to_hold_is_met() {
        let [fast, slow] = [0.01, 2.0].map(|response_s| run(500.0, 1e4, response_s));
        assert_eq!(verdict(&fast, &slow), TargetVerdict::Met);
        assert_eq!(verdict(&slow, &fast), TargetVerdict::Missed);
        assert_eq!(verdict(&slow, &slow), TargetVerdict::Unreachable);
        let rare = run(1.0, 1e4, 0.01);
        assert_eq!(verdict(&rare, &rare), TargetVerdict::NotJudged);
    }

    #[test]
    fn a_growing_backlog_meets_no_target() {
        let overloaded = run(10_300.0, 1e4, 0.01);
        assert!(overloaded.meets_target());
        assert_eq!(verdict(&overloaded, &overloaded), TargetVerdict::Unreachable);
    }

    #[test]
    fn a_steady_rise_shows_an_overload_of_half_a_per_cent_in_virtual_time() {
        let overloaded = run(10_050.0, 1e4, 0.01);
        let found = overloaded_at_per_s(&overloaded.steps, SIMULATED, true);
        assert_eq!(found.map(f64::round), Some(1e4));
        assert_eq!(
            overloaded_at_per_s(&overloaded.steps, Pace { is_virtual: false, ..SIMULATED }, true),
            None
        );

        let mut drains_once = overloaded;
        drains_once.steps[50].interval.response_ns_p50 = 1e7;
        assert_eq!(overloaded_at_per_s(&drains_once.steps, SIMULATED, true), None);
    }
}
