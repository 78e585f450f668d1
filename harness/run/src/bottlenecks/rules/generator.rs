//! The rule for a load generator that fell behind, in which case the run does not measure the protocol.

use crate::bottlenecks::facts::Facts;
use crate::bottlenecks::finding::Finding;
use consensus_bench_data::metric;
use consensus_bench_data::results::{Change, Confidence, Resource, Severity};
use consensus_bench_data::threshold::ACHIEVED_AT_LEAST;

/// The name of the rule. When this rule applies, the other rules are skipped.
pub const GENERATOR_LIMITED: &str = "generator-limited";

pub(super) fn generator_limited(facts: &Facts) -> Option<Finding> {
    let achieved = facts.achieved_over_offered.filter(|&achieved| achieved < ACHIEVED_AT_LEAST)?;
    let reason = format!(
        "the generator sent {:.1} % of the offered load, so the generator was the bottleneck, not the system",
        achieved * 100.0
    );
    let action = "offer less than the generator can send, or give it a dedicated core; until then these \
                  numbers do not measure the protocol";
    Some(
        Finding::new(GENERATOR_LIMITED, Resource::Generator, Severity::High, reason)
            .impact(1.0)
            .confidence(Confidence::High)
            .seen(facts, metric::ACHIEVED_OVER_OFFERED.name(), achieved, Some(ACHIEVED_AT_LEAST), "1")
            .change(Change::Surroundings { action: action.into() }),
    )
}
