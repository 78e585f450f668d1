//! The harmonic mean, which is the overall rate of several periods with equal work.

/// Returns the harmonic mean of rates.
///
/// If each period does the same amount of work, total work over total time is the harmonic mean of their rates. The
/// arithmetic mean would give fast periods too much weight. A rate of zero stands for a period that never ended, and
/// makes the mean zero. Returns `None` if there are no rates, or if one is negative or not finite.
pub fn harmonic_mean(rates: &[f64]) -> Option<f64> {
    if rates.is_empty() || !rates.iter().all(|rate| *rate >= 0.0 && rate.is_finite()) {
        return None;
    }
    let mean_time = rates.iter().map(|rate| rate.recip()).sum::<f64>() / rates.len() as f64;
    Some(mean_time.recip())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn is_all_work_over_all_time() {
        // A hundred kilometres at 30 km/h and a hundred at 60 km/h take five hours.
        assert!((harmonic_mean(&[30.0, 60.0]).unwrap() - 40.0).abs() < 1e-12);
        assert_eq!(harmonic_mean(&[8.0]), Some(8.0));
        assert_eq!(harmonic_mean(&[8.0, 0.0]), Some(0.0));
    }

    #[test]
    fn empty_or_invalid_rates_have_no_mean() {
        for odd in [&[][..], &[1.0, -1.0], &[f64::NAN], &[f64::INFINITY, 1.0]] {
            assert_eq!(harmonic_mean(odd), None, "{odd:?}");
        }
    }
}
