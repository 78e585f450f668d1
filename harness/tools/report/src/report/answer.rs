//! The sections of the page that answers whether B is worse than A.

use consensus_bench_compare::answer::Answer;
use consensus_bench_table::{Cell, Table};
use maud::{Markup, html};

/// What is set against what.
pub(super) fn heading(answer: &Answer) -> Markup {
    let comparison = &answer.judged.comparison;
    html! {
        p.brand { "consensus-bench" }
        h1 { "A against B" }
        p.facts {
            @for (name, side) in [("A", &comparison.a), ("B", &comparison.b)] {
                span { strong { (name) } " = " code { (side) } }
            }
        }
    }
}

/// The grid, what changed, and what has no verdict.
pub(super) fn verdicts(answer: &Answer) -> Markup {
    html! {
        (answer.grid().of_class("facts-table").scrolling("Verdicts by protocol and quantity").html())
        @for line in answer.legend() { p.about { (line) } }
        @for line in answer.changes(false) { p { (line) } }
        @for line in answer.left_out() { p.about { (line) } }
    }
}

/// The functions that grew or paused; none if no profile named one.
pub(super) fn grown(answer: &Answer) -> Option<Markup> {
    let rows = answer.cells.iter().flat_map(|cell| {
        cell.causes
            .iter()
            .map(|cause| [cell.line.as_str().into(), cell.column.as_str().into(), Cell::code(cause)])
    });
    let table = Table::new(&["protocol", "column", "cause"]).with_rows(rows);
    (!table.is_empty())
        .then(|| table.of_class("facts-table").scrolling("Functions that grew or paused").html())
}
