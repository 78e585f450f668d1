//! Tests that the terminal and the page show a run's tables, and show them once.

use crate::place::Place;

/// Runs a scenario, and returns its output and the first section of its page.
fn run(scenario: &str, protocols: &str) -> [String; 2] {
    let place = Place::with("s.toml", format!("[[scenario]]\nname = 's'\n{scenario}"));
    let said = place.says(&format!("run --file s.toml --protocol {protocols}"));
    let page = place.says("report --output -");
    let lead = page.split_once("<main").unwrap().1.split_once("</section>").unwrap().0;
    [said, lead.into()]
}

#[test]
fn a_fault_has_its_outage_its_length_and_its_losses() {
    let scenario = "storage = 'wal'\ntimeout_ms = 8000\nmeasure = { kind = 'virtual_fault_tolerance', rate_per_s = 200, \
                    for_s = 0.9, seeds = 3, fault = [{ kind = 'crash', target = 'majority' }] }";
    for shown in run(scenario, "raft-rs") {
        for expected in
            ["≥ 900 ms", "served within 8 s", "Faults last 0.9 s", "No acknowledged command was lost"]
        {
            assert_eq!(shown.matches(expected).count(), 1, "{expected}: {shown}");
        }
        assert!(shown.contains("more replicas fail than a protocol tolerates: crash majority"), "{shown}");
    }
}

/// Each request costs the leader 250 µs, so the capacity is 4,000/s. No request waits as long as the time-out.
#[test]
fn every_rate_above_the_capacity_has_only_bounds() {
    let scenario = "measure = { kind = 'exact', replicas = [3], clients = [1], commits = 1000, recovery = false, \
                    rates_per_s = [2000, 3600, 4120, 4600, 6000, 16000], costs = { request_ns = 250000 } }";
    let [said, _] = run(scenario, "raft-rs");
    for (rate, bounds) in
        [(" 2.00k/s", 0), (" 3.60k/s", 0), (" 4.12k/s", 2), (" 4.60k/s", 2), (" 6.00k/s", 2), (" 16.0k/s", 2)]
    {
        let line = said.lines().find(|line| line.contains(rate)).unwrap();
        assert_eq!(line.matches('≥').count(), bounds, "{rate}: {said}");
    }
    assert!(said.contains("the backlog was still growing"), "{said}");
}

#[test]
fn the_footer_names_the_columns_that_are_no_medians() {
    let scenario = "storage = 'wal'\nmeasure = { kind = 'virtual_fault_tolerance', rate_per_s = 200, seeds = 3, \
                    event = [{ kind = 'crash', target = 'follower', for_s = 0.5 }] }";
    let [said, _] = run(scenario, "raft-rs");
    assert!(said.contains("medians of 3 seeds, except wasted (their maximum)."), "{said}");
}

/// A commit waits for the leader's disk and for the flush before its own, but for no follower's disk.
#[test]
fn a_slow_disk_has_the_response_time_meanwhile() {
    let scenario = "storage = 'wal'\nmeasure = { kind = 'virtual_fault_tolerance', for_s = 1, seeds = 1, fault = [\
                    { kind = 'disk_slow', target = 'follower', extra_delay_ms = 50 }, \
                    { kind = 'disk_slow', target = 'leader', extra_delay_ms = 50 }] }";
    let [said, page] = run(scenario, "raft-rs");
    let line = |fault: &str| said.lines().find(|line| line.contains(fault)).unwrap();
    assert!(line("disk slow follower, 50 ms").contains(" 1.00 ms "), "{said}");
    assert!(line("disk slow leader, 50 ms").contains(" 100 ms "), "{said}");
    assert!(page.contains("<td>100 ms</td>"), "{page}");
}

#[test]
fn timeline_has_its_events_as_they_ran() {
    let scenario = "storage = 'wal'\ntimeout_ms = 10000\nmeasure = { kind = 'virtual_fault_tolerance', rate_per_s = 500, \
                    seeds = 1, event = [{ kind = 'disk_slow', target = 'majority', extra_delay_ms = 60, for_s = 2 }] }";
    for shown in run(scenario, "raft-rs") {
        assert!(
            shown.contains("0 s to 2 s: disk_slow_majority") && shown.contains("ms recurring"),
            "{shown}"
        );
    }
}

#[test]
fn deployment_has_the_highest_rate_of_its_open_loops() {
    let scenario = "payload_bytes = 4096\ndeployment = { card_bytes_per_s = 12.5e6 }\nmeasure = { kind = 'exact', \
                    replicas = [3], clients = [1], rates_per_s = [500, 3000], warm_up_commits = 16, commits = 1500, \
                    recovery = false }";
    for shown in run(scenario, "raft-rs") {
        assert_eq!(shown.matches("1.50k/s").count(), 1, "{shown}");
    }
}

#[test]
fn rates_that_print_alike_are_not_ranked() {
    let scenario = "payload_bytes = 1000000\ndeployment = { card_bytes_per_s = 125e6 }\nmeasure = { kind = 'exact', \
                    replicas = [3], clients = [1, 4], warm_up_commits = 8, commits = 100, recovery = false }";
    let [said, _] = run(scenario, "raft-rs,omnipaxos");
    let said = said.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(said.matches("62.5/s").count() == 2 && !said.contains(", in s:"), "{said}");
}

#[test]
fn a_ramp_that_finds_no_limit_names_a_higher_rate() {
    let scenario = "[[scenario.phase]]\nkind = 'steady'\nduration_s = 2\nrate_per_s = 20\n\
                    ramp = { increment_per_s = 1, interval_s = 1 }";
    let place = Place::with("s.toml", format!("[[scenario]]\nname = 's'\narrivals = 'constant'\n{scenario}"));
    let said =
        place.says("run --file s.toml --protocol raft-rs").split_whitespace().collect::<Vec<_>>().join(" ");
    // If a stall of the machine makes the ramp or the generator fall behind, no rate is named.
    if said.contains("the ramp ended at this rate") {
        let rate = said.split_once("add `--rate ").unwrap().1.split_once('`').unwrap().0;
        assert!(rate.parse::<f64>().unwrap() > 100.0, "{said}");
    } else {
        assert!(said.contains(" missed") || said.contains("could not send faster"), "{said}");
    }
}
