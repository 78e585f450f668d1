//! Studies of everyday comparisons on a machine where another process, like a compiler, keeps one core busy.

use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::tail::Thief;

/// The number of rounds, unless the variable `ROUNDS` is set.
const ROUNDS: usize = 10;
const FALSE_VERDICTS_AT_MOST: f64 = 0.01;
const FOUND_AT_LEAST: f64 = 0.9;
/// Only one in this many rounds injects a slowdown, because measuring 1 % false verdicts needs more comparisons than
/// measuring 10 % misses.
const PLANTED_EVERY: usize = 3;

fn rounds() -> usize {
    std::env::var("ROUNDS").map_or(ROUNDS, |rounds| rounds.parse().unwrap())
}

fn run(home: &Path, arguments: &str) -> Value {
    let output = Command::new(env!("CARGO_BIN_EXE_consensus-bench"))
        .args(arguments.split_whitespace())
        .env("CONSENSUS_BENCH_HOME", home)
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    serde_json::from_slice(&output.stdout).unwrap_or_else(|error| panic!("{arguments}: {error}: {said}"))
}

/// Returns the protocols of a run in ascending order of a metric.
fn order(results: &Value, metric: &str) -> Vec<String> {
    let value = |result: &Value| {
        let metrics = result["metrics"].as_array().unwrap();
        metrics.iter().find(|one| one["name"] == metric).and_then(|one| one["value"].as_f64()).unwrap()
    };
    let mut found: Vec<(f64, String)> = results["results"]
        .as_array()
        .unwrap()
        .iter()
        .map(|result| (value(result), result["protocol"].as_str().unwrap().into()))
        .collect();
    found.sort_by(|a, b| a.0.total_cmp(&b.0));
    found.into_iter().map(|(_, protocol)| protocol).collect()
}

#[test]
#[ignore = "a study of minutes: `ci/study order`"]
fn protocols_come_in_the_same_order_again_and_again() {
    let (home, _busy) = (tempfile::tempdir().unwrap(), Thief::busy());
    let arguments =
        "run --scenario low_load --protocol raft-rs,openraft,omnipaxos --no-history --quiet --format json";
    let mut seen = Vec::new();
    for round in 1..=rounds() {
        let results = run(home.path(), arguments);
        let orders =
            ["cpu_ns_per_commit", "response_ns_p50_outside_stalls"].map(|metric| order(&results, metric));
        println!("run {round}: by CPU time {}; by median {}", orders[0].join(" < "), orders[1].join(" < "));
        seen.push(orders);
    }
    assert!(seen.iter().all(|orders| *orders == seen[0]));
}

#[test]
#[ignore = "a study of an hour: `ci/study baseline`"]
fn an_unchanged_program_is_judged_unchanged_and_a_slower_one_slower() {
    let (home, _busy) = (tempfile::tempdir().unwrap(), Thief::busy());
    run(home.path(), "run --scenario low_load --no-history --quiet --format json --save before");
    let (mut comparisons, mut inconclusive, mut errors, mut slower, mut found) = (0, 0, 0, 0, 0);
    for round in 1..=rounds() {
        let plants: &[f64] = if round % PLANTED_EVERY == 1 { &[0.0, 0.1] } else { &[0.0] };
        for &planted in plants {
            let arguments = format!("compare before latest --format json --plant {planted}");
            let compared = run(home.path(), &arguments);
            let rows = compared["side_by_side"].as_array().unwrap();
            for metric in rows.iter().flat_map(|row| row["metrics"].as_array().unwrap()) {
                let verdict = metric["verdict"].as_str().unwrap();
                if planted == 0.0 {
                    comparisons += 1;
                    inconclusive += usize::from(verdict == "unknown");
                    errors += usize::from(["worse", "better"].contains(&verdict));
                } else if metric["name"] == "cpu_ns_per_commit" {
                    slower += 1;
                    found += usize::from(verdict == "worse");
                    if verdict != "worse" {
                        println!("not found: {metric}");
                    }
                }
            }
        }
        println!(
            "after {round} rounds: {errors} of {comparisons} verdicts on an unchanged program were false, {inconclusive} \
             inconclusive; 10 % more CPU time per commit was found in {found} of {slower}"
        );
    }
    assert!(errors as f64 <= FALSE_VERDICTS_AT_MOST * comparisons as f64);
    assert!(found as f64 >= FOUND_AT_LEAST * slower as f64);
}
