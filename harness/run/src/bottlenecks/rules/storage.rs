//! Rules for flushes of the log.

use protocol_core::Role;

use crate::bottlenecks::facts::Facts;
use crate::bottlenecks::finding::{Finding, best_case_effect};
use consensus_bench_data::metric;
use consensus_bench_data::results::{Confidence, Resource, Severity};

/// The share of consensus time spent in flushes above which the severity is medium or high.
const FSYNC_MEDIUM: f64 = 0.5;
const FSYNC_HIGH: f64 = 0.8;
/// The minimum number of requests in flight for sharing flushes to be useful.
const MIN_IN_FLIGHT: f64 = 4.0;
/// With fewer commands per flush of a replica, flushes count as not shared.
const MIN_COMMANDS_PER_SYNC: f64 = 1.5;

pub(super) fn fsync_bound(facts: &Facts) -> Option<Finding> {
    let fsync = facts.fsync_ns?;
    let consensus = facts.consensus_ns?;
    let share = Some(fsync / consensus).filter(|&share| share.is_finite() && share > FSYNC_MEDIUM)?;
    let is_high = share > FSYNC_HIGH;
    let reason =
        format!("an fsync takes {:.3} ms of the {:.3} ms that consensus takes", fsync / 1e6, consensus / 1e6);
    let severity = if is_high { Severity::High } else { Severity::Medium };
    let threshold = if is_high { FSYNC_HIGH } else { FSYNC_MEDIUM };
    let found = Finding::new("fsync-bound", Resource::Fsync, severity, reason)
        .impact(share)
        .confidence(Confidence::High)
        .seen(facts, "fsync_share_of_consensus", share, Some(threshold), "1");
    Some(match commands_per_sync(facts) {
        Some(commands) => found.seen(facts, "commands_per_sync", commands, None, "1"),
        None => found,
    })
}

pub(super) fn group_commit_off(facts: &Facts) -> Option<Finding> {
    if !facts.has_log {
        return None;
    }
    let knob = facts.knobs_of(Role::GroupCommit).find(|knob| knob.value == 0.0)?;
    let in_flight = facts.in_flight.filter(|&in_flight| in_flight >= MIN_IN_FLIGHT)?;
    // An unserved load has no costs per commit. Without group commit, each proposal has a flush of its own.
    let commands =
        if facts.unserved.is_some() { facts.commands_per_proposal } else { commands_per_sync(facts) };
    let commands =
        commands.filter(|&commands| commands < MIN_COMMANDS_PER_SYNC.max(in_flight / MIN_IN_FLIGHT))?;
    let reason = format!(
        "each replica flushes its log for every {commands:.1} commands while {in_flight:.0} requests are in flight, \
         because {} is 0",
        knob.name
    );
    Some(
        Finding::new("group-commit-off", Resource::Fsync, Severity::High, reason)
            .impact(1.0 - commands / in_flight)
            .confidence(Confidence::High)
            .seen(
                facts,
                "commands_per_sync",
                commands,
                Some(MIN_COMMANDS_PER_SYNC.max(in_flight / MIN_IN_FLIGHT)),
                "1",
            )
            .set(&knob.name, knob.value)
            .seen(facts, "requests_in_flight", in_flight, Some(MIN_IN_FLIGHT), "1")
            .change(knob.change_to(1.0))
            .expected(best_case_effect(
                metric::SYNCS_PER_COMMIT,
                commands / in_flight,
                "all requests in flight share an fsync",
            )),
    )
}

/// Returns the number of commands per flush of one replica.
fn commands_per_sync(facts: &Facts) -> Option<f64> {
    let per_commit = facts.syncs_per_commit.filter(|&syncs| syncs > 0.0)?;
    Some(facts.replicas as f64 / per_commit)
}
