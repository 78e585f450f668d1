//! Tests the measurements against the configured properties of the protocol `reference`, as far as the results are the
//! same on every machine. `calibrate accuracy` checks the rest.

use std::path::Path;

use consensus_bench_data::results::{RunResults, ScenarioResult};
use consensus_bench_load::reference::{program_manifest, server_manifest};

use crate::place::{Place, text};

const SCENARIOS: &str = r#"
[[scenario]]
name = "ladder"
replicas = 1
timeout_ms = 60000
target = { response_p99_ms = 30000 }
phase = [{ kind = "steady", duration_s = 0.1, rate_per_s = 100 }]
measure = { kind = "throughput", start_per_s = 500, probe_s = 0.2, confirm_s = 0.2, precision = 0.3 }

[[scenario]]
name = "finer"
replicas = 1
timeout_ms = 60000
target = { response_p99_ms = 30000 }
phase = [{ kind = "steady", duration_s = 0.1, rate_per_s = 100 }]
measure = { kind = "throughput", start_per_s = 500, probe_s = 0.1, confirm_s = 0.1, precision = 0.25 }

[[scenario]]
name = "memory"
replicas = 1
timeout_ms = 60000
phase = [{ kind = "steady", duration_s = 1.5, rate_per_s = 4000 }]
measure = { kind = "resources" }

[[scenario]]
name = "backlog"
replicas = 1
timeout_ms = 60000
phase = [{ kind = "steady", duration_s = 0.1, rate_per_s = 100000 }]
measure = { kind = "resources" }

[[scenario]]
name = "delays"
replicas = 1
measure = { kind = "exact", topologies = ["lan"], replicas = [1], clients = [1], commits = 2000, recovery = false }

[[scenario]]
name = "silence"
storage = "wal"
timeout_ms = 5000
measure = { kind = "virtual_fault_tolerance", topology = "lan", rate_per_s = 2000, clients = 10, for_s = 1, seeds = 1, fault = [{ kind = "crash", target = "leader" }] }

[[scenario]]
name = "shares"
replicas = 1
arrivals = "constant"
timeout_ms = 2000
phase = [{ kind = "steady", requests = 200, rate_per_s = 400 }]

[[scenario]]
name = "failover"
storage = "wal"
timeout_ms = 60000
measure = { kind = "fault_tolerance", rate_per_s = 200, cycles = 2, fault = [{ kind = "crash", target = "leader" }] }

[[scenario]]
name = "floor"
timeout_ms = 60000
phase = [{ kind = "steady", duration_s = 0.5, rate_per_s = 200 }]
"#;

fn run(arguments: &str) -> ScenarioResult {
    let place = Place::with("s.toml", SCENARIOS);
    let executable = Path::new(env!("CARGO_BIN_EXE_consensus-bench"));
    std::fs::write(place.path().join("program.toml"), program_manifest(executable)).unwrap();
    std::fs::write(place.path().join("server.toml"), server_manifest(executable)).unwrap();

    let json = place.says(&format!("run -q --file s.toml --format json {arguments}"));
    serde_json::from_str::<RunResults>(&json).unwrap().results.remove(0)
}

fn value(result: &ScenarioResult, name: &str) -> f64 {
    result.metric(name).unwrap_or_else(|| panic!("no {name} in {:?}", result.metrics)).value
}

/// Returns a metric of a search that only a disturbed run may lack. If other programs keep the generator from its core, no
/// rate saturates the cluster, or none is confirmed.
#[cfg(target_os = "linux")]
fn found(result: &ScenarioResult, name: &str) -> Option<f64> {
    (result.metric(name).is_some() || result.disturbed.is_empty()).then(|| value(result, name))
}

fn assert_near(measured: f64, truth: f64, tolerance: f64) {
    assert!((measured / truth - 1.0).abs() <= tolerance, "{measured} instead of {truth}");
}

#[test]
#[cfg(target_os = "linux")]
fn a_generous_target_passes_no_rate_above_the_capacity() {
    let result = run("--scenario ladder --protocol reference --set work_us=500");
    assert!(value(&result, "sustainable_per_s") <= 2_000.0, "{:?}", result.throughput);
    assert!(found(&result, "saturated_cpu_ns_per_commit").is_none_or(|cpu_ns| cpu_ns >= 500e3));
}

#[test]
#[cfg(target_os = "linux")]
fn a_search_describes_the_harness_and_the_machine() {
    let result = run("--scenario finer --protocol reference --set work_us=500");
    if let Some(saturated_ns) = found(&result, "saturated_cpu_ns_per_commit") {
        assert!(value(&result, "harness_cpu_ns_per_commit") < saturated_ns);
    }
    assert!(value(&result, "fixed_computation_ns") > 0.0);
    assert!(found(&result, "young_sustainable_per_s").is_none_or(|per_s| per_s > 0.0));
}

#[test]
fn memory_is_what_the_protocol_keeps_and_not_what_the_harness_records() {
    let memory = |arguments: &str| value(&run(&format!("--scenario memory {arguments}")), "own_heap_bytes");
    assert_near(memory("--protocol reference --set kept_bytes=5000"), 50e6, 0.1);
    // The harness's histograms of the measured phase alone take several times this limit.
    assert!(memory("--protocol no-op") < 4e6);
}

#[test]
fn memory_does_not_include_a_backlog_of_requests() {
    let memory = |scenario: &str| {
        let arguments =
            format!("--scenario {scenario} --protocol reference --set work_us=50 --set kept_bytes=300");
        value(&run(&arguments), "own_heap_bytes")
    };
    assert_near(memory("backlog"), memory("memory"), 0.02);
}

#[test]
fn planted_delays_are_the_percentiles_in_virtual_time() {
    let result = run(
        "--scenario delays --protocol reference --set delay_us=3000 --set tail_us=20000 --set tail_percent=2",
    );
    let cell = &result.exact.unwrap().cells[0];
    assert_near(cell.metric("leader_latency_ns_p50").unwrap().value, 3e6, 0.01);
    assert_near(cell.metric("leader_latency_ns_p99").unwrap().value, 20e6, 0.01);
}

#[test]
fn planted_silences_are_the_outage_and_the_late_requests_in_virtual_time() {
    // The requests of the first 100 ms of each silence are late.
    for (period_ms, on_time) in [(0, 0.9), (250, 0.6)] {
        let planted = format!("--set silence_ms=200 --set silence_period_ms={period_ms}");
        let result = run(&format!("--scenario silence --protocol reference {planted}"));
        assert_near(value(&result, "crash_leader_unavailability_ns"), 200e6, 0.05);
        assert_eq!(value(&result, "crash_leader_availability_ratio"), 1.0);
        assert_near(value(&result, "crash_leader_on_time_ratio"), on_time, 0.03);
    }
}

#[test]
fn each_planted_system_fails_and_ignores_its_share_of_the_requests() {
    for system in ["reference", "./program.toml", "./server.toml"] {
        let planted = "--set failing_percent=10 --set unanswered_percent=15";
        let result = run(&format!("--scenario shares --protocol {system} {planted}"));
        assert_near(value(&result, "success_ratio"), 0.75, 0.02);
    }
}

#[test]
fn the_planted_program_and_server_keep_their_writes_when_the_leader_crashes() {
    for system in ["./program.toml", "./server.toml"] {
        let result = run(&format!("--scenario failover --protocol {system}"));
        assert_eq!(result.commands_lost(), Some(0), "{system}");
    }
}

#[test]
fn the_floor_uses_the_sockets_and_the_log_of_its_scenario() {
    let in_memory = run("--scenario floor --protocol no-op");
    assert_eq!((value(&in_memory, "messages_per_commit"), value(&in_memory, "syncs_per_commit")), (0.0, 0.0));
    let with_io = run("--scenario floor --protocol no-op --network tcp --storage wal");
    assert!(with_io.safety.checked && with_io.safety.replicas == 2, "{:?}", with_io.safety);
    assert!(value(&with_io, "messages_per_commit") > 1.0 && value(&with_io, "syncs_per_commit") > 0.0);
}

#[test]
fn the_floor_is_refused_for_faults() {
    let output = Place::new().run("run --protocol no-op --scenario fault_tolerance");
    assert_eq!(output.status.code(), Some(2));
    assert!(text(&output.stderr).contains("use `reference`"));
}

#[test]
fn every_planted_answer_holds_in_virtual_time() {
    let output = Place::new().run("calibrate accuracy virtual");
    let said = text(&output.stdout);

    assert_eq!(output.status.code(), Some(0), "{said}{}", text(&output.stderr));
    assert!(said.ends_with(" hold, 0 marked, 0 wrong\n"), "{said}");
}

#[test]
fn a_filter_that_selects_no_experiment_is_refused() {
    assert!(
        Place::new().refuses("calibrate accuracy virtual/exact/server", 2).contains("CLOCK/RUNNER/SYSTEM")
    );
}

#[test]
fn a_value_that_can_not_be_planted_is_refused_before_anything_runs() {
    assert!(Place::new().refuses("calibrate accuracy --set tail_percent=1", 2).contains("from 2 to 45"));
}
