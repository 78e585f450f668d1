//! Tests that the summary of a run, in the terminal and on the page, agrees with its table.

use crate::place::Place;

/// Runs a scenario, and returns its table, its summary, and the summary of its page.
fn run(scenario: &str, protocols: &str) -> [String; 3] {
    let place = Place::with("s.toml", format!("[[scenario]]\nname = 's'\n{scenario}"));
    let said = place.says(&format!("run --file s.toml --protocol {protocols}"));
    let (table, summary) = said.split_once("Summary\n").unwrap();
    let page = place.says("report --output -");
    let lead = page.split_once("<main").unwrap().1.split_once("</section>").unwrap().0;
    [table, summary, lead].map(String::from)
}

#[test]
fn shares_of_requests_state_their_fault_and_stay_out_of_the_summary() {
    let scenario = "storage = 'wal'\ntimeout_ms = 8000\nmeasure = { kind = 'virtual_fault_tolerance', rate_per_s = 200, \
                    for_s = 0.9, seeds = 3, fault = [{ kind = 'crash', target = 'majority' }] }";
    let [table, summary, page] = run(scenario, "raft-rs");
    for expected in ["within 8 s", "100 ms late", "the requests during 0.9 s of fault"] {
        assert!(table.contains(expected), "{table}");
    }
    assert!(summary.contains("Outage, crash majority") && !summary.contains("100 %"), "{summary}");
    assert!(page.contains("outage, crash majority") && !page.contains("100 %"), "{page}");
}

#[test]
fn timeline_has_a_summary() {
    let scenario = "storage = 'wal'\ntimeout_ms = 10000\nmeasure = { kind = 'virtual_fault_tolerance', rate_per_s = 500, \
                    seeds = 1, event = [{ kind = 'disk_slow', target = 'majority', extra_delay_ms = 60, for_s = 2 }] }";
    let [table, summary, page] = run(scenario, "raft-rs");
    assert!(
        table.contains("during 2 s of fault") && summary.contains("Outage, timeline"),
        "{table}{summary}"
    );
    let outage = summary.split_once("█ ").unwrap().1.lines().next().unwrap();
    assert!(table.contains(outage) && page.contains(outage), "{outage}: {table}{page}");
}

#[test]
fn deployment_has_the_highest_rate_of_its_open_loops() {
    let scenario = "payload_bytes = 4096\ndeployment = { card_bytes_per_s = 12.5e6 }\nmeasure = { kind = 'exact', \
                    replicas = [3], clients = [1], rates_per_s = [500, 3000], warm_up_commits = 16, commits = 1500, \
                    recovery = false }";
    for shown in run(scenario, "raft-rs") {
        assert!(shown.contains("1.49k"), "{shown}");
    }
}

#[test]
fn rates_that_print_alike_are_the_same() {
    let scenario = "payload_bytes = 1000000\ndeployment = { card_bytes_per_s = 125e6 }\nmeasure = { kind = 'exact', \
                    replicas = [3], clients = [1, 4], warm_up_commits = 8, commits = 100, recovery = false }";
    let [_, summary, _] = run(scenario, "raft-rs,omnipaxos");
    assert!(summary.matches("62.5/s").count() == 2 && summary.contains("are the same"), "{summary}");
}
