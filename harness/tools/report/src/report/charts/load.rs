//! Charts of latency against throughput, which show how much load a protocol sustains before its latency rises.

use consensus_bench_data::results::{CurvePoint, ThroughputSummary};
use consensus_bench_data::row::Row;
use consensus_bench_data::summary::cpu_at;
use consensus_bench_stats::median;
use consensus_bench_table::latency_targets;

use super::chart::{Axis, Card, ChartData, ChartPoint, ChartSeries, ReferenceLine, Scale, Style};
use super::{View, both_scales, ids};
use crate::report::material::{Material, Rows};

const ABOUT: &str = "Each mark is the median of the repeated probes at one rate; further right and lower is better. \
                     The last filled mark of a line is its knee: the highest rate that met the target \
                     throughout an endurance run.";
/// The factor within which rates are merged into one mark.
const MERGE_FACTOR: f64 = 1.1;

/// A function that returns a value at one point of a result's curve.
type CurveGetter = fn(&Row, &CurvePoint) -> Option<f64>;

/// The views, each with its name, its axis label and its values.
const VIEWS: [(&str, &str, CurveGetter); 3] = [
    ("p99", "p99 of the response time", |_, point| Some(point.p99_ns as f64)),
    ("p50", "p50 of the response time", |_, point| Some(point.p50_ns as f64)),
    ("CPU time", "CPU time per commit", |row, point| cpu_at(row, point)),
];

fn views_of(rows: &Rows) -> Vec<View> {
    let found: Vec<_> =
        rows.shown().filter_map(|result| Some((result, result.throughput.as_ref()?))).collect();
    let Some((_, first)) = found.first() else { return Vec::new() };
    let target = first.knee.target_p99_ms;
    let mut views = Vec::new();
    for (metric, label, of) in VIEWS {
        let series = found.iter().map(|(result, summary)| ChartSeries {
            name: rows.name_of(result),
            protocol: Some(result.protocol.clone()),
            style: Style::Line,
            points: points(summary, |point| of(result, point)),
        });
        let mut chart = ChartData::lines(
            format!("{}: {label} against the offered rate", rows.title),
            Axis::of("requests offered per second", "1/s", Scale::Log),
            Axis::of(label, "ns", Scale::Log),
            series.collect(),
        );
        match metric {
            "p99" => {
                let label = format!("target: {}", latency_targets(rows.shown()).unwrap_or_default());
                chart.references.push(ReferenceLine { of_x: false, at: target * 1e6, label });
            }
            "CPU time" => chart.notes.push("At low rates, most CPU time is spent waking threads.".into()),
            _ => {}
        }
        chart.notes.push(
            "At a hollow mark the queue grew, the target was missed, or the generator fell behind.".into(),
        );
        views.extend(both_scales(&rows.title, metric, chart));
    }
    views
}

/// Returns the card for all scenarios that search for the knee.
pub(super) fn card(material: &Material) -> Option<Card> {
    let views = material.scenarios().iter().flat_map(views_of).collect();
    super::card_from_views(ids::LOAD, "How much load does it sustain, and at what latency?", ABOUT, views)
}

/// Returns the marks of a curve, up to the knee and then the first rate that is clearly beyond it. Sustained rates that
/// are close together become one mark, with their median value.
fn points(summary: &ThroughputSummary, of: impl Fn(&CurvePoint) -> Option<f64>) -> Vec<ChartPoint> {
    let knee = summary.knee.sustainable_per_s.unwrap_or(0.0);
    let mut rates = Vec::from_iter(&summary.curve);
    rates.sort_by(|a, b| a.offered_per_s.total_cmp(&b.offered_per_s));
    let holds = |point: &CurvePoint| point.held && point.generator_kept_up;
    let value =
        |alike: &[&CurvePoint]| median(&mut alike.iter().filter_map(|point| of(point)).collect::<Vec<_>>());
    let mut held: Vec<_> =
        rates.iter().copied().filter(|one| holds(one) && one.offered_per_s <= knee).collect();
    let mut points = Vec::new();
    while let Some(rate) = held.last().map(|highest| highest.offered_per_s) {
        let alike = held.split_off(held.partition_point(|point| point.offered_per_s * MERGE_FACTOR < rate));
        let note = if points.is_empty() { "the knee" } else { "sustained" }.into();
        points.extend(value(&alike).map(|value| ChartPoint { note, ..ChartPoint::at(rate, value) }));
    }
    points.reverse();
    rates.retain(|point| !holds(point) && point.offered_per_s > knee);
    let clearly_beyond = rates.iter().find(|point| point.offered_per_s > MERGE_FACTOR * knee);
    if let Some(beyond) = clearly_beyond.or(rates.last()) {
        let note =
            if beyond.generator_kept_up { "not sustained" } else { "more than the generator could send" };
        let point = |value| ChartPoint {
            hollow: true,
            note: note.into(),
            ..ChartPoint::at(beyond.offered_per_s, value)
        };
        points.extend(of(beyond).map(point));
    }
    points
}
