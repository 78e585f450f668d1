//! Tests that every request counts, in the window in which it was due, whatever runs the load.

use consensus_bench_data::results::{NumberKind, RunResults, ScenarioResult};
use serde_json::Value;

use crate::place::Place;

/// The most commands that a load may have committed before its first phase, while it waited for a leader.
const MAX_FIRST_COMMITS: u64 = 30;
/// The most by which a closed loop may depart from Little's law. Its requests in flight are not equally old at the
/// window's two ends.
const LITTLE_TOLERANCE: f64 = 0.05;

const SCENARIOS: &str = r#"
[[scenario]]
name = "followed"
timeout_ms = 60000
phase = [
    { kind = "steady", requests = 2000, rate_per_s = 4000 },
    { kind = "recovery", duration_s = 0.6, rate_per_s = 100 },
]

[[scenario]]
name = "twice"
timeout_ms = 60000
max_in_flight = 50
phase = [{ kind = "steady", requests = 20, rate_per_s = 100 }, { kind = "steady", requests = 2000, rate_per_s = 10000 }]

[[scenario]]
name = "impatient"
timeout_ms = 60
measure = { kind = "exact", replicas = [3], clients = [1], rates_per_s = [500], commits = 1000, recovery = false }

[[scenario]]
name = "impatient_groups"
timeout_ms = 60
measure = { kind = "groups", groups = [1] }

[[scenario]]
name = "far"
measure = { kind = "exact", topologies = ["wan3"], replicas = [3], clients = [150], rates_per_s = [5000], commits = 1600, recovery = false }

[[scenario]]
name = "far_open"
measure = { kind = "exact", topologies = ["wan3"], replicas = [4], clients = [1], rates_per_s = [5000], commits = 200, recovery = false }

[[scenario]]
name = "rumour"
measure = { kind = "exact", replicas = [7], clients = [1], commits = 300, warm_up_commits = 20, recovery = false }

[[scenario]]
name = "over"
measure = { kind = "exact", replicas = [3], clients = [1], rates_per_s = [1030], recovery = false, costs = { request_ns = 1_000_000 } }
"#;

fn place() -> Place {
    Place::with("s.toml", SCENARIOS)
}

fn run(place: &Place, arguments: &str) -> ScenarioResult {
    let json = place.says(&format!("run -q --file s.toml --format json {arguments}"));
    let row = serde_json::from_str::<RunResults>(&json).unwrap().results.remove(0);
    check_laws(&row);
    row
}

/// Checks that the windows add up to all requests, and that rate × mean response time is a closed loop's number of clients.
pub fn check_laws(row: &ScenarioResult) {
    let mut due = 0;
    let mut answered = 0;
    for phase in &row.phases {
        assert!(
            phase.intervals.iter().all(|one| one.sent == one.answered.unwrap() + one.failed),
            "{phase:?}"
        );
        let of_phase: u64 = phase.intervals.iter().map(|one| one.sent).sum();
        let covering =
            phase.metrics.iter().filter(|one| ["response_ns_p50", "success_ratio"].contains(&one.key.name()));
        assert!(covering.into_iter().all(|metric| metric.n == of_phase), "{phase:?}");
        due += of_phase;
        answered += phase.intervals.iter().filter_map(|one| one.answered).sum::<u64>();
    }
    // A search or a measurement of memory launches further clusters, whose commands are checked too.
    if !row.phases.is_empty() && row.throughput.is_none() && row.resources.is_none() {
        assert!(
            (answered..=due + MAX_FIRST_COMMITS).contains(&row.safety.acknowledged),
            "{due}: {:?}",
            row.safety
        );
    }
    for cell in row.exact.iter().flat_map(|exact| &exact.cells).filter(|cell| cell.clients > 0) {
        let value = |name: &str| cell.metric(name).unwrap().value;
        let ended_per_s = value("throughput_per_s") / value("success_ratio");
        let in_flight = ended_per_s * value("client_latency_ns_mean") / 1e9;
        assert!(
            (in_flight / cell.clients as f64 - 1.0).abs() <= LITTLE_TOLERANCE,
            "{in_flight} in flight: {cell:?}"
        );
        let due = (cell.commits as f64 / value("success_ratio")).round() as usize;
        assert!(due.is_multiple_of(cell.clients), "{cell:?}");
    }
}

#[test]
fn a_phase_keeps_its_slowest_requests_if_another_follows() {
    let tail = "--scenario followed --protocol reference --set tail_us=500000 --set tail_percent=1.3";
    assert!(run(&place(), tail).metric("response_ns_p99").unwrap().value >= 499e6);
}

#[test]
#[cfg(target_os = "linux")]
fn several_generators_count_their_requests_where_they_were_due() {
    let lingering = "--scenario followed --protocol raft-rs --set linger_us=200000";
    let row = run(&place(), &format!("{lingering} --place processes --generators 2"));
    assert!(row.phases.iter().all(|phase| phase.intervals.iter().any(|one| one.sent > 0)));
}

#[test]
fn a_row_covers_all_its_steady_phases() {
    let row = run(&place(), "--scenario twice --protocol reference --set delay_us=100000");
    let [first, second] = [0, 1].map(|index| &row.phases[index].intervals);
    assert!(first.iter().all(|one| one.failed == 0) && second.iter().any(|one| one.failed > 0));
    let success = row.metric("success_ratio").unwrap();
    assert_eq!(success.n, first.iter().chain(second).map(|one| one.sent).sum::<u64>());
    assert!(success.value < 0.5, "{success:?}");
    assert_eq!(row.number("response_ns_p50").unwrap().kind, NumberKind::AtLeast);
}

#[test]
fn a_shorter_time_out_improves_no_percentile_in_virtual_time() {
    let place = place();
    let late = "--scenario impatient --protocol reference --set tail_us=200000 --set tail_percent=40";
    let row = run(&place, late);
    let number = |name: &str| row.number(format!("lan_replicas_3_rate_500_{name}")).unwrap();
    assert!((number("success_ratio").metric.value - 0.6).abs() < 0.01);
    for name in ["client_latency_ns_p99", "leader_latency_ns_p99"] {
        assert_eq!((number(name).kind, number(name).metric.value), (NumberKind::AtLeast, 60e6), "{name}");
    }
    assert_eq!(number("client_latency_ns_p50").kind, NumberKind::Exact);
    let closed = |name: &str| row.number(format!("lan_replicas_3_clients_1_{name}")).unwrap();
    assert!(closed("success_ratio").metric.value < 0.61);
    let p99 = closed("client_latency_ns_p99");
    assert_eq!((p99.kind, p99.metric.value), (NumberKind::AtLeast, 60e6));
    let shown = place.says(&format!("run -q --file s.toml {late}"));
    assert!(shown.contains("≥ 60.0 ms") && shown.contains("success"), "{shown}");
}

#[test]
fn the_clients_of_groups_have_the_time_out_of_their_scenario() {
    let late = "--scenario impatient_groups --protocol reference --set tail_us=200000 --set tail_percent=10";
    let row = run(&place(), late);
    assert!(row.metric("groups_1_success_ratio").unwrap().value < 0.95);
    let p99 = row.number("groups_1_busy_response_ns_p99").unwrap();
    assert!(!p99.kind.is_value() && p99.metric.value == 60e6, "{p99:?}");
}

#[test]
fn updates_that_never_reach_all_members_show_beside_the_times() {
    let shown = place().says("run -q --file s.toml --scenario rumour --protocol swim");
    assert!(shown.contains("≥ 10.0 s") && shown.contains("success"), "{shown}");
}

#[test]
fn short_loads_on_slow_links_have_their_true_rates() {
    let row = run(&place(), "--scenario far --protocol raft-rs");
    let [closed, open] = &row.exact.unwrap().cells[..] else { panic!() };
    let rates = [closed, open].map(|cell| cell.metric("throughput_per_s").unwrap().value);
    let round_trip_s = closed.metric("client_latency_ns_p50").unwrap().value / 1e9;
    assert!((rates[0] * round_trip_s / 150.0 - 1.0).abs() < 0.01, "{rates:?}");
    assert!((rates[1] / 5_000.0 - 1.0).abs() < 0.05, "{rates:?}");
}

#[test]
fn an_open_loop_outlasts_the_response_times_that_its_load_lengthens() {
    for protocol in ["pbft", "abd"] {
        let row = run(&place(), &format!("--scenario far_open --protocol {protocol}"));
        let rate = row.exact.unwrap().cells[1].metric("throughput_per_s").unwrap().value;
        assert!((rate / 5_000.0 - 1.0).abs() < 0.05, "{protocol}: {rate}");
    }
}

#[test]
fn the_backlog_of_a_slight_overload_goes_on_across_the_intervals_of_tune() {
    let adapt = "tune raft-rs --file s.toml --scenario over --adapt --tunable linger_us --target p99<200ms";
    let output = place().run(&format!("{adapt} --interval-duration 500ms --format json"));
    assert!(!output.status.success());
    let found: Value = serde_json::from_slice(&output.stdout).unwrap();
    let held = found["adapted"]["phases"][0]["held"].as_f64().unwrap();
    assert!(held < 0.5, "{found}");
}
