//! Shares the policy's minutes among the tiers that measure. Builds, schedules and exact counts take none of them, so their
//! verdicts are the same on every machine.

use std::time::{Duration, Instant};

use crate::report::Tier;

/// Returns a tier's share of what is left for it and those after it.
fn weight(tier: Tier) -> f64 {
    match tier {
        Tier::Safety | Tier::Exact => 0.0,
        Tier::Paired => 3.0,
        Tier::Instructions | Tier::Targets => 1.0,
    }
}

/// The time of one gate.
pub(super) struct TimeBudget {
    whole: Duration,
    started: Instant,
    /// The time since the start that does not count.
    pub(super) left_out: Duration,
    tiers: Vec<Tier>,
}

impl TimeBudget {
    /// Counts from now on.
    pub(super) fn of(minutes: f64, tiers: &[Tier]) -> TimeBudget {
        let whole = Duration::from_secs_f64(60.0 * minutes);
        TimeBudget { whole, started: Instant::now(), left_out: Duration::ZERO, tiers: tiers.to_vec() }
    }

    /// Returns when a tier that begins now has to end, so that those after it have their shares. It keeps its own share even if
    /// an earlier tier has taken longer.
    pub(super) fn end_of(&self, tier: Tier) -> Instant {
        let spent = self.started.elapsed().saturating_sub(self.left_out);
        let from_here = self.tiers.iter().skip_while(|&&other| other != tier);
        let all: f64 = from_here.map(|&tier| weight(tier)).sum();
        let share = if all > 0.0 { weight(tier) / all } else { 1.0 };
        let own = weight(tier) / self.tiers.iter().map(|&tier| weight(tier)).sum::<f64>().max(1.0);
        Instant::now() + self.whole.saturating_sub(spent).mul_f64(share).max(self.whole.mul_f64(own.min(1.0)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tier_gets_what_earlier_ones_have_left_and_at_least_its_share() {
        let mut budget = TimeBudget::of(10.0, &Tier::ALL);
        budget.started = Instant::now().checked_sub(Duration::from_secs(300)).unwrap();
        let minutes = |budget: &TimeBudget, tier| (budget.end_of(tier) - Instant::now()).as_secs_f64() / 60.0;
        // Five are left, of which this tier would get less than its own share of the ten.
        assert!((minutes(&budget, Tier::Paired) - 6.0).abs() < 0.1);
        assert!((minutes(&budget, Tier::Targets) - 5.0).abs() < 0.1);
        budget.left_out += Duration::from_secs(180);
        assert!((minutes(&budget, Tier::Targets) - 8.0).abs() < 0.1);
    }
}
