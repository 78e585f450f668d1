//! The ratio of two estimates, with an interval from the intervals of both.

/// A number with an optional confidence interval.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Estimate {
    /// The estimate.
    pub value: f64,
    /// Ends of its interval.
    pub interval: Option<(f64, f64)>,
}

/// Returns the interval of the relative change from `a` to `b`, where 0.1 means ten per cent more. It has the
/// confidence level of the two given intervals.
///
/// It uses the method of variance estimates recovery (Zou and Donner 2008) on the log scale. The distances from each
/// estimate to the two ends of its interval are kept separate, and distances that move the change in the same direction
/// are added in quadrature. Skewed intervals thus give a skewed result, and no end is an impossible change.
///
/// Returns `None` if an interval is missing, or if a value or an end has no finite logarithm.
pub fn relative_change(a: Estimate, b: Estimate) -> Option<(f64, f64)> {
    let ratio = ratio(a.value, b.value).filter(|ratio| *ratio > 0.0)?;
    let (a_below, a_above) = log_distances(a)?;
    let (b_below, b_above) = log_distances(b)?;
    // The change is least where b is low and a is high.
    let below = b_below.hypot(a_above);
    let above = b_above.hypot(a_below);
    Some((ratio * (-below).exp() - 1.0, ratio * above.exp() - 1.0))
}

/// Returns `b / a`, or `None` if that is not finite.
pub fn ratio(a: f64, b: f64) -> Option<f64> {
    Some(b / a).filter(|ratio| ratio.is_finite())
}

/// Returns the distances from the estimate to the ends of its interval on the log scale. An end on the wrong side of
/// the estimate, which the bootstrap may produce, has distance 0.
fn log_distances(estimate: Estimate) -> Option<(f64, f64)> {
    let (lower, upper) = estimate.interval?;
    let below = (estimate.value / lower).ln();
    let above = (upper / estimate.value).ln();
    let is_interval = estimate.value > 0.0 && lower > 0.0 && lower <= upper && above.is_finite();
    is_interval.then_some((below.max(0.0), above.max(0.0)))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rand::{Rng, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    fn estimate(value: f64, lower: f64, upper: f64) -> Estimate {
        Estimate { value, interval: Some((lower, upper)) }
    }

    #[test]
    fn agrees_with_a_calculation_by_hand() {
        // Distances of 3 % and 4 % on the log scale make 5 %; the ratio is 1.1.
        let around = |value: f64, log: f64| estimate(value, value * (-log).exp(), value * log.exp());
        let (low, high) = relative_change(around(100.0, 0.03), around(110.0, 0.04)).unwrap();
        assert!((low - (1.1 * 0.951_229_424_500_714 - 1.0)).abs() < 1e-12, "{low}");
        assert!((high - (1.1 * 1.051_271_096_376_024 - 1.0)).abs() < 1e-12, "{high}");

        // If one side is exact, the ends are the other side's ends divided by the exact value.
        let (low, high) = relative_change(estimate(8.0, 8.0, 8.0), estimate(4.0, 3.6, 4.4)).unwrap();
        assert!((low + 0.55).abs() < 1e-12 && (high + 0.45).abs() < 1e-12, "{low} {high}");
    }

    #[test]
    fn skewed_interval_gives_a_possible_change() {
        // A median whose interval reaches a stall of the machine.
        let stalled = estimate(60.7e-6, 45.6e-6, 14.4e-3);
        let (low, high) = relative_change(stalled, estimate(82.6e-6, 80.0e-6, 85.0e-6)).unwrap();
        assert!((-0.995..-0.99).contains(&low), "{low}");
        assert!((0.8..0.83).contains(&high), "{high}");
        let (low, high) = relative_change(estimate(82.6e-6, 80.0e-6, 85.0e-6), stalled).unwrap();
        assert!((-0.46..-0.44).contains(&low) && (170.0..180.0).contains(&high), "{low} {high}");
    }

    #[test]
    fn change_needs_both_intervals_and_positive_values() {
        let sure = estimate(2.0, 1.0, 3.0);
        for odd in [
            Estimate { value: 2.0, interval: None },
            estimate(0.0, 0.0, 0.0),
            estimate(2.0, 0.0, 3.0),
            estimate(-2.0, -3.0, -1.0),
            estimate(f64::NAN, 1.0, 2.0),
            estimate(2.0, 3.0, 1.0),
            estimate(2.0, 1.0, f64::INFINITY),
        ] {
            assert_eq!(relative_change(sure, odd), None, "{odd:?}");
            assert_eq!(relative_change(odd, sure), None, "{odd:?}");
        }
        assert_eq!(ratio(0.0, 1.0), None);
        assert_eq!(ratio(4.0, 1.0), Some(0.25));
    }

    #[test]
    fn change_interval_has_about_nominal_coverage() {
        let mut random = ChaCha8Rng::seed_from_u64(7);
        // The sum of twelve uniforms minus six approximates a normal with mean 0 and variance 1.
        let mut measured = |truth: f64, error: f64| {
            let normal = (0..12).map(|_| random.random::<f64>()).sum::<f64>() - 6.0;
            let value = truth + error * normal;
            estimate(value, value - 1.96 * error, value + 1.96 * error)
        };
        let covered = (0..2_000)
            .filter(|_| {
                let (low, high) = relative_change(measured(50.0, 2.0), measured(60.0, 1.0)).unwrap();
                (low..=high).contains(&0.2)
            })
            .count();
        // 1,900 of 2,000, give or take three standard errors.
        assert!((1_870..=1_930).contains(&covered), "{covered} of 2000");
    }

    proptest! {
        #[test]
        fn interval_contains_the_estimate_and_inverts_with_the_sides(
            a in 1e-6f64..1e12, b in 1e-6f64..1e12, wa in 0.0f64..0.5, wb in 0.0f64..0.5,
        ) {
            let a = estimate(a, a * (1.0 - wa), a * (1.0 + wa));
            let b = estimate(b, b * (1.0 - wb), b * (1.0 + wb));
            let (low, high) = relative_change(a, b).unwrap();
            let change = b.value / a.value - 1.0;
            prop_assert!(low <= change + 1e-9 * change.abs() && change <= high + 1e-9 * change.abs());
            let (back_low, back_high) = relative_change(b, a).unwrap();
            prop_assert!(((1.0 + back_low) * (1.0 + high) - 1.0).abs() < 1e-9);
            prop_assert!(((1.0 + back_high) * (1.0 + low) - 1.0).abs() < 1e-9);
        }
    }
}
