//! Finds the metrics in which the rows of an answer differ most, among those that have no column. Fixed columns alone
//! could show equal rows for protocols that behave very differently.

use std::collections::{BTreeMap, BTreeSet};

use consensus_bench_data::metric::{self, Form, Key, Kind, Part, Variant};
use consensus_bench_data::results::{Better, Class, NO_OP, Number, ScenarioResult};
use consensus_bench_data::scenario::StorageConfig;
use consensus_bench_load::load_kind::LoadKind;

use super::NamedRows;
use super::grid::Grid;
use crate::quantity::{counted, in_unit};

/// The number of metrics that are named.
const MAX_NAMED: usize = 3;
/// The factors from which two exact and two measured values differ. Measured ones vary between runs beyond their intervals.
const MIN_EXACT_FACTOR: f64 = 1.1;
const MIN_MEASURED_FACTOR: f64 = 1.5;
/// The factor that stands for a difference from zero. Work that one row lacks would otherwise hide all else.
const FACTOR_FROM_ZERO: f64 = 2.0;

type Value<'a> = (&'a ScenarioResult, Number);

/// Returns a sentence on the largest differences, or `None` if there are none.
pub(super) fn largest(named: &NamedRows, grids: &[Grid]) -> Option<String> {
    let rows: Vec<_> = named.shown.iter().copied().filter(|row| row.protocol != NO_OP).collect();
    if rows.len() < 2 {
        return None;
    }
    let shown: BTreeSet<_> = grids.iter().flat_map(Grid::cells).filter_map(|cell| cell.quantity).collect();
    let mut values = BTreeMap::<Key, Vec<Value>>::new();
    for row in rows {
        for (key, number) in comparable_numbers(row, &shown) {
            values.entry(key).or_default().push((row, number));
        }
    }
    let has_parts =
        values.keys().any(|key| values.keys().next().is_some_and(|first| first.part() != key.part()));
    let mut found: Vec<_> =
        values.iter().filter_map(|(key, values)| Some((key, extremes(values)?))).collect();
    found.sort_by(|(_, a), (_, b)| b.0.total_cmp(&a.0));
    let mut topics = BTreeSet::new();
    found.retain(|(key, _)| topics.insert(topic(key)));
    let mut texts = Vec::new();
    for (key, (_, ends)) in found.into_iter().take(MAX_NAMED) {
        let [low, high] =
            ends.map(|(row, number)| format!("{} for {}", number.value_text(), named.name(row)));
        let part = describe_part(key.part());
        let part = if has_parts && !part.is_empty() { format!(" ({part})") } else { String::new() };
        texts.push(format!("{}{part} is {low} and {high}", key.at(Part::Whole)));
    }
    (!texts.is_empty()).then(|| format!("The largest differences without a column: {}.", texts.join("; ")))
}

fn describe_part(part: &Part) -> String {
    let Part::Cell { place, replicas, load } = part else { return part.in_words() };
    let load = match *load {
        LoadKind::Closed { clients } => counted(clients, "client"),
        LoadKind::Open { rate_per_s } => in_unit(rate_per_s, "1/s"),
    };
    format!("{place}, {}, {load}", counted(*replicas, "replica"))
}

/// Returns a row's undisturbed numbers that have a better direction and no column. The times of stages are parts of
/// the response time, which has one.
fn comparable_numbers(row: &ScenarioResult, shown: &BTreeSet<&str>) -> BTreeMap<Key, Number> {
    let classify = row.classifier();
    let mut numbers = BTreeMap::new();
    for metric in row.sound_metrics() {
        let key = &metric.key;
        let quantity = key.quantity();
        let is_headline = match key.variant() {
            Variant::OutsideStalls => true,
            variant => variant == Variant::Plain && !numbers.contains_key(key),
        };
        let is_without_disk =
            key.is(metric::SYNCS_PER_COMMIT) && row.scenario.storage == StorageConfig::Memory;
        if is_headline
            && quantity.better != Better::Neither
            && !matches!(quantity.kind, Kind::Service | Kind::Stage)
            && !quantity.is_shown_otherwise
            && !shown.contains(quantity.name)
            && !is_without_disk
        {
            let number = classify(metric);
            if !number.is_disturbed {
                numbers.insert(key.shown(), number);
            }
        }
    }
    numbers
}

/// Returns the lowest and the highest value with the factor that is certain to lie between them, if that is large enough.
fn extremes<'a>(values: &'a [Value<'a>]) -> Option<(f64, [&'a Value<'a>; 2])> {
    let low = values.iter().min_by(|a, b| a.1.ends().1.total_cmp(&b.1.ends().1))?;
    let high = values.iter().max_by(|a, b| a.1.ends().0.total_cmp(&b.1.ends().0))?;
    let below = low.1.ends().1;
    let above = high.1.ends().0;
    let factor = if below > 0.0 { above / below } else { FACTOR_FROM_ZERO };
    let is_exact = [low, high].iter().all(|(_, number)| number.metric.class == Class::Exact);
    let least = if is_exact { MIN_EXACT_FACTOR } else { MIN_MEASURED_FACTOR };
    (above > below.max(0.0) && factor >= least).then_some((factor, [low, high]))
}

/// Returns what a metric is about. Metrics of one topic move together, so only one of them is named.
fn topic(key: &Key) -> &'static str {
    match key.quantity().kind {
        Kind::Response => "response",
        Kind::Recovery => "recovery",
        _ if matches!(key.quantity().form, Form::Percentile(_)) => "response",
        _ => key.quantity().name,
    }
}
