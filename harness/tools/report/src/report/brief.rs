//! The short tables of a bench target or a run: one line per protocol, with the scenario's main numbers. The HTML
//! report has everything else.

use std::collections::BTreeSet;
use std::ops::Range;

use consensus_bench_data::metric;
use consensus_bench_data::results::{FaultResult, OF_PROGRAMS, Outcome};
use consensus_bench_data::row::Row;
use consensus_bench_table::quantity::{self, NOTHING};
use consensus_bench_table::{
    Layout, NAME_CLASH_WARNING, QUEUEING_MARK, Table, faults_not_measured, held_back, is_rising, legend,
    limit_of_search, machines_note, missing_numbers, read_notes, render_sheet, response_notes, shares_note,
    sheet_note, timeline_departures,
};

use super::material::{Rows, by_scenario};
use super::reasons::merge_reasons;

/// The width above which a table is split into two parts.
const MAX_TABLE_WIDTH: usize = 120;

/// Renders a short table for each scenario, in order of first appearance.
pub fn brief_tables<'a>(rows: impl IntoIterator<Item = &'a Row>) -> String {
    tables_with_new_notes(rows, &mut BTreeSet::new())
}

/// Renders the short tables without the notes that are already in `said`, and adds the new notes to `said`.
pub fn tables_with_new_notes<'a>(
    results: impl IntoIterator<Item = &'a Row>,
    said: &mut BTreeSet<String>,
) -> String {
    let mut once = |(mut lines, legend, notes): (Vec<String>, Vec<String>, Vec<String>)| {
        // The first line of a legend may explain several kinds of bounds.
        let mut fresh = |line: &String| {
            line.split("; ").filter(|part| said.insert(part.to_string())).collect::<Vec<_>>().join("; ")
        };
        lines.extend(legend.iter().map(&mut fresh).filter(|line| !line.is_empty()));
        lines.extend(notes.into_iter().filter(|note| note.starts_with('*') || said.insert(note.clone())));
        lines.join("\n")
    };
    by_scenario(results).iter().map(|rows| once(scenario_table(rows))).collect::<Vec<_>>().join("\n\n")
}

/// Returns a table with its heading, its legend, and its notes.
fn scenario_table(rows: &Rows) -> (Vec<String>, Vec<String>, Vec<String>) {
    let Layout { about, short: columns, notes: of_columns, sheet, episodes, .. } = Layout::of(&rows.all);
    if let Some(sheet) = sheet {
        let head = format!("{}: {}", rows.title, sheet.title.to_lowercase());
        let shown: Vec<_> = rows.shown().collect();
        let table = render_sheet(sheet, &shown);
        let numbers = rows.shown().flat_map(|row| row.sound_metrics().map(row.classifier()));
        let legend = legend(&numbers.collect::<Vec<_>>());
        let notes = sheet_note(sheet, &shown).into_iter().chain(notes(rows)).collect();
        return ([head].into_iter().chain(table).collect(), legend, notes);
    }
    let place = common_network_and_storage(rows);
    let heads: Vec<&str> =
        std::iter::once("protocol").chain(columns.iter().map(|column| column.head.as_str())).collect();
    let mut lines = Vec::new();
    let mut numbers = Vec::new();
    for result in rows.shown() {
        let marks = match (result.disturbed.is_empty(), result.outcome == Outcome::Interrupted) {
            (true, false) => "",
            (false, false) => " *",
            (true, true) => " †",
            (false, true) => " * †",
        };
        let name = match place {
            Some(_) => result.protocol.clone(),
            None => result.row_name(),
        };
        let queueing = result.queueing().filter(|_| shows_phases(rows));
        let queueing = queueing.map_or(String::new(), |_| format!(" {QUEUEING_MARK}"));
        let mut cells = vec![format!("{name}{marks}{queueing}")];
        for shown in columns.iter().map(|column| column.of(result)) {
            cells.push(shown.as_ref().map_or_else(|| NOTHING.into(), |shown| shown.text_with(" ")));
            numbers.extend(shown.and_then(|shown| shown.number));
        }
        lines.push(cells);
    }
    let place = place.map(|place| format!(" [{place}]")).unwrap_or_default();
    let mut table = vec![format!("{}{place}: {about}", rows.title)];
    if rows.shown().next().is_some() {
        table.push(render_split_if_wide(&heads, &lines));
    }
    let mut parts = Vec::new();
    if let Some(note) = shares_note(
        &rows.shown().collect::<Vec<_>>(),
        &episodes.iter().map(String::as_str).collect::<Vec<_>>(),
    ) {
        parts.push(note);
        let mut faults = rows.shown().flat_map(|row| &row.faults);
        if faults.any(|fault| episodes.contains(&fault.fault) && has_uncounted_outage(fault)) {
            parts.push(
                "Where no request was late, the outage came after its fault or was too short to count."
                    .into(),
            );
        }
    }
    parts.extend(of_columns);
    if shows_phases(rows) {
        parts.extend(response_notes(&rows.shown().collect::<Vec<_>>()));
    }
    parts.extend(notes(rows));
    (table, legend(&numbers), parts)
}

/// Returns whether a fault has an outage that made none of its requests late.
fn has_uncounted_outage(fault: &FaultResult) -> bool {
    fault.number(metric::ON_TIME_RATIO).is_some_and(|share| share.metric.value >= 1.0)
        && fault.number(metric::UNAVAILABILITY_NS).is_some_and(|outage| outage.kind.is_value())
}

/// Renders one table, or two if it is too wide, both starting with the names. The shares, whose headings have two
/// lines, stay with their outage.
fn render_split_if_wide(heads: &[&str], lines: &[Vec<String>]) -> String {
    let part = |columns: Range<usize>| {
        let lines = lines.iter().map(|line| [&line[..1], &line[columns.clone()]].concat());
        Table::new(&[&heads[..1], &heads[columns.clone()]].concat()).with_rows(lines).compact().terminal()
    };
    let middle = 1 + (heads.len() / 2).next_multiple_of(2);
    let is_share = |at: usize| heads[at].contains('\n');
    let second = (middle..heads.len()).find(|&at| !is_share(at)).unwrap_or(heads.len());
    let whole = part(1..heads.len());
    match second >= heads.len() || whole.lines().all(|line| line.chars().count() <= MAX_TABLE_WIDTH) {
        true => whole,
        false => format!("{}\n{}", part(1..second), part(second..heads.len())),
    }
}

/// Returns whether the table shows the response times of the measured phase, to which the notes on response times
/// refer.
fn shows_phases(rows: &Rows) -> bool {
    rows.all.iter().all(|result| result.throughput.is_none() && !is_rising(result))
}

/// Returns the network and the storage if all rows have the same, so that the heading can name them once.
fn common_network_and_storage(rows: &Rows) -> Option<String> {
    let of = |row: &&Row| format!("{}, {}", row.network_name(), row.plan.storage.name());
    let places: BTreeSet<String> = rows.all.iter().map(of).collect();
    places.into_iter().next().filter(|first| rows.all.iter().all(|row| of(row) == *first))
}

/// Returns the notes on the rows, one line each.
fn notes<'a>(rows: &Rows<'a>) -> Vec<String> {
    let of_row =
        |one: &'a Row| one.disturbed.iter().map(move |reason| (one.protocol.as_str(), reason.clone()));
    let disturbed = rows.shown().flat_map(of_row);
    let line = |(names, reason): (Vec<&str>, String)| match names.len() == rows.shown().count() {
        true => reason,
        false => format!("{}: {reason}", names.join(", ")),
    };
    let mut notes: Vec<String> =
        merge_reasons(disturbed).into_iter().map(|said| format!("* {}", line(said))).collect();
    if rows.shown().any(|result| result.outcome == Outcome::Interrupted) {
        notes.push("† interrupted: the numbers cover what ran until then".into());
    }
    let piped = rows.shown().filter(|result| result.metric(metric::THROUGH_PIPE).is_some());
    notes.extend(piped.map(|result| format!("{}: {OF_PROGRAMS}", result.protocol)));
    let left_out = rows.shown().filter_map(|row| row.left_out_share()).max_by(f64::total_cmp);
    if let Some(share) = left_out.filter(|_| shows_phases(rows)) {
        notes.push(format!(
            "Response times exclude requests that were in flight while the machine was stalled: {} at most",
            quantity::share(share)
        ));
    }
    let at_least = |result: &Row| {
        let why = limit_of_search(result)?;
        let name = &result.protocol;
        Some(format!("≥ {name}: it may sustain more: {why}"))
    };
    notes.extend(rows.shown().filter_map(at_least));
    notes.extend(read_notes(&rows.shown().collect::<Vec<_>>()));
    notes.extend(rows.shown().next().and_then(machines_note));
    notes.extend(rows.shown().flat_map(faults_not_measured));
    notes.extend(rows.all.iter().flat_map(|row| timeline_departures(row)));
    let held_back = |one: &'a Row| Some((one.protocol.as_str(), held_back(one.throttled_share()?)));
    let missing = |one: &&'a Row| Some((one.protocol.as_str(), missing_numbers(one)?));
    let said = rows.shown().filter_map(held_back).chain(rows.all.iter().filter_map(missing));
    notes.extend(
        merge_reasons(said).into_iter().map(|(names, reason)| format!("{}: {reason}", names.join(", "))),
    );
    notes.extend(rows.reuses_scenario_name().then(|| NAME_CLASH_WARNING.into()));
    notes
}

#[cfg(test)]
mod tests;
