//! Draws charts with a row per category: either a mark with its interval for each series, or stacked bars.

use std::collections::BTreeSet;

use maud::{Markup, html};

use super::axes::Ruler;
use super::chart::{ChartData, ChartForm, ChartPoint, ChartSeries};
use super::marks::{coord, look_of, mark, shown, svg_element, tooltip, x_ticks};
use crate::identity::Appearances;

const WIDTH: f64 = 520.0;
const MARGIN_RIGHT: f64 = 18.0;
const MARGIN_TOP: f64 = 10.0;
const TALL_MARGIN_TOP: f64 = 22.0;
const MARGIN_BOTTOM: f64 = 44.0;
/// The height of a bar, and the smallest gap to the next row.
const BAR_HEIGHT: f64 = 20.0;
const ROW_GAP: f64 = 8.0;
/// The height that few rows are spread over, so that their chart is still larger than its caption.
const MIN_ROWS_HEIGHT: f64 = 140.0;
/// The height of all rows above which a chart counts as tall.
const TALL_HEIGHT: f64 = 400.0;
/// The vertical distance between two marks of one row.
const MARK_SPACING: f64 = 8.0;
/// The approximate width of a character in a name.
const CHAR_WIDTH: f64 = 6.9;

/// Returns the number of lanes in a row of marks: one for each series, unless no row has two marks.
fn lanes(chart: &ChartData) -> usize {
    let mut taken = BTreeSet::new();
    let mut points = chart.series.iter().flat_map(|series| &series.points);
    if points.all(|point| taken.insert(point.y as usize)) { 1 } else { chart.series.len() }
}

/// Returns the height of a row's marks, and of the gap between two rows.
fn spacing(chart: &ChartData) -> [f64; 2] {
    let within = match chart.form {
        ChartForm::Stacks => BAR_HEIGHT,
        _ => (lanes(chart) as f64 * MARK_SPACING).max(BAR_HEIGHT - ROW_GAP),
    };
    [within, ROW_GAP.max(MIN_ROWS_HEIGHT / chart.y.categories.len().max(1) as f64 - within)]
}

/// Returns the height of the whole chart.
pub(super) fn height(chart: &ChartData) -> f64 {
    top_of_rows(chart) + rows_height(chart) + MARGIN_BOTTOM
}

fn rows_height(chart: &ChartData) -> f64 {
    let [within, gap] = spacing(chart);
    chart.y.categories.len() as f64 * (within + gap)
}

/// Returns whether a chart may be higher than the screen. Its scale is then repeated above it.
fn is_tall(chart: &ChartData) -> bool {
    rows_height(chart) > TALL_HEIGHT
}

fn top_of_rows(chart: &ChartData) -> f64 {
    if is_tall(chart) { TALL_MARGIN_TOP } else { MARGIN_TOP }
}

/// Draws rows of marks or of stacked bars.
pub(super) fn draw(chart: &ChartData, looks: &Appearances) -> Markup {
    let stacked = chart.form == ChartForm::Stacks;
    let names = &chart.y.categories;
    let [within, gap] = spacing(chart);
    let lanes = lanes(chart);
    let height = height(chart);
    let longest = names.iter().map(|name| name.chars().count()).max().unwrap_or(0) as f64;
    let left = (longest * CHAR_WIDTH + 14.0).clamp(60.0, 210.0);
    let x = Ruler::lay(&chart.x, chart.held().x, left, WIDTH - MARGIN_RIGHT);
    let top = top_of_rows(chart);
    let top_of = |row: usize| top + row as f64 * (within + gap) + gap / 2.0;
    svg_element(
        chart,
        WIDTH,
        height,
        html! {
            (draw_frame(chart, &x, [left, height], [within, gap], &top_of))
            @for reference in chart.references.iter().filter(|one| one.of_x) {
                path.rule d={ "M" (coord(x.at(reference.at))) " " (coord(top)) "V" (coord(height - MARGIN_BOTTOM)) } {
                    title { (reference.label) }
                }
            }
            @if stacked {
                (draw_stacks(chart, looks, &x, &top_of))
            } @else {
                @for (index, series) in chart.series.iter().enumerate() {
                    (draw_dots(chart, series, index, looks, &x, &|row| top_of(row) + ((index % lanes) as f64 + 0.5) * within / lanes as f64))
                }
            }
        },
    )
}

fn draw_frame(
    chart: &ChartData,
    x: &Ruler,
    [left, height]: [f64; 2],
    [within, gap]: [f64; 2],
    top_of: &dyn Fn(usize) -> f64,
) -> Markup {
    let right = WIDTH - MARGIN_RIGHT;
    let top = top_of_rows(chart);
    let bottom = height - MARGIN_BOTTOM;
    let longest_name = ((left - 10.0) / CHAR_WIDTH) as usize;
    html! {
        @if is_tall(chart) { (x_ticks(&x.ticks(), 0.0, 0.0)) }
        (x_ticks(&x.ticks(), top, bottom))
        @for (row, name) in chart.y.categories.iter().enumerate() {
            @if row % 2 == 1 {
                rect class="phase" x="0" y=(coord(top_of(row) - gap / 2.0)) width=(coord(right))
                    height=(coord(within + gap)) {}
            }
            text.tick x=(coord(left - 8.0)) y=(coord(top_of(row) + within / 2.0 + 4.0)) text-anchor="end" {
                (truncate(name, longest_name))
            }
        }
        path.axis d={ "M" (coord(left)) " " (coord(top)) "V" (coord(bottom)) "H" (coord(right)) } {}
        text.axis-name x=(coord((left + right) / 2.0)) y=(coord(height - 8.0)) text-anchor="middle" {
            (chart.x.label)
        }
    }
}

fn truncate(name: &str, most: usize) -> String {
    if name.chars().count() <= most {
        return name.into();
    }
    let kept: String = name.chars().take(most.saturating_sub(1)).collect();
    format!("{kept}…")
}

fn draw_dots(
    chart: &ChartData,
    series: &ChartSeries,
    index: usize,
    looks: &Appearances,
    x: &Ruler,
    height_of: &dyn Fn(usize) -> f64,
) -> Markup {
    let look = look_of(series, index, looks);
    let at = |point: &ChartPoint| height_of(point.y as usize);
    html! {
        g class={ "series " (look.classes()) } data-protocol=[series.protocol.as_deref()] {
            @for point in &series.points {
                @if let (Some(lower), Some(upper)) = (point.lower, point.upper) {
                    path.whisker d={ "M" (coord(x.at(lower))) " " (coord(at(point))) "H" (coord(x.at(upper))) }
                    {}
                }
                (mark(look, point.hollow, x.at(point.x), at(point), &tooltip(series, point, chart)))
            }
        }
    }
}

/// Draws stacked bars, with their segments in the order of the series.
fn draw_stacks(chart: &ChartData, looks: &Appearances, x: &Ruler, top_of: &dyn Fn(usize) -> f64) -> Markup {
    let mut reached = vec![0.0; chart.y.categories.len()];
    let mut bars = Vec::new();
    for (index, series) in chart.series.iter().enumerate() {
        let mut parts = Vec::new();
        for point in &series.points {
            let Some(from) = reached.get_mut(point.y as usize) else { continue };
            let start = x.at(*from);
            let end = x.at(*from + point.x);
            *from += point.x;
            parts.push((start, end, top_of(point.y as usize), point));
        }
        bars.push((look_of(series, index, looks), series, parts));
    }
    html! {
        @for (look, series, parts) in &bars {
            g class={ "series " (look.classes()) } {
                @for (start, end, top, point) in parts {
                    rect class={ "bar b" (look.colour) } x=(coord(*start)) y=(coord(*top))
                        width=(coord((end - start).max(0.0))) height=(coord(BAR_HEIGHT)) {
                        title { (tooltip(series, point, chart)) }
                    }
                    // Label a segment with its value only if the text fits.
                    @if end - start > shown(point.x, &chart.x).chars().count() as f64 * CHAR_WIDTH + 4.0 {
                        text.in-bar x=(coord((start + end) / 2.0)) y=(coord(top + 14.0)) text-anchor="middle" {
                            (shown(point.x, &chart.x))
                        }
                    }
                }
            }
        }
    }
}
