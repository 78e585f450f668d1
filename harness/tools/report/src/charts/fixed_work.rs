//! Charts of the throughput in fixed work, with both numbers of requests in flight.

use consensus_bench_data::metric;
use consensus_bench_data::results::ScenarioResult;
use consensus_bench_data::scenario::Work;
use consensus_bench_data::summary::fewer_clients;
use consensus_bench_table::read_notes;

use super::chart::{Axis, Card, ChartData, ChartForm, ChartPoint, ChartSeries, Scale, Style};
use super::{View, card_from_views, ids, view};
use crate::material::{Material, Rows};

const ABOUT: &str = "A mark is a fixed number of commands divided by their time. Its line reaches from the slowest round to \
                     the fastest. Protocols are ranked only if both numbers of requests in flight give the same order.";

/// Returns the card for all scenarios of fixed work.
pub(super) fn card(material: &Material) -> Option<Card> {
    let views = material.scenarios().iter().filter_map(view_of).collect();
    card_from_views(ids::FIXED_WORK, "How many commands does it commit per second?", ABOUT, views)
}

fn view_of(rows: &Rows) -> Option<View> {
    let clients = rows.shown().find(|row| matches!(row.scenario.work, Work::FixedWork(_)))?.scenario.clients;
    let series = |row: &ScenarioResult| {
        let rates = [metric::THROUGHPUT_PER_S, metric::FEWER_CLIENTS_PER_S].into_iter().enumerate();
        let points = rates.filter_map(|(line, key)| {
            let rate = row.metric(key)?;
            Some(ChartPoint {
                lower: rate.lower,
                upper: rate.upper,
                ..ChartPoint::at(rate.value, line as f64)
            })
        });
        let protocol = Some(row.protocol.clone());
        ChartSeries { name: rows.name_of(row), protocol, style: Style::Marks, points: points.collect() }
    };
    let loads = [clients, fewer_clients(clients)].map(|clients| format!("{clients} in flight"));
    let mut chart = ChartData::new(
        format!("{}: commits per second", rows.title),
        ChartForm::Dots,
        Axis::of("commits per second", "1/s", Scale::Log),
        Axis::named("requests", loads.into()),
        rows.shown().map(series).collect(),
    );
    chart.notes.extend(read_notes(&rows.shown().collect::<Vec<_>>()));
    Some(view(&rows.title, "commits per second", chart))
}
