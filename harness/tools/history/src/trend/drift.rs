//! Distinguishes a drift from steps. Change point detection splits a slope into a few levels, so neighbouring levels
//! are fitted again as a ramp: one level, a straight slope, and another level. The ramp replaces the steps if its
//! Bayesian information criterion is clearly lower.

use std::ops::Range;

use consensus_bench_stats::{FEWEST_BETWEEN, median};

/// The margin by which a ramp's criterion has to be lower. A difference of 6 is strong evidence on the usual scale.
const MIN_BIC_MARGIN: f64 = 6.0;
/// The maximum number of evenly spaced positions that are tried as a ramp's start and end.
const MAX_KNOTS: usize = 60;

/// A straight slope between two levels.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Slope {
    /// The indexes of the change points that the ramp explains.
    pub(crate) changes: Range<usize>,
    /// The index of the last observation at the old level. `to` is that of the first at the new level.
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) before: f64,
    pub(crate) after: f64,
}

/// Returns the ramps in a series with change points at these indexes, oldest first.
pub(super) fn ramps(values: &[f64], changes: &[usize]) -> Vec<Slope> {
    let ends: Vec<_> = [0].into_iter().chain(changes.iter().copied()).chain([values.len()]).collect();
    let values = without_outliers(values);
    let mut ramps = Vec::new();
    let mut first = 0;
    while first < changes.len() {
        let ramp = (first + 1..=changes.len()).rev().find_map(|end| fit_ramp(&values, &ends, first..end));
        first = ramp.as_ref().map_or(first + 1, |ramp| ramp.changes.end);
        ramps.extend(ramp);
    }
    ramps
}

/// Replaces each outlier with the median of its neighbourhood. Steps and slopes are preserved.
fn without_outliers(values: &[f64]) -> Vec<f64> {
    let around = |index: usize| {
        let start = index.saturating_sub(2).min(values.len().saturating_sub(5));
        median(&mut values[start..values.len().min(start + 5)].to_vec()).unwrap_or(values[index])
    };
    let mut jumps: Vec<_> = values.windows(2).map(|pair| (pair[1] - pair[0]).abs()).collect();
    let far = 4.0 * median(&mut jumps).unwrap_or_default();
    let kept = |(index, value): (usize, &f64)| {
        Some(around(index)).filter(|usual| (value - usual).abs() > far).unwrap_or(*value)
    };
    values.iter().enumerate().map(kept).collect()
}

fn fit_ramp(values: &[f64], ends: &[usize], changes: Range<usize>) -> Option<Slope> {
    let ends = &ends[changes.start..changes.end + 2];
    let start = ends[0];
    let span = &values[ends[0]..ends[ends.len() - 1]];
    let fit = RampFitter::new(span);
    let stride = span.len().div_ceil(MAX_KNOTS);
    let knots = || (0..span.len()).rev().step_by(stride).chain([0]);
    let pairs = knots().flat_map(|from| knots().filter(move |to| from < *to).map(move |to| (from, to)));
    let count = span.len() as f64;
    let criterion = |error: f64, parameters: f64| count * error.ln() + parameters * count.ln();
    // The parameters are the two levels, plus the start and the end unless they coincide with the span's.
    let of_ramp = |(from, to): (usize, usize)| {
        let parameters = 2 + u8::from(from > 0) + u8::from(to + 1 < span.len());
        (criterion(fit.ramp(from, to).0, parameters.into()), from, to)
    };
    let (ramp, from, to) = pairs.map(of_ramp).min_by(|a, b| a.0.total_cmp(&b.0))?;
    // A change point may be off by a few observations, so compare with the best single step too.
    let of_step = (1..span.len()).map(|to| fit.ramp(to - 1, to).0).fold(f64::INFINITY, f64::min);
    let of_steps: f64 =
        ends.windows(2).map(|level| RampFitter::new(&values[level[0]..level[1]]).squares).sum();
    let steps = criterion(of_steps, 2.0 * changes.len() as f64 + 1.0).min(criterion(of_step, 3.0));
    let is_drift = to - from >= FEWEST_BETWEEN && ramp + MIN_BIC_MARGIN < steps;
    let (_, before, after) = fit.ramp(from, to);
    is_drift.then_some(Slope { changes, from: start + from, to: start + to, before, after })
}

/// Prefix sums from which any ramp is fitted to the values by least squares in constant time.
struct RampFitter {
    mean: f64,
    /// The sum of the squared deviations from the mean.
    squares: f64,
    /// For each index, the sums of the deviations y and of t · y over all earlier indexes t.
    sums: Vec<(f64, f64)>,
}

impl RampFitter {
    fn new(values: &[f64]) -> RampFitter {
        let mean = values.iter().sum::<f64>() / values.len() as f64;
        let mut sums = vec![(0.0, 0.0)];
        let mut squares = 0.0;
        for (index, deviation) in values.iter().map(|value| value - mean).enumerate() {
            let (plain, weighted) = sums[index];
            sums.push((plain + deviation, weighted + index as f64 * deviation));
            squares += deviation * deviation;
        }
        RampFitter { mean, squares, sums }
    }

    /// Returns the sum of the squared errors and both levels, by regression on x(t) = clamp((t − from) / (to − from),
    /// 0, 1).
    fn ramp(&self, from: usize, to: usize) -> (f64, f64, f64) {
        let count = self.sums.len() - 1;
        let length = (to - from) as f64;
        let later = (count - to) as f64;
        let start = self.sums[from];
        let end = self.sums[to];
        let all = self.sums[count];
        let x = (length - 1.0) / 2.0 + later;
        let xx = (length - 1.0) * (2.0 * length - 1.0) / (6.0 * length) + later;
        let xy = (end.1 - start.1 - from as f64 * (end.0 - start.0)) / length + all.0 - end.0;
        let rise = xy / (xx - x * x / count as f64);
        let before = self.mean - rise * x / count as f64;
        ((self.squares - rise * xy).max(0.0), before, before + rise)
    }
}

#[cfg(test)]
mod tests {
    use consensus_bench_stats::change_points;

    use super::*;

    /// Returns the ramps in 60 values with noise of up to 1 %.
    fn ramps_of(seed: u64, level: impl Fn(f64) -> f64) -> Vec<Slope> {
        let mut state = seed;
        let mut noise = || {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (state >> 40) as f64 / f64::from(1 << 23) - 1.0
        };
        let values: Vec<_> = (0..60).map(|run| level(f64::from(run)) + noise()).collect();
        ramps(&values, &change_points(&values, 0.01, 1).iter().map(|change| change.index).collect::<Vec<_>>())
    }

    #[test]
    fn a_slope_is_one_drift_of_its_whole_size() {
        for seed in 0..10 {
            for (from, to) in [(0.0, 59.0), (20.0, 40.0)] {
                let level = |run: f64| {
                    if run == 30.0 {
                        150.0
                    } else {
                        100.0 + 9.2 * ((run - from) / (to - from)).clamp(0.0, 1.0)
                    }
                };
                let found = ramps_of(seed, level);
                let [ramp] = &found[..] else { panic!("seed {seed}: {found:?}") };
                assert!((ramp.after - ramp.before - 9.2).abs() < 1.2, "seed {seed}: {ramp:?}");
                assert!(
                    (ramp.from as f64 - from).abs() < 7.0 && (ramp.to as f64 - to).abs() < 7.0,
                    "seed {seed}: {ramp:?}"
                );
            }
        }
    }

    #[test]
    fn steps_are_no_drift() {
        for seed in 0..10 {
            for (height, every) in [(2.0, 30.0), (50.0, 30.0), (4.0, 15.0)] {
                assert_eq!(ramps_of(seed, |run| 100.0 + height * (run / every).floor()), [], "seed {seed}");
            }
        }
    }
}
