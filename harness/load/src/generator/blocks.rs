//! Quantiles of resampled blocks of time.

use crate::recorder::PackedHistogram;

/// The histograms of blocks, stored as a list of their recorded values. The quantile of a resample then needs only a
/// short scan instead of a sum of whole histograms.
#[derive(Clone, Debug)]
pub struct BlockCounts {
    /// The entries `(value, count, block)`, sorted by value.
    steps: Vec<(u64, u64, usize)>,
    /// The number of values in each block.
    totals: Vec<u64>,
}

impl BlockCounts {
    /// Collects the recorded values of `blocks`.
    pub fn of(blocks: &[&PackedHistogram]) -> Self {
        let mut steps = Vec::new();
        for (block, histogram) in blocks.iter().enumerate() {
            steps.extend(histogram.steps().iter().map(|&(value, count)| (value, count, block)));
        }
        steps.sort_unstable();
        BlockCounts { steps, totals: blocks.iter().map(|histogram| histogram.len()).collect() }
    }

    /// Returns the quantile of the drawn blocks combined, or NaN if they are empty.
    pub fn quantile(&self, quantile: f64, drawn: &[&usize]) -> f64 {
        let mut times = vec![0; self.totals.len()];
        drawn.iter().for_each(|&&block| times[block] += 1);
        let total: u64 = self.totals.iter().zip(&times).map(|(total, times)| total * times).sum();
        let wanted = ((quantile * total as f64).ceil() as u64).max(1);
        // Scan from the nearer end: `wanted` values are at or below the quantile, and the rest are above it.
        let from_below = wanted <= total / 2;
        let needed = if from_below { wanted } else { (total + 1).saturating_sub(wanted) };
        let mut seen = 0;
        let mut reaches = |&&(_, count, block): &&(u64, u64, usize)| {
            seen += count * times[block];
            seen >= needed
        };
        let found = match total {
            0 => None,
            _ if from_below => self.steps.iter().find(&mut reaches),
            _ => self.steps.iter().rev().find(&mut reaches),
        };
        found.map_or(f64::NAN, |&(value, ..)| value as f64)
    }
}

#[cfg(test)]
mod tests {
    use hdrhistogram::Histogram;

    use super::*;

    #[test]
    fn block_quantiles_match_the_summed_histogram() {
        let histogram = |values: std::ops::Range<u64>| {
            let mut histogram = Histogram::<u64>::new_with_bounds(1, 1_000_000_000, 3).unwrap();
            values.for_each(|value| histogram.record(value * 997).unwrap());
            histogram
        };
        let low = histogram(1..3_000);
        let high = histogram(2_000..9_000);
        let counts = BlockCounts::of(&[&PackedHistogram::of(&low), &PackedHistogram::of(&high)]);
        // The high block is drawn twice, as can happen in a resample.
        let mut sum = low.clone();
        sum.add(&high).unwrap();
        sum.add(&high).unwrap();
        for quantile in [0.0, 0.25, 0.5, 0.9, 0.999, 1.0] {
            let expected = sum.value_at_quantile(quantile) as f64;
            assert_eq!(counts.quantile(quantile, &[&1, &0, &1]), expected, "{quantile}");
        }
        assert!(BlockCounts::of(&[]).quantile(0.5, &[]).is_nan());
    }
}
