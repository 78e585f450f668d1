//! The jackknife, which estimates the uncertainty of a fit by leaving out one observation at a time.

use super::Interval;
use super::student::t_quantile;

/// The share of two-sided intervals that miss the true value.
const ALPHA: f64 = 0.05;

/// Returns the jackknife+ interval of a prediction (Barber, Candès, Ramdas and Tibshirani, *Predictive inference with
/// the jackknife+*, Annals of Statistics 2021).
///
/// Each pair holds the prediction of the model fitted without observation i, and that model's error on observation i.
/// For any model and noise, the interval contains a new observation from the same distribution with a probability of at
/// least 90 %, and in practice about 95 %. Fewer than 19 pairs can't guarantee this, and the interval then spans all of
/// them. Returns `None` without pairs.
pub fn jackknife_plus(without_each: &[(f64, f64)]) -> Option<Interval> {
    let ends = |sign: f64| {
        let mut ends: Vec<f64> =
            without_each.iter().map(|(value, missed)| value + sign * missed.abs()).collect();
        ends.sort_by(f64::total_cmp);
        ends
    };
    let last = without_each.len().checked_sub(1)?;
    let beyond = (ALPHA * (without_each.len() + 1) as f64).floor() as usize;
    let rank = beyond.saturating_sub(1).min(last);
    Some((ends(-1.0)[rank], ends(1.0)[last - rank]))
}

/// Returns the 95 % interval of a parameter from its leave-one-out values: `value` ± Student's t times the jackknife
/// standard error (Tukey 1958). Returns `None` with fewer than two values.
pub fn jackknife_interval(value: f64, without_each: &[f64]) -> Option<Interval> {
    let count = without_each.len() as f64;
    if count < 2.0 {
        return None;
    }
    let mean = without_each.iter().sum::<f64>() / count;
    let squares: f64 = without_each.iter().map(|without| (without - mean).powi(2)).sum();
    let half = t_quantile(without_each.len()) * ((count - 1.0) / count * squares).sqrt();
    Some((value - half, value + half))
}

#[cfg(test)]
mod tests {
    use rand::{Rng, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    fn normal(random: &mut ChaCha8Rng) -> f64 {
        (0..12).map(|_| random.random::<f64>()).sum::<f64>() - 6.0
    }

    #[test]
    fn the_interval_of_a_mean_is_that_of_its_standard_error() {
        // The jackknife's standard error of a mean is s/√n exactly.
        let sample = [4.0, 8.0, 6.0, 5.0, 3.0, 7.0];
        let sum: f64 = sample.iter().sum();
        let without: Vec<f64> = sample.iter().map(|value| (sum - value) / 5.0).collect();
        let s = (sample.iter().map(|value| (value - sum / 6.0f64).powi(2)).sum::<f64>() / 5.0).sqrt();
        let (low, high) = jackknife_interval(sum / 6.0, &without).unwrap();
        let half = t_quantile(6) * s / 6f64.sqrt();
        assert!((low - (5.5 - half)).abs() < 1e-12 && (high - (5.5 + half)).abs() < 1e-12);
        assert_eq!(jackknife_interval(1.0, &[1.0]), None);
    }

    #[test]
    fn prediction_interval_has_about_nominal_coverage() {
        let mut random = ChaCha8Rng::seed_from_u64(7);
        let held = (0..1_000).filter(|_| {
            let sample: Vec<f64> = (0..30).map(|_| normal(&mut random)).collect();
            let sum: f64 = sample.iter().sum();
            let pairs: Vec<(f64, f64)> =
                sample.iter().map(|value| ((sum - value) / 29.0, value - (sum - value) / 29.0)).collect();
            let (low, high) = jackknife_plus(&pairs).unwrap();
            (low..=high).contains(&normal(&mut random))
        });
        let held = held.count();
        assert!((920..=990).contains(&held), "{held} of 1000");
    }

    #[test]
    fn few_observations_give_the_widest_interval() {
        assert_eq!(jackknife_plus(&[]), None);
        assert_eq!(jackknife_plus(&[(1.0, 0.5), (2.0, -0.25)]), Some((0.5, 2.25)));
    }
}
