//! Tests of the verdicts: the winner, its margin and the uncertainty.

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{Bottleneck, Resource, RunResults, ScenarioResult, Severity};

use super::*;
use crate::samples;

fn metric(value: f64) -> Metric {
    let run = samples::run();
    Metric { value, ..run.results[0].metrics[0].clone() }
}

fn row(protocol: &str, value: f64, place: Option<usize>, ratio: Option<(f64, f64, f64)>) -> BoardRow {
    BoardRow {
        protocol: protocol.into(),
        name: protocol.into(),
        place,
        metric: metric(value),
        is_tied: false,
        kind: NumberKind::Measured,
        shown: quantity::count(value),
        ratio: ratio.map(|(value, lower, upper)| Ratio {
            value,
            lower: Some(lower),
            upper: Some(upper),
            p: None,
        }),
        replicas: None,
        disturbed: false,
        interrupted: false,
    }
}

fn verdict(rows: Vec<BoardRow>, better: Better) -> String {
    BoardGroup { title: String::new(), verdict: String::new(), rows }.verdict(better)
}

#[test]
fn verdict_states_winner_margin_and_uncertainty() {
    let more = || vec![row("a", 200.0, Some(1), None), row("b", 100.0, Some(2), Some((0.5, 0.4, 0.625)))];
    assert_eq!(verdict(more(), Better::Higher), "a is ahead of b by 2.00× [1.60, 2.50]");
    let less = || vec![row("a", 100.0, Some(1), None), row("b", 200.0, Some(2), Some((2.0, 1.6, 2.5)))];
    assert_eq!(verdict(less(), Better::Lower), "a is ahead of b by 2.00× [1.60, 2.50]");
    let mut bound = less();
    bound[1].place = None;
    assert_eq!(verdict(bound, Better::Lower), "not ranked: a 100, b 200");
    let mut bare = less();
    bare[1].ratio = Some(Ratio { value: 2.0, lower: None, upper: None, p: None });
    assert!(verdict(bare, Better::Lower).ends_with("this may be chance)"));
    let mut tied = less();
    tied[1].place = Some(1);
    tied.push(row("c", 300.0, Some(3), None));
    assert_eq!(verdict(tied, Better::Lower), "no significant difference between a and b");
    assert_eq!(verdict(vec![row("a", 1.0, None, None)], Better::Lower), "a: 1.00");
    assert_eq!(["1st", "2nd", "3rd", "4th", "11th", "21st"], [1, 2, 3, 4, 11, 21].map(ordinal));
}

#[test]
fn only_protocols_with_the_same_guarantee_are_compared() {
    let story = RunSummary::of(&samples::material());
    let leader = &story.leader[0];
    let promises: Vec<&str> = leader.groups.iter().map(|group| group.title.as_str()).collect();
    assert_eq!(promises.len(), 2, "{promises:?}");
    assert!(leader.note.starts_with("No acknowledged command was lost"), "{}", leader.note);
    assert!(leader.groups.iter().flat_map(|group| &group.rows).all(|row| row.metric.value > 1e8));
}

#[test]
fn unsafe_rows_are_withheld_and_disturbed_rows_marked() {
    let mut material = samples::material();
    let run = &mut material.runs[0];
    run.results[0].outcome = Outcome::Unsafe;
    run.results[0].safety.violations = vec!["two orders".into()];
    run.results[0].withhold();
    run.results[1].disturbed = vec!["a noisy neighbour".into()];
    let first = run.results[0].protocol.clone();
    let second = run.results[1].protocol.clone();
    let story = RunSummary::of(&material);
    let table = all_results(&material);
    let line =
        |protocol: &str| table.split("<tr").find(|line| line.contains(&format!("=\"{protocol}\""))).unwrap();
    assert!(line(&first).contains("class=\"bad\">✗ broke its promise"), "{table}");
    assert!(line(&second).contains("title=\"a noisy neighbour\""), "{table}");
    let reported = story.protocols.iter().find(|one| one.protocol == first).unwrap();
    assert!(reported.unsafe_in[0].contains("two orders"));
}

#[test]
fn a_documented_loss_of_an_older_result_is_not_called_unsafe() {
    let mut results: Vec<_> =
        samples::run().results.into_iter().filter(|row| !row.faults.is_empty()).collect();
    results.truncate(1);
    let row = &mut results[0];
    row.protocol = "redis".into();
    row.implementation = "redis 7.0.15".into();
    row.promise = "acknowledged commands are on one node".into();
    row.outcome = Outcome::Unsafe;
    row.faults[0].lost = 1;
    row.safety.lost = 1;
    let lacks = |id| format!("cut_leader: replica {id} did not apply acknowledged command 7");
    row.safety.violations = (0..row.safety.replicas).map(lacks).collect();
    row.withhold();
    let material = material_with(results);
    let story = RunSummary::of(&material);
    assert_eq!(story.protocols[0].unsafe_in, [""; 0]);
    assert!(all_results(&material).contains(">lost, as documented<"));
    assert!(documented_losses(&material, "redis")[0].contains("as documented: https://redis.io/"));
}

#[test]
fn memory_that_grows_is_a_miss_only_once_logs_were_compacted() {
    let mut row = sample_results("resources").remove(0);
    row.disturbed.clear();
    row.metrics.push(Metric::measured(metric::MEMORY_GROWTH_BYTES_PER_S, 9e6, None, 60));
    row.resources.get_or_insert_default().bottlenecks = vec![Bottleneck {
        resource: Resource::Memory,
        severity: Severity::Medium,
        value: 7e6,
        threshold: 1e6,
        unit: "bytes/s".into(),
        evidence: String::new(),
        rule: "resource-constraint".into(),
        impact: None,
    }];
    for (commands, met) in [(70_000, ThresholdOutcome::Unknown), (1_200_000, ThresholdOutcome::No)] {
        row.safety.acknowledged = commands;
        let Targets([.., memory]) = Targets::of(&[&row]);
        assert_eq!(memory.met, Some(met), "{memory:?}");
        assert_eq!(memory.evidence.contains("too short"), met == ThresholdOutcome::Unknown, "{memory:?}");
    }
}

#[test]
fn target_is_judged_by_the_worst_measurement() {
    let mut run = samples::run();
    run.results.retain(|result| result.protocol == "raft-rs");
    run.results.iter_mut().for_each(|result| result.disturbed.clear());
    let of = |rows: &[ScenarioResult]| Targets::of(&rows.iter().collect::<Vec<_>>());
    for result in run.results.iter_mut().filter(|result| result.scenario.name == "resources") {
        result.metrics.retain(|metric| metric.key.name() != "cpu_machine_share");
        let shares = [("cpu_machine_share", 1.0), ("cpu_cluster_share", 0.1)];
        result
            .metrics
            .extend(shares.map(|(name, share)| Metric::measured(&Key::parse(name), share, None, 1)));
    }
    let Targets([latency, cpu, _]) = of(&run.results);
    assert_eq!(latency.met, Some(ThresholdOutcome::Yes), "{latency:?}");
    assert_eq!(cpu.met, Some(ThresholdOutcome::Yes), "other programs do not count: {cpu:?}");
    let p99 = |rows: &mut Vec<ScenarioResult>, scenario: &str, [lower, value, upper]: [f64; 3]| {
        let result = rows.iter_mut().find(|result| result.scenario.name == scenario).unwrap();
        let found = result.metrics.iter_mut().find(|one| one.key.name() == "response_ns_p99").unwrap();
        found.lower = Some(lower);
        found.value = value;
        found.upper = Some(upper);
    };
    let mut slow = run.results.clone();
    p99(&mut slow, "resources", [0.9e8, 0.95e8, 1.2e8]);
    let Targets([latency, ..]) = of(&slow);
    assert_eq!(latency.met, Some(ThresholdOutcome::Unknown), "{latency:?}");
    assert!(latency.evidence.ends_with("the limit is within its interval"), "{latency:?}");
    // A certain miss counts as worse than a larger value that is inconclusive.
    p99(&mut slow, "latency", [1.9e8, 2e8, 2.1e8]);
    p99(&mut slow, "resources", [0.9e8, 9e8, 12e8]);
    let Targets([latency, ..]) = of(&slow);
    assert!(
        latency.met == Some(ThresholdOutcome::No) && latency.evidence.starts_with("200 ms in latency"),
        "{latency:?}"
    );
    // Each scenario is judged by its own latency target.
    slow.iter_mut()
        .filter(|result| result.scenario.name == "latency")
        .for_each(|result| result.scenario.target.response_p99_ms = 300.0);
    let Targets([latency, ..]) = of(&slow);
    assert_eq!(
        (latency.met, latency.target.as_str()),
        (Some(ThresholdOutcome::Unknown), "p99 ≤ 100 ms with 95 % success")
    );
    slow.iter_mut().for_each(|result| result.disturbed = vec!["noise".into()]);
    let Targets(disturbed) = of(&slow);
    assert!(disturbed.iter().all(|held| held.met == Some(ThresholdOutcome::Unknown)), "{disturbed:?}");
    assert!(of(&[]).0.iter().all(|held| held.met.is_none()));
}

#[test]
fn low_success_ratio_alone_misses_the_latency_target() {
    let mut results = sample_results("latency");
    results.truncate(1);
    results[0].disturbed.clear();
    let judged = |value: f64, [lower, upper]: [f64; 2]| {
        let mut result = results[0].clone();
        result.scenario.target.success = 0.99;
        let found = result.metrics.iter_mut().find(|one| one.key.name() == "success_ratio").unwrap();
        found.lower = Some(lower);
        found.value = value;
        found.upper = Some(upper);
        let Targets([latency, ..]) = Targets::of(&[&result]);
        latency
    };
    let missed = judged(0.67, [0.6, 0.73]);
    assert_eq!(
        (missed.met, missed.evidence.as_str()),
        (Some(ThresholdOutcome::No), "67 % success in latency")
    );
    assert_eq!(missed.target, "p99 ≤ 100 ms with 99 % success");
    assert_eq!(judged(0.985, [0.97, 0.995]).met, Some(ThresholdOutcome::Unknown));
    assert_eq!(judged(1.0, [1.0, 1.0]).met, Some(ThresholdOutcome::Yes));
    assert_eq!(judged(0.0, [0.0, 0.0]).met, Some(ThresholdOutcome::No));
}

fn all_results(material: &Material) -> String {
    crate::overview::all_results(material, &RunSummary::of(material), &Default::default()).into_string()
}

fn sample_results(scenario: &str) -> Vec<ScenarioResult> {
    samples::run().results.into_iter().filter(|result| result.scenario.name == scenario).collect()
}

fn material_with(results: Vec<ScenarioResult>) -> Material {
    samples::material_from_results("a", RunResults { results, analysis: None, ..samples::run() })
}

#[test]
fn ranking_is_computed_over_all_runs() {
    let mut first = sample_results("resources");
    let mut second = sample_results("resources");
    first.iter_mut().chain(&mut second).for_each(|result| result.promise = "the same".into());
    first.retain(|result| result.protocol == "raft-rs");
    second.retain(|result| result.protocol == "openraft");
    let cpu = second[0].metrics.iter_mut().find(|one| one.key.name() == "cpu_ns_per_commit").unwrap();
    cpu.lower = Some(0.9);
    cpu.value = 1.0;
    cpu.upper = Some(1.1);
    second[0].phases.iter_mut().for_each(|phase| phase.intervals.clear());
    let story = RunSummary::of(&Material::together(vec![material_with(first), material_with(second)]));
    let group = &story.costs[0][0].groups[0];
    let rows: Vec<_> = group.rows.iter().map(|row| (row.protocol.as_str(), row.place)).collect();
    assert_eq!(rows, [("openraft", Some(1)), ("raft-rs", Some(2))]);
    assert!(group.verdict.starts_with("openraft is ahead of raft-rs by "), "{}", group.verdict);
}

#[test]
fn remeasured_row_replaces_the_earlier_one_in_ranking() {
    let first = samples::material();
    let mut again = sample_results("resources");
    again.retain(|result| result.protocol == "openraft");
    let cpu = again[0].metrics.iter_mut().find(|one| one.key.name() == "cpu_ns_per_commit").unwrap();
    cpu.lower = Some(0.9);
    cpu.value = 1.0;
    cpu.upper = Some(1.1);
    again[0].phases.iter_mut().for_each(|phase| phase.intervals.clear());
    let story = RunSummary::of(&Material::together(vec![first, material_with(again)]));
    let rows: Vec<_> =
        story.costs[0][0].groups[0].rows.iter().map(|row| (row.protocol.as_str(), row.place)).collect();
    assert_eq!(rows, [("openraft", Some(1)), ("raft-rs", Some(2))]);
}

#[test]
fn same_guarantee_under_two_plans_gives_two_groups() {
    let mut results = sample_results("fault_tolerance");
    for result in &mut results {
        result.promise = "the same".into();
    }
    let mut others = results.clone();
    for other in &mut others {
        other.protocol += "-other";
        other.scenario.replicas += 2;
    }
    results.retain(|result| result.scenario.replicas == 3);
    others.retain(|result| result.scenario.replicas == 5);
    let story = RunSummary::of(&material_with([results, others].concat()));
    let groups: Vec<_> = story.leader[0]
        .groups
        .iter()
        .map(|group| {
            (group.title.as_str(), group.rows.len(), group.rows.iter().all(|row| row.place.is_some()))
        })
        .collect();
    assert_eq!(groups, [("the same, with replicas = 3", 2, true), ("the same, with replicas = 5", 2, true)]);
}

#[test]
fn verdicts_on_exact_counts_have_no_chance_caveat() {
    let exact =
        |row: BoardRow| BoardRow { metric: Metric { class: Class::Exact, ..row.metric.clone() }, ..row };
    let equal = vec![exact(row("a", 24.0, None, None)), exact(row("b", 24.0, None, None))];
    assert_eq!(verdict(equal, Better::Lower), "a and b are the same");
    let alike = vec![exact(row("a", 62.52, None, None)), exact(row("b", 62.48, None, None))];
    assert_eq!(verdict(alike.clone(), Better::Higher), "a and b are the same");
    let bounds = alike.into_iter().map(|row| BoardRow { kind: NumberKind::AtLeast, ..row });
    assert_eq!(verdict(bounds.collect(), Better::Higher), "not ranked: a 62.5, b 62.5");
    let bare = vec![exact(row("a", 23.0, None, None)), exact(row("b", 24.0, None, None))];
    assert_eq!(verdict(bare, Better::Lower), "a is ahead of b");
    let seeds = |[lower, value, upper]: [f64; 3], place: usize| {
        let mut row = exact(row("", value, Some(place), None));
        row.metric.lower = Some(lower);
        row.metric.upper = Some(upper);
        row.metric.n = 5;
        row.ratio = (place > 1).then_some(Ratio { value: 1.5, lower: None, upper: None, p: None });
        row.name = place.to_string();
        row
    };
    let apart = vec![seeds([1.0, 2.0, 3.0], 1), seeds([4.0, 5.0, 6.0], 2)];
    assert_eq!(verdict(apart, Better::Lower), "1 is ahead of 2 by 1.50×");
    let overlapping = vec![seeds([1.0, 2.0, 5.0], 1), seeds([4.0, 5.0, 6.0], 1)];
    assert!(verdict(overlapping, Better::Lower).starts_with("no significant difference"));
}

#[test]
fn the_floor_gets_no_cost_from_another_load_and_each_number_names_its_scenario() {
    let mut run = samples::run();
    let mut floor = run.results.iter().find(|row| row.scenario.name == "latency").unwrap().clone();
    floor.protocol = consensus_bench_data::results::NO_OP.into();
    run.results.push(floor);
    let story = RunSummary::of(&samples::material_from_results("a", run));
    assert_eq!(story.costs.len(), 1);
    let verdicts: Vec<_> = story.protocols.iter().map(|one| one.verdict.as_str()).collect();
    let [first, .., floor] = verdicts[..] else { panic!("{verdicts:?}") };
    assert!(
        first.contains(&format!("{} in {}", story.costs[0][0].label, story.costs[0][0].scenario)),
        "{first}"
    );
    assert!(!floor.contains("per commit") && floor.contains(" in latency"), "{floor}");
}
