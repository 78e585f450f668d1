//! Compares two series that were measured block by block under the same conditions: their ratio, and whether it is
//! statistically significant.

use super::hodges_lehmann::{hodges_lehmann, hodges_lehmann_interval};
use super::signed_rank::signed_rank_p;

/// The most values of an estimate, whose work grows with their square. Of more pairs, neighbours are averaged.
const MAX_VALUES: usize = 200;

/// The change from the first to the second value of some pairs. Conditions that affect both values of a pair cancel out.
#[derive(Clone, Debug, PartialEq)]
pub struct PairedShift {
    /// The logarithms of the pairs' ratios.
    pub logs: Vec<f64>,
    /// Their Hodges-Lehmann estimate.
    pub estimate: f64,
    /// Its 95 % interval, or `None` with fewer than six pairs.
    pub interval: Option<(f64, f64)>,
    /// The two-sided p value of the signed-rank test.
    pub p: f64,
}

impl PairedShift {
    /// Estimates the change. Returns `None` without a pair of positive finite values.
    pub fn new(pairs: &[(f64, f64)]) -> Option<PairedShift> {
        let logs = log_ratios(pairs);
        let neighbours = logs.chunks(logs.len().div_ceil(MAX_VALUES).max(1));
        let values: Vec<f64> = neighbours.map(|some| some.iter().sum::<f64>() / some.len() as f64).collect();

        let estimate = hodges_lehmann(&values)?;
        Some(PairedShift {
            logs,
            estimate,
            interval: hodges_lehmann_interval(&values),
            p: signed_rank_p(&values),
        })
    }

    /// Returns the ratio of the second values to the first, and the lower and the upper end of its interval.
    pub fn ratio(&self) -> Option<[f64; 3]> {
        let (lower, upper) = self.interval?;
        Some([self.estimate, lower, upper].map(f64::exp))
    }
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

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rand::{Rng, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    fn ratio(pairs: &[(f64, f64)]) -> Option<[f64; 3]> {
        PairedShift::new(pairs)?.ratio()
    }

    #[test]
    fn swapped_series_have_the_inverse_interval() {
        let rising = [1.0001, 1.0002, 1.0003, 1.001, 1.01, 1.2].map(|second| (1.0, second));
        let [_, _, upper] = ratio(&rising).unwrap();
        let [_, lower, _] = ratio(&rising.map(|(first, second)| (second, first))).unwrap();
        assert!((upper * lower - 1.0).abs() < 1e-12, "{upper} {lower}");
    }

    #[test]
    fn what_both_values_share_cancels_in_any_number_of_pairs() {
        for count in [8, 100_000] {
            // The blocks differ a thousandfold, but their ratios are equal.
            let firsts = (0..count).map(|block| 10f64.powi(block % 4));
            let pairs: Vec<(f64, f64)> = firsts.map(|first| (first, 1.25 * first)).collect();
            assert!(ratio(&pairs).unwrap().iter().all(|value| (value - 1.25).abs() < 1e-9));
        }
    }

    #[test]
    fn blocks_without_two_positive_values_are_left_out_and_five_are_too_few() {
        let mut pairs = vec![(1.0, 2.0), (1.0, 2.1), (1.0, 2.2), (1.0, 2.3), (1.0, 2.4)];
        pairs.extend([(0.0, 1.0), (1.0, 0.0), (f64::NAN, 1.0), (1.0, f64::INFINITY), (-1.0, 1.0)]);
        assert_eq!(ratio(&pairs), None);

        pairs.push((1.0, 1.9));
        let found = PairedShift::new(&pairs).unwrap();
        assert_eq!((found.logs.len(), found.p), (6, 2.0 / 64.0));
        assert!(found.interval.is_some());
    }

    #[test]
    fn ratio_interval_has_about_nominal_coverage() {
        let mut random = ChaCha8Rng::seed_from_u64(9);
        let mut normal = || (0..12).map(|_| random.random::<f64>()).sum::<f64>() - 6.0;
        let mut pair = || {
            let shared = (0.5 * normal()).exp();
            (shared * (0.05 * normal()).exp(), 1.1 * shared * (0.05 * normal()).exp())
        };

        for blocks in [6, 20] {
            let mut is_covered = || {
                let pairs: Vec<(f64, f64)> = (0..blocks).map(|_| pair()).collect();
                ratio(&pairs).is_some_and(|[_, lower, upper]| (lower..=upper).contains(&1.1))
            };
            let covered = (0..2_000).filter(|_| is_covered()).count();
            // A coverage between 93 % and 99 %.
            assert!((1_860..=1_980).contains(&covered), "{covered} of 2000");
        }
    }

    proptest! {
        #[test]
        fn any_series_can_be_compared(pairs in proptest::collection::vec((any::<f64>(), any::<f64>()), 0..60)) {
            if let Some(found) = PairedShift::new(&pairs) {
                prop_assert!(found.ratio().is_none_or(|[ratio, lower, upper]| lower <= ratio && ratio <= upper), "{:?}", found);
                prop_assert!((0.0..=1.0).contains(&found.p), "{:?}", found);
            }
        }
    }
}
