//! Rules for limits of the links.

use crate::bottlenecks::facts::Facts;
use crate::bottlenecks::finding::Finding;
use consensus_bench_data::results::{Change, Confidence, Resource, Severity};

/// The threshold for the used share of a link's bandwidth.
const MAX_BANDWIDTH_SHARE: f64 = 0.8;
/// The threshold for the share of the median response time that a round trip takes.
const MAX_ROUND_TRIP_SHARE: f64 = 0.5;

pub(super) fn leader_bandwidth(facts: &Facts) -> Option<Finding> {
    let limit = facts.bandwidth_bytes_per_s?;
    let threshold = MAX_BANDWIDTH_SHARE * limit;
    let carried = facts.busiest_link_bytes_per_s().filter(|&carried| carried > threshold)?;
    let reason = format!(
        "the busiest link carried {:.3} MB/s, {:.0} % of its bandwidth",
        carried / 1e6,
        carried / limit * 100.0
    );
    let action = "give the leader's links more bandwidth, or reduce their traffic: use smaller payloads or fewer replicas, \
                  or relay payloads from follower to follower";
    Some(
        Finding::new("leader-bandwidth", Resource::Network, Severity::High, reason)
            .impact(carried / limit)
            .confidence(Confidence::High)
            .seen(facts, "busiest_link_bytes_per_s", carried, Some(threshold), "bytes/s")
            .change(Change::Surroundings { action: action.into() }),
    )
}

pub(super) fn delay_bound(facts: &Facts) -> Option<Finding> {
    let round_trip = facts.round_trip_ns_max?;
    let response = facts.response_ns_p50?;
    let share =
        Some(round_trip / response).filter(|&share| share.is_finite() && share > MAX_ROUND_TRIP_SHARE)?;
    let reason = format!(
        "a round trip of {:.3} ms is {:.0} % of the median response time, so network delay is the bottleneck",
        round_trip / 1e6,
        share * 100.0
    );
    Some(
        Finding::new("resource-constraint", Resource::Network, Severity::Medium, reason)
            .impact(share)
            .confidence(Confidence::High)
            .seen(facts, "round_trip_over_response", share, Some(MAX_ROUND_TRIP_SHARE), "1"),
    )
}
