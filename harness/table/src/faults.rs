//! The table of fault tolerance, with a row per fault and protocol.

use consensus_bench_data::metric::{self, Key, Variant};
use consensus_bench_data::results::{FaultResult, Number, ScenarioResult, joined};
use consensus_bench_data::scenario::TIMELINE;
use consensus_bench_data::summary::ON_TIME_DELAY_MS;

use super::names::name_with_variant;
use super::numbers::{fault_number, format_value, format_with_bounds, with_cycle_count};
use super::quantity::{self, NOTHING};
use super::{Table, distinct};

/// Renders the faults of all rows. Returns an empty string if there are none.
pub(crate) fn faults_table(rows: &[&ScenarioResult]) -> String {
    let Some(first) = rows.iter().find(|row| !row.faults.is_empty()) else { return String::new() };
    let [served, punctual] = share_heads(rows, "\n");
    let columns: [FaultColumn; _] = [
        ("outage", |row, fault| format_with_bounds(fault_number(row, fault, metric::UNAVAILABILITY_NS))),
        (&served, |row, fault| format_value(fault_number(row, fault, metric::AVAILABILITY_RATIO))),
        (&punctual, |row, fault| format_value(fault_number(row, fault, metric::ON_TIME_RATIO))),
        ("new\nleader", |row, fault| with_count(row, fault, metric::NEW_LEADER_NS)),
        ("first\ncommit", |row, fault| with_count(row, fault, metric::FIRST_COMMIT_NS)),
        ("95 %\nof the\nrate", |row, fault| with_count(row, fault, metric::RECOVERED_NS)),
        ("backlog\ndrained", |row, fault| with_count(row, fault, metric::BACKLOG_DRAIN_NS)),
        ("p99\nbefore", |row, fault| with_count(row, fault, metric::RESPONSE_NS_P99_BEFORE)),
        ("p99\nduring", |row, fault| with_count(row, fault, metric::RESPONSE_NS_P99_DURING)),
        ("fail-\ned", |row, fault| format_value(fault_number(row, fault, metric::FAILED_REQUESTS))),
    ];
    let cycles = first.faults.iter().map(|fault| fault.cycles.len()).max().unwrap_or(0);
    let legend = format!(
        "Medians of up to {cycles} cycles, timed from the start of the fault (from its end if a majority fails).\n\
         Outage: the longest time without a commit, during or after the fault. (1/3): reached in 1 of 3 cycles.\n\
         New leader: time until another leader was elected. In a leaderless protocol, replica 0 counts as the leader."
    );
    render(rows, &columns, [Some(legend), None], &[tolerance_note, restart_note, worst_outage_note])
}

/// A column's heading, and the function that formats its cells.
pub(super) type FaultColumn<'a> = (&'a str, fn(&ScenarioResult, &FaultResult) -> String);
type FaultNote = fn(&ScenarioResult, &FaultResult) -> Option<String>;

/// Renders a line for each fault and protocol. The legend and a remark follow, and then the notes on each fault.
pub(super) fn render(
    rows: &[&ScenarioResult],
    columns: &[FaultColumn],
    [legend, remark]: [Option<String>; 2],
    notes_of_fault: &[FaultNote],
) -> String {
    let heads = ["fault", "protocol"].into_iter().chain(columns.iter().map(|(head, _)| *head));
    let mut table = Table::new(&heads.collect::<Vec<_>>());
    let mut notes = Vec::new();
    let is_measured = |row: &&ScenarioResult| row.faults.iter().any(|fault| fault.not_measured.is_none());
    for name in fault_names(rows) {
        for row in rows {
            let Some(fault) = row.faults.iter().find(|fault| fault.fault == name) else { continue };
            // A protocol without any measured fault gets only a note below the table.
            if is_measured(row) {
                let name = if fault.tolerated { name.into() } else { format!("{name} !") };
                let cells = columns.iter().map(|(_, cell)| cell(row, fault));
                table.add_row([name, name_with_variant(row)].into_iter().chain(cells));
            }
            notes.extend(notes_of_fault.iter().filter_map(|note| note(row, fault)));
        }
    }
    notes.extend(rows.iter().flat_map(|row| faults_not_measured(row)));
    notes.extend(rows.iter().copied().filter(is_measured).map(safety_summary));
    let above = [Some(table.terminal()), legend, shares_note(rows, &fault_names(rows)), remark];
    above.into_iter().flatten().chain(notes).collect::<Vec<_>>().join("\n")
}

/// Formats a metric of a fault, with the number of its cycles if some lack it.
pub(super) fn with_count(row: &ScenarioResult, fault: &FaultResult, key: &Key) -> String {
    let text = |number: Number| with_cycle_count(number.value_text(), &number, fault).replace(" (", "\n(");
    fault_number(row, fault, key).map_or(NOTHING.into(), text)
}

/// Returns the headings of the two shares of a fault's requests. Each has a line break, and `gap` where a narrow column
/// needs another.
pub(crate) fn share_heads(rows: &[&ScenarioResult], gap: &str) -> [String; 2] {
    let served = match counts_time(rows) {
        true => format!("time\nwith{gap}commits"),
        false => format!("served\nwithin{gap}{}", format_timeouts(rows)),
    };
    [served, format!("at most\n{ON_TIME_DELAY_MS} ms{gap}late")]
}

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
pub(crate) fn shares_note(rows: &[&ScenarioResult], names: &[&str]) -> Option<String> {
    let mut lengths: Vec<(String, Vec<&str>)> = Vec::new();
    for &name in names {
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

/// Returns the note for a measured fault that exceeds the protocol's tolerance, or `None` for any other fault.
pub(super) fn tolerance_note(row: &ScenarioResult, fault: &FaultResult) -> Option<String> {
    let about = format!("{}, {}", fault.fault, row.protocol);
    if fault.tolerated || fault.not_measured.is_some() {
        return None;
    }
    let acknowledged: u64 = fault.cycles.iter().map(|cycle| cycle.acknowledged_during).sum();
    let has_reads_apart = fault.metric(metric::READS_UNAVAILABILITY_NS).is_some();
    let became = match acknowledged {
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
    Some(format!("! {about}: exceeds the fault tolerance: {became}"))
}

/// Returns a note on how long the restart from the log took.
fn restart_note(row: &ScenarioResult, fault: &FaultResult) -> Option<String> {
    let took = fault.metric(metric::RESTART_NS)?;
    Some(format!(
        "{}, {}: the restart took {}",
        fault.fault,
        row.protocol,
        quantity::in_unit(took.value, "ns")
    ))
}

/// Returns a note on the p90 and the longest outage, if the fault was injected often enough.
fn worst_outage_note(row: &ScenarioResult, fault: &FaultResult) -> Option<String> {
    let [most, longest] = [metric::UNAVAILABILITY_NS_P90, &metric::UNAVAILABILITY_NS.with(Variant::Highest)]
        .map(|key| fault.number(key));
    let [most, longest] = [most?, longest?].map(|number| number.value_text());
    let count = fault.cycles.len();
    Some(format!(
        "{}, {}: the p90 of {count} outages is {most}, and the longest is {longest}",
        fault.fault, row.protocol
    ))
}

/// Lists the faults that were not measured, with one line per reason.
pub fn faults_not_measured(row: &ScenarioResult) -> Vec<String> {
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
pub(super) fn safety_summary(row: &ScenarioResult) -> String {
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

#[cfg(test)]
mod tests {
    use consensus_bench_data::results::{FaultCycle, Metric};
    use consensus_bench_run::measure::fault_metrics;

    use super::*;

    fn cycle(unavailable_ms: u64, back: bool) -> FaultCycle {
        FaultCycle {
            replicas: vec![0],
            fault_ns: 1_000_000_000,
            rate_before_per_s: 2_000.0,
            unavailability_ns: unavailable_ms * 1_000_000,
            first_commit_ns: back.then_some(unavailable_ms * 1_000_000),
            recovered_ns: back.then_some(unavailable_ms * 1_000_000 + 5_000_000),
            backlog_drain_ns: back.then_some(6_000_000),
            p99_before_ns: 500_000,
            p99_during_ns: unavailable_ms * 990_000,
            failed: 3,
            acknowledged_during: 0,
            views: 1,
            seed: None,
            caught_up_ns: None,
            timeline: None,
        }
    }

    fn fault(
        name: &str,
        tolerated: bool,
        cycles: Vec<FaultCycle>,
        not_measured: Option<&str>,
    ) -> FaultResult {
        let share = cycles.get(cycles.len() / 2).map(|cycle| 1.0 - cycle.unavailability_ns as f64 / 1e9);
        let shares = share.map(|share| [(metric::AVAILABILITY_RATIO, 1.0), (metric::ON_TIME_RATIO, share)]);
        let n = cycles.len() as u64;
        let available =
            shares.into_iter().flatten().map(|(key, share)| Metric::measured(key, share, None, n));
        FaultResult {
            fault: name.into(),
            tolerated,
            not_measured: not_measured.map(Into::into),
            metrics: fault_metrics(&cycles, tolerated, 1).into_iter().chain(available).collect(),
            cycles,
            lost: 0,
            applied_twice: 0,
        }
    }

    #[test]
    fn many_cycles_show_p90_and_longest_outage() {
        let mut results = crate::samples::rows();
        let cycles = (1..=20).map(|outage| cycle(50 * outage, true)).collect();
        results[0].faults = vec![fault("crash_leader", true, cycles, None)];
        let shown = faults_table(&[&results[0]]);
        let line = "crash_leader, raft-rs: the p90 of 20 outages is 900 ms, and the longest is ≥ 1.00 s";
        assert!(shown.contains(line), "{shown}");
    }

    #[test]
    fn a_fault_is_one_line_for_each_protocol_with_what_it_missed() {
        let mut results = crate::samples::rows();
        for (result, median) in results.iter_mut().zip([430, 560]) {
            result.faults = vec![
                fault("crash_leader", true, [0, 20, 90].map(|more| cycle(median + more, true)).into(), None),
                fault("crash_majority", false, vec![cycle(900, true), cycle(950, false)], None),
                fault("pause_leader", true, Vec::new(), Some("Pause is unsupported: it owns its process")),
            ];
        }
        let shown = faults_table(&results.iter().collect::<Vec<_>>());
        assert!(shown.lines().all(|line| line.chars().count() <= 120), "{shown}");
        insta::assert_snapshot!(shown);
        assert_eq!(faults_table(&[]), "");
    }
}
