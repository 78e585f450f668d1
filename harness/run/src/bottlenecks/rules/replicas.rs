//! Rules for replicas that differ from the others.

use protocol_core::Order;

use crate::bottlenecks::facts::Facts;
use crate::bottlenecks::finding::{Finding, format_duration};
use consensus_bench_data::results::{Change, Confidence, Resource, Severity};

/// A replica is slow if its lag exceeds all four of these limits. The first is a multiple of the other followers' lag.
const MAX_LAG_OVER_PEERS: f64 = 4.0;
/// The limit in round trips over the slowest link.
const MAX_LAG_ROUND_TRIPS: f64 = 3.0;
/// The limit as a multiple of the commands in flight, which may all be in one batch.
const MAX_LAG_OVER_IN_FLIGHT: f64 = 2.0;
/// The absolute limit, which allows for threads that wait for a core.
const NEGLIGIBLE_LAG_NS: f64 = 5e6;
/// The assumed impact of a slow follower. It is small, because no commit waits for it until another replica fails.
const SLOW_REPLICA_IMPACT: f64 = 0.1;
/// For leaderless protocols, the threshold for the busiest replica's messages as a multiple of an equal share.
const MAX_IMBALANCE: f64 = 1.8;

pub(super) fn slow(facts: &Facts) -> Option<Finding> {
    if facts.order != Some(Order::Total) || facts.replicas < 3 || facts.unserved.is_some() {
        return None;
    }
    let conduct = facts.conduct.as_ref()?;
    let rate = facts.commits_per_s.filter(|&rate| rate > 0.0)?;
    let mut behind: Vec<(usize, f64)> =
        conduct.replicas.iter().map(|replica| replica.behind_commands / rate * 1e9).enumerate().collect();
    behind.sort_by(|a, b| a.1.total_cmp(&b.1));
    // Skip the most advanced replica, and compare the slowest one with the median of the rest.
    let (&(index, lag), others) = behind.get(1..)?.split_last()?;
    let usual = others.get(others.len() / 2).map_or(0.0, |other| other.1);
    let under_way = facts.in_flight.unwrap_or(0.0) / rate * 1e9;
    let threshold = (MAX_LAG_OVER_PEERS * usual)
        .max(MAX_LAG_ROUND_TRIPS * facts.round_trip_ns_max.unwrap_or(0.0))
        .max(MAX_LAG_OVER_IN_FLIGHT * under_way)
        .max(NEGLIGIBLE_LAG_NS);
    // A leader lags if it applies only what it has flushed, and it has the most to do.
    let is_leader = conduct.leader.is_some_and(|leader| leader as usize == index);
    if !lag.is_finite() || lag <= threshold || is_leader {
        return None;
    }
    let reason = format!(
        "replica {index} is {} behind, and the other followers {}: if another replica fails, \
         every commit will wait for this one",
        format_duration(lag),
        format_duration(usual)
    );
    let action = format!("check the machine, the disk and the links of replica {index}");
    Some(
        Finding::new("slow-replica", Resource::Network, Severity::Medium, reason)
            .impact(SLOW_REPLICA_IMPACT)
            .confidence(Confidence::High)
            .seen(facts, "replica_behind_ns", lag, Some(threshold), "ns")
            .seen(facts, "other_followers_behind_ns", usual, None, "ns")
            .change(Change::Surroundings { action }),
    )
}

pub(super) fn imbalance(facts: &Facts) -> Option<Finding> {
    if !matches!(facts.order, Some(Order::Reads | Order::Eventual)) || facts.replicas < 3 {
        return None;
    }
    let replicas = &facts.conduct.as_ref()?.replicas;
    let all: u64 = replicas.iter().map(|replica| replica.messages).sum();
    let (index, busiest) = replicas.iter().enumerate().max_by_key(|(_, replica)| replica.messages)?;
    let times = busiest.messages as f64 / all as f64 * facts.replicas as f64;
    if !times.is_finite() || times <= MAX_IMBALANCE {
        return None;
    }
    let reason = format!(
        "replica {index} sends {times:.1} times its share of messages, though this protocol needs no leader"
    );
    let action = "spread clients over the replicas, so that each coordinates its share of commands";
    Some(
        Finding::new("imbalance", Resource::Network, Severity::Low, reason)
            .impact(1.0 - 1.0 / times)
            .confidence(Confidence::Medium)
            .seen(facts, "messages_over_equal_share", times, Some(MAX_IMBALANCE), "1")
            .change(Change::Surroundings { action: action.into() }),
    )
}
