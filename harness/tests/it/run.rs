//! Tests running a pair of protocol and scenario, with well-behaved and misbehaving protocols.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use consensus_bench::scenario;
use consensus_bench_data::results::{Outcome, ScenarioResult};
use consensus_bench_data::scenario::Scenario;
use consensus_bench_load::progress::Progress;
use consensus_bench_run::job::Job;

use crate::toys::{Conduct, Toy};

const BRIEF: &str = r#"
[[scenario]]
name = "brief"
timeout_ms = 2000

[[scenario.phase]]
kind = "warm_up"
duration_s = 0.1
rate_per_s = 1000

[[scenario.phase]]
kind = "steady"
duration_s = 0.3
rate_per_s = 1000
"#;

fn run(conduct: Conduct) -> ScenarioResult {
    run_in(tempfile::tempdir().unwrap().path(), "brief", conduct)
}

fn run_in(folder: &Path, name: &str, conduct: Conduct) -> ScenarioResult {
    let scenario = scenario::parse("brief", BRIEF).unwrap().remove(0);
    run_scenario(folder, Scenario { name: name.into(), ..scenario }, conduct)
}

fn run_scenario(folder: &Path, scenario: Scenario, conduct: Conduct) -> ScenarioResult {
    let protocol = Arc::new(Toy::new(conduct));
    let job = Job {
        name: "toy".into(),
        protocol,
        scenario,
        settings: BTreeMap::new(),
        limits: conduct.limits(),
        variant: Vec::new(),
        may_spin: false,
    };
    job.run_sleeping(folder, &Progress::default())
}

fn reason(result: &ScenarioResult) -> &str {
    match &result.outcome {
        Outcome::Failed { reason } => reason,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_good_cluster_gives_numbers_that_add_up() {
    let result = run(Conduct::Good);
    assert_eq!(result.outcome, Outcome::Completed);
    assert!(result.safety.checked && result.safety.violations.is_empty());
    let steady = &result.phases[1];
    let sent: u64 = steady.intervals.iter().map(|interval| interval.sent).sum();
    // A disturbed phase gets more than its usual twelve intervals, each of about 25 requests.
    let due = 25 * steady.intervals.len() as u64;
    assert!(sent > 0 && sent < due + due / 3, "{sent} of about {due}");
    assert_eq!(sent, steady.intervals.iter().map(|interval| interval.succeeded).sum::<u64>());
    assert_eq!(result.metric("success_ratio").unwrap().value, 1.0);
    assert_eq!(result.safety.submitted, result.safety.acknowledged);
    assert_eq!(result.safety.acknowledged, result.safety.applied);
}

#[test]
fn numbers_are_kept_when_histogram_log_is_unwritable() {
    let folder = tempfile::tempdir().unwrap();
    // A non-empty folder can't be replaced by a file.
    std::fs::create_dir_all(folder.path().join("brief.toy.1-steady.hlog/taken")).unwrap();
    let result = run_in(folder.path(), "brief", Conduct::Good);
    assert_eq!(result.outcome, Outcome::Completed);
    assert!(result.metric("response_ns_p99").is_some());
    let has_log: Vec<bool> = result.phases.iter().map(|phase| !phase.histograms.is_empty()).collect();
    assert_eq!(has_log, [true, false]);
}

#[test]
fn a_scenario_may_have_a_name_that_no_file_can_have() {
    let folder = tempfile::tempdir().unwrap();
    let result = run_in(folder.path(), &"n".repeat(255), Conduct::Good);
    assert_eq!(result.outcome, Outcome::Completed);
    let logs: Vec<&String> = result.phases.iter().map(|phase| &phase.histograms["response"]).collect();
    assert!(logs[0] != logs[1] && logs.iter().all(|log| folder.path().join(log).is_file()), "{logs:?}");
}

#[test]
fn a_replica_whose_log_was_read_before_its_last_commands_is_read_again() {
    let result = run(Conduct::AuditedEarly);
    assert_eq!((result.outcome, result.safety.lost), (Outcome::Completed, 0));
}

#[test]
fn unsafe_clusters_are_found_and_give_no_numbers() {
    for (conduct, expected) in [
        (Conduct::Forgets, "replica 2 did not apply acknowledged command"),
        (Conduct::AppliesTwice, "delivered after slot"),
        (Conduct::Reorders, "diverge within deliveries"),
        (Conduct::Invents, "applied commands that no client sent: command 1048576"),
    ] {
        let result = run(conduct);
        assert_eq!(result.outcome, Outcome::Unsafe, "{conduct:?}");
        assert!(result.metrics.is_empty() && result.phases.is_empty(), "{conduct:?}");
        let violations = &result.safety.violations;
        assert!(violations.iter().any(|violation| violation.contains(expected)), "{violations:?}");
    }
}

#[test]
fn late_responses_are_distinguished_from_missing_ones() {
    let text = BRIEF.replace("timeout_ms = 2000", "timeout_ms = 5");
    let scenario = scenario::parse("brief", &text).unwrap().remove(0);
    let result = run_scenario(tempfile::tempdir().unwrap().path(), scenario, Conduct::Late);
    let reason = reason(&result);
    assert!(reason.contains("time-out of 5ms") && reason.contains("timeout_ms"), "{reason}");
}

#[test]
fn clusters_that_hang_or_die_end_with_a_typed_error() {
    assert_eq!(reason(&run(Conduct::Silent)), "no command was acknowledged within 3s of the launch");
    assert_eq!(reason(&run(Conduct::NeverLaunches)), "launch did not end within 3s");
    assert_eq!(reason(&run(Conduct::Panics)), "launch panicked");
    assert!(reason(&run(Conduct::Blocking)).contains("submits a request to the cluster is blocked"));
}
