//! The sheets of the built-in series, and their tables in the terminal.

use consensus_bench_data::plan::{Topic, groups_in, work_of};
use consensus_bench_data::results::{FaultResult, Metric, OF_GROUPS, ScenarioResult};
use consensus_bench_data::scenario::Scenario;

use super::Table;
use super::disks::DISKS;
use super::faults::{faults_not_measured, verdict};
use super::quantity::in_unit;
use super::sheet::{Line, Sheet, by_fault, violation, with_interval};

const MEMBERS: Sheet = Sheet {
    title: "When members change",
    legend: "Medians over the cycles. Done after: until one of the new members leads and has applied the change. Outage: the\n\
             longest time without a commit. Messages: of the change alone, without load. Floor: of Raft without catching up.",
    heads: &[
        "change",
        "protocol",
        "done after",
        "floor",
        "outage",
        "p99\nbefore",
        "p99\nduring",
        "messages",
        "floor",
        "snapshots\nsent",
        "leader's\nCPU time",
        "safety",
    ],
    lines: |result| by_fault(result, (&[Topic::Members, Topic::Joining], "changed_ns"), procedure),
};

const JOINING: Sheet = Sheet {
    title: "When a replica needs the whole state",
    legend: "Medians over the cycles. Done after: from the replica's start until it votes and has caught up. Floor: the time\n\
             of the state on the link. Outage: the longest time without a commit.",
    ..MEMBERS
};

const GROUPS: Sheet = Sheet {
    title: "Many groups in one process",
    legend: "Memory, and CPU time per second, of each idle group. Busy: commands of the one group that works. Idle: single\n\
             commands to others meanwhile.",
    heads: &[
        "groups", "protocol", "memory", "CPU time", "busy p50", "busy p99", "idle p50", "idle p99", "not run",
    ],
    lines: groups,
};

/// The sheet of a scenario that runs a series.
pub fn sheet_of(scenario: &Scenario) -> Option<&'static Sheet> {
    sheet_about(Topic::of_work(&work_of(scenario)))
}

/// The sheet that shows all of these rows; none where their table is another one.
pub fn sheet_of_rows(rows: &[&ScenarioResult]) -> Option<&'static Sheet> {
    sheet_about(Topic::of_rows(rows))
}

/// All sheets that may have lines of these rows: for events of several topics, one for disks and one for members.
pub fn sheets_of_rows(rows: &[&ScenarioResult]) -> Vec<&'static Sheet> {
    match Topic::of_rows(rows) {
        Topic::Events => vec![&DISKS, &MEMBERS],
        topic => Vec::from_iter(sheet_about(topic)),
    }
}

fn sheet_about(topic: Topic) -> Option<&'static Sheet> {
    match topic {
        Topic::Disks => Some(&DISKS),
        Topic::Members => Some(&MEMBERS),
        Topic::Joining => Some(&JOINING),
        Topic::Groups => Some(&GROUPS),
        Topic::Loads | Topic::Events => None,
    }
}

/// A sheet's lines as a table; none without any.
pub fn sheet_table(sheet: &Sheet, rows: &[&ScenarioResult]) -> Option<String> {
    let (heads, lines) = sheet.fill(rows);
    let mut table = Table::new(&heads);
    for line in lines {
        table.add_row([line.name, line.result.protocol.clone()].into_iter().chain(line.cells));
    }
    (!table.is_empty()).then(|| table.terminal())
}

/// The same with its legend, what was not measured, and what the safety check found.
pub(super) fn series_table(sheet: &Sheet, rows: &[&ScenarioResult]) -> String {
    let mut parts =
        Vec::from_iter(sheet_table(sheet, rows).map(|table| format!("{table}\n{}", sheet.legend)));
    parts.extend(rows.iter().flat_map(|result| faults_not_measured(result)));
    let measured = |result: &&&ScenarioResult| result.faults.iter().any(|fault| fault.not_measured.is_none());
    parts.extend(rows.iter().filter(measured).map(|result| verdict(result)));
    parts.join("\n")
}

fn procedure(fault: &FaultResult) -> Vec<Option<String>> {
    let metric = |name: &str| fault.metrics.iter().find(|metric| metric.name == name);
    let others = [
        "changed_ns_floor",
        "unavailability_ns",
        "response_ns_p99_before",
        "response_ns_p99_during",
        "messages_per_change",
        "messages_per_change_floor",
        "snapshot_bytes_sent",
        "leader_cpu_ns",
    ];
    let others = others.map(|name| metric(name).map(|metric| in_unit(metric.value, &metric.unit)));
    let safety = violation(fault).unwrap_or_else(|| "ok".into());
    [metric("changed_ns").map(with_interval)].into_iter().chain(others).chain([Some(safety)]).collect()
}

fn groups(result: &ScenarioResult) -> Vec<Line> {
    let line = |count: u64| {
        let metric = |name: &str| result.metric(&format!("groups_{count}_{name}"));
        let needs = |each: &Metric| match metric("idle_cpu_ns_per_group_and_s") {
            Some(idle) => format!("needs {:.1} cores", idle.value * count as f64 / 1e9),
            None => format!("needs {}", in_unit(each.value * count as f64, "bytes")),
        };
        let too_large =
            metric("heap_bytes_per_group").filter(|_| metric("busy_response_ns_p50").is_none()).map(needs);
        let cells: Vec<_> =
            OF_GROUPS.iter().map(|known| metric(known.name).map(with_interval)).chain([too_large]).collect();
        cells.iter().any(Option::is_some).then(|| (count.to_string(), cells))
    };
    groups_in(result).into_iter().filter_map(line).collect()
}
