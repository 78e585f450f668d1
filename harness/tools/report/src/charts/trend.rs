//! Charts of metrics over earlier runs, with their change points.

use std::collections::BTreeMap;

use consensus_bench_data::results::ScenarioResult;
use consensus_bench_history::{Direction, Trend, drifts, entry_key, timestamp};
use consensus_bench_table::quantity;

use super::chart::{Axis, Card, ChartData, ChartPoint, ChartSeries, Scale, Style};
use super::{card_from_views, ids, view};
use crate::material::{Material, TRENDS_OF};

const ABOUT: &str = "Earlier runs on this machine with the same scenario and settings, oldest first. A hollow mark is \
                     a statistically significant step to a new level, or the end of a drift.";

/// Returns the card for all metrics with a history.
pub(super) fn card(material: &Material) -> Option<Card> {
    let mut views = Vec::new();
    for rows in material.scenarios() {
        let by_key: BTreeMap<String, &ScenarioResult> =
            rows.all.iter().map(|&row| (entry_key(row), row)).collect();
        for metric in TRENDS_OF {
            let of_metric = material.trends.iter().filter(|trend| trend.series.metric == metric);
            let trends: Vec<(&Trend, &ScenarioResult)> =
                of_metric.filter_map(|trend| Some((trend, *by_key.get(&trend.series.key)?))).collect();
            let Some((first, _)) = trends.first() else { continue };
            let chart = ChartData::lines(
                format!("{}: {metric} over earlier runs", rows.title),
                Axis::of("runs, oldest first", "", Scale::Linear),
                Axis::of(metric, &first.series.unit, Scale::Linear),
                trends.iter().map(|(trend, row)| series(trend, rows.name_of(row), row)).collect(),
            );
            views.push(view(&rows.title, metric, chart));
        }
    }
    card_from_views(ids::TREND, "Has it become better or worse?", ABOUT, views)
}

fn series(trend: &Trend, name: String, row: &ScenarioResult) -> ChartSeries {
    let drifts = drifts(trend);
    let points = trend.series.observations.iter().enumerate().map(|(index, one)| {
        let mut note = timestamp(one.recorded_unix_ms);
        if let Some(commit) = &one.commit {
            note += &format!(", commit {}", commit.chars().take(10).collect::<String>());
        }
        let drift = drifts.iter().find(|drift| drift.to == index);
        let change = match drift {
            Some(drift) => Some((
                drift.direction,
                drift.relative,
                format!("in a drift over {} runs", drift.to - drift.from),
            )),
            None => (trend.changes.iter().enumerate())
                .find(|(number, step)| {
                    step.index == index && !drifts.iter().any(|drift| drift.changes.contains(number))
                })
                .map(|(_, step)| {
                    (step.direction, step.relative, format!("from here on, p = {}", quantity::count(step.p)))
                }),
        };
        if let Some((direction, relative, how)) = &change {
            let what = match direction {
                Direction::Better => "better",
                Direction::Worse => "worse",
                Direction::Neither => "changed",
            };
            let by = relative.map(|by| format!(" by {}", quantity::change(by))).unwrap_or_default();
            note += &format!(": {what}{by} {how}");
        }
        ChartPoint { note, hollow: change.is_some(), ..ChartPoint::at(index as f64 + 1.0, one.value) }
    });
    ChartSeries { name, protocol: Some(row.protocol.clone()), style: Style::Line, points: points.collect() }
}
