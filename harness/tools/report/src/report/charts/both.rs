//! Charts that show the curves of the base and the head together.

use consensus_bench_compare::answer::{PairedCurve, PairedCurvePoint};

use super::chart::{Axis, Card, ChartData, ChartPoint, ChartSeries, Scale, Style};
use super::{both_scales, ids};

const ABOUT: &str = "Both programs ran alternately at fractions of the baseline's highest rate. Each mark is the \
                     median of three short blocks, so the curves only illustrate the verdicts.";

/// A function that returns a point's value for the base and the head.
type PairGetter = fn(&PairedCurvePoint) -> Option<(f64, f64)>;

const VIEWS: [(&str, &str, PairGetter); 3] = [
    ("p50", "p50 of the response time", |point| point.p50_ns),
    ("p99", "p99 of the response time", |point| point.p99_ns),
    ("CPU time", "CPU time per commit", |point| point.cpu_ns),
];

/// Returns the card, or `None` if there are no curves.
pub(in super::super) fn card(curves: &[PairedCurve]) -> Option<Card> {
    let views = VIEWS.into_iter().flat_map(|(metric, label, of)| {
        let series = |curve: &PairedCurve, side: &str, style, of_side: fn((f64, f64)) -> f64| ChartSeries {
            name: format!("{}, {side}", curve.protocol),
            protocol: Some(curve.protocol.clone()),
            style,
            points: curve
                .points
                .iter()
                .filter_map(|at| Some(ChartPoint::at(at.rate_per_s, of_side(of(at)?))))
                .collect(),
        };
        let both = |curve| {
            [series(curve, "base", Style::Model, |(a, _)| a), series(curve, "head", Style::Line, |(_, b)| b)]
        };
        let mut chart = ChartData::lines(
            format!("{label} against the offered rate"),
            Axis::of("requests offered per second", "1/s", Scale::Log),
            Axis::of(label, "ns", Scale::Log),
            curves.iter().flat_map(both).filter(|series| !series.points.is_empty()).collect(),
        );
        chart.notes.push("The lines with marks are the head, and those without are the base.".into());
        both_scales("base and head", metric, chart)
    });
    super::card_from_views(ids::LOAD, "How did the curves change?", ABOUT, views.collect())
}
