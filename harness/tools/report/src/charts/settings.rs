//! Charts of the rate and the response time against the value of a setting, for rows that differ in one.

use std::collections::BTreeSet;

use consensus_bench_data::metric::{self, Key, Part};
use consensus_bench_data::results::{Metric, Number, NumberKind, ScenarioResult};
use consensus_bench_load::load_kind::LoadKind;
use consensus_bench_table::quantity::{counted, in_unit};
use consensus_bench_table::{RowNames, is_rising, shows_numbers};

use super::chart::{Axis, Card, ChartData, ChartPoint, ChartSeries, Scale, Style, View};
use super::{card_from_views, ids, view};
use crate::material::{Material, Rows};

const ABOUT: &str = "Each mark is one row, and each line joins the rows that differ only in this setting. A hollow mark is \
                     a bound, or comes from a disturbed run.";

/// The rates with their labels. A row's main rate is the first that it has.
const RATES: [(&Key, &str); 4] = [
    (metric::SUSTAINABLE_PER_S, "sustained commits per second"),
    (metric::MAXIMUM_PER_S, "highest commits per second"),
    (metric::BEST_PER_S, "commits per second, best number of clients"),
    (metric::THROUGHPUT_PER_S, "commits per second"),
];
/// The times that clients wait, with their labels.
const TIMES: [(&Key, &str); 6] = [
    (metric::RESPONSE_NS_P50, "response time, p50"),
    (metric::CLIENT_LATENCY_NS_P50, "response time, p50"),
    (metric::RESPONSE_NS_P99, "response time, p99"),
    (metric::CLIENT_LATENCY_NS_P99, "response time, p99"),
    (metric::WAIT_NS_MEAN, "mean response time"),
    (metric::UNAVAILABILITY_NS, "outage"),
];

/// Returns the card of the main rate.
pub(super) fn rate_card(material: &Material) -> Option<Card> {
    let of_scenario =
        |rows: &Rows| RATES.iter().map(|rate| views(rows, *rate)).find(|views| !views.is_empty());
    let views = material.scenarios().iter().filter_map(of_scenario).flatten().collect();
    card_from_views(ids::RATE_BY_SETTING, "Which value commits the most?", ABOUT, views)
}

/// Returns the card of the response times.
pub(super) fn response_card(material: &Material) -> Option<Card> {
    let scenarios = material.scenarios();
    let views = scenarios.iter().flat_map(|rows| TIMES.iter().flat_map(|time| views(rows, *time))).collect();
    card_from_views(ids::RESPONSE_BY_SETTING, "Which value answers soonest?", ABOUT, views)
}

/// Returns a view for each setting that varies, and for each part of the scenario that has the quantity.
fn views(rows: &Rows, (quantity, label): (&Key, &str)) -> Vec<View> {
    let mut views = Vec::new();
    for setting in varied_settings(rows) {
        for key in keys_of(rows, quantity) {
            let subject = match key.part() {
                Part::Whole => rows.title.clone(),
                Part::Cell { place, replicas, load } => {
                    let load = match load {
                        LoadKind::Closed { clients } => counted(*clients, "client"),
                        LoadKind::Open { rate_per_s } => in_unit(*rate_per_s, "1/s"),
                    };
                    format!("{}, {place}, {}, {load}", rows.title, counted(*replicas, "replica"))
                }
                part => format!("{}, {}", rows.title, part.in_words()),
            };
            let shown = format!("{label} by {setting}");
            views.push(view(
                &subject,
                &shown,
                chart(format!("{subject}: {shown}"), rows, setting, &key, label),
            ));
        }
    }
    views.retain(|view| !view.chart.is_empty());
    views
}

/// Returns the settings that differ between the rows of a protocol, the one with the most values first.
fn varied_settings<'a>(rows: &Rows<'a>) -> Vec<&'a str> {
    let differs = |row: &ScenarioResult, name: &str| {
        let mut alike = rows.all.iter().filter(|other| other.protocol == row.protocol);
        alike.any(|other| other.settings.get(name) != row.settings.get(name))
    };
    let of_row = |&row: &&'a ScenarioResult| {
        row.settings.keys().map(String::as_str).filter(move |name| differs(row, name))
    };
    let mut names = Vec::from_iter(rows.all.iter().flat_map(of_row).collect::<BTreeSet<_>>());
    names.sort_by_key(|name| std::cmp::Reverse(values_of(rows, name).len()));
    names
}

/// Returns a setting's values in ascending order, after `None` if a row has the default.
fn values_of(rows: &Rows, setting: &str) -> Vec<Option<f64>> {
    let mut values: Vec<_> = rows_with(rows, setting).map(|row| row.settings.get(setting).copied()).collect();
    values.sort_by(|a, b| a.unwrap_or(f64::MIN).total_cmp(&b.unwrap_or(f64::MIN)));
    values.dedup();
    values
}

/// Returns the rows of the protocols for which a setting was given.
fn rows_with<'a>(rows: &Rows<'a>, setting: &str) -> impl Iterator<Item = &'a ScenarioResult> {
    let having = rows.all.iter().filter(|row| row.settings.contains_key(setting));
    let protocols: BTreeSet<&String> = having.map(|row| &row.protocol).collect();
    rows.all.iter().copied().filter(move |row| protocols.contains(&row.protocol))
}

/// Returns the keys under which the rows have a quantity. The part with the highest rate comes first, because a
/// setting matters most there.
fn keys_of(rows: &Rows, quantity: &Key) -> Vec<Key> {
    let mut keys = vec![quantity.clone()];
    for Metric { key, .. } in rows.shown().flat_map(|row| &row.metrics) {
        let is_detail = matches!(key.part(), Part::Rung(_) | Part::Host(_) | Part::Loop { .. });
        if !is_detail && key.at(Part::Whole) == *quantity && !keys.contains(key) {
            keys.push(key.clone());
        }
    }
    let rate = |key: &Key| {
        let rate = metric::THROUGHPUT_PER_S.at(key.part().clone());
        rows.shown().filter_map(|row| row.metric(&rate)).map(|metric| metric.value).fold(0.0, f64::max)
    };
    keys.sort_by(|a, b| rate(b).total_cmp(&rate(a)));
    keys
}

fn chart(title: String, rows: &Rows, setting: &str, key: &Key, label: &str) -> ChartData {
    let values = values_of(rows, setting);
    let shown: Vec<&ScenarioResult> = rows_with(rows, setting).filter(|row| shows_numbers(row)).collect();
    let without_setting = |row: &&ScenarioResult| {
        let mut rest = ScenarioResult { variant: Vec::new(), ..(*row).clone() };
        rest.settings.remove(setting);
        rest
    };
    let rests: Vec<ScenarioResult> = shown.iter().map(without_setting).collect();
    let names = RowNames::among(&rests);
    let mut series: Vec<ChartSeries> = Vec::new();
    for (row, rest) in shown.iter().zip(&rests) {
        let place = values.iter().position(|value| value.as_ref() == row.settings.get(setting));
        let Some(point) = place.and_then(|place| point(row, key, place)) else { continue };
        let name = names.of(rest);
        match series.iter_mut().find(|one| one.name == name) {
            Some(known) => known.points.push(point),
            None => {
                let protocol = Some(row.protocol.clone());
                series.push(ChartSeries { name, protocol, style: Style::Line, points: vec![point] });
            }
        }
    }
    series.iter_mut().for_each(|one| one.points.sort_by(|a, b| a.x.total_cmp(&b.x)));
    let names = values.iter().map(|value| value.map_or("default".into(), |value| value.to_string()));
    let y = Axis::of(label, key.quantity().unit, Scale::Linear);
    ChartData::lines(title, Axis::named(setting, names.collect()), y, series)
}

/// Gives each series its own look if a protocol has several, which would otherwise all look like that protocol.
pub(super) fn tell_variants_apart(chart: &mut ChartData) {
    let measured = chart.series.iter().filter(|one| one.style != Style::Model);
    let protocols: Vec<&String> = measured.filter_map(|one| one.protocol.as_ref()).collect();
    if protocols.len() > BTreeSet::from_iter(&protocols).len() {
        chart.series.iter_mut().for_each(|one| one.protocol = None);
    }
}

fn point(row: &ScenarioResult, key: &Key, place: usize) -> Option<ChartPoint> {
    let number: Number = match key == metric::MAXIMUM_PER_S && is_rising(row) {
        true => row.reached_rate()?,
        false => row.number(key).filter(|number| number.kind != NumberKind::Absent)?,
    };
    let (lower, upper) = number.interval().unzip();
    let disturbed = number.is_disturbed.then(|| "disturbed".to_string());
    let caveat = (!number.kind.is_value()).then(|| number.value_text()).or(disturbed);
    Some(ChartPoint {
        lower,
        upper,
        hollow: caveat.is_some(),
        note: caveat.unwrap_or_default(),
        ..ChartPoint::at(place as f64, number.metric.value)
    })
}
