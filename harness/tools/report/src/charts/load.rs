//! Charts of latency against throughput, which show how much load a protocol sustains before its latency rises.

use consensus_bench_data::results::{CurvePoint, Interval, ScenarioResult, ThroughputSummary};
use consensus_bench_data::summary::cpu_at;
use consensus_bench_stats::median;
use consensus_bench_table::{is_rising, latency_targets};

use super::chart::{Axis, Card, ChartData, ChartPoint, ChartSeries, ReferenceLine, Scale, Style};
use super::{View, both_scales, ids};
use crate::material::{Material, Rows};

const ABOUT: &str = "Each mark is the median of the measurements at one rate; further right and lower is better. \
                     In a search for the highest rate, the last filled mark of a line is its knee: the highest rate \
                     that met the target throughout an endurance run.";
/// The factor within which rates are merged into one mark.
const MERGE_FACTOR: f64 = 1.1;

/// A function that returns a value at one point of a result's curve.
type CurveGetter = fn(&ScenarioResult, &CurvePoint) -> Option<f64>;

/// The views, each with its name, its axis label and its values.
const VIEWS: [(&str, &str, CurveGetter); 3] = [
    ("p99", "p99 of the response time", |_, point| Some(point.p99_ns as f64)),
    ("p50", "p50 of the response time", |_, point| Some(point.p50_ns as f64)),
    ("CPU time", "CPU time per commit", |row, point| cpu_at(row, point)),
];

/// A function that returns a value of one interval of a ramp.
type IntervalGetter = fn(&Interval) -> u64;

/// The views of a ramp.
const RAMP_VIEWS: [(&str, &str, IntervalGetter); 2] = [
    ("p99", "p99 of the response time", |interval| interval.p99_ns),
    ("p50", "p50 of the response time", |interval| interval.p50_ns),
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
        let mut chart = against_load(rows, label, series.collect());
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

/// Returns the views of a scenario whose load rises in steps.
fn ramp_views(rows: &Rows) -> Vec<View> {
    let mut views = Vec::new();
    for (metric, label, of) in RAMP_VIEWS {
        let series = rows.shown().filter(|row| is_rising(row)).map(|row| ChartSeries {
            name: rows.name_of(row),
            protocol: Some(row.protocol.clone()),
            style: Style::Line,
            points: ramp_points(row, of),
        });
        let mut chart = against_load(rows, label, series.collect());
        chart.notes.push("At a hollow mark requests failed, or the generator fell behind.".into());
        views.extend(both_scales(&rows.title, metric, chart));
    }
    views
}

/// Returns a mark for each rate of a row's ramp, with the median of its intervals.
fn ramp_points(row: &ScenarioResult, of: IntervalGetter) -> Vec<ChartPoint> {
    let intervals: Vec<Interval> = row.measured_intervals().copied().collect();
    let point = |step: &[Interval]| {
        let answered = step.iter().filter(|one| one.answered.unwrap_or(one.succeeded) + one.failed > 0);
        let value = median(&mut answered.map(|one| of(one) as f64).collect::<Vec<_>>())?;
        let sum = |of: IntervalGetter| step.iter().map(of).sum::<u64>() as f64;
        let note = if sum(|one| one.succeeded) < row.scenario.target.success * sum(|one| one.sent) {
            "not sustained"
        } else if !step.iter().all(Interval::was_sent) {
            "more than the generator could send"
        } else {
            ""
        };
        Some(ChartPoint {
            hollow: !note.is_empty(),
            note: note.into(),
            ..ChartPoint::at(step[0].offered_per_s, value)
        })
    };
    // A ramp may return to an earlier rate.
    let mut intervals = intervals.clone();
    intervals.sort_by(|a, b| a.offered_per_s.total_cmp(&b.offered_per_s));
    intervals.chunk_by(|a, b| a.offered_per_s == b.offered_per_s).filter_map(point).collect()
}

fn against_load(rows: &Rows, label: &str, series: Vec<ChartSeries>) -> ChartData {
    ChartData::lines(
        format!("{}: {label} against the offered rate", rows.title),
        Axis::of("requests offered per second", "1/s", Scale::Log),
        Axis::of(label, "ns", Scale::Log),
        series,
    )
}

/// Returns the card for all scenarios that search for the knee, or whose load rises.
pub(super) fn card(material: &Material) -> Option<Card> {
    let scenarios = material.scenarios();
    let views = scenarios.iter().flat_map(views_of).chain(scenarios.iter().flat_map(ramp_views)).collect();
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
