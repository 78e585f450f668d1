//! The table of loads in virtual time with non-zero costs of work. It has a row per protocol, topology, cluster size
//! and load.

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{ExactCell, RateLimit, ScenarioResult};

use super::Table;
use super::quantity::{self, NOTHING};

const HEADS: [&str; 11] = [
    "protocol",
    "topology",
    "n",
    "load",
    "commits/s",
    "p50",
    "p99",
    "commands/\nproposal",
    "messages/\ncommit",
    "busiest card,\nbytes/commit",
    "limited by",
];
/// The number of final columns that only deployments have.
const DEPLOYMENT_COLUMNS: usize = 2;

/// Renders the loads of all rows. Returns an empty string if there are none.
pub(crate) fn virtual_load_table(rows: &[&ScenarioResult]) -> String {
    let found = rows.iter().filter_map(|result| Some((*result, result.exact.as_ref()?)));
    let cells: Vec<Vec<String>> = found
        .flat_map(|(result, found)| found.cells.iter().map(|cell| row(&result.protocol, cell)))
        .collect();
    if cells.is_empty() {
        return String::new();
    }
    let is_deployed = rows.iter().any(|row| row.scenario.deployment.is_some());
    let columns = HEADS.len() - if is_deployed { 0 } else { DEPLOYMENT_COLUMNS };
    let mut table = Table::new(&HEADS[..columns]);
    table.add_rows(cells.into_iter().map(|row| row[..columns].to_vec()));
    let legend = "Virtual time, with the scenario's costs of work. Times are measured at clients.";
    format!("{}\n{legend}", table.terminal())
}

fn row(protocol: &str, cell: &ExactCell) -> Vec<String> {
    let shown = |key: &Key, unit: &str| {
        cell.metric(key).map_or_else(|| NOTHING.into(), |metric| quantity::in_unit(metric.value, unit))
    };
    let load = match cell.offered_per_s {
        Some(rate) => format!("{} offered", quantity::in_unit(rate, "1/s")),
        None if cell.clients == 1 => "1 client".into(),
        None => format!("{} clients", cell.clients),
    };
    vec![
        protocol.into(),
        cell.topology.clone(),
        cell.replicas.to_string(),
        load,
        shown(metric::THROUGHPUT_PER_S, "1"),
        cell.number(metric::CLIENT_LATENCY_NS_P50).map_or(NOTHING.into(), |p50| p50.value_text()),
        cell.number(metric::CLIENT_LATENCY_NS_P99).map_or(NOTHING.into(), |p99| p99.short_text()),
        shown(metric::COMMANDS_PER_PROPOSAL, "1"),
        shown(metric::MESSAGES_PER_COMMIT, "1"),
        [
            (metric::BUSIEST_CARD_IN_BYTES_PER_COMMIT, "in"),
            (metric::BUSIEST_CARD_OUT_BYTES_PER_COMMIT, "out"),
        ]
        .map(|(key, way)| format!("{} {way}", shown(key, "bytes")))
        .join(", "),
        RateLimit::of_cell(cell).map_or(NOTHING, RateLimit::name).into(),
    ]
}
