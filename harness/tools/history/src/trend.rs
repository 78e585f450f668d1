//! Where series changed their level. A gate compares two runs and can't see what creeps in over many; this looks
//! at all of them, and judges nothing.

mod drift;

use std::cmp::Ordering;
use std::ops::Range;

use consensus_bench_data::results::Better;
use consensus_bench_stats::{self as stats, FEWEST_VALUES, change_points, median};
use serde::Serialize;

use self::drift::Ramp;
use super::series::{AllSeries, Observation, Series};

/// Observations of a series that are looked at, at most: the newest. Time grows with their square.
pub const MOST_OBSERVATIONS: usize = 1_000;

/// The chance of a false alarm per series unless another is asked for.
pub const DEFAULT_SIGNIFICANCE: f64 = 0.01;

/// Seed of the permutations, so that the same history has the same change points.
const SEED: u64 = 1;

/// A series and its changes.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Trend {
    /// The series.
    #[serde(flatten)]
    pub series: Series,
    /// Older observations that were not looked at.
    pub left_out: usize,
    /// Its change points, oldest first; a drift has one or several. None in a series of fewer than [`FEWEST_VALUES`].
    pub changes: Vec<Change>,
}

/// A change of level.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Change {
    /// The first observation after it.
    #[serde(flatten)]
    pub first: Observation,
    /// Which of the series' observations that is, from 0.
    pub index: usize,
    /// Commit of the last observation before it; none outside git.
    pub commit_before: Option<String>,
    /// Which way it went.
    pub direction: Direction,
    /// Median since the change before this one.
    pub before: f64,
    /// Median until the change after this one.
    pub after: f64,
    /// Relative change of the median; none when there is no such number.
    pub relative: Option<f64>,
    /// Share of random orders of the values that show as large a change.
    pub p: f64,
}

/// A gradual change over many runs.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Drift {
    /// The numbers of the change points that are parts of it, and no steps of their own.
    pub changes: Range<usize>,
    /// The index of the last observation at the old level.
    pub from: usize,
    /// That of the first at the new level, or of the newest.
    pub to: usize,
    /// Which way it went.
    pub direction: Direction,
    /// The fitted level at its start.
    pub before: f64,
    /// The fitted level at its end.
    pub after: f64,
    /// Relative change of the level; none when there is no such number.
    pub relative: Option<f64>,
}

/// The drifts of a series, oldest first.
pub fn drifts(Trend { series, changes, .. }: &Trend) -> Vec<Drift> {
    let values = Vec::from_iter(series.observations.iter().map(|observation| observation.value));
    let drift = |Ramp { changes, from, to, before, after }| {
        let (direction, relative) = (direction(series.better, before, after), relative(before, after));
        Drift { changes, from, to, direction, before, after, relative }
    };
    drift::ramps(&values, &Vec::from_iter(changes.iter().map(|change| change.index)))
        .into_iter()
        .map(drift)
        .collect()
}

/// Which way a metric went.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Direction {
    /// The metric is worse than before.
    Worse,
    /// It is better.
    Better,
    /// Neither way is better, or its median is as before and its spread is not.
    Neither,
}

/// The trends of many series.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Trends {
    /// The chance of a false alarm per series.
    pub significance: f64,
    /// Observations that a series needs.
    pub fewest_observations: usize,
    /// Entries that were looked at.
    pub entries: usize,
    /// Those without numbers of a whole run.
    pub incomplete_entries: usize,
    /// Disturbed ones, of which only exact metrics were looked at.
    pub disturbed_entries: usize,
    /// Series with enough observations.
    pub judged: usize,
    /// Series with fewer.
    pub too_few: usize,
    /// Observations of the longest series with fewer.
    pub most_of_too_few: usize,
    /// The worst first; those without changes last.
    pub trends: Vec<Trend>,
}

impl Trends {
    /// Looks at all series.
    pub fn of(all: AllSeries, significance: f64) -> Trends {
        let older = vec![0; all.series.len()];
        Trends::of_newest((all, older), significance)
    }

    /// Looks at series of which each has this many older observations that were not read.
    pub fn of_newest((all, older): (AllSeries, Vec<usize>), significance: f64) -> Trends {
        let lengths: Vec<usize> = all.series.iter().map(|series| series.observations.len()).collect();
        let short = || lengths.iter().copied().filter(|&length| length < FEWEST_VALUES);
        let trends =
            all.series.into_iter().zip(older).map(|(series, older)| Trend::of(series, older, significance));
        // What did not change comes after what became better.
        let mut ranked =
            Vec::from_iter(trends.map(|trend| (trend.badness().unwrap_or(f64::NEG_INFINITY), trend)));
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
    fn of(mut series: Series, older: usize, significance: f64) -> Trend {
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
                Some(Change {
                    first: series.observations[change.index].clone(),
                    index: change.index,
                    commit_before: series.observations[change.index - 1].commit.clone(),
                    direction: direction(series.better, before, after),
                    before,
                    after,
                    relative: relative(before, after),
                    p: change.p,
                })
            })
            .collect();
        Trend { series, left_out, changes }
    }

    /// How bad its worst change is; the more, the worse. Negative when all are for the better.
    fn badness(&self) -> Option<f64> {
        let steps = self.changes.iter().map(|step| badness(step.direction, step.before, step.after));
        let drifts =
            drifts(self).into_iter().map(|drift| badness(drift.direction, drift.before, drift.after));
        steps.chain(drifts).max_by(f64::total_cmp)
    }
}

/// The logarithm of how many times worse it became: half as many commits are as bad as twice the latency.
/// What has no direction is sorted between worse and better.
fn badness(direction: Direction, before: f64, after: f64) -> f64 {
    let ratio = (after / before).ln().abs();
    // A change from nothing, or through it, has no ratio and is larger than any.
    let size = if ratio.is_finite() { ratio } else { f64::MAX };
    match direction {
        Direction::Worse => size,
        Direction::Neither => 0.0,
        Direction::Better => -size,
    }
}

fn relative(before: f64, after: f64) -> Option<f64> {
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
