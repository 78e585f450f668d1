//! Detects changes in the level or spread of a series with E-divisive (Matteson & James, *A nonparametric approach for
//! multiple change point analysis of multivariate data*, JASA 109, 2014). MongoDB monitors its benchmarks with the same
//! method (Daly et al., *The use of change point detection to identify software performance regressions*, ICPE 2020).

use rand::SeedableRng;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;

/// The minimum number of values between two change points. Shorter segments can rarely be distinguished from outliers.
pub const FEWEST_BETWEEN: usize = 5;

/// The minimum length of a series in which a change can be found. With two fewer values, the clearest step has a p of 2
/// in 252, which the sampling error of [`PERMUTATIONS`] can push above 0.01.
pub const FEWEST_VALUES: usize = 2 * FEWEST_BETWEEN + 2;

/// The maximum number of permutations for a p value.
pub const PERMUTATIONS: usize = 999;

/// The relative tolerance for sums of the same distances in a different order.
const ROUNDING_TOLERANCE: f64 = 1e-9;

/// A place where a series changes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ChangePoint {
    /// The index of the first value after the change.
    pub index: usize,
    /// The share of permutations that show a change at least as large. It is at least 1 / ([`PERMUTATIONS`] + 1).
    pub p: f64,
}

/// The best position at which to split a segment.
#[derive(Clone, Copy)]
struct Split {
    /// The index of the first value of the right side.
    at: usize,
    /// The scaled energy statistic, the paper's Q.
    statistic: f64,
}

/// Returns the change points of a series, in order. Finds none if the series has fewer than [`FEWEST_VALUES`] values or
/// a value that is not finite.
///
/// The search bisects as in section 3 of the paper, with distances to the power of 1. Among all segments, the split
/// with the largest energy statistic is tested against random permutations within the segments, and is kept if its p is
/// at most `significance`. The first rejected split ends the search. A series of independent values without a change
/// therefore yields a change point with probability at most `significance`. Autocorrelated values yield more.
///
/// Shifting or scaling the values makes no difference, and the same seed gives the same p. Each permutation takes time
/// quadratic in the number of values, and few permutations are needed if there is no change.
pub fn change_points(values: &[f64], significance: f64, seed: u64) -> Vec<ChangePoint> {
    let mut found = Vec::new();
    let Some(values) = normalised(values) else { return found };
    if values.len() < FEWEST_VALUES {
        return found;
    }
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    // The segment boundaries: the ends of the series and the change points found so far.
    let mut ends = vec![0, values.len()];
    while let Some(split) = best_split(&values, &ends) {
        let Some(p) = p_value(&values, &ends, split.statistic, significance, &mut random) else { break };
        found.push(ChangePoint { index: split.at, p });
        ends.push(split.at);
        ends.sort_unstable();
    }
    found.sort_by_key(|change| change.index);
    found
}

/// Scales the values to the range from 0 to 1, so that sums cannot overflow. Returns `None` if they are all equal or
/// not all finite.
fn normalised(values: &[f64]) -> Option<Vec<f64>> {
    let least = values.iter().copied().fold(f64::INFINITY, f64::min);
    let most = values.iter().copied().fold(f64::NEG_INFINITY, f64::max);
    // Halve first, because the difference of two large numbers may overflow.
    let half_range = most / 2.0 - least / 2.0;
    let is_finite = values.iter().all(|value| value.is_finite());
    (is_finite && half_range > 0.0)
        .then(|| values.iter().map(|value| (value / 2.0 - least / 2.0) / half_range).collect())
}

/// Returns the best split among all segments, or `None` if all are too short or constant.
fn best_split(values: &[f64], ends: &[usize]) -> Option<Split> {
    let mut best: Option<Split> = None;
    for segment in ends.windows(2) {
        let Some(split) = split_segment(&values[segment[0]..segment[1]]) else { continue };
        if best.is_none_or(|best| exceeds(split.statistic, best.statistic)) {
            best = Some(Split { at: segment[0] + split.at, ..split });
        }
    }
    best
}

/// Returns the split of a segment with the largest statistic (equations 6 and 7 of the paper). The left side has `left`
/// values. The right side stops at `end`, because later values may belong to another change.
fn split_segment(segment: &[f64]) -> Option<Split> {
    let count = segment.len();
    // Sums of the distances within `segment[start..end]`, for each start, as the end moves on.
    let mut within = vec![0.0; count];
    // Sums of the distances within `segment[..left]`, for each `left`.
    let mut within_left = vec![0.0; count + 1];
    let mut best: Option<Split> = None;
    for end in 1..=count {
        let last = segment[end - 1];
        let mut to_last = 0.0;
        for start in (0..end - 1).rev() {
            to_last += (segment[start] - last).abs();
            within[start] += to_last;
        }
        within_left[end] = within[0];
        for left in FEWEST_BETWEEN..=end.saturating_sub(FEWEST_BETWEEN) {
            let between = within[0] - within_left[left] - within[left];
            let statistic = energy(left, end - left, within_left[left], within[left], between);
            if statistic > 0.0 && best.is_none_or(|best| exceeds(statistic, best.statistic)) {
                best = Some(Split { at: left, statistic });
            }
        }
    }
    best
}

/// Returns the scaled energy statistic of two samples of these sizes, from the sums of distances within each and
/// between them.
fn energy(left: usize, right: usize, within_left: f64, within_right: f64, between: f64) -> f64 {
    let m = left as f64;
    let n = right as f64;
    let pairs = |count: f64| count * (count - 1.0) / 2.0;
    let distance = 2.0 * between / (m * n) - within_left / pairs(m) - within_right / pairs(n);
    m * n / (m + n) * distance
}

/// Returns whether `statistic` exceeds `other` by more than a rounding error.
fn exceeds(statistic: f64, other: f64) -> bool {
    statistic > other * (1.0 + ROUNDING_TOLERANCE)
}

/// Returns the p value of a statistic, or `None` as soon as it is certain to exceed `significance`.
fn p_value(
    values: &[f64],
    ends: &[usize],
    statistic: f64,
    significance: f64,
    random: &mut ChaCha8Rng,
) -> Option<f64> {
    let share = |as_large: usize| as_large as f64 / (PERMUTATIONS + 1) as f64;
    let mut shuffled = values.to_vec();
    // The observed order counts as one of the permutations.
    let mut as_large = 1;
    for _ in 0..PERMUTATIONS {
        ends.windows(2).for_each(|segment| shuffled[segment[0]..segment[1]].shuffle(random));
        let largest = best_split(&shuffled, ends).map_or(0.0, |split| split.statistic);
        if !exceeds(statistic, largest) {
            as_large += 1;
        }
        if share(as_large) > significance {
            return None;
        }
    }
    Some(share(as_large))
}

#[cfg(test)]
mod tests;
