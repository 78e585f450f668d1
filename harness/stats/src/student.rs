//! The mean of a small sample, and the quantiles of Student's t distribution that its 95 % interval needs.

/// The quantile of the normal distribution that leaves 2.5 % above it.
pub(super) const Z: f64 = 1.959_963_984_540_054;

/// The quantiles for one to four degrees of freedom, where the series below is not accurate.
const SMALL_SAMPLE_QUANTILES: [f64; 4] = [12.706_205, 4.302_653, 3.182_446, 2.776_445];

/// The mean of a sample, with its uncertainty.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Mean {
    /// The arithmetic mean.
    pub value: f64,
    /// The standard error.
    pub error: f64,
    /// Half the width of the 95 % interval.
    pub margin: f64,
}

impl Mean {
    /// Returns the mean, or `None` for fewer than two values.
    pub fn of(values: &[f64]) -> Option<Mean> {
        let count = Some(values.len()).filter(|&count| count > 1)? as f64;
        let value = values.iter().sum::<f64>() / count;
        let squares: f64 = values.iter().map(|one| (one - value).powi(2)).sum();
        let error = (squares / (count - 1.0) / count).sqrt();
        Some(Mean { value, error, margin: t_quantile(values.len()) * error })
    }
}

/// Returns the 97.5 % quantile for the mean of `count` observations (Abramowitz and Stegun 26.7.5).
pub(super) fn t_quantile(count: usize) -> f64 {
    if let Some(&quantile) = SMALL_SAMPLE_QUANTILES.get(count.saturating_sub(2)) {
        return quantile;
    }
    let freedom = (count - 1) as f64;
    let terms = [
        (Z.powi(3) + Z) / 4.0,
        (5.0 * Z.powi(5) + 16.0 * Z.powi(3) + 3.0 * Z) / 96.0,
        (3.0 * Z.powi(7) + 19.0 * Z.powi(5) + 17.0 * Z.powi(3) - 15.0 * Z) / 384.0,
    ];
    Z + terms.iter().zip(1..).map(|(term, power)| term / freedom.powi(power)).sum::<f64>()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// R's `t.test` gives t = 4.0621 and the interval 0.7001 to 2.4599 for these differences of its data set `sleep`.
    #[test]
    fn the_mean_agrees_with_students_own_example() {
        let mean = Mean::of(&[1.2, 2.4, 1.3, 1.3, 0.0, 1.0, 1.8, 0.8, 4.6, 1.4]).unwrap();
        assert!(
            (mean.value / mean.error - 4.0621).abs() < 1e-4 && (mean.margin - 0.8799).abs() < 1e-3,
            "{mean:?}"
        );
        assert_eq!(Mean::of(&[1.0]), None);
    }

    #[test]
    fn agrees_with_the_printed_tables() {
        for (count, expected) in [(2, 12.706), (5, 2.776), (6, 2.571), (12, 2.201), (31, 2.042)] {
            assert!((t_quantile(count) - expected).abs() < 0.005, "{count}: {}", t_quantile(count));
        }
    }
}
