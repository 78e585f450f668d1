//! Closed loops under planted tails and failures, and the costs that their rows and tables take from the declarations.

use consensus_bench_data::metric::{self, Key, Part, TimeBase};
use consensus_bench_data::results::{ExactCell, NumberKind, RunResults, ScenarioResult};

use crate::place::Place;

const SCENARIOS: &str = r#"
[[scenario]]
name = "simulated"
measure = { kind = "exact", replicas = [1], clients = [64], commits = 640, recovery = false }

[[scenario]]
name = "long_warm_up"
timeout_ms = 700000
measure = { kind = "exact", replicas = [1], clients = [1], warm_up_commits = 300, commits = 100, recovery = false }

[[scenario]]
name = "single_client"
measure = { kind = "exact", topologies = ["lan"], replicas = [3], clients = [1], commits = 200, recovery = false }

[[scenario]]
name = "life"
replicas = 1
timeout_ms = 60000
network = { kind = "tcp" }
measure = { kind = "long_life", commands = 10000, limit_s = 600 }

[[scenario]]
name = "short_life"
replicas = 1
timeout_ms = 300
measure = { kind = "long_life", commands = 10000, limit_s = 600 }

[[scenario]]
name = "slow_sweep"
timeout_ms = 60000
measure = { kind = "scalability", replicas = [1], clients = [1], rounds = 2 }

[[scenario]]
name = "sweep"
timeout_ms = 60000
measure = { kind = "scalability", replicas = [1], clients = [64], rounds = 2 }

[[scenario]]
name = "hurried"
replicas = 1
timeout_ms = 60000
measure = { kind = "fixed_work", commands = 10000, limit_s = 0.5 }

[[scenario]]
name = "counted"
storage = "wal"
measure = { kind = "exact", replicas = [4], clients = [4], commits = 40, recovery = false }
"#;
/// The mean delay is 2.99 ms.
const TAIL: &str = "--protocol reference --set delay_us=1000 --set tail_us=200000 --set tail_percent=1";
/// The round trip of a simulated client on `lan`.
const ROUND_TRIP_S: f64 = 0.5e-3;

fn run(arguments: &str) -> ScenarioResult {
    let json =
        Place::with("s.toml", SCENARIOS).says(&format!("run -q --file s.toml --format json {arguments}"));
    serde_json::from_str::<RunResults>(&json).unwrap().results.remove(0)
}

fn only_cell(row: ScenarioResult) -> ExactCell {
    row.exact.unwrap().cells.remove(0)
}

#[test]
fn a_short_simulated_loop_has_the_rate_of_its_mean_delay() {
    let cell = only_cell(run(&format!("--scenario simulated {TAIL}")));

    let rate = cell.number(metric::THROUGHPUT_PER_S).unwrap();
    let planted_per_s = 64.0 / (2.99e-3 + ROUND_TRIP_S);
    assert_eq!(rate.kind, NumberKind::Exact);
    assert!((rate.metric.value / planted_per_s - 1.0).abs() < 0.03, "{rate}");
}

#[test]
fn requests_without_an_answer_time_out_in_a_simulated_warm_up_too() {
    let cell = only_cell(run("--scenario long_warm_up --protocol reference --set unanswered_percent=1"));
    assert_eq!(cell.metric(metric::SUCCESS_RATIO).unwrap().value, 0.99);
}

#[test]
fn the_probes_of_reads_and_flushes_outlast_requests_without_an_answer() {
    let row =
        run("--scenario single_client --protocol reference --set unanswered_percent=10 --set flushes=2");
    let flushes = row.metrics.iter().find(|one| one.key.has_quantity_of(metric::FLUSHES_IN_SEQUENCE));
    assert_eq!(flushes.unwrap().value, 2.0);
}

#[test]
fn a_replica_with_slow_rounds_lets_its_loop_end_in_time() {
    let row = run("--scenario life --protocol reference --set work_us=200");
    let requests = row.metric(metric::SUCCESS_RATIO).unwrap().n;
    assert!((10_000..15_000).contains(&requests), "{requests}");
}

#[test]
fn a_life_that_leaves_commands_unserved_shows_its_success() {
    let row = run("--scenario short_life --protocol reference --set unanswered_percent=3");
    assert!(row.metric(metric::SUCCESS_RATIO).unwrap().value < 0.98);
}

#[test]
fn a_simulated_loop_without_memory_for_its_slowest_answers_has_a_bound() {
    let cell = only_cell(run(&format!("--scenario simulated {TAIL} --set kept_bytes=60000")));

    assert!(cell.commits < 5_000, "{}", cell.commits);
    assert!(!cell.number(metric::THROUGHPUT_PER_S).unwrap().kind.is_value());
}

#[test]
fn a_sweep_measures_a_slow_system() {
    let row = run("--scenario slow_sweep --protocol reference --set delay_us=150000");
    let per_s =
        row.metric(metric::THROUGHPUT_PER_S.at(Part::Loop { replicas: 1, clients: 1 })).unwrap().value;

    // A busy machine can only add to the planted delay.
    assert!(per_s > 0.0 && per_s <= 1.01 / 0.15, "{per_s}");
}

#[test]
fn a_sweep_measures_its_response_times() {
    let row = run(&format!("--scenario sweep {TAIL}"));
    let value = |key: &Key| row.metric(key.at(Part::Loop { replicas: 1, clients: 64 })).unwrap().value;

    // A busy machine can only add to the planted delays.
    assert_eq!(value(metric::SUCCESS_RATIO), 1.0);
    assert!(value(metric::RESPONSE_NS_P50) >= 1e6, "{:?}", row.metrics);
    assert!(value(metric::RESPONSE_NS_MEAN) >= 2.9e6, "{:?}", row.metrics);
    assert!(value(metric::THROUGHPUT_PER_S) <= 1.1 * 64.0 / 2.99e-3, "{:?}", row.metrics);
}

#[test]
fn work_without_time_for_its_slowest_answers_has_a_bound_and_a_remedy() {
    let row = run(
        "--scenario hurried --protocol reference --set delay_us=1000 --set tail_us=500000 --set tail_percent=2",
    );

    let rate = row.number(metric::THROUGHPUT_PER_S).unwrap();
    assert!(!rate.kind.is_value(), "{rate}");
    assert!(rate.reason.unwrap().contains("raise `limit_s`"), "{rate:?}");
}

#[test]
fn every_declared_cost_is_counted_and_has_its_column() {
    let place = Place::with("s.toml", SCENARIOS);
    let printed = place.says("run -q --file s.toml --scenario counted --protocol pbft,pbft-signed --verbose");

    for key in metric::costs_in(TimeBase::Virtual) {
        let column = key.quantity().column;
        assert!(!column.is_empty(), "{key} has no column");
        assert!(printed.contains(&format!("  {column}")), "no column for {key} in\n{printed}");
    }
}
