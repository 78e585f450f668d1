//! Fits comparisons into a time budget by shortening blocks, reducing rounds, or dropping the slowest comparisons.

use std::time::{Duration, Instant};

/// The minimum number of rounds needed to distinguish a regression from chance.
const MIN_ROUNDS: usize = 8;

/// Returns the time available per block if `blocks` blocks must fit into `budget`.
pub fn time_per_block(budget: Duration, blocks: usize) -> Duration {
    budget.div_f64(blocks.max(1) as f64)
}

/// The planned number of rounds of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PlannedRounds {
    pub(super) comparison: usize,
    /// The duration of one round.
    pub(super) round_duration: Duration,
    pub(super) count: usize,
}

/// The time by which all rounds should be over, or `None` if there is no limit.
pub(super) struct Deadline(pub(super) Option<Instant>);

impl Deadline {
    /// Returns how many times `wanted` fits into the remaining time.
    fn times_that_fit(&self, wanted: Duration) -> f64 {
        let Some(until) = self.0 else { return f64::INFINITY };
        until.saturating_duration_since(Instant::now()).as_secs_f64() / wanted.as_secs_f64().max(1e-9)
    }

    /// Returns the number of rounds of all these comparisons that fit into the remaining time.
    pub(super) fn rounds_that_fit(&self, planned: &[PlannedRounds]) -> usize {
        self.times_that_fit(planned.iter().map(|one| one.round_duration).sum()) as usize
    }

    /// Reduces the rounds of all comparisons proportionally to fit the remaining time, but not below `MIN_ROUNDS`.
    /// Returns the lowest remaining count, or `None` if all rounds already fit.
    pub(super) fn reduce_rounds(&self, planned: &mut [PlannedRounds]) -> Option<usize> {
        let share =
            self.times_that_fit(planned.iter().map(|one| one.round_duration * one.count as u32).sum());
        if share >= 1.0 {
            return None;
        }
        for one in &mut *planned {
            one.count = ((one.count as f64 * share) as usize).max(MIN_ROUNDS);
        }
        planned.iter().map(|one| one.count).min()
    }

    /// Drops the slowest comparisons until there is time for the rest, and returns each with the duration of its round.
    pub(super) fn drop_slowest(&self, planned: &mut Vec<PlannedRounds>) -> Vec<(usize, Duration)> {
        planned.sort_by_key(|one| one.round_duration);
        let mut left_out = Vec::new();
        while self.rounds_that_fit(planned) < MIN_ROUNDS
            && let Some(slowest) = planned.pop()
        {
            left_out.push((slowest.comparison, slowest.round_duration));
        }
        left_out
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slowest_comparisons_are_dropped_to_meet_the_deadline() {
        let planned = |seconds: &[u64]| -> Vec<PlannedRounds> {
            let of = |&s: &u64| PlannedRounds {
                comparison: s as usize,
                round_duration: Duration::from_secs(s),
                count: 24,
            };
            seconds.iter().map(of).collect()
        };
        let deadline = Deadline(Some(Instant::now() + Duration::from_secs(20_000)));
        let mut all = planned(&[3_000, 100, 1_000]);
        assert_eq!(deadline.drop_slowest(&mut all), [(3_000, Duration::from_secs(3_000))]);
        assert_eq!(all, planned(&[100, 1_000]));
        assert_eq!(deadline.rounds_that_fit(&all), 18);
        // The rounds need 26,400 s, and 20,000 s are available.
        assert_eq!(deadline.reduce_rounds(&mut all), Some(18));
        assert!(all.iter().all(|one| one.count == 18));
        assert_eq!(deadline.reduce_rounds(&mut all), None);
        let mut all = planned(&[3_000, 100]);
        assert!(Deadline(None).drop_slowest(&mut all).is_empty() && all.len() == 2);
    }
}
