//! The sections of the page that shows whether the head is worse than the base.

use consensus_bench_compare::Verdict;
use consensus_bench_compare::answer::Answer;
use consensus_bench_compare::value::Value;
use consensus_bench_data::results::Better;
use consensus_bench_judge::describe_unsupported;
use consensus_bench_table::quantity::counted;
use consensus_bench_table::{Cell, Table};
use maud::{Markup, html};

use super::profiles::sandboxed_frame;
use super::verdict::{Conclusion, Judgement, class_of, marked_cell};

/// The width of a bar's picture, and the distance of the tolerance from its middle, in pixels.
const BAR_WIDTH: f64 = 240.0;
const TOLERANCE_WIDTH: f64 = 24.0;
/// The change that has that distance if the tolerance is zero.
const SMALLEST_SCALE: f64 = 0.001;

/// Returns the verdict on the answer.
pub(super) fn conclusion(answer: &Answer, exit_code: u8) -> Conclusion {
    let values: Vec<_> = answer.values().into_iter().map(|value| (value, value.cost())).collect();
    let judgements: Vec<_> = values
        .iter()
        .filter(|(value, _)| value.verdict() != Verdict::Same || !answer.has_unbuilt_change())
        .map(|(value, cost)| Judgement {
            subject: &value.finding.row,
            quantity: cost,
            verdict: value.verdict(),
        })
        .collect();
    Conclusion::new(&judgements, "value", exit_code)
}

/// Renders the names of the base and the head.
pub(super) fn sides(answer: &Answer) -> Markup {
    html! {
        p.facts {
            @for (name, side) in ["base", "head"].iter().zip(&answer.sides) {
                span { strong { (name) } " = " code { (side) } }
            }
            span { "changes are from base to head" }
        }
    }
}

/// Renders the grid of verdicts, the losses whose causes are known, and the items without a verdict.
pub(super) fn verdicts(answer: &Answer) -> Markup {
    let grid = answer.grid("protocol", marked_cell);
    let graph_of = |value: &Value<'_>| {
        answer.findings.graphs.get(&(value.finding.row.clone(), value.finding.metric.clone()))
    };
    html! {
        @if !grid.is_empty() { (grid.of_class("numbers verdicts").scrolling("Verdicts by protocol and quantity").html()) }
        @for line in answer.legend() { p.about { (line) } }
        @for value in answer.changed(Verdict::Worse).iter().filter(|value| !value.causes.is_empty() || graph_of(value).is_some()) {
            div.change.worse data-protocol=(value.protocol()) {
                p { (value.describe()) }
                ul { @for cause in value.causes { li { code { (cause) } } } }
                @if let Some(graph) = graph_of(value) {
                    details {
                        summary { "Differential flame graph" }
                        (sandboxed_frame(&value.describe(), graph))
                    }
                }
            }
        }
        @for line in answer.left_out().iter().chain(&answer.notes) { p.about { (with_code(line)) } }
    }
}

/// Renders every measured value, the largest change first, or returns `None` if there is none.
pub(super) fn benchmarks(answer: &Answer) -> Option<Markup> {
    let mut values = answer.values();
    values.retain(|value| value.finding.base.is_some());
    values.sort_by(|a, b| a.by_importance(b));
    values.first()?;
    let (counts, shown): (Vec<_>, Vec<_>) =
        values.into_iter().partition(|value| value.is_count && value.verdict() == Verdict::Same);
    Some(html! {
        p.about {
            "The dot is the change, the line is its 95 % interval, and the grey band is the tolerance. "
            "Beyond the band the scale is logarithmic."
        }
        @if !shown.is_empty() { (table(&shown, "Timings and changed counts")) }
        @if !counts.is_empty() {
            details {
                summary { (counted(counts.len(), "count")) " without a relevant change" }
                (table(&counts, "Counts without a relevant change"))
            }
        }
        @if let Some(line) = describe_unsupported(&answer.findings.unsupported) { p.about { (line) } }
    })
}

fn table(values: &[Value<'_>], label: &'static str) -> Markup {
    let heads = [
        "benchmark",
        "cost",
        "base",
        "head",
        "change",
        "95 % interval",
        "tolerance",
        "← better | worse →",
        "verdict",
    ];
    let mut table = Table::new(&heads);
    for value in values {
        let [base, head] = value.sides_text();
        let interval = value.interval_text().unwrap_or_default();
        let texts = [
            value.finding.row.clone(),
            value.cost(),
            base,
            head,
            value.change_text(),
            interval,
            value.tolerance_text(),
        ];
        let pictures =
            [Cell::default().on_page(bar(value)), marked_cell(value.verdict(), value.verdict_text())];
        table.add_row_of(Some(value.protocol()), texts.map(Cell::from).into_iter().chain(pictures));
    }
    table.of_class("numbers benchmarks").scrolling(label).html()
}

/// Draws a change and its interval against the tolerance. The cells beside it have the same numbers as text.
fn bar(value: &Value<'_>) -> Markup {
    let finding = value.finding;
    let x = |change: f64| format!("{:.1}", position(change, finding.better, finding.tolerance));
    let middle = BAR_WIDTH / 2.0;
    html! {
        svg class={ "bar " (class_of(value.verdict())) } width=(BAR_WIDTH) height="16" aria-hidden="true" {
            @if finding.tolerance > 0.0 { rect x=(middle - TOLERANCE_WIDTH) width=(2.0 * TOLERANCE_WIDTH) height="16" {} }
            line.zero x1=(middle) x2=(middle) y2="16" {}
            @if let Some(shift) = finding.shift { line x1=(x(shift.lower)) x2=(x(shift.upper)) y1="8" y2="8" {} }
            circle cx=(x(value.change().unwrap_or(f64::MAX))) cy="8" r="3.5" {}
        }
    }
}

/// Returns the horizontal position of a change. Every tolerance has the same width, and losses are on the right.
fn position(change: f64, better: Better, tolerance: f64) -> f64 {
    const MARGIN: f64 = 4.0;
    let worse = if better == Better::Higher { (1.0 + change).recip() - 1.0 } else { change };
    let times = worse.abs() / tolerance.max(SMALLEST_SCALE);
    let distance = TOLERANCE_WIDTH * if times > 1.0 { 1.0 + 0.8 * times.ln() } else { times };
    (BAR_WIDTH / 2.0 + distance.copysign(worse)).clamp(MARGIN, BAR_WIDTH - MARGIN)
}

/// Renders a line of the terminal, with the text between backticks as code.
fn with_code(line: &str) -> Markup {
    html! { @for (index, part) in line.split('`').enumerate() { @if index % 2 == 1 { code { (part) } } @else { (part) } } }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loss_of_the_tolerance_lies_on_the_right_edge_of_the_band() {
        let of_time = [-0.05, 0.0, 0.05, 1e9].map(|change| position(change, Better::Lower, 0.05));
        assert_eq!(of_time, [96.0, 120.0, 144.0, 236.0]);
        assert_eq!(position(-0.5, Better::Higher, 1.0), 144.0);
    }
}
