//! Wilcoxon's signed-rank test.

/// The maximum number of differences for which the signed-rank test is computed exactly, over all assignments of signs.
pub(super) const MAX_EXACT_DIFFERENCES: usize = 25;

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

    use super::*;

    /// Returns the differences ±1 to ±n. The listed ones are positive, and their sum is the test statistic.
    fn signed(n: usize, positive: &[usize]) -> Vec<f64> {
        (1..=n).map(|rank| if positive.contains(&rank) { rank as f64 } else { -(rank as f64) }).collect()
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

    proptest! {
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
