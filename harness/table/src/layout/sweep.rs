//! The columns of a sweep of closed loops over cluster sizes and client counts.

use std::collections::BTreeSet;

use consensus_bench_data::metric::{self, Part};
use consensus_bench_data::row::Row;
use consensus_bench_data::scenario::Sweep;

use super::{Headline, Layout, describe_closed_loop};
use crate::column::Column;
use crate::quantity::counted;
use crate::scalability::scalability_table;

pub(super) fn layout(first: &Row, sweep: &Sweep, shown: &[&Row]) -> Layout {
    let cells = shown.iter().flat_map(|row| &row.scalability).flat_map(|found| &found.cells);
    let sizes = BTreeSet::from_iter(cells.map(|cell| cell.replicas));
    let replicas = sweep.replicas.first().copied().unwrap_or(first.plan.replicas);
    let clients = sweep.clients.iter().copied().max().unwrap_or(1);
    let most = counted(clients, "client");
    let note = "On shared cores, total work limits the rate. With a core each, the busiest replica does, so the \
        ranking may differ";
    Layout {
        notes: Vec::from_iter((sizes.len() > 1 && shown.len() > 1).then(|| note.into())),
        about: format!(
            "the most commits per second of young clusters, in short closed loops of up to {most}"
        ),
        short: sizes.into_iter().map(size_throughput_column).collect(),
        headline: Headline {
            metric: metric::THROUGHPUT_PER_S.at(Part::Loop { replicas, clients }),
            head: format!("commits/s, {replicas} replicas, {clients} clients"),
        },
        conditions: describe_closed_loop(first),
        details: vec![|rows| scalability_table(rows)],
        ..Layout::default()
    }
}

/// Returns the column with the highest throughput of clusters of exactly this size.
fn size_throughput_column(replicas: usize) -> Column {
    Column::number(counted(replicas, "replica"), move |row| {
        let clients = row.scalability.as_ref()?.best_of(replicas)?.clients;
        row.number(&metric::THROUGHPUT_PER_S.at(Part::Loop { replicas, clients }))
    })
}
