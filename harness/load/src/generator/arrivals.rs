//! The arrival times of requests: a sequence of offsets that the seed determines before the first request is sent.

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::phase::Arrivals;

/// The offsets in nanoseconds at which requests are due. They are ascending and less than the duration.
#[derive(Clone, Debug)]
pub struct ArrivalSchedule {
    arrivals: Arrivals,
    rate_per_s: f64,
    end_ns: u64,
    next_ns: f64,
    random: ChaCha8Rng,
}

impl ArrivalSchedule {
    /// Creates a schedule at `rate_per_s` for `duration_s`. The same seed gives the same offsets on every machine.
    pub fn new(arrivals: Arrivals, rate_per_s: f64, duration_s: f64, seed: u64) -> Self {
        let mut schedule = ArrivalSchedule {
            arrivals,
            rate_per_s,
            end_ns: (duration_s * 1e9).round() as u64,
            next_ns: 0.0,
            random: ChaCha8Rng::seed_from_u64(seed),
        };
        if arrivals == Arrivals::Poisson {
            schedule.next_ns = schedule.gap();
        }
        schedule
    }

    /// Extends the schedule to `end_ns` at a new rate. The part of the current gap that lies beyond the old end is
    /// scaled to the new rate, so that a low rate stays correct over any number of short extensions.
    pub fn go_on(&mut self, rate_per_s: f64, end_ns: u64) {
        let old_end = self.end_ns as f64;
        if rate_per_s != self.rate_per_s {
            self.next_ns = old_end + (self.next_ns - old_end).max(0.0) * self.rate_per_s / rate_per_s;
            self.rate_per_s = rate_per_s;
        }
        self.end_ns = end_ns;
    }

    /// Skips the remaining arrivals before the end.
    pub(crate) fn leave_out_rest(&mut self) {
        self.next_ns = self.end_ns as f64;
        if self.arrivals == Arrivals::Poisson {
            // A Poisson process is memoryless, so a new gap can replace the gap that crosses the end.
            self.next_ns += self.gap();
        }
    }

    /// Returns the next offset if it is due by `now_ns`.
    pub(super) fn next_due_by(&mut self, now_ns: u64) -> Option<u64> {
        if self.next_ns <= now_ns as f64 { self.next() } else { None }
    }

    fn gap(&mut self) -> f64 {
        let spacing_ns = 1e9 / self.rate_per_s;
        match self.arrivals {
            Arrivals::Constant => spacing_ns,
            // The gaps of a Poisson process are exponential; 1 - u is never zero.
            Arrivals::Poisson => -(1.0 - self.random.random::<f64>()).ln() * spacing_ns,
        }
    }
}

impl Iterator for ArrivalSchedule {
    type Item = u64;

    fn next(&mut self) -> Option<u64> {
        let due = match self.arrivals {
            // Floating-point error may put a sum of equal gaps just before the end instead of on it.
            Arrivals::Constant => self.next_ns.round() as u64,
            Arrivals::Poisson => self.next_ns as u64,
        };
        if due >= self.end_ns {
            return None;
        }
        self.next_ns += self.gap();
        Some(due)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn constant_arrivals_are_evenly_spaced() {
        let due: Vec<u64> = ArrivalSchedule::new(Arrivals::Constant, 1_000.0, 0.005, 1).collect();
        assert_eq!(due, [0, 1_000_000, 2_000_000, 3_000_000, 4_000_000]);
    }

    #[test]
    fn poisson_arrivals_have_the_expected_rate_and_variance() {
        let due: Vec<u64> = ArrivalSchedule::new(Arrivals::Poisson, 10_000.0, 10.0, 1).collect();
        // 100,000 are expected. The standard deviation of a Poisson count is its square root, 316.
        assert!(due.len().abs_diff(100_000) < 1_600, "{}", due.len());
        let gaps: Vec<f64> = due.windows(2).map(|pair| (pair[1] - pair[0]) as f64).collect();
        let mean = gaps.iter().sum::<f64>() / gaps.len() as f64;
        let variance = gaps.iter().map(|gap| (gap - mean).powi(2)).sum::<f64>() / gaps.len() as f64;
        // Exponential gaps: the standard deviation equals the mean.
        assert!((variance.sqrt() / mean - 1.0).abs() < 0.03);
    }

    #[test]
    fn the_seed_decides_the_offsets() {
        let offsets = |seed| ArrivalSchedule::new(Arrivals::Poisson, 1_000.0, 1.0, seed).collect::<Vec<_>>();
        assert_eq!(offsets(7), offsets(7));
        assert_ne!(offsets(7), offsets(8));
    }

    #[test]
    fn extending_a_schedule_gives_the_same_offsets() {
        for arrivals in [Arrivals::Constant, Arrivals::Poisson] {
            for (rate, seconds) in [(1.0, 4), (3.0, 4), (10.0, 4), (4.0, 4), (2_500.0, 2)] {
                let whole: Vec<u64> = ArrivalSchedule::new(arrivals, rate, seconds as f64, 3).collect();
                let mut pieces = ArrivalSchedule::new(arrivals, rate, 0.0, 3);
                let mut found = Vec::new();
                for piece in 1..=12 {
                    pieces.go_on(rate, seconds * 1_000_000_000 * piece / 12);
                    found.extend(pieces.by_ref());
                }
                assert_eq!(found, whole, "{arrivals:?} at {rate}/s");
                if arrivals == Arrivals::Constant {
                    assert_eq!(found.len(), rate as usize * seconds as usize);
                }
            }
        }
    }

    #[test]
    fn remaining_gap_is_scaled_to_the_new_rate() {
        // At 1/s, 0.5 s of the gap remain after 1.5 s. At twice the rate they take 0.25 s.
        let mut schedule = ArrivalSchedule::new(Arrivals::Constant, 1.0, 1.5, 1);
        assert_eq!(schedule.by_ref().collect::<Vec<_>>(), [0, 1_000_000_000]);
        schedule.go_on(2.0, 3_000_000_000);
        assert_eq!(schedule.collect::<Vec<_>>(), [1_750_000_000, 2_250_000_000, 2_750_000_000]);
    }
}
