//! Passes a policy's tolerances and numbers of pairs to the paired engine.

use std::time::Duration;

use crate::timings::{BlockQuantity, SamplingPlan, SamplingPolicy};

use super::{PairedPolicy, Policy, Ruling};
use crate::verdict::Tier;

impl Policy {
    /// Returns the settings for a timing, which is reported as `metric`. A quantity's own tolerance replaces the tier's.
    pub(crate) fn timing_ruling(&self, row: &str, quantity: &BlockQuantity, metric: &str) -> Ruling {
        self.ruling_with(Tier::Paired, row, metric, Some(quantity))
    }
}

/// Returns the quantity with the policy's tolerance for a row.
pub fn with_tolerance_of_row(quantity: BlockQuantity, policy: &Policy, row: &str) -> BlockQuantity {
    BlockQuantity {
        tolerance: policy.timing_ruling(row, &quantity, quantity.metric.name()).tolerance,
        ..quantity
    }
}

impl Policy {
    /// Returns the time that the policy gives to measurements.
    pub fn time_budget(&self) -> Duration {
        Duration::from_secs_f64(60.0 * self.budget.minutes)
    }
}

/// Returns the plan for comparisons under a policy.
pub fn sampling_plan(policy: &PairedPolicy, seed: u64) -> SamplingPlan {
    let &PairedPolicy { significance, screen_pairs, confirm_pairs, block_ms, run_delay, .. } = policy;
    SamplingPlan::new(SamplingPolicy { significance, screen_pairs, confirm_pairs, block_ms, run_delay }, seed)
}

/// Returns the name of a protocol's row.
pub fn row(protocol: &str) -> String {
    format!("commit/{protocol}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_that_names_a_quantity_or_its_benchmark_applies_as_written() {
        let of_pause = |rule: &str| {
            let policy = Policy::parse("p".as_ref(), &format!("[[rule]]\ntier = 'paired'\n{rule}")).unwrap();
            with_tolerance_of_row(BlockQuantity::PAUSE, &policy, "long_life/a").tolerance
        };
        assert_eq!(of_pause("scenario = 'long_life'\ntolerance = 0.9"), 0.9);
        assert_eq!(of_pause("metric = 'longest_pause_ns'\ntolerance = 0.05"), 0.05);
        assert_eq!(["tolerance = 0.05", "tolerance = 0.9"].map(of_pause), [0.5, 0.9]);
    }
}
