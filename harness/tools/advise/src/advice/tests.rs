//! Tests of advice on stored results.

use super::*;
use consensus_bench_data::files;
use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{
    Cell, CellLoad, Change, ClusterConduct, Evidence, ExactCell, ExactResult, FaultResult, Metric, Resource,
    RunResults, Severity, TimingUsed,
};
use consensus_bench_data::scenario::{ExactPlan, Scenarios, TimingConfig, Work};
use consensus_bench_run::bottlenecks::{Facts, NOT_SERVED, by_arithmetic};

pub(crate) fn metric(name: &str, value: f64) -> Metric {
    Metric::measured(&Key::parse(name), value, None, 1)
}

/// Returns the advice on results whose kind of failure is known only from its message, as in older files.
fn advice_on(run: &RunResults) -> Advice {
    advise(
        &run.results.iter().cloned().map(ScenarioResult::upgraded).collect::<Vec<_>>(),
        |_| None,
        &Background::default(),
    )
}

fn with_metric(name: &str, value: f64) -> RunResults {
    let mut results = files::sample_run();
    results.results.truncate(1);
    let metrics = &mut results.results[0].metrics;
    metrics.retain(|metric| metric.key.name() != name);
    metrics.push(metric(name, value));
    results
}

#[test]
fn a_stored_run_is_healthy() {
    let advice = advice_on(&files::sample_run());
    assert_eq!(advice.recommendations, []);
    assert_eq!(advice.withheld, []);
}

#[test]
fn a_disturbed_run_and_an_unsafe_one_get_a_reason_and_no_advice() {
    let mut results = with_metric("messages_per_commit_over_floor", 9.0);
    assert_eq!(advice_on(&results).recommendations.len(), 1);
    results.results[0].disturbed = vec!["threads waited".into()];
    let advice = advice_on(&results);
    assert_eq!((advice.recommendations.len(), advice.symptoms.len()), (0, 0));
    assert_eq!(advice.withheld[0].reason, "it was disturbed: threads waited");
    for (outcome, reason) in [
        (Outcome::Unsafe, "it violated safety"),
        (Outcome::Interrupted, "it was interrupted"),
        (Outcome::Failed { reason: "a replica stopped".into() }, "it failed: a replica stopped"),
    ] {
        results.results[0].outcome = outcome;
        let advice = advice_on(&results);
        assert_eq!(advice.recommendations, []);
        assert_eq!(advice.withheld[0].reason, reason);
    }
}

#[test]
fn late_generator_suppresses_all_other_advice() {
    let mut results = with_metric("achieved_over_offered", 0.5);
    results.results[0].metrics.push(metric("messages_per_commit_over_floor", 9.0));
    results.results[0].disturbed = vec!["the generator reached 50.0 % of the offered load".into()];
    let advice = advice_on(&results);
    let rules: Vec<&str> = advice.recommendations.iter().map(|one| one.rule.as_str()).collect();
    assert_eq!(rules, [GENERATOR_LIMITED]);
    assert_eq!(advice.withheld, []);
}

#[test]
fn exhausted_cpu_quota_is_reported_instead_of_run_delay() {
    let mut run = with_metric("throttled_share", 0.4);
    run.results[0].metrics.push(metric("run_delay_ratio", 0.5));
    let seen = |run: &RunResults| {
        let symptoms = advice_on(run).symptoms.into_iter();
        symptoms.map(|one| (one.bottleneck.resource, one.bottleneck.evidence)).collect::<Vec<_>>()
    };
    let reason = "the CPU quota was used up in 40 % of its periods, and all threads waited for the next one";
    assert_eq!(seen(&run), [(Resource::Cpu, reason.to_string())]);
    run.results[0].disturbed = vec!["the generator reached 50.0 % of the offered load".into()];
    assert_eq!(seen(&run), [(Resource::Cpu, reason.to_string())]);
}

#[test]
fn timeout_below_entry_transfer_time_explains_a_disturbed_run() {
    let mut results = with_metric("achieved_over_offered", 0.5);
    let result = &mut results.results[0];
    result.disturbed = vec!["the generator reached 50.0 % of the offered load".into()];
    result.scenario.payload_bytes = 1_048_576;
    result.scenario.network.bandwidth_bytes_per_s = Some(1.5e6);
    set_timing(result, [50.0, 300.0, 600.0]);
    result.conduct = Some(ClusterConduct {
        view_changes: 33,
        resubmissions: 0,
        leader: Some(0),
        timing: TimingUsed { heartbeat_ms: 50.0, election_min_ms: 300.0, election_max_ms: 600.0 },
        round_trip_ns_max: 0.0,
        consensus_floor_ns: None,
        client_round_trip_ns: 0.0,
        replicas: Vec::new(),
    });
    let advice = advice_on(&results);
    let rules: Vec<&str> = advice.recommendations.iter().map(|one| one.rule.as_str()).collect();
    assert_eq!(rules, ["election-too-twitchy"]);
    assert_eq!(advice.withheld, []);
}

#[test]
fn time_outs_are_blamed_for_a_failure_only_where_nothing_was_served() {
    let failed = |reason: &str| {
        let mut results = files::sample_run();
        results.results.truncate(1);
        let result = &mut results.results[0];
        result.outcome = Outcome::Failed { reason: reason.into() };
        set_timing(result, [20.0, 60.0, 120.0]);
        result.scenario.network.delay_ms = 100.0;
        advice_on(&results).recommendations
    };
    for begin in NOT_SERVED {
        let rules: Vec<String> = failed(&format!("{begin} 10s")).into_iter().map(|one| one.rule).collect();
        assert_eq!(rules, ["election-too-twitchy"]);
    }
    assert_eq!(failed("a replica stopped"), []);
}

#[test]
fn served_nothing_flag_works_with_any_failure_message() {
    let mut row = files::sample_run().results.remove(0);
    row.outcome = Outcome::Failed { reason: "in other words".into() };
    set_timing(&mut row, [20.0, 60.0, 120.0]);
    row.scenario.network.delay_ms = 100.0;
    for served_nothing in [false, true] {
        let advice =
            advise(&[ScenarioResult { served_nothing, ..row.clone() }], |_| None, &Background::default());
        assert_eq!(advice.recommendations.len(), usize::from(served_nothing));
    }
}

/// Sets the heartbeat interval and election timeouts of a result and its scenario.
fn set_timing(row: &mut ScenarioResult, [heartbeat_ms, election_min_ms, election_max_ms]: [f64; 3]) {
    row.scenario.timing = Some(TimingConfig { heartbeat_ms, election_min_ms, election_max_ms });
    row.timing = TimingUsed { heartbeat_ms, election_min_ms, election_max_ms };
}

/// Returns a fault scenario's result in which a leader crash caused an outage of 5 s. It has the given link delay, and
/// no record of the cluster's conduct.
fn leader_crash_results(one_way_ms: f64) -> RunResults {
    let mut results = files::sample_run();
    results.results.truncate(1);
    let result = &mut results.results[0];
    set_timing(result, [50.0, 4_000.0, 8_000.0]);
    result.scenario.network.delay_ms = one_way_ms;
    let crash = "[[scenario]]\nname = 'crash'\nstorage = 'wal'\n\
                 measure = { kind = 'fault_tolerance', fault = [{ kind = 'crash', target = 'leader' }] }";
    result.scenario.work = Scenarios::parse("test", crash).unwrap().all.remove(0).work;
    let mut fault = FaultResult::empty("crash_leader".into(), true);
    fault.metrics.push(metric("unavailability_ns", 5e9));
    result.faults.push(fault);
    results
}

#[test]
fn timeout_is_too_slow_only_relative_to_link_delay() {
    let rules = |one_way_ms| -> Vec<String> {
        let advice = advice_on(&leader_crash_results(one_way_ms));
        advice.recommendations.into_iter().map(|one| one.rule).collect()
    };
    assert_eq!(rules(0.0), ["election-too-slow"]);
    assert_eq!(rules(150.0), [""; 0], "4 s are fewer than twenty round trips");
    // A server with its own timeouts, which neither a setting nor the scenario can change.
    let mut results = leader_crash_results(0.0);
    results.results[0].scenario.timing = None;
    assert_eq!(advice_on(&results).recommendations, []);
}

/// Returns results for two topologies, with these ratios of messages per commit to the floor.
pub(crate) fn two_topology_results(over_floor: [f64; 2]) -> RunResults {
    let mut results = files::sample_run();
    results.results.truncate(1);
    let result = &mut results.results[0];
    result.metrics.clear();
    let cells = ["lan", "wan3"].iter().zip(over_floor).map(|(topology, over)| ExactCell {
        topology: topology.to_string(),
        replicas: 3,
        clients: 16,
        offered_per_s: None,
        commits: 100,
        metrics: vec![metric("messages_per_commit_over_floor", over)],
        conduct: None,
    });
    result.exact = Some(ExactResult { cells: cells.collect(), ..ExactResult::default() });
    result.scenario.work = Work::Exact(ExactPlan {
        topologies: vec!["lan".into(), "wan3".into()],
        replicas: vec![1, 3],
        clients: vec![1, 16],
        ..ExactPlan::default()
    });
    results
}

#[test]
fn advice_is_about_the_combination_in_which_it_matters_most() {
    let cell = |run: &RunResults| advice_on(run).recommendations[0].cell.clone().unwrap();
    let wan = Cell { topology: "wan3".into(), replicas: 3, load: CellLoad::Clients(16) };
    assert_eq!(cell(&two_topology_results([4.0, 9.0])), wan);
    assert_eq!(cell(&two_topology_results([9.0, 4.0])).topology, "lan");
    // For a failed run, the advice names the combination in which the timeouts become too short first.
    let mut failed = two_topology_results([1.0, 1.0]);
    let result = &mut failed.results[0];
    result.exact = None;
    result.outcome = Outcome::Failed { reason: format!("{} 600 s", NOT_SERVED[0]) };
    set_timing(result, [5.0, 10.0, 20.0]);
    assert_eq!(cell(&failed), wan);
}

#[test]
fn a_load_that_was_not_served_gets_no_advice_from_its_costs_per_commit() {
    let rules = |served_per_s: f64, commits: u64| -> Vec<String> {
        let mut run = two_topology_results([1.0, 9.0]);
        let cell = &mut run.results[0].exact.as_mut().unwrap().cells[1];
        cell.offered_per_s = Some(1_000.0);
        cell.commits = commits;
        cell.metrics.push(metric("throughput_per_s", served_per_s));
        advice_on(&run).recommendations.into_iter().map(|one| one.rule).collect()
    };
    assert_eq!(rules(950.0, 10_000), ["message-amplification"]);
    assert_eq!(rules(850.0, 10_000), [LOAD_NOT_SERVED]);
    assert_eq!(rules(850.0, 85), ["message-amplification"], "so few arrivals vary that much");
    assert_eq!(rules(0.0, 0), [LOAD_NOT_SERVED]);
}

#[test]
fn a_steady_load_that_was_not_served_in_real_time_says_so() {
    let mut run = with_metric("messages_per_commit_over_floor", 9.0);
    for interval in run.results[0].phases.iter_mut().flat_map(|phase| &mut phase.intervals) {
        interval.sent = 10_000;
        interval.succeeded = 4_000;
    }
    assert_eq!(advice_on(&run).recommendations, [], "a ramp is meant to overload");
    run.results[0].scenario.phases.iter_mut().for_each(|phase| phase.ramp = None);
    let rules: Vec<String> = advice_on(&run).recommendations.into_iter().map(|one| one.rule).collect();
    assert_eq!(rules, [LOAD_NOT_SERVED]);
}

fn recommendation(rule: &str, impact: f64, confidence: Confidence) -> Recommendation {
    Recommendation {
        rule: rule.into(),
        protocol: "raft-rs".into(),
        scenario: "high_load".into(),
        cell: None,
        severity: Severity::High,
        impact,
        change: Change::Setting { name: "window_messages".into(), from: 1.0, to: 256.0 },
        with: [("batch_commands".to_string(), 64.0)].into(),
        reason: "the window is full".into(),
        evidence: vec![Evidence {
            what: "proposals_under_way".into(),
            value: 1.0,
            threshold: Some(0.7),
            unit: "1".into(),
            source: "steady phase".into(),
        }],
        expected: by_arithmetic(metric::RESPONSE_NS_P50, 0.5, 0.75, "the measured wait"),
        confidence,
        status: Status::Untested,
    }
}

#[test]
fn ranking_weighs_impact_by_confidence_with_generator_first() {
    let mut all = vec![
        recommendation(UNBATCHED, 0.95, Confidence::Medium),
        Recommendation {
            status: Status::Refused { reason: "it does not run".into() },
            ..recommendation("in vain", 1.0, Confidence::High)
        },
        recommendation("guess", 0.9, Confidence::Low),
        recommendation("sure", 0.5, Confidence::High),
        recommendation("likely", 0.9, Confidence::Medium),
        recommendation(LOAD_NOT_SERVED, 0.1, Confidence::High),
        recommendation(GENERATOR_LIMITED, 0.1, Confidence::Low),
    ];
    rank(&mut all);
    let rules: Vec<&str> = all.iter().map(|one| one.rule.as_str()).collect();
    assert_eq!(rules, [GENERATOR_LIMITED, LOAD_NOT_SERVED, "likely", "sure", "guess", UNBATCHED, "in vain"]);
}

fn some_advice() -> Advice {
    let mut tried = recommendation("window-too-small", 0.5, Confidence::High);
    let effect = by_arithmetic(metric::RESPONSE_NS_P99, 0.6, 0.7, "10 pairs in real time").unwrap();
    tried.status = Status::Verified { effect, disturbed: [("threads waited … %".to_string(), 7)].into() };
    tried.cell = Some(Cell { topology: "wan3".into(), replicas: 3, load: CellLoad::Clients(16) });
    let mut other = recommendation("batch-too-small", 0.3, Confidence::Low);
    other.expected = None;
    other.with = Default::default();
    other.change = Change::Code { place: "some library 1.0".into(), action: "merge appends".into() };
    let seen =
        Finding::new("latency-tail", Resource::System, Severity::Low, "one in a hundred takes long".into());
    let seen = seen.seen(&Facts::default(), "response_ns_p99_over_p50", 12.0, Some(10.0), "1");
    Advice {
        waits: Vec::new(),
        recommendations: vec![tried, other],
        symptoms: vec![Symptom {
            protocol: "raft-rs".into(),
            scenario: "high_load".into(),
            bottleneck: seen.bottleneck(),
        }],
        withheld: vec![Withheld {
            protocol: "pbft".into(),
            scenario: "stress".into(),
            reason: "it was disturbed: threads waited".into(),
        }],
    }
}

#[test]
fn trial_results_are_carried_over() {
    let before = some_advice();
    let mut again = some_advice();
    again.recommendations.iter_mut().for_each(|one| one.status = Status::Untested);
    carry_over(&before, &mut again);
    assert_eq!(again, before);
    again.recommendations[0].change =
        Change::Setting { name: "window_messages".into(), from: 2.0, to: 256.0 };
    again.recommendations[0].status = Status::Untested;
    carry_over(&before, &mut again);
    assert_eq!(again.recommendations[0].status, Status::Untested, "it was another change that was tried");
    let mut elsewhere = some_advice();
    elsewhere.recommendations[0].status = Status::Untested;
    elsewhere.recommendations[0].cell = None;
    carry_over(&before, &mut elsewhere);
    assert_eq!(elsewhere.recommendations[0].status, Status::Untested, "it was tried in another place");
}

/// Returns a recommendation whose trial confirmed 25 % less CPU time, with these shifts.
fn verified_recommendation(rule: &str, setting: &str, shifts: &[(&str, f64, f64)]) -> Recommendation {
    let mut one = recommendation(rule, 0.5, Confidence::Medium);
    one.change = Change::Setting { name: setting.into(), from: 0.0, to: 1_000.0 };
    one.with = Default::default();
    let effect = by_arithmetic(metric::CPU_NS_PER_COMMIT, 0.75, 0.75, "8 pairs").unwrap();
    let shift = |&(metric, before, after): &(&str, f64, f64)| measured::MedianShift {
        metric: metric.into(),
        before,
        after,
    };
    let status = Status::Verified { effect, disturbed: Default::default() };
    measured::enter_trial(&mut one, status, &shifts.iter().map(shift).collect::<Vec<_>>(), 0);
    one
}

#[test]
fn trade_offs_and_driver_settings_are_labelled() {
    let cpu = ("cpu_ns_per_commit", 12e3, 9e3);
    let p50 = ("response_ns_p50", 20e3, 550e3);
    let told = |one: &Recommendation| measured::describe_trade_off(one).unwrap();
    let linger = verified_recommendation(UNBATCHED, "linger_us", &[cpu, p50]);
    assert_eq!(told(&linger), "a trade-off: CPU time -25 %, p50 20.0 µs → 550 µs");
    assert_eq!(
        measured::change_in_words(&linger),
        "set linger_us from 0 to 1000 (a setting of consensus-bench's driver, not of the library)"
    );
    let free = verified_recommendation("heartbeat-storm", "heartbeat_ms", &[cpu]);
    assert_eq!(told(&free), "CPU time -25 %, and no drawback was found");
    assert_eq!(measured::change_in_words(&free), "set heartbeat_ms from 0 to 1000");
    assert_eq!(
        told(&verified_recommendation("heartbeat-storm", "a", &[])),
        "CPU time -25 %; drawbacks were not measured"
    );
    assert_eq!(
        told(&verified_recommendation("election-too-twitchy", "a", &[cpu])),
        "a trade-off: CPU time -25 %, but a crashed leader is replaced later"
    );

    let mut again = linger.clone();
    measured::enter_trial(&mut again, Status::Untested, &[], 0);
    assert_eq!(told(&again), "a trade-off: responses wait for the linger");
    let advice = |one: Recommendation| Advice { recommendations: vec![one], ..Advice::default() };
    let mut again = advice(again);
    carry_over(&advice(linger.clone()), &mut again);
    assert_eq!(again, advice(linger), "the price is carried over with the status");
}

#[test]
fn limits_and_stalls_of_the_disk_or_the_machine_are_no_defects() {
    for (rule, resource, expected) in [
        ("fsync-bound", Resource::Fsync, false),
        ("disk-bound", Resource::Fsync, false),
        ("linger-too-long", Resource::Network, false),
        ("resource-constraint", Resource::Cpu, false),
        (GENERATOR_LIMITED, Resource::Generator, false),
        (LONG_LIFE, Resource::Fsync, false),
        (LONG_LIFE, Resource::ClusterThread, true),
        (LONG_LIFE, Resource::Memory, true),
        ("failed-flush", Resource::Fsync, true),
    ] {
        let bottleneck = Finding::new(rule, resource, Severity::High, String::new()).bottleneck();
        let symptom = Symptom { protocol: String::new(), scenario: String::new(), bottleneck };
        assert_eq!(is_defect(&symptom), expected, "{rule}");
    }
}
