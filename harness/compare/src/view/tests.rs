//! Tests of what a reader gets first: the decision, the causes and the grid.

use crate::findings::Findings;
use crate::policy::Policy;
use crate::verdict::{
    Explanation, Finding, FindingVerdict, LibraryChange, Objection, Report, Scope, Shift, VerdictEffect,
    same_program_finding,
};
use consensus_bench_data::metric::{self, Key};
use consensus_bench_run::workloads::PATHS;

use super::*;

/// Returns a finding with the verdict that its change has under a tolerance of 3 %.
fn finding(row: &str, key: &Key, relative: f64) -> Finding {
    let better = key.quantity().better;
    let is_loss = (relative > 0.0) == (better == consensus_bench_data::results::Better::Lower);
    let verdict = if is_loss { FindingVerdict::Regressed } else { FindingVerdict::Improved };
    let shift =
        Shift { relative, lower: relative - 0.01, upper: relative + 0.01, p: 0.0, pairs: 9, detectable: 0.0 };
    Finding {
        metric: Some(key.clone()),
        unit: key.quantity().unit.into(),
        better,
        verdict: if relative.abs() < 0.03 { FindingVerdict::Passed } else { verdict },
        base: Some(1e3),
        head: Some(1e3 * (1.0 + relative)),
        shift: Some(shift),
        tolerance: 0.03,
        ..Finding::about(row, VerdictEffect::Block)
    }
}

fn blamed(finding: Finding, function: &str) -> Finding {
    let causes = vec![format!("+152 ns in {function} (a)")];
    Finding {
        explanation: Explanation { function: Some(function.into()), causes, ..Explanation::default() },
        ..finding
    }
}

fn report(timings: impl IntoIterator<Item = Finding>) -> Report {
    let mut found = Findings::default();
    found.timings.findings.extend(timings);
    found.report(Scope::Stored, ["before".into(), "this run".into()], &[], &Policy::shipped().unwrap())
}

fn workload(index: usize, relative: f64) -> Finding {
    finding(&format!("{}/a", PATHS[index].name), metric::TOTAL_CPU_NS, relative)
}

fn headings(report: &Report) -> Vec<String> {
    causes(report, false).into_iter().map(|cause| cause.heading).collect()
}

#[test]
fn one_function_behind_many_losses_is_one_cause_on_one_screen() {
    let of_commit = [(metric::CPU_NS_PER_COMMIT, 0.18), (metric::THROUGHPUT_PER_S, -0.15)];
    let losses = of_commit.map(|(key, relative)| finding("commit/a", key, relative));
    let losses = losses.into_iter().chain((0..10).map(|index| workload(index, 0.1 + 0.2 * index as f64)));
    let others =
        ["b", "c", "d"].map(|name| finding(&format!("commit/{name}"), metric::CPU_NS_PER_COMMIT, 0.01));
    let report = Report {
        command_for_row: Some("cargo bench -- --baseline before --exact".into()),
        ..report(losses.map(|loss| blamed(loss, "checksum")).chain(others))
    };
    insta::assert_snapshot!(screen(&report));
    assert_eq!(full_text(&report).matches(" → ").count(), 12);
}

#[test]
fn five_functions_are_five_causes_and_a_value_without_one_joins_none() {
    let planted = (0..10).map(|index| blamed(workload(index, 0.5), &format!("scan{}", index / 2)));
    let found = headings(&report(planted.chain([workload(10, 9.0)])));
    assert_eq!(found.len(), 6, "{found:?}");
    assert_eq!(found[5], "a is also worse in values whose cause is not known:");
}

#[test]
fn the_same_functions_are_one_cause_in_either_order_and_their_gains_another() {
    let shared = |index, relative, [first, second]: [&str; 2]| {
        let mut one = blamed(workload(index, relative), first);
        one.explanation.others.push(second.into());
        one
    };
    let values = [shared(0, 0.5, ["a", "b"]), shared(1, 0.4, ["b", "a"]), shared(2, -0.4, ["a", "b"])];
    let report = report(values.into_iter().chain([blamed(workload(3, 0.3), "b")]));
    let sizes: Vec<usize> = causes(&report, false).iter().map(|cause| cause.values.len()).collect();
    assert_eq!(sizes, [2, 1, 1]);
}

#[test]
fn a_change_of_the_library_is_shown_with_its_function_and_blocks_nothing() {
    let with_library = |is_notable| {
        let mut whole = blamed(finding("idle/a", metric::TOTAL_INSTRUCTIONS, 0.004), "Raft::tick");
        whole.explanation.library = Some(LibraryChange { relative: 0.02, is_notable });
        let mut found = Findings::default();
        found.instructions.findings.push(whole);
        screen(&found.report(Scope::Stored, ["a".into(), "b".into()], &[], &Policy::shipped().unwrap()))
    };
    let text = with_library(true);
    assert!(
        text.contains("Passed") && text.contains("Raft::tick") && text.contains("library +2.0 %"),
        "{text}"
    );
    assert!(!with_library(false).contains("Raft::tick"));
}

#[test]
fn a_loss_under_a_setting_gets_a_command_with_that_setting() {
    let text = screen(&report([finding("idle/a/b_flag=1", metric::TOTAL_MESSAGES, 0.5)]));
    assert!(text.contains("run --scenario idle/a --set 'b_flag=1'"), "{text}");
}

#[test]
fn equal_signatures_say_nothing_about_the_cpu() {
    let mut found = Findings::default();
    found
        .counts
        .findings
        .extend([metric::TOTAL_SIGNATURES, metric::TOTAL_MESSAGES].map(|key| finding("idle/a", key, 0.0)));
    let text =
        screen(&found.report(Scope::Stored, ["a".into(), "b".into()], &[], &Policy::shipped().unwrap()));
    assert!(text.contains("network") && !text.contains("CPU"), "{text}");
}

#[test]
fn a_gain_in_the_rate_leads_the_gains_and_no_loss_hides_it() {
    let gains =
        (0..8).map(|index| workload(index, -0.9)).chain([finding("commit/a", metric::THROUGHPUT_PER_S, 7.0)]);
    let report = report(gains.chain([workload(8, 0.67)]));
    assert!(causes(&report, false)[1].effects[0].starts_with("commit/a commits/s 1.00k/s → 8.00k/s, +700 %"));
    let text = screen(&report);
    assert!(text.contains("+67 % worse") && text.contains("-90 % better"), "{text}");
}

#[test]
fn the_grid_fits_a_hundred_columns_if_every_cost_has_changed() {
    let keys = consensus_bench_run::workloads::COUNTS.into_iter().chain([
        metric::THROUGHPUT_PER_S,
        metric::TOTAL_CPU_NS,
        metric::LONGEST_PAUSE_NS,
    ]);
    let text = screen(&report(keys.map(|key| finding("idle/tendermint-mac", key, 2.12))));
    assert!(text.lines().all(|line| line.chars().count() <= 100), "{text}");
}

#[test]
fn the_decision_says_whether_the_change_is_blocked_and_why() {
    let of_row = |verdict| Finding { verdict, ..Finding::about("snapshot/b", VerdictEffect::Block) };
    let warning = Finding { effect: VerdictEffect::Warn, ..finding("idle/a", metric::HELD_HEAP_BYTES, 0.06) };
    let open = Finding { verdict: FindingVerdict::Inconclusive, ..workload(1, 0.04) };
    let with_gap =
        Report { obstacles: vec![(Objection::Gap, "a row is new".into())], ..report([workload(0, 0.0)]) };
    let reports = [
        report([workload(0, 0.0)]),
        report([workload(0, 0.0), open.clone()]),
        report([open]),
        report([workload(0, -0.2)]),
        report([warning, finding("idle/a", metric::TOTAL_ALLOCATIONS, -0.48)]),
        report([workload(0, 0.2), of_row(FindingVerdict::Missing)]),
        report([workload(0, 0.2), of_row(FindingVerdict::Unsafe)]),
        report([workload(0, 0.0), same_program_finding("why".into())]),
        with_gap,
    ];
    insta::assert_snapshot!(reports.map(|report| decision(&report).line).join("\n"), @r"
    Passed: no change was found in 1 value
    Passed: no change was found in 2 values, but a loss is not ruled out in 1
    No verdict: nothing could be judged
    Passed: a is better in CPU time (-20 %)
    Passed with a warning: a is worse in held heap (+6.0 %), and a is better in allocations (-48 %)
    Blocked: a is worse in CPU time (+20 %), and snapshot/b fails
    Blocked: b violates a guarantee, and a is worse in CPU time (+20 %)
    No verdict: the changed sources gave the base's program
    No verdict: a row is new
    ");
}

#[test]
fn a_count_has_its_unit_and_the_digits_that_tell_the_sides_apart() {
    let sides = |head| {
        let count = Finding {
            base: Some(25_191_211.0),
            head: Some(head),
            shift: None,
            ..finding("idle/a", metric::HELD_HEAP_BYTES, 0.1)
        };
        Value { tier: crate::verdict::Tier::Exact, finding: &count }.sides_text()
    };
    assert_eq!(sides(26_730_982.0), ["25.2 MB", "26.7 MB"]);
    assert_eq!(sides(25_191_212.0), ["25191211 bytes", "25191212 bytes"]);
}
