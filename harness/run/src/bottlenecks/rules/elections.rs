//! Rules for election timeouts that do not fit the links.

use std::collections::BTreeMap;

use protocol_core::{Order, Role};

use crate::bottlenecks::facts::Facts;
use crate::bottlenecks::finding::{Finding, by_arithmetic, format_duration};
use consensus_bench_data::metric;
use consensus_bench_data::results::{Change, Confidence, Resource, Severity, TimingUsed};

/// A timeout of this many heartbeat intervals, and of `ROUND_TRIPS_PER_TIMEOUT` round trips, survives one or two lost heartbeats.
/// etcd's tuning guide asks for ten round trips.
const HEARTBEATS_PER_TIMEOUT: f64 = 6.0;
const ROUND_TRIPS_PER_TIMEOUT: f64 = 12.0;
/// Beyond this many heartbeat intervals and round trips, a longer timeout no longer makes false alarms rarer.
const MAX_TIMEOUT_FACTOR: f64 = 20.0;
/// A message may carry several entries, and heartbeats wait behind all of them.
const ENTRIES_PER_MESSAGE: f64 = 4.0;
/// The name in evidence of an entry's transmission time over a link.
const ENTRY_EVIDENCE: &str = "entry_ns";

pub(super) fn timeout_too_short(facts: &Facts) -> Option<Finding> {
    let timing = facts.timing?;
    let entry = entry_ns(facts);
    let round_trip = facts.round_trip_ns_max.filter(|&ns| ns + entry > 0.0)?;
    let election = timing.election_min_ms * 1e6;
    // A heartbeat arrives one interval plus the one-way delay after the previous one, plus the transmission time of an
    // entry queued before it. A vote takes a full round trip.
    let needed = round_trip + entry + timing.heartbeat_ms * 1e6;
    let elections = facts.conduct.as_ref().map_or(0, |conduct| conduct.view_changes);
    // Failed candidacies are not counted as view changes. Quorum registers and gossip have no leader at all.
    let has_lost_leader = facts.order == Some(Order::Total)
        && facts
            .conduct
            .as_ref()
            .is_some_and(|conduct| conduct.leader.is_none() && conduct.resubmissions > 0);
    if election >= needed || (elections == 0 && !has_lost_leader && facts.not_served.is_none()) {
        return None;
    }
    let happened = match &facts.not_served {
        Some(_) => "no command was served".to_string(),
        None if elections == 0 => "a run without a fault ended without a leader".to_string(),
        None => format!("{elections} elections in a run without a fault"),
    };
    let late = if entry > round_trip {
        format!(
            "a single entry takes {} over these links, and heartbeats wait behind it",
            format_duration(entry)
        )
    } else {
        format!("a heartbeat takes up to {} over these links", format_duration(needed))
    };
    let reason =
        format!("an election starts after {} of silence, but {late}: {happened}", format_duration(election));
    let lost = elections as f64 * timing.election_max_ms / 1e3 / facts.measured_s.unwrap_or(f64::INFINITY);
    let impact = if facts.not_served.is_some() { 1.0 } else { lost.max(0.5) };
    let found = Finding::new("election-too-twitchy", Resource::Network, Severity::High, reason)
        .impact(impact)
        .confidence(if facts.not_served.is_some() { Confidence::Medium } else { Confidence::High })
        .seen(facts, "election_min_ms", timing.election_min_ms, Some(needed / 1e6), "ms")
        .seen(facts, "view_changes", elections as f64, Some(0.0), "1")
        .seen(facts, "round_trip_ns_max", round_trip, None, "ns");
    let found =
        if entry > election { found.seen(facts, ENTRY_EVIDENCE, entry, Some(election), "ns") } else { found };
    with_timing_change(facts, found, recommended_timing(round_trip, entry, timing))
}

/// Returns whether a finding says that transmitting an entry takes longer than the election timeout. This follows from
/// the scenario alone, even in a disturbed run, and may be the reason why the generator fell behind.
pub(super) fn is_slow_entry_finding(found: &Finding) -> bool {
    found.evidence.iter().any(|seen| seen.what == ENTRY_EVIDENCE)
}

/// Returns the time that a link needs to transmit one command's payload, or 0 if the bandwidth is unlimited.
fn entry_ns(facts: &Facts) -> f64 {
    facts.bandwidth_bytes_per_s.map_or(0.0, |rate| facts.payload_bytes / rate * 1e9)
}

pub(super) fn timeout_too_long(facts: &Facts) -> Option<Finding> {
    let timing = facts.timing?;
    let recovery = facts.recovery_ns?;
    // A timeout cannot be judged too long if the links are unknown.
    let round_trip = facts.round_trip_ns_max?;
    let election = timing.election_min_ms * 1e6;
    let enough = MAX_TIMEOUT_FACTOR * round_trip.max(timing.heartbeat_ms * 1e6).max(entry_ns(facts));
    // If service resumed before the timeout expired, the timeout did not cause the outage.
    if election <= enough || recovery < election {
        return None;
    }
    let to = recommended_timing(round_trip, entry_ns(facts), timing);
    let reason = format!(
        "no request was served for {} after the leader was lost, of which {} passed before an election: \
         {:.0} times the heartbeat interval",
        format_duration(recovery),
        format_duration(election),
        timing.election_min_ms / timing.heartbeat_ms
    );
    let saved = (timing.election_min_ms - to.election_min_ms) * 1e6;
    // The silence before an election lasts between the shortest and the longest timeout.
    let saved_most = (timing.election_max_ms - to.election_max_ms) * 1e6;
    let ratio = |saved: f64| ((recovery - saved) / recovery).max(to.election_min_ms * 1e6 / recovery);
    let basis = "the measured outage minus the reduction in the election time-out";
    let found = Finding::new("election-too-slow", Resource::Network, Severity::Medium, reason)
        .impact(saved / recovery)
        .confidence(Confidence::High)
        .seen(facts, "election_min_ms", timing.election_min_ms, Some(enough / 1e6), "ms")
        .seen(facts, metric::RECOVERY_NS.name(), recovery, None, "ns")
        .expected(by_arithmetic(metric::RECOVERY_NS, ratio(saved_most), ratio(saved), basis));
    with_timing_change(facts, found, to)
}

/// Returns times that fit the links. The heartbeat interval is kept if it already fits.
fn recommended_timing(round_trip_ns: f64, entry_ns: f64, timing: TimingUsed) -> TimingUsed {
    // The reply to a heartbeat must arrive before the next heartbeat is due.
    let round_trip_ms = round_trip_ns / 1e6;
    let heartbeat_ms = timing.heartbeat_ms.max(2.0 * round_trip_ms).ceil();
    let election_min_ms = (HEARTBEATS_PER_TIMEOUT * heartbeat_ms)
        .max(ROUND_TRIPS_PER_TIMEOUT * round_trip_ms)
        .max(ENTRIES_PER_MESSAGE * entry_ns / 1e6)
        .ceil();
    TimingUsed { heartbeat_ms, election_min_ms, election_max_ms: 2.0 * election_min_ms }
}

/// Adds the change to the times `to`, through the protocol's tunables or else the scenario's timing. Returns `None` for
/// servers whose times cannot be set.
fn with_timing_change(facts: &Facts, found: Finding, to: TimingUsed) -> Option<Finding> {
    let knob = |role| facts.knobs_of(role).find(|knob| knob.nanoseconds().is_some());
    let Some(election) = knob(Role::ElectionMin) else {
        if facts.keeps_own_timing {
            return None;
        }
        let action = format!(
            "set the scenario's timing to a heartbeat of {} ms and elections after {} to {} ms",
            to.heartbeat_ms, to.election_min_ms, to.election_max_ms
        );
        return Some(found.change(Change::Surroundings { action }));
    };
    let others = [(Role::Heartbeat, to.heartbeat_ms), (Role::ElectionMax, to.election_max_ms)];
    let with = others.into_iter().filter_map(|(role, ms)| {
        let knob = knob(role)?;
        Some((knob.name.clone(), knob.of_nanoseconds(ms * 1e6)?))
    });
    let with: BTreeMap<String, f64> = with.collect();
    let in_force = facts.timing.map_or(election.value, |timing| timing.election_min_ms);
    let to = election.of_nanoseconds(to.election_min_ms * 1e6).unwrap_or(to.election_min_ms);
    let change = Change::Setting { name: election.name.clone(), from: in_force, to };
    Some(Finding { with, ..found.change(change) })
}
