//! The rule for a load that the cluster did not serve.

use consensus_bench_load::quantity::count;

use crate::bottlenecks::facts::Facts;
use crate::bottlenecks::finding::Finding;
use consensus_bench_data::results::{Change, Confidence, Resource, SERVED_SHARE, Severity};

/// The name of the rule. Its finding comes before the others, because it says how to read them.
pub const LOAD_NOT_SERVED: &str = "load-not-served";

pub(super) fn load_not_served(facts: &Facts) -> Option<Finding> {
    let load = facts.unserved.filter(|load| !load.is_intended)?;
    let reason = format!(
        "the cluster answered {} of the {} requests that were offered per second, so its response times, lag and \
         costs per commit show the backlog and not the protocol",
        count(load.served_per_s),
        count(load.offered_per_s)
    );
    let action = "the load was not served: offer less, or raise the cluster's capacity";
    Some(
        Finding::new(LOAD_NOT_SERVED, Resource::System, Severity::High, reason)
            .impact(1.0 - load.served_share())
            .confidence(Confidence::High)
            .seen(facts, "served_over_offered", load.served_share(), Some(SERVED_SHARE), "1")
            .change(Change::Surroundings { action: action.into() }),
    )
}
