//! Finds the points at which a series changed its level. The gate compares two runs and cannot see changes that
//! accumulate over many. This analysis covers all runs, and gives no pass or fail verdict.

mod drift;

use std::cmp::Ordering;
use std::ops::Range;

use consensus_bench_data::results::Better;
use consensus_bench_stats::{self as stats, FEWEST_VALUES, change_points, median};
use serde::Serialize;

use self::drift::Slope;
use super::series::{AllSeries, MetricSeries, Observation};

/// The maximum number of observations analysed per series; the newest are used. The running time is quadratic in this
/// number.
pub(crate) const MOST_OBSERVATIONS: usize = 1_000;

/// The default probability of a false alarm per series.
pub const DEFAULT_SIGNIFICANCE: f64 = 0.01;

/// Seed of the permutations, so that the same history has the same change points.
const SEED: u64 = 1;

/// A series and its changes.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Trend {
    /// The series.
    #[serde(flatten)]
    pub series: MetricSeries,
    /// The number of older observations that were not analysed.
    pub left_out: usize,
    /// The change points, oldest first. A drift consists of one or more of them. The list is empty if the series has
    /// fewer than [`FEWEST_VALUES`] values.
    pub changes: Vec<LevelChange>,
}

/// A change of level.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct LevelChange {
    /// The first observation after the change.
    #[serde(flatten)]
    pub first: Observation,
    /// The index of that observation in the series.
    pub index: usize,
    /// The commit of the last observation before the change, or `None` outside Git.
    pub commit_before: Option<String>,
    /// The direction of the change.
    pub direction: Direction,
    /// The median between the previous change and this one.
    pub before: f64,
    /// The median between this change and the next one.
    pub after: f64,
    /// The relative change of the median, or `None` if it is undefined.
    pub relative: Option<f64>,
    /// The p-value: the share of random permutations of the values that show an equally large change.
    pub p: f64,
}

/// A gradual change over many runs.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Drift {
    /// The indexes of the change points that belong to this drift and so are not separate steps.
    pub changes: Range<usize>,
    /// The index of the last observation at the old level.
    pub from: usize,
    /// The index of the first observation at the new level, or of the newest observation.
    pub to: usize,
    /// The direction of the drift.
    pub direction: Direction,
    /// The fitted level at its start.
    pub before: f64,
    /// The fitted level at its end.
    pub after: f64,
    /// The relative change of the level, or `None` if it is undefined.
    pub relative: Option<f64>,
}

/// Returns the drifts of a series, oldest first.
pub fn drifts(Trend { series, changes, .. }: &Trend) -> Vec<Drift> {
    let values: Vec<_> = series.observations.iter().map(|observation| observation.value).collect();
    let drift = |Slope { changes, from, to, before, after }| {
        let direction = direction(series.better, before, after);
        let relative = relative_change(before, after);
        Drift { changes, from, to, direction, before, after, relative }
    };
    drift::ramps(&values, &changes.iter().map(|change| change.index).collect::<Vec<_>>())
        .into_iter()
        .map(drift)
        .collect()
}

/// The direction in which a metric changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Direction {
    /// The metric is worse than before.
    Worse,
    /// The metric is better than before.
    Better,
    /// The metric has no preferred direction, or only its spread changed and not its median.
    Neither,
}

/// The trends of many series.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Trends {
    /// The chance of a false alarm per series.
    pub significance: f64,
    /// The minimum number of observations that a series needs.
    pub fewest_observations: usize,
    /// The number of entries that were read.
    pub entries: usize,
    /// The number of entries left out because they are interrupted, failed or unsafe.
    pub incomplete_entries: usize,
    /// The number of disturbed entries, of which only the exact metrics were analysed.
    pub disturbed_entries: usize,
    /// The number of series with enough observations.
    pub judged: usize,
    /// The number of series with too few observations.
    pub too_few: usize,
    /// The length of the longest series that has too few observations.
    pub most_of_too_few: usize,
    /// The trends, worst first. Trends without changes come last.
    pub trends: Vec<Trend>,
}

impl Trends {
    /// Finds the changes in all series.
    pub fn of(all: AllSeries, significance: f64) -> Trends {
        let older = vec![0; all.series.len()];
        Trends::of_newest(all, older, significance)
    }

    /// Finds the changes in truncated series. `older` holds each series' number of older observations that were not
    /// read.
    pub(crate) fn of_newest(all: AllSeries, older: Vec<usize>, significance: f64) -> Trends {
        let lengths: Vec<usize> = all.series.iter().map(|series| series.observations.len()).collect();
        let short = || lengths.iter().copied().filter(|&length| length < FEWEST_VALUES);
        let trends = all
            .series
            .into_iter()
            .zip(older)
            .map(|(series, older)| Trend::from_series(series, older, significance));
        // Unchanged series are sorted after improved ones.
        let mut ranked: Vec<_> =
            trends.map(|trend| (trend.badness().unwrap_or(f64::NEG_INFINITY), trend)).collect();
        ranked.sort_by(|a, b| b.0.total_cmp(&a.0));
        let trends = ranked.into_iter().map(|(_, trend)| trend).collect();
        Trends {
            significance,
            fewest_observations: FEWEST_VALUES,
            entries: all.entries,
            incomplete_entries: all.incomplete,
            disturbed_entries: all.disturbed,
            judged: lengths.len() - short().count(),
            too_few: short().count(),
            most_of_too_few: short().max().unwrap_or(0),
            trends,
        }
    }
}

impl Trend {
    fn from_series(mut series: MetricSeries, older: usize, significance: f64) -> Trend {
        let too_many = series.observations.len().saturating_sub(MOST_OBSERVATIONS);
        series.observations.drain(..too_many);
        let left_out = older + too_many;
        let values: Vec<f64> = series.observations.iter().map(|observation| observation.value).collect();
        let found = change_points(&values, significance, SEED);
        let mut ends = vec![0];
        ends.extend(found.iter().map(|change| change.index));
        ends.push(values.len());
        let changes = found
            .iter()
            .zip(ends.windows(3))
            .filter_map(|(change, around)| {
                let before = median(&mut values[around[0]..around[1]].to_vec())?;
                let after = median(&mut values[around[1]..around[2]].to_vec())?;
                Some(LevelChange {
                    first: series.observations[change.index].clone(),
                    index: change.index,
                    commit_before: series.observations[change.index - 1].commit.clone(),
                    direction: direction(series.better, before, after),
                    before,
                    after,
                    relative: relative_change(before, after),
                    p: change.p,
                })
            })
            .collect();
        Trend { series, left_out, changes }
    }

    /// Returns the severity of the worst change; larger is worse. It is negative if all changes are improvements.
    fn badness(&self) -> Option<f64> {
        let steps = self.changes.iter().map(|step| badness(step.direction, step.before, step.after));
        let drifts =
            drifts(self).into_iter().map(|drift| badness(drift.direction, drift.before, drift.after));
        steps.chain(drifts).max_by(f64::total_cmp)
    }
}

/// Returns the logarithm of the factor by which a metric became worse, so half the throughput is as bad as twice the
/// latency. A change without a direction gets 0, between worse and better.
fn badness(direction: Direction, before: f64, after: f64) -> f64 {
    let ratio = (after / before).ln().abs();
    // A change from or across zero has no finite logarithm, and counts as larger than any other.
    let size = if ratio.is_finite() { ratio } else { f64::MAX };
    match direction {
        Direction::Worse => size,
        Direction::Neither => 0.0,
        Direction::Better => -size,
    }
}

fn relative_change(before: f64, after: f64) -> Option<f64> {
    stats::ratio(before, after - before).map(|change| change * before.signum())
}

fn direction(better: Better, before: f64, after: f64) -> Direction {
    match (better, after.partial_cmp(&before)) {
        (Better::Higher, Some(Ordering::Less)) | (Better::Lower, Some(Ordering::Greater)) => Direction::Worse,
        (Better::Higher, Some(Ordering::Greater)) | (Better::Lower, Some(Ordering::Less)) => {
            Direction::Better
        }
        _ => Direction::Neither,
    }
}

#[cfg(test)]
mod tests;
