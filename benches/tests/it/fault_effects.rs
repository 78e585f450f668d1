//! Tests that a row fails if one of its faults had no effect. `protocol-live` tests the checks themselves.

use crate::languages::has_python;
use crate::place::{Place, text};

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

#[test]
#[cfg(target_os = "linux")]
fn a_fault_without_effect_fails_the_row_although_another_was_measured() {
    if !has_python() {
        return;
    }
    let place = Place::with("scenario.toml", SCENARIO);
    let manifest = "format = 1\nname = 'direct'\nfamily = 'raft'\n[server]\nclient = 'lines'\n\
                    acknowledged = 'one-node'\nheartbeat_ms = 100\nelection_ms = 1000\n\
                    command = ['python3', '-B', 'server.py', 'direct', '{id}', '{folder}', '{host}:{client_port}', \
                    '{host}:{peer_port}', '{peers}']";
    for (name, content) in [("server.py", SERVER), ("direct.toml", manifest)] {
        std::fs::write(place.path().join(name), content).unwrap();
    }
    let output =
        place.run("run --no-history --quiet --format json --file scenario.toml --protocol ./direct.toml");
    let results: serde_json::Value = serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|error| panic!("{error}: {}", text(&output.stderr)));
    let outcome = results["results"][0]["outcome"].to_string();
    assert!(outcome.contains("cut_follower: network faults have no effect: nodes"), "{outcome}");
    assert!(!output.status.success() && !outcome.contains("pause"), "{outcome}");
}
