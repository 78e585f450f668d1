use consensus_bench_data::exact_values::ExactValues;
use consensus_bench_data::results::{Outcome, RunResults};
use consensus_bench_data::scenario::{ExactPlan, Scenario, StorageConfig, Work};
use consensus_bench_data::{files, topology};
use consensus_bench_store::NamedRuns;

use super::*;

fn side(name: &str, runs: Vec<RunResults>) -> NamedRuns {
    NamedRuns { name: name.into(), runs }
}

/// Compares the sample with a modified copy of itself.
fn compare_with_edited(change: impl FnOnce(&mut RunResults)) -> Comparison {
    let mut changed = files::sample_run();
    change(&mut changed);
    compare_rows(&side("main", vec![files::sample_run()]), &side("this run", vec![changed]))
}

fn scale(row: &mut ScenarioResult, name: &str, factor: f64) {
    let metric = row.metrics.iter_mut().find(|metric| metric.key.name() == name).unwrap();
    metric.value *= factor;
    metric.lower = metric.lower.map(|lower| lower * factor);
    metric.upper = metric.upper.map(|upper| upper * factor);
}

fn verdict_of(row: &ComparedRow, name: &str) -> Verdict {
    row.metrics.iter().find(|metric| metric.name == name).unwrap().verdict
}

#[test]
fn stored_timings_never_get_a_verdict() {
    let comparison = compare_with_edited(|run| scale(&mut run.results[0], "cpu_ns_per_commit", 9.0));
    assert_eq!(comparison.rows.len(), 2);
    let mut metrics = comparison.rows.iter().flat_map(|row| &row.metrics);
    assert!(metrics.all(|metric| metric.verdict == Verdict::Unknown));
    let changed =
        comparison.rows[0].metrics.iter().find(|metric| metric.name == "cpu_ns_per_commit").unwrap();
    assert!((changed.ratio.unwrap() - 9.0).abs() < 1e-9);
    assert!(
        comparison.refused.is_empty() && comparison.only_in_a.is_empty() && comparison.only_in_b.is_empty()
    );
}

#[test]
fn run_that_serves_nothing_is_worse() {
    let comparison = compare_with_edited(|run| scale(&mut run.results[0], "throughput_per_s", 0.0));
    assert_eq!(verdict_of(&comparison.rows[0], "throughput_per_s"), Verdict::Worse);
}

#[test]
fn exact_metrics_are_compared_for_equality_on_any_machine() {
    let exact = |run: &mut RunResults, factor: f64| {
        run.results.truncate(1);
        for metric in &mut run.results[0].metrics {
            metric.class = if metric.key.name() == "bytes_per_commit" { Class::Exact } else { metric.class };
        }
        scale(&mut run.results[0], "bytes_per_commit", factor);
    };
    let mut a = files::sample_run();
    let mut b = files::sample_run();
    let mut other = files::sample_run();
    exact(&mut a, 1.0);
    exact(&mut b, 1.0);
    exact(&mut other, 1.0 + 1e-12);
    b.manifest.machine.fingerprint = "another".into();
    other.manifest.machine.fingerprint = "another".into();
    let comparison = compare_rows(&side("a", vec![a.clone()]), &side("b", vec![b]));
    let row = &comparison.rows[0];
    assert_eq!(row.metrics.len(), 1);
    assert_eq!(verdict_of(row, "bytes_per_commit"), Verdict::Same);
    assert_eq!(
        row.notes,
        ["measured on different machines (0f3a9c21d4e7, another): only exact metrics are compared"]
    );
    let comparison = compare_rows(&side("a", vec![a]), &side("b", vec![other]));
    assert_eq!(verdict_of(&comparison.rows[0], "bytes_per_commit"), Verdict::Differs);
}

#[test]
fn what_cannot_be_compared_is_refused_with_the_first_reason() {
    type Edit = fn(&mut RunResults);
    let cases: [(Edit, &str); 13] = [
        (|run| run.results[0].outcome = Outcome::Interrupted, "head: it was interrupted"),
        (
            |run| run.results[0].outcome = Outcome::Failed { reason: "no leader".into() },
            "head: it failed: no leader",
        ),
        (|run| run.results[0].outcome = Outcome::Unsafe, "head: it violated safety"),
        (|run| run.results[0].safety.checked = false, "head: its safety was not checked"),
        (|run| run.results[0].scenario.payload_bytes = 256, "scenario differs: payload_bytes 128 ≠ 256"),
        (
            |run| run.results[0].scenario.phases[1].rate_per_s = 20e3,
            "scenario differs: phase[1].rate_per_s 10000.0 ≠ 20000.0",
        ),
        (|run| run.results[0].scenario.phases.truncate(1), "scenario differs: phase 2 entries ≠ 1 entries"),
        (
            |run| run.results[0].scenario.network.base_port = Some(7000),
            "scenario differs: network.base_port none ≠ 7000",
        ),
        (
            |run| run.results[0].timing.election_min_ms = 300.0,
            "timing differs: election_min_ms 150.0 ≠ 300.0",
        ),
        (|run| run.results[0].family = "paxos".into(), "family differs: raft ≠ paxos"),
        (
            |run| run.results[0].commit_means = "sent".into(),
            "definition of a commit differs: a majority has the command in its log ≠ sent",
        ),
        (|run| run.schema_version = 0, "results schema differs: 1 ≠ 0"),
        (
            |run| run.manifest.machine.fingerprint = "another".into(),
            "measured on different machines (0f3a9c21d4e7, another), and the row has no exact metric",
        ),
    ];
    for (edit, expected) in cases {
        let comparison = compare_with_edited(edit);
        assert_eq!(comparison.refused[0].reason, expected);
        assert_eq!(comparison.refused[0].name, "high_load raft-rs [channel, memory]");
    }
}

#[test]
fn deliberate_setting_changes_are_compared_and_listed() {
    let comparison = compare_with_edited(|run| {
        let result = &mut run.results[0];
        result.timing.election_min_ms = 1_000.0;
        result.settings.insert("election_min_ms".into(), 1_000.0);
        result.scenario.target.success = 0.5;
        result.scenario.hooks.pre.push("true".into());
    });
    assert_eq!(comparison.refused, []);
    let row = &comparison.rows[0];
    let set = SettingDifference { name: "election_min_ms".into(), a: None, b: Some(1_000.0) };
    assert_eq!(row.settings, [set]);
    assert_eq!(
        row.notes[..2],
        ["scenario differs: target.success 0.95 ≠ 0.5", "scenario differs: hooks.pre 0 entries ≠ 1 entries"]
    );
}

#[test]
fn another_harness_is_named() {
    let mut earlier = files::sample_run();
    earlier.manifest.harness_version = "0.0.1".into();
    let comparison = compare_rows(&side("a", vec![earlier]), &side("b", vec![files::sample_run()]));
    assert!(comparison.rows[0].notes.iter().any(|note| note == OTHER_HARNESS));
}

#[test]
fn the_folder_of_a_topology_is_not_a_difference() {
    let over = |reference: &str| {
        let plan = ExactPlan { topologies: vec![reference.into()], ..ExactPlan::default() };
        Scenario { work: Work::Exact(plan), ..Scenario::named("a") }
    };
    assert_eq!(same_scenario(&over("maps/ours.toml"), &over("ours.toml")), Ok(()));
    assert!(same_scenario(&over("maps/ours.toml"), &over("maps/theirs.toml")).is_err());
}

/// Returns a run over a custom topology, with the file's content stored in the manifest.
fn run_with_topology(file: &str, one_way_ms: f64, about: &str) -> RunResults {
    let mut run = files::sample_run();
    run.results.truncate(1);
    let plan = ExactPlan { topologies: vec![file.into()], ..ExactPlan::default() };
    run.results[0].scenario.work = Work::Exact(plan);
    let text =
        format!("name = \"ours\"\nabout = \"{about}\"\nregions = [\"a\"]\none_way_ms = [[{one_way_ms}]]");
    run.manifest.topologies.insert(file.into(), topology::parse(file, &text).unwrap());
    run
}

#[test]
fn a_topology_whose_file_was_edited_is_another_network() {
    let reason = |a: RunResults, b: RunResults| {
        let comparison = compare_rows(&side("a", vec![a]), &side("b", vec![b]));
        comparison.refused.first().map(|refused| refused.reason.clone())
    };
    let before = || run_with_topology("ours.toml", 50.0, "before");
    assert_eq!(
        reason(before(), run_with_topology("ours.toml", 60.0, "after")).as_deref(),
        Some("the network has changed: topology ours.toml differs: one_way_ms[0][0] 50.0 ≠ 60.0")
    );
    assert_eq!(reason(before(), run_with_topology("maps/ours.toml", 50.0, "in other words")), None);
    let mut older = before();
    older.manifest.topologies.clear();
    assert_eq!(reason(older, run_with_topology("ours.toml", 60.0, "")), None, "nothing was kept of it");
}

#[test]
fn rows_without_a_partner_and_rows_with_two_are_named() {
    let mut a = files::sample_run();
    a.results[1].scenario.storage = StorageConfig::Wal;
    let mut b = files::sample_run();
    b.results.push(b.results[0].clone());
    let comparison = compare_rows(&side("a", vec![a]), &side("b", vec![b]));
    assert_eq!(comparison.only_in_a, ["high_load openraft [channel, wal]"]);
    assert_eq!(comparison.only_in_b, ["high_load openraft [channel, memory]"]);
    assert!(comparison.refused[0].reason.starts_with("the base has 1 results of this row and the head 2: "));
}

#[test]
fn a_baseline_of_several_runs_is_compared_row_by_row() {
    let split: Vec<RunResults> = files::sample_run()
        .results
        .into_iter()
        .map(|result| RunResults { results: vec![result], ..files::sample_run() })
        .collect();
    let comparison = compare_rows(&side("main", split), &side("latest", vec![files::sample_run()]));
    assert_eq!(comparison.rows.len(), 2);
}

#[test]
fn a_comparison_is_shown_with_all_that_a_reader_must_know() {
    let comparison = compare_with_edited(|run| {
        let mut refused = run.results[1].clone();
        run.manifest.commit = Some("fd39e89".into());
        run.results[1].scenario.storage = StorageConfig::Wal;
        let result = &mut run.results[0];
        result.implementation = "raft 0.8.0".into();
        result.disturbed = vec!["run delay 3.1 % of wall time".into()];
        result.settings = [("max_batch".to_string(), 128.0), ("window".to_string(), 4.0)].into();
        scale(result, "throughput_per_s", 1.1);
        scale(result, "response_ns_p50", 1.25);
        scale(result, "success_ratio", 0.9);
        result.metrics.retain(|metric| metric.key.name() != "service_ns_p50");
        let bytes = result.metrics.iter_mut().find(|metric| metric.key.name() == "bytes_per_commit").unwrap();
        bytes.unit = "KiB".into();
        refused.scenario.payload_bytes = 256;
        run.results.push(refused);
    });
    let shown = comparison.to_string();
    assert!(shown.lines().all(|line| line.chars().count() <= 120), "{shown}");
    insta::assert_snapshot!(shown);
}

#[test]
fn a_row_with_other_settings_is_not_compared_with_committed_counts() {
    let mut row = files::sample_run().results.remove(0);
    (row.scenario.work, row.settings) = (Work::Path, [("batch".into(), 3.0)].into());
    let found = compare_rows_exact(&ExactValues::of([&row]), [(&row, other_settings(&row, &[].into()))]);
    assert_eq!(found.refused[0].reason, "it ran with batch = 3, but the committed row used the defaults");
    assert!(found.rows_gone.is_empty());
}

#[test]
fn a_time_that_time_outs_have_entered_is_a_bound_without_a_ratio() {
    use consensus_bench_data::metric::{RESPONSE_NS_MEAN, SUCCESS_RATIO};

    let run = |success: f64| {
        let mut run = files::sample_run();
        run.results.truncate(1);
        let like = Metric {
            lower: None,
            upper: None,
            ..run.results[0].metric(metric::RESPONSE_NS_P99).unwrap().clone()
        };
        run.results[0].metrics = vec![
            Metric { key: RESPONSE_NS_MEAN.clone(), value: 5e7, ..like.clone() },
            Metric { key: SUCCESS_RATIO.clone(), value: success, unit: "1".into(), ..like },
        ];
        side("side", vec![run])
    };
    let comparison = compare_rows(&run(1.0), &run(0.6));
    let mean = &comparison.rows[0].metrics[0];
    assert_eq!((mean.a.bound, mean.b.bound, mean.ratio), (None, Some(Bound::AtLeast(5e7)), None));
    assert!(comparison.to_string().contains("≥ 50.0 ms"), "{comparison}");
}
