//! Tests that each family takes its paths with the committed counts, in every build.

use std::path::Path;

use consensus_bench_data::exact_values::ExactValues;
use consensus_bench_run::workloads::{CodePath, Workload, WorkloadOutcome};
use consensus_bench_suite::suite;

use crate::place::Place;

const COMMITTED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../baselines/exact.json");

/// Returns the paths that a protocol lacks, after comparing the counts of the others with the committed ones.
fn lacking(protocol: &str) -> String {
    let suite = suite();
    let committed = ExactValues::read(Path::new(COMMITTED)).unwrap();
    let mut lacking = Vec::new();
    for workload in Workload::paths() {
        let row = workload.row(protocol);
        // The first run allocates what a process needs only once.
        workload.measure(suite.get(protocol).unwrap());
        match workload.measure(suite.get(protocol).unwrap()) {
            WorkloadOutcome::Unsupported => lacking.push(workload.name().to_string()),
            WorkloadOutcome::Measured(costs) => {
                for (metric, value) in costs.counts {
                    let known = committed.get(&row, &metric).unwrap_or(0.0);
                    let tolerance = if metric == "held_heap_bytes" { 0.02 } else { 0.0 };
                    assert!((value - known).abs() <= tolerance * known, "{row} {metric}: {known} → {value}");
                }
            }
            other => panic!("{row}: {other:?}"),
        }
    }
    lacking.join(" ")
}

#[test]
fn raft_takes_every_path_of_a_log() {
    assert_eq!(lacking("raft-rs"), "attack rejoin many_members pending_updates long_idle leave");
}

#[test]
fn pbft_takes_the_path_of_an_attack() {
    assert_eq!(
        lacking("pbft"),
        "quorum_reads lease_reads follower_reads snapshot member_change rejoin many_members hand_over pending_reads \
         pending_updates conflicting_tail follower_writes dead_member long_idle leave"
    );
}

#[test]
fn gossip_and_registers_take_no_path_that_needs_a_leader() {
    let with_leader = "follower_reads election";
    assert!(lacking("abd").contains(with_leader));
    let of_gossip = lacking("plumtree");
    assert!(of_gossip.contains(with_leader) && !of_gossip.contains("rejoin"), "{of_gossip}");
}

#[test]
fn fresh_seeds_time_the_detection_of_a_crash() {
    let workload = Workload::Path(CodePath::named("rejoin").unwrap());
    let detection_s = |protocol, seed| {
        let outcome = workload.measure_under(suite().get(protocol).unwrap(), seed);
        Some(outcome.costs().unwrap().counts.get("detection_ns")? / 1e9)
    };
    for seed in 1..=32 {
        assert!((1.0..10.0).contains(&detection_s("swim", seed).unwrap()), "seed {seed}");
        assert_eq!(detection_s("plumtree", seed), None, "seed {seed}");
    }
}

#[test]
fn gossip_that_misses_a_member_in_its_warm_up_is_still_measured() {
    let workload = Workload::Path(CodePath::named("many_members").unwrap());
    let outcome = workload.measure_under(suite().get("swim").unwrap(), 7);
    assert!(outcome.costs().is_some(), "{outcome:?}");
}

#[test]
fn an_own_scenario_with_reads_is_run_and_compared_in_each_mode() {
    let place = Place::with(
        "own.toml",
        "[[scenario]]\nname = 'mine'\nread_percent = 90\n[scenario.measure]\nkind = 'exact'\ntopologies = ['lan']\n\
         replicas = [3]\nclients = [1]\ncommits = 20\nrecovery = false",
    );
    let policy = "scenarios.files = ['own.toml']\npaired.effect = 'ignore'\ninstructions.effect = 'ignore'\nrule = [\
                  { scenario = 'mine/raft-rs:log', effect = 'ignore' }, { scenario = 'mine', metric = 'nowhere_*', tolerance = 0.5 }]";
    std::fs::write(place.path().join("policy.toml"), policy).unwrap();
    assert!(place.says("run --file own.toml --scenario mine/raft-rs").contains("raft-rs:lease"));
    let grid = place.says("compare raft-rs raft-rs --scenario mine --policy policy.toml --verbose");
    assert!(["mine:quorum", "mine:lease"].iter().all(|row| grid.contains(row)), "{grid}");
    assert!(grid.contains("rule 2 matches no") && !grid.contains("rule 1"), "{grid}");
}
