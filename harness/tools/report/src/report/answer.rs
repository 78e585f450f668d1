//! The sections of the page that shows whether the head is worse than the base.

use consensus_bench_compare::answer::Answer;
use consensus_bench_process::exit::{EXIT_BASELINE, EXIT_OK, EXIT_REGRESSION};
use maud::{Markup, html};

use super::verdict::{Conclusion, Judgement, class_of, marked_cell};

/// Returns the verdict on the answer. A failure or a violation in `run_exit_code` takes precedence, because the answer
/// does not know of rows that failed before the comparison began.
pub(super) fn conclusion(answer: &Answer, run_exit_code: u8) -> Conclusion {
    let cells = answer.cells.iter().map(|cell| Judgement {
        subject: &cell.line,
        quantity: &cell.column,
        verdict: cell.verdict,
    });
    let exit_code = match (run_exit_code, answer.exit_code(true)) {
        (EXIT_OK, code) | (EXIT_BASELINE, code @ EXIT_REGRESSION) | (code, _) => code,
    };
    Conclusion::new(&Vec::from_iter(cells), "cell", exit_code)
}

/// Renders the names of the base and the head.
pub(super) fn sides(answer: &Answer) -> Markup {
    let comparison = &answer.judged.comparison;
    html! {
        p.facts {
            @for (name, side) in [("base", &comparison.a), ("head", &comparison.b)] {
                span { strong { (name) } " = " code { (side) } }
            }
            span { "changes are from base to head" }
        }
    }
}

/// Renders the grid of verdicts, the changes with their causes, and the items without a verdict.
pub(super) fn verdicts(answer: &Answer) -> Markup {
    let grid = answer.grid("protocol", |cell| marked_cell(cell.verdict, &cell.text()));
    html! {
        @if let Some(line) = answer.judged.not_compared() { p.warning { "Not compared in full: " (line) "." } }
        @if !grid.is_empty() { (grid.of_class("numbers verdicts").scrolling("Verdicts by protocol and quantity").html()) }
        @for line in answer.legend() { p.about { (line) } }
        @for cell in answer.changed_cells() {
            div class={ "change " (class_of(cell.verdict)) } data-protocol=(cell.line) {
                p { (cell.describe_change()) }
                @if !cell.causes.is_empty() { ul { @for cause in &cell.causes { li { code { (cause) } } } } }
            }
        }
        @for line in answer.left_out() { p.about { (with_code(&line)) } }
    }
}

/// Renders a line of the terminal, with the text between backticks as code.
fn with_code(line: &str) -> Markup {
    html! { @for (index, part) in line.split('`').enumerate() { @if index % 2 == 1 { code { (part) } } @else { (part) } } }
}
