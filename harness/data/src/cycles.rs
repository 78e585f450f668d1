//! Combines the values of an episode's cycles or seeds, as their quantity [declares](Combination).
//!
//! The clocks differ only in how they give a median's spread. Cycles in real time are a sample, so it has a confidence
//! interval. Seeds are treated as the whole population, so it has their minimum and maximum.

use consensus_bench_stats::{median, median_interval, nearest_rank};

use crate::metric::{Combination, Key, Variant};
use crate::results::Metric;
use crate::scenario::Clock;

/// The value of one cycle or seed.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct CycleValue {
    amount: u64,
    /// The number of requests of which `amount` is a part, or 1 if the value is no share of requests.
    out_of: u64,
}

impl CycleValue {
    /// Creates the share that `part` has of `whole` requests.
    pub fn share(part: u64, whole: u64) -> CycleValue {
        CycleValue { amount: part, out_of: whole }
    }

    /// Returns the value as a number, which for a share lies between 0 and 1.
    pub fn value(self) -> f64 {
        self.amount as f64 / self.out_of as f64
    }
}

impl From<u64> for CycleValue {
    fn from(amount: u64) -> CycleValue {
        CycleValue { amount, out_of: 1 }
    }
}

impl From<bool> for CycleValue {
    fn from(has_happened: bool) -> CycleValue {
        u64::from(has_happened).into()
    }
}

/// Returns the metric of the cycles that have a value, followed by its extremes if it has no interval. Returns nothing if
/// no cycle has a value.
pub fn combine(
    key: &Key,
    clock: &Clock,
    cycles: impl IntoIterator<Item = impl Into<CycleValue>>,
) -> Vec<Metric> {
    let cycles: Vec<CycleValue> = cycles.into_iter().map(Into::into).collect();
    let mut values: Vec<f64> = cycles.iter().map(|cycle| cycle.value()).collect();
    values.sort_by(f64::total_cmp);
    let (Some(&lowest), Some(&highest)) = (values.first(), values.last()) else { return Vec::new() };
    let mut amounts: Vec<u64> = cycles.iter().map(|cycle| cycle.amount).collect();
    amounts.sort_unstable();
    let total: u64 = amounts.iter().sum();
    let out_of: u64 = cycles.iter().map(|cycle| cycle.out_of).sum();

    let combination = key.combination();
    let value = match combination {
        Combination::Median => median(&mut values).unwrap_or(f64::NAN),
        Combination::P90 => nearest_rank(&amounts, 0.9).map_or(f64::NAN, |amount| amount as f64),
        Combination::Minimum => lowest,
        Combination::Maximum => highest,
        Combination::Sum => total as f64,
        Combination::ShareOfRequests | Combination::ShareOfCycles => total as f64 / out_of as f64,
    };

    let count = cycles.len() as u64;
    if combination == Combination::Median && *clock == Clock::Real {
        let range = if count > 1 { Some((lowest, highest)) } else { None };
        return vec![Metric::measured(key, value, median_interval(&mut values).or(range), count)];
    }

    let mut metrics = vec![without_bounds(key, clock, value, count)];
    if matches!(combination, Combination::Median | Combination::ShareOfRequests) {
        metrics.push(without_bounds(&key.with(Variant::Lowest), clock, lowest, count));
        metrics.push(without_bounds(&key.with(Variant::Highest), clock, highest, count));
    }
    metrics
}

/// Returns a metric of `count` cycles that has no interval. It is exact in virtual time.
pub fn without_bounds(key: &Key, clock: &Clock, value: f64, count: u64) -> Metric {
    match clock {
        Clock::Real => Metric::measured(key, value, None, count),
        Clock::Virtual { .. } => Metric { n: count, ..Metric::exact(key, value) },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metric;

    fn clocks() -> [Clock; 2] {
        [Clock::Real, Clock::Virtual { topology: "lan".into(), clients: 1 }]
    }

    fn values(metrics: &[Metric]) -> Vec<f64> {
        metrics.iter().map(|metric| metric.value).collect()
    }

    #[test]
    fn both_clocks_combine_alike() {
        let expected = [
            (metric::UNAVAILABILITY_NS, 2.0),
            (&metric::UNAVAILABILITY_NS.with(Variant::Highest), 45.0),
            (metric::UNAVAILABILITY_NS_P90, 45.0),
            (metric::UNRECOVERED_NS, 1.0),
            (metric::FAILED_REQUESTS, 48.0),
            (metric::READS_FAILED_REQUESTS, 48.0),
            (metric::BYTES_TO_DOWN, 45.0),
        ];
        for clock in clocks() {
            for (key, value) in expected {
                let combined = combine(key, &clock, [1u64, 45, 2]);
                assert_eq!((combined[0].value, combined[0].n), (value, 3), "{key} in {clock:?}");
            }
        }
    }

    #[test]
    fn a_share_covers_the_requests_of_all_cycles() {
        let cycles = [(100, 100), (150, 200), (100, 100)].map(|(part, whole)| CycleValue::share(part, whole));
        for clock in clocks() {
            assert_eq!(values(&combine(metric::AVAILABILITY_RATIO, &clock, cycles)), [0.875, 0.75, 1.0]);
        }
    }

    #[test]
    fn a_median_has_bounds_in_real_time_and_extremes_in_virtual_time() {
        let [real, simulated] = clocks().map(|clock| combine(metric::RECOVERED_NS, &clock, [4u64, 9, 3]));
        assert_eq!(real, [Metric::measured(metric::RECOVERED_NS, 4.0, Some((3.0, 9.0)), 3)]);
        assert_eq!(values(&simulated), [4.0, 3.0, 9.0]);
    }

    #[test]
    fn cycles_without_a_value_give_no_metric() {
        assert_eq!(combine(metric::FAILED_REQUESTS, &Clock::Real, [0u64; 0]), []);
    }
}
