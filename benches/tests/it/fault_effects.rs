//! Tests that a row fails if a fault had no effect or no healthy period before it. `protocol-live` tests the checks themselves.

use crate::place::{Place, text};
use skip::has_python;

const SERVER: &str = include_str!("../../../protocols/protocol-live/tests/effects/copying_server.py");

const SCENARIO: &str = r#"
[[scenario]]
name = "faults"
storage = "wal"
timeout_ms = 60000
[scenario.measure]
kind = "fault_tolerance"
rate_per_s = 200
before_s = 0.5
for_s = 0.3
after_s = 0.1
cycles = 1
fault = [{ kind = "pause", target = "follower" }, { kind = "cut", target = "follower" }]
"#;

/// Runs a scenario on the server in one of its ways. Returns the outcome of the row, which must not pass.
fn failure(way: &str, promise: &str, scenario: &str) -> String {
    let place = Place::with("scenario.toml", scenario);
    let manifest = format!(
        "format = 1\nname = 'direct'\nfamily = 'raft'\n[server]\nclient = 'lines'\n\
         acknowledged = '{promise}'\nheartbeat_ms = 15\nelection_ms = 150\n\
         command = ['python3', '-B', 'server.py', '{way}', '{{id}}', '{{folder}}', '{{host}}:{{client_port}}', \
         '{{host}}:{{peer_port}}', '{{peers}}']"
    );
    for (name, content) in [("server.py", SERVER), ("direct.toml", &manifest)] {
        std::fs::write(place.path().join(name), content).unwrap();
    }
    let output =
        place.run("run --no-history --quiet --format json --file scenario.toml --protocol ./direct.toml");
    let results: serde_json::Value = serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|error| panic!("{error}: {}", text(&output.stderr)));
    let outcome = results["results"][0]["outcome"].to_string();
    assert_eq!(output.status.code(), Some(1), "{outcome}");
    outcome
}

#[test]
#[cfg(target_os = "linux")]
fn a_fault_without_effect_fails_the_row_although_another_was_measured() {
    if has_python() {
        let outcome = failure("direct", "one-node", SCENARIO);
        assert!(outcome.contains("cut_follower: network faults have no effect: nodes"), "{outcome}");
        assert!(!outcome.contains("pause"), "{outcome}");
    }
}

#[test]
#[cfg(target_os = "linux")]
fn a_delay_that_commands_avoid_is_neither_a_pass_nor_a_violation() {
    if has_python() {
        let (load, _) = SCENARIO.split_once("fault = ").unwrap();
        let scenario =
            format!("{load}fault = [{{ kind = 'slow', target = 'leader' }}]").replace("= 200", "= 10");
        let outcome = failure("mixed", "disks-of-majority", &scenario);
        assert!(outcome.contains("slow_leader: the cut had no effect"), "{outcome}");
    }
}

#[test]
fn an_overloaded_cluster_has_no_outage() {
    for (rate, seconds) in [(530, 20), (700, 2), (1_000, 2), (5_000, 2)] {
        let scenario = format!(
            "[[scenario]]\nname = 'a'\nstorage = 'wal'\nmeasure = {{ kind = 'virtual_fault_tolerance', seeds = 1, \
             rate_per_s = {rate}, topology = 'metro', fault = [{{ kind = 'crash', target = 'follower', for_s = {seconds}.0 }}] }}"
        );
        let settings = "--set max_size_per_msg_bytes=0 --set max_inflight_messages=1";
        let output = Place::with("s.toml", &scenario)
            .run(&format!("run --file s.toml --protocol raft-rs {settings} --format json"));
        let said = text(&output.stdout);
        assert!(
            output.status.code() == Some(1) && said.contains("fell behind its load even before"),
            "{rate}: {said}"
        );
    }
}

#[test]
fn an_overload_before_the_faults_is_reported_once() {
    let fault = |kind| format!("{{ kind = '{kind}', target = 'follower', for_s = 2.0 }}");
    let scenario = format!(
        "[[scenario]]\nname = 'a'\nstorage = 'wal'\nmeasure = {{ kind = 'virtual_fault_tolerance', seeds = 1, \
         rate_per_s = 1000, topology = 'metro', fault = [{}] }}",
        ["crash", "pause", "cut"].map(fault).join(", ")
    );
    let settings = "--set max_size_per_msg_bytes=0 --set max_inflight_messages=1";
    let output =
        Place::with("s.toml", &scenario).run(&format!("run --file s.toml --protocol raft-rs {settings}"));
    let said = text(&output.stderr);
    assert_eq!((output.status.code(), said.matches("fell behind its load").count()), (Some(1), 1), "{said}");
    assert!(said.contains("2 more events would fail alike"), "{said}");
}
