//! Fits comparisons into a time budget by shortening blocks, reducing rounds, or dropping the slowest comparisons.

use std::time::{Duration, Instant};

/// The minimum number of rounds needed to distinguish a regression from chance.
const FEWEST_ROUNDS: usize = 8;

/// Returns the time available per block if `blocks` blocks must fit into `budget`.
pub fn time_per_block(budget: Duration, blocks: usize) -> Duration {
    budget.div_f64(blocks.max(1) as f64)
}

/// The planned number of rounds of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Planned {
    pub(super) comparison: usize,
    /// The duration of one round.
    pub(super) took: Duration,
    pub(super) count: usize,
}

/// The time by which all rounds should be over, or `None` if there is no limit.
pub(super) struct Deadline(pub(super) Option<Instant>);

impl Deadline {
    /// Returns how many times `wanted` fits into the remaining time.
    fn times(&self, wanted: Duration) -> f64 {
        let Some(until) = self.0 else { return f64::INFINITY };
        until.saturating_duration_since(Instant::now()).as_secs_f64() / wanted.as_secs_f64().max(1e-9)
    }

    /// Returns the number of rounds of all these comparisons that fit into the remaining time.
    pub(super) fn rounds(&self, planned: &[Planned]) -> usize {
        self.times(planned.iter().map(|one| one.took).sum()) as usize
    }

    /// Reduces the rounds of all comparisons proportionally to fit the remaining time, but not below `FEWEST_ROUNDS`.
    /// Returns the lowest remaining count, or `None` if all rounds already fit.
    pub(super) fn shorten(&self, planned: &mut [Planned]) -> Option<usize> {
        let share = self.times(planned.iter().map(|one| one.took * one.count as u32).sum());
        if share >= 1.0 {
            return None;
        }
        for one in &mut *planned {
            one.count = ((one.count as f64 * share) as usize).max(FEWEST_ROUNDS);
        }
        planned.iter().map(|one| one.count).min()
    }

    /// Drops the slowest comparisons until there is time for the rest, and returns each with the duration of its round.
    pub(super) fn leave_out(&self, planned: &mut Vec<Planned>) -> Vec<(usize, Duration)> {
        planned.sort_by_key(|one| one.took);
        let mut left_out = Vec::new();
        while self.rounds(planned) < FEWEST_ROUNDS
            && let Some(slowest) = planned.pop()
        {
            left_out.push((slowest.comparison, slowest.took));
        }
        left_out
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slowest_comparisons_are_dropped_to_meet_the_deadline() {
        let planned = |seconds: &[u64]| -> Vec<Planned> {
            let of = |&s: &u64| Planned { comparison: s as usize, took: Duration::from_secs(s), count: 24 };
            seconds.iter().map(of).collect()
        };
        let deadline = Deadline(Some(Instant::now() + Duration::from_secs(20_000)));
        let mut all = planned(&[3_000, 100, 1_000]);
        assert_eq!(deadline.leave_out(&mut all), [(3_000, Duration::from_secs(3_000))]);
        assert_eq!(all, planned(&[100, 1_000]));
        assert_eq!(deadline.rounds(&all), 18);
        // The rounds need 26,400 s, and 20,000 s are available.
        assert_eq!(deadline.shorten(&mut all), Some(18));
        assert!(all.iter().all(|one| one.count == 18));
        assert_eq!(deadline.shorten(&mut all), None);
        let mut all = planned(&[3_000, 100]);
        assert!(Deadline(None).leave_out(&mut all).is_empty() && all.len() == 2);
    }
}
