//! Tests long lives and durable clusters against known, configured properties, from their rows to their verdicts.

use serde_json::Value;

use crate::place::{Place, text};

const SCENARIOS: &str = r#"
[[scenario]]
name = "life"
replicas = 1
measure = { kind = "long_life", commands = 120000, limit_s = 600 }

[[scenario]]
name = "cut_short"
measure = { kind = "long_life", commands = 1000000000, limit_s = 0.1 }

# A pause shows only among several slices of 20 ms, and a fast machine commits 10,000 commands in one.
[[scenario]]
name = "life_over_tcp"
network = { kind = "tcp" }
timeout_ms = 60000
measure = { kind = "long_life", commands = 100000, limit_s = 600 }

[[scenario]]
name = "flushes"
measure = { kind = "exact", topologies = ["lan"], replicas = [3], clients = [1], commits = 100, recovery = false }
"#;

fn run(place: &Place, arguments: &str) -> Value {
    place.json(&format!("run -q --file s.toml --format json {arguments}"))
}

fn value(run: &Value, name: &str) -> Option<f64> {
    let metrics = run["results"][0]["metrics"].as_array().unwrap();
    metrics.iter().find(|metric| metric["name"].as_str().unwrap().ends_with(name))?["value"].as_f64()
}

#[test]
#[cfg(target_os = "linux")]
fn long_life_finds_the_configured_pause_and_retained_memory() {
    let place = Place::with("s.toml", SCENARIOS);
    let planted = "--set pause_ms=300 --set kept_bytes=1000 --set kept_commands=20000";
    let found = run(&place, &format!("--scenario life --protocol reference {planted}"));
    assert_eq!(value(&found, "longest_pause_after_commands"), Some(100_096.0));
    assert!(value(&found, "longest_pause_ns").unwrap() >= 290e6);
    assert!((20e6..22e6).contains(&value(&found, "settled_heap_bytes").unwrap()), "{found}");
    assert_eq!(value(&found, "unsettled_bytes_per_commit"), None);
    let advice = place.says("recommend");
    assert!(advice.contains("it pauses for") && advice.contains("after 100k commands"), "{advice}");
}

#[test]
fn the_memory_of_registers_is_that_of_their_values() {
    let place = Place::with("s.toml", SCENARIOS);
    let found = run(&place, "--scenario life --protocol abd --replicas 3 --reads 99 --set keys=1000");
    assert!(value(&found, "settled_heap_bytes").unwrap() < 1e6, "{found}");
}

#[test]
fn the_setting_that_keeps_most_entries_is_named() {
    let place = Place::with("s.toml", SCENARIOS);
    let found = run(&place, "--scenario life --protocol raft-rs --set kept_entries=50000").to_string();
    assert!(found.contains(r#""compacted_by":"kept_entries=50000""#), "{found}");
}

#[test]
fn memory_that_never_settles_is_a_bound_and_meets_no_target() {
    let place = Place::with("s.toml", SCENARIOS);
    let said = place.says("run -q --file s.toml --scenario life --protocol reference --set kept_bytes=100");
    assert!(
        said.contains("lower bound: memory was still growing") && said.contains("can't tell whether"),
        "{said}"
    );
}

#[test]
fn long_life_reports_its_time_limit_and_runs_over_tcp() {
    let place = Place::with("s.toml", SCENARIOS);
    let said = place.says("run -q --file s.toml --scenario cut_short --protocol raft-rs");
    assert!(said.contains("raft-rs: the time limit ended the run"), "{said}");
    let found = run(&place, "--scenario life_over_tcp --protocol raft-rs");
    let said = place.says("run -q --file s.toml --scenario life_over_tcp --protocol raft-rs");
    assert!(said.contains("upper bound: in a single run, a pause may be the machine's"), "{said}");
    assert!(
        value(&found, "life_commands").unwrap() >= 1e5 && found["results"][0]["safety"]["checked"] == true
    );
}

#[test]
#[cfg(target_os = "linux")]
fn a_baseline_finds_a_new_pause_and_says_where_it_is() {
    let place = Place::with("s.toml", SCENARIOS);
    let life = "run -q --file s.toml --scenario life --protocol reference";
    place.says(&format!("{life} --save-baseline before"));
    let compared = place.run(&format!("{life} --set pause_ms=300 --baseline before --fail-on-regression"));
    let said = text(&compared.stdout);
    assert_eq!(compared.status.code(), Some(3), "{said}{}", text(&compared.stderr));
    assert!(
        said.contains("  life/reference longest pause ") && said.contains("after 100k commands"),
        "{said}"
    );
    let page = said.lines().find_map(|line| line.strip_prefix("comparison: ")).unwrap();
    let page = std::fs::read_to_string(place.path().join(page)).unwrap();
    let (head, _) = page.split_once("</title>").unwrap();
    assert!(head.contains("<title>Blocked: reference is worse in "), "{head}");
}

#[test]
fn flushes_in_sequence_are_counted_exactly() {
    let place = Place::with("s.toml", SCENARIOS);
    for (protocol, flushes) in [
        ("reference --set flushes=4", 4.0),
        ("raft-rs", 1.0),
        ("omnipaxos", 2.0),
        ("plumtree", 0.0),
        // These writes also wait for a timer.
        ("raft-rs --set apply_delay_ms=5", 1.0),
        ("omnipaxos --set batch_commands=8", 2.0),
    ] {
        let found = run(&place, &format!("--scenario flushes --protocol {protocol}"));
        assert_eq!(value(&found, "flushes_in_sequence"), Some(flushes), "{protocol}");
    }
}

#[test]
fn compare_applies_network_and_storage_flags_only_to_protocols() {
    let policy = "[paired]\nblock_ms = 20\nscreen_pairs = 6\nconfirm_pairs = 10\neffect = \"warn\"\n\
        [[rule]]\ntier = \"paired\"\ntolerance = 1.0\n";
    let place = Place::with("policy.toml", policy);
    let slowest = |flags: &str| {
        let report = place.json(&format!("compare no-op no-op --policy policy.toml --format json {flags}"));
        let findings = report["tiers"][0]["findings"].as_array().unwrap().clone();
        findings.iter().find(|finding| finding["metric"] == "cpu_ns_per_commit").unwrap()["base"]
            .as_f64()
            .unwrap()
    };
    // Without sockets and a log, `no-op` makes no system calls at all.
    assert!(slowest("--network tcp --storage wal") > slowest(""));
    assert!(place.refuses("compare one other --storage wal", 2).contains("`--storage` does not apply"));
}
