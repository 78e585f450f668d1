//! Throughput from fixed work, as the program measures, stores and shows it.

use serde_json::Value;

use crate::place::{Place, text};

const SCENARIOS: &str = r#"
[[scenario]]
name = "work"
clients = 32
timeout_ms = 60000
measure = { kind = "fixed_work", commands = 10001, limit_s = 3600 }

[[scenario]]
name = "cut_short"
clients = 32
measure = { kind = "fixed_work", commands = 1000000000, limit_s = 0.1 }
"#;

fn metric<'a>(row: &'a Value, name: &str) -> &'a Value {
    row["metrics"].as_array().unwrap().iter().find(|metric| metric["name"] == name).unwrap()
}

#[test]
fn protocols_that_take_turns_commit_exactly_the_work() {
    let place = Place::with("s.toml", SCENARIOS);
    let run =
        place.json("run -q --file s.toml --scenario work --protocol raft-rs,abd,plumtree --format json");
    let rows = run["results"].as_array().unwrap();
    assert_eq!(rows.len(), 3);
    for row in rows {
        assert_eq!(metric(row, "fixed_commands")["value"], 10_001.0, "{row}");
        assert_eq!(row["safety"]["checked"], true, "{row}");
        for rate in ["throughput_per_s", "fewer_clients_per_s"].map(|name| metric(row, name)) {
            let ends = ["lower", "value", "upper"].map(|key| rate[key].as_f64().unwrap());
            assert!(ends[0] > 0.0 && ends.is_sorted() && rate["n"] == 5, "{rate}");
        }
    }
    // The stored run is still known as fixed work.
    let page = place.says("report latest --output page.html");
    let html = std::fs::read_to_string(place.path().join("page.html")).unwrap();
    assert!(html.contains("8 in flight") && html.contains("id=\"fixed-work\""), "{page}");
}

#[test]
fn work_that_does_not_fit_its_time_limit_says_so() {
    let said =
        Place::with("s.toml", SCENARIOS).says("run -q --file s.toml --scenario cut_short --protocol raft-rs");
    assert!(said.contains("raft-rs: only ") && said.contains("fitted into the time limit"), "{said}");
}

#[test]
fn clients_that_the_work_cannot_occupy_are_refused() {
    let place = Place::with("s.toml", SCENARIOS.replace("clients = 32", "clients = 5000"));
    let output = place.run("run -q --file s.toml --scenario work --protocol raft-rs");
    assert_eq!(output.status.code(), Some(2));
    assert!(text(&output.stderr).contains("a tenth of `measure.commands`"), "{}", text(&output.stderr));
}
