//! Charts of faults: the commit rate around each fault, and the time to recover.

use consensus_bench_data::metric::{self, Key, Part};
use consensus_bench_data::results::{CommitRates, FaultResult, NumberKind, ScenarioResult};
use consensus_bench_table::leaderless_note;

use super::chart::{Axis, Band, Card, ChartData, ChartForm, ChartPoint, ChartSeries, Scale, Style};
use super::{View, card_from_views, ids, view};
use crate::material::{Material, Rows};

const ABOUT_OUTAGE: &str = "Commits per second around a fault that begins at 0; the hatched area shows its duration. A line \
                      at zero is an outage. The cycle with the median outage is shown.";
const ABOUT_RECOVERY: &str = "For each fault, the outage (the longest time without a commit) and the time until throughput \
                        was back at 95 % of its earlier level. Further left is better. A fault that was injected many \
                        times also has a chart of its outage distribution.";

/// The fault that is shown first.
const FIRST_FAULT: &str = "crash_leader";

/// The limit of the y axis, as a multiple of the rate before the fault. The burst after an outage would otherwise
/// flatten the rest of the chart.
const MAX_RATE_FACTOR: f64 = 2.5;

/// The share of the longest fault's duration below which another row's fault counts as shorter.
const MIN_ALIKE_SHARE: f64 = 0.9;

/// The minimum number of outages for drawing their distribution.
const MIN_OUTAGES_FOR_DISTRIBUTION: usize = 5;

/// The metrics of a fault that are drawn, with their labels.
const TIME_METRICS: [(&Key, &str); 2] = [
    (metric::UNAVAILABILITY_NS, "longest time without a commit"),
    (metric::RECOVERED_NS, "until back at 95 % of the rate"),
];

/// The metrics that are drawn after the distributions of outages.
const FURTHER_METRICS: [(&Key, &str); 2] = [
    (metric::RESPONSE_NS_P99_DURING, "p99 of the response time meanwhile"),
    (metric::CHANGED_NS, "time until the change is done"),
];

/// Returns the card with the commit rate around each fault.
pub(super) fn outage_card(material: &Material) -> Option<Card> {
    let mut views: Vec<View> = Vec::new();
    for rows in material.scenarios() {
        let names = measured_faults(&rows);
        views
            .extend(names.iter().map(|name| view(&rows.title, fault_label(name), outage_chart(&rows, name))));
    }
    // The leader's crash comes first, whichever scenario has it.
    views.sort_by_key(|view| view.metric != fault_label(FIRST_FAULT));
    card_from_views(ids::OUTAGE, "What do clients see during a fault?", ABOUT_OUTAGE, views)
}

fn outage_chart(rows: &Rows, name: &str) -> ChartData {
    let cycles: Vec<_> =
        rows.shown().filter_map(|row| Some((row, measured_fault(row, name)?.commit_rates()?))).collect();
    let series = cycles.iter().map(|(result, rates)| ChartSeries {
        name: rows.name_of(result),
        protocol: Some(result.protocol.clone()),
        style: Style::Line,
        points: rate_points(rates),
    });
    let mut chart = ChartData::lines(
        format!("{}: commits per second around {}", rows.title, fault_label(name)),
        Axis::of("seconds since the fault", "s", Scale::Linear),
        Axis::of("commits per second", "1/s", Scale::Linear),
        series.collect(),
    );
    let longest = cycles.iter().map(|(_, rates)| rates.cycle.fault_ns).max().unwrap_or(0) as f64 / 1e9;
    let rate = cycles.iter().map(|(_, rates)| rates.cycle.rate_before_per_s).fold(0.0, f64::max);
    chart.clip_bursts(MAX_RATE_FACTOR * rate);
    let is_shorter =
        |(_, rates): &(_, CommitRates)| (rates.cycle.fault_ns as f64 / 1e9) < MIN_ALIKE_SHARE * longest;
    let whose = if cycles.iter().any(is_shorter) { ", where it lasted longest" } else { "" };
    chart.bands = vec![Band { from: 0.0, to: longest, label: fault_label(name) + whose, is_fault: true }];
    chart.notes.extend(leaderless_note(rows.shown()));
    chart
}

fn rate_points(CommitRates { timeline, per_s, .. }: &CommitRates) -> Vec<ChartPoint> {
    let at = |index: usize| timeline.from_s + (index as f64 + 0.5) * timeline.bin_s;
    per_s.iter().enumerate().map(|(index, &rate)| ChartPoint::at(at(index), rate)).collect()
}

/// Returns the card of recovery times, with a row for each fault and a mark for each protocol.
pub(super) fn recovery_card(material: &Material) -> Option<Card> {
    let mut views = Vec::new();
    for rows in material.scenarios() {
        views.extend(TIME_METRICS.map(|(metric, label)| by_fault(&rows, metric, label)));
    }
    for rows in material.scenarios() {
        let names = measured_faults(&rows);
        views.extend(names.iter().map(|name| {
            view(&rows.title, format!("all outages, {}", fault_label(name)), outage_distribution(&rows, name))
        }));
    }
    for rows in material.scenarios() {
        views.extend(FURTHER_METRICS.map(|(metric, label)| by_fault(&rows, metric, label)));
    }
    card_from_views(ids::RECOVERY, "How long is the outage of each fault?", ABOUT_RECOVERY, views)
}

/// Returns the view of a time, with a row for each fault.
fn by_fault(rows: &Rows, metric: &Key, label: &str) -> View {
    let names = measured_faults(rows);
    let series = rows.shown().map(|result| ChartSeries {
        name: rows.name_of(result),
        protocol: Some(result.protocol.clone()),
        style: Style::Marks,
        points: names
            .iter()
            .enumerate()
            .filter_map(|(row, name)| recovery_point(result, name, row, metric))
            .collect(),
    });
    let mut chart = ChartData::new(
        format!("{}: {label}, by fault", rows.title),
        ChartForm::Dots,
        Axis::of(label, "ns", Scale::Log),
        Axis::named("fault", names.iter().map(|name| fault_label(name)).collect()),
        series.collect(),
    );
    chart.notes.extend(leaderless_note(rows.shown()));
    view(&rows.title, label, chart)
}

/// Returns the cumulative distribution of a fault's outages, for the rows that injected it often enough and whose
/// outage is not a mere bound.
fn outage_distribution(rows: &Rows, name: &str) -> ChartData {
    let often = rows.shown().filter_map(|result| {
        let fault = measured_fault(result, name)?;
        let is_measured = fault.number(metric::UNAVAILABILITY_NS)?.kind.is_value();
        (is_measured && fault.cycles.len() >= MIN_OUTAGES_FOR_DISTRIBUTION).then_some((result, &fault.cycles))
    });
    let series = often.map(|(result, cycles)| {
        let mut outages: Vec<f64> = cycles.iter().map(|cycle| cycle.unavailability_ns as f64 / 1e9).collect();
        outages.sort_by(f64::total_cmp);
        let all = outages.len() as f64;
        let point = |(place, outage): (usize, f64)| ChartPoint::at(outage, 100.0 * (place + 1) as f64 / all);
        ChartSeries {
            name: rows.name_of(result),
            protocol: Some(result.protocol.clone()),
            style: Style::Line,
            points: outages.into_iter().enumerate().map(point).collect(),
        }
    });
    ChartData::lines(
        format!("{}: cumulative distribution of outages, {}", rows.title, fault_label(name)),
        Axis::of("seconds without a commit", "s", Scale::Linear),
        Axis::of("share of the outages", "%", Scale::Linear),
        series.collect(),
    )
}

fn recovery_point(result: &ScenarioResult, name: &str, row: usize, key: &Key) -> Option<ChartPoint> {
    let fault = measured_fault(result, name)?;
    let number = result.number(key.at(Part::Episode(name.into()))).or_else(|| fault.number(key));
    let number = number.filter(|number| number.kind != NumberKind::Absent)?;
    let found = &number.metric;
    let complete = found.n as usize == fault.cycles.len();
    let mut notes = Vec::from_iter(number.doubt());
    if !complete {
        notes.push(format!("reached in {} of {} cycles", found.n, fault.cycles.len()));
    }
    if number.recurs {
        notes.push("recurring".into());
    }
    if !fault.tolerated {
        notes.push("more than is tolerated".into());
    }
    Some(ChartPoint {
        hollow: !complete || !number.kind.is_value(),
        note: notes.join(", "),
        ..ChartPoint::of_number(found.value, row as f64, &number)
    })
}

fn measured_fault<'a>(row: &'a ScenarioResult, name: &str) -> Option<&'a FaultResult> {
    row.faults.iter().find(|fault| fault.fault == name && fault.not_measured.is_none())
}

/// Returns the names of the faults that any row measured, in order of first appearance.
pub(super) fn measured_faults<'a>(rows: &Rows<'a>) -> Vec<&'a str> {
    let mut names = consensus_bench_table::fault_names(&rows.shown().collect::<Vec<_>>());
    names.retain(|name| rows.shown().any(|row| measured_fault(row, name).is_some()));
    names
}

fn fault_label(fault: &str) -> String {
    fault.replace('_', " ")
}
