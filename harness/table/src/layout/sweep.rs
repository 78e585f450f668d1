//! The columns of a sweep of closed loops over cluster sizes and client counts.

use std::collections::BTreeSet;

use consensus_bench_data::metric::{self, Key, Part};
use consensus_bench_data::results::ScenarioResult;
use consensus_bench_data::scenario::Sweep;

use super::{Headline, Layout, describe_closed_loop};
use crate::column::Column;
use crate::quantity::counted;
use crate::scalability::scalability_table;

pub(super) fn layout(first: &ScenarioResult, sweep: &Sweep, shown: &[&ScenarioResult]) -> Layout {
    let cells = shown.iter().flat_map(|row| &row.scalability).flat_map(|found| &found.cells);
    let sizes: BTreeSet<_> = cells.map(|cell| cell.replicas).collect();
    let replicas = sizes.first().copied().unwrap_or(first.scenario.replicas);
    let has_size =
        |row: &&ScenarioResult| row.scalability.iter().all(|found| found.best_of(replicas).is_some());
    let size =
        if shown.iter().all(has_size) { counted(replicas, "replica") } else { "smallest cluster".into() };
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
            metric: metric::BEST_PER_S.at(Part::Size(replicas)),
            head: format!("most commits per second, {size}"),
        },
        headline_key: Some(Box::new(smallest_cluster_key)),
        conditions: describe_closed_loop(first),
        details: vec![|rows| scalability_table(rows)],
        ..Layout::default()
    }
}

/// Returns the key of the highest throughput of a row's smallest cluster.
fn smallest_cluster_key(row: &ScenarioResult) -> Option<Key> {
    let sweep = row.scalability.as_ref()?;
    let replicas = sweep.cells.iter().map(|cell| cell.replicas).min()?;
    // A stored row may have only the metrics of single loops.
    let of_loop =
        metric::THROUGHPUT_PER_S.at(Part::Loop { replicas, clients: sweep.best_of(replicas)?.clients });
    [metric::BEST_PER_S.at(Part::Size(replicas)), of_loop].into_iter().find(|key| row.metric(key).is_some())
}

/// Returns the column with the highest throughput of clusters of exactly this size.
fn size_throughput_column(replicas: usize) -> Column {
    Column::number(counted(replicas, "replica"), move |row| {
        let clients = row.scalability.as_ref()?.best_of(replicas)?.clients;
        row.number(metric::THROUGHPUT_PER_S.at(Part::Loop { replicas, clients }))
    })
}
