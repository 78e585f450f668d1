//! The quantiles of Student's t distribution that 95 % intervals of small samples need.

/// The quantile of the normal distribution that leaves 2.5 % above it.
pub(super) const Z: f64 = 1.959_963_984_540_054;

/// The quantiles for one to four degrees of freedom, where the series below is not accurate.
const SMALL_SAMPLE_QUANTILES: [f64; 4] = [12.706_205, 4.302_653, 3.182_446, 2.776_445];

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

    #[test]
    fn agrees_with_the_printed_tables() {
        for (count, expected) in [(2, 12.706), (5, 2.776), (6, 2.571), (12, 2.201), (31, 2.042)] {
            assert!((t_quantile(count) - expected).abs() < 0.005, "{count}: {}", t_quantile(count));
        }
    }
}
