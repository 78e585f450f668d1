//! Divides the policy's time budget among the tiers that measure. Builds, schedules and exact counts are not limited by
//! it, so their verdicts are the same on every machine.

use std::time::{Duration, Instant};

use consensus_bench_compare::verdict::Tier;

/// Returns a tier's weight when the remaining time is divided between it and the later tiers.
fn weight(tier: Tier) -> f64 {
    match tier {
        Tier::Safety | Tier::Exact => 0.0,
        Tier::Paired => 3.0,
        Tier::Instructions => 2.0,
        Tier::Targets => 1.0,
    }
}

/// The time budget of one gate run.
pub(crate) struct TimeBudget {
    total: Duration,
    started: Instant,
    /// The elapsed time that does not count against the budget.
    pub(crate) excluded: Duration,
    /// The part of that time that went into builds.
    pub(crate) building: Duration,
    tiers: Vec<Tier>,
}

impl TimeBudget {
    /// Creates a budget that starts now.
    pub(crate) fn new(total: Duration, tiers: &[Tier]) -> TimeBudget {
        let excluded = Duration::ZERO;
        let building = Duration::ZERO;
        TimeBudget { total, started: Instant::now(), excluded, building, tiers: tiers.to_vec() }
    }

    /// Records a build that began at `started` and has just ended.
    pub(crate) fn exclude_build(&mut self, started: Instant) {
        let took = started.elapsed();
        self.excluded += took;
        self.building += took;
    }

    /// Returns the deadline for a tier that begins now, which leaves the later tiers their shares. A tier keeps its own
    /// share even if an earlier tier took longer.
    pub(crate) fn deadline_for(&self, tier: Tier) -> Instant {
        let spent = self.started.elapsed().saturating_sub(self.excluded);
        let from_here = self.tiers.iter().skip_while(|&&other| other != tier);
        let all: f64 = from_here.map(|&tier| weight(tier)).sum();
        let share = if all > 0.0 { weight(tier) / all } else { 1.0 };
        let own = weight(tier) / self.tiers.iter().map(|&tier| weight(tier)).sum::<f64>().max(1.0);
        Instant::now() + self.total.saturating_sub(spent).mul_f64(share).max(self.total.mul_f64(own.min(1.0)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tier_gets_leftover_time_and_at_least_its_share() {
        let mut budget = TimeBudget::new(Duration::from_secs(600), &Tier::ALL);
        budget.started = Instant::now().checked_sub(Duration::from_secs(300)).unwrap();
        let minutes =
            |budget: &TimeBudget, tier| (budget.deadline_for(tier) - Instant::now()).as_secs_f64() / 60.0;
        // Five minutes are left, and the tier keeps its own half of the ten.
        assert!((minutes(&budget, Tier::Paired) - 5.0).abs() < 0.1);
        assert!((minutes(&budget, Tier::Targets) - 5.0).abs() < 0.1);
        budget.excluded += Duration::from_secs(180);
        assert!((minutes(&budget, Tier::Targets) - 8.0).abs() < 0.1);
    }
}
