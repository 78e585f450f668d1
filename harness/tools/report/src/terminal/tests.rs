//! Tests of the terminal summary.

use consensus_bench_advise::measured::{CPU_SHARE, MedianShift, enter_trial};
use consensus_bench_data::metric;
use consensus_bench_data::results::{
    Advice, Change, Confidence, Effect, Evidence, Outcome, RunResults, Severity,
};
use consensus_bench_data::scenario::StorageConfig;

use super::*;
use crate::material::RunProfile;
use crate::samples;

#[test]
fn the_summary_fits_its_width_and_says_the_same_without_colours() {
    let material = samples::material();
    let plain = summary(&material, false);
    assert!(plain.lines().all(|line| line.chars().count() <= FAMILY_TABLE_WIDTH), "{plain}");
    assert!(!plain.contains('\u{1b}'));
    let coloured = summary(&material, true);
    let codes = regex::Regex::new("\u{1b}\\[[0-9]+m").unwrap();
    assert!(codes.is_match(&coloured));
    assert_eq!(codes.replace_all(&coloured, ""), plain);
    insta::assert_snapshot!(plain);
}

/// Returns the stored run with rows of fixed work and of a long life for raft-rs.
fn with_fixed_work(change: impl Fn(&mut ScenarioResult)) -> Material {
    use consensus_bench_data::results::Metric;
    use consensus_bench_data::scenario::Scenarios;

    let mut material = samples::material();
    let rows = &mut material.runs[0].results;
    rows.retain(|row| row.protocol == "raft-rs" && row.throughput.is_none());
    rows.iter_mut().for_each(|row| row.disturbed.clear());
    let measured = |key, value, bounds| Metric::measured(key, value, bounds, 5);
    let cpu = measured(metric::CPU_NS_PER_COMMIT, 2_310.0, Some((2_200.0, 2_500.0)));
    let life =
        [(metric::LIFE_COMMANDS, 4e5), (metric::SETTLED_HEAP_BYTES, 13e6), (metric::LONGEST_PAUSE_NS, 7e6)];
    for (scenario, metrics) in [
        ("fixed_work", vec![measured(metric::THROUGHPUT_PER_S, 410e3, Some((390e3, 430e3))), cpu]),
        ("fixed_work_wal", vec![measured(metric::THROUGHPUT_PER_S, 150e3, Some((80e3, 190e3)))]),
        ("long_life", life.map(|(key, value)| measured(key, value, None)).into()),
    ] {
        let plan = Scenarios::of_profile("quick").unwrap().take(scenario).unwrap();
        let mut row = ScenarioResult {
            scenario: plan,
            metrics,
            phases: Vec::new(),
            resources: None,
            ..rows[0].clone()
        };
        change(&mut row);
        rows.push(row);
    }
    material
}

fn cells_of_raft_rs(summary: &str) -> Vec<&str> {
    let line = summary.lines().find(|line| line.starts_with(" raft-rs ")).unwrap();
    line.split("  ").map(str::trim).filter(|cell| !cell.is_empty()).collect()
}

#[test]
fn the_summary_is_one_table_with_a_short_legend() {
    let shown = summary(&with_fixed_work(|_| ()), false);
    let cells = cells_of_raft_rs(&shown);
    assert_eq!(cells[2..5], ["410k (390k to 430k)", "80.0k to 190k", "2.31 µs"], "{shown}");
    assert_eq!(cells[7..9], ["13.0 MB", "7.00 ms"], "{shown}");
    assert_eq!(cells.len(), 2 + 8, "{shown}");
    let legend: Vec<_> =
        shown.lines().skip(3).take_while(|line| !line.is_empty() && !line.contains(['✓', '?'])).collect();
    assert!(legend.len() <= 3 && !legend.concat().contains(':'), "{shown}");
    assert!(legend[0].starts_with(" Rates were measured with 256 requests in flight"), "{shown}");
}

#[test]
fn the_page_has_the_other_conditions_and_names_only_recorded_compactions() {
    let page = crate::page::page(&with_fixed_work(|_| ()));
    assert!(page.contains("those of 300k commands") && page.contains("those of 400k commands"));
    assert!(!page.contains("They follow") && !page.contains("interval of compaction"));
    let page =
        crate::page::page(&with_fixed_work(|row| row.record.compacted_by = Some("kept_entries=9".into())));
    assert!(page.contains("They follow raft-rs's kept_entries=9."));
}

#[test]
fn the_legend_keeps_to_three_lines_with_every_caveat() {
    let material = with_fixed_work(|row| {
        row.disturbed.push("busy".into());
        row.settings.insert("read_percent".into(), 50.0);
    });
    for columns in [60, 80, 120] {
        let legend = short_legend(&families(&material), columns);
        assert!(legend.len() <= 3 && legend.concat().ends_with("conditions."), "{legend:?}");
    }
    assert!(short_legend(&families(&material), 120).concat().contains("50 %"));
}

#[test]
fn success_stands_once_beside_the_percentiles() {
    let mut material = with_fixed_work(|_| ());
    assert!(!summary(&material, false).contains("  success"));
    for one in material.runs[0].results.iter_mut().flat_map(|row| &mut row.metrics) {
        if one.key == metric::SUCCESS_RATIO {
            one.value = 0.97;
        }
    }
    let shown = summary(&material, false);
    assert_eq!(
        cells_of_raft_rs(&shown).iter().filter(|cell| cell.contains("97 %")).collect::<Vec<_>>(),
        [&"97 %"],
        "{shown}"
    );
}

#[test]
fn a_star_marks_times_and_rates_but_neither_cpu_time_nor_memory() {
    let shown = summary(&with_fixed_work(|row| row.disturbed.push("busy".into())), false);
    let starred: Vec<_> = cells_of_raft_rs(&shown).into_iter().filter(|cell| cell.ends_with('*')).collect();
    assert_eq!(starred, ["410k (390k to 430k) *", "80.0k to 190k *", "7.00 ms *"], "{shown}");
}

#[test]
fn summary_reports_no_success_after_a_failure() {
    let mut material = samples::material();
    let run = &mut material.runs[0];
    run.results.retain(|result| result.scenario.name == "latency");
    run.results.iter_mut().for_each(|result| result.disturbed.clear());
    let well = "✓ all targets that were measured are met";
    let tell =
        |material: &Material| summary(material, false).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(tell(&material).contains(well), "{}", tell(&material));
    assert!(ending(&material, false).lines().all(|line| line.chars().count() <= SUMMARY_WIDTH));
    let mut failed = material.clone();
    failed.runs[0].results[1].outcome = Outcome::Failed { reason: "no cluster".into() };
    let mut ended = material.clone();
    ended.runs[0].complete = false;
    let mut interrupted = material.clone();
    interrupted.runs[0].results[1].outcome = Outcome::Interrupted;
    for (material, expected) in [
        (failed, "✗ openraft failed: latency: no cluster"),
        (ended, "did not finish"),
        (interrupted, "† 1 of the results were interrupted"),
    ] {
        let reported = tell(&material);
        assert!(reported.contains(expected) && !reported.contains(well), "{reported}");
    }
}

#[test]
fn summary_reports_missed_target_of_protocol_outside_family_table() {
    let mut material = samples::material();
    let results = &mut material.runs[0].results;
    results.retain(|result| result.scenario.name != "resources");
    for result in results.iter_mut() {
        result.disturbed.clear();
        result.family = if result.protocol == "openraft" { "paxos" } else { "raft" }.into();
    }
    let mut swim = results.iter().find(|result| result.scenario.name == "latency").unwrap().clone();
    swim.protocol = "swim".into();
    swim.family = "gossip".into();
    let success = swim.metrics.iter_mut().find(|metric| metric.key.name() == "success_ratio").unwrap();
    success.lower = Some(0.1);
    success.value = 0.17;
    success.upper = Some(0.2);
    results.push(swim);
    assert!(is_by_family(&material));
    let shown = summary(&material, false);
    assert!(shown.contains("✗ swim misses") && shown.contains("17 % success"), "{shown}");
    material.runs[0].results.last_mut().unwrap().disturbed = vec!["noise".into()];
    let shown = summary(&material, false);
    assert!(shown.contains("? swim: this run can't tell") && !shown.contains('✓'), "{shown}");
}

#[test]
fn two_rows_of_one_protocol_are_told_apart() {
    let mut material = samples::material();
    let mut durable = material.runs[0].results.iter().find(|one| one.protocol == "raft-rs").unwrap().clone();
    durable.scenario.storage = StorageConfig::Wal;
    material.runs[0].results.retain(|one| one.scenario.name == durable.scenario.name);
    material.runs[0].results.push(durable);
    let reported = summary(&material, false);
    assert!(reported.contains("raft-rs [memory]") && reported.contains("raft-rs [wal]"), "{reported}");
}

#[test]
fn a_sparkline_shows_an_outage() {
    let mut commits = vec![40; 100];
    commits[30..60].fill(0);
    assert_eq!(sparkline(&commits, 10), "███   ████");
    assert_eq!(sparkline(&[0, 10, 80, 10, 10], 9), " ▅█▅▅", "a burst does not flatten the rest");
    assert_eq!((sparkline(&[], 9), sparkline(&[0, 0], 9)), (String::new(), "  ".into()));
}

#[test]
fn long_words_are_cut_and_lines_are_wrapped() {
    let lines = wrap_paragraph(&format!("{} {}", "word ".repeat(40), "x".repeat(200)), 2);
    assert!(lines.len() > 2 && lines.iter().all(|line| line.chars().count() <= SUMMARY_WIDTH), "{lines:?}");
}

fn recommendation_for(change: Change) -> Recommendation {
    Recommendation {
        rule: "costly-function".into(),
        protocol: "raft-rs".into(),
        scenario: "resources".into(),
        cell: None,
        severity: Severity::Medium,
        impact: 0.2,
        change,
        with: Default::default(),
        reason: String::new(),
        evidence: Vec::new(),
        expected: Some(less_cpu_time(0.85)),
        confidence: Confidence::Medium,
        status: Status::Untested,
    }
}

fn less_cpu_time(ratio: f64) -> Effect {
    Effect {
        metric: "cpu_ns_per_commit".into(),
        ratio,
        lower: ratio - 0.01,
        upper: ratio + 0.01,
        basis: String::new(),
    }
}

fn hotspot() -> Recommendation {
    let share = Evidence {
        what: CPU_SHARE.into(),
        value: 0.2,
        threshold: None,
        unit: "1".into(),
        source: String::new(),
    };
    let change = Change::Code { place: "raft/src/raft.rs:7 (Raft::step)".into(), action: String::new() };
    Recommendation { evidence: vec![share], ..recommendation_for(change) }
}

fn setting(name: &str, status: Status) -> Recommendation {
    let mut one = recommendation_for(Change::Setting { name: name.into(), from: 0.0, to: 1_000.0 });
    let shifts = [("cpu_ns_per_commit", 12e3, 9e3), ("response_ns_p50", 20e3, 550e3)]
        .map(|(metric, before, after)| MedianShift { metric: metric.into(), before, after });
    enter_trial(&mut one, status, &shifts, 0);
    one
}

fn confirmed() -> Status {
    Status::Verified { effect: less_cpu_time(0.75), disturbed: Default::default() }
}

/// Returns the summary with raft-rs in this family and openraft in another.
fn two_family_summary(family: &str, recommendations: Vec<Recommendation>) -> String {
    let mut material = samples::material();
    for result in material.runs.iter_mut().flat_map(|run| &mut run.results) {
        result.family = if result.protocol == "openraft" { "paxos" } else { family }.into();
    }
    material.advice = Some(Advice { recommendations, ..Advice::default() });
    summary(&material, false)
}

#[test]
fn several_families_are_one_table_with_a_next_step_for_each() {
    let advice = vec![setting("linger_us", confirmed()), hotspot(), setting("batch_us", confirmed())];
    let shown = two_family_summary("raft", advice);
    assert!(shown.lines().count() <= 40, "{shown}");
    insta::assert_snapshot!(shown);
}

#[test]
fn setting_without_confirmed_gain_is_not_recommended() {
    let effect = || less_cpu_time(0.75);
    let none = Default::default;
    for status in [
        Status::Untested,
        Status::Inconclusive { effect: effect(), disturbed: none() },
        Status::Refuted { effect: effect(), disturbed: none() },
        Status::Refused { reason: String::new() },
        Status::Verified { effect: effect(), disturbed: [("threads waited".into(), 20)].into() },
        Status::Verified { effect: less_cpu_time(0.98), disturbed: none() },
    ] {
        let shown = two_family_summary("raft", vec![setting("batch_us", status)]);
        assert!(shown.contains("raft-rs: nothing to recommend"), "{shown}");
    }
}

#[test]
fn prove_command_is_not_offered_for_gossip() {
    let shown = two_family_summary("gossip", vec![hotspot()]);
    assert!(shown.contains("takes 20 % of the CPU time") && !shown.contains("verify"), "{shown}");
}

#[test]
fn setting_of_the_driver_is_no_step_in_any_summary() {
    let mut one_scenario = samples::material();
    one_scenario.runs[0].results.retain(|row| row.scenario.name == "latency");
    for (name, is_advised) in [("linger_us", false), ("batch_us", true)] {
        let recommendations = vec![setting(name, confirmed())];
        assert_eq!(two_family_summary("raft", recommendations.clone()).contains(name), is_advised);
        one_scenario.advice = Some(Advice { recommendations, ..Advice::default() });
        assert_eq!(summary(&one_scenario, false).contains(name), is_advised);
    }
}

#[test]
fn step_fits_its_line_and_keeps_its_function() {
    let material = samples::material();
    let at = |place: &str| Change::Code { place: place.into(), action: "spread this work out".into() };
    let words = |step: Recommendation| step_in_words(&material, &step).0;
    let deep = format!("{}mod.rs:33 (Authenticator::of)", "folder/".repeat(10));
    assert_eq!(
        words(Recommendation { change: at(&deep), ..hotspot() }),
        "mod.rs:33 (Authenticator::of) takes 20 % of the CPU time"
    );
    let pause = |place: &str| Recommendation {
        rule: consensus_bench_run::bottlenecks::LONG_LIFE.into(),
        reason: "it pauses for 147 ms after 229k commands".into(),
        ..recommendation_for(at(place))
    };
    assert!(
        words(pause("TimeBoundCache::insert (iroh-gossip)")).ends_with("(iroh-gossip): spread this work out")
    );
    assert!(
        words(pause("TimeBoundCache::expire_until (iroh-gossip)")).ends_with("expire_until (iroh-gossip)")
    );
    assert_eq!(words(setting(&"x".repeat(200), confirmed())).chars().count(), 105);
}

#[test]
fn a_run_of_one_question_ends_without_a_summary() {
    let mut material = with_fixed_work(|_| ());
    material.runs[0].results.extend(samples::rows().into_iter().filter(|row| row.protocol != "raft-rs"));
    for rows in material.scenarios() {
        let run = RunResults { results: rows.all.into_iter().cloned().collect(), ..samples::run() };
        let tables = brief_tables(&run.results);
        let one = samples::material_from_results("one", run);
        let ending = ending(&one, false);
        assert!(!ending.contains("Summary"), "{ending}");
        assert_eq!(summary(&one, false), format!("{tables}\n\n{ending}"));
    }
}

#[test]
fn the_share_of_the_harness_comes_only_from_the_runs_own_profile() {
    use consensus_bench_profile::{
        FoundProfile, Frame, ProfileFiles, ProfiledBuild, ProfiledWorkload, Samples, Stack, attribute,
    };

    let frames = vec![Frame { function: "protocol_core::applied::apply".into(), file: String::new() }];
    let samples = Samples {
        stacks: vec![Stack { thread: "cluster".into(), frames, samples: 400 }],
        ..Samples::default()
    };
    let profiled =
        ProfiledWorkload { scenario: "fixed_work".into(), protocol: "raft-rs".into(), ..Default::default() };
    let attribution = attribute(&samples, profiled, None);
    let folder = tempfile::tempdir().unwrap();
    let files = ProfileFiles::write(folder.path(), &samples, &attribution).unwrap();
    let mut material = with_fixed_work(|_| ());
    material.profiles = vec![RunProfile { profile: FoundProfile { files, attribution }, svg: String::new() }];
    assert_eq!(cells_of_raft_rs(&summary(&material, false))[4], "2.31 µs");
    ProfiledBuild::add_run(folder.path(), &material.runs[0].run_id).unwrap();
    assert_eq!(cells_of_raft_rs(&summary(&material, false))[4], "2.31 µs (100 %)");
}
