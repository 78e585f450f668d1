//! Charts over time: commits, latency and failures in each interval of the load, and samples of resource usage.

use std::cmp::Reverse;

use consensus_bench_data::metric;
use consensus_bench_data::results::{Interval, PhaseResult, ResourceSample, ScenarioResult};
use consensus_bench_data::scenario::{PhaseKind, StorageConfig, Work};

use super::chart::{Axis, Band, Card, ChartData, ChartPoint, ChartSeries, Scale, Style};
use super::{View, card_from_views, ids, view};
use crate::material::{Material, Rows};

const ABOUT_LOAD: &str = "Each interval of the load. Phases are shaded if all protocols had the same. Where a line \
                          departs from the dashed one, the system no longer keeps up.";
const ABOUT_RESOURCES: &str =
    "Samples of the whole process, the load generator included, while the load ran.";

/// The limit of the commit axis, as a multiple of the highest offered rate. Only a backlog can exceed that rate.
const MAX_OFFERED_FACTOR: f64 = 1.25;
/// The share of a load's length by which the ends of two rows' phases may differ and still be shaded as one.
const MAX_PHASE_SHIFT: f64 = 0.02;

/// A value that every interval of a load has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum IntervalMeasure {
    Commits,
    P99,
    Failures,
}

impl IntervalMeasure {
    /// Returns the values that are drawn for a scenario. Failures are left out if there were none.
    pub(super) fn of(rows: &Rows) -> Vec<IntervalMeasure> {
        let has_failures = rows.shown().flat_map(intervals).any(|(_, one)| one.failed > 0);
        [Self::Commits, Self::P99].into_iter().chain(has_failures.then_some(Self::Failures)).collect()
    }

    pub(super) fn label(self) -> &'static str {
        match self {
            Self::Commits => "commits per second",
            Self::P99 => "p99 of the response time",
            Self::Failures => "failed requests per second",
        }
    }

    fn unit(self) -> &'static str {
        if self == Self::P99 { "ns" } else { "1/s" }
    }

    fn value(self, interval: &Interval) -> f64 {
        match self {
            Self::Commits => interval.succeeded as f64 / interval.duration_s.max(1e-9),
            Self::P99 => interval.p99_ns as f64,
            Self::Failures => interval.failed as f64 / interval.duration_s.max(1e-9),
        }
    }
}

const MACHINE_LABEL: &str = "share of the machine's CPU";
const FLUSHES_LABEL: &str = "flushes to storage";
/// A function that returns the plotted value of a sample.
type SampleGetter = fn(&ResourceSample) -> Option<f64>;
const SAMPLE_VIEWS: [(&str, &str, SampleGetter); 6] = [
    ("cores busy with the cluster's processes", "cores", |sample| sample.cpu_process),
    (MACHINE_LABEL, "share", |sample| sample.cpu_machine),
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
        let shown: Vec<&ScenarioResult> = rows.shown().collect();
        for measure in IntervalMeasure::of(rows) {
            views.push(view(&rows.title, measure.label(), load_chart(rows, &shown, measure)));
        }
    }
    card_from_views(ids::OVER_TIME, "What happened over time?", ABOUT_LOAD, views)
}

/// Returns whether no request began or ended in an interval, as happens at low rates. Its zeros would look like an
/// outage.
fn is_idle(interval: &Interval) -> bool {
    interval.sent == 0 && interval.succeeded == 0 && interval.failed == 0
}

/// Returns the chart of some rows of a scenario. Their phases are shaded only if they all have the same.
pub(super) fn load_chart(rows: &Rows, drawn: &[&ScenarioResult], measure: IntervalMeasure) -> ChartData {
    let mut series: Vec<ChartSeries> = drawn
        .iter()
        .map(|result| ChartSeries {
            name: rows.name_of(result),
            protocol: Some(result.protocol.clone()),
            style: Style::Line,
            points: intervals(result)
                .filter(|(_, one)| !is_idle(one))
                .map(|(at, one)| ChartPoint::at(at + one.duration_s / 2.0, measure.value(one)))
                .collect(),
        })
        .collect();
    if measure == IntervalMeasure::Commits {
        series.extend(offered_series(rows, drawn));
    }
    let mut chart = ChartData::lines(
        format!("{}: {} over time", rows.title, measure.label()),
        Axis::of("seconds since the load began", "s", Scale::Linear),
        Axis::of(measure.label(), measure.unit(), Scale::Linear),
        series,
    );
    if measure == IntervalMeasure::Commits {
        let offered = drawn.iter().flat_map(|row| intervals(row)).map(|(_, one)| one.offered_per_s);
        chart.clip_bursts(MAX_OFFERED_FACTOR * offered.fold(0.0, f64::max));
    }
    chart.bands = shared_phases(drawn);
    chart
}

/// Returns the offered rate of each row, or a single series if it is the same for all rows.
fn offered_series(rows: &Rows, drawn: &[&ScenarioResult]) -> Vec<ChartSeries> {
    let rates =
        |row: &ScenarioResult| -> Vec<f64> { intervals(row).map(|(_, one)| one.offered_per_s).collect() };
    let of = |row: &ScenarioResult, name: String, protocol: Option<String>| ChartSeries {
        name,
        protocol,
        style: Style::Model,
        points: intervals(row)
            .map(|(at, one)| ChartPoint::at(at + one.duration_s / 2.0, one.offered_per_s))
            .collect(),
    };
    let loaded: Vec<&ScenarioResult> =
        drawn.iter().copied().filter(|row| intervals(row).next().is_some()).collect();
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
fn intervals(row: &ScenarioResult) -> impl Iterator<Item = (f64, &Interval)> {
    let mut start = 0.0;
    row.phases.iter().flat_map(move |phase| {
        let began = start;
        start += span_s(phase);
        phase.intervals.iter().map(move |interval| (began + interval.start_s, interval))
    })
}

/// Returns the time from a phase's start to its end. That includes any pauses between its intervals.
fn span_s(phase: &PhaseResult) -> f64 {
    phase.intervals.iter().map(|one| one.start_s + one.duration_s).fold(phase.duration_s, f64::max)
}

/// Returns the phases of the rows, or none if a phase of one row ends noticeably later than that of another.
fn shared_phases(rows: &[&ScenarioResult]) -> Vec<Band> {
    let mut all = rows.iter().map(|row| phase_bands(row));
    let first = all.next().unwrap_or_default();
    let slack_s = MAX_PHASE_SHIFT * first.last().map_or(0.0, |last| last.to);
    let is_alike = |other: Vec<Band>| {
        other.len() == first.len() && other.iter().zip(&first).all(|(a, b)| (a.to - b.to).abs() <= slack_s)
    };
    if all.all(is_alike) { first } else { Vec::new() }
}

fn phase_bands(row: &ScenarioResult) -> Vec<Band> {
    let mut from = 0.0;
    let mut bands = Vec::new();
    for (index, phase) in row.phases.iter().enumerate() {
        let to = from + span_s(phase);
        let has_ramp = row.scenario.phases.get(index).is_some_and(|planned| planned.ramp.is_some());
        let name = if has_ramp && phase.phase == PhaseKind::Steady { "rising" } else { phase.phase.name() };
        bands.push(Band { from, to, label: name.replace('_', " "), is_fault: false });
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
    card_from_views(
        ids::RESOURCES,
        "Which resources does it use, with the load generator?",
        ABOUT_RESOURCES,
        views,
    )
}

/// Returns whether a view shows a resource that the rows themselves use. The machine's CPU includes other programs, and
/// a log in memory has no storage to flush to.
pub(super) fn is_main_resource(rows: &Rows, view: &View) -> bool {
    match view.metric.as_str() {
        MACHINE_LABEL => false,
        FLUSHES_LABEL => rows.shown().any(|row| row.scenario.storage != StorageConfig::Memory),
        _ => true,
    }
}

/// Returns whether these rows get resource charts. Every load is sampled, but if any scenario measures resources, only
/// those scenarios are shown.
fn has_resource_charts(material: &Material, rows: &Rows) -> bool {
    let is_about = |row: &ScenarioResult| row.scenario.work == Work::Resources;
    let any = material.results().any(is_about);
    rows.shown().any(|row| row.resources.is_some() && (!any || is_about(row)))
}

fn sample_series(rows: &Rows, row: &ScenarioResult, of: SampleGetter) -> ChartSeries {
    let samples = row.resources.iter().flat_map(|resources| &resources.samples);
    let start = samples.clone().next().map_or(0.0, |sample| sample.at_s - sample.interval_s);
    ChartSeries {
        name: rows.name_of(row),
        protocol: Some(row.protocol.clone()),
        style: Style::Line,
        points: samples.filter_map(|sample| Some(ChartPoint::at(sample.at_s - start, of(sample)?))).collect(),
    }
}
