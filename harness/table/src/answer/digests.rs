//! The short forms of the answers in virtual time, with one line for each row.

use std::collections::BTreeSet;

use consensus_bench_data::metric;
use consensus_bench_data::results::{ExactCell, ScenarioResult};
use consensus_bench_data::scenario::ExactPlan;

use super::{NamedRows, description_or};
use crate::column::{Column, Shown};
use crate::headline::{cells, fastest, first_load_cells, latency_cell};
use crate::quantity::{self, counted};

/// The maximum number of topologies that get a column.
const MAX_TOPOLOGY_COLUMNS: usize = 5;

/// Returns the description and the columns: latencies if the plan has several topologies, rates if work takes time, and
/// otherwise the range of the `costs` over the sizes.
pub(super) fn digest(
    first: &ScenarioResult,
    plan: &ExactPlan,
    named: &NamedRows,
    costs: Vec<Column<ExactCell>>,
) -> (String, Vec<Column>) {
    let load = match (plan.clients.first(), plan.rates_per_s.first()) {
        (None, Some(&rate)) => quantity::in_unit(rate, "1/s"),
        (clients, _) => counted(clients.copied().unwrap_or(0), "client"),
    };
    if plan.topologies.len() > 1 {
        let about = format!(
            "median time from accepting a command to its commit, with {load} (and the number of replicas)"
        );
        (
            about,
            plan.topologies.iter().take(MAX_TOPOLOGY_COLUMNS).map(|place| latency_column(place)).collect(),
        )
    } else if first.scenario.deployment.is_some() {
        let sizes: BTreeSet<_> =
            named.shown.iter().flat_map(|row| cells(row)).map(|cell| cell.replicas).collect();
        let columns = sizes.into_iter().map(|size| rate_column(counted(size, "replica"), Some(size)));
        (description_or(first, "the most commits per second, by cluster size"), columns.collect())
    } else if plan.costs.is_none() {
        let sizes = Column::text("replicas", |cell: &ExactCell| Some(cell.replicas.to_string()));
        (
            format!("what a commit costs with {load}, counted"),
            [sizes].into_iter().chain(costs).map(range_column).collect(),
        )
    } else {
        (description_or(first, "load in virtual time"), vec![rate_column("most commits/s".into(), None)])
    }
}

fn latency_column(topology: &str) -> Column {
    let place = topology.to_string();
    Column::new(topology, move |row| {
        let (key, cell) = latency_cell(row, &place)?;
        let latency = Shown::from(cell.number(key)?);
        Some(Shown { value: format!("{} ({})", latency.value, cell.replicas), ..latency })
    })
}

/// Returns a column with the values of another from the smallest cluster to the largest.
fn range_column(of_cell: Column<ExactCell>) -> Column {
    Column::text(of_cell.head.replace('\n', " "), move |row| {
        let mut all = first_load_cells(row).filter_map(|cell| Some(of_cell.of(cell)?.value));
        let first = all.next()?;
        Some(
            all.next_back()
                .filter(|last| *last != first)
                .map(|last| format!("{first} to {last}"))
                .unwrap_or(first),
        )
    })
}

/// Returns the column with the highest rate of one cluster size, or of all.
fn rate_column(head: String, size: Option<usize>) -> Column {
    Column::text(head, move |row| {
        let cell = fastest(cells(row).iter().filter(|cell| size.is_none_or(|size| cell.replicas == size)))?;
        Some(quantity::count(cell.metric(metric::THROUGHPUT_PER_S)?.value))
    })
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
            metrics: vec![Metric::exact(metric::LEADER_LATENCY_NS_P50, 1e6)],
            conduct: None,
        };
        let cells = vec![cell("wan3", 5), cell("wan3", 13), cell("planet13", 5), cell("planet13", 13)];
        let mut row = crate::samples::rows().remove(0);
        row.exact = Some(ExactResult { cells, ..ExactResult::default() });
        let shown = ["wan3", "planet13"].map(|topology| latency_column(topology).of(&row).unwrap().value);
        assert_eq!(shown, ["1.00 ms (5)", "1.00 ms (13)"]);
        row.exact.as_mut().unwrap().cells[0].metrics.push(Metric::exact(metric::WRITE_LATENCY_NS_P50, 2e6));
        assert_eq!(latency_column("wan3").of(&row).unwrap().value, "2.00 ms (5)");
    }
}
