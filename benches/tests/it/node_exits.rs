//! Tests that neither a node's exit nor a cut without effect leads to a wrong verdict on safety.

use crate::place::{Place, text};
use skip::has_python;

const SERVER: &str = include_str!("../../../protocols/protocol-live/tests/effects/copying_server.py");
pub const RUN: &str = "run --no-history --quiet --format json --file s.toml --protocol ./copying.toml";
const EXIT: &str = "error: the disk is damaged";
const PHASE: &str = "phase = [{ kind = 'steady', duration_s = 600, rate_per_s = 100 }]";

/// Returns a folder in which [`RUN`] runs a server that promises a majority.
pub fn place_with_server(way: &str, work: &str) -> Place {
    let place = Place::with("server.py", SERVER);
    let manifest = format!(
        "format = 1\nname = 'copying'\nfamily = 'raft'\n[server]\nclient = 'lines'\n\
         acknowledged = 'memory-of-majority'\nheartbeat_ms = 100\nelection_ms = 1000\n\
         command = ['python3', '-B', 'server.py', '{way}', '{{id}}', '{{folder}}', '{{host}}:{{client_port}}', \
         '{{host}}:{{peer_port}}', '{{peers}}']"
    );
    let scenario = format!("[[scenario]]\nname = 's'\nstorage = 'wal'\ntimeout_ms = 10000\n{work}");
    for (name, content) in [("copying.toml", manifest), ("s.toml", scenario)] {
        std::fs::write(place.path().join(name), content).unwrap();
    }
    place
}

/// Returns the exit code, with the row's outcome and safety check.
fn run(way: &str, work: &str) -> (Option<i32>, String, serde_json::Value) {
    let place = place_with_server(way, work);
    // A missing command is awaited for as long as a server may take to start.
    let output = place.command(RUN).env("CONSENSUS_BENCH_TEST_LIMIT_S", "10").output().unwrap();
    let results: serde_json::Value = serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|error| panic!("{error}: {}", text(&output.stderr)));
    let row = &results["results"][0];
    (output.status.code(), row["outcome"].to_string(), row["safety"].clone())
}

fn events(rate_per_s: u32, after_s: f64, kind: &str) -> String {
    format!(
        "measure = {{ kind = 'fault_tolerance', cycles = 1, rate_per_s = {rate_per_s}, before_s = 0.5, \
         after_s = {after_s:?}, event = [{{ kind = '{kind}', replica = 'leader', for_s = 1 }}] }}"
    )
}

#[test]
fn a_violation_and_an_exit_are_both_reported() {
    skip::unless!(has_python());
    let cases = [
        ("proxy,later", events(20, 60.0, "cut"), "without a quorum"),
        ("proxy,swaps", events(50, 60.0, "slow"), "diverge"),
        ("proxy,swaps", PHASE.into(), "diverge"),
        ("proxy,forgets", PHASE.into(), "did not apply acknowledged"),
        (
            "proxy,swaps",
            "measure = { kind = 'scalability', replicas = [3], clients = [1] }".into(),
            "diverge",
        ),
    ];
    for (way, work, violation) in skip::thinned(cases, 2) {
        let (code, outcome, safety) = run(way, &work);
        let said = safety["violations"].to_string();
        assert!(
            code == Some(6) && said.contains(violation) && said.contains(EXIT),
            "{work}: {outcome} {said}"
        );
        assert!(safety["submitted"].as_u64() >= Some(60), "{work}: {safety}");
    }
}

#[test]
fn an_exit_alone_is_no_violation() {
    if has_python() {
        let (code, outcome, safety) = run("proxy,none", PHASE);
        assert!(code == Some(1) && outcome.contains(EXIT), "{outcome} {safety}");
    }
}

#[test]
fn a_leader_is_not_blamed_for_a_cut_that_its_commands_crossed() {
    skip::unless!(has_python());
    for (rate_per_s, kind) in [(100, "cut_outgoing"), (10, "cut")] {
        let (code, outcome, safety) = run("mixed", &events(rate_per_s, 0.1, kind));
        assert!(code == Some(1) && outcome.contains("the cut had no effect"), "{kind}: {outcome} {safety}");
    }
}
