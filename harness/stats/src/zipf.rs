//! Estimates the skew of a usage distribution by Zipf's law.

/// Steps of the search; each halves the interval.
const BISECTION_STEPS: usize = 30;
const MAX_EXPONENT: f64 = 3.0;

/// Returns the maximum-likelihood exponent of Zipf's law for these counts, from 0 (uniform use) up to 3. Counts that
/// differ only by chance give slightly more than 0.
pub fn zipf_exponent(mut counts: Vec<u64>) -> f64 {
    counts.retain(|&count| count > 0);
    counts.sort_unstable_by(|a, b| b.cmp(a));
    let logarithms: Vec<f64> = (1..=counts.len()).map(|rank| (rank as f64).ln()).collect();
    let mean = |weights: &dyn Fn(usize) -> f64| {
        let sums = logarithms.iter().enumerate().fold((0.0, 0.0), |(sum, all), (index, logarithm)| {
            let weight = weights(index);
            (sum + weight * logarithm, all + weight)
        });
        sums.0 / sums.1
    };
    // Under the most likely law, the mean logarithm of the rank equals the observed one. Steeper laws have a lower
    // mean.
    let seen = mean(&|index| counts[index] as f64);
    let mut low = 0.0;
    let mut high = MAX_EXPONENT;
    for _ in 0..BISECTION_STEPS {
        let middle = (low + high) / 2.0;
        if mean(&|index| (-middle * logarithms[index]).exp()) > seen {
            low = middle;
        } else {
            high = middle;
        }
    }
    low
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_exponent_comes_back() {
        for exponent in [0.0, 0.5, 0.99, 1.5] {
            let counts = (1..=1_000).map(|rank| (1e6 * f64::from(rank).powf(-exponent)).round() as u64);
            let found = zipf_exponent(counts.rev().collect());
            assert!((found - exponent).abs() < 0.01, "{found} for {exponent}");
        }
        assert_eq!(zipf_exponent(vec![9]), 0.0);
        assert_eq!(zipf_exponent(Vec::new()), 0.0);
    }
}
