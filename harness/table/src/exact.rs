//! The table of counts in virtual time, with a row per protocol, topology, cluster size and client count. Further
//! tables show cryptographic operations, and how costs grow with the cluster size.

use consensus_bench_data::metric::{self, Key, Variant};
use consensus_bench_data::results::{ExactCell, ExactResult, GrowthFit, ScenarioResult};

use super::Table;
use super::names::name_with_variant;
use super::quantity::{self, NOTHING};

/// A column's heading, and the function that formats its value if a row has one.
type ExactColumn = (&'static str, fn(&ExactCell) -> Option<String>);

const KEY_HEADS: [&str; 3] = ["protocol", "topology", "n"];

const COST_COLUMNS: [ExactColumn; 8] = [
    ("messages/\ncommit\n(÷ floor)", |cell| format_over_floor(cell, metric::MESSAGES_PER_COMMIT)),
    ("bytes/\ncommit", |cell| format_count(cell, metric::BYTES_PER_COMMIT)),
    ("leader's\nshare", |cell| {
        cell.metric(metric::LEADER_BYTES_SHARE).map(|metric| format!("{:.0} %", metric.value * 100.0))
    }),
    ("alloc-\nations/\ncommit", |cell| format_count(cell, metric::ALLOCATIONS_PER_COMMIT)),
    ("rounds\n(÷ floor)", |cell| format_over_floor(cell, metric::ROUNDS_PER_COMMIT)),
    ("leader\np50", |cell| format_time(cell, metric::LEADER_LATENCY_NS_P50)),
    ("client\np99", |cell| format_time(cell, metric::CLIENT_LATENCY_NS_P99)),
    ("recovery", |cell| format_time(cell, metric::RECOVERY_NS)),
];

const CRYPTOGRAPHY_COLUMNS: [ExactColumn; 3] = [
    ("signatures/\ncommit\n(÷ floor)", |cell| format_over_floor(cell, metric::SIGNATURES_PER_COMMIT)),
    ("verifications/\ncommit\n(÷ floor)", |cell| format_over_floor(cell, metric::VERIFICATIONS_PER_COMMIT)),
    ("MACs/\ncommit\n(÷ floor)", |cell| format_over_floor(cell, metric::MACS_PER_COMMIT)),
];

const LEGEND: &str = "\
Virtual time, all costs zero: the same numbers on every machine. Messages and bytes count traffic between
replicas, with a 4-byte header per message. They exclude heartbeats, state transfer and client traffic.
Rounds: median number of one-way delays from when the leader receives a command until it has applied it, where
all links are equal, without the client's hops. Floor: the theoretical minimum for this kind of protocol.";

/// Renders the exact counts of every combination in the rows. Returns an empty string if there are none.
pub(crate) fn exact_table(rows: &[&ScenarioResult]) -> String {
    let rows: Vec<(&ScenarioResult, &ExactResult)> =
        rows.iter().filter_map(|result| Some((*result, result.exact.as_ref()?))).collect();
    let cells =
        || rows.iter().flat_map(|(result, found)| found.cells.iter().map(move |cell| (*result, cell)));
    if cells().next().is_none() {
        return String::new();
    }
    let mut legend = LEGEND.to_string();
    if cells().any(|(_, cell)| cell.metric(metric::ALLOCATIONS_PER_COMMIT).is_some()) {
        legend += "\nAllocations include the replicas and the simulator, but not the clients.";
    }
    if cells().any(|(_, cell)| cell.metric(metric::RECOVERY_NS).is_some()) {
        legend += "\nRecovery: time from a leader crash to the next commit. In a leaderless protocol, the replica that\n\
                   received the command counts as the leader. The time is from one seed; \
                   `virtual_fault_tolerance` shows the range.";
    }
    let mut parts = vec![render_columns(cells(), &COST_COLUMNS) + "\n" + &legend];
    let signs = |(_, cell): &(_, &ExactCell)| {
        let keys = [metric::SIGNATURES_PER_COMMIT, metric::VERIFICATIONS_PER_COMMIT, metric::MACS_PER_COMMIT];
        keys.iter().any(|key| cell.metric(key).is_some_and(|metric| metric.value > 0.0))
    };
    let signing: Vec<_> = cells().filter(signs).collect();
    if !signing.is_empty() {
        parts.push(render_columns(signing.into_iter(), &CRYPTOGRAPHY_COLUMNS));
    }
    let growth: Vec<Vec<String>> = rows
        .iter()
        .flat_map(|(result, found)| {
            found.growth.iter().map(|fit| growth_row(&name_with_variant(result), fit))
        })
        .collect();
    if !growth.is_empty() {
        parts.push(growth_table(growth));
    }
    parts.join("\n\n")
}

/// Renders a table with the columns for which at least one row has a value.
fn render_columns<'a>(
    cells: impl Iterator<Item = (&'a ScenarioResult, &'a ExactCell)>,
    columns: &[ExactColumn],
) -> String {
    let cells: Vec<_> = cells.collect();
    let columns: Vec<&ExactColumn> =
        columns.iter().filter(|(_, show)| cells.iter().any(|(_, cell)| show(cell).is_some())).collect();
    let has_rates = cells.iter().any(|(_, cell)| cell.offered_per_s.is_some());
    let load = if has_rates { "clients\nor rate" } else { "clients" };
    let heads = KEY_HEADS.into_iter().chain([load]).chain(columns.iter().map(|(head, _)| *head));
    let heads: Vec<&str> = heads.collect();
    let mut table = Table::new(&heads);
    for (result, cell) in cells {
        let place = [
            name_with_variant(result),
            cell.topology.clone(),
            cell.replicas.to_string(),
            cell.offered_per_s
                .map_or_else(|| cell.clients.to_string(), |rate| quantity::in_unit(rate, "1/s")),
        ];
        let values = columns.iter().map(|(_, show)| show(cell).unwrap_or_else(|| NOTHING.into()));
        table.add_row(place.into_iter().chain(values));
    }
    table.terminal()
}

fn growth_table(rows: Vec<Vec<String>>) -> String {
    let heads = ["protocol", "topology", "clients", "cost", "grows as", "r²", "floor grows as"];
    let mut table = Table::new(&heads);
    table.add_rows(rows);
    let legend = "Each exponent is a least-squares fit of a power law in n, on a log-log scale. 2(n - 1) is not a power of n,\n\
                  so its exponent is above 1 for small clusters: compare each exponent with the exponent of the floor.";
    format!("{}\n{legend}", table.terminal())
}

fn growth_row(protocol: &str, fit: &GrowthFit) -> Vec<String> {
    let power = |exponent: f64| format!("n^{exponent:.3}");
    vec![
        protocol.into(),
        fit.topology.clone(),
        fit.clients.to_string(),
        fit.cost.replace("_per_", "/"),
        power(fit.exponent),
        format!("{:.5}", fit.r_squared),
        fit.floor_exponent.map_or_else(|| NOTHING.into(), power),
    ]
}

fn format_count(cell: &ExactCell, key: &Key) -> Option<String> {
    cell.metric(key).map(|metric| quantity::count(metric.value))
}

fn format_time(cell: &ExactCell, key: &Key) -> Option<String> {
    Some(cell.number(key)?.short_text().replace(" (", "\n("))
}

/// Formats a number, followed by its ratio to the floor if it has one.
fn format_over_floor(cell: &ExactCell, key: &Key) -> Option<String> {
    let value = format_count(cell, key)?;
    let over = format_count(cell, &key.with(Variant::OverFloor));
    Some(over.map_or_else(|| value.clone(), |over| format!("{value} ({over})")))
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::results::Metric;

    use super::*;

    fn metric(name: &str, value: f64) -> Metric {
        Metric::exact(&Key::parse(name), value)
    }

    fn cell(replicas: usize, more: &[(&str, f64)]) -> ExactCell {
        let always = [
            ("messages_per_commit", 8.0),
            ("messages_per_commit_over_floor", 2.0),
            ("bytes_per_commit", 447.52),
            ("leader_bytes_share", 0.84),
            ("leader_latency_ns_p50", 500_000.0),
            ("client_latency_ns_p99", 1_000_000.0),
        ];
        let metrics = always.iter().chain(more).map(|(name, value)| metric(name, *value)).collect();
        ExactCell {
            topology: "planet13".into(),
            replicas,
            clients: 64,
            offered_per_s: None,
            commits: 1_000,
            metrics,
            conduct: None,
        }
    }

    #[test]
    fn open_loop_cell_shows_its_rate() {
        let mut results = crate::samples::rows();
        let open = ExactCell { clients: 0, offered_per_s: Some(2_500.0), ..cell(3, &[]) };
        results[0].exact = Some(ExactResult { cells: vec![cell(3, &[]), open], ..ExactResult::default() });
        let shown = exact_table(&[&results[0]]);
        let loads = shown.lines().filter(|line| line.contains("planet13"));
        let loads: Vec<&str> = loads.map(|line| line.split_whitespace().nth(3).unwrap()).collect();
        assert_eq!(loads, ["64", "2.50k/s"]);
    }

    #[test]
    fn what_no_row_has_takes_no_column_and_cryptography_has_its_own_table() {
        let mut results = crate::samples::rows();
        let growth = GrowthFit {
            topology: "planet13".into(),
            clients: 64,
            cost: "messages_per_batch".into(),
            sizes: 5,
            exponent: 1.102_5,
            r_squared: 0.999_12,
            floor_exponent: Some(1.102_5),
        };
        let signed = [
            ("signatures_per_commit", 0.125),
            ("signatures_per_commit_over_floor", 1.0),
            ("verifications_per_commit", 0.5),
            ("macs_per_commit", 0.0),
            ("rounds_per_commit", 2.0),
            ("rounds_per_commit_over_floor", 1.0),
            ("allocations_per_commit", 18.25),
        ];
        results[0].exact =
            Some(ExactResult { cells: vec![cell(3, &[])], growth: vec![growth], ..ExactResult::default() });
        let plain = exact_table(&[&results[0]]);
        assert!(!plain.contains("recovery") && !plain.contains("rounds\n") && !plain.contains("signatures"));
        let cells = vec![cell(101, &signed), cell(5, &[("recovery_ns", 301e6)])];
        results[1].exact = Some(ExactResult { cells, ..ExactResult::default() });
        let shown = exact_table(&results.iter().collect::<Vec<_>>());
        assert!(shown.lines().all(|line| line.chars().count() <= 120), "{shown}");
        insta::assert_snapshot!(shown);
        results[0].exact = None;
        assert_eq!(exact_table(&[&results[0]]), "");
    }
}
