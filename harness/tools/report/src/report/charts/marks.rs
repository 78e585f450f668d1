//! The elements that all charts share: the frame, numbers, marks and titles.

use consensus_bench_table::quantity;
use maud::{Markup, html};

use super::axes::{percentile, tick_label};
use super::chart::{Axis, ChartData, ChartForm, ChartPoint, ChartSeries, Scale};
use crate::report::identity::{Appearance, Appearances};

/// Renders the SVG element of a chart, with its size and its label for screen readers.
pub(super) fn svg_element(chart: &ChartData, width: f64, height: f64, inside: Markup) -> Markup {
    html! {
        svg.chart viewBox={ "0 0 " (coord(width)) " " (coord(height)) } role="img" aria-label=(chart.title) {
            (inside)
        }
    }
}

/// Formats a coordinate with at most one decimal, which is finer than anyone can see.
pub(super) fn coord(value: f64) -> String {
    let text = format!("{value:.1}");
    text.strip_suffix(".0").map(str::to_string).unwrap_or(text)
}

/// Returns the look of a series' protocol, or a look chosen by `index` if it has no protocol.
pub fn look_of(series: &ChartSeries, index: usize, looks: &Appearances) -> Appearance {
    series.protocol.as_deref().map_or_else(|| Appearance::number(index), |protocol| looks.get(protocol))
}

/// Formats a value of an axis for people to read.
pub fn shown(value: f64, axis: &Axis) -> String {
    match (axis.scale, axis.unit.as_str()) {
        (Scale::Tail, _) => percentile(value),
        (Scale::Categories, _) => axis.categories.get(value as usize).cloned().unwrap_or_default(),
        (_, "s" | "share") => tick_label(value, &axis.unit),
        (_, "" | "1") if value.fract() == 0.0 && value.abs() < 1e5 => format!("{value}"),
        (_, unit) => quantity::in_unit(value, unit),
    }
}

/// Returns the tooltip of a mark: its series, value, interval, position and note.
pub(super) fn tooltip(series: &ChartSeries, point: &ChartPoint, chart: &ChartData) -> String {
    let (measured, at, value) = match chart.form {
        ChartForm::Lines | ChartForm::Map => (&chart.y, shown(point.x, &chart.x), point.y),
        ChartForm::Dots | ChartForm::Stacks => (&chart.x, shown(point.y, &chart.y), point.x),
    };
    let mut title = format!("{}: {}", series.name, shown(value, measured));
    if let (Some(lower), Some(upper)) = (point.lower, point.upper) {
        title += &format!(" [{} to {}]", shown(lower, measured), shown(upper, measured));
    }
    title += &format!(" at {at}");
    if !point.note.is_empty() {
        title += &format!(", {}", point.note);
    }
    title
}

/// Renders a mark with its tooltip.
pub(super) fn mark(look: Appearance, hollow: bool, x: f64, y: f64, title: &str) -> Markup {
    html! {
        use class=(if hollow { "m hollow" } else { "m" }) href={ "#m" (look.shape) } x=(coord(x)) y=(coord(y)) {
            title { (title) }
        }
    }
}
