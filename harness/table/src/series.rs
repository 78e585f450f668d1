//! The sheets of the built-in series, and their tables in the terminal.

use consensus_bench_data::metric::Part;
use consensus_bench_data::plan::{Topic, groups_in};
use consensus_bench_data::results::{FaultResult, OF_GROUPS};
use consensus_bench_data::row::Row;

use super::Table;
use super::disks::DISKS;
use super::faults::{faults_not_measured, safety_summary};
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
    lines: |result| fault_lines(result, (&[Topic::Members, Topic::Joining], "changed_ns"), membership_cells),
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
pub fn sheets_for_topic(topic: Topic) -> Vec<&'static Sheet> {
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
pub fn render_sheet(sheet: &Sheet, rows: &[&Row]) -> Option<String> {
    let (heads, lines) = filled(sheet, rows);
    let mut table = Table::new(&heads);
    for line in lines {
        table.add_row([line.name, rows[line.row].protocol.clone()].into_iter().chain(line.cells));
    }
    (!table.is_empty()).then(|| table.terminal())
}

/// Renders a sheet with its legend, the faults that were not measured, and the results of the safety check.
pub(super) fn series_table(sheet: &Sheet, rows: &[&Row]) -> String {
    let mut parts =
        Vec::from_iter(render_sheet(sheet, rows).map(|table| format!("{table}\n{}", sheet.legend)));
    parts.extend(rows.iter().flat_map(|row| faults_not_measured(row)));
    let measured = |row: &&&Row| row.faults.iter().any(|fault| fault.not_measured.is_none());
    parts.extend(rows.iter().filter(measured).map(|row| safety_summary(row)));
    parts.join("\n")
}

/// Renders the sheets that accompany the table of faults if some events affect disks or members.
pub(crate) fn extra_sheet_tables(rows: &[&Row]) -> String {
    let shown = |sheet: &Sheet| Some(format!("{}\n{}", render_sheet(sheet, rows)?, sheet.legend));
    Vec::from_iter(sheets_for_topic(Topic::Events).into_iter().filter_map(shown)).join("\n\n")
}

fn membership_cells(row: &Row, fault: &FaultResult) -> Vec<Option<String>> {
    let metric = |name: &str| fault.metrics.iter().find(|metric| metric.name == name);
    let number = |name: &str| fault_number(row, fault, name);
    let shown = |name: &str| number(name).map(|number| number.value_text());
    let times = ["changed_ns_floor", "unavailability_ns", "response_ns_p99_before", "response_ns_p99_during"];
    let costs = ["messages_per_change", "messages_per_change_floor", "snapshot_bytes_sent", "leader_cpu_ns"];
    let failed =
        metric("failed_requests").map(|_| fault.cycles.iter().map(|cycle| cycle.failed).sum::<u64>());
    let others =
        times.map(shown).into_iter().chain([failed.map(|all| all.to_string())]).chain(costs.map(shown));
    let safety = describe_violation(fault).unwrap_or_else(|| "ok".into());
    [number("changed_ns").map(|number| number.text_with("\n"))]
        .into_iter()
        .chain(others)
        .chain([Some(safety)])
        .collect()
}

fn group_lines(row: &Row) -> Vec<Line> {
    let line = |count: u64| {
        let metric = |name: &str| row.metric(&Part::Groups(count).name_of(name));
        let of_all = |name: &str| metric(name).map(|each| each.value * count as f64);
        let cores = of_all("idle_cpu_ns_per_group_and_s").map(|ns| format!("needs {:.1} cores", ns / 1e9));
        let memory = |verb: &str, name: &str| Some(format!("{verb} {}", in_unit(of_all(name)?, "bytes")));
        let too_large = cores
            .or_else(|| memory("needs", "resident_bytes_per_group"))
            .or_else(|| memory("reserves", "heap_bytes_per_group"))
            .filter(|_| metric("busy_response_ns_p50").is_none());
        let cells: Vec<_> = OF_GROUPS
            .iter()
            .map(|known| Some(row.number_of(metric(known.name)?).to_string()))
            .chain([too_large])
            .collect();
        cells.iter().any(Option::is_some).then(|| (count.to_string(), cells))
    };
    groups_in(row).into_iter().filter_map(line).collect()
}
