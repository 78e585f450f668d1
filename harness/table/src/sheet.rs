//! Sheets: the tables of the built-in series as plain text, shared by the terminal, the report and the comparison.

use consensus_bench_data::metric::Key;
use consensus_bench_data::results::Topic;
use consensus_bench_data::results::{FaultResult, ScenarioResult};
use consensus_bench_data::scenario::TIMELINE;

use super::quantity::NOTHING;

/// A line of one result: its name and its cells.
pub(super) type Line = (String, Vec<Option<String>>);

/// The definition of the table for a series.
pub struct Sheet {
    /// The title.
    pub title: &'static str,
    /// The explanation of the columns.
    pub legend: &'static str,
    /// The headings of the line's name, of the protocol, and of each cell.
    pub(super) heads: &'static [&'static str],
    pub(super) lines: fn(&ScenarioResult) -> Vec<Line>,
}

/// One line of a sheet, filled in.
pub struct FilledLine {
    /// The name of the fault, change or group count.
    pub name: String,
    /// The index of the row that the line belongs to.
    pub row: usize,
    /// The measured values.
    pub cells: Vec<String>,
}

/// Returns a sheet's column headings, and the lines of all rows grouped by name. Columns without any value are left
/// out.
pub fn filled(sheet: &Sheet, rows: &[&ScenarioResult]) -> (Vec<&'static str>, Vec<FilledLine>) {
    let lines_of_row = |(index, row): (usize, &&ScenarioResult)| {
        (sheet.lines)(row).into_iter().map(move |line| (line, index))
    };
    let mut lines: Vec<(Line, usize)> = rows.iter().enumerate().flat_map(lines_of_row).collect();
    let names: Vec<String> = lines.iter().map(|((name, _), _)| name.clone()).collect();
    lines.sort_by_cached_key(|((name, _), _)| names.iter().position(|first| first == name));
    let (first, others) = sheet.heads.split_at(2);
    let used: Vec<usize> =
        (0..others.len()).filter(|&at| lines.iter().any(|((_, cells), _)| cells[at].is_some())).collect();
    let shown = lines.into_iter().map(|((name, cells), row)| {
        let cells = used.iter().map(|&at| cells[at].as_deref().unwrap_or(NOTHING).into()).collect();
        FilledLine { name, row, cells }
    });
    (first.iter().copied().chain(used.iter().map(|&at| others[at])).collect(), shown.collect())
}

/// Returns a line for each measured episode that has one of these topics or has the given metric.
pub(super) fn fault_lines(
    row: &ScenarioResult,
    topics: &[Topic],
    metric: &Key,
    cells: fn(&ScenarioResult, &FaultResult) -> Vec<Option<String>>,
) -> Vec<Line> {
    let episodes = row.scenario.episodes();
    let belongs = |fault: &FaultResult| {
        let episode = episodes.iter().find(|episode| episode.name == fault.fault && episode.name != TIMELINE);
        episode.is_some_and(|episode| topics.contains(&Topic::of_events(&episode.events)))
            || fault.metric(metric).is_some()
    };
    let measured = row.faults.iter().filter(|fault| fault.not_measured.is_none() && belongs(fault));
    measured.map(|fault| (fault.fault.clone(), cells(row, fault))).collect()
}

/// Describes the safety violation found after a fault, if any.
pub(super) fn describe_violation(fault: &FaultResult) -> Option<String> {
    match (fault.lost, fault.applied_twice) {
        (0, 0) => (fault.metrics.is_empty() && !fault.cycles.is_empty()).then(|| "safety violation".into()),
        (0, twice) => Some(format!("{twice} commands twice")),
        (lost, _) => Some(format!("{lost} commands missing")),
    }
}
