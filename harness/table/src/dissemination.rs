//! The table of how updates spread in virtual time, for protocols that deliver every update to every replica. It has a
//! row per protocol, topology, cluster size and client count.

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{ExactCell, ScenarioResult};

use super::quantity::{self, NOTHING};
use super::{Table, shown_rows};

const HEADS: [&str; 13] = [
    "protocol",
    "topology",
    "n",
    "clients",
    "50 %\nhave it",
    "90 %",
    "99 %",
    "all\np50",
    "all\np99",
    "payloads,\ncontrol/\ndelivery",
    "complete",
    "detected,\nfalsely",
    "back\nafter",
];

/// Renders every combination that measured the spread of updates. Returns an empty string if there is none.
pub(crate) fn dissemination_table(rows: &[&ScenarioResult]) -> String {
    let mut table = Table::new(&HEADS);
    for result in shown_rows(rows) {
        let cells = result.exact.iter().flat_map(|exact| &exact.cells);
        let spreads = |cell: &&ExactCell| cell.metric(metric::COMPLETENESS_RATIO).is_some();
        table.add_rows(cells.filter(spreads).map(|cell| row(&result.protocol, cell)));
    }
    if table.is_empty() {
        return String::new();
    }
    let legend = "How updates spread: the median time until an update reaches a share of the replicas. Complete: the share\n\
                  of the updates that reached all replicas in time, rounded down. Deliveries exclude the client's\n\
                  own replica. A fifth of the replicas then crash and restart. Detected: the time until all others considered them\n\
                  failed, and the rate of false suspicions. Back: the time from the restart until an update reached all replicas.";
    format!("{}\n{legend}", table.terminal())
}

fn row(protocol: &str, cell: &ExactCell) -> Vec<String> {
    let value = |key: &Key| cell.metric(key).map(|metric| metric.value);
    let shown = |shown: Option<String>| shown.unwrap_or_else(|| NOTHING.into());
    let time = |key: &Key| shown(cell.number(key).map(|time| time.value_text()));
    let count = |key: &Key| shown(value(key).map(quantity::count));
    vec![
        protocol.into(),
        cell.topology.clone(),
        cell.replicas.to_string(),
        cell.clients.to_string(),
        time(metric::SPREAD_50_NS_P50),
        time(metric::SPREAD_90_NS_P50),
        time(metric::SPREAD_99_NS_P50),
        time(metric::SPREAD_100_NS_P50),
        time(metric::SPREAD_100_NS_P99),
        format!(
            "{}, {}",
            count(metric::PAYLOAD_MESSAGES_PER_DELIVERY),
            count(metric::CONTROL_MESSAGES_PER_DELIVERY)
        ),
        shown(value(metric::COMPLETENESS_RATIO).map(quantity::share)),
        format!(
            "{}, {}",
            time(metric::DETECTION_NS),
            shown(value(metric::FALSE_SUSPICIONS).map(|held| held.to_string()))
        ),
        time(metric::CONVERGENCE_NS),
    ]
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::results::Metric;

    use super::*;

    fn cell(metrics: &[(&str, f64)]) -> ExactCell {
        let metric = |&(name, value): &(&str, f64)| Metric::exact(&Key::parse(name), value);
        let topology = "lan".into();
        let metrics = metrics.iter().map(metric).collect();
        ExactCell {
            topology,
            replicas: 5,
            clients: 1,
            offered_per_s: None,
            commits: 9,
            metrics,
            conduct: None,
        }
    }

    #[test]
    fn row_shows_units_and_dashes_for_missing_metrics() {
        let spread = [
            ("spread_50_ns_p50", 25e6),
            ("spread_90_ns_p50", 50e6),
            ("spread_99_ns_p50", 75e6),
            ("spread_100_ns_p50", 100e6),
            ("spread_100_ns_p99", 1.5e9),
            ("completeness_ratio", 0.999_99),
            ("payload_messages_per_delivery", 1.02),
            ("control_messages_per_delivery", 2.4),
        ];
        let start = ["p", "lan", "5", "1", "25.0 ms", "50.0 ms", "75.0 ms", "100 ms", "1.50 s", "1.02, 2.40"];
        let shown = row("p", &cell(&spread));
        assert_eq!(shown[..10], start);
        assert_eq!(shown[10..], ["99.99 %", "-, -", "-"]);
        let churn = [("detection_ns", 3.9e9), ("false_suspicions", 2.0), ("convergence_ns", 5e4)];
        let shown = row("p", &cell(&[&spread[..], &churn].concat()));
        assert_eq!(shown[..10], start);
        assert_eq!(shown[10..], ["99.99 %", "3.90 s, 2", "50.0 µs"]);
    }
}
