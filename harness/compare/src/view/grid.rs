//! The grid, which has a line for each protocol and a column for each kind of cost.

use std::collections::{BTreeMap, BTreeSet};

use super::rivals;
use crate::verdict::{Finding, FindingVerdict, Report, Scope, Tier};
use consensus_bench_data::metric::Area;
use consensus_bench_table::quantity::NOTHING;
use consensus_bench_table::{Cell, Table, distinct};

use super::value::{Value, values, verdict_of};
use super::words::{INCONCLUSIVE_MARK, area_of, sanitize, verdict_name};
use crate::rows::Verdict;

/// The verdict and the text of each line of a cell.
type Lines = Vec<(Verdict, String)>;

/// Returns the function that gives a row its line. A protocol's other settings share the line of its usual ones, if it has one.
fn line_in(report: &Report) -> impl Fn(&Finding) -> String {
    let all: BTreeSet<String> = report.findings().map(|finding| finding.row.without_benchmark()).collect();
    move |Finding { row, .. }| {
        Some(row.subject()).filter(|subject| all.contains(subject)).unwrap_or_else(|| row.without_benchmark())
    }
}

fn cells(report: &Report) -> BTreeMap<(String, Area), Lines> {
    let line_of = line_in(report);
    let mut cells = BTreeMap::<_, Vec<Value<'_>>>::new();
    for value in values(report).filter(Value::is_cost) {
        let Some(key) = value.cost_key() else { continue };
        // Equal numbers of signatures do not show that the CPU time is equal.
        let is_part_of_cpu = area_of(key) == Area::Cpu && value.tier == Tier::Exact;
        if is_part_of_cpu && value.finding.verdict() == FindingVerdict::Passed {
            continue;
        }
        cells.entry((line_of(value.finding), area_of(key))).or_default().push(value);
    }
    cells.into_iter().map(|(place, values)| (place, lines_of(&values))).collect()
}

/// Returns the largest loss and the largest gain. Without either, it returns what the values have in common.
fn lines_of(values: &[Value<'_>]) -> Lines {
    let measured = values.iter().filter(|value| value.sides()[0].is_some());
    let largest = |verdict| {
        measured.clone().filter(move |value| value.finding.verdict() == verdict).min_by(|a, b| a.by_size(b))
    };
    let changed = |value: &Value<'_>, word: &str| {
        (verdict_of(value.finding), format!("{} {word}", value.change_text()))
    };
    let changes = [FindingVerdict::Regressed, FindingVerdict::Improved].into_iter().filter_map(largest);
    let lines: Lines = changes.map(|value| changed(value, verdict_name(value.finding))).collect();
    let has_passed = |value: &Value<'_>| value.finding.verdict() == FindingVerdict::Passed;
    match largest(FindingVerdict::Inconclusive) {
        _ if !lines.is_empty() => lines,
        Some(open) => vec![changed(open, INCONCLUSIVE_MARK)],
        None if !values.iter().all(has_passed) => vec![(Verdict::Unknown, NOTHING.into())],
        None => vec![(Verdict::Same, if values.iter().all(Value::is_equal) { "equal" } else { "ok" }.into())],
    }
}

/// Returns the grid. `corner` is the heading of the lines' names, and `render` makes a cell of its lines.
pub fn grid(report: &Report, corner: &str, render: impl Fn(&[(Verdict, String)]) -> Cell) -> Table {
    if report.scope == Scope::Protocols {
        return rivals::table(report);
    }
    let cells = cells(report);
    let columns: BTreeSet<Area> = cells.keys().map(|(_, column)| *column).collect();
    let heads: Vec<&str> = [corner].into_iter().chain(columns.iter().map(|column| column.name())).collect();
    let in_order: Vec<String> = report.findings().map(line_in(report)).collect();
    let lines = distinct(in_order.iter().map(String::as_str))
        .into_iter()
        .filter(|line| columns.iter().any(|&column| cells.contains_key(&(line.to_string(), column))));
    Table::new(&heads).with_rows(lines.map(|line| {
        let of_line = columns
            .iter()
            .map(|&column| cells.get(&(line.into(), column)).map(|lines| render(lines)).unwrap_or_default());
        [Cell::from(sanitize(line))].into_iter().chain(of_line).collect::<Vec<_>>()
    }))
}

/// Returns the sentences that explain the grid, or an empty text if there is no grid.
pub fn legend(report: &Report) -> String {
    if report.scope == Scope::Protocols {
        return rivals::legend(report);
    }
    let cells = cells(report);
    let has = |is_meant: &dyn Fn(Verdict, &str) -> bool| {
        cells.values().flatten().any(|(verdict, text)| is_meant(*verdict, text))
    };
    let is_untimed = |value: Value<'_>| !value.is_count() && value.is_equal() && value.sides()[0].is_none();
    let sentences = [
        (has(&|verdict, _| verdict != Verdict::Same), "A cell has the largest change of any benchmark."),
        (has(&|_, text| text == "ok"), "ok: no loss beyond the tolerance."),
        (has(&|verdict, text| verdict == Verdict::Unknown && text != NOTHING), "?: inconclusive."),
        (has(&|_, text| text == NOTHING), "-: not judged."),
        (values(report).any(is_untimed), "equal: the same counts, or the same code, which is not timed."),
    ];
    sentences
        .into_iter()
        .filter_map(|(applies, sentence)| applies.then_some(sentence))
        .collect::<Vec<_>>()
        .join(" ")
}
