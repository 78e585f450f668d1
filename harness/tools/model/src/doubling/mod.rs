//! Tests whether a number depends on the benchmark's parameters rather than on the system. A job is run again with each
//! knob doubled, and every number that follows a knob (changes with it) is marked in the job's result.
//!
//! The test misses a dependency that needs more than a doubling, such as a compaction that neither run
//! reaches.

mod knobs;

use std::path::Path;

use consensus_bench_data::metric::{self, Kind, Part, Variant, part_of};
use consensus_bench_data::results::{
    Better, Class, Knob, Metric, Number, NumberKind, Outcome, ScenarioResult,
};
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::Progress;
use consensus_bench_owned::Temporary;
use consensus_bench_run::admission::Admission;
use consensus_bench_run::job::Job;
use consensus_bench_table::missing_numbers;

/// The factor, up or down, from which a number counts as following a knob. It is the geometric mean of no change and a
/// proportional change.
const MIN_CHANGE_FACTOR: f64 = std::f64::consts::SQRT_2;

/// The outcome of doubling one row's knobs, apart from the marks in its result.
#[derive(Debug, Default)]
pub struct Doubled {
    /// The knobs that the job has and that were doubled successfully.
    pub tried: Vec<Knob>,
    /// The knobs whose runs did not complete, each with the reason.
    pub failed: Vec<(Knob, String)>,
}

/// Returns how many of these knobs a job has.
pub fn count_knobs(job: &Job, knobs: &[Knob]) -> usize {
    knobs.iter().filter_map(|&knob| knobs::with_knob_doubled(job, knob)).count()
}

/// Runs a job with each of these knobs doubled, with logs below `folder`. For every number that follows a knob, its
/// value with the knob doubled is added to `result` as [a metric](Knob::name_of).
///
/// In real time, a number has to follow the knob in two pairs of runs. A violation in any run counts as a violation of
/// the row.
pub fn mark_knob_dependent_metrics(
    job: &Job,
    row: &mut ScenarioResult,
    knobs: &[Knob],
    folder: &Path,
    progress: &Progress,
) -> Doubled {
    let mut found = Doubled::default();
    let mut violations = Vec::new();
    let mut run = |job: &Job, knob: Knob| {
        // Histograms of these runs must not replace those of the row.
        let own = Temporary::folder_in(folder).map_err(|error| format!("{}: {error}", folder.display()))?;
        if let Some(refused) = Admission::of([(job.id(), job.clone())], folder).refused.pop() {
            return Err(refused.reason);
        }
        let mut other = job.run(own.path(), progress);
        align_cells_with(row, &mut other);
        let named = |what: &String| format!("in a run that checks {}: {what}", knob.in_words());
        violations.extend(other.safety.violations.iter().map(named));
        match missing_numbers(&other) {
            _ if interrupt::requested() => Err("it was interrupted".into()),
            Some(reason) if other.commands_lost().is_none() => Err(reason),
            _ => Ok(other),
        }
    };
    let mut marks = Vec::new();
    let mut again = None;
    for &knob in knobs.iter().take_while(|_| !interrupt::requested()) {
        let Some(doubled) = knobs::with_knob_doubled(job, knob) else { continue };
        let mut judge = || -> Result<Vec<DoubledNumber>, String> {
            let mut changes = find_changes(row, &run(&doubled, knob)?);
            if changes.iter().any(|change| change.doubled.class != Class::Exact) {
                let base = match &mut again {
                    Some(base) => base,
                    None => again.insert(run(job, knob)?),
                };
                let second = find_changes(base, &run(&doubled, knob)?);
                changes.retain(|first| second.iter().any(|other| first.agrees_with(other)));
            }
            Ok(changes)
        };
        match judge() {
            Ok(changes) => {
                found.tried.push(knob);
                let named =
                    |doubled: Metric| Metric { key: doubled.key.shown().with_doubled(Some(knob)), ..doubled };
                marks.extend(changes.into_iter().map(|change| named(change.doubled)));
            }
            Err(reason) => found.failed.push((knob, reason)),
        }
    }
    row.metrics.extend(marks);
    if row.safety.violations.is_empty() && !violations.is_empty() {
        row.outcome = Outcome::Unsafe;
        row.safety.violations = violations;
        row.withhold();
    }
    found
}

/// Gives the cells of a virtual-time run the rates and names of the base's cells, in order. A metric's name includes
/// its cell's rate, so a cell with a doubled rate would otherwise be compared with the wrong cell, or with none.
fn align_cells_with(base: &ScenarioResult, other: &mut ScenarioResult) {
    let (Some(of_base), Some(of_other)) = (&base.exact, &mut other.exact) else { return };
    // Metrics are listed in the order of their cells.
    let mut listed = other.metrics.iter_mut();
    for (own, cell) in of_base.cells.iter().zip(&mut of_other.cells) {
        let part = part_of(base, own);
        cell.offered_per_s = own.offered_per_s;
        for (metric, listed) in cell.metrics.iter().zip(&mut listed) {
            *listed = part.listed(metric);
        }
    }
}

/// A number that differs with a knob doubled.
struct DoubledNumber {
    doubled: Metric,
    rises: bool,
}

impl DoubledNumber {
    fn agrees_with(&self, other: &DoubledNumber) -> bool {
        self.doubled.key.shown() == other.doubled.key.shown() && self.rises == other.rises
    }
}

/// Returns a row's metrics that have a better direction and can be compared, plus its count of lost commands.
fn comparable_numbers(row: &ScenarioResult) -> Vec<Number> {
    let is_judged = |metric: &&Metric| {
        let key = &metric.key;
        let is_own = !matches!(key.part(), Part::Host(_))
            && matches!(key.variant(), Variant::Plain | Variant::OverFloor);
        is_own && metric.better != Better::Neither && key.quantity().kind != Kind::Requests
    };
    let numbers = row.metrics.iter().filter(is_judged).filter_map(|metric| row.number(&metric.key));
    let lost = row
        .commands_lost()
        .map(|lost| Number::of(&Metric::measured(metric::COMMANDS_LOST, lost as f64, None, 1)));
    numbers.chain(lost).collect()
}

fn find_changes(base: &ScenarioResult, doubled: &ScenarioResult) -> Vec<DoubledNumber> {
    let others = comparable_numbers(doubled);
    let change = |number: Number| {
        let shown = number.metric.key.shown();
        let other = others.iter().find(|other| other.metric.key.shown() == shown)?;
        significant_change(&number, other).map(|rises| DoubledNumber { doubled: other.metric.clone(), rises })
    };
    comparable_numbers(base).into_iter().filter_map(change).collect()
}

/// Returns whether `other` is larger, or `None` unless the intervals are disjoint and the values differ by
/// `MIN_CHANGE_FACTOR`. A bound stays true whatever the other run shows, so it never follows a knob.
fn significant_change(number: &Number, other: &Number) -> Option<bool> {
    if !number.kind.is_value() || other.kind == NumberKind::Absent {
        return None;
    }
    let (lower, upper) = number.ends();
    let (others_lower, others_upper) = other.ends();
    let value = number.metric.value;
    let others = other.metric.value;
    // An availability can't double when it is above a half, but the share of failed or late requests can halve.
    let is_availability =
        [metric::AVAILABILITY_RATIO, metric::ON_TIME_RATIO].iter().any(|key| number.metric.key.is(key));
    let exceeds = |high: f64, low: f64| {
        high >= MIN_CHANGE_FACTOR * low || (is_availability && 1.0 - low >= MIN_CHANGE_FACTOR * (1.0 - high))
    };
    let rises = others_lower > upper && exceeds(others, value);
    let falls = others_upper < lower && exceeds(value, others);
    (rises || falls).then_some(rises)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_follows_when_it_differs_by_the_factor_and_beyond_its_interval() {
        let number = |value: f64, share: f64| {
            let bounds = Some((value * (1.0 - share), value * (1.0 + share)));
            Number::of(&Metric::measured(metric::RESPONSE_NS_P50, value, bounds, 1_000))
        };
        let of = |value, share| significant_change(&number(100.0, share), &number(value, share));
        assert_eq!([of(200.0, 0.1), of(50.0, 0.1)], [Some(true), Some(false)]);
        assert_eq!([of(130.0, 0.01), of(200.0, 0.5)], [None, None]);
    }

    #[test]
    fn an_availability_follows_a_knob_that_halves_the_failed_requests() {
        let share = |value| Number::of(&Metric::measured(metric::AVAILABILITY_RATIO, value, None, 3));
        assert_eq!(significant_change(&share(0.6), &share(0.8)), Some(true));
        assert_eq!(significant_change(&share(0.6), &share(0.65)), None);
    }
}
