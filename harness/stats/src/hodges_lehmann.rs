//! The Hodges-Lehmann estimate of the shift of paired differences, which assumes no particular distribution.

use super::bootstrap::INTERVAL_LEVEL;
use super::median::median;
use super::signed_rank::{MAX_EXACT_DIFFERENCES, rank_sum_counts};

/// The normal quantile for a two-sided interval at [`INTERVAL_LEVEL`].
const Z_95: f64 = 1.959_963_985;

/// Returns the median of the means of all pairs of differences, including each difference paired with itself (Hodges
/// and Lehmann 1963). This is the estimate of the shift that corresponds to the signed-rank test. One outlier in thirty
/// hardly moves it. Returns `None` without differences.
pub fn hodges_lehmann(differences: &[f64]) -> Option<f64> {
    median(&mut walsh_averages(differences))
}

/// Returns the interval around [`hodges_lehmann`] that contains every shift which the signed-rank test does not reject
/// (Hollander, Wolfe and Chicken, 3.3). For symmetric differences its coverage is at least 95 %, however few they are.
/// It is exact for up to 25 differences, and uses the normal approximation for more. Returns `None` with fewer than
/// six, for which no interval reaches that level.
pub fn hodges_lehmann_interval(differences: &[f64]) -> Option<(f64, f64)> {
    let count = differences.len();
    let tail = (1.0 - INTERVAL_LEVEL) / 2.0;
    // The number of sums of positive ranks in the rejection tail determines the rank of each end.
    let left_out = if count <= MAX_EXACT_DIFFERENCES {
        let ranks: Vec<usize> = (1..=count).collect();
        let all = (1u64 << count) as f64;
        let mut share = 0.0;
        let rare = rank_sum_counts(&ranks).into_iter().take_while(|&ways| {
            share += ways as f64 / all;
            share <= tail
        });
        rare.count()
    } else {
        let n = count as f64;
        let variance = n * (n + 1.0) * (2.0 * n + 1.0) / 24.0;
        (n * (n + 1.0) / 4.0 - Z_95 * variance.sqrt()) as usize
    };
    let mut means = walsh_averages(differences);
    means.sort_by(f64::total_cmp);
    let from_the_end = left_out.checked_sub(1)?;
    Some((means[from_the_end], means[means.len() - 1 - from_the_end]))
}

/// Returns the means of all pairs, including each value paired with itself.
fn walsh_averages(differences: &[f64]) -> Vec<f64> {
    let mut means = Vec::with_capacity(differences.len() * (differences.len() + 1) / 2);
    for (index, &one) in differences.iter().enumerate() {
        means.extend(differences[index..].iter().map(|&other| one / 2.0 + other / 2.0));
    }
    means
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rand::{Rng, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::super::signed_rank::signed_rank_p;
    use super::*;

    #[test]
    fn a_published_example_is_reproduced() {
        // Depression scores before and after, in thousandths, Hollander and Wolfe (1973), examples 3.1 and
        // 3.3: the estimate of the change is −0.46.
        let before = [1_830, 500, 1_620, 2_480, 1_680, 1_880, 1_550, 3_060, 1_300];
        let after = [878, 647, 598, 2_050, 1_060, 1_290, 1_060, 3_140, 1_290];
        let differences: Vec<f64> =
            before.iter().zip(after).map(|(before, after)| f64::from(after - before)).collect();
        let found = hodges_lehmann(&differences).unwrap();
        assert!((found + 460.0).abs() < 0.5, "{found}");
    }

    #[test]
    fn small_samples_are_as_counted_by_hand() {
        assert_eq!(hodges_lehmann(&[]), None);
        assert_eq!(hodges_lehmann(&[3.0]), Some(3.0));
        // Means: 1, 2.5, 4 and their median.
        assert_eq!(hodges_lehmann(&[1.0, 4.0]), Some(2.5));
        // Means of 0, 1, 10: 0, 0.5, 5, 1, 5.5, 10.
        assert_eq!(hodges_lehmann(&[0.0, 1.0, 10.0]), Some(3.0));
    }

    #[test]
    fn a_published_interval_is_reproduced_and_five_are_too_few() {
        // The same example, 3.4: the 96 % interval of the change is from −0.786 to −0.010.
        let before = [1_830, 500, 1_620, 2_480, 1_680, 1_880, 1_550, 3_060, 1_300];
        let after = [878, 647, 598, 2_050, 1_060, 1_290, 1_060, 3_140, 1_290];
        let differences: Vec<f64> =
            before.iter().zip(after).map(|(before, after)| f64::from(after - before)).collect();
        assert_eq!(hodges_lehmann_interval(&differences), Some((-786.0, -10.0)));
        assert_eq!(hodges_lehmann_interval(&[1.0; 5]), None);
        assert_eq!(hodges_lehmann_interval(&[1.0, 2.0, 3.0, 4.0, 5.0, 9.0]), Some((1.0, 9.0)));
    }

    #[test]
    fn an_interval_excludes_zero_exactly_when_the_test_rejects_it() {
        let mut random = ChaCha8Rng::seed_from_u64(3);
        for count in (6..=25).flat_map(|count| [count; 20]) {
            let differences: Vec<f64> = (0..count).map(|_| random.random::<f64>() - 0.3).collect();
            let (low, high) = hodges_lehmann_interval(&differences).unwrap();
            let rejected = signed_rank_p(&differences) <= 0.05;
            assert_eq!(low > 0.0 || high < 0.0, rejected, "{count}: {low} to {high}");
        }
    }

    #[test]
    fn interval_has_nominal_coverage_for_small_and_large_samples() {
        let mut random = ChaCha8Rng::seed_from_u64(4);
        for count in [6, 8, 12, 40] {
            let held = (0..400)
                .filter(|_| {
                    let mut normal = || (0..12).map(|_| random.random::<f64>()).sum::<f64>() - 6.0;
                    let differences: Vec<f64> = (0..count).map(|_| 0.5 + normal()).collect();
                    let (low, high) = hodges_lehmann_interval(&differences).unwrap();
                    (low..=high).contains(&0.5)
                })
                .count();
            // 95 % minus three standard errors.
            assert!(held >= 367, "{held} of 400 with {count}");
        }
    }

    proptest! {
        #[test]
        fn estimate_follows_shifts_and_ignores_order(
            values in proptest::collection::vec(-1e6f64..1e6, 1..30), by in -1e6f64..1e6,
        ) {
            let found = hodges_lehmann(&values).unwrap();
            let mut moved: Vec<f64> = values.iter().map(|value| value + by).collect();
            moved.reverse();
            prop_assert!((hodges_lehmann(&moved).unwrap() - found - by).abs() < 1e-6);
        }
    }
}
