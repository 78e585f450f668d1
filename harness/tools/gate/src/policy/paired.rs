//! Passes a policy's tolerances and numbers of pairs to the paired engine.

use consensus_bench_paired::{BlockQuantity, SamplingPlan, SamplingPolicy};

use super::{PairedPolicy, Policy};
use crate::report::Tier;

/// Returns the quantity with the policy's tolerance for a protocol, unless it has its own tolerance.
pub fn with_policy_tolerance(quantity: BlockQuantity, policy: &Policy, protocol: &str) -> BlockQuantity {
    if quantity.tolerance > 0.0 {
        return quantity;
    }
    quantity.with_min_tolerance(policy.ruling(Tier::Paired, &row(protocol), quantity.metric.name()).tolerance)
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
