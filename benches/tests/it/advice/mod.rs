//! Tests that advice names the problem in twelve deliberately detuned cases, and reports none for the defaults.
//!
//! `ci/study detuned` runs the full study, optimised, with a trial of every recommendation.

mod cases;
mod links;
mod planted;

use cases::{Case, Number, Proof};
use consensus_bench_advise::advice::advise;
use consensus_bench_advise::trial::{TrialLength, job_of_row, verify};
use consensus_bench_data::results::{
    Advice, Better, Change, Effect, Outcome, Recommendation, ScenarioResult, Status,
};
use consensus_bench_data::scenario::Scenarios;
use consensus_bench_load::progress::Progress;
use consensus_bench_run::admission::jobs_of;
use consensus_bench_run::bottlenecks::Background;
use consensus_bench_run::job::Job;
use consensus_bench_run::job::Limits;

use crate::exact::RESULTS;

/// The number of rounds in a trial, and of seeds in a comparison without the problem.
const ROUNDS: usize = 6;
/// The number of cases that may be missed.
const MISSED_AT_MOST: usize = 1;
/// Scenarios of virtual time in which the defaults of every protocol are well tuned.
const CONTROLS: [&str; 3] = ["cost", "wan", "virtual_scalability"];

fn run(pair: &Job) -> ScenarioResult {
    let folder = tempfile::tempdir().unwrap();
    pair.run_sleeping(folder.path(), &Progress::default())
}

fn advice_on(results: Vec<ScenarioResult>) -> Advice {
    let suite = consensus_bench_suite::suite();
    let descriptor = |name: &str| suite.get(name).ok().map(|one| one.protocol.descriptor());
    advise(&results, descriptor, &Background::default())
}

fn first_of(case: &Case) -> Option<Recommendation> {
    advice_on(vec![run(&case.job)]).recommendations.into_iter().next()
}

/// Returns whether a recommendation names the case's rule and problem.
fn names(first: &Recommendation, case: &Case) -> bool {
    let what = match &first.change {
        Change::Setting { name, .. } => name == case.planted,
        Change::Code { action, .. } | Change::Surroundings { action } => action.contains(case.planted),
    };
    first.rule == case.rule && what
}

fn effect(effect: &Effect) -> String {
    format!("{} × {:.3} ({:.3} to {:.3})", effect.metric, effect.ratio, effect.lower, effect.upper)
}

fn change(recommendation: &Recommendation) -> String {
    match &recommendation.change {
        Change::Setting { name, from, to } => format!("{name} {from} → {to}"),
        Change::Code { place, .. } => place.clone(),
        Change::Surroundings { action } => action.clone(),
    }
}

/// Runs a case's proof. Returns a description of the result, and whether it confirms the gain.
fn proven(first: &Recommendation, case: Case) -> (String, bool) {
    match case.proof {
        Proof::Trial => {
            match verify(first, case.job, &TrialLength { rounds: ROUNDS, ..TrialLength::default() }).unwrap()
            {
                Some(Status::Verified { effect: found, .. }) => (effect(&found), true),
                Some(Status::Rescued { rounds, .. }) => {
                    (format!("serves in {rounds} of {rounds} rounds, and in none before"), true)
                }
                other => (format!("{other:?}"), false),
            }
        }
        Proof::Without(healthy, number) => without(case.rule, [case.job, *healthy], number),
    }
}

/// Compares the detuned and the healthy pair over several seeds. Returns a description of the result, and whether the
/// healthy pair has a better median and does not trigger the rule.
fn without(rule: &str, pairs: [Job; 2], number: Number) -> (String, bool) {
    let mut ratios = Vec::new();
    let mut is_silent = true;
    for seed in 1..=ROUNDS as u64 {
        let [detuned, healthy] = pairs.clone().map(|mut pair| {
            pair.scenario.seed = seed;
            run(&pair)
        });
        ratios.push((number.of)(&healthy) / (number.of)(&detuned));
        let left = advice_on(vec![healthy]);
        is_silent &= left.recommendations.iter().all(|one| one.rule != rule);
    }
    ratios.sort_by(f64::total_cmp);
    let least = ratios[0];
    let middle = ratios[ROUNDS / 2];
    let most = ratios[ROUNDS - 1];
    let is_better = if number.better == Better::Lower { middle < 1.0 } else { middle > 1.0 };
    (format!("{} × {middle:.3} ({least:.3} to {most:.3}) without it", number.name), is_silent && is_better)
}

fn controls() -> Vec<Recommendation> {
    let all = Scenarios::of_profile("quick").unwrap();
    let chosen = CONTROLS.map(|name| all.take(name).unwrap());
    let suite = consensus_bench_suite::suite();
    let results: Vec<_> = jobs_of(&suite, &chosen, Limits::default()).unwrap().iter().map(run).collect();
    assert!(results.iter().all(|result| result.outcome == Outcome::Completed));
    let advice = advice_on(results);
    assert!(advice.withheld.is_empty());
    advice.recommendations
}

#[test]
fn untouched_defaults_get_no_recommendation() {
    let is_control = |result: &&ScenarioResult| CONTROLS.contains(&result.scenario.name.as_str());
    let results: Vec<_> = RESULTS.iter().filter(is_control).cloned().collect();
    assert!(results.len() > 10, "{}", results.len());
    let advice = advice_on(results);
    assert_eq!((advice.recommendations, advice.withheld), (vec![], vec![]));
}

#[test]
fn the_first_recommendation_names_what_was_planted() {
    for case in cases::in_virtual_time() {
        let first = first_of(&case);
        let is_named = first.as_ref().is_some_and(|first| names(first, &case));
        assert!(is_named, "{}: {first:#?}", case.name);
    }
}

#[test]
fn an_overload_is_named_first_and_its_leader_is_no_slow_follower() {
    let text = "[[scenario]]\nname = 'overload'\nstorage = 'wal'\nmeasure = { kind = 'exact', replicas = [3], \
                clients = [64], rates_per_s = [5000], recovery = false, costs = { fsync_ns = 2_000_000 } }";
    let scenario = Scenarios::parse("test", text).unwrap().all.remove(0);
    let advice = advice_on(vec![run(&cases::job("raft-rs", &scenario, &[("group_commit_flag", 0.0)]))]);
    let rules: Vec<&str> = advice.recommendations.iter().map(|one| one.rule.as_str()).collect();
    assert_eq!(rules, ["load-not-served", "group-commit-off"]);
}

#[test]
fn a_closed_loop_whose_requests_time_out_is_not_served() {
    let text = "[[scenario]]\nname = 'far'\nmeasure = { kind = 'exact', topologies = ['wan3'], replicas = [3], \
                clients = [64], commits = 300, recovery = false }";
    let scenario = Scenarios::parse("test", text).unwrap().all.remove(0);
    let one_by_one = [("max_inflight_messages", 1.0), ("max_size_per_msg_bytes", 0.0)];
    let advice = advice_on(vec![run(&cases::job("raft-rs", &scenario, &one_by_one))]);
    assert_eq!(advice.recommendations.first().map(|one| one.rule.as_str()), Some("load-not-served"));
}

#[test]
fn advice_is_verified_in_the_topology_that_caused_it() {
    let result = run(&cases::window_in(&["lan", "wan3"]));
    let advice = advice_on(vec![result.clone()]);
    let found = advice.recommendations.iter().find(|one| one.rule == "window-too-small").unwrap();
    let cell = found.cell.as_ref();
    assert_eq!(cell.map(|cell| cell.topology.as_str()), Some("wan3"));
    let pair = job_of_row(&result, cell, &consensus_bench_suite::suite(), Limits::default()).unwrap();
    let tried =
        |pair| verify(found, pair, &TrialLength { rounds: ROUNDS, ..TrialLength::default() }).unwrap();
    let status = tried(pair);
    assert!(matches!(status, Some(Status::Verified { .. })), "{status:?}");
    // Virtual time is deterministic, so the results are exactly equal.
    assert_eq!(status, tried(cases::window_in(&["wan3"])));
}

#[test]
#[ignore = "takes minutes, and a clock; ci/study detuned runs it"]
fn detuned() {
    let all: Vec<Case> =
        cases::in_virtual_time().into_iter().chain([cases::overloaded_generator()]).collect();
    let count = all.len();
    let mut missed = 0;
    let mut unproven = 0;
    println!(
        "| case | planted | first recommendation | named | expected | measured |\n|---|---|---|---|---|---|"
    );
    for case in all {
        let name = case.name;
        let planted = case.planted;
        let Some(first) = first_of(&case) else {
            println!("| {name} | {planted} | none | NO | | |");
            missed += 1;
            continue;
        };
        let is_named = names(&first, &case);
        let expected = first.expected.as_ref().map_or("not predicted".into(), effect);
        let rule = first.rule.clone();
        let (measured, is_proven) = proven(&first, case);
        let named = if is_named { "yes" } else { "NO" };
        println!("| {name} | {planted} | {rule}: {} | {named} | {expected} | {measured} |", change(&first));
        missed += usize::from(!is_named);
        unproven += usize::from(is_named && !is_proven);
    }
    let false_alarms = controls();
    false_alarms
        .iter()
        .for_each(|one| println!("FALSE ALARM: {} {}: {}", one.protocol, one.scenario, one.reason));
    println!(
        "{} of {count} named, {unproven} not confirmed, {} false alarms",
        count - missed,
        false_alarms.len()
    );
    assert!(missed <= MISSED_AT_MOST && unproven == 0 && false_alarms.is_empty());
}
