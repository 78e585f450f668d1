//! Charts of the messages and bytes per commit by cluster size, with the floor that no protocol of the same kind can go
//! below.

use std::collections::BTreeSet;

use consensus_bench_data::metric::{self, Key, TimeBase, Variant};
use consensus_bench_data::results::{ExactCell, ScenarioResult};
use consensus_bench_table::read_notes;

use super::chart::{Axis, Card, ChartData, ChartPoint, ChartSeries, Scale, Style};
use super::{card_from_views, ids, view};
use crate::material::{Material, Rows};

const ABOUT: &str = "These counts come from virtual time, so they are the same on every machine. Dashed lines without \
                     marks show the floor: the theoretical minimum for that kind of protocol.";

/// Returns the metrics that are drawn with their labels: the main costs of a commit, and the time that clients wait for it.
fn costs() -> impl Iterator<Item = (&'static Key, String)> {
    let main = metric::costs_in(TimeBase::Virtual).filter(|key| !key.quantity().is_detail);
    let labelled = main.map(|key| (key, key.quantity().head.replace('/', " per ")));
    labelled.chain([(metric::CLIENT_LATENCY_NS_P50, "median latency of clients".into())])
}

/// Returns the card for all scenarios with exact counts.
pub(super) fn card(material: &Material) -> Option<Card> {
    let mut views = Vec::new();
    for rows in material.scenarios() {
        for (topology, clients) in combinations(&rows) {
            for (metric, label) in costs() {
                let chart = chart(&rows, &topology, clients, metric, &label);
                // A cost that is zero everywhere gets no chart.
                if chart.series.iter().flat_map(|series| &series.points).any(|point| point.y > 0.0) {
                    views.push(view(format!("{}: {topology}, clients {clients}", rows.title), &label, chart));
                }
            }
        }
    }
    card_from_views(ids::COST, "What does a commit cost?", ABOUT, views)
}

/// Returns the cells of a row in which clients wait for their answers.
pub(super) fn closed_loop_cells<'a>(
    row: &'a ScenarioResult,
) -> impl Iterator<Item = &'a ExactCell> + use<'a> {
    let cells = row.exact.iter().flat_map(|exact| &exact.cells);
    cells.filter(|cell| cell.offered_per_s.is_none())
}

/// Returns the combinations of topology and client count that were counted with more than one cluster size.
/// Combinations with a single size appear only in the tables.
fn combinations(rows: &Rows) -> Vec<(String, usize)> {
    let mut all: Vec<(String, usize)> = Vec::new();
    for cell in rows.shown().flat_map(closed_loop_cells) {
        let key = (cell.topology.clone(), cell.clients);
        if !all.contains(&key) {
            all.push(key);
        }
    }
    let sizes = |(topology, clients): &(String, usize)| {
        let here = rows
            .shown()
            .flat_map(closed_loop_cells)
            .filter(|cell| cell.topology == *topology && cell.clients == *clients);
        here.map(|cell| cell.replicas).collect::<BTreeSet<_>>().len()
    };
    all.retain(|key| sizes(key) > 1);
    all
}

fn chart(rows: &Rows, topology: &str, clients: usize, metric: &Key, label: &str) -> ChartData {
    let unit = metric.quantity().unit;
    let mut series = Vec::new();
    let mut floors: Vec<ChartSeries> = Vec::new();
    for result in rows.shown() {
        let here: Vec<&ExactCell> = closed_loop_cells(result)
            .filter(|cell| cell.topology == topology && cell.clients == clients)
            .collect();
        let value = |cell: &ExactCell, key: &Key| cell.metric(key).map(|metric| metric.value);
        let point = |cell: &&ExactCell| Some(ChartPoint::at(cell.replicas as f64, value(cell, metric)?));
        series.push(ChartSeries {
            name: rows.name_of(result),
            protocol: Some(result.protocol.clone()),
            style: Style::Line,
            points: here.iter().filter_map(point).collect(),
        });
        let floor = |cell: &&ExactCell| {
            let over = value(cell, &metric.with(Variant::OverFloor)).filter(|&over| over > 0.0)?;
            Some(ChartPoint::at(cell.replicas as f64, value(cell, metric)? / over))
        };
        let points: Vec<ChartPoint> = here.iter().filter_map(floor).collect();
        if !points.is_empty() {
            let name = format!("floor of {}", rows.name_of(result));
            floors.push(ChartSeries {
                name,
                protocol: Some(result.protocol.clone()),
                style: Style::Model,
                points,
            });
        }
    }
    series.append(&mut floors);
    let mut chart = ChartData::lines(
        format!("{}: {label} by number of replicas, {topology}, clients {clients}", rows.title),
        Axis::of("replicas", "", Scale::Log),
        Axis::of(label, unit, Scale::Log),
        series,
    );
    chart.notes.extend(read_notes(&rows.shown().collect::<Vec<_>>()));
    chart
}
