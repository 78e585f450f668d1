//! Shows the operations involved in a history's violation, as a table for the terminal and as a space-time diagram.

use consensus_bench_data::escape::printable;
use consensus_bench_explore::render_finding_page;
use consensus_bench_table::Table;
use maud::{Markup, html};

use super::operation::{Operation, OperationKind, OperationOutcome};
use super::place::Location;
use super::values::{NIL, ValueId, Values};

const ROW_HEIGHT: usize = 20;
const TOP: usize = 34;
/// The x coordinate of the first process's line. `LANE_WIDTH` is the distance between lines.
const LEFT: usize = 170;
const LANE_WIDTH: usize = 48;
const TEXT_WIDTH: usize = 900;
/// The maximum number of characters shown of a value.
const MAX_VALUE_CHARS: usize = 100;

/// A violation, and its operations in the order of their invocations.
#[derive(Debug)]
pub(crate) struct ViolationReport {
    violation: String,
    operations: Vec<OperationView>,
}

/// An operation formatted for display.
#[derive(Debug)]
pub(super) struct OperationView {
    location: Location,
    process: String,
    call: String,
    answer: String,
    began: usize,
    ended: Option<usize>,
    /// Whether the violation names this operation. The other operations are shown as context.
    is_named: bool,
}

impl OperationView {
    pub(super) fn new(operation: &Operation, is_named: bool, values: &Values) -> OperationView {
        let name = |value: ValueId| {
            let name = printable(&values.format(value));
            name.char_indices()
                .nth(MAX_VALUE_CHARS)
                .map(|(end, _)| format!("{}…", &name[..end]))
                .unwrap_or(name)
        };
        let argument = operation
            .argument
            .filter(|argument| *argument != NIL)
            .map(|argument| format!(" {}", name(argument)));
        let has_result = operation.action.returns_content() || operation.action == OperationKind::Transact;
        OperationView {
            location: operation.location,
            process: operation.process.map_or_else(|| "?".into(), name),
            call: name(operation.what) + &argument.unwrap_or_default(),
            answer: match operation.outcome {
                OperationOutcome::Done(Some(value)) if has_result => format!("returned {}", name(value)),
                OperationOutcome::Done(_) => "succeeded".into(),
                OperationOutcome::Refused => "failed".into(),
                OperationOutcome::Unknown => "has no known outcome".into(),
            },
            began: operation.began,
            ended: operation.ended,
            is_named,
        }
    }
}

impl ViolationReport {
    pub(super) fn new(violation: &str, mut operations: Vec<OperationView>) -> ViolationReport {
        operations.sort_by_key(|operation| operation.began);
        ViolationReport { violation: printable(violation), operations }
    }

    /// Returns a table with a line for each operation. `>` marks the operations that the violation names.
    pub(crate) fn operations_table(&self) -> String {
        let row = |one: &OperationView| {
            let mark = if one.is_named { ">" } else { "" };
            vec![
                mark.into(),
                one.location.to_string(),
                one.process.clone(),
                one.call.clone(),
                one.answer.clone(),
            ]
        };
        let rows: Vec<Vec<String>> = self.operations.iter().map(row).collect();
        Table::new(&["", "invoked in", "process", "operation", "outcome"]).with_rows(rows).terminal()
    }

    fn diagram(&self) -> Markup {
        let mut processes: Vec<&str> = Vec::new();
        // The position in the history, the operation's index, and whether this is its completion.
        let mut moments: Vec<(usize, usize, bool)> = Vec::new();
        for (index, operation) in self.operations.iter().enumerate() {
            if !processes.contains(&operation.process.as_str()) {
                processes.push(&operation.process);
            }
            moments.push((operation.began, index, false));
            moments.extend(operation.ended.map(|ended| (ended, index, true)));
        }
        moments.sort_unstable();
        let x =
            |process: &str| LEFT + LANE_WIDTH * processes.iter().position(|one| *one == process).unwrap_or(0);
        let y = |at: usize| TOP + ROW_HEIGHT * moments.partition_point(|(moment, ..)| *moment <= at);
        let words_x = LEFT + LANE_WIDTH * processes.len();
        let height = TOP + ROW_HEIGHT * (moments.len() + 1);
        html! {
            svg width=(words_x + TEXT_WIDTH) height=(height) role="group" aria-label="Space-time diagram" {
                text x="0" y=(TOP - 14) { "process" }
                @for &(at, index, is_end) in &moments {
                    @let one = &self.operations[index];
                    g.row.path[one.is_named] {
                        rect x="0" y=(y(at) - ROW_HEIGHT / 2) width=(words_x + TEXT_WIDTH) height=(ROW_HEIGHT) {}
                        @if !is_end { text x="0" y=(y(at) + 4) { (one.location) } }
                        text x=(words_x) y=(y(at) + 4) {
                            (one.process) ": " @if !is_end { "invokes " } (one.call)
                            @if is_end { " " (one.answer) } @else if one.ended.is_none() { ", which " (one.answer) }
                        }
                    }
                }
                @for process in &processes {
                    text x=(x(process)) y=(TOP - 14) text-anchor="middle" { (process.chars().take(6).collect::<String>()) }
                    line.lane x1=(x(process)) y1=(TOP - 8) x2=(x(process)) y2=(height) {}
                }
                @for one in &self.operations {
                    @let (here, from) = (x(&one.process), y(one.began));
                    g.marks.path[one.is_named] {
                        line.operation.open[one.ended.is_none()] x1=(here) y1=(from) x2=(here) y2=(one.ended.map_or(height, y)) {}
                        @for at in [one.began].into_iter().chain(one.ended) { circle cx=(here) cy=(y(at)) r="4.5" {} }
                    }
                }
            }
        }
    }
}

/// Returns an HTML page with a diagram for each of a history's violations.
pub(crate) fn findings_page(name: &str, findings: &[ViolationReport]) -> String {
    let content = html! {
        p {
            "Time runs downwards, with a line for each process. A bar lasts from an invocation to its answer, and a dotted one has no \
             known end. Red operations show the violation, and blue ones happened around them. All other operations are left out."
        }
        @for finding in findings {
            h2 { (finding.violation) }
            div.diagram tabindex="0" { (finding.diagram()) }
        }
    };
    render_finding_page(&format!("{name}: safety violation"), content)
}
