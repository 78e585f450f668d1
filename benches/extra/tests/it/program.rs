//! End-to-end tests of the suite's program.

use std::process::Command;

use consensus_bench_data::files::read_results;
use consensus_bench_data::results::ScenarioResult;
use tempfile::TempDir;

const SCENARIOS: &str = r#"
[[scenario]]
name = "crash"
storage = "wal"
timeout_ms = 8000
[scenario.measure]
kind = "fault_tolerance"
rate_per_s = 50
before_s = 0.3
for_s = 0.5
after_s = 0.3
cycles = 1
fault = [{ kind = "crash", target = "leader" }]

[[scenario]]
name = "counted"
measure = { kind = "exact", topologies = ["lan"], replicas = [4], clients = [1], warm_up_commits = 10, commits = 100, recovery = false }
"#;

/// Runs the program, asserts that it succeeds, and saves its output in the file `printed`.
fn call(arguments: &str) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("s.toml"), SCENARIOS).unwrap();
    let mut program = Command::new(env!("CARGO_BIN_EXE_consensus-bench-extra"));
    program.args(arguments.split(' ')).current_dir(&folder).env("CONSENSUS_BENCH_HOME", folder.path());
    let output = program.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    std::fs::write(folder.path().join("printed"), output.stdout).unwrap();
    folder
}

fn results(arguments: &str) -> Vec<ScenarioResult> {
    let folder = call(&format!("run --file s.toml --format json {arguments}"));
    read_results(&folder.path().join("printed")).unwrap().results
}

#[test]
fn each_protocol_survives_a_crash_and_is_safety_checked() {
    let results = results("--scenario crash --protocol simplex,hotstuff,gossipsub,chitchat");
    assert_eq!(results.len(), 4);
    for ScenarioResult { protocol, safety, faults, .. } in results {
        assert!(
            safety.checked && safety.acknowledged > 0 && faults[0].cycles.len() == 1,
            "{protocol}: {faults:?}"
        );
    }
}

#[test]
fn simplex_sends_its_floor_and_both_certificates_from_all_to_all() {
    let exact = results("--scenario counted --protocol simplex").remove(0).exact.unwrap();
    assert_eq!(exact.cells[0].metric("messages_per_commit").unwrap().value.round(), 27.0 + 2.0 * 12.0);
}

#[test]
fn simplex_has_no_violations_with_a_byzantine_replica() {
    let folder = call("explore --protocol simplex --byzantine 1 --seeds 4 --commands 30 --horizon 2s");
    assert!(std::fs::read_to_string(folder.path().join("printed")).unwrap().contains("no violations"));
}
