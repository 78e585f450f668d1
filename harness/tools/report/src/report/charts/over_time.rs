//! Charts over time: commits, latency and failures in each interval of the load, and samples of resource usage.

use std::cmp::Reverse;

use consensus_bench_data::metric;
use consensus_bench_data::plan::Work;
use consensus_bench_data::results::{Interval, ResourceSample};
use consensus_bench_data::row::Row;

use super::chart::{Axis, Band, Card, ChartData, ChartPoint, ChartSeries, Scale, Style};
use super::{card_from_views, ids, view};
use crate::report::material::{Material, Rows};

const ABOUT_LOAD: &str = "Each interval of the load, with phases shaded. Where a line departs from the dashed one, the \
                    system no longer keeps up. A ramp stops at the breaking point, so it differs between protocols.";
const ABOUT_RESOURCES: &str =
    "Samples of the whole process, the load generator included, while the load ran.";

/// The limit of the commit axis, as a multiple of the highest offered rate. Only a backlog can exceed that rate.
const MAX_OFFERED_FACTOR: f64 = 1.25;

/// A function that returns the plotted value of an interval.
type IntervalGetter = fn(&Interval) -> f64;
const INTERVAL_VIEWS: [(&str, &str, IntervalGetter); 3] = [
    ("commits per second", "1/s", |interval| interval.succeeded as f64 / interval.duration_s.max(1e-9)),
    ("p99 of the response time", "ns", |interval| interval.p99_ns as f64),
    ("failed requests per second", "1/s", |interval| interval.failed as f64 / interval.duration_s.max(1e-9)),
];

const FLUSHES_LABEL: &str = "flushes to storage";
/// A function that returns the plotted value of a sample.
type SampleGetter = fn(&ResourceSample) -> Option<f64>;
const SAMPLE_VIEWS: [(&str, &str, SampleGetter); 6] = [
    ("cores busy with this process", "cores", |sample| sample.cpu_process),
    ("share of the machine's CPU", "share", |sample| sample.cpu_machine),
    ("heap in use", "bytes", |sample| sample.heap_live_bytes.map(|bytes| bytes as f64)),
    ("resident memory", "bytes", |sample| sample.rss_bytes.map(|bytes| bytes as f64)),
    ("bytes between replicas", "bytes/s", |sample| Some(sample.transport_bytes_per_s)),
    (FLUSHES_LABEL, "1/s", |sample| Some(sample.syncs_per_s)),
];

/// Returns the card of the load over time.
pub(super) fn load_card(material: &Material) -> Option<Card> {
    let mut views = Vec::new();
    let mut scenarios = material.scenarios();
    let phases = |rows: &Rows| rows.shown().map(|result| result.phases.len()).max().unwrap_or(0);
    // The scenario with the most phases is the most informative, so it comes first.
    scenarios.sort_by_key(|rows| Reverse(phases(rows)));
    for rows in scenarios.iter().filter(|rows| phases(rows) > 0) {
        for (index, (what, unit, of)) in INTERVAL_VIEWS.into_iter().enumerate() {
            let mut chart = load_chart(rows, what, unit, of);
            if index == 0 {
                let offered = rows.shown().flat_map(intervals).map(|(_, one)| one.offered_per_s);
                chart.clip_bursts(MAX_OFFERED_FACTOR * offered.fold(0.0, f64::max));
            }
            // Skip the chart of failures if nothing failed.
            let is_idle = index == 2
                && chart.series.iter().flat_map(|series| &series.points).all(|point| point.y == 0.0);
            if !is_idle {
                views.push(view(&rows.title, what, chart));
            }
        }
    }
    card_from_views(ids::OVER_TIME, "What happened over time?", ABOUT_LOAD, views)
}

/// Returns whether no request began or ended in an interval, as happens at low rates. Its zeros would look like an
/// outage.
pub(in crate::report) fn is_idle(interval: &Interval) -> bool {
    interval.sent == 0 && interval.succeeded == 0 && interval.failed == 0
}

fn load_chart(rows: &Rows, what: &str, unit: &str, of: IntervalGetter) -> ChartData {
    let mut series: Vec<ChartSeries> = rows
        .shown()
        .map(|result| ChartSeries {
            name: rows.name_of(result),
            protocol: Some(result.protocol.clone()),
            style: Style::Line,
            points: intervals(result)
                .filter(|(_, one)| !is_idle(one))
                .map(|(at, one)| ChartPoint::at(at + one.duration_s / 2.0, of(one)))
                .collect(),
        })
        .collect();
    if what.starts_with("commits") {
        series.extend(offered_series(rows));
    }
    let longest = rows.shown().max_by_key(|result| intervals(result).count());
    let mut chart = ChartData::lines(
        format!("{}: {what} over time", rows.title),
        Axis::of("seconds since the load began", "s", Scale::Linear),
        Axis::of(what, unit, Scale::Linear),
        series,
    );
    chart.bands = longest.map(phase_bands).unwrap_or_default();
    chart
}

/// Returns the offered rate of each row, or a single series if it is the same for all rows.
fn offered_series(rows: &Rows) -> Vec<ChartSeries> {
    let rates = |row: &Row| -> Vec<f64> { intervals(row).map(|(_, one)| one.offered_per_s).collect() };
    let of = |row: &Row, name: String, protocol: Option<String>| ChartSeries {
        name,
        protocol,
        style: Style::Model,
        points: intervals(row)
            .map(|(at, one)| ChartPoint::at(at + one.duration_s / 2.0, one.offered_per_s))
            .collect(),
    };
    let loaded: Vec<&Row> = rows.shown().filter(|row| intervals(row).next().is_some()).collect();
    match loaded.as_slice() {
        [first, others @ ..] if others.iter().all(|other| rates(other) == rates(first)) => {
            vec![of(first, "offered".into(), None)]
        }
        all => all
            .iter()
            .map(|row| {
                let name = format!("offered to {}", rows.name_of(row));
                of(row, name, Some(row.protocol.clone()))
            })
            .collect(),
    }
}

/// Returns all intervals, each with its start time since the beginning of the first phase.
fn intervals(row: &Row) -> impl Iterator<Item = (f64, &Interval)> {
    let mut start = 0.0;
    row.phases.iter().flat_map(move |phase| {
        let began = start;
        start += phase.duration_s;
        phase.intervals.iter().map(move |interval| (began + interval.start_s, interval))
    })
}

fn phase_bands(row: &Row) -> Vec<Band> {
    let mut from = 0.0;
    let mut bands = Vec::new();
    for phase in &row.phases {
        let to = from + phase.duration_s;
        bands.push(Band { from, to, label: phase.phase.name().replace('_', " "), is_fault: false });
        from = to;
    }
    bands
}

/// Returns the card of resource usage over time.
pub(super) fn resources_card(material: &Material) -> Option<Card> {
    let mut views = Vec::new();
    for rows in material.scenarios().iter().filter(|rows| has_resource_charts(material, rows)) {
        for (what, unit, of) in SAMPLE_VIEWS {
            let chart = ChartData::lines(
                format!("{}: {what} over time", rows.title),
                Axis::of("seconds since sampling began", "s", Scale::Linear),
                Axis::of(what, unit, Scale::Linear),
                // The samples of a server have zeros where its flushes were not counted.
                (rows
                    .shown()
                    .filter(|result| what != FLUSHES_LABEL || result.metric(metric::SYNCS_PER_S).is_some()))
                .map(|result| sample_series(rows, result, of))
                .collect(),
            );
            if chart.series.iter().flat_map(|series| &series.points).any(|point| point.y > 0.0) {
                views.push(view(&rows.title, what, chart));
            }
        }
    }
    card_from_views(ids::RESOURCES, "Which resources does it use?", ABOUT_RESOURCES, views)
}

/// Returns whether these rows get resource charts. Every load is sampled, but if any scenario measures resources, only
/// those scenarios are shown.
fn has_resource_charts(material: &Material, rows: &Rows) -> bool {
    let is_about = |row: &Row| row.plan.work == Work::Resources;
    let any = material.results().any(is_about);
    rows.shown().any(|row| row.resources.is_some() && (!any || is_about(row)))
}

fn sample_series(rows: &Rows, row: &Row, of: SampleGetter) -> ChartSeries {
    let samples = row.resources.iter().flat_map(|resources| &resources.samples);
    let start = samples.clone().next().map_or(0.0, |sample| sample.at_s - sample.interval_s);
    ChartSeries {
        name: rows.name_of(row),
        protocol: Some(row.protocol.clone()),
        style: Style::Line,
        points: samples.filter_map(|sample| Some(ChartPoint::at(sample.at_s - start, of(sample)?))).collect(),
    }
}
