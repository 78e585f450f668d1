//! The rule for a load that the cluster did not serve.

use consensus_bench_load::quantity::count;

use crate::bottlenecks::facts::Facts;
use crate::bottlenecks::finding::{Finding, format_duration};
use consensus_bench_data::results::{Change, Confidence, Resource, SERVED_SHARE, Severity};

/// The name of the rule. Its finding comes before the others, because it says how to read them.
pub const LOAD_NOT_SERVED: &str = "load-not-served";

pub(super) fn load_not_served(facts: &Facts) -> Option<Finding> {
    let load = facts.unserved.filter(|load| !load.is_intended)?;
    // A request without an answer counts with the time-out, so only a time-out puts the median below the floor.
    let too_short =
        facts.response_ns_p50.zip(facts.response_floor_ns()).filter(|(median, floor)| median < floor);
    let (consequence, action) = match too_short {
        Some((_, floor)) => (
            format!(
                "because its links alone take {}, which is more than the time-out",
                format_duration(floor)
            ),
            "the load was not served: raise the scenario's `timeout_ms`",
        ),
        None => (
            "so its response times, lag and costs per commit show the backlog and not the protocol".into(),
            "the load was not served: offer less, or raise the cluster's capacity",
        ),
    };
    let answered = match load.offered_per_s {
        Some(offered) => format!(
            "{} of the {} requests that were offered per second",
            count(load.served_share * offered),
            count(offered)
        ),
        None => format!("{:.0} % of the requests within their time-out", 100.0 * load.served_share),
    };
    let reason = format!("the cluster answered {answered}, {consequence}");
    Some(
        Finding::new(LOAD_NOT_SERVED, Resource::System, Severity::High, reason)
            .impact(1.0 - load.served_share)
            .confidence(Confidence::High)
            .seen(facts, "served_over_offered", load.served_share, Some(SERVED_SHARE), "1")
            .change(Change::Surroundings { action: action.into() }),
    )
}
