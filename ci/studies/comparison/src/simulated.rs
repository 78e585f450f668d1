//! The table of the highest rates on simulated machines, each with the resource that limits it.

use consensus_bench_data::metric::{THROUGHPUT_PER_S, part_of};
use consensus_bench_data::quantity::count;
use consensus_bench_data::results::{ExactCell, FOLLOWS_MARK, ScenarioResult};
use consensus_bench_table::Table;

use crate::calibrated::FIT;
use crate::tables::NOTHING;
use crate::versions::with_version;

/// The utilisation from which a resource counts as a limit.
const MIN_FULL_SHARE: f64 = 0.9;

fn cells(row: &ScenarioResult) -> impl Iterator<Item = &ExactCell> {
    row.exact.iter().flat_map(|exact| &exact.cells)
}

/// Returns the resources that limit a closed loop, given the utilisation that each metric holds. If both are full,
/// either can be the cause, because a full card keeps batches small and so also keeps a core busy.
fn limiting_resources(share_of: impl Fn(&str) -> Option<f64>) -> &'static str {
    let is_full = |metric| share_of(metric).is_some_and(|share| share >= MIN_FULL_SHARE);
    let card_is_full = is_full("busiest_card_in_share") || is_full("busiest_card_out_share");
    match (card_is_full, is_full("busiest_core_share")) {
        (true, true) => "card and CPU",
        (true, false) => "card",
        (false, true) => "CPU",
        (false, false) => "clients",
    }
}

fn format_rate(row: &ScenarioResult, cell: &ExactCell) -> Option<String> {
    let rate = row.number(THROUGHPUT_PER_S.at(part_of(row, cell)))?;
    if !rate.follows.is_empty() {
        return Some(FOLLOWS_MARK.into());
    }
    let resources = limiting_resources(|name| Some(cell.metric(name)?.value));
    Some(format!("{}/s\nlimit: {resources}", count(rate.metric.value)))
}

/// Returns the table of commits per second by cluster size.
pub fn rates(rows: &[&ScenarioResult]) -> Table {
    let sizes: Vec<_> = rows.iter().take(1).flat_map(|row| cells(row)).map(|cell| cell.replicas).collect();
    let of_sizes: Vec<_> = sizes.iter().map(|size| format!("{size} replicas")).collect();
    let heads = ["system"].into_iter().chain(of_sizes.iter().map(String::as_str));
    let line = |row: &&ScenarioResult| {
        let rates = sizes.iter().map(|&size| {
            let cell = cells(row).find(|cell| cell.replicas == size);
            cell.and_then(|cell| format_rate(row, cell)).unwrap_or(NOTHING.into())
        });
        let error = row.scenario.about.rsplit_once(FIT).map_or(NOTHING, |(_, error)| error);
        let name = with_version(&row.protocol, &row.implementation);
        [name].into_iter().chain(rates).chain([error.into()]).collect::<Vec<_>>()
    };
    Table::new(&heads.chain(["error of the costs"]).collect::<Vec<_>>()).with_rows(rows.iter().map(line))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_full_resource_is_named_and_clients_only_if_nothing_is_full() {
        let limit = |card: f64, core: f64| {
            limiting_resources(|name| match name {
                "busiest_card_out_share" => Some(card),
                "busiest_core_share" => Some(core),
                _ => None,
            })
        };
        assert_eq!(
            [limit(0.95, 1.0), limit(1.0, 0.6), limit(0.4, 0.95), limit(0.4, 0.6)],
            ["card and CPU", "card", "CPU", "clients"]
        );
    }
}
