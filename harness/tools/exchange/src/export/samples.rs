//! A sample run for tests, small enough to review its exports in full.

use consensus_bench_data::results::{Better, Class, Metric};
use consensus_bench_data::{files, metric};
use consensus_bench_store::NamedRuns;

/// The metrics to keep, chosen because the formats treat them differently.
const KEPT_METRICS: [&str; 5] = [
    "throughput_per_s",
    "response_ns_p99",
    "cpu_ns_per_commit",
    "messages_per_commit",
    "commands_per_proposal",
];

pub(super) fn recorded() -> NamedRuns {
    let mut run = files::sample_run();
    for result in &mut run.results {
        result.metrics.retain(|metric| KEPT_METRICS.contains(&metric.key.name()));
        result.metrics.push(Metric {
            key: metric::CLIENT_LATENCY_NS_P50.clone(),
            value: 1e6,
            lower: None,
            upper: None,
            unit: "ns".into(),
            better: Better::Lower,
            class: Class::Exact,
            n: 1,
        });
    }
    run.results[1].disturbed = vec!["run delay 3.1 % of wall time".into()];
    NamedRuns { name: "main".into(), runs: vec![run] }
}
