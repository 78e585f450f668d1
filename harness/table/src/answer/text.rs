//! Renders answers for a terminal, each with its heading, its legend and its notes.

use std::collections::BTreeSet;

use consensus_bench_data::escape::printable;
use consensus_bench_data::results::{Number, ScenarioResult};

use super::conditions::{describe_conditions, describe_load};
use super::grid::{Grid, WIDE_MARK, WIDTH};
use super::{Answer, Extent};
use crate::notes::group_by_text;
use crate::numbers::{bounds_legend, values_legend};
use crate::{NO_BREAK, Rows, by_scenario, wrapped};

/// The width of the text around the tables, and of short and detailed tables.
const MAX_WIDTH: usize = 120;
/// The number of lines from which a table fills a screen.
const SCREEN_LINES: usize = 24;

/// Renders the detailed answer of each scenario, in order of first appearance.
pub fn full_tables(rows: &[ScenarioResult]) -> String {
    tables_with_new_notes(rows, Extent::Detailed, &mut BTreeSet::new())
}

/// Renders the answers without the legends and notes that are already in `said`, and adds the new ones to `said`. A
/// detailed answer has all of its own.
pub fn tables_with_new_notes<'a>(
    rows: impl IntoIterator<Item = &'a ScenarioResult>,
    extent: Extent,
    said: &mut BTreeSet<String>,
) -> String {
    by_scenario(rows).iter().map(|rows| scenario_text(rows, extent, said)).collect::<Vec<_>>().join("\n\n")
}

fn scenario_text(rows: &Rows, extent: Extent, said: &mut BTreeSet<String>) -> String {
    let answer = Answer::of(rows, extent);
    let mut lines = paragraph(&answer.heading(rows), "");
    let conditions = describe_conditions(&rows.all);
    if extent != Extent::Short && !conditions.is_empty() {
        lines.extend(paragraph(&conditions, ""));
    }
    if extent == Extent::Detailed {
        said.clear();
        for (load, names) in group_by_text(&rows.all, describe_load) {
            lines.extend(paragraph(&format!("Load of {names}: {load}."), ""));
        }
    }
    // Tables that fill a screen come first, the most important last, so that they push no answer out of sight. Details
    // fill several screens anyway.
    let (long, short): (Vec<_>, Vec<_>) =
        answer.grids.iter().partition(|grid| grid.line_count() > SCREEN_LINES && extent != Extent::Detailed);
    for grid in long.into_iter().rev().chain(short) {
        if !grid.caption.is_empty() {
            lines.push(String::new());
            lines.extend(paragraph(&grid.caption, ""));
        }
        let table = match extent {
            Extent::Detailed => grid.with_bounds_below().compact().split_at(MAX_WIDTH),
            _ => grid.for_terminal(shows_bounds(grid, extent)),
        };
        lines.push(table.terminal());
        lines.extend(grid.findings.iter().flat_map(|finding| paragraph(finding, " ")));
    }
    let (with_bounds, without): (Vec<_>, Vec<_>) =
        answer.grids.iter().partition(|grid| shows_bounds(grid, extent));
    let is_marked = without.iter().flat_map(|grid| grid.numbers()).any(Number::is_uncertain);
    let marked =
        is_marked.then(|| format!("{WIDE_MARK} marks a value that is uncertain by a factor of two or more."));
    let bounds = bounds_legend(with_bounds.iter().flat_map(|grid| grid.numbers())).into_iter().chain(marked);
    let bounds: Vec<_> = bounds.filter(|sentence| said.insert(sentence.clone())).collect();
    let others = values_legend(answer.numbers()).into_iter().chain(answer.notes.iter().cloned());
    // The cause of a disturbance belongs to its table, so it is repeated.
    let others = others.filter(|note| note.starts_with('*') || said.insert(note.clone()));
    let below: Vec<_> = (!bounds.is_empty()).then(|| bounds.join(" ")).into_iter().chain(others).collect();
    if !below.is_empty() && answer.grids.iter().any(|grid| !grid.caption.is_empty()) {
        lines.push(String::new());
    }
    lines.extend(below.iter().flat_map(|note| paragraph(note, "")));
    lines.join("\n")
}

fn shows_bounds(grid: &Grid, extent: Extent) -> bool {
    // If every value is from one repetition, a note says so.
    let is_repeated = |number: &Number| number.metric.n > 1 || number.metric.lower.is_some();
    match extent {
        Extent::Short => grid.fits_with_bounds(MAX_WIDTH),
        Extent::Whole => {
            grid.numbers().any(|number| is_repeated(number) && number.bounds_text().is_some())
                && grid.fits_with_bounds(WIDTH)
        }
        Extent::Detailed => true,
    }
}

fn paragraph(text: &str, indent: &str) -> Vec<String> {
    wrapped(&with_whole_commands(&printable(text)), indent, MAX_WIDTH)
}

/// Keeps the commands between backticks from being wrapped, so that they can be copied.
fn with_whole_commands(text: &str) -> String {
    let parts = text.split('`').enumerate();
    let parts = parts.map(|(at, part)| if at % 2 == 1 { part.replace(' ', NO_BREAK) } else { part.into() });
    parts.collect::<Vec<_>>().join("`")
}
