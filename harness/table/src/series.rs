//! The sheets of the built-in series, and their tables in the terminal.

use consensus_bench_data::metric::{self, Key, Part};
use consensus_bench_data::results::{FaultResult, ScenarioResult};
use consensus_bench_data::results::{Topic, groups_in};

use super::Table;
use super::disks::DISKS;
use super::faults::{fault_names, faults_not_measured, safety_summary, shares_note};
use super::names::name_with_variant;
use super::numbers::fault_number;
use super::quantity::in_unit;
use super::sheet::{Line, Sheet, describe_violation, fault_lines, filled};

const MEMBERS: Sheet = Sheet {
    title: "When members change",
    legend: "Medians over the cycles. Done after: time until a leader in the new configuration has applied the change.\n\
             Outage: the longest time without a commit. Messages: sent for the change alone, without load. Floor: Raft's\n\
             minimum, without catch-up. Failed: requests refused or timed out after the change began, summed over all cycles.",
    heads: &[
        "change",
        "protocol",
        "done after",
        "floor",
        "outage",
        "p99\nbefore",
        "p99\nduring",
        "failed",
        "messages",
        "floor",
        "snapshots\nsent",
        "leader's\nCPU time",
        "safety",
    ],
    lines: |result| {
        fault_lines(result, &[Topic::Members, Topic::Joining], metric::CHANGED_NS, membership_cells)
    },
};

const JOINING: Sheet = Sheet {
    title: "When a replica needs the whole state",
    legend: "Medians over the cycles. Done after: time from the replica's start until it votes and has caught up. Floor: the\n\
             time to transfer the state over the fastest link. Outage: the longest time without a commit. Failed: requests\n\
             refused or timed out meanwhile, summed over all cycles.",
    ..MEMBERS
};

pub(crate) const GROUPS: Sheet = Sheet {
    title: "Many groups in one process",
    legend: "Reserved heap, resident memory and CPU time per second are given per idle group.\n\
             Busy: commands sent to the one group under load. Idle: single commands sent to the other groups meanwhile.",
    heads: &[
        "groups", "protocol", "heap", "resident", "CPU time", "busy p50", "busy p99", "idle p50", "idle p99",
        "not run",
    ],
    lines: group_lines,
};

/// Returns all sheets that may have lines for rows with this topic. Events of several topics get one sheet for disks
/// and one for members.
pub(crate) fn sheets_for_topic(topic: Topic) -> Vec<&'static Sheet> {
    match topic {
        Topic::Events => vec![&DISKS, &MEMBERS],
        topic => Vec::from_iter(sheet_for_topic(topic)),
    }
}

/// Returns the sheet that covers a whole topic, or `None` if the topic uses another kind of table.
pub fn sheet_for_topic(topic: Topic) -> Option<&'static Sheet> {
    match topic {
        Topic::Disks => Some(&DISKS),
        Topic::Members => Some(&MEMBERS),
        Topic::Joining => Some(&JOINING),
        Topic::Groups => Some(&GROUPS),
        Topic::Loads | Topic::Events => None,
    }
}

/// Renders a sheet as a table, or returns `None` if it has no lines.
pub(crate) fn render_sheet(sheet: &Sheet, rows: &[&ScenarioResult]) -> Option<String> {
    let (heads, lines) = filled(sheet, rows);
    let mut table = Table::new(&heads);
    for line in lines {
        table.add_row([line.name, name_with_variant(rows[line.row])].into_iter().chain(line.cells));
    }
    (!table.is_empty()).then(|| table.terminal())
}

/// States what a sheet's shares of requests refer to, if it has any.
fn sheet_note(sheet: &Sheet, rows: &[&ScenarioResult]) -> Option<String> {
    shares_note(rows, &fault_names(rows)).filter(|_| sheet.heads == DISKS.heads)
}

/// Renders a sheet with its legend, the faults that were not measured, and the results of the safety check.
pub(super) fn series_table(sheet: &Sheet, rows: &[&ScenarioResult]) -> String {
    let mut parts =
        Vec::from_iter(render_sheet(sheet, rows).map(|table| format!("{table}\n{}", sheet.legend)));
    parts.extend(sheet_note(sheet, rows));
    parts.extend(rows.iter().flat_map(|row| faults_not_measured(row)));
    let measured = |row: &&&ScenarioResult| row.faults.iter().any(|fault| fault.not_measured.is_none());
    parts.extend(rows.iter().filter(measured).map(|row| safety_summary(row)));
    parts.join("\n")
}

/// Renders the sheets that accompany the table of faults if some events affect disks or members.
pub(crate) fn extra_sheet_tables(rows: &[&ScenarioResult]) -> String {
    let shown = |sheet: &Sheet| Some(format!("{}\n{}", render_sheet(sheet, rows)?, sheet.legend));
    sheets_for_topic(Topic::Events).into_iter().filter_map(shown).collect::<Vec<_>>().join("\n\n")
}

fn membership_cells(row: &ScenarioResult, fault: &FaultResult) -> Vec<Option<String>> {
    let metric = |key: &Key| fault.metric(key);
    let number = |key: &Key| fault_number(row, fault, key);
    let shown = |key: &Key| number(key).map(|number| number.value_text());
    let times = [
        metric::CHANGED_NS_FLOOR,
        metric::UNAVAILABILITY_NS,
        metric::RESPONSE_NS_P99_BEFORE,
        metric::RESPONSE_NS_P99_DURING,
    ];
    let costs = [
        metric::MESSAGES_PER_CHANGE,
        metric::MESSAGES_PER_CHANGE_FLOOR,
        metric::SNAPSHOT_BYTES_SENT,
        metric::LEADER_CPU_NS,
    ];
    let failed =
        metric(metric::FAILED_REQUESTS).map(|_| fault.cycles.iter().map(|cycle| cycle.failed).sum::<u64>());
    let others =
        times.map(shown).into_iter().chain([failed.map(|all| all.to_string())]).chain(costs.map(shown));
    let safety = describe_violation(fault).unwrap_or_else(|| "ok".into());
    [number(metric::CHANGED_NS).map(|number| number.text_with("\n"))]
        .into_iter()
        .chain(others)
        .chain([Some(safety)])
        .collect()
}

fn group_lines(row: &ScenarioResult) -> Vec<Line> {
    let line = |count: u64| {
        let metric = |key: &Key| row.metric(key.at(Part::Groups(count)));
        let cells: Vec<_> = metric::GROUPS
            .iter()
            .map(|key| Some(row.number_of(metric(key)?).to_string()))
            .chain([too_many_groups(row, count)])
            .collect();
        cells.iter().any(Option::is_some).then(|| (count.to_string(), cells))
    };
    groups_in(row).into_iter().filter_map(line).collect()
}

/// Returns what this number of groups would need, if it was too large to run.
pub(crate) fn too_many_groups(row: &ScenarioResult, count: u64) -> Option<String> {
    let metric = |key: &Key| row.metric(key.at(Part::Groups(count)));
    let of_all = |key: &Key| metric(key).map(|each| each.value * count as f64);
    let cores = of_all(metric::IDLE_CPU_NS_PER_GROUP_AND_S).map(|ns| format!("needs {:.1} cores", ns / 1e9));
    let memory = |verb: &str, key: &Key| Some(format!("{verb} {}", in_unit(of_all(key)?, "bytes")));
    cores
        .or_else(|| memory("needs", metric::RESIDENT_BYTES_PER_GROUP))
        .or_else(|| memory("reserves", metric::HEAP_BYTES_PER_GROUP))
        .filter(|_| metric(metric::BUSY_RESPONSE_NS_P50).is_none())
}
