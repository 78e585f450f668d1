//! Pins the requests and answers between programs, and what a comparison makes of a refusal. Each line of `requests.jsonl` has
//! a request as 25f9d746 sends it, and its answer with long lists shortened. Lines may be added, but never changed.

use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};

use consensus_bench_compare::request::{ChildRequest, WorkloadsRequest};
use consensus_bench_compare::sides::SideSetup;
use consensus_bench_compare::timings::Readings;
use consensus_bench_compare::timings::fresh_life::LifeResponse;
use consensus_bench_data::scenario::Scenario;
use consensus_bench_gate::BatchResult;
use consensus_bench_gate::instructions::CountResponse;
use consensus_bench_profile::{FunctionSamples, Owners};
use consensus_bench_run::workloads::{CodePath, Workload, WorkloadOutcome};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::place::{Place, text};

/// The keys whose values depend on which functions a profile has happened to sample.
const SAMPLED: [&str; 4] = ["functions", "within", "samples", "profiled_function"];

/// Returns each stored request with its answer.
fn stored() -> impl Iterator<Item = (Value, Value)> {
    include_str!("requests.jsonl").lines().map(|line| {
        let mut both: Value = serde_json::from_str(line).unwrap();
        (both["request"].take(), both["answer"].take())
    })
}

/// Reads a value as a `T`, and writes it again.
fn through<T: Serialize + DeserializeOwned>(value: &Value) -> Value {
    serde_json::to_value(T::deserialize(value).unwrap_or_else(|error| panic!("{error}: {value}"))).unwrap()
}

/// Returns the path of a key that `stored` has and `actual` lacks.
fn lost_key(stored: &Value, actual: &Value) -> Option<String> {
    match stored {
        Value::Object(entries) => entries.iter().find_map(|(key, stored)| match actual.get(key) {
            _ if SAMPLED.contains(&key.as_str()) && actual.get(key).is_some() => None,
            Some(actual) => lost_key(stored, actual).map(|below| format!("{key}.{below}")),
            None => Some(key.clone()),
        }),
        Value::Array(items) => {
            items.iter().enumerate().find_map(|(index, stored)| lost_key(stored, &actual[index]))
        }
        _ => None,
    }
}

#[test]
fn requests_are_written_as_they_are_stored() {
    for (request, _) in stored() {
        assert_eq!(through::<ChildRequest>(&request), request);
    }
    // A block leaves the defaults of its cluster out, so both sides need the same. This request has them all.
    let side = SideSetup { program: "p".into(), protocol: "raft-rs".into(), settings: [].into() };
    let workloads = [Workload::Scenario(Box::new(Scenario::named("defaults")))];
    let request = json!(ChildRequest::Workloads(Box::new(WorkloadsRequest::new(&side, &workloads))));
    assert!(stored().any(|(stored, _)| stored == request), "{request}");
}

#[test]
fn stored_answers_are_read() {
    for (request, mut answer) in stored() {
        // The gate shrinks a failing seed itself, and so skips the schedule in an answer.
        for finding in answer.get_mut("findings").and_then(Value::as_array_mut).into_iter().flatten() {
            finding["shrunk"] = Value::Null;
        }
        let read = match serde_json::from_value(request.clone()).unwrap() {
            ChildRequest::Protocols => through::<Vec<String>>,
            ChildRequest::Harness => through::<u32>,
            ChildRequest::Block(_) => through::<Readings>,
            ChildRequest::Profile { .. } | ChildRequest::WorkloadProfile { .. } => through::<FunctionSamples>,
            ChildRequest::Life(_) => through::<LifeResponse>,
            ChildRequest::Flushes { .. } => through::<Option<f64>>,
            ChildRequest::Count(_) => through::<CountResponse>,
            ChildRequest::Workloads(_) | ChildRequest::Seeds(_) => through::<Vec<WorkloadOutcome>>,
            ChildRequest::Warmed { .. } => through::<Vec<u32>>,
            ChildRequest::Owners(_) => through::<Option<Owners>>,
            ChildRequest::Schedules(_)
            | ChildRequest::VariedSchedules(_)
            | ChildRequest::WideSchedules(_) => through::<BatchResult>,
            other => panic!("a program sends this only to itself: {other:?}"),
        };
        assert_eq!(lost_key(&answer, &read(&answer)), None, "{request}");
    }
    let failures = json!([{ "failed": "it stalls" }, { "unsafe": "it lost a command" }]);
    assert_eq!(through::<Vec<WorkloadOutcome>>(&failures), failures);
    let not_simulated = json!({ "not_simulated": "it is a server" });
    assert_eq!(through::<CountResponse>(&not_simulated), not_simulated);
}

#[test]
fn stored_requests_are_answered_with_at_least_the_stored_keys() {
    let place = Place::new();
    for (request, stored) in stored() {
        let mut command = place.command("");
        command
            .env("CONSENSUS_BENCH_PART", "1")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        child.stdin.take().unwrap().write_all(request.to_string().as_bytes()).unwrap();
        let output = child.wait_with_output().unwrap();
        assert!(output.status.success(), "{request}: {}", text(&output.stderr));
        let answer: Value = serde_json::from_slice(&output.stdout).unwrap();
        assert_eq!(lost_key(&stored, &answer), None, "{request}: {answer}");
    }
    let listed = json!({
        "protocols": [{ "name": "", "closed_loop": true, "settings": {} }],
        "scenarios": [{ "name": "" }],
    });
    assert_eq!(lost_key(&listed, &place.json("list --format json")), None);
}

#[test]
fn every_workload_that_a_stored_program_asks_for_is_known() {
    let names = "absence attack catch_up conflicting_tail dead_member election failover follower_reads \
        follower_writes hand_over idle large_cluster large_commands lease_reads leave log_reads \
        long_idle long_lag long_log long_outage long_partition loss many_members many_replicas \
        member_change pending_reads pending_updates pending_writes quorum_reads refused rejoin \
        restart small_writes snapshot stalled_disk wide_area";
    for name in names.split_whitespace() {
        assert!(CodePath::named(name).is_some(), "{name}");
    }
}

/// Compares two programs on `scenarios`, which flags may follow. The one that is named `refusing` refuses the requests that contain `word`.
fn compared(refusing: &str, word: &str, scenarios: &str) -> (Option<i32>, Value) {
    let place = Place::with(
        "policy.toml",
        "[instructions]\neffect = 'ignore'\n[[rule]]\ntier = 'paired'\nmetric = 'total_cpu_ns'\neffect = 'ignore'\n",
    );
    let program = env!("CARGO_BIN_EXE_consensus-bench");
    for side in ["base", "head"] {
        let refused = if side == refusing { word } else { "nothing at all" };
        let script = format!(
            "#!/bin/sh\n[ $# = 0 ] || exec {program} \"$@\"\nread -r request\n\
             case $request in *'{refused}'*) echo 'unknown to the {side}' >&2; exit 2 ;; esac\n\
             printf %s \"$request\" | {program}\n"
        );
        let [source, copy] = ["source", side].map(|name| place.path().join(name));
        std::fs::write(&source, script).unwrap();
        // Another process writes the program, because it can't start while a forked thread has it open.
        assert!(Command::new("cp").args([&source, &copy]).status().unwrap().success());
        std::fs::set_permissions(&copy, PermissionsExt::from_mode(0o755)).unwrap();
    }
    let flags = "--protocol raft-rs --policy policy.toml --format json";
    let output = place.run(&format!("compare ./base ./head --scenario {scenarios} {flags}"));
    let report =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", text(&output.stderr)));
    (output.status.code(), report)
}

/// Returns the row and verdict of each finding that gives the refusal of this side as its reason.
fn refusals(report: &Value, side: &str) -> Vec<String> {
    let findings =
        report["tiers"].as_array().unwrap().iter().flat_map(|tier| tier["findings"].as_array().unwrap());
    let refused =
        findings.filter(|one| one["reason"].to_string().contains(&format!("unknown to the {side}")));
    refused
        .map(|one| format!("{} {}", one["row"].as_str().unwrap(), one["verdict"].as_str().unwrap()))
        .collect()
}

/// A word of the refused requests, the scenarios that are compared, and the row that lacks a verdict.
const REFUSED: [(&str, &str, &str); 4] = [
    ("seeds", "small_writes,over_tcp", "paths/raft-rs"),
    ("failover", "small_writes,failover", "failover/raft-rs"),
    ("seeds", "small_writes", "paths/raft-rs"),
    ("block", "over_tcp", "over_tcp/raft-rs"),
];

#[test]
fn what_the_base_refuses_is_not_judged() {
    for (word, scenarios, row) in REFUSED {
        let (code, report) = compared("base", word, &format!("{scenarios} --fail-on-regression"));
        assert_eq!(refusals(&report, "base"), [format!("{row} inconclusive")], "{report}");
        assert_eq!(code, Some(5), "{word}");
    }
}

#[test]
fn what_the_head_refuses_is_a_failure() {
    for (word, scenarios, _) in REFUSED {
        let (code, report) = compared("head", word, scenarios);
        let refusals = refusals(&report, "head");
        assert!(matches!(&refusals[..], [one] if one.ends_with("/raft-rs missing")), "{report}");
        assert_eq!(code, Some(1), "{word}");
    }
}
