//! Detects changes in the level or spread of a series with E-divisive (Matteson & James, *A nonparametric approach for
//! multiple change point analysis of multivariate data*, JASA 109, 2014). MongoDB monitors its benchmarks with the same
//! method (Daly et al., *The use of change point detection to identify software performance regressions*, ICPE 2020).

use rand::SeedableRng;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;

/// The minimum number of values between two change points. Shorter segments can rarely be distinguished from outliers.
pub const FEWEST_BETWEEN: usize = 5;

/// The minimum length of a series in which a change can be found. With two fewer values, the clearest step has a p of 2
/// in 252, which the sampling error of `PERMUTATIONS` can push above 0.01.
pub const FEWEST_VALUES: usize = 2 * FEWEST_BETWEEN + 2;

/// The maximum number of permutations for a p value.
pub(crate) const PERMUTATIONS: usize = 999;

/// The relative tolerance for sums of the same distances in a different order.
const ROUNDING_TOLERANCE: f64 = 1e-9;

/// A place where a series changes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ChangePoint {
    /// The index of the first value after the change.
    pub index: usize,
    /// The share of permutations that show a change at least as large. It is at least 1 / (`PERMUTATIONS` + 1).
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
///
/// The *spread* of some values is the sum of their distances, divided by one less than their number. The paper's
/// statistic equals 2 (`end` − 1) / `end` times the spread of both sides together, less the spread of each. So the best
/// split for an end is the one with the least spread of its sides, and finding it takes no division.
fn split_segment(segment: &[f64]) -> Option<Split> {
    let count = segment.len();
    // Sums of the distances within `segment[start..end]`, for each start, as the end moves on.
    let mut within = vec![0.0; count];
    // The spread of `segment[..left]` for each `left`, or infinity if that side is too short.
    let mut left_spreads = vec![f64::INFINITY; count + 1];
    // The factors that turn sums into spreads, for `count` values and ever fewer.
    let factors: Vec<f64> = (0..count).map(|fewer| 1.0 / (count - fewer - 1).max(1) as f64).collect();
    let mut best: Option<Split> = None;
    for end in 1..=count {
        let mut to_last = 0.0;
        for (value, sum) in segment[..end].iter().zip(&mut within[..end]).rev() {
            to_last += (value - segment[end - 1]).abs();
            *sum += to_last;
        }
        let factors = &factors[count - end..];
        if end < FEWEST_BETWEEN {
            continue;
        }
        left_spreads[end] = within[0] * factors[0];
        let lefts = end - FEWEST_BETWEEN + 1;
        let statistic_of = |spread: f64| 2.0 * (end - 1) as f64 / end as f64 * (left_spreads[end] - spread);
        let statistic =
            statistic_of(least_spread(&left_spreads[..lefts], &within[..lefts], &factors[..lefts]));
        if statistic > ROUNDING_TOLERANCE * left_spreads[end]
            && best.is_none_or(|best| exceeds(statistic, best.statistic))
        {
            let is_as_good = |&left: &usize| {
                !exceeds(statistic, statistic_of(left_spreads[left] + within[left] * factors[left]))
            };
            best = (0..lefts).find(is_as_good).map(|at| Split { at, statistic });
        }
    }
    best
}

/// Returns the least of `left_spreads[i] + right_sums[i] * factors[i]`. It keeps several minima, so that the processor
/// can work on them at once.
fn least_spread(left_spreads: &[f64], right_sums: &[f64], factors: &[f64]) -> f64 {
    const LANES: usize = 4;
    let mut least = [f64::INFINITY; LANES];
    let whole = left_spreads.len() / LANES * LANES;
    let chunks =
        left_spreads.chunks_exact(LANES).zip(right_sums.chunks_exact(LANES)).zip(factors.chunks_exact(LANES));
    for ((left, right), factor) in chunks {
        for lane in 0..LANES {
            let spread = left[lane] + right[lane] * factor[lane];
            least[lane] = if spread < least[lane] { spread } else { least[lane] };
        }
    }
    let rest =
        (whole..left_spreads.len()).map(|index| left_spreads[index] + right_sums[index] * factors[index]);
    rest.chain(least).fold(f64::INFINITY, f64::min)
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
