//! Charts of many groups in one process: the response time of the busy group, and the costs of an idle one.

use consensus_bench_data::metric::{self, Key, Part};
use consensus_bench_data::results::groups_in;
use consensus_bench_data::results::{NumberKind, ScenarioResult};

use super::chart::{Axis, Card, ChartData, ChartPoint, ChartSeries, Scale, Style};
use super::{card_from_views, ids, view};
use crate::material::{Material, Rows};

const ABOUT: &str = "One group has load, and the others only keep their leaders. A level line means that more groups do \
                     no harm. A line ends where the machine is too small for more groups.";

/// The panels, each with its metric and its label.
const PANELS: [(&Key, &str); 4] = [
    (metric::BUSY_RESPONSE_NS_P50, "p50 of the busy group"),
    (metric::BUSY_RESPONSE_NS_P99, "p99 of the busy group"),
    (metric::IDLE_CPU_NS_PER_GROUP_AND_S, "CPU time per second of an idle group"),
    (metric::HEAP_BYTES_PER_GROUP, "heap of an idle group"),
];

/// Returns the card for all scenarios with many groups.
pub(super) fn card(material: &Material) -> Option<Card> {
    let panels =
        |rows: &Rows| PANELS.map(|(key, label)| view(&rows.title, "by groups", chart(rows, key, label)));
    let views = material.scenarios().iter().flat_map(panels).collect();
    card_from_views(ids::GROUPS, "What do more groups cost?", ABOUT, views)
}

fn chart(rows: &Rows, key: &Key, label: &str) -> ChartData {
    let point = |row: &ScenarioResult, count: u64| {
        // The costs of a number of groups that did not run are estimates.
        row.metric(metric::BUSY_RESPONSE_NS_P50.at(Part::Groups(count)))?;
        let number =
            row.number(key.at(Part::Groups(count))).filter(|number| number.kind != NumberKind::Absent)?;
        Some(ChartPoint::of_number(count as f64, number.metric.value, &number))
    };
    let series = rows.shown().map(|row| ChartSeries {
        name: rows.name_of(row),
        protocol: Some(row.protocol.clone()),
        style: Style::Line,
        points: groups_in(row).into_iter().filter_map(|count| point(row, count)).collect(),
    });
    ChartData::lines(
        format!("{}: {label}", rows.title),
        Axis::of("groups in the process", "", Scale::Log),
        Axis::of(label, key.quantity().unit, Scale::Log),
        series.collect(),
    )
}
