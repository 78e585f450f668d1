//! The sections of the page that shows whether the head (B) is worse than the base (A).

use consensus_bench_compare::answer::Answer;
use consensus_bench_table::{Cell, Table};
use maud::{Markup, html};

/// Renders the heading, which names the base and the head.
pub(super) fn heading(answer: &Answer) -> Markup {
    let comparison = &answer.judged.comparison;
    html! {
        p.brand { "consensus-bench" }
        h1 { "Base against head" }
        p.facts {
            @for (name, side) in [("base", &comparison.a), ("head", &comparison.b)] {
                span { strong { (name) } " = " code { (side) } }
            }
        }
    }
}

/// Renders the grid of verdicts, the changes, and the items without a verdict.
pub(super) fn verdicts(answer: &Answer) -> Markup {
    html! {
        (answer.grid().of_class("facts-table").scrolling("Verdicts by protocol and quantity").html())
        @for line in answer.legend() { p.about { (line) } }
        @for line in answer.changes(false) { p { (line) } }
        @for line in answer.left_out() { p.about { (line) } }
    }
}

/// Renders the functions that became more expensive or paused, or returns `None` if no profile named any.
pub(super) fn grown_functions(answer: &Answer) -> Option<Markup> {
    let rows = answer.cells.iter().flat_map(|cell| {
        cell.causes
            .iter()
            .map(|cause| [cell.line.as_str().into(), cell.column.as_str().into(), Cell::code(cause)])
    });
    let table = Table::new(&["protocol", "column", "cause"]).with_rows(rows);
    (!table.is_empty())
        .then(|| table.of_class("facts-table").scrolling("Functions that grew or paused").html())
}
