//! Draws charts as SVG. The style sheet sets colours, text sizes and dash patterns, so that one picture works in light
//! mode, dark mode and print. Each mark's title explains its value.

use maud::{Markup, PreEscaped, html};

use super::axes::{Ruler, Tick};
use super::chart::{Band, ChartData, ChartForm, ChartPoint, ChartSeries, ReferenceLine, Scale, Style};
pub(crate) use super::marks::look_of;
pub(crate) use super::marks::shown;
use super::marks::{coord, mark, svg_element, tooltip, x_ticks};
use super::{map, rows};
use crate::identity::{Appearance, Appearances, definitions};

/// The size of a line chart. The page scales it.
const WIDTH: f64 = 520.0;
const HEIGHT: f64 = 320.0;
/// The margins for the labels of the axes.
const LEFT: f64 = 66.0;
const RIGHT: f64 = 14.0;
const TOP: f64 = 22.0;
const BOTTOM: f64 = 46.0;
/// The approximate total number of marks in a chart. It is limited because marks dominate the size of a page.
const TARGET_MARK_COUNT: usize = 240;
/// The maximum number of counts that each get a tick.
const MAX_COUNT_TICKS: usize = 12;

/// Draws a chart.
pub(crate) fn draw(chart: &ChartData, looks: &Appearances) -> Markup {
    match chart.form {
        ChartForm::Lines => draw_line_chart(chart, looks),
        ChartForm::Dots | ChartForm::Stacks => rows::draw(chart, looks),
        ChartForm::Map => map::draw(chart),
    }
}

/// Draws a chart as an SVG file that needs no page: with its styles, and the names of its protocols above it.
pub fn as_file(chart: &ChartData) -> String {
    const LEGEND_HEIGHT: f64 = 24.0;
    let looks = Appearances::of(chart.series.iter().filter_map(|series| series.protocol.as_deref()));
    let names = looks.protocols();
    let picture = draw(chart, &looks);
    let top = if names.is_empty() { 0.0 } else { LEGEND_HEIGHT };
    let height = if chart.form == ChartForm::Lines { HEIGHT } else { rows::height(chart) };
    let file = html! {
        svg xmlns="http://www.w3.org/2000/svg" viewBox={ "0 0 " (WIDTH) " " (top + height) } width=(1.3 * WIDTH)
            font-family="system-ui, sans-serif" {
            style { (PreEscaped(include_str!("chart.css"))) }
            rect.hollow width="100%" height="100%" {}
            (definitions())
            @for (index, name) in names.iter().enumerate() {
                @let x = LEFT + index as f64 * (WIDTH - LEFT) / names.len() as f64;
                g.chart transform={ "translate(" (coord(x)) " 8)" } { (looks.get(name).key()) text x="32" y="10" { (name) } }
            }
            svg y=(top) height=(height) { (picture) }
        }
    };
    file.into_string() + "\n"
}

fn draw_line_chart(chart: &ChartData, looks: &Appearances) -> Markup {
    let right = WIDTH - RIGHT;
    let bottom = HEIGHT - BOTTOM;
    let held = chart.held();
    let x = Ruler::lay(&chart.x, held.x, LEFT, right);
    let y = Ruler::lay(&chart.y, held.y, bottom, TOP);
    let most_marks = (TARGET_MARK_COUNT / chart.series.len().max(1)).clamp(8, 40);
    svg_element(
        chart,
        WIDTH,
        HEIGHT,
        html! {
            @for (index, band) in chart.bands.iter().enumerate() { (draw_band(band, index, &x)) }
            (draw_grid(&ticks_at_counts(chart, &x).unwrap_or_else(|| x.ticks()), &y.ticks(), chart))
            @for reference in &chart.references { (draw_reference(reference, &x, &y)) }
            @for (index, series) in chart.series.iter().enumerate() {
                (draw_series(chart, series, look_of(series, index, looks), [&x, &y], most_marks))
            }
        },
    )
}

/// Returns a tick at each measured value of x, if these are a few counts such as cluster sizes.
fn ticks_at_counts(chart: &ChartData, x: &Ruler) -> Option<Vec<Tick>> {
    let measured = chart.series.iter().filter(|series| series.style != Style::Model);
    let mut counts: Vec<f64> = measured.flat_map(|series| &series.points).map(|point| point.x).collect();
    counts.sort_by(f64::total_cmp);
    counts.dedup();
    let is_count = chart.x.unit.is_empty() && matches!(chart.x.scale, Scale::Linear | Scale::Log);
    let tick = |count: f64| Tick { at: x.at(count), label: shown(count, &chart.x) };
    (is_count && counts.len() <= MAX_COUNT_TICKS).then(|| counts.into_iter().map(tick).collect())
}

/// Draws a band: light shading for a phase, or hatching with a label for a fault.
fn draw_band(band: &Band, index: usize, x: &Ruler) -> Markup {
    let from = x.at(band.from);
    let to = x.at(band.to);
    let class = match (band.is_fault, index % 2) {
        (true, _) => "fault",
        (false, 0) => "phase",
        (false, _) => "phase alt",
    };
    // A label that is wider than its band would overlap the next label.
    let fits = band.label.chars().count() as f64 * 6.6 <= to - from || band.is_fault;
    html! {
        rect class=(class) x=(coord(from)) y=(coord(TOP)) width=(coord((to - from).max(1.0)))
            height=(coord(HEIGHT - BOTTOM - TOP)) { title { (band.label) } }
        @if fits {
            text class="band" x=(coord(from + 3.0)) y=(coord(TOP - 6.0)) { (band.label) }
        }
    }
}

fn draw_grid(x: &[Tick], y: &[Tick], chart: &ChartData) -> Markup {
    let right = WIDTH - RIGHT;
    let bottom = HEIGHT - BOTTOM;
    html! {
        @for tick in y {
            path.grid d={ "M" (coord(LEFT)) " " (coord(tick.at)) "H" (coord(right)) } {}
            text.tick x=(coord(LEFT - 6.0)) y=(coord(tick.at + 4.0)) text-anchor="end" { (tick.label) }
        }
        (x_ticks(x, TOP, bottom))
        path.axis d={ "M" (coord(LEFT)) " " (coord(TOP)) "V" (coord(bottom)) "H" (coord(right)) } {}
        text.axis-name x=(coord((LEFT + right) / 2.0)) y=(coord(HEIGHT - 8.0)) text-anchor="middle" {
            (chart.x.label)
        }
        // Without bands, the y label goes into the line that their labels would occupy.
        @if chart.bands.is_empty() {
            text.axis-name x="2" y="13" { (chart.y.label) }
        } @else {
            text.axis-name transform={ "translate(12 " (coord((TOP + bottom) / 2.0)) ") rotate(-90)" }
                text-anchor="middle" { (chart.y.label) }
        }
    }
}

fn draw_reference(reference: &ReferenceLine, x: &Ruler, y: &Ruler) -> Markup {
    let right = WIDTH - RIGHT;
    let bottom = HEIGHT - BOTTOM;
    html! {
        @if reference.of_x {
            path.rule d={ "M" (coord(x.at(reference.at))) " " (coord(TOP)) "V" (coord(bottom)) } {
                title { (reference.label) }
            }
            text.rule-name x=(coord(x.at(reference.at) + 4.0)) y=(coord(TOP + 12.0)) { (reference.label) }
        } @else {
            // Near the top, the label goes below the line, because the axis title is above the plot.
            @let at = y.at(reference.at);
            @let label_y = if at < TOP + 16.0 { at + 13.0 } else { at - 5.0 };
            path.rule d={ "M" (coord(LEFT)) " " (coord(y.at(reference.at))) "H" (coord(right)) } {
                title { (reference.label) }
            }
            text.rule-name x=(coord(LEFT + 4.0)) y=(coord(label_y)) {
                (reference.label)
            }
        }
    }
}

fn draw_series(
    chart: &ChartData,
    series: &ChartSeries,
    look: Appearance,
    [x, y]: [&Ruler; 2],
    most_marks: usize,
) -> Markup {
    let joined = series.style != Style::Marks;
    let model = if series.style == Style::Model { " model" } else { "" };
    let marked: Vec<&ChartPoint> = match series.style {
        Style::Model => Vec::new(),
        _ => {
            let step = series.points.len().div_ceil(most_marks).max(1);
            let last = series.points.len() - 1;
            let chosen =
                |(index, point): &(usize, &ChartPoint)| index % step == 0 || *index == last || point.hollow;
            series.points.iter().enumerate().filter(chosen).map(|(_, point)| point).collect()
        }
    };
    html! {
        g class={ "series " (look.classes()) (model) } data-protocol=[series.protocol.as_deref()] {
            @if joined {
                path.ln d=(path_data(&series.points, x, y)) {
                    @if marked.is_empty() { title { (series.name) } }
                }
            }
            @for point in &marked {
                @if let (Some(lower), Some(upper)) = (point.lower, point.upper) {
                    path.whisker d={ "M" (coord(x.at(point.x))) " " (coord(y.at(lower))) "V" (coord(y.at(upper))) }
                    {}
                }
            }
            @for point in &marked {
                (mark(look, point.hollow, x.at(point.x), y.at(point.y), &tooltip(series, point, chart)))
            }
        }
    }
}

fn path_data(points: &[ChartPoint], x: &Ruler, y: &Ruler) -> String {
    let places: Vec<String> =
        points.iter().map(|point| format!("{} {}", coord(x.at(point.x)), coord(y.at(point.y)))).collect();
    format!("M{}", places.join("L"))
}
