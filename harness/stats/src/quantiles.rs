//! A distribution of times that is stored as a few quantiles, from which times can be generated again.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The probabilities whose quantiles are stored. They are denser towards the tail.
const STORED_PROBABILITIES: [f64; 16] =
    [0.0, 0.05, 0.1, 0.2, 0.3, 0.4, 0.5, 0.6, 0.7, 0.8, 0.9, 0.95, 0.98, 0.99, 0.995, 1.0];

/// The share of waits that is attributed to the machine itself. Longer waits were caused by other programs, at a
/// frequency that does not depend on the load.
const UNDISTURBED_SHARE: f64 = 0.98;

/// Returns the nearest-rank quantile of ascending values, or `None` if there are none.
pub fn nearest_rank(ascending: &[u64], quantile: f64) -> Option<u64> {
    let rank = ((quantile * ascending.len() as f64).ceil() as usize).max(1);
    ascending.get(rank - 1).copied()
}

/// A distribution of times, stored as quantiles with linear interpolation between them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Spread {
    /// The number of samples.
    pub n: u64,
    /// Pairs of a probability from 0 to 1 and its quantile in nanoseconds, both in ascending order.
    pub quantiles_ns: Vec<(f64, f64)>,
}

impl Spread {
    /// Builds the distribution of `times`. All quantiles are zero if there are no times.
    pub fn of(mut times: Vec<u64>) -> Spread {
        times.sort_unstable();
        let at = |probability| (probability, nearest_rank(&times, probability).unwrap_or(0) as f64);
        Spread { n: times.len() as u64, quantiles_ns: STORED_PROBABILITIES.map(at).into() }
    }

    /// Returns whether the probabilities ascend from 0 to 1, and the times are finite, non-negative and in order.
    pub fn is_valid(&self) -> bool {
        let ascends = |pair: &[(f64, f64)]| pair[0].0 < pair[1].0 && pair[0].1 <= pair[1].1;
        let ends = self.quantiles_ns.first().zip(self.quantiles_ns.last());
        ends.is_some_and(|(first, last)| first.0 == 0.0 && last.0 == 1.0 && first.1 >= 0.0)
            && self.quantiles_ns.windows(2).all(ascends)
            && self.quantiles_ns.iter().all(|(_, time)| time.is_finite())
    }

    /// Returns the quantile for this probability, in nanoseconds.
    pub fn at(&self, probability: f64) -> f64 {
        let above = self.quantiles_ns.partition_point(|&(known, _)| known < probability);
        match (
            above.checked_sub(1).and_then(|below| self.quantiles_ns.get(below)),
            self.quantiles_ns.get(above),
        ) {
            (Some(&(low, from)), Some(&(high, to))) => {
                from + (to - from) * (probability - low) / (high - low)
            }
            (None, Some(&(_, time))) | (Some(&(_, time)), None) => time,
            (None, None) => 0.0,
        }
    }

    /// Returns the quantile among the times that no other program prolonged.
    pub fn undisturbed_at(&self, probability: f64) -> f64 {
        self.at(UNDISTURBED_SHARE * probability)
    }

    /// Returns the median in nanoseconds.
    pub fn median(&self) -> f64 {
        self.at(0.5)
    }

    /// Returns `count` equally likely times that follow this distribution, in nanoseconds.
    pub fn times(&self, count: usize) -> Vec<u64> {
        (0..count).map(|index| self.at((index as f64 + 0.5) / count as f64) as u64).collect()
    }

    /// Returns the distribution with every time multiplied by `times`.
    pub fn longer(&self, times: f64) -> Spread {
        let longer = |&(probability, time): &(f64, f64)| (probability, time * times);
        Spread { n: self.n, quantiles_ns: self.quantiles_ns.iter().map(longer).collect() }
    }

    /// Returns the distribution with every time reduced by `ns`, but not below zero.
    pub fn less(&self, ns: f64) -> Spread {
        let shorter = |&(probability, time): &(f64, f64)| (probability, (time - ns).max(0.0));
        Spread { n: self.n, quantiles_ns: self.quantiles_ns.iter().map(shorter).collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_nearest_ranks_with_lines_between() {
        assert_eq!(nearest_rank(&[15, 20, 35, 40, 50], 0.3), Some(20));
        assert_eq!(nearest_rank(&[], 0.5), None);
        let spread = Spread::of((1..=1_000).rev().collect());
        assert!(spread.is_valid());
        assert_eq!((spread.median(), spread.at(0.99), spread.at(1.0)), (500.0, 990.0, 1_000.0));
        assert!((spread.at(0.55) - 550.0).abs() < 1e-9);
        assert_eq!((spread.undisturbed_at(0.0), spread.undisturbed_at(1.0)), (1.0, 980.0));
        assert_eq!((spread.less(400.0).median(), spread.longer(1.5).median()), (100.0, 750.0));
        assert_eq!(spread.less(4_000.0).at(1.0), 0.0);
        assert!(Spread::of(Vec::new()).is_valid());
        assert_eq!(spread.times(4), [125, 375, 625, 875]);
    }

    #[test]
    fn descending_or_incomplete_quantiles_are_invalid() {
        let spread = |quantiles_ns: &[(f64, f64)]| Spread { n: 1, quantiles_ns: quantiles_ns.into() };
        assert!(!spread(&[]).is_valid() && !spread(&[(0.0, 1.0), (0.5, 2.0)]).is_valid());
        assert!(!spread(&[(0.0, 2.0), (1.0, 1.0)]).is_valid());
        assert!(spread(&[(0.0, 1.0), (1.0, 1.0)]).is_valid());
    }
}
