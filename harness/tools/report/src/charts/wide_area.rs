//! Charts of the response time on each topology, in virtual time.

use std::collections::BTreeSet;

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{ExactCell, ScenarioResult};
use consensus_bench_table::distinct;
use consensus_bench_table::quantity::counted;

use super::chart::{Axis, Card, ChartData, ChartForm, ChartPoint, ChartSeries, Scale, Style};
use super::cost::closed_loop_cells;
use super::{View, card_from_views, ids, view};
use crate::material::{Material, Rows};

const ABOUT: &str = "These times are simulated, so they follow from the delays of the links and the rounds of messages \
                     that a protocol needs. Further left is better.";

/// The metrics that are drawn, with their labels.
const METRICS: [(&Key, &str); 2] = [
    (metric::CLIENT_LATENCY_NS_P50, "median latency of clients"),
    (metric::RECOVERY_NS, "time from a crash to the next commit"),
];

/// A row's cells with one cluster size and one number of clients.
type Cells<'a> = (&'a ScenarioResult, Vec<&'a ExactCell>);

/// Returns the card for all scenarios with several topologies.
pub(super) fn card(material: &Material) -> Option<Card> {
    let mut views = Vec::new();
    for rows in material.scenarios() {
        let client_counts: BTreeSet<_> =
            rows.shown().flat_map(closed_loop_cells).map(|cell| cell.clients).collect();
        for nth in 0..rows.shown().map(|row| sizes(row).len()).max().unwrap_or(0) {
            for &clients in &client_counts {
                let cells: Vec<_> = rows.shown().filter_map(|row| cells_of(row, nth, clients)).collect();
                views.extend(
                    METRICS.into_iter().filter_map(|(key, label)| view_of(&rows, &cells, key, label)),
                );
            }
        }
    }
    card_from_views(ids::WIDE_AREA, "How long does a request take on each network?", ABOUT, views)
}

fn sizes(row: &ScenarioResult) -> BTreeSet<usize> {
    closed_loop_cells(row).map(|cell| cell.replicas).collect()
}

/// Returns the cells of a row's `nth` cluster size. Not every protocol can have the sizes that its scenario names.
fn cells_of(row: &ScenarioResult, nth: usize, clients: usize) -> Option<Cells<'_>> {
    let replicas = sizes(row).into_iter().nth(nth)?;
    Some((
        row,
        closed_loop_cells(row).filter(|cell| (cell.replicas, cell.clients) == (replicas, clients)).collect(),
    ))
}

fn view_of(rows: &Rows, all: &[Cells], key: &Key, label: &str) -> Option<View> {
    let cells = || all.iter().flat_map(|(_, cells)| cells);
    let topologies = distinct(cells().map(|cell| cell.topology.as_str()));
    let first = cells().next().filter(|_| topologies.len() > 1)?;
    let point = |cell: &&ExactCell| {
        let line = topologies.iter().position(|name| *name == cell.topology)?;
        let number = cell.number(key)?;
        Some(ChartPoint::of_number(number.metric.value, line as f64, &number))
    };
    let series = all.iter().map(|(row, cells)| {
        let other_size = cells.first().filter(|cell| cell.replicas != first.replicas);
        let size = other_size.map(|cell| format!(" ({})", counted(cell.replicas, "replica")));
        ChartSeries {
            name: rows.name_of(row) + &size.unwrap_or_default(),
            protocol: Some(row.protocol.clone()),
            style: Style::Marks,
            points: cells.iter().filter_map(point).collect(),
        }
    });
    let subject = format!(
        "{}, {}, {}",
        rows.title,
        counted(first.replicas, "replica"),
        counted(first.clients, "client")
    );
    let chart = ChartData::new(
        format!("{subject}: {label}, by topology"),
        ChartForm::Dots,
        Axis::of(label, "ns", Scale::Log),
        Axis::named("topology", topologies.iter().map(|name| name.to_string()).collect()),
        series.collect(),
    );
    Some(view(subject, label, chart))
}
