//! Rules for the overhead of a commit: heap allocations and encoding.

use protocol_core::Order;

use crate::bottlenecks::facts::Facts;
use crate::bottlenecks::finding::Finding;
use consensus_bench_data::metric;
use consensus_bench_data::results::{Change, Confidence, Evidence, Resource, Severity};

/// The thresholds for the share of CPU time that a profile shows in the allocator and in encoding.
const MAX_ALLOCATION_SHARE: f64 = 0.25;
const MAX_ENCODING_SHARE: f64 = 0.3;
/// The allocations allowed for creating, sending, receiving and answering a message. The protocols of this workspace
/// need 2 to 24.
const ALLOCATIONS_PER_MESSAGE: f64 = 30.0;
/// The additional allocations allowed per command on each replica.
const ALLOCATIONS_PER_REPLICA: f64 = 10.0;
/// The allowed ratio to the allocations of earlier runs.
const MAX_RATIO_TO_HISTORY: f64 = 1.5;

pub(super) fn allocation_heavy(facts: &Facts) -> Option<Finding> {
    let found = find_by_profile(facts).or_else(|| find_by_count(facts)).or_else(|| find_by_history(facts))?;
    let places = &facts.places;
    // Without allocation sites, the functions with the most CPU time are only a hint: they need not be the ones that
    // allocate.
    let (functions, action) = match places.allocations.as_slice() {
        [] => (&places.protocol, "find the allocation sites with an allocation profile"),
        _ => (&places.allocations, "look at its allocations"),
    };
    let change = Change::Code { place: code_location(&places.allocations, facts), action: action.into() };
    Some(found.change(change).functions(functions))
}

/// Returns the library's name, followed by the first of these functions.
fn code_location(functions: &[Evidence], facts: &Facts) -> String {
    match functions.first() {
        Some(first) => format!("{}, first {}", facts.implementation, first.what),
        None => facts.implementation.clone(),
    }
}

fn find_by_profile(facts: &Facts) -> Option<Finding> {
    let share = *facts.work_shares.get("allocation").filter(|&&share| share > MAX_ALLOCATION_SHARE)?;
    let reason = format!("{:.0} % of the CPU time is spent in the allocator", share * 100.0);
    let found = allocation_finding(reason).impact(share).confidence(Confidence::High);
    Some(found.seen(facts, "allocation_share", share, Some(MAX_ALLOCATION_SHARE), "1"))
}

fn find_by_count(facts: &Facts) -> Option<Finding> {
    let count = facts.allocations_per_commit?;
    let messages = facts.messages_per_commit?;
    let limit = ALLOCATIONS_PER_MESSAGE * messages + ALLOCATIONS_PER_REPLICA * facts.replicas as f64;
    // Gossip has messages that belong to no command.
    if facts.order == Some(Order::Set) || count <= limit {
        return None;
    }
    let reason = format!(
        "a commit takes {count:.0} allocations; with {messages:.1} messages and {} replicas, at most {limit:.0} \
         are expected",
        facts.replicas
    );
    let found = allocation_finding(reason)
        .confidence(Confidence::Medium)
        .seen(facts, metric::ALLOCATIONS_PER_COMMIT.name(), count, Some(limit), "1")
        .seen(facts, metric::MESSAGES_PER_COMMIT.name(), messages, None, "1");
    Some(found.impact(1.0 - limit / count))
}

fn find_by_history(facts: &Facts) -> Option<Finding> {
    let count = facts.allocations_per_commit?;
    let usual = facts.allocations_usual?;
    // A small count may grow by half when batches come out smaller.
    if count <= MAX_RATIO_TO_HISTORY * usual
        || count - usual < ALLOCATIONS_PER_REPLICA * facts.replicas as f64
    {
        return None;
    }
    let reason = format!("a commit takes {count:.0} allocations, and took {usual:.0} in earlier runs");
    let found = allocation_finding(reason).confidence(Confidence::Medium).seen(
        facts,
        metric::ALLOCATIONS_PER_COMMIT.name(),
        count,
        Some(MAX_RATIO_TO_HISTORY * usual),
        "1",
    );
    Some(found.impact(1.0 - usual / count))
}

fn allocation_finding(reason: String) -> Finding {
    Finding::new("allocation-heavy", Resource::Memory, Severity::Medium, reason)
}

pub(super) fn serialisation_heavy(facts: &Facts) -> Option<Finding> {
    let share = *facts.work_shares.get("encoding").filter(|&&share| share > MAX_ENCODING_SHARE)?;
    let reason = format!("{:.0} % of the CPU time is spent on encoding and decoding messages", share * 100.0);
    let action = "look at its encoding and decoding";
    let functions = &facts.places.encoding;
    Some(
        Finding::new("serialisation-heavy", Resource::Cpu, Severity::Medium, reason)
            .impact(share)
            .confidence(Confidence::High)
            .seen(facts, "encoding_share", share, Some(MAX_ENCODING_SHARE), "1")
            .functions(functions)
            .change(Change::Code { place: code_location(functions, facts), action: action.into() }),
    )
}
