//! Renders a report as JUnit XML for CI systems. A tier is a test suite, and a finding is a test case. Each suite has a
//! case for the tier itself, so that a tier without findings still shows that it ran. A case fails only if the
//! command does, so a loss that only warns or is merely *Worse* is a passing case with its numbers.

use std::time::Duration;

use super::words::{not_run_reason, sanitize};
use super::{Value, headline, rivals};
use consensus_bench_data::escape::printable;
use consensus_bench_process::exit::EXIT_OK;
use quick_junit::{NonSuccessKind, SerializeError, TestCase, TestCaseStatus, TestSuite};

use crate::verdict::{FindingVerdict, Report, Scope, TierReport, TierStatus};

/// The name of the report, and the class name of the tiers' own cases.
const REPORT_NAME: &str = "consensus-bench gate";
/// The name of the suite and the case that fail for an objection to the whole comparison.
const DECISION: &str = "decision";
/// The case name for a finding about a whole row.
const WHOLE_ROW_CASE: &str = "the row as a whole";

/// Renders a report as JUnit XML.
pub fn junit(report: &Report) -> Result<String, SerializeError> {
    let mut junit = quick_junit::Report::new(REPORT_NAME);
    junit.set_time(report.tiers.iter().map(duration).fold(Duration::ZERO, Duration::saturating_add));
    for tier in &report.tiers {
        junit.add_test_suite(suite(report, tier));
    }
    // Not every objection belongs to a finding or a tier.
    if report.decision().exit_code != EXIT_OK && junit.failures + junit.errors == 0 {
        let status = with_message(TestCaseStatus::non_success(NonSuccessKind::Error), &headline(report).line);
        let mut suite = TestSuite::new(DECISION);
        suite.add_test_case(case(REPORT_NAME, DECISION, status, ""));
        junit.add_test_suite(suite);
    }
    junit.to_string()
}

fn suite(report: &Report, tier: &TierReport) -> TestSuite {
    let mut suite = TestSuite::new(format!("tier {} {}", tier.tier.number(), tier.tier));
    suite.set_time(duration(tier));
    suite.add_test_case(case_of_tier(tier));
    suite.add_test_cases(
        tier.findings.iter().map(|finding| case_of_finding(report, Value { tier: tier.tier, finding })),
    );
    let notes = report
        .notes
        .iter()
        .chain(&report.advice)
        .chain(&tier.notes)
        .chain(&tier.fine_print)
        .map(|note| sanitize(note));
    let again = format!("To reproduce: {}", printable(report.reproduce.trim()));
    suite.set_system_out(
        [headline(report).line].into_iter().chain(notes).chain([again]).collect::<Vec<_>>().join("\n"),
    );
    suite
}

/// Returns the tier's duration, or zero if its `seconds` is not a valid duration.
fn duration(tier: &TierReport) -> Duration {
    Duration::try_from_secs_f64(tier.seconds).unwrap_or_default()
}

fn case_of_tier(tier: &TierReport) -> TestCase {
    let status = match &tier.status {
        TierStatus::Ran => TestCaseStatus::success(),
        TierStatus::Omitted(omission, _) if omission.is_excused() => TestCaseStatus::skipped(),
        TierStatus::Omitted(..) => TestCaseStatus::non_success(NonSuccessKind::Error),
    };
    let status = match not_run_reason(tier) {
        Some(why) => with_message(status, &why),
        None => status,
    };
    case(REPORT_NAME, tier.tier.name(), status, &format!("{} values judged", tier.judged))
}

fn case_of_finding(report: &Report, value: Value<'_>) -> TestCase {
    let finding = value.finding;
    let remark = Some(value.remark()).filter(|remark| !remark.is_empty());
    let mut parts = if report.scope == Scope::Protocols && value.is_cost() {
        vec![rivals::describe(report, &value)]
    } else {
        [value.verdict_text()].into_iter().chain(value.numbers()).collect()
    };
    parts.extend(remark);
    let sentence = parts.join("; ");
    let is_tolerated = value.objection().is_some_and(|objection| report.tolerates(objection));
    let status = if value.is_blocking() && !is_tolerated {
        let kind = if finding.omission().is_some() { NonSuccessKind::Error } else { NonSuccessKind::Failure };
        let mut failure = TestCaseStatus::non_success(kind);
        failure.set_type(finding.verdict().name()).set_description(&sentence);
        with_message(failure, &sentence)
    } else if finding.verdict() == FindingVerdict::Inconclusive {
        with_message(TestCaseStatus::skipped(), &sentence)
    } else {
        TestCaseStatus::success()
    };
    let metric = sanitize(&super::json::Finding::from(finding).metric);
    let name = if metric.is_empty() { WHOLE_ROW_CASE } else { &metric };
    case(&sanitize(&finding.row), name, status, &sentence)
}

fn with_message(mut status: TestCaseStatus, message: &str) -> TestCaseStatus {
    status.set_message(message);
    status
}

/// Creates a test case. Only a passing case gets `output`, because the others already have it in their message.
fn case(class: &str, name: &str, status: TestCaseStatus, output: &str) -> TestCase {
    let has_passed = matches!(status, TestCaseStatus::Success { .. });
    let mut case = TestCase::new(name, status);
    case.set_classname(class);
    if has_passed {
        case.set_system_out(output);
    }
    case
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::view::samples;

    /// Returns each suite's name with its numbers of passed, failed, skipped and error cases.
    fn counts(xml: &str) -> Vec<(String, [usize; 4])> {
        let report = quick_junit::Report::deserialize_from_str(xml).unwrap();
        let of = |suite: &TestSuite| {
            let mut counts = [0; 4];
            for case in &suite.test_cases {
                counts[match &case.status {
                    TestCaseStatus::Success { .. } => 0,
                    TestCaseStatus::NonSuccess { kind: NonSuccessKind::Failure, .. } => 1,
                    TestCaseStatus::Skipped { .. } => 2,
                    TestCaseStatus::NonSuccess { .. } => 3,
                }] += 1;
            }
            (suite.name.to_string(), counts)
        };
        report.test_suites.iter().map(of).collect()
    }

    #[test]
    fn a_reader_finds_tiers_as_suites_and_findings_as_cases() {
        let xml = junit(&samples::everything()).unwrap();
        let expected = [
            ("tier 0 safety", [1, 1, 0, 0]),
            ("tier 1 exact", [3, 3, 0, 0]),
            ("tier 1 instructions", [0, 0, 1, 0]),
            ("tier 2 paired", [3, 1, 2, 0]),
            // Warnings fail nothing.
            ("tier 3 targets", [2, 0, 0, 0]),
        ];
        assert_eq!(counts(&xml), expected.map(|(name, counts)| (name.to_string(), counts)));
        insta::assert_snapshot!(xml);
    }

    #[test]
    fn a_command_that_fails_has_a_case_that_fails() {
        let mut idle = samples::pass();
        idle.tiers.iter_mut().for_each(|tier| tier.judged = 0);
        let xml = junit(&idle).unwrap();
        assert_eq!(counts(&xml)[2], (DECISION.into(), [0, 0, 0, 1]));
    }

    #[test]
    fn a_note_on_the_whole_report_is_kept() {
        let report = Report { notes: vec!["the sides differ".into()], ..samples::pass() };
        assert!(junit(&report).unwrap().contains("the sides differ"));
    }

    #[test]
    fn a_tier_without_findings_has_a_passing_case() {
        let xml = junit(&samples::pass()).unwrap();
        assert_eq!(
            counts(&xml),
            [("tier 0 safety".to_string(), [1, 0, 0, 0]), ("tier 1 exact".to_string(), [1, 0, 0, 0])]
        );
    }

    #[test]
    fn failed_tier_or_skipped_required_tier_is_an_error() {
        let mut report = samples::pass();
        report.tiers[0].status = TierStatus::Omitted(crate::verdict::Omission::Error, "it broke".into());
        report.tiers[1].status = TierStatus::Omitted(crate::verdict::Omission::Required, "no tool".into());
        let xml = junit(&report).unwrap();
        assert!(counts(&xml).iter().all(|(_, counts)| *counts == [0, 0, 0, 1]), "{xml}");
        assert!(xml.contains("message=\"not run, which the policy forbids: no tool\""), "{xml}");
    }

    #[test]
    fn stored_results_that_are_worse_fail_a_case_only_on_request() {
        let mut report = Report { scope: Scope::Stored, ..samples::everything() };
        report.tiers.retain(|tier| tier.tier == crate::verdict::Tier::Paired);
        let xml = junit(&report).unwrap();
        assert!(xml.contains("Worse: raft-rs is worse") && xml.contains("worse; 1.52"), "{xml}");
        assert_eq!((counts(&xml)[0].1, report.decision().exit_code), ([4, 0, 2, 0], 0));
        report.demands.fails_on_regression = true;
        assert_eq!((counts(&junit(&report).unwrap())[0].1, report.decision().exit_code), ([3, 1, 2, 0], 3));
    }

    proptest! {
        #[test]
        fn a_case_fails_if_and_only_if_the_command_does(
            report in samples::any_report(),
            scope in prop::sample::select(&[Scope::Gate, Scope::Proof, Scope::Programs, Scope::Protocols, Scope::Stored][..]),
            fails_on_regression: bool,
            is_strict: bool,
        ) {
            let report = Report { scope, demands: crate::verdict::Demands { fails_on_regression, is_strict }, ..report };
            let has_failed = counts(&junit(&report).unwrap()).iter().any(|(_, [_, failed, _, errors])| failed + errors > 0);
            prop_assert_eq!(has_failed, report.decision().exit_code != EXIT_OK);
        }

        #[test]
        fn no_text_breaks_the_xml(report in samples::any_report()) {
            let xml = junit(&report).unwrap();
            let read = quick_junit::Report::deserialize_from_str(&xml).unwrap();
            prop_assert_eq!(read.test_suites.iter().filter(|suite| *suite.name != *DECISION).count(), report.tiers.len());
            for (suite, tier) in read.test_suites.iter().zip(&report.tiers) {
                prop_assert_eq!(suite.test_cases.len(), tier.findings.len() + 1);
                for (case, finding) in suite.test_cases[1..].iter().zip(&tier.findings) {
                    let fails = matches!(case.status, TestCaseStatus::NonSuccess { .. });
                    prop_assert_eq!(fails, Value { tier: tier.tier, finding }.is_blocking());
                }
            }
            // The characters that XML 1.0 allows.
            let is_blank = |c| matches!(c, '\t' | '\n' | '\r');
            let is_mark = |c| matches!(c, '\u{20}'..='\u{d7ff}' | '\u{e000}'..='\u{fffd}' | '\u{10000}'..);
            let is_allowed = |c: char| is_blank(c) || is_mark(c);
            prop_assert!(xml.chars().all(is_allowed), "{xml:?}");
        }
    }
}
