//! Charts as plain data, which is drawn, exported, and checked by snapshot tests.

use consensus_bench_data::results::{Number, NumberKind};
use serde::Serialize;

/// The charts that answer one question. The page shows one of them at a time.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Card {
    /// The id used in links, such as `latency-throughput`.
    pub id: String,
    /// The question.
    pub title: String,
    /// An explanation of how to read the charts, in a sentence or two.
    pub about: String,
    /// The charts, starting with the one that best answers the question.
    pub views: Vec<View>,
}

/// One chart of a card. Views with the same subject, metric and scale are panels, which the page shows together.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct View {
    /// The subject, such as a scenario or a topology.
    pub subject: String,
    /// The quantity shown, such as a metric or a fault.
    pub metric: String,
    /// The name of the scale, or an empty string if there is only one.
    pub scale: String,
    /// The chart.
    pub chart: ChartData,
}

/// One chart.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ChartData {
    /// The title, used by screen readers and in exported files.
    pub title: String,
    /// The kind of chart.
    pub form: ChartForm,
    /// The horizontal axis.
    pub x: Axis,
    /// The vertical axis. It points upwards, or downwards in a chart of rows.
    pub y: Axis,
    /// The series that are compared.
    pub series: Vec<ChartSeries>,
    /// The highlighted ranges of x.
    pub bands: Vec<Band>,
    /// The reference lines.
    pub references: Vec<ReferenceLine>,
    /// The upper limit of the y axis, or `None` if the axis covers all values. Larger values are drawn at the limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub y_at_most: Option<f64>,
    /// Additional values that the axes must cover, taken from the chart that is shown beside this one.
    #[serde(skip)]
    pub beside: AxisRanges,
    /// The number of points removed by downsampling.
    #[serde(skip)]
    pub thinned_away: usize,
    /// The notes shown below the chart.
    pub notes: Vec<String>,
}

/// The values that the axes of a chart must cover.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct AxisRanges {
    /// The values on the x axis.
    pub x: Vec<f64>,
    /// The values on the y axis.
    pub y: Vec<f64>,
}

/// The kind of a chart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ChartForm {
    /// A plot of y against x, with the points joined in order.
    Lines,
    /// A row for each category of y, with a mark at x for each series.
    Dots,
    /// A row for each category of y, with the series as stacked bars.
    Stacks,
    /// A map. The categories of x are places, and y is the distance from the series' place to each of them.
    Map,
}

/// An axis of a chart.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Axis {
    /// The label.
    pub label: String,
    /// The unit of the values, as metrics name it: `ns`, `1/s`, `s`.
    pub unit: String,
    /// The scale.
    pub scale: Scale,
    /// The names of the values 0, 1, 2 …, or an empty list for a numeric axis.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub categories: Vec<String>,
}

/// The mapping of an axis from values to distances.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Scale {
    /// Equal differences are equal distances; zero is on the axis.
    Linear,
    /// Equal ratios are equal distances.
    Log,
    /// A [`Scale::Log`] of 1/(1−q), where q is a quantile, so that 90 %, 99 % and 99.9 % are equally spaced.
    Tail,
    /// Named categories, numbered from 0.
    Categories,
}

/// A series of points in a chart.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ChartSeries {
    /// The name in the legend.
    pub name: String,
    /// The protocol that the series belongs to, or `None` if it applies to all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub protocol: Option<String>,
    /// The drawing style.
    pub style: Style,
    /// The points, in the order in which they are joined.
    pub points: Vec<ChartPoint>,
}

/// The drawing style of a series.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Style {
    /// Measured values, drawn as a line with marks.
    Line,
    /// Measured values, drawn as marks without a line.
    Marks,
    /// Computed values such as a fit or a floor, drawn as a line without marks.
    Model,
}

/// A data point, in the units of its axes.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct ChartPoint {
    /// The x value.
    pub x: f64,
    /// The y value, or the index of a category.
    pub y: f64,
    /// The lower end of the measured value's 95 % confidence interval or range. The measured value is y, or x in a
    /// chart of rows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lower: Option<f64>,
    /// The upper end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upper: Option<f64>,
    /// Whether the mark is hollow, because the value has a caveat that `note` explains.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub hollow: bool,
    /// A remark that is shown beside the values.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub note: String,
}

/// A highlighted range of x.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Band {
    /// The start.
    pub from: f64,
    /// The end.
    pub to: f64,
    /// The label.
    pub label: String,
    /// Whether the band is a fault rather than a phase.
    pub is_fault: bool,
}

/// A reference line at a fixed value.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ReferenceLine {
    /// Whether the value is on the x axis rather than the y axis.
    pub of_x: bool,
    /// The value.
    pub at: f64,
    /// The label.
    pub label: String,
}

impl Axis {
    /// Creates a numeric axis.
    pub fn of(label: &str, unit: &str, scale: Scale) -> Axis {
        Axis { label: label.into(), unit: unit.into(), scale, categories: Vec::new() }
    }

    /// Creates an axis of categories.
    pub fn named(label: &str, categories: Vec<String>) -> Axis {
        Axis { label: label.into(), unit: String::new(), scale: Scale::Categories, categories }
    }
}

impl ChartPoint {
    /// Creates a point without an interval.
    pub fn at(x: f64, y: f64) -> ChartPoint {
        ChartPoint { x, y, ..ChartPoint::default() }
    }

    /// Creates a point with a number's interval. A bound is hollow, and an upper bound's interval begins at zero.
    pub(super) fn of_number(x: f64, y: f64, number: &Number) -> ChartPoint {
        let (lower, upper) = match number.kind {
            NumberKind::BelowResolution => (Some(0.0), Some(number.metric.value)),
            _ => (number.metric.lower, number.metric.upper),
        };
        ChartPoint {
            x,
            y,
            lower,
            upper,
            hollow: !number.kind.is_value(),
            note: number.doubt().unwrap_or_default(),
        }
    }

    /// Returns whether the point can be drawn on these axes. A logarithmic axis has no zero.
    fn fits(&self, x: &Axis, y: &Axis) -> bool {
        let fits = |value: f64, axis: &Axis| {
            value.is_finite() && (value > 0.0 || !matches!(axis.scale, Scale::Log | Scale::Tail))
        };
        fits(self.x, x) && fits(self.y, y)
    }
}

impl ChartData {
    /// Limits the y axis of a chart of commits to this rate if a burst exceeds it, and adds a note.
    pub(super) fn clip_bursts(&mut self, most_per_s: f64) {
        if self.series.iter().flat_map(|series| &series.points).any(|point| point.y > most_per_s) {
            self.y_at_most = Some(most_per_s);
            self.notes.push(
                "Bursts at the upper end exceed the scale: waiting requests are served at once.".into(),
            );
        }
    }

    /// Creates a line chart without bands, references or notes.
    pub fn lines(title: String, x: Axis, y: Axis, series: Vec<ChartSeries>) -> ChartData {
        ChartData::new(title, ChartForm::Lines, x, y, series)
    }

    /// Creates a chart without bands or references. Points that can't be drawn on its axes are left out with a note,
    /// and empty series are removed.
    pub fn new(title: String, form: ChartForm, x: Axis, y: Axis, mut series: Vec<ChartSeries>) -> ChartData {
        let mut left_out = 0;
        for one in &mut series {
            let before = one.points.len();
            one.points.retain(|point| point.fits(&x, &y));
            left_out += before - one.points.len();
        }
        series.retain(|one| !one.points.is_empty());
        let notes = match left_out {
            0 => Vec::new(),
            1 => vec!["One value of 0 can't be shown on the logarithmic scale.".into()],
            many => vec![format!("{many} values of 0 can't be shown on the logarithmic scale.")],
        };
        ChartData {
            title,
            form,
            x,
            y,
            series,
            bands: Vec::new(),
            references: Vec::new(),
            y_at_most: None,
            beside: AxisRanges::default(),
            thinned_away: 0,
            notes,
        }
    }

    /// Returns the values that the axes must cover.
    pub(crate) fn held(&self) -> AxisRanges {
        let points = || self.series.iter().flat_map(|series| &series.points);
        let of = |of_x: bool| self.references.iter().filter(move |one| one.of_x == of_x).map(|one| one.at);
        let mut held = self.beside.clone();
        held.x.extend(of(true).chain(self.bands.iter().flat_map(|band| [band.from, band.to])));
        held.y.extend(of(false));
        match self.form {
            ChartForm::Lines => {
                held.x.extend(points().map(|point| point.x));
                held.y.extend(points().flat_map(|point| [Some(point.y), point.lower, point.upper]).flatten());
            }
            ChartForm::Dots => {
                held.x.extend(points().flat_map(|point| [Some(point.x), point.lower, point.upper]).flatten());
            }
            ChartForm::Stacks => {
                let mut sums = vec![0.0; self.y.categories.len()];
                for point in points() {
                    if let Some(sum) = sums.get_mut(point.y as usize) {
                        *sum += point.x;
                    }
                }
                held.x.extend(sums);
            }
            ChartForm::Map => {}
        }
        let most = self.y_at_most.unwrap_or(f64::INFINITY);
        held.y.iter_mut().for_each(|value| *value = value.min(most));
        held
    }

    /// Returns this chart with axes that also cover the values of `other`, so that the two can be compared visually.
    pub(crate) fn beside(&self, other: &ChartData) -> ChartData {
        let y_at_most = self.y_at_most.zip(other.y_at_most).map(|(own, others)| own.max(others));
        ChartData { beside: other.held(), y_at_most: y_at_most.or(self.y_at_most), ..self.clone() }
    }

    /// Downsamples each series to at most `most` points, and adds a note.
    ///
    /// The minimum and the maximum of each interval are kept, so that no gap or peak is lost. Hollow points are always
    /// kept, even beyond `most`.
    pub(crate) fn thin(&mut self, most: usize) {
        let mut longest = 0;
        for series in &mut self.series {
            if series.points.len() > most {
                let before = series.points.len();
                longest = longest.max(before);
                series.points = downsample(&series.points, most);
                self.thinned_away += before - series.points.len();
            }
        }
        if longest > 0 {
            self.notes.push(format!(
                "Downsampled to the minimum and maximum of each interval: {most} of up to {longest} values."
            ));
        }
    }

    /// Returns this chart with another scale on the y axis.
    pub(crate) fn on(&self, scale: Scale) -> ChartData {
        let y = Axis { scale, ..self.y.clone() };
        let again = ChartData::new(self.title.clone(), self.form, self.x.clone(), y, self.series.clone());
        ChartData {
            bands: self.bands.clone(),
            references: self.references.clone(),
            y_at_most: self.y_at_most,
            beside: self.beside.clone(),
            thinned_away: self.thinned_away,
            notes: [again.notes, self.notes.clone()].concat(),
            ..again
        }
    }

    /// Returns whether there is nothing to draw.
    pub fn is_empty(&self) -> bool {
        self.series.is_empty()
    }
}

fn downsample(points: &[ChartPoint], most: usize) -> Vec<ChartPoint> {
    let stretches = (most / 2).max(1);
    let length = points.len().div_ceil(stretches);
    let mut kept = Vec::with_capacity(most);
    for stretch in points.chunks(length) {
        let by_y = |a: &&(usize, &ChartPoint), b: &&(usize, &ChartPoint)| a.1.y.total_cmp(&b.1.y);
        let numbered: Vec<(usize, &ChartPoint)> = stretch.iter().enumerate().collect();
        let ends = [numbered.iter().min_by(by_y), numbered.iter().max_by(by_y)];
        let stays = |(index, point): &&(usize, &ChartPoint)| {
            point.hollow || ends.iter().flatten().any(|(end, _)| end == index)
        };
        kept.extend(numbered.iter().filter(stays).map(|(_, point)| (*point).clone()));
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    fn series(values: &[f64]) -> ChartSeries {
        ChartSeries {
            name: "a".into(),
            protocol: None,
            style: Style::Line,
            points: values.iter().enumerate().map(|(x, &y)| ChartPoint::at(x as f64, y)).collect(),
        }
    }

    #[test]
    fn thinning_keeps_gaps_and_peaks_and_adds_a_note() {
        let mut values = vec![100.0; 1_000];
        values[357] = 0.0;
        values[811] = 900.0;
        let axis = || Axis::of("", "s", Scale::Linear);
        let mut chart = ChartData::lines("t".into(), axis(), axis(), vec![series(&values)]);
        chart.thin(50);
        let kept = &chart.series[0].points;
        assert!(kept.len() <= 50, "{}", kept.len());
        assert!(kept.iter().any(|point| point.y == 0.0) && kept.iter().any(|point| point.y == 900.0));
        assert!(kept.windows(2).all(|pair| pair[0].x < pair[1].x), "their order stays");
        assert_eq!(chart.notes.len(), 1);
        assert_eq!(chart.thinned_away + kept.len(), 1_000);
        chart.thin(50);
        assert_eq!(chart.notes.len(), 1, "what is thin enough is left alone");
    }

    #[test]
    fn thinning_keeps_hollow_points() {
        let mut marked = series(&[1.0, 5.0, 3.0, 9.0, 4.0, 1.0]);
        marked.points[2].hollow = true;
        let axis = || Axis::of("", "s", Scale::Linear);
        let mut chart = ChartData::lines("t".into(), axis(), axis(), vec![marked]);
        chart.thin(2);
        let kept: Vec<f64> = chart.series[0].points.iter().map(|point| point.y).collect();
        assert_eq!(kept, [1.0, 3.0, 9.0]);
    }

    #[test]
    fn zero_on_a_log_scale_is_dropped_with_a_note() {
        let axis = |scale| Axis::of("", "s", scale);
        let of = |values: &[f64]| {
            ChartData::lines("t".into(), axis(Scale::Linear), axis(Scale::Log), vec![series(values)])
        };
        assert_eq!(of(&[0.0, 1.0, f64::NAN]).series[0].points.len(), 1);
        assert_eq!(of(&[0.0, 1.0]).notes.len(), 1);
        assert!(of(&[0.0]).is_empty());
    }
}
