//! The elements that all charts share: the frame, numbers, marks and titles.

use consensus_bench_table::quantity;
use maud::{Markup, html};

use super::axes::{Tick, percentile, tick_label};
use super::chart::{Axis, ChartData, ChartForm, ChartPoint, ChartSeries, Scale};
use crate::identity::{Appearance, Appearances};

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
pub(crate) fn look_of(series: &ChartSeries, index: usize, looks: &Appearances) -> Appearance {
    series.protocol.as_deref().map_or_else(|| Appearance::number(index), |protocol| looks.get(protocol))
}

/// Formats a value of an axis for people to read.
pub(crate) fn shown(value: f64, axis: &Axis) -> String {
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

/// Draws the grid lines and the labels of the x axis. A label that would overlap another is left out.
pub(super) fn x_ticks(ticks: &[Tick], top: f64, bottom: f64) -> Markup {
    let longest = ticks.iter().map(|tick| tick.label.chars().count()).max().unwrap_or(0) as f64 * 7.4 + 8.0;
    let mut free = f64::NEG_INFINITY;
    let mut is_free = |at: f64| {
        let fits = at - longest / 2.0 >= free;
        free = if fits { at + longest / 2.0 } else { free };
        fits
    };
    html! {
        @for tick in ticks {
            path.grid d={ "M" (coord(tick.at)) " " (coord(top)) "V" (coord(bottom)) } {}
            @if is_free(tick.at) {
                text.tick x=(coord(tick.at)) y=(coord(bottom + 16.0)) text-anchor="middle" { (tick.label) }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_that_would_overlap_are_left_out_and_their_grid_lines_stay() {
        let ticks =
            [100, 150, 200].map(|rate| Tick { at: 0.8 * f64::from(rate), label: format!("{rate}k/s") });
        let drawn = x_ticks(&ticks, 0.0, 10.0).into_string();
        assert_eq!(drawn.matches("<path").count(), 3);
        assert_eq!(["100k/s", "150k/s", "200k/s"].map(|label| drawn.contains(label)), [true, false, true]);
    }
}
