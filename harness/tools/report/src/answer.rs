//! The sections of the page that shows whether the head is worse than the base.

use consensus_bench_compare::rows::Verdict;
use consensus_bench_compare::verdict::{Change, Report, Scope};
use consensus_bench_compare::view::words::{self, not_run_reason};
use consensus_bench_compare::view::{
    Cause, Paste, Value, causes, grid, headline, legend, listings, next_steps, values, verdict_of,
};
use consensus_bench_data::results::Better;
use consensus_bench_table::quantity::counted;
use consensus_bench_table::{Cell, Table, distinct};
use maud::{Markup, html};

use crate::profiles::sandboxed_frame;
use crate::verdict::{Conclusion, class_of, marked, marked_cell};

/// The width of a bar's picture, and the distance of the tolerance from its middle, in pixels.
const BAR_WIDTH: f64 = 240.0;
const TOLERANCE_WIDTH: f64 = 24.0;
/// The change that has that distance if the tolerance is zero.
const SMALLEST_SCALE: f64 = 0.001;

/// Returns the decision, with the number of each verdict.
pub(crate) fn conclusion(report: &Report) -> Conclusion {
    let headline = headline(report);
    let changes = values(report).filter(|value| value.is_cost() && report.scope != Scope::Protocols);
    let verdicts: Vec<Verdict> = changes.map(|value| verdict_of(value.finding)).collect();
    Conclusion::titled(headline.line, headline.mark, &verdicts)
}

/// Renders the names of the base and the head.
pub(crate) fn sides(report: &Report) -> Markup {
    if report.scope == Scope::Protocols {
        return html! { p.facts { span { (words::describe_sides(report)) } } };
    }
    html! {
        p.facts {
            @for (name, side) in ["base", "head"].iter().zip(words::sides(report)) {
                span { strong { (name) } " = " code { (side) } }
            }
            span { "changes are from base to head" }
        }
    }
}

/// Renders the causes, the next steps, the grid and the notes.
pub(crate) fn verdicts(report: &Report) -> Markup {
    let grid = grid(report, "protocol", |lines| {
        let text = lines.iter().map(|(_, text)| text.as_str()).collect::<Vec<_>>().join(", ");
        Cell::from(text).on_page(html! { @for (verdict, text) in lines { div { (marked(*verdict, text)) } } })
    });
    let of_tiers = report.tiers.iter().flat_map(|tier| {
        not_run_reason(tier).into_iter().chain(tier.notes.clone()).chain(tier.fine_print.clone())
    });
    let notes: Vec<String> =
        [legend(report)].into_iter().chain(report.notes.clone()).chain(of_tiers).collect();
    html! {
        @for cause in causes(report, false) { (card(&cause)) }
        @for step in next_steps(report) {
            @match &step.paste {
                None => p.next { (with_code(&step.text)) },
                Some(Paste::Commands(commands)) => p.next { (with_code(&step.text)) @for command in commands.lines() { " " code { (command) } } },
                Some(Paste::Acceptance(entries)) => details { summary { (step.text) } pre { code { (entries) } } },
            }
        }
        @if !grid.is_empty() { (grid.of_class("numbers verdicts").scrolling("Verdicts by protocol and kind of cost").html()) }
        @for note in distinct(notes.iter().map(String::as_str).filter(|note| !note.is_empty())) { p.about { (with_code(note)) } }
    }
}

/// Renders a cause with its largest effects, and the flame graph of the first that has one.
fn card(cause: &Cause<'_>) -> Markup {
    let first = cause.values[0];
    let verdict = if first.objection().is_some() { Verdict::Worse } else { verdict_of(first.finding) };
    let graph = cause
        .values
        .iter()
        .find_map(|value| Some((value.describe(), value.finding.explanation()?.graph.as_ref()?)));
    html! {
        div class={ "change " (class_of(verdict)) } {
            p { (with_code(&cause.heading)) }
            @if !cause.effects.is_empty() { ul { @for effect in &cause.effects { li { (effect) } } } }
            @if let Some((title, graph)) = graph {
                details {
                    summary { "Differential flame graph" }
                    (sandboxed_frame(&title, graph))
                }
            }
        }
    }
}

/// Renders every measured value, the largest change first, or returns `None` if there is none.
pub(crate) fn benchmarks(report: &Report) -> Option<Markup> {
    let mut values: Vec<Value<'_>> =
        values(report).filter(|value| value.is_cost() && value.sides()[0].is_some()).collect();
    values.sort_by(Value::by_size);
    values.first()?;
    if report.scope == Scope::Protocols {
        let tables = listings(report).filter(|listing| !listing.lines.is_empty()).map(|listing| {
            let rows = listing.lines.into_iter().map(|(_, cells)| cells);
            Table::with_heads(listing.heads.into_iter().map(Into::into)).with_rows(rows)
        });
        return Some(
            html! { @for table in tables { (table.of_class("numbers").scrolling("Values and their ratios").html()) } },
        );
    }
    let (counts, shown): (Vec<_>, Vec<_>) =
        values.into_iter().partition(|value| value.is_count() && verdict_of(value.finding) == Verdict::Same);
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
    })
}

fn table(values: &[Value<'_>], label: &'static str) -> Markup {
    let heads = [
        "row",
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
        let library = value.library_text().map(|change| format!(" (library {change})"));
        let change = value.change_text() + &library.unwrap_or_default();
        let texts = [value.place(), value.cost(), base, head, change, interval, value.tolerance_text()];
        let pictures = [
            Cell::default().on_page(bar(value)),
            marked_cell(verdict_of(value.finding), &value.verdict_text()),
        ];
        table.add_row_of(
            Some(value.finding.row.protocol()),
            texts.map(Cell::from).into_iter().chain(pictures),
        );
    }
    table.of_class("numbers benchmarks").scrolling(label).html()
}

/// Draws a change and its interval against the tolerance. The cells beside it have the same numbers as text.
fn bar(value: &Value<'_>) -> Markup {
    let finding = value.finding;
    let Some(&Change { better, tolerance, shift, .. }) = finding.change() else { return html! {} };
    let x = |change: f64| format!("{:.1}", position(change, better, tolerance));
    let middle = BAR_WIDTH / 2.0;
    html! {
        svg class={ "bar " (class_of(verdict_of(finding))) } width=(BAR_WIDTH) height="16" aria-hidden="true" {
            @if tolerance > 0.0 { rect x=(middle - TOLERANCE_WIDTH) width=(2.0 * TOLERANCE_WIDTH) height="16" {} }
            line.zero x1=(middle) x2=(middle) y2="16" {}
            @if let Some(shift) = shift { line x1=(x(shift.lower)) x2=(x(shift.upper)) y1="8" y2="8" {} }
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
