//! Rules for the overhead of a commit: heap allocations and encoding.

use protocol_core::Order;

use crate::findings::facts::Facts;
use crate::findings::finding::Finding;
use crate::results::{Change, Confidence, Evidence, Resource, Severity};

/// The thresholds for the share of CPU time that a profile shows in the allocator and in encoding.
const ALLOCATION_SHARE: f64 = 0.25;
const ENCODING_SHARE: f64 = 0.3;
/// The allocations allowed for creating, sending, receiving and answering a message. The protocols of this workspace
/// need 2 to 24.
const PER_MESSAGE: f64 = 30.0;
/// The additional allocations allowed per command on each replica.
const PER_REPLICA: f64 = 10.0;
/// The allowed ratio to the allocations of earlier runs.
const TIMES_USUAL: f64 = 1.5;

pub(super) fn allocation_heavy(facts: &Facts) -> Option<Finding> {
    let found = by_profile(facts).or_else(|| by_count(facts)).or_else(|| by_history(facts))?;
    let places = &facts.places;
    // Without allocation sites, the functions with the most CPU time are only a hint: they need not be the ones that
    // allocate.
    let (functions, action) = match places.allocations.as_slice() {
        [] => (&places.protocol, "find the allocation sites with an allocation profile"),
        _ => (&places.allocations, "look at its allocations"),
    };
    let change = Change::Code { place: place(&places.allocations, facts), action: action.into() };
    Some(found.change(change).functions(functions))
}

/// Returns the library's name, followed by the first of these functions.
fn place(functions: &[Evidence], facts: &Facts) -> String {
    match functions.first() {
        Some(first) => format!("{}, first {}", facts.implementation, first.what),
        None => facts.implementation.clone(),
    }
}

fn by_profile(facts: &Facts) -> Option<Finding> {
    let share = *facts.work_shares.get("allocation").filter(|&&share| share > ALLOCATION_SHARE)?;
    let reason = format!("{:.0} % of the CPU time is spent in the allocator", share * 100.0);
    let found = start(reason).impact(share).confidence(Confidence::High);
    Some(found.seen(facts, "allocation_share", share, Some(ALLOCATION_SHARE), "1"))
}

fn by_count(facts: &Facts) -> Option<Finding> {
    let count = facts.allocations_per_commit?;
    let messages = facts.messages_per_commit?;
    let limit = PER_MESSAGE * messages + PER_REPLICA * facts.replicas as f64;
    // Gossip has messages that belong to no command.
    if facts.order == Some(Order::Set) || count <= limit {
        return None;
    }
    let reason = format!(
        "a commit takes {count:.0} allocations; its {messages:.1} messages and {} replicas explain {limit:.0} of them",
        facts.replicas
    );
    let found = start(reason)
        .confidence(Confidence::Medium)
        .seen(facts, "allocations_per_commit", count, Some(limit), "1")
        .seen(facts, "messages_per_commit", messages, None, "1");
    Some(found.impact(1.0 - limit / count))
}

fn by_history(facts: &Facts) -> Option<Finding> {
    let (count, usual) = (facts.allocations_per_commit?, facts.allocations_usual?);
    // A small count may grow by half when batches come out smaller.
    if count <= TIMES_USUAL * usual || count - usual < PER_REPLICA * facts.replicas as f64 {
        return None;
    }
    let reason = format!("a commit takes {count:.0} allocations, and took {usual:.0} in earlier runs");
    let found = start(reason).confidence(Confidence::Medium).seen(
        facts,
        "allocations_per_commit",
        count,
        Some(TIMES_USUAL * usual),
        "1",
    );
    Some(found.impact(1.0 - usual / count))
}

fn start(reason: String) -> Finding {
    Finding::new("allocation-heavy", Resource::Memory, Severity::Medium, reason)
}

pub(super) fn serialisation_heavy(facts: &Facts) -> Option<Finding> {
    let share = *facts.work_shares.get("encoding").filter(|&&share| share > ENCODING_SHARE)?;
    let reason = format!("{:.0} % of the CPU time is spent on encoding and decoding messages", share * 100.0);
    let action = "look at its encoding and decoding";
    let functions = &facts.places.encoding;
    Some(
        Finding::new("serialisation-heavy", Resource::Cpu, Severity::Medium, reason)
            .impact(share)
            .confidence(Confidence::High)
            .seen(facts, "encoding_share", share, Some(ENCODING_SHARE), "1")
            .functions(functions)
            .change(Change::Code { place: place(functions, facts), action: action.into() }),
    )
}
