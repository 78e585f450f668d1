//! Charts of a long life: each protocol's longest pause and its settled memory.

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{NumberKind, ScenarioResult};
use consensus_bench_data::scenario::Work;

use super::chart::{Axis, Card, ChartData, ChartForm, ChartPoint, ChartSeries, Scale, Style};
use super::{card_from_views, ids, view};
use crate::material::{Material, Rows};

const ABOUT: &str =
    "One cluster commits for long enough to compact its logs several times. Further left is better.";

/// The panels, each with its metric and its label.
const PANELS: [(&Key, &str); 2] = [
    (metric::LONGEST_PAUSE_NS, "longest pause"),
    (metric::SETTLED_HEAP_BYTES, "settled memory of all replicas"),
];

/// Returns the card for all scenarios with a long life.
pub(super) fn card(material: &Material) -> Option<Card> {
    let mut scenarios = material.scenarios();
    scenarios.retain(|rows| rows.shown().any(|row| matches!(row.scenario.work, Work::LongLife(_))));
    let panels = |rows: &Rows| {
        PANELS.map(|(key, label)| view(&rows.title, "pause and memory", chart(rows, key, label)))
    };
    let views = scenarios.iter().flat_map(panels).collect();
    card_from_views(ids::LIFE, "How long does it pause, and how much memory does it keep?", ABOUT, views)
}

fn chart(rows: &Rows, key: &Key, label: &str) -> ChartData {
    let series = |(line, row): (usize, &ScenarioResult)| {
        let number = row.number(key).filter(|number| number.kind != NumberKind::Absent);
        ChartSeries {
            name: rows.name_of(row),
            protocol: Some(row.protocol.clone()),
            style: Style::Marks,
            points: Vec::from_iter(
                number.map(|number| ChartPoint::of_number(number.metric.value, line as f64, &number)),
            ),
        }
    };
    ChartData::new(
        format!("{}: {label}", rows.title),
        ChartForm::Dots,
        Axis::of(label, key.quantity().unit, Scale::Log),
        Axis::named("protocol", rows.shown().map(|row| rows.name_of(row)).collect()),
        rows.shown().enumerate().map(series).collect(),
    )
}
