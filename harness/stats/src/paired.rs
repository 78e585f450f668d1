//! Compares two series that were measured block by block under the same conditions: their ratio, and whether it is
//! statistically significant.

use super::bootstrap::bootstrap_interval;

/// The minimum number of pairs for a verdict.
pub(crate) const FEWEST_PAIRS: usize = 5;

/// The maximum number of differences for which the signed-rank test is computed exactly, over all assignments of signs.
pub(super) const MAX_EXACT_DIFFERENCES: usize = 25;

/// The result of comparing two paired series.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct PairedRatio {
    /// Pairs that were used.
    pub pairs: usize,
    /// The ratio of the second series to the first: the geometric mean of the pairs' ratios.
    pub ratio: f64,
    /// Lower end of the ratio's 95 % interval.
    pub lower: f64,
    /// Upper end.
    pub upper: f64,
    /// The two-sided p value of the signed-rank test on the logarithms of the ratios: the probability that random signs
    /// are at least as unbalanced.
    pub p: f64,
    /// Whether the interval includes 1: the series do not differ significantly.
    pub tie: bool,
}

/// Returns the ratio of the second value to the first as exp(mean of ln ratios), with a bootstrap interval over the
/// pairs.
///
/// Conditions that affect both blocks of a pair cancel out, which is why pairs are resampled rather than the two
/// series. Pairs without two positive finite values are ignored. Returns `None` with fewer than `FEWEST_PAIRS` pairs.
pub fn paired_ratio(pairs: &[(f64, f64)], resamples: usize, seed: u64) -> Option<PairedRatio> {
    let logs = log_ratios(pairs);
    if logs.len() < FEWEST_PAIRS {
        return None;
    }
    let mean = |sum: f64| sum / logs.len() as f64;
    // Of the ratio, because the bootstrap widens positive estimates on a logarithmic scale.
    let of_drawn = |drawn: &[&f64]| mean(drawn.iter().copied().sum()).exp();
    let (lower, upper) = bootstrap_interval(&logs, resamples, seed, of_drawn)?;
    Some(PairedRatio {
        pairs: logs.len(),
        ratio: mean(logs.iter().sum()).exp(),
        lower,
        upper,
        p: signed_rank_p(&logs),
        tie: lower <= 1.0 && upper >= 1.0,
    })
}

/// Returns ln(second / first) for each pair of positive finite values, and skips the other pairs.
pub fn log_ratios(pairs: &[(f64, f64)]) -> Vec<f64> {
    let usable = |value: f64| value > 0.0 && value.is_finite();
    pairs
        .iter()
        .filter(|(first, second)| usable(*first) && usable(*second))
        // Subtract the logarithms, because the quotient may overflow or underflow.
        .map(|(first, second)| second.ln() - first.ln())
        .collect()
}

/// Returns the two-sided p value of Wilcoxon's signed-rank test (Wilcoxon 1945) that differences are symmetric about
/// zero.
///
/// Zero differences are ignored, and equal differences share the mean of their ranks. For up to 25 differences p is
/// exact for the given ranks, including ties. For more it uses the normal approximation with corrections for ties and
/// continuity (Hollander, Wolfe and Chicken, *Nonparametric Statistical Methods*, 3.1). Returns 1 if all differences
/// are zero.
pub fn signed_rank_p(differences: &[f64]) -> f64 {
    let mut differing: Vec<f64> = differences.iter().copied().filter(|value| value.abs() > 0.0).collect();
    differing.sort_by(|a, b| a.abs().total_cmp(&b.abs()));
    if differing.is_empty() {
        return 1.0;
    }
    // The ranks are doubled, because ties can have half-integer ranks.
    let mut ranks: Vec<usize> = Vec::with_capacity(differing.len());
    let mut tie_correction = 0.0;
    for tied in differing.chunk_by(|a, b| a.abs() == b.abs()) {
        let before = ranks.len();
        let size = tied.len();
        ranks.extend(std::iter::repeat_n(2 * before + size + 1, size));
        tie_correction += (size.pow(3) - size) as f64;
    }
    let positive: usize =
        differing.iter().zip(&ranks).filter(|(value, _)| **value > 0.0).map(|(_, r)| r).sum();
    if differing.len() <= MAX_EXACT_DIFFERENCES {
        exact_p(&ranks, positive)
    } else {
        approximate_p(differing.len() as f64, positive as f64 / 2.0, tie_correction)
    }
}

/// Returns twice the smaller tail probability of the sum of positive ranks, over all assignments of signs.
fn exact_p(ranks: &[usize], positive: usize) -> f64 {
    let ways = rank_sum_counts(ranks);
    // The sums are symmetric about the middle.
    let rarer = positive.min(ways.len() - 1 - positive);
    let at_most: u64 = ways[..=rarer].iter().sum();
    (2.0 * at_most as f64 / (1u64 << ranks.len()) as f64).min(1.0)
}

/// Returns the number of assignments of signs for each possible sum of the positive ranks.
pub(super) fn rank_sum_counts(ranks: &[usize]) -> Vec<u64> {
    let total: usize = ranks.iter().sum();
    let mut ways = vec![0u64; total + 1];
    ways[0] = 1;
    for &rank in ranks {
        for sum in (rank..=total).rev() {
            ways[sum] += ways[sum - rank];
        }
    }
    ways
}

fn approximate_p(n: f64, positive: f64, tie_correction: f64) -> f64 {
    let variance = n * (n + 1.0) * (2.0 * n + 1.0) / 24.0 - tie_correction / 48.0;
    let beyond = ((positive - n * (n + 1.0) / 4.0).abs() - 0.5).max(0.0);
    // Twice the upper tail of the normal distribution beyond z is erfc(z / √2).
    libm::erfc(beyond / (2.0 * variance).sqrt()).min(1.0)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rand::{Rng, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    /// Returns the differences ±1 to ±n. The listed ones are positive, and their sum is the test statistic.
    fn signed(n: usize, positive: &[usize]) -> Vec<f64> {
        (1..=n).map(|rank| if positive.contains(&rank) { rank as f64 } else { -(rank as f64) }).collect()
    }

    #[test]
    fn swapped_series_have_the_inverse_interval() {
        let rising = [1.0001, 1.0002, 1.0003, 1.01, 1.2].map(|second| (1.0, second));
        let [up, down] = [rising, rising.map(|(first, second)| (second, first))]
            .map(|pairs| paired_ratio(&pairs, 2_000, 1).unwrap());
        assert!((up.upper * down.lower - 1.0).abs() < 0.01 && up.tie == down.tie, "{up:?} {down:?}");
    }

    #[test]
    fn exact_p_agrees_with_the_tables() {
        // Tail probabilities P(W ≤ w), Hollander, Wolfe and Chicken, table A.4, and the same as counts.
        for (n, positive, one_sided) in [
            (5, vec![], 1.0 / 32.0),
            (6, vec![2], 3.0 / 64.0),
            (8, vec![3], 5.0 / 256.0),
            (10, vec![8], 25.0 / 1024.0),
            (10, vec![10], 43.0 / 1024.0),
        ] {
            let p = signed_rank_p(&signed(n, &positive));
            assert!((p - 2.0 * one_sided).abs() < 1e-12, "{n} {positive:?}: {p}");
        }
        // Critical values of the two-sided 5 % test: each is significant, and the next higher value is not.
        for (n, critical) in [(6, 0), (10, 8), (15, 25), (20, 52), (25, 89)] {
            let with_sum = |sum: usize| {
                let mut left = sum;
                let positive: Vec<usize> = (1..=n)
                    .rev()
                    .filter(|rank| {
                        let fits = *rank <= left;
                        left -= if fits { *rank } else { 0 };
                        fits
                    })
                    .collect();
                signed_rank_p(&signed(n, &positive))
            };
            assert!(with_sum(critical) <= 0.05 && with_sum(critical + 1) > 0.05, "{n}");
        }
    }

    #[test]
    fn a_published_example_is_reproduced() {
        // Depression scores before and after, in thousandths, Hollander and Wolfe (1973), example
        // 3.1: W = 40, P(W ≥ 40) = 0.0195.
        let before = [1_830, 500, 1_620, 2_480, 1_680, 1_880, 1_550, 3_060, 1_300];
        let after = [878, 647, 598, 2_050, 1_060, 1_290, 1_060, 3_140, 1_290];
        let differences: Vec<f64> =
            before.iter().zip(after).map(|(before, after)| f64::from(before - after)).collect();
        assert_eq!(signed_rank_p(&differences), 2.0 * 10.0 / 512.0);
    }

    #[test]
    fn ties_share_ranks_and_zeros_are_left_out() {
        // Ranks 1.5, 1.5, 3; the positive ones 1.5. Of 8 signings 0, 1.5 (twice) are at most that.
        assert_eq!(signed_rank_p(&[1.0, -1.0, -2.0, 0.0]), 0.75);
        assert_eq!(signed_rank_p(&[0.0, 0.0]), 1.0);
        assert_eq!(signed_rank_p(&[]), 1.0);
    }

    #[test]
    fn the_approximation_takes_over_where_counting_ends() {
        // By counting, and by the approximation's formula: n = 25, w = 100.
        let ranks: Vec<usize> = (1..=25).map(|rank| 2 * rank).collect();
        let exact = exact_p(&ranks, 200);
        let approximate = approximate_p(25.0, 100.0, 0.0);
        assert!((exact - approximate).abs() < 0.003, "{exact} {approximate}");
        // 26 alternating signs: W+ = 182 of a mean of 175.5; z = 6 / sqrt(1550.25) = 0.15239.
        let alternating: Vec<f64> =
            (1..=26).map(|rank| f64::from(rank) * if rank % 2 == 0 { 1.0 } else { -1.0 }).collect();
        assert!((signed_rank_p(&alternating) - 0.878_880).abs() < 1e-5);
        // Thirty equal differences of one sign: variance 30·31·61/24 − (30³ − 30)/48.
        let equal = signed_rank_p(&[1.0; 30]);
        let z = (465.0 / 2.0 - 0.5) / (2_363.75f64 - 561.875).sqrt();
        assert!((equal / libm::erfc(z / 2f64.sqrt()) - 1.0).abs() < 1e-12);
    }

    #[test]
    fn the_ratio_is_the_geometric_mean_and_what_is_shared_cancels() {
        // The blocks differ a thousandfold, but their ratios are equal.
        let pairs: Vec<(f64, f64)> =
            (0..8).map(|block| 10f64.powi(block % 4)).map(|first| (first, 1.25 * first)).collect();
        let found = paired_ratio(&pairs, 200, 1).unwrap();
        assert!((found.ratio - 1.25).abs() < 1e-12 && !found.tie, "{found:?}");
        assert!((found.lower - 1.25).abs() < 1e-12 && (found.upper - 1.25).abs() < 1e-12, "{found:?}");
        assert_eq!((found.pairs, found.p), (8, 2.0 / 256.0));

        let found =
            paired_ratio(&[(1.0, 2.0), (2.0, 1.0), (1.0, 2.0), (2.0, 1.0), (1.0, 1.0)], 200, 1).unwrap();
        assert!((found.ratio - 1.0).abs() < 1e-12 && found.tie && found.p == 1.0, "{found:?}");
    }

    #[test]
    fn blocks_without_two_positive_values_are_left_out_and_four_are_too_few() {
        let mut pairs = vec![(1.0, 2.0), (1.0, 2.1), (1.0, 2.2), (1.0, 2.3)];
        for odd in [(0.0, 1.0), (1.0, 0.0), (f64::NAN, 1.0), (1.0, f64::INFINITY), (-1.0, 1.0)] {
            pairs.push(odd);
            assert_eq!(paired_ratio(&pairs, 100, 1), None);
        }
        pairs.push((1.0, 1.9));
        let found = paired_ratio(&pairs, 100, 1).unwrap();
        assert_eq!((found.pairs, found.tie), (5, false));
    }

    #[test]
    fn ratio_interval_has_about_nominal_coverage() {
        let mut random = ChaCha8Rng::seed_from_u64(9);
        let mut covered = |blocks: usize| {
            (0..400u64)
                .filter(|&seed| {
                    let mut normal = || (0..12).map(|_| random.random::<f64>()).sum::<f64>() - 6.0;
                    let pairs: Vec<(f64, f64)> = (0..blocks)
                        .map(|_| {
                            let shared = (0.5 * normal()).exp();
                            (shared * (0.05 * normal()).exp(), 1.1 * shared * (0.05 * normal()).exp())
                        })
                        .collect();
                    let found = paired_ratio(&pairs, 200, seed).unwrap();
                    (found.lower..=found.upper).contains(&1.1)
                })
                .count()
        };
        // A coverage between 93 % and 99 %.
        let few = covered(5);
        let many = covered(20);
        assert!((372..=396).contains(&few), "{few} of 400");
        assert!((372..=396).contains(&many), "{many} of 400");
    }

    proptest! {
        #[test]
        fn any_series_can_be_compared(
            pairs in proptest::collection::vec((any::<f64>(), any::<f64>()), 0..60), seed in any::<u64>(),
        ) {
            if let Some(found) = paired_ratio(&pairs, 20, seed) {
                prop_assert!(found.lower <= found.upper && found.ratio >= 0.0, "{:?}", found);
                prop_assert!((0.0..=1.0).contains(&found.p), "{:?}", found);
            }
        }

        #[test]
        fn p_does_not_depend_on_the_side_or_the_order(
            differences in proptest::collection::vec(-5i32..=5, 0..40), turn in any::<prop::sample::Index>(),
        ) {
            let differences: Vec<f64> = differences.into_iter().map(f64::from).collect();
            let p = signed_rank_p(&differences);
            prop_assert!((0.0..=1.0).contains(&p));
            let turned: Vec<f64> = differences.iter().map(|value| -value).collect();
            prop_assert!((signed_rank_p(&turned) - p).abs() < 1e-12);
            let (front, back) = differences.split_at(turn.index(differences.len() + 1));
            prop_assert_eq!(signed_rank_p(&[back, front].concat()), p);
        }
    }
}
