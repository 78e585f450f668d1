//! Tests that a row's resources are its own, and that its times are put down to the right stage.

use serde_json::Value;

use crate::place::Place;

const SCENARIOS: &str = r#"
[[scenario]]
name = "memory"
replicas = 1
timeout_ms = 60000
measure = { kind = "resources" }
phase = [{ kind = "steady", duration_s = 0.5, rate_per_s = 10000 }]
[[scenario]]
name = "stages"
timeout_ms = 20000
timing = { heartbeat_ms = 500, election_min_ms = 5000, election_max_ms = 9000 }
phase = [{ kind = "steady", duration_s = 0.5, rate_per_s = 40 }]
"#;

fn values(arguments: &str, name: &str) -> Vec<f64> {
    let run =
        Place::with("s.toml", SCENARIOS).json(&format!("run -q --format json --file s.toml {arguments}"));
    let of_row = |row: &Value| {
        let found = row["metrics"].as_array().unwrap().iter().find(|metric| metric["name"] == name);
        found.unwrap_or_else(|| panic!("no {name}: {}", row["outcome"]))["value"].as_f64().unwrap()
    };
    run["results"].as_array().unwrap().iter().filter(|row| row["protocol"] != "no-op").map(of_row).collect()
}

#[test]
fn resident_memory_is_the_planted_amount_in_any_order_of_rows() {
    let planted = [2_000.0, 8_000.0, 2_001.0, 0.0];
    let found =
        values("--scenario memory --protocol reference --set kept_bytes=2000,8000,2001,0", "rss_bytes_added");
    assert_eq!(found.len(), planted.len());
    for (each, found) in planted.into_iter().zip(found) {
        assert!((found - each * 10_000.0).abs() < 2e6, "{found} B for {each} B per command");
    }
}

#[test]
fn applying_is_no_part_of_the_quorum_wait() {
    for chosen in [
        "--protocol openraft --set client_write_flag=1",
        "--protocol openraft --place processes",
        "--protocol raft-rs",
    ] {
        let applying =
            values(&format!("--scenario stages {chosen} --set apply_delay_ms=50"), "application_ns_p50");
        assert!(applying[0] > 45e6, "{chosen}: {applying:?}");
    }
}
