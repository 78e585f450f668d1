//! The answer of each scenario in reports: as text, and as a section of the page.

use std::collections::BTreeSet;

use consensus_bench_data::results::ScenarioResult;
use consensus_bench_table::{Answer, Extent, Grid, Rows, describe_conditions, legend, tables_with_new_notes};
use maud::{Markup, html};

use crate::material::Material;

/// With more scenarios than this, a page folds their tables.
const MAX_OPEN_SCENARIOS: usize = 3;
/// A page folds a further table with more lines than this, which would push its charts far down.
const MAX_OPEN_LINES: usize = 8;

/// Renders the tables of each scenario, in order of first appearance.
pub fn brief_tables<'a>(rows: impl IntoIterator<Item = &'a ScenarioResult>) -> String {
    tables_with_new_notes(rows, Extent::Whole, &mut BTreeSet::new())
}

/// Renders the tables of each scenario for the page.
pub(crate) fn section(material: &Material) -> Markup {
    let scenarios = material.scenarios();
    html! {
        @for rows in &scenarios {
            @let answer = Answer::of(rows, Extent::Whole);
            details.scenario open[scenarios.len() <= MAX_OPEN_SCENARIOS] {
                summary { (answer.heading(rows)) }
                p.about { (describe_conditions(&rows.all)) }
                @for (at, grid) in answer.grids.iter().enumerate() {
                    @if at > 0 && grid.line_count() > MAX_OPEN_LINES {
                        details { summary { (grid.caption) } (table(rows, grid)) }
                    } @else {
                        @if !grid.caption.is_empty() { h3 { (grid.caption) } }
                        (table(rows, grid))
                    }
                }
                p.about { @for note in legend(answer.numbers()).iter().chain(&answer.notes) { (note) br; } }
            }
        }
    }
}

fn table(rows: &Rows, grid: &Grid) -> Markup {
    html! {
        (grid.with_bounds_below().of_class("numbers").scrolling(format!("Table of {}: {}", rows.title, grid.caption)).html())
        @for finding in &grid.findings { p { (finding) } }
    }
}

#[cfg(test)]
mod tests;
