//! The sentences on faults: their lengths, what they did to safety, and which were not measured.

use consensus_bench_data::metric;
use consensus_bench_data::results::{FaultResult, ScenarioResult, joined};
use consensus_bench_data::scenario::TIMELINE;

use crate::{distinct, quantity};

/// Returns whether the rows were stored by a version whose only share was that of the fault's time with commits.
pub(crate) fn counts_time(rows: &[&ScenarioResult]) -> bool {
    let has = |key| rows.iter().flat_map(|row| &row.faults).any(|fault| fault.metric(key).is_some());
    has(metric::AVAILABILITY_RATIO) && !has(metric::ON_TIME_RATIO)
}

pub(crate) fn format_timeouts(rows: &[&ScenarioResult]) -> String {
    let timeouts: Vec<_> = rows.iter().map(|row| format!("{} s", row.scenario.timeout_ms / 1e3)).collect();
    distinct(timeouts.iter().map(String::as_str)).join(" or ")
}

/// States what the shares of these faults refer to, with the faults' lengths. Returns `None` if no row has a share.
pub(crate) fn shares_note(rows: &[&ScenarioResult]) -> Option<String> {
    let mut lengths: Vec<(String, Vec<&str>)> = Vec::new();
    for name in fault_names(rows) {
        let Some(length_ns) = rows.iter().filter_map(|row| fault_length_ns(row, name)).min() else {
            continue;
        };
        let length = format!("{} s", (length_ns as f64 / 1e7).round() / 100.0);
        match lengths.iter_mut().find(|(known, _)| *known == length) {
            Some((_, names)) => names.push(name),
            None => lengths.push((length, vec![name])),
        }
    }
    // The most common length needs no names.
    lengths.sort_by_key(|(_, names)| names.len());
    let (usual, _) = lengths.pop()?;
    let others = lengths.iter().map(|(length, names)| format!("{length} for {}", names.join(", ")));
    let others = if lengths.is_empty() {
        String::new()
    } else {
        format!(" ({})", others.collect::<Vec<_>>().join("; "))
    };
    Some(match counts_time(rows) {
        true => format!("Shares are of the time with commits during {usual} of fault{others}."),
        false => format!(
            "Shares are of the requests during {usual} of fault{others}, and change with that length and the time-out \
             of {}.",
            format_timeouts(rows)
        ),
    })
}

/// Returns the time for which a fault was in force, if it has a share. That is the time of its shortest cycle, because
/// the others took longer to inject or undo the fault.
fn fault_length_ns(row: &ScenarioResult, name: &str) -> Option<u64> {
    let fault = row.faults.iter().find(|fault| fault.fault == name)?;
    fault.metric(metric::AVAILABILITY_RATIO)?;
    if name != TIMELINE {
        return fault.cycles.iter().map(|cycle| cycle.fault_ns).min();
    }
    // The times between the events of a timeline do not count.
    let cycles = row.record.cycles_of(name).iter();
    let periods = cycles.map(|cycle| joined(cycle.strikes.iter().map(|one| one.began_ns..one.lifted_ns)));
    periods.map(|periods| periods.iter().map(|time| time.end.saturating_sub(time.start)).sum()).min()
}

/// Returns the names of all faults, in order of first appearance.
pub fn fault_names<'a>(rows: &[&'a ScenarioResult]) -> Vec<&'a str> {
    distinct(rows.iter().flat_map(|row| &row.faults).map(|fault| fault.fault.as_str()))
}

/// Describes what a cluster did under a measured fault beyond its tolerance. Returns `None` for any other fault.
pub(crate) fn describe_beyond_tolerance(row: &ScenarioResult, fault: &FaultResult) -> Option<String> {
    if fault.tolerated || fault.not_measured.is_some() {
        return None;
    }
    let acknowledged: u64 = fault.cycles.iter().map(|cycle| cycle.acknowledged_during).sum();
    let has_reads_apart = fault.metric(metric::READS_UNAVAILABILITY_NS).is_some();
    let became = match acknowledged {
        0 if fault.lost > 0 => "no write that it acknowledged in that time survived".into(),
        0 if has_reads_apart => "it stopped, and acknowledged no write until the fault ended".into(),
        0 => "it stopped, and acknowledged nothing until the fault ended".into(),
        _ if !row.safety.violations.is_empty() => {
            "SAFETY: acknowledged commands with too many replicas faulty".into()
        }
        // The row's count covers the whole timeline.
        _ if row.has_unrecorded_timeline() => {
            "the results do not record when requests were acknowledged".into()
        }
        _ => format!(
            "it acknowledged {} in that time, but none without a quorum",
            quantity::counted(acknowledged as usize, "request")
        ),
    };
    Some(format!("exceeds the fault tolerance: {became}"))
}

/// Describes the safety violation found after a fault, if any.
pub(crate) fn describe_violation(fault: &FaultResult) -> Option<String> {
    match (fault.lost, fault.applied_twice) {
        (0, 0) => (fault.metrics.is_empty() && !fault.cycles.is_empty()).then(|| "safety violation".into()),
        (0, twice) => Some(format!("{twice} commands twice")),
        (lost, _) => Some(format!("{lost} commands missing")),
    }
}

/// Lists the faults that were not measured, with one line per reason.
pub(crate) fn faults_not_measured(row: &ScenarioResult) -> Vec<String> {
    let mut reasons: Vec<(&str, Vec<&str>)> = Vec::new();
    for fault in &row.faults {
        let Some(why) = &fault.not_measured else { continue };
        match reasons.iter_mut().find(|(known, _)| known == why) {
            Some((_, names)) => names.push(&fault.fault),
            None => reasons.push((why, vec![&fault.fault])),
        }
    }
    let line = |(why, names): (&str, Vec<&str>)| {
        let all = names.len() == row.faults.len() && names.len() > 1;
        let which = if all { "no fault".into() } else { format!("{} not", names.join(", ")) };
        format!("{}: {which} measured: {why}", row.protocol)
    };
    reasons.into_iter().map(line).collect()
}

/// Summarizes how many of a row's acknowledged commands were lost or applied twice, over all its faults.
pub(crate) fn safety_summary(row: &ScenarioResult) -> String {
    let sum = |of: fn(&FaultResult) -> u64| row.faults.iter().map(of).sum::<u64>();
    let cycles: usize = row.faults.iter().map(|fault| fault.cycles.len()).sum();
    if row.commands_lost().is_none() && row.reads_missed_writes() {
        return format!("{}: reads missed acknowledged writes, in {cycles} faults", row.row_name());
    }
    format!(
        "{}: {} of {} acknowledged commands lost, {} applied twice, in {cycles} faults",
        row.row_name(),
        sum(|fault| fault.lost),
        row.safety.acknowledged,
        sum(|fault| fault.applied_twice)
    )
}
