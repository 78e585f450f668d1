//! The rules. Each is a pure function from facts to an optional finding.

mod batching;
mod deployments;
mod disks;
mod elections;
mod generator;
mod heap;
mod heartbeats;
mod long_life;
mod machine;
mod messages;
mod network;
mod overload;
mod replicas;
mod servers;
mod storage;
mod symptoms;
mod views;

use super::facts::Facts;
use super::finding::Finding;

pub use batching::UNBATCHED;
pub(super) use batching::{is_affordable_linger, unbatched};
pub use deployments::DEPLOYMENT_RULES;
pub(super) use deployments::full_machine;
pub(super) use disks::{idle_after_failure, stalled_leader};
pub use generator::GENERATOR_LIMITED;
pub use long_life::LONG_LIFE;
pub(super) use long_life::long_life;
pub(super) use machine::quota_exhausted;
pub use overload::LOAD_NOT_SERVED;
pub use servers::{CONNECTIONS, PROXY};

/// A rule.
#[derive(Clone, Copy, Debug)]
pub struct Rule {
    /// The name of the rule and of its page. Several rules may share a name.
    pub name: &'static str,
    /// The function that applies the rule.
    pub find: fn(&Facts) -> Option<Finding>,
}

const fn rule(name: &'static str, find: fn(&Facts) -> Option<Finding>) -> Rule {
    Rule { name, find }
}

/// All rules. Findings of equal importance appear in this order.
pub const RULES: [Rule; 27] = [
    rule(GENERATOR_LIMITED, generator::generator_limited),
    rule(LOAD_NOT_SERVED, overload::load_not_served),
    rule("election-too-twitchy", elections::timeout_too_short),
    rule("election-too-slow", elections::timeout_too_long),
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
    rule("resource-constraint", machine::cluster_thread_busy),
    rule("resource-constraint", machine::cores_busy),
    rule("resource-constraint", machine::run_queue_delay),
    rule("resource-constraint", machine::memory_growth),
    rule("far-from-default", servers::far_from_default),
    rule("queueing-before-leader", symptoms::queueing_before_leader),
    rule("throughput-degradation", symptoms::throughput_degradation),
    rule("latency-tail", symptoms::latency_tail),
];

/// The names of the rules about disk faults, which examine whole results.
pub const DISK_RULES: [&str; 2] = ["disk-stall", "failed-flush"];

/// The names of the rules about places in the code, which profiles find: costly functions, copies, allocations,
/// encoding, hashes and signatures, locks, growing work, and needless flushes and messages.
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

/// Applies all rules to `facts`. If the generator fell behind, only that is reported, unless the likely cause is that
/// the cluster could not keep a leader.
pub fn find(facts: &Facts) -> Vec<Finding> {
    let found = match generator::generator_limited(facts) {
        Some(found) => vec![
            elections::timeout_too_short(facts).filter(elections::is_slow_entry_finding).unwrap_or(found),
        ],
        None => RULES.iter().filter_map(|rule| (rule.find)(facts)).collect(),
    };
    found.into_iter().map(|one| Finding { cell: facts.cell.clone(), ..one }).collect()
}

/// Returns whether a finding explains a disturbance, and is therefore valid for a disturbed run too.
pub fn explains_disturbance(found: &Finding) -> bool {
    [GENERATOR_LIMITED, "snapshot-storm"].contains(&found.rule)
        || elections::is_slow_entry_finding(found)
        || machine::is_quota_finding(found)
}

#[cfg(test)]
mod tests;
