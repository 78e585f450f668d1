//! The rules: each a pure function from facts to a finding, or to none.

mod batching;
mod disks;
mod elections;
mod generator;
mod heap;
mod heartbeats;
mod long_life;
mod machine;
mod messages;
mod network;
mod replicas;
mod servers;
mod storage;
mod symptoms;
mod views;

use super::facts::Facts;
use super::finding::Finding;

pub use batching::UNBATCHED;
pub(super) use batching::{is_affordable_linger, unbatched};
pub(super) use disks::{idle_after_failure, stalled_leader};
pub use generator::GENERATOR_LIMITED;
pub use long_life::LONG_LIFE;
pub(super) use long_life::long_life;
pub(super) use machine::quota;
pub use servers::{CONNECTIONS, PROXY};

/// A rule.
#[derive(Clone, Copy, Debug)]
pub struct Rule {
    /// Its name, which is that of its page too. Several may share one.
    pub name: &'static str,
    /// What it finds.
    pub find: fn(&Facts) -> Option<Finding>,
}

const fn rule(name: &'static str, find: fn(&Facts) -> Option<Finding>) -> Rule {
    Rule { name, find }
}

/// All rules. Where two find equally much, the earlier comes first.
pub const RULES: [Rule; 26] = [
    rule(GENERATOR_LIMITED, generator::generator_limited),
    rule("election-too-twitchy", elections::too_twitchy),
    rule("election-too-slow", elections::too_slow),
    rule("needless-view-change", views::needless_change),
    rule("heartbeat-storm", heartbeats::storm),
    rule("snapshot-storm", servers::snapshot_storm),
    rule("batch-too-small", batching::too_small),
    rule("linger-too-long", batching::linger_too_long),
    rule("window-too-small", batching::window_too_small),
    rule("group-commit-off", storage::group_commit_off),
    rule("fsync-bound", storage::fsync_bound),
    rule("message-amplification", messages::amplification),
    rule("slow-replica", replicas::slow),
    rule("imbalance", replicas::imbalance),
    rule("allocation-heavy", heap::allocation_heavy),
    rule("serialisation-heavy", heap::serialisation_heavy),
    rule("leader-bandwidth", network::leader_bandwidth),
    rule("resource-constraint", network::delay_bound),
    rule("resource-constraint", machine::cluster_thread),
    rule("resource-constraint", machine::cores),
    rule("resource-constraint", machine::run_queue),
    rule("resource-constraint", machine::memory),
    rule("far-from-default", servers::far_from_default),
    rule("queueing-before-leader", symptoms::queueing_before_leader),
    rule("throughput-degradation", symptoms::throughput_degradation),
    rule("latency-tail", symptoms::latency_tail),
];

/// Rules about faults of disks, which look at whole results.
pub const DISK_RULES: [&str; 2] = ["disk-stall", "failed-flush"];

/// Rules about places in code, which profiles find: a function that costs much, copies, memory, encoding, hashes and
/// signatures, locks, work that grows, and more
/// flushes and messages than needed.
pub const CODE_RULES: [&str; 9] = [
    "costly-function",
    "avoidable-copies",
    "allocation-heavy",
    "serialisation-heavy",
    "hashing-heavy",
    "lock-per-command",
    "growing-work",
    "needless-flushes",
    "message-amplification",
];

/// What all rules find in these facts. A generator that did not keep up leaves nothing to say about the protocol, unless
/// the cluster could not have a leader for long.
pub fn find(facts: &Facts) -> Vec<Finding> {
    let found = match generator::generator_limited(facts) {
        Some(found) => vec![elections::too_twitchy(facts).filter(elections::is_of_entries).unwrap_or(found)],
        None => RULES.iter().filter_map(|rule| (rule.find)(facts)).collect(),
    };
    found.into_iter().map(|one| Finding { cell: facts.cell.clone(), ..one }).collect()
}

/// Whether a finding holds of a run that was disturbed too: it says why.
pub fn explains_disturbance(found: &Finding) -> bool {
    [GENERATOR_LIMITED, "snapshot-storm"].contains(&found.rule)
        || elections::is_of_entries(found)
        || machine::is_of_quota(found)
}

#[cfg(test)]
mod tests;
