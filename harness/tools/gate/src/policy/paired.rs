//! Passes a policy's tolerances and numbers of pairs to the paired engine.

use std::time::Duration;

use consensus_bench_paired::{BlockQuantity, SamplingPlan, SamplingPolicy};

use super::{PairedPolicy, Policy};
use crate::report::Tier;

/// Returns the quantity with the policy's tolerance for a protocol, unless it has its own tolerance.
pub fn with_policy_tolerance(quantity: BlockQuantity, policy: &Policy, protocol: &str) -> BlockQuantity {
    if quantity.tolerance > 0.0 { quantity } else { with_tolerance_of_row(quantity, policy, &row(protocol)) }
}

/// Returns the quantity with the policy's tolerance for a row. The tier's default is meant for timings, so it does not
/// loosen the tolerance of a quantity that has its own.
pub fn with_tolerance_of_row(quantity: BlockQuantity, policy: &Policy, row: &str) -> BlockQuantity {
    let tolerance = policy.ruling(Tier::Paired, row, quantity.metric.name()).tolerance;
    let keeps_own = quantity.tolerance > 0.0 && tolerance == policy.paired.tolerance;
    if keeps_own { quantity } else { quantity.with_min_tolerance(tolerance) }
}

/// Returns the time that the policy gives to measurements.
pub fn time_of(policy: &Policy) -> Duration {
    Duration::from_secs_f64(60.0 * policy.budget.minutes)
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
