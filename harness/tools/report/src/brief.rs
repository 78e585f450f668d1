//! The tables of a bench target or a run, each scenario's with its heading, legend and notes. The terminal and the page
//! show the same ones.

use std::collections::BTreeSet;

use consensus_bench_data::escape::printable;
use consensus_bench_data::metric::{self, Variant};
use consensus_bench_data::results::{Number, OF_PROGRAMS, Outcome, ScenarioResult};
use consensus_bench_table::{
    Answer, Grid, NAME_CLASH_WARNING, NO_BREAK, WIDE_MARK, bounds_legend, describe_conditions,
    faults_not_measured, held_back, machines_note, missing_numbers, quantity, read_notes, response_notes,
    shows_measured_phase, shows_numbers, timeline_departures, values_legend, wrapped,
};
use maud::{Markup, html};

use crate::material::{Material, Rows, by_scenario};
use crate::reasons::merge_reasons;

/// The width of the text around the tables, and of the overview's tables.
const MAX_WIDTH: usize = 120;
/// The width up to which a table of a whole answer shows the intervals of its numbers.
const MAX_WIDTH_WITH_BOUNDS: usize = 80;
/// The number of lines from which a table fills a screen.
const SCREEN_LINES: usize = 24;
/// With more scenarios than this, a page folds their tables.
const MAX_OPEN_SCENARIOS: usize = 3;
/// A page folds a further table with more lines than this, which would push its charts far down.
const MAX_OPEN_LINES: usize = 8;

/// The amount of each scenario's answer that is printed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Extent {
    /// All tables.
    Whole,
    /// One line for each protocol, so that the overview fits one screen.
    Short,
}

/// Renders the tables of each scenario, in order of first appearance.
pub fn brief_tables<'a>(rows: impl IntoIterator<Item = &'a ScenarioResult>) -> String {
    tables_with_new_notes(rows, Extent::Whole, &mut BTreeSet::new())
}

/// Renders the tables without the legends and notes that are already in `said`, and adds the new ones to `said`.
pub fn tables_with_new_notes<'a>(
    rows: impl IntoIterator<Item = &'a ScenarioResult>,
    extent: Extent,
    said: &mut BTreeSet<String>,
) -> String {
    by_scenario(rows).iter().map(|rows| scenario_text(rows, extent, said)).collect::<Vec<_>>().join("\n\n")
}

fn scenario_text(rows: &Rows, extent: Extent, said: &mut BTreeSet<String>) -> String {
    let is_whole = extent == Extent::Whole;
    let answer = if is_whole { Answer::of(&rows.all) } else { Answer::short(&rows.all) };
    let paragraph =
        |text: &str, indent: &str| wrapped(&with_whole_commands(&printable(text)), indent, MAX_WIDTH);
    let mut lines = paragraph(&heading(rows, &answer), "");
    let conditions = describe_conditions(&rows.all);
    if is_whole && !conditions.is_empty() {
        lines.extend(paragraph(&conditions, ""));
    }
    // If every value is from one repetition, a note says so.
    let has_bounds = |number: &Number| number.metric.n > 1 || number.metric.lower.is_some();
    let shows_bounds = |grid: &Grid| {
        (!is_whole || grid.numbers().any(|number| has_bounds(number) && number.bounds_text().is_some()))
            && grid.fits_with_bounds(if is_whole { MAX_WIDTH_WITH_BOUNDS } else { MAX_WIDTH })
    };
    // Tables that fill a screen come first, the most important last, so that they push no answer out of sight.
    let (long, short): (Vec<_>, Vec<_>) =
        answer.grids.iter().partition(|grid| grid.line_count() > SCREEN_LINES);
    for grid in long.into_iter().rev().chain(short) {
        if !grid.caption.is_empty() {
            lines.push(String::new());
            lines.extend(paragraph(&grid.caption, ""));
        }
        lines.push(grid.for_terminal(shows_bounds(grid)).terminal());
        lines.extend(grid.findings.iter().flat_map(|finding| paragraph(finding, " ")));
    }
    let (with_bounds, without): (Vec<_>, Vec<_>) = answer.grids.iter().partition(|grid| shows_bounds(grid));
    let is_marked = without.iter().flat_map(|grid| grid.numbers()).any(Number::is_uncertain);
    let marked =
        is_marked.then(|| format!("{WIDE_MARK} marks a value that is uncertain by a factor of two or more."));
    let bounds = bounds_legend(with_bounds.iter().flat_map(|grid| grid.numbers())).into_iter().chain(marked);
    let bounds: Vec<_> = bounds.filter(|sentence| said.insert(sentence.clone())).collect();
    let others = values_legend(answer.numbers()).into_iter().chain(notes(rows, &answer));
    // The cause of a disturbance belongs to its table, so it is repeated.
    let others = others.filter(|note| note.starts_with('*') || said.insert(note.clone()));
    let below: Vec<_> = (!bounds.is_empty()).then(|| bounds.join(" ")).into_iter().chain(others).collect();
    if !below.is_empty() && answer.grids.iter().any(|grid| !grid.caption.is_empty()) {
        lines.push(String::new());
    }
    lines.extend(below.iter().flat_map(|note| paragraph(note, "")));
    lines.join("\n")
}

/// Keeps the commands between backticks from being wrapped, so that they can be copied.
fn with_whole_commands(text: &str) -> String {
    let parts = text.split('`').enumerate();
    let parts = parts.map(|(at, part)| if at % 2 == 1 { part.replace(' ', NO_BREAK) } else { part.into() });
    parts.collect::<Vec<_>>().join("`")
}

/// Renders the tables of each scenario for the page.
pub(crate) fn section(material: &Material) -> Markup {
    let scenarios = material.scenarios();
    html! {
        @for rows in &scenarios {
            @let answer = Answer::of(&rows.all);
            details.scenario open[scenarios.len() <= MAX_OPEN_SCENARIOS] {
                summary { (heading(rows, &answer)) }
                p.about { (describe_conditions(&rows.all)) }
                @for (at, grid) in answer.grids.iter().enumerate() {
                    @let table = html! {
                        (grid.for_page().of_class("numbers").scrolling(format!("Table of {}", rows.title)).html())
                        @for finding in &grid.findings { p { (finding) } }
                    };
                    @if at > 0 && grid.line_count() > MAX_OPEN_LINES {
                        details { summary { (grid.caption) } (table) }
                    } @else {
                        @if !grid.caption.is_empty() { h3 { (grid.caption) } }
                        (table)
                    }
                }
                @let legend = bounds_legend(answer.numbers()).into_iter().chain(values_legend(answer.numbers()));
                p.about { @for note in legend.chain(notes(rows, &answer)) { (note) br; } }
            }
        }
    }
}

fn heading(rows: &Rows, answer: &Answer) -> String {
    let place = common_network_and_storage(rows).map(|place| format!(" [{place}]")).unwrap_or_default();
    format!("{}{place}: {}", rows.title, answer.about)
}

/// Returns the network and the storage if all rows have the same, so that the heading can name them once.
fn common_network_and_storage(rows: &Rows) -> Option<String> {
    let of = |row: &&ScenarioResult| format!("{}, {}", row.network_name(), row.scenario.storage.name());
    let places: BTreeSet<String> = rows.all.iter().map(of).collect();
    places.into_iter().next().filter(|first| rows.all.iter().all(|row| of(row) == *first))
}

/// Returns the notes on the columns and on the rows, one line each.
fn notes(rows: &Rows, answer: &Answer) -> Vec<String> {
    let shown: Vec<_> = rows.shown().collect();
    let of_times = if shows_measured_phase(&rows.all) { response_notes(&shown) } else { Vec::new() };
    answer.notes.iter().cloned().chain(of_times).chain(row_notes(rows, answer)).collect()
}

fn row_notes(rows: &Rows, answer: &Answer) -> Vec<String> {
    let names: Vec<_> = rows.all.iter().map(|row| rows.name_of(row)).collect();
    let named = || rows.all.iter().zip(names.iter().map(String::as_str));
    let named_shown = || named().filter(|(row, _)| shows_numbers(row));
    let disturbed =
        named_shown().flat_map(|(row, name)| row.disturbed.iter().map(move |reason| (name, reason.clone())));
    let line = |(names, reason): (Vec<&str>, String)| match names.len() {
        1 => format!("* {} was disturbed: {reason}", names[0]),
        count if count == rows.shown().count() => format!("* Every row was disturbed: {reason}"),
        _ => format!("* {} were disturbed: {reason}", names.join(", ")),
    };
    let mut notes: Vec<String> = merge_reasons(disturbed).into_iter().map(line).collect();
    if rows.shown().any(|result| result.outcome == Outcome::Interrupted) {
        notes.push("† marks an interrupted row: its numbers cover what ran until then".into());
    }
    let piped = rows.shown().filter(|result| result.metric(metric::THROUGH_PIPE).is_some());
    notes.extend(piped.map(|result| format!("{}: {OF_PROGRAMS}", result.protocol)));
    let left_out = rows.shown().filter_map(|row| row.left_out_share()).max_by(f64::total_cmp);
    let excludes = answer.numbers().any(|number| number.metric.key.variant() == Variant::OutsideStalls);
    if let Some(share) = left_out.filter(|_| excludes) {
        notes.push(format!(
            "Response times exclude requests that were in flight while the machine was stalled: {} at most",
            quantity::share(share)
        ));
    }
    notes.extend(read_notes(&rows.shown().collect::<Vec<_>>()));
    notes.extend(rows.shown().next().and_then(machines_note));
    notes.extend(rows.shown().flat_map(faults_not_measured));
    notes.extend(rows.all.iter().flat_map(|row| timeline_departures(row)));
    let held_back = named_shown().filter_map(|(row, name)| Some((name, held_back(row.throttled_share()?))));
    let said = held_back.chain(named().filter_map(|(row, name)| Some((name, missing_numbers(row)?))));
    notes.extend(
        merge_reasons(said).into_iter().map(|(names, reason)| format!("{}: {reason}", names.join(", "))),
    );
    notes.extend(rows.reuses_scenario_name().then(|| NAME_CLASH_WARNING.into()));
    notes
}

#[cfg(test)]
mod tests;
