//! Tests of what a reader gets first: the decision, the causes and the grid.

use crate::edits::{EditedFile, EditedFunction};
use crate::findings::Findings;
use crate::verdict::{
    Change, Explanation, Fact, Finding, FindingVerdict, LibraryChange, Omission, Report, SOURCES_ROW, Scope,
    Shift, SideDescription, Tier, TierReport, VerdictEffect,
};
use consensus_bench_data::metric::{self, Key};
use consensus_bench_run::workloads::PATHS;
use proptest::prelude::*;

use super::*;

/// Returns a finding with the verdict that its change has under a tolerance of 3 %.
fn finding(row: &str, key: &Key, relative: f64) -> Finding {
    let better = key.quantity().better;
    let is_loss = (relative > 0.0) == (better == consensus_bench_data::results::Better::Lower);
    let verdict = if is_loss { FindingVerdict::Regressed } else { FindingVerdict::Improved };
    let shift =
        Shift { relative, lower: relative - 0.01, upper: relative + 0.01, p: 0.0, pairs: 9, detectable: 0.0 };
    let verdict = if relative.abs() < 0.03 { FindingVerdict::Passed } else { verdict };
    let change = Change {
        shift: Some(shift),
        tolerance: 0.03,
        ..Change::of(key).judged(verdict, [1e3, 1e3 * (1.0 + relative)])
    };
    Finding::new(row, Fact::Change(change), VerdictEffect::Block)
}

fn blamed(mut finding: Finding, function: &str) -> Finding {
    let causes = vec![format!("+152 ns in {function} (a)")];
    finding.change_mut().unwrap().explanation =
        Explanation { function: Some(function.into()), causes, ..Explanation::default() };
    finding
}

fn report(timings: impl IntoIterator<Item = Finding>) -> Report {
    let mut found = Findings::default();
    found.timings.findings.extend(timings);
    report_of(found)
}

fn report_of(mut found: Findings) -> Report {
    found.timings.judged = found.iter().filter_map(Finding::change).count();
    found.report(Scope::Stored, ["before".into(), "this run".into()])
}

/// Returns the report with these functions as edited, on the lines 10, 20 and so on of one file.
fn with_edits(report: Report, names: &[&str]) -> Report {
    let function = |(name, line): (&&str, usize)| EditedFunction {
        name: name.to_string(),
        lines: Some(10 * line..=10 * line + 5),
    };
    let functions = names.iter().zip(1..).map(function).collect();
    let file = EditedFile {
        path: "a/src/lib.rs".into(),
        package: "a".into(),
        in_package: "src/lib.rs".into(),
        before: String::new(),
        functions,
    };
    Report { edits: [file].into(), ..report }
}

fn workload(index: usize, relative: f64) -> Finding {
    finding(&format!("{}/a", PATHS[index].name), metric::TOTAL_CPU_NS, relative)
}

fn headings(report: &Report) -> Vec<String> {
    causes(report, false).into_iter().map(|cause| cause.heading).collect()
}

#[test]
fn a_change_from_or_to_a_bound_is_a_bound_without_an_interval() {
    let numbers = |are_bounds| {
        let mut finding = finding("cost/a", metric::WAIT_NS_MEAN, 0.5);
        finding.change_mut().unwrap().are_bounds = are_bounds;
        Value { tier: Tier::Exact, finding: &finding }.numbers().unwrap()
    };

    assert!(numbers([false, false]).ends_with(", +50 % [+49 %, +51 %]"));
    assert!(numbers([false, true]).ends_with(", ≥ +50 %"));
    assert!(numbers([true, false]).ends_with(", ≤ +50 %"));
    assert!(numbers([true, true]).ends_with(", bound +50 %"));
}

#[test]
fn one_function_behind_many_losses_is_one_cause_on_one_screen() {
    let of_commit = [(metric::CPU_NS_PER_COMMIT, 0.18), (metric::THROUGHPUT_PER_S, -0.15)];
    let losses = of_commit.map(|(key, relative)| finding("commit/a", key, relative));
    let losses = losses.into_iter().chain((0..10).map(|index| workload(index, 0.1 + 0.2 * index as f64)));
    let others =
        ["b", "c", "d"].map(|name| finding(&format!("commit/{name}"), metric::CPU_NS_PER_COMMIT, 0.01));
    let report = Report {
        again: Some("cargo bench -- --baseline before --exact commit/a".into()),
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
        one.change_mut().unwrap().explanation.others.push(second.into());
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
        whole.change_mut().unwrap().explanation.library = Some(LibraryChange { relative: 0.02, is_notable });
        let mut found = Findings::default();
        found.instructions.findings.push(whole);
        screen(&report_of(found))
    };
    let text = with_library(true);
    assert!(
        text.contains("Passed") && text.contains("Raft::tick") && text.contains("library +2.0 %"),
        "{text}"
    );
    assert!(!with_library(false).contains("Raft::tick"));
}

#[test]
fn the_row_to_repeat_is_the_largest_loss_and_has_a_setting_only_if_all_have() {
    let varied = finding("idle/a/b_flag=1", metric::TOTAL_MESSAGES, 0.9);
    let usual = [0.1, 0.5].map(|by| finding(&format!("loss{by}/a"), metric::TOTAL_MESSAGES, by));
    assert_eq!(*report([varied.clone()]).row_to_repeat().unwrap(), "idle/a/b_flag=1");
    assert_eq!(*report(usual.into_iter().chain([varied])).row_to_repeat().unwrap(), "loss0.5/a");
}

#[test]
fn one_edited_function_is_one_cause_wherever_its_cost_lands() {
    let losses =
        [blamed(workload(0, 0.5), "Queue::pop"), blamed(workload(1, 0.4), "Disk::sync"), workload(2, 0.3)];
    let report = with_edits(report(losses), &["Raft::step"]);
    let [cause] = &causes(&report, false)[..] else { panic!("{:?}", headings(&report)) };
    assert!(cause.heading.contains("Queue::pop"), "{}", cause.heading);
    assert_eq!(cause.effects.last().unwrap(), "edited: Raft::step (a/src/lib.rs:10)");
}

#[test]
fn two_edited_functions_that_are_blamed_are_two_causes() {
    let report = with_edits(
        report([blamed(workload(0, 0.5), "tick"), blamed(workload(1, 0.4), "step")]),
        &["Raft::step", "Raft::tick"],
    );
    let edits: Vec<String> =
        causes(&report, false).into_iter().map(|mut cause| cause.effects.pop().unwrap()).collect();
    assert!(
        edits[0].starts_with("edited: Raft::tick (a/src/lib.rs:20)")
            && edits[1].starts_with("edited: Raft::step"),
        "{edits:?}"
    );
}

#[test]
fn if_behaviour_differs_the_count_that_changed_most_leads() {
    let mut found = Findings::default();
    let counts =
        [(metric::TOTAL_MESSAGES, 0.1), (metric::TOTAL_LOG_WRITES, 21.0), (metric::TOTAL_ALLOCATIONS, 42.0)];
    found.counts.findings.extend(counts.map(|(key, relative)| finding("idle/a", key, relative)));
    found.timings.findings.push(finding("commit/a", metric::THROUGHPUT_PER_S, -0.3));
    let report = report_of(found);
    assert!(headline(&report).line.starts_with("Worse: a is worse in log writes"), "{:?}", headline(&report));
    let effects = causes(&report, false).remove(0).effects;
    assert!(effects[0].contains("log writes") && effects[1].contains("commits/s"), "{effects:?}");
}

#[test]
fn a_pass_has_no_next_step_and_a_loss_has_a_command_that_works_from_the_top() {
    let in_folder = |report| Report {
        folder: Some("./bench".into()),
        again: Some("gate".into()),
        advice: vec!["paths".into()],
        ..report
    };
    assert_eq!(next_steps(&in_folder(report([workload(0, 0.0)]))), []);
    assert_eq!(
        next_steps(&in_folder(report([workload(0, 0.5)])))[0].paste,
        Some(Paste::Commands("(cd ./bench && gate)".into()))
    );
}

#[test]
fn a_report_points_once_to_the_help_for_its_outcome() {
    let sections = |report: &Report| -> Vec<String> {
        let text = screen(report);
        let rests = text.split("troubleshooting.md#").skip(1);
        rests.map(|rest| rest.split(' ').next().unwrap().to_string()).collect()
    };
    let loss = report([workload(0, 0.5), workload(1, 0.5)]);
    assert_eq!(sections(&loss), [""; 0], "a loss against a baseline blocks nothing");
    assert_eq!(sections(&Report { scope: Scope::Gate, ..loss }), ["the-gate-blocked-me"]);
    assert_eq!(sections(&report([workload(0, 0.0)])), [""; 0]);
    assert_eq!(sections(&report([])), ["nothing-was-judged"]);
    let change = Change::of(metric::TOTAL_CPU_NS).judged(FindingVerdict::Inconclusive, [1e3, 1.1e3]);
    let open = Finding::new("idle/a", Fact::Change(change), VerdictEffect::Block);
    assert_eq!(sections(&report([workload(0, 0.0), open])), ["a-verdict-is-inconclusive"]);
}

#[test]
fn an_acceptance_is_folded_in_a_comment() {
    let comment = markdown(&Report { acceptance: Some("[[slowdown]]".into()), ..report([workload(0, 0.5)]) });
    let (_, folded) = comment.split_once("<details><summary>Or accept it").unwrap();
    assert!(folded.split_once("</details>").unwrap().0.contains("[[slowdown]]"), "{comment}");
}

#[test]
fn two_protocols_get_both_values_and_their_ratio() {
    let text = |relative: f64| {
        let rate = finding("commit/openraft", metric::THROUGHPUT_PER_S, relative);
        let sides = ["raft-rs", "openraft"].map(SideDescription::named);
        let report = Report {
            scope: Scope::Protocols,
            base: Some(sides[0].clone()),
            head: sides[1].clone(),
            ..report([rate])
        };
        (screen(&report), report.decision().exit_code)
    };
    let (slower, code) = text(-0.325);
    assert!(
        slower.starts_with("raft-rs commits 1.48 times as many commands per second as openraft\n"),
        "{slower}"
    );
    assert!(
        ["1.00k/s", "675/s", "1.48 [1.46, 1.50]"].iter().all(|part| slower.contains(part)) && code == 3,
        "{slower}"
    );
    assert!(
        ["Blocked", "worse", "loss", "base", "head"].iter().all(|word| !slower.contains(word)),
        "{slower}"
    );
    assert!(text(1.0).0.starts_with("openraft commits 2.00 times as many"));
    assert!(text(0.01).0.starts_with("Neither raft-rs nor openraft is shown to commit more"));
}

#[test]
fn an_interrupted_comparison_of_two_protocols_has_no_answer() {
    let findings = [
        finding("with_log/openraft", metric::CPU_NS_PER_COMMIT, 0.5),
        Finding::omitted("commit/openraft", Omission::Interrupted, "interrupted"),
    ];
    let report = Report { scope: Scope::Protocols, ..report(findings) };
    assert_eq!(headline(&report).line, "No verdict: the comparison was interrupted");
    assert_eq!(report.decision().exit_code, 130);
}

#[test]
fn no_view_of_two_protocols_has_the_words_of_a_change() {
    let findings = [
        finding("commit/openraft", metric::THROUGHPUT_PER_S, -0.325),
        finding("commit/openraft", metric::CPU_NS_PER_COMMIT, -0.2),
        Finding::omitted("over_tcp/openraft", Omission::Unsupported, "it has no sockets"),
    ];
    let [base, head] = ["raft-rs", "openraft"].map(SideDescription::named);
    let report = Report { scope: Scope::Protocols, base: Some(base), head, ..report(findings) };
    for view in [full_text(&report), markdown(&report).replace('\\', ""), junit(&report).unwrap()] {
        assert!(
            ["1.48 [1.46, 1.50]", "675/s", "not judged"].iter().all(|part| view.contains(part)),
            "{view}"
        );
        assert!(["worse", "better", "base", "head", "→"].iter().all(|word| !view.contains(word)), "{view}");
    }
}

#[test]
fn a_proof_says_whether_it_has_shown_less_time() {
    let proof = |tier, key| {
        let tiers = vec![TierReport {
            judged: 1,
            findings: vec![finding("idle/a", key, -0.2)],
            ..TierReport::new(tier)
        }];
        headline(&Report { scope: Scope::Proof, tiers, ..report([]) }).line
    };
    assert!(
        proof(Tier::Exact, metric::TOTAL_ALLOCATIONS)
            .starts_with("Proven: a is better in allocations of idle (-20 %) but in no timing,")
    );
    assert!(
        proof(Tier::Paired, metric::TOTAL_CPU_NS)
            .starts_with("Proven: a is better in CPU time of idle (-20 %), with no loss")
    );
}

#[test]
fn equal_signatures_say_nothing_about_the_cpu() {
    let mut found = Findings::default();
    found
        .counts
        .findings
        .extend([metric::TOTAL_SIGNATURES, metric::TOTAL_MESSAGES].map(|key| finding("idle/a", key, 0.0)));
    let text = screen(&report_of(found));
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
    let keys = metric::WORKLOAD_COUNTS.iter().copied().chain([
        metric::THROUGHPUT_PER_S,
        metric::TOTAL_CPU_NS,
        metric::LONGEST_PAUSE_NS,
    ]);
    let text = screen(&report(keys.map(|key| finding("idle/tendermint-mac", key, 2.12))));
    assert!(text.lines().all(|line| line.chars().count() <= 100), "{text}");
}

#[test]
fn the_decision_says_whether_the_change_is_blocked_and_why() {
    let of_row = |fact| Finding::new("snapshot/b", fact, VerdictEffect::Block);
    let warning = Finding { effect: VerdictEffect::Warn, ..finding("idle/a", metric::HELD_HEAP_BYTES, 0.06) };
    let mut open = workload(1, 0.04);
    open.change_mut().unwrap().verdict = FindingVerdict::Inconclusive;
    let reports = [
        report([workload(0, 0.0)]),
        report([workload(0, 0.0), open.clone()]),
        report([]),
        report([workload(0, -0.2)]),
        report([warning, finding("idle/a", metric::TOTAL_ALLOCATIONS, -0.48)]),
        report([workload(0, 0.2), of_row(Fact::Failure)]),
        report([workload(0, 0.2), of_row(Fact::Violation(None))]),
        report([workload(0, 0.0), Finding::omitted(SOURCES_ROW, Omission::SameProgram, "why")]),
        report([workload(0, 0.2), of_row(Fact::Omitted(Omission::Error))]),
        report([workload(0, 0.2)]),
    ];
    insta::assert_snapshot!(reports.map(|report| headline(&report).line).join("\n"), @r"
    Passed: no change was found in 1 value
    Passed: no loss beyond the tolerances, but a loss is not ruled out in CPU time of large_commands/a
    No verdict: nothing could be judged
    Passed: a is better in CPU time (-20 %)
    Passed with a warning: a is worse in held heap (+6.0 %), and a is better in allocations (-48 %)
    Blocked: a is worse in CPU time (+20 %), and snapshot/b fails
    Blocked: b violates a guarantee, and a is worse in CPU time (+20 %)
    Passed: the changed sources gave the base's program
    No verdict: snapshot/b could not be judged, and a is worse in CPU time (+20 %)
    Worse: a is worse in CPU time (+20 %)
    ");
}

#[test]
fn a_pass_names_its_largest_changes_and_every_view_has_them() {
    let count = |key, head| {
        let change =
            Change { tolerance: 0.02, ..Change::of(key).judged(FindingVerdict::Passed, [1e3, head]) };
        Finding::new("loss/a", Fact::Change(change), VerdictEffect::Block)
    };
    let mut found = Findings::default();
    found.counts.findings =
        vec![count(metric::TOTAL_ALLOCATIONS, 1e3), count(metric::TOTAL_MESSAGES, 1_019.0)];
    found.timings.findings.push(finding("commit/a", metric::CPU_NS_PER_COMMIT, 0.016));
    found.timings.findings.push(finding("commit/a", metric::RESPONSE_NS_P50, 0.005));
    let report = Report { scope: Scope::Programs, ..report_of(found) };

    assert_eq!(
        headline(&report).line,
        "Passed: no loss beyond the tolerances. The largest changes: messages +1.9 % in loss/a, CPU/commit +1.6 % in commit/a"
    );
    for text in [full_text(&report), markdown(&report), json_text(&(&report).into()).unwrap()] {
        assert!(text.contains("total_messages"), "{text}");
        assert!(!text.contains("total_allocations"), "{text}");
    }
}

#[test]
fn a_gain_hides_no_open_value_and_no_tolerated_loss() {
    let mut open = finding("commit/a", metric::RESPONSE_NS_P50, 0.4);
    open.change_mut().unwrap().verdict = FindingVerdict::Inconclusive;
    let mut report = report([finding("commit/a", metric::CPU_NS_PER_COMMIT, -0.2), open, workload(0, 0.02)]);

    let line = headline(&report).line;
    assert!(line.contains("(-20 %), but a loss is not ruled out in p50 of commit/a."), "{line}");
    assert!(line.contains("The largest tolerated losses: CPU time +2.0 %"), "{line}");

    report.demands.is_strict = true;
    assert_eq!(headline(&report).line, "No verdict: a loss is not ruled out in p50 of commit/a");
    assert_eq!(report.decision().exit_code, 4);
}

#[test]
fn new_failures_lead_the_report() {
    let mut found = Findings::default();
    found.counts.findings.push(finding("idle/a", metric::TOTAL_MESSAGES, 0.9));
    found.timings.findings.push(blamed(finding("commit/a", metric::CPU_NS_PER_COMMIT, 0.5), "retry"));
    found.timings.findings.push(finding("commit/a", metric::SUCCESS_RATIO, -0.04));
    let report = report_of(found);

    assert_eq!(headline(&report).line, "Worse: a is worse in success (-4.0 %)");
    assert!(causes(&report, false)[0].effects[0].contains("success"), "{}", screen(&report));
}

#[test]
fn a_count_has_its_unit_and_the_digits_that_tell_the_sides_apart() {
    let sides = |head| {
        let change =
            Change::of(metric::HELD_HEAP_BYTES).judged(FindingVerdict::Regressed, [25_191_211.0, head]);
        let count = Finding::new("idle/a", Fact::Change(change), VerdictEffect::Block);
        Value { tier: Tier::Exact, finding: &count }.sides_text()
    };
    assert_eq!(sides(26_730_982.0), ["25.2 MB", "26.7 MB"]);
    assert_eq!(sides(25_191_212.0), ["25191211 bytes", "25191212 bytes"]);
}

#[test]
fn a_summary_gives_each_cause_once() {
    insta::assert_snapshot!(screen(&samples::everything()));
}

#[test]
fn a_change_is_told_with_all_that_led_to_the_verdict() {
    let shown = full_text(&samples::everything());
    assert!(shown.lines().all(|line| line.chars().count() <= 100), "{shown}");
    insta::assert_snapshot!(shown);
}

#[test]
fn a_pass_is_short() {
    insta::assert_snapshot!(full_text(&samples::pass()));
}

proptest! {
    #[test]
    fn no_text_moves_the_cursor(report in samples::any_report()) {
        let shown = full_text(&report) + &screen(&report);
        prop_assert!(!shown.chars().any(|c| c.is_control() && c != '\n'), "{shown:?}");
    }
}
