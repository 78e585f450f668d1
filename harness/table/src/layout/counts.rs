//! The columns of counts and latencies in virtual time.

use std::collections::BTreeSet;

use consensus_bench_data::escape::printable;
use consensus_bench_data::metric::{self, Key, part_of};
use consensus_bench_data::results::{ExactCell, ScenarioResult};
use consensus_bench_data::scenario::ExactPlan;
use consensus_bench_data::topology;

use super::{Headline, KeyFn, Layout, describe_closed_loop, description_or};
use crate::column::Column;
use crate::dissemination::dissemination_table;
use crate::exact::exact_table;
use crate::quantity;
use crate::virtual_load::virtual_load_table;

/// The maximum number of topologies that get a column.
const MAX_TOPOLOGY_COLUMNS: usize = 5;
/// The latency that excludes the client's round trip. That trip would not be comparable: a client is next to a leader,
/// but far from most replicas if it asks them in turn.
const LATENCY: &Key = metric::LEADER_LATENCY_NS_P50;
/// The latency of writes alone. The median of a mix jumps between that of reads and that of writes when the mix shifts
/// by a few requests.
const WRITE_LATENCY: &Key = metric::WRITE_LATENCY_NS_P50;

pub(super) fn layout(first: &ScenarioResult, plan: &ExactPlan, shown: &[&ScenarioResult]) -> Layout {
    let has_places = plan.topologies.len() > 1;
    let load = describe_first_load(plan);
    let is_deployed = first.scenario.deployment.is_some();
    let (about, short) = if is_deployed && !has_places {
        let sizes: BTreeSet<_> = shown.iter().flat_map(|row| cells(row)).map(|cell| cell.replicas).collect();
        (
            description_or(first, "the most commits per second, by cluster size"),
            sizes.into_iter().map(size_throughput_column).collect(),
        )
    } else if has_places {
        let about = format!(
            "median time from accepting a command to its commit, with {load} (and the number of replicas)"
        );
        (
            about,
            plan.topologies.iter().take(MAX_TOPOLOGY_COLUMNS).map(|place| latency_column(place)).collect(),
        )
    } else if plan.costs.is_none() {
        let sizes =
            Column::text("replicas", |row| format_size_range(row, |cell| Some(cell.replicas.to_string())));
        let costs = [metric::MESSAGES_PER_COMMIT, metric::BYTES_PER_COMMIT, metric::ALLOCATIONS_PER_COMMIT]
            .map(cost_range_column);
        let flushes = Some(cost_range_column(metric::FLUSHES_IN_SEQUENCE))
            .filter(|column| shown.iter().any(|row| column.of(row).is_some()));
        (
            format!("what a commit costs with {load}, counted"),
            [sizes].into_iter().chain(costs).chain(flushes).collect(),
        )
    } else {
        (description_or(first, "load in virtual time"), vec![max_throughput_column()])
    };
    let details: Vec<fn(&[&ScenarioResult]) -> String> = match plan.costs.is_none() {
        true if is_deployed => vec![virtual_load_table, exact_table, dissemination_table],
        true => vec![exact_table, dissemination_table],
        false => vec![virtual_load_table],
    };
    let (label, headline_key) = headline_key(plan, is_deployed);
    let headline = headline(shown, &label, &headline_key).unwrap_or_default();
    let reading =
        shown.iter().filter(|row| cells(row).iter().any(|cell| cell.metric(WRITE_LATENCY).is_some()));
    let reading = reading.map(|row| row.protocol.as_str()).collect::<Vec<_>>().join(", ");
    let note = match has_places {
        true => "these times cover only writes",
        false if is_deployed => "keys that were not written yet have no value in messages between replicas",
        false => "reads of keys that were not written yet carry no value, so longer runs send more bytes",
    };
    let notes =
        Vec::from_iter((!reading.is_empty() && plan.costs.is_none()).then(|| format!("{reading}: {note}")));
    Layout {
        about,
        short,
        notes,
        headline,
        headline_key: Some(headline_key),
        conditions: describe_closed_loop(first),
        details,
        ..Layout::default()
    }
}

/// Returns the description of the headline, and a function that finds it among a row's numbers in the short table.
fn headline_key(plan: &ExactPlan, is_deployed: bool) -> (String, Box<KeyFn>) {
    let listed = |row: &ScenarioResult, key: &Key, cell: &ExactCell| key.at(part_of(row, cell));
    let place = plan.topologies.first().cloned().unwrap_or_default();
    if plan.topologies.len() > 1 {
        // Prefer the widest topology except the planet, for which some clusters are too small.
        let place = plan
            .topologies
            .iter()
            .take(MAX_TOPOLOGY_COLUMNS)
            .find(|name| *name == "wan5")
            .unwrap_or(&place)
            .clone();
        let label = format!("median time to commit, {}", printable(&place));
        return (
            label,
            Box::new(move |row| latency_cell(row, &place).map(|(key, cell)| listed(row, key, cell))),
        );
    }
    if is_deployed || !plan.costs.is_none() {
        let key = move |row: &ScenarioResult| {
            // A deployment's table has a column for each size.
            let smallest = cells(row).iter().map(|cell| cell.replicas).min()?;
            let cell = fastest(cells(row).iter().filter(|cell| !is_deployed || cell.replicas == smallest))?;
            Some(listed(row, metric::THROUGHPUT_PER_S, cell))
        };
        return ("most commits per second".into(), Box::new(key));
    }
    let key = move |row: &ScenarioResult| Some(listed(row, metric::MESSAGES_PER_COMMIT, cells(row).first()?));
    (format!("messages/commit, {}", printable(&place)), Box::new(key))
}

/// Returns the headline of the first row that has one, with that row's cluster size in the heading.
fn headline(shown: &[&ScenarioResult], label: &str, key_of: &KeyFn) -> Option<Headline> {
    let metric = shown.iter().find_map(|row| key_of(row))?;
    let head = format!("{label}, {}", quantity::counted(metric.part().replicas()?, "replica"));
    Some(Headline { metric, head })
}

fn cells(row: &ScenarioResult) -> &[ExactCell] {
    row.exact.as_ref().map_or(&[], |exact| &exact.cells)
}

/// Returns the cells with the first client count, from the smallest cluster to the largest.
fn first_load_cells(row: &ScenarioResult) -> impl DoubleEndedIterator<Item = &ExactCell> + Clone {
    let all = cells(row);
    all.iter().filter(move |cell| cell.clients == all[0].clients)
}

/// Describes the plan's first load.
fn describe_first_load(plan: &ExactPlan) -> String {
    match (plan.clients.first(), plan.rates_per_s.first()) {
        (None, Some(&rate)) => quantity::in_unit(rate, "1/s"),
        (clients, _) => quantity::counted(clients.copied().unwrap_or(0), "client"),
    }
}

/// Returns the cell that stands for a topology, with the key of its latency. It is the smallest cluster that has a
/// replica in every region, or else the largest cluster.
fn latency_cell<'a>(row: &'a ScenarioResult, topology: &str) -> Option<(&'static Key, &'a ExactCell)> {
    let regions = topology::built_in(topology).map_or(1, |known| known.regions.len());
    let mut here = first_load_cells(row).filter(|cell| cell.topology == topology);
    let cell = here.clone().find(|cell| cell.replicas >= regions).or_else(|| here.next_back())?;
    Some((if cell.metric(WRITE_LATENCY).is_some() { WRITE_LATENCY } else { LATENCY }, cell))
}

fn latency_column(topology: &str) -> Column {
    let place = topology.to_string();
    Column::text(topology, move |row| {
        let (key, cell) = latency_cell(row, &place)?;
        Some(format!("{} ({})", cell.number(key)?.short_text(), cell.replicas))
    })
}

/// Returns a column with the range of a cost from the smallest cluster to the largest.
fn cost_range_column(key: &'static Key) -> Column {
    let cost = move |cell: &ExactCell| cell.metric(key).map(|cost| quantity::in_unit(cost.value, &cost.unit));
    Column::text(key.quantity().head, move |row| format_size_range(row, cost))
}

/// Formats the values of the smallest and the largest cluster as a range.
fn format_size_range(row: &ScenarioResult, of: impl Fn(&ExactCell) -> Option<String>) -> Option<String> {
    let mut all = first_load_cells(row).filter_map(of);
    let first = all.next()?;
    Some(
        all.next_back()
            .filter(|last| *last != first)
            .map(|last| format!("{first} to {last}"))
            .unwrap_or(first),
    )
}

fn max_throughput_column() -> Column {
    Column::text("most commits/s", |row| format_max_throughput(cells(row).iter()))
}

fn size_throughput_column(replicas: usize) -> Column {
    Column::text(quantity::counted(replicas, "replica"), move |row| {
        format_max_throughput(cells(row).iter().filter(|cell| cell.replicas == replicas))
    })
}

fn format_max_throughput<'a>(cells: impl Iterator<Item = &'a ExactCell>) -> Option<String> {
    Some(quantity::count(fastest(cells)?.metric(metric::THROUGHPUT_PER_S)?.value))
}

/// Returns the cell with the highest throughput.
fn fastest<'a>(cells: impl Iterator<Item = &'a ExactCell>) -> Option<&'a ExactCell> {
    let rates = cells.filter_map(|cell| Some((cell.metric(metric::THROUGHPUT_PER_S)?.value, cell)));
    rates.max_by(|a, b| a.0.total_cmp(&b.0)).map(|(_, cell)| cell)
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::results::{ExactResult, Metric};

    use super::*;

    #[test]
    fn topology_column_uses_a_cluster_covering_every_region() {
        let cell = |topology: &str, replicas| ExactCell {
            topology: topology.into(),
            replicas,
            clients: 1,
            offered_per_s: None,
            commits: 1,
            metrics: vec![Metric::exact(LATENCY, 1e6)],
            conduct: None,
        };
        let cells = vec![cell("wan3", 5), cell("wan3", 13), cell("planet13", 5), cell("planet13", 13)];
        let mut row = crate::samples::rows().remove(0);
        row.exact = Some(ExactResult { cells, ..ExactResult::default() });
        let shown = ["wan3", "planet13"].map(|topology| latency_column(topology).of(&row).unwrap().value);
        assert_eq!(shown, ["1.00 ms (5)", "1.00 ms (13)"]);
        row.exact.as_mut().unwrap().cells[0].metrics.push(Metric::exact(WRITE_LATENCY, 2e6));
        assert_eq!(latency_column("wan3").of(&row).unwrap().value, "2.00 ms (5)");
    }
}
