//! The rule for needlessly frequent heartbeats.

use protocol_core::Role;

use crate::bottlenecks::facts::Facts;
use crate::bottlenecks::finding::{Finding, by_arithmetic};
use consensus_bench_data::metric;
use consensus_bench_data::results::{Change, Confidence, Resource, Severity};

/// The maximum number of heartbeats per election timeout. Six are enough to survive the loss of several.
const MAX_PER_TIMEOUT: f64 = 20.0;
const RECOMMENDED_PER_TIMEOUT: f64 = 6.0;
/// Heartbeats that make up a smaller share of all messages have a negligible cost.
const NEGLIGIBLE_SHARE: f64 = 0.2;

pub(super) fn storm(facts: &Facts) -> Option<Finding> {
    let timing = facts.timing?;
    let heartbeats = facts.heartbeats_per_s?;
    let rate = facts.commits_per_s?;
    let per_election = timing.election_min_ms / timing.heartbeat_ms;
    let share = heartbeats / (heartbeats + rate * facts.messages_per_commit?);
    if per_election <= MAX_PER_TIMEOUT || !share.is_finite() || share <= NEGLIGIBLE_SHARE {
        return None;
    }
    // The round trip is a lower bound, because a reply must arrive before the next heartbeat is due.
    let round_trip_ms = facts.round_trip_ns_max.unwrap_or(0.0) / 1e6;
    let to_ms = (timing.election_min_ms / RECOMMENDED_PER_TIMEOUT).max(2.0 * round_trip_ms).floor();
    let to_ms = to_ms.min(timing.election_min_ms / 2.0);
    let reason = format!(
        "{:.0} heartbeats per second make up {:.0} % of all messages: {per_election:.0} are sent within the shortest \
         election time-out, but {RECOMMENDED_PER_TIMEOUT:.0} are enough",
        heartbeats,
        share * 100.0
    );
    let fewer = timing.heartbeat_ms / to_ms;
    let basis = "heartbeats are periodic, so their rate scales with the interval";
    let found = Finding::new("heartbeat-storm", Resource::Network, Severity::Medium, reason)
        .impact(share)
        .confidence(Confidence::High)
        .seen(facts, metric::HEARTBEATS_PER_S.name(), heartbeats, None, "1/s")
        .seen(facts, "heartbeats_per_election", per_election, Some(MAX_PER_TIMEOUT), "1")
        .seen(facts, "heartbeat_share_of_messages", share, Some(NEGLIGIBLE_SHARE), "1")
        .expected(by_arithmetic(metric::HEARTBEATS_PER_S, fewer, fewer, basis));
    let knob = facts.knobs_of(Role::Heartbeat).find(|knob| knob.nanoseconds().is_some());
    Some(match knob {
        Some(knob) => {
            let to = knob.of_nanoseconds(to_ms * 1e6).unwrap_or(to_ms);
            found.change(Change::Setting { name: knob.name.clone(), from: timing.heartbeat_ms, to })
        }
        None => {
            let action = format!("set the scenario's heartbeat to {to_ms} ms");
            found.change(Change::Surroundings { action })
        }
    })
}
