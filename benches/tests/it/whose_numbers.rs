//! Tests that artefacts of the benchmark are not reported as properties of the measured system.

use serde_json::{Value, json};

use crate::place::Place;

/// Three faults: a leader that receives nothing, which openraft does not replace within a second; a follower's crash,
/// which causes no outage; and a leader's crash, whose outage ends with an election.
const FAULTS: &str = "[[scenario]]
name = 'faults'
storage = 'wal'
timeout_ms = 5000
[scenario.measure]
kind = 'virtual_fault_tolerance'
rate_per_s = 200
clients = 2
for_s = 1
seeds = 2
fault = [
    { kind = 'cut_incoming', target = 'leader' },
    { kind = 'crash', target = 'follower' },
    { kind = 'crash', target = 'leader' },
]";

fn metric<'a>(row: &'a Value, name: &str) -> Option<&'a Value> {
    row["metrics"].as_array().unwrap().iter().find(|metric| metric["name"] == name)
}

#[test]
fn the_length_of_a_fault_and_the_gap_between_requests_are_no_outages() {
    let place = Place::with("s.toml", FAULTS);
    let said = place.says("run --file s.toml --protocol openraft -q");
    for expected in
        ["≥ 1.00 s", "< 50.0 ms", "n=2)", "lower bound: the cluster did not recover before the fault ended"]
    {
        assert!(said.contains(expected), "{expected}: {said}");
    }
    let run = place.json("run --file s.toml --protocol openraft,openraft+pre_vote -q --format json");
    let numbers = &run["numbers"]["faults openraft [virtual, wal]"];
    let kinds = ["cut_incoming_leader", "crash_follower", "crash_leader"]
        .map(|fault| numbers[format!("{fault}_unavailability_ns")]["kind"].clone());
    assert_eq!(kinds, ["at_least", "below_resolution", "range"]);
    for ranking in run["analysis"]["rankings"].as_array().unwrap() {
        let has_place = ranking["places"].to_string().contains("openraft");
        assert_eq!(has_place, ranking["metric"] == "crash_leader_unavailability_ns", "{ranking}");
    }
}

#[test]
fn doubling_marks_what_follows_a_knob_and_nothing_else() {
    // A replica that was down for twice as long has twice as much to catch up over a thin link.
    let link = "name = 'thin'\nregions = ['a']\none_way_ms = [[0.25]]\nbandwidth_bytes_per_s = 250000\n";
    let place = Place::with("s.toml", FAULTS.replace("clients = 2", "clients = 2\ntopology = 'thin.toml'"));
    std::fs::write(place.path().join("thin.toml"), link).unwrap();
    let run =
        place.json("run --file s.toml --protocol raft-rs -q --format json --double fault-length,timeout");
    let key = "faults raft-rs [virtual, wal]";
    let row = &run["results"][0];
    assert_eq!(run["doubled"][key], json!(["fault_length", "timeout"]));
    let follows = |name: &str| run["numbers"][key][name]["follows"].clone();
    assert_eq!(follows("crash_follower_caught_up_ns"), json!(["fault_length"]));
    assert_eq!(follows("crash_leader_unavailability_ns"), Value::Null);
    let value = |name: &str| metric(row, name).unwrap()["value"].as_f64().unwrap();
    let ratio =
        value("crash_follower_caught_up_ns_with_double_fault_length") / value("crash_follower_caught_up_ns");
    assert!((1.5..2.5).contains(&ratio), "{ratio}");
    let said = place.says("run --file s.toml --protocol raft-rs -q --double timeout");
    assert!(said.contains("faults/raft-rs: no result depends on the client's time-out"), "{said}");
}

#[test]
fn a_library_does_not_spin_beside_a_row_that_cannot() {
    let phase = "timeout_ms = 20000\nphase = [{ kind = 'steady', duration_s = 0.3, rate_per_s = 200 }]";
    // Rows are interleaved in separate processes, unless the scenario has hooks.
    let scenarios = format!(
        "[[scenario]]\nname = 'turns'\n{phase}\n[[scenario]]\nname = 'apart'\n{phase}\nhooks = {{ pre = ['true'] }}"
    );
    let place = Place::with("s.toml", scenarios);
    let mut command =
        place.command("run --file s.toml --protocol raft-rs,raft-rs@processes -q --format json");
    let run: Value =
        serde_json::from_slice(&command.env("CONSENSUS_BENCH_SPIN", "1").output().unwrap().stdout).unwrap();
    let has = |name| {
        run["results"].as_array().unwrap().iter().map(|row| metric(row, name).is_some()).collect::<Vec<_>>()
    };
    assert_eq!((has("response_ns_p50"), has("spin_cpu_ns_per_request")), (vec![true; 4], vec![false; 4]));
}

#[test]
fn each_offered_rate_in_virtual_time_is_compared_with_twice_that_rate() {
    let scenario = "[[scenario]]\nname = 'rates'\narrivals = 'constant'\n\
        measure = { kind = 'exact', replicas = [3], clients = [1], rates_per_s = [100, 200], commits = 200, recovery = false }";
    let run = Place::with("s.toml", scenario)
        .json("run --file s.toml --protocol raft-rs -q --format json --double rate");
    let doubled = |load: &str| {
        let name = format!("lan_replicas_3_{load}_throughput_per_s_with_double_rate");
        metric(&run["results"][0], &name)
            .map(|metric| (metric["value"].as_f64().unwrap() / 10.0).round() * 10.0)
    };
    assert_eq!(["rate_100", "rate_200", "clients_1"].map(doubled), [Some(200.0), Some(400.0), None]);
}

#[test]
fn the_floor_is_a_row_that_sends_nothing_whether_threads_spin_or_sleep() {
    let scenario = "[[scenario]]\nname = 'low'\ntimeout_ms = 20000\nphase = [{ kind = 'steady', duration_s = 0.5, rate_per_s = 200 }]";
    let place = Place::with("s.toml", scenario);
    for (spin, spins) in [("0", false), ("1", cfg!(target_os = "linux"))] {
        let mut command = place.command("run --file s.toml --protocol raft-rs,no-op -q --format json");
        let run: Value =
            serde_json::from_slice(&command.env("CONSENSUS_BENCH_SPIN", spin).output().unwrap().stdout)
                .unwrap();
        let floor = &run["results"][1];
        assert_eq!((&floor["protocol"], &floor["safety"]["checked"]), (&json!("no-op"), &json!(true)));
        assert_eq!(metric(floor, "messages_per_commit").unwrap()["value"], 0.0);
        for row in run["results"].as_array().unwrap() {
            assert_eq!(metric(row, "spin_cpu_ns_per_request").is_some(), spins);
        }
        assert_eq!(run["analysis"]["rankings"], json!([]), "the floor is ranked with nobody");
    }
}
