//! The objections to a change, and the one function that turns them into an exit code.

use crate::shift::FindingVerdict;
use consensus_bench_process::exit::{
    EXIT_BASELINE, EXIT_INCONCLUSIVE, EXIT_OK, EXIT_REGRESSION, EXIT_TOOL, EXIT_UNSAFE,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::finding::{Finding, Topic, VerdictEffect};
use super::tier::{TierReport, TierStatus};

/// A reason not to pass a change. The more certain ones come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Objection {
    /// A guarantee is violated.
    Violation,
    /// A cost is worse.
    Loss,
    /// A benchmark of the head fails.
    Failure,
    /// Only the base has a protocol, a benchmark or a metric.
    Absence,
    /// The committed counts are out of date.
    Outdated,
    /// The base is missing or unusable.
    NoBaseline,
    /// The disk has no room for the comparison.
    NoRoom,
    /// A tier did not run to its end.
    Unfinished,
    /// A value may be worse.
    Inconclusive,
    /// A row that was asked for is not compared.
    Gap,
}

/// The sides that a command compares. Each kind has its exit codes and its form of JSON.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Scope {
    /// Two commits, in the tiers of the gate.
    #[default]
    Gate,
    /// Two programs or protocols.
    Programs,
    /// Two runs or baselines.
    Stored,
}

/// The flags that make more objections fail a command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Demands {
    /// Whether `--fail-on-regression` was given.
    pub fails_on_regression: bool,
    /// Whether `--strict` was given.
    pub is_strict: bool,
}

/// Returns the exit code of a command that has these objections.
pub fn exit_code(objections: impl IntoIterator<Item = Objection>, scope: Scope, demands: Demands) -> u8 {
    const ORDER_OF_STORED: [u8; 5] =
        [EXIT_UNSAFE, EXIT_TOOL, EXIT_REGRESSION, EXIT_BASELINE, EXIT_INCONCLUSIVE];
    let is_stored = scope == Scope::Stored;
    let blocks = !is_stored || demands.fails_on_regression;
    let code_of = |objection| match objection {
        Objection::Violation => Some(EXIT_UNSAFE),
        Objection::Loss => blocks.then_some(EXIT_REGRESSION),
        Objection::Failure => Some(if is_stored { EXIT_TOOL } else { EXIT_BASELINE }),
        Objection::Absence | Objection::Outdated => blocks.then_some(EXIT_BASELINE),
        Objection::NoBaseline => Some(EXIT_BASELINE),
        Objection::NoRoom => Some(EXIT_TOOL),
        Objection::Unfinished => blocks.then_some(if is_stored { EXIT_BASELINE } else { EXIT_TOOL }),
        Objection::Inconclusive => demands.is_strict.then_some(EXIT_INCONCLUSIVE),
        Objection::Gap => demands.fails_on_regression.then_some(EXIT_BASELINE),
    };
    let failing = objections.into_iter().filter_map(|objection| Some((objection, code_of(objection)?)));
    let place = |code| ORDER_OF_STORED.iter().position(|other| *other == code).filter(|_| is_stored);
    failing.min_by_key(|&(objection, code)| (place(code), objection)).map_or(EXIT_OK, |(_, code)| code)
}

impl Objection {
    /// Returns what a finding has against a change, whether or not the policy lets it block.
    pub fn of_finding(finding: &Finding) -> Option<Objection> {
        Some(match (finding.verdict, finding.topic) {
            (FindingVerdict::Unsafe, _) => Objection::Violation,
            (FindingVerdict::Regressed, _) => Objection::Loss,
            // Any count that differs from the committed one, even a better one, would hide the next change.
            (FindingVerdict::Changed, _) | (FindingVerdict::Missing, Topic::Record) => Objection::Outdated,
            (FindingVerdict::Missing, Topic::Benchmark) if finding.metric.is_none() => Objection::Failure,
            (FindingVerdict::Missing, _) => Objection::Absence,
            (FindingVerdict::Inconclusive, _) => Objection::Inconclusive,
            (
                FindingVerdict::Improved
                | FindingVerdict::Declared
                | FindingVerdict::Passed
                | FindingVerdict::New,
                _,
            ) => {
                return None;
            }
        })
    }

    /// Returns the objection of a tier that did not run or finish.
    pub fn of_status(status: &TierStatus) -> Option<Objection> {
        match status {
            TierStatus::Ran | TierStatus::NotRun { forbidden: false, .. } => None,
            TierStatus::Failed { of_baseline: true, .. } => Some(Objection::NoBaseline),
            TierStatus::NotRun { .. } | TierStatus::Failed { .. } => Some(Objection::Unfinished),
        }
    }

    /// Returns the objections of tiers, and of their findings that the policy lets block.
    pub(crate) fn of_tiers(tiers: &[TierReport]) -> impl Iterator<Item = Objection> {
        let findings = tiers.iter().flat_map(|tier| &tier.findings);
        let blocking = findings.filter(|finding| finding.effect == VerdictEffect::Block);
        let of_statuses = tiers.iter().filter_map(|tier| Objection::of_status(&tier.status));
        blocking.filter_map(Objection::of_finding).chain(of_statuses)
    }
}

/// The overall verdict of a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum GateVerdict {
    /// The gate has no objection.
    Pass,
    /// Something is inconclusive.
    Inconclusive,
    /// A tier could not run or did not finish.
    ToolFailure,
    /// A baseline is missing, out of date or unusable.
    BaselineMissing,
    /// Something is worse.
    Regression,
    /// A guarantee is violated.
    Unsafe,
}

/// Returns the verdict of the tiers' most certain objection.
pub fn gate_verdict(tiers: &[TierReport]) -> GateVerdict {
    Objection::of_tiers(tiers).min().into()
}

impl From<Option<Objection>> for GateVerdict {
    fn from(objection: Option<Objection>) -> GateVerdict {
        match objection {
            None => GateVerdict::Pass,
            Some(Objection::Violation) => GateVerdict::Unsafe,
            Some(Objection::Loss) => GateVerdict::Regression,
            Some(Objection::NoRoom | Objection::Unfinished) => GateVerdict::ToolFailure,
            Some(Objection::Inconclusive) => GateVerdict::Inconclusive,
            Some(_) => GateVerdict::BaselineMissing,
        }
    }
}

/// Returns the report for a tier that must give a verdict. If the tier judged nothing, it fails instead of passing.
pub fn with_verdict_required(report: TierReport) -> TierReport {
    if report.judged > 0 || gate_verdict(std::slice::from_ref(&report)) != GateVerdict::Pass {
        return report;
    }
    let reason = match &report.status {
        TierStatus::NotRun { reason, .. } => reason,
        _ => "there was nothing to compare with",
    };
    let reason = format!("it judged nothing: {reason}");
    TierReport { status: TierStatus::Failed { reason, of_baseline: true }, ..report }
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::metric::MESSAGES_PER_COMMIT;

    use super::*;
    use crate::verdict::tier::{Tier, empty_report};

    fn finding(verdict: FindingVerdict, effect: VerdictEffect) -> Finding {
        Finding { metric: Some(MESSAGES_PER_COMMIT.clone()), verdict, ..Finding::about("cost/a", effect) }
    }

    fn tier(status: TierStatus, findings: Vec<Finding>) -> TierReport {
        TierReport { status, judged: 1, findings, ..empty_report(Tier::Exact) }
    }

    #[test]
    fn the_worst_finding_that_may_block_decides() {
        use FindingVerdict as Found;
        let verdict = |found: &[(Found, VerdictEffect)]| {
            let findings = found.iter().map(|&(verdict, effect)| finding(verdict, effect)).collect();
            gate_verdict(&[tier(TierStatus::Ran, findings)])
        };
        assert_eq!(verdict(&[]), GateVerdict::Pass);
        assert_eq!(verdict(&[(Found::Regressed, VerdictEffect::Warn)]), GateVerdict::Pass);
        assert_eq!(verdict(&[(Found::Improved, VerdictEffect::Block)]), GateVerdict::Pass);
        assert_eq!(verdict(&[(Found::Changed, VerdictEffect::Block)]), GateVerdict::BaselineMissing);
        let both = [(Found::Missing, VerdictEffect::Block), (Found::Regressed, VerdictEffect::Block)];
        assert_eq!(verdict(&both), GateVerdict::Regression);
        assert_eq!(verdict(&both[..1]), GateVerdict::BaselineMissing);
        let worst = [(Found::Regressed, VerdictEffect::Block), (Found::Unsafe, VerdictEffect::Block)];
        assert_eq!(verdict(&worst), GateVerdict::Unsafe);
        assert_eq!(verdict(&[(Found::Inconclusive, VerdictEffect::Block)]), GateVerdict::Inconclusive);
    }

    #[test]
    fn skipped_tier_passes_only_if_the_policy_allows_it() {
        let not_run =
            |forbidden| tier(TierStatus::NotRun { reason: "no valgrind".into(), forbidden }, vec![]);
        assert_eq!(gate_verdict(&[not_run(false)]), GateVerdict::Pass);
        assert_eq!(gate_verdict(&[not_run(true)]), GateVerdict::ToolFailure);
        let failed = |of_baseline, findings| {
            tier(TierStatus::Failed { reason: "it broke".into(), of_baseline }, findings)
        };
        assert_eq!(gate_verdict(&[failed(false, vec![])]), GateVerdict::ToolFailure);
        assert_eq!(gate_verdict(&[failed(true, vec![])]), GateVerdict::BaselineMissing);
        // Another tier's violation takes precedence.
        let unsafe_tier = tier(TierStatus::Ran, vec![finding(FindingVerdict::Unsafe, VerdictEffect::Block)]);
        assert_eq!(gate_verdict(&[unsafe_tier, failed(true, vec![])]), GateVerdict::Unsafe);
    }

    #[test]
    fn required_tier_that_judged_nothing_does_not_pass() {
        let judged = |judged, status| TierReport { judged, ..tier(status, vec![]) };
        let not_run = || TierStatus::NotRun { reason: "no valgrind".into(), forbidden: false };
        for (report, expected) in [
            (judged(1, TierStatus::Ran), GateVerdict::Pass),
            (judged(0, TierStatus::Ran), GateVerdict::BaselineMissing),
            (judged(0, not_run()), GateVerdict::BaselineMissing),
        ] {
            let before = report.clone();
            let after = with_verdict_required(report);
            assert_eq!(gate_verdict(std::slice::from_ref(&after)), expected, "{before:?}");
            // The function is idempotent.
            assert_eq!(with_verdict_required(after.clone()), after);
        }
        let TierStatus::Failed { reason, .. } = with_verdict_required(judged(0, not_run())).status else {
            panic!()
        };
        assert_eq!(reason, "it judged nothing: no valgrind");
        // A skip that the policy forbids remains a tool failure.
        let forbidden = judged(0, TierStatus::NotRun { reason: "no valgrind".into(), forbidden: true });
        assert_eq!(with_verdict_required(forbidden.clone()), forbidden);
    }

    #[test]
    fn exit_codes_are_those_that_are_documented() {
        let code = |objection, is_strict| {
            exit_code(objection, Scope::Gate, Demands { is_strict, ..Demands::default() })
        };
        for (objection, verdict, expected) in [
            (None, GateVerdict::Pass, 0),
            (Some(Objection::Unfinished), GateVerdict::ToolFailure, 1),
            (Some(Objection::Loss), GateVerdict::Regression, 3),
            (Some(Objection::Inconclusive), GateVerdict::Inconclusive, 0),
            (Some(Objection::NoBaseline), GateVerdict::BaselineMissing, 5),
            (Some(Objection::Violation), GateVerdict::Unsafe, 6),
        ] {
            assert_eq!((objection.into(), code(objection, false)), (verdict, expected));
        }
        assert_eq!(code(Some(Objection::Inconclusive), true), 4);
    }

    #[test]
    fn stored_results_fail_only_on_request_unless_something_is_broken() {
        use Objection::*;
        let codes = |objections: &[Objection]| {
            [false, true].map(|fails_on_regression| {
                exit_code(
                    objections.iter().copied(),
                    Scope::Stored,
                    Demands { fails_on_regression, is_strict: false },
                )
            })
        };
        assert_eq!(
            [Loss, Absence, Gap, Unfinished].map(|objection| codes(&[objection])),
            [[0, 3], [0, 5], [0, 5], [0, 5]]
        );
        assert_eq!(
            [codes(&[Loss, Failure]), codes(&[Loss, NoBaseline]), codes(&[Failure, Violation])],
            [[1, 1], [5, 3], [6, 6]]
        );
        assert_eq!(exit_code([Failure, Loss], Scope::Gate, Demands::default()), 3);
    }
}
