//! Charts with logarithmic axes, as standalone SVG files that both the page and its Markdown link to.

use consensus_bench::results::{Number, NumberKind};
use maud::{Markup, PreEscaped, html};

const WIDTH: f64 = 720.0;
const STYLE: &str = "text{font:12px system-ui,sans-serif;fill:#1c2024}.heading{fill:#5b6570;font-style:italic}\
    .grid{stroke:#dde1e6}.range,polyline{fill:none;stroke:#1f5fa8;stroke-width:2}circle{fill:#1f5fa8}\
    .bound{fill:#fff;stroke:#1f5fa8;stroke-width:2}";

/// A line with its name.
pub struct Line {
    /// The label at the end of the line.
    pub name: String,
    /// Points from left to right, all above zero.
    pub points: Vec<(f64, f64)>,
    /// Whether the line is dashed, which sets a second kind of system apart.
    pub is_dashed: bool,
}

/// A row of a chart of times.
pub enum Row {
    /// A heading for the rows below it.
    Heading(String),
    /// A name and its time.
    Time(String, Box<Number>),
}

/// A logarithmic axis, which maps a range of values to a range of positions.
struct Axis {
    values: (f64, f64),
    positions: (f64, f64),
}

impl Axis {
    fn spanning(values: impl Iterator<Item = f64>, positions: (f64, f64)) -> Axis {
        let values = values.filter(|value| value.is_finite() && *value > 0.0);
        let ends = |(low, high): (f64, f64), value: f64| (low.min(value), high.max(value));
        Axis { values: values.fold((f64::INFINITY, 0.0), ends), positions }
    }

    /// Returns the position of a value, rounded to a tenth of a pixel.
    fn position(&self, value: f64) -> f64 {
        let ((low, high), (from, to)) = (self.values, self.positions);
        let along = (value.max(low).min(high) / low).ln() / (high / low).ln().max(f64::MIN_POSITIVE);
        (10.0 * (from + along * (to - from))).round() / 10.0
    }

    /// Returns round values for the ticks. A shorter range gets finer steps.
    fn ticks(&self) -> impl Iterator<Item = f64> {
        let steps: &[f64] = match self.values.1 / self.values.0 {
            ..4.0 => &[1.0, 1.2, 1.5, 2.0, 3.0, 5.0, 7.0],
            4.0..300.0 => &[1.0, 2.0, 5.0],
            _ => &[1.0],
        };
        let all = (0..12).flat_map(|power| steps.iter().map(move |step| step * 10f64.powi(power)));
        all.filter(|mark| (self.values.0..=self.values.1).contains(mark))
    }
}

fn svg_document(title: &str, height: f64, content: Markup) -> Markup {
    html! {
        svg xmlns="http://www.w3.org/2000/svg" viewBox={ "0 0 " (WIDTH) " " (height) } width=(WIDTH) role="img" {
            title { (title) }
            style { (PreEscaped(STYLE)) }
            rect width="100%" height="100%" fill="#fff" {}
            (content)
        }
    }
}

/// Draws a dot for each time, with a line over its interval or range. A bound is a hollow dot.
pub fn times(title: &str, rows: &[Row]) -> Markup {
    const ROW: f64 = 19.0;
    const NAMES: f64 = 190.0;
    let ends = rows.iter().flat_map(|row| match row {
        Row::Time(_, number) => vec![number.metric.value, number.ends().0, number.ends().1],
        Row::Heading(_) => Vec::new(),
    });
    let x = Axis::spanning(ends, (NAMES + 16.0, WIDTH - 80.0));
    let bottom = ROW * rows.len() as f64 + 6.0;
    let content = html! {
        @for mark in x.ticks() {
            line.grid x1=(x.position(mark)) x2=(x.position(mark)) y1="0" y2=(bottom) {}
            text x=(x.position(mark)) y=(bottom + 14.0) text-anchor="middle" { (power_as_time(mark)) }
        }
        @for (index, row) in rows.iter().enumerate() {
            @let y = ROW * index as f64 + 12.0;
            @match row {
                Row::Heading(text) => text.heading x="4" y=(y + 4.0) { (text) }
                Row::Time(name, number) => {
                    @let at = x.position(number.metric.value);
                    @let (from, to) = if number.kind.is_value() { (x.position(number.ends().0), x.position(number.ends().1)) } else { (at, at) };
                    text x=(NAMES) y=(y + 4.0) text-anchor="end" { (name) }
                    line.range x1=(from) x2=(to) y1=(y) y2=(y) {}
                    circle.bound[!number.kind.is_value()] cx=(at) cy=(y) r="4" {}
                    text x=(to + 9.0) y=(y + 4.0) { (number.value_text()) }
                }
            }
        }
    };
    svg_document(title, bottom + 22.0, content)
}

/// Returns whether a number can be drawn in a chart of times.
pub fn is_drawn(number: &Number) -> bool {
    number.follows.is_empty() && number.kind != NumberKind::Absent && number.metric.value > 0.0
}

/// Formats a round time without trailing decimals, as in `100 µs`.
pub fn power_as_time(nanoseconds: f64) -> String {
    let units = [(1e9, "s"), (1e6, "ms"), (1e3, "µs")];
    let (factor, unit) = units.into_iter().find(|(factor, _)| nanoseconds >= *factor).unwrap_or((1.0, "ns"));
    format!("{} {unit}", nanoseconds / factor)
}

/// An axis of a line chart: its name, and the function that formats its ticks.
pub type Scale<'a> = (&'a str, fn(f64) -> String);

/// Formats a count without rounding, with `k` for thousands and `M` for millions.
pub fn as_count(value: f64) -> String {
    let (factor, unit) =
        [(1e6, "M"), (1e3, "k")].into_iter().find(|(factor, _)| value >= *factor).unwrap_or((1.0, ""));
    format!("{}{unit}", value / factor)
}

/// Draws a line chart, with the names beside it in the order of the lines' ends.
pub fn lines(
    title: &str,
    (x_name, x_marks): (&str, &[f64]),
    (y_name, y_mark): Scale,
    lines: &[Line],
) -> Markup {
    const HEIGHT: f64 = 300.0;
    const COLOURS: [&str; 6] = ["#1f5fa8", "#c2570c", "#1a7f4b", "#a3308f", "#7a6a00", "#4b5563"];
    let all = || lines.iter().flat_map(|line| &line.points);
    let x = Axis::spanning(all().map(|point| point.0), (70.0, WIDTH - 130.0));
    let y = Axis::spanning(all().map(|point| point.1), (HEIGHT - 36.0, 26.0));
    let path = |line: &Line| {
        Vec::from_iter(
            line.points.iter().map(|&(at, value)| format!("{},{}", x.position(at), y.position(value))),
        )
        .join(" ")
    };
    let mut names = Vec::from_iter(
        lines
            .iter()
            .zip(COLOURS.iter().cycle())
            .filter_map(|(line, colour)| Some((y.position(line.points.last()?.1), line, colour))),
    );
    names.sort_by(|one, other| one.0.total_cmp(&other.0));
    for index in 1..names.len() {
        names[index].0 = names[index].0.max(names[index - 1].0 + 14.0);
    }
    let content = html! {
        @for &mark in x_marks.iter().filter(|mark| (x.values.0..=x.values.1).contains(mark)) {
            text x=(x.position(mark)) y=(HEIGHT - 18.0) text-anchor="middle" { (as_count(mark)) }
        }
        text.heading x=(WIDTH / 2.0) y=(HEIGHT - 3.0) text-anchor="middle" { (x_name) }
        text.heading x="4" y="12" { (y_name) }
        @for mark in y.ticks() {
            line.grid x1=(x.positions.0) x2=(x.positions.1) y1=(y.position(mark)) y2=(y.position(mark)) {}
            text x=(x.positions.0 - 8.0) y=(y.position(mark) + 4.0) text-anchor="end" { (y_mark(mark)) }
        }
        @for (at, line, colour) in names {
            polyline points=(path(line)) style={ "stroke:" (colour) } stroke-dasharray=[line.is_dashed.then_some("6 4")] {}
            @for &(along, value) in &line.points {
                circle cx=(x.position(along)) cy=(y.position(value)) r="2.5" style={ "fill:" (colour) } {}
            }
            text x=(x.positions.1 + 16.0) y=(at + 4.0) style={ "fill:" (colour) } { (line.name) }
        }
    };
    svg_document(title, HEIGHT, content)
}
