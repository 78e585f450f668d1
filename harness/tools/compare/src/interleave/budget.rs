//! How comparisons fit into the time that they have: by shorter blocks, by fewer rounds, or without the slowest.

use std::time::{Duration, Instant};

/// Fewer rounds can't tell a regression from chance.
const FEWEST_ROUNDS: usize = 8;

/// How long each block may take if this many are to fit into a budget.
pub fn time_per_block(budget: Duration, blocks: usize) -> Duration {
    budget.div_f64(blocks.max(1) as f64)
}

/// How often a comparison is to be measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Planned {
    pub(super) comparison: usize,
    /// How long a round of it takes.
    pub(super) took: Duration,
    pub(super) count: usize,
}

/// Until when there may be rounds; for ever when there is no end.
pub(super) struct Deadline(pub(super) Option<Instant>);

impl Deadline {
    /// How many times a stretch of time fits into what is left.
    fn times(&self, wanted: Duration) -> f64 {
        let Some(until) = self.0 else { return f64::INFINITY };
        until.saturating_duration_since(Instant::now()).as_secs_f64() / wanted.as_secs_f64().max(1e-9)
    }

    /// For how many rounds of all these there is time.
    pub(super) fn rounds(&self, planned: &[Planned]) -> usize {
        self.times(planned.iter().map(|one| one.took).sum()) as usize
    }

    /// Takes rounds from everyone alike until there is time for all. Returns the fewest that are left, if it took any.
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

    /// Leaves out the slowest until there is time for the rest, and returns them with the time of their round.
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
    fn what_takes_too_long_is_left_out_so_that_the_rest_can_be_measured() {
        let planned = |seconds: &[u64]| -> Vec<Planned> {
            let of = |&s: &u64| Planned { comparison: s as usize, took: Duration::from_secs(s), count: 24 };
            seconds.iter().map(of).collect()
        };
        let deadline = Deadline(Some(Instant::now() + Duration::from_secs(20_000)));
        let mut all = planned(&[3_000, 100, 1_000]);
        assert_eq!(deadline.leave_out(&mut all), [(3_000, Duration::from_secs(3_000))]);
        assert_eq!(all, planned(&[100, 1_000]));
        assert_eq!(deadline.rounds(&all), 18);
        // 26,400 s of 20,000.
        assert_eq!(deadline.shorten(&mut all), Some(18));
        assert!(all.iter().all(|one| one.count == 18));
        assert_eq!(deadline.shorten(&mut all), None);
        let mut all = planned(&[3_000, 100]);
        assert!(Deadline(None).leave_out(&mut all).is_empty() && all.len() == 2);
    }
}
