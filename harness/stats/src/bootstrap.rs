//! The bootstrap (Efron 1979), which estimates a confidence interval for any statistic from the sample alone.

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::student::{Z, t_quantile};

/// The confidence level: the share of repetitions in which the interval contains the true value, if blocks are
/// independent.
pub(crate) const INTERVAL_LEVEL: f64 = 0.95;

/// Returns the 95 % interval of `statistic` from resamples of `blocks`, drawn with replacement. It is the percentile
/// interval, widened for a small number of blocks as Student's t widens a normal interval (Hesterberg 2015).
///
/// Pass blocks of time (an interval's histogram or count) rather than single requests. Neighbouring requests share a
/// queue, so resampling them would make the interval too narrow. Returns `None` with fewer than two blocks. The seed
/// makes the result reproducible.
pub fn bootstrap_interval<T>(
    blocks: &[T],
    resamples: usize,
    seed: u64,
    mut statistic: impl FnMut(&[&T]) -> f64,
) -> Option<(f64, f64)> {
    if blocks.len() < 2 {
        return None;
    }
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let estimates = (0..resamples)
        .map(|_| {
            let drawn: Vec<&T> =
                (0..blocks.len()).map(|_| &blocks[random.random_range(0..blocks.len())]).collect();
            statistic(&drawn)
        })
        .collect();
    widened_interval(estimates, blocks.len())
}

/// Returns the interval from the estimates of all resamples of `blocks` blocks, or `None` if there are no estimates. If
/// all estimates are positive, they are widened on a log scale so that no end is negative.
pub(super) fn widened_interval(mut estimates: Vec<f64>, blocks: usize) -> Option<(f64, f64)> {
    let last = estimates.len().checked_sub(1)?;
    estimates.sort_by(f64::total_cmp);
    let tail = (1.0 - INTERVAL_LEVEL) / 2.0;
    let [lower, middle, upper] =
        [tail, 0.5, 1.0 - tail].map(|share| estimates[(share * last as f64).round() as usize]);
    if !middle.is_finite() || estimates[0] == estimates[last] {
        return Some((lower, upper));
    }
    let is_positive = estimates[0] > 0.0;
    let distance = |estimate: f64| if is_positive { (estimate / middle).ln() } else { estimate - middle };
    let finite = estimates.iter().map(|&estimate| distance(estimate)).filter(|distance| distance.is_finite());
    let normal =
        Z * (finite.map(|distance| distance * distance).sum::<f64>() / estimates.len() as f64).sqrt();
    // Resamples vary less than samples do, and their spread is itself an estimate.
    let factor = t_quantile(blocks) / Z * (blocks as f64 / (blocks - 1) as f64).sqrt();
    let [below, above] = [lower, upper].map(|end| factor * distance(end).abs().max(normal));
    Some(match is_positive {
        true => (middle / below.exp(), middle * above.exp()),
        false if estimates[0] == 0.0 => ((middle - below).max(0.0), middle + above),
        false => (middle - below, middle + above),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mean(values: &[&f64]) -> f64 {
        values.iter().copied().sum::<f64>() / values.len() as f64
    }

    #[test]
    fn interval_of_a_normal_mean_has_nominal_coverage() {
        let mut random = ChaCha8Rng::seed_from_u64(5);
        let covered = (0..400u64)
            .filter(|&seed| {
                // The sum of twelve uniforms minus six approximates a normal with mean 0 and variance 1.
                let sample: Vec<f64> =
                    (0..40).map(|_| (0..12).map(|_| random.random::<f64>()).sum::<f64>() - 6.0).collect();
                let (low, high) = bootstrap_interval(&sample, 400, seed, mean).unwrap();
                (low..=high).contains(&0.0)
            })
            .count();
        assert!((372..=394).contains(&covered), "{covered} of 400");
    }

    #[test]
    fn one_block_gives_no_interval_and_equal_blocks_a_point() {
        assert_eq!(bootstrap_interval(&[1.0], 100, 1, mean), None);
        assert_eq!(bootstrap_interval(&[2.0; 5], 100, 1, mean), Some((2.0, 2.0)));
    }
}
