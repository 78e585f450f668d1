//! The report of a gate, as plain data. Terminal output, files for other tools and pull request comments are all
//! rendered from it.

use std::fmt;
use std::path::Path;

use clap::ValueEnum;
use consensus_bench_data::files::{Document, FileError};
use consensus_bench_data::results::{Better, Machine};
pub use consensus_bench_paired::{FindingVerdict, Shift};
use consensus_bench_process::exit::{
    EXIT_BASELINE, EXIT_INCONCLUSIVE, EXIT_OK, EXIT_REGRESSION, EXIT_TOOL, EXIT_UNSAFE,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Version of the schema of [`GateReport`].
pub const GATE_SCHEMA_VERSION: u32 = 1;

const REPORT: Document = Document { what: "report of a gate", version: GATE_SCHEMA_VERSION };

/// The marker in a finding's reason after which the steps that led to the finding are listed.
pub const STORY_MARKER: &str = "\n\nWhat happened:\n";

/// The marker in a note after which an entry follows that users paste into a file.
pub const ENTRY_MARKER: &str = ":\n\n";

/// The row of the finding that says that no count could be compared with the base's.
pub const UNJUDGED_ROW: &str = "base/counts";

/// The row of the finding that says that changed sources gave the base's program.
pub const SAME_PROGRAM_ROW: &str = "sources/head";

/// The reason of a finding on a protocol that only the base has.
pub const PROTOCOL_IS_GONE: &str = "this protocol no longer exists";
/// The reason of a finding on any other row that only the base has.
pub const ROW_IS_GONE: &str = "this row no longer exists";

/// The gate's report on a change.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct GateReport {
    /// The [`GATE_SCHEMA_VERSION`] of the program that wrote the report.
    pub schema_version: u32,
    /// The overall verdict.
    pub verdict: GateVerdict,
    /// The side that the change is compared with, or none if only committed baselines are used.
    pub base: Option<SideDescription>,
    /// The change.
    pub head: SideDescription,
    /// The machine that ran the gate.
    pub machine: Machine,
    /// The tiers that were asked for, in their order.
    pub tiers: Vec<TierReport>,
    /// Additional notes, one sentence each.
    pub notes: Vec<String>,
    /// The command that reproduces the report.
    pub reproduce: String,
}

/// One side of a comparison.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Side")]
pub struct SideDescription {
    /// The name as it was given, such as `origin/main` or a path.
    pub name: String,
    /// The commit, with `+` if the working tree had changes, or none outside git.
    pub commit: Option<String>,
}

/// A stage of the gate.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema, ValueEnum,
)]
#[serde(rename_all = "snake_case")]
pub enum Tier {
    /// Tier 0: safety under fault schedules.
    Safety,
    /// Tier 1: counts of virtual time.
    Exact,
    /// Tier 1: instructions and allocations.
    Instructions,
    /// Tier 2: CPU and wall-clock time.
    Paired,
    /// Tier 3: thresholds.
    Targets,
}

impl Tier {
    /// All tiers, in order.
    pub const ALL: [Tier; 5] = [Tier::Safety, Tier::Exact, Tier::Instructions, Tier::Paired, Tier::Targets];

    /// Returns the name used on the command line and in files.
    pub fn name(self) -> &'static str {
        match self {
            Tier::Safety => "safety",
            Tier::Exact => "exact",
            Tier::Instructions => "instructions",
            Tier::Paired => "paired",
            Tier::Targets => "targets",
        }
    }

    /// Returns the tier's number, from 0 to 3. Lower tiers give more certain verdicts.
    pub fn number(self) -> u8 {
        match self {
            Tier::Safety => 0,
            Tier::Exact | Tier::Instructions => 1,
            Tier::Paired => 2,
            Tier::Targets => 3,
        }
    }
}

impl fmt::Display for Tier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The results of one tier.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct TierReport {
    /// The tier.
    pub tier: Tier,
    /// Whether the tier ran.
    pub status: TierStatus,
    /// The duration without builds, in seconds.
    pub seconds: f64,
    /// Metrics that were judged, including those that are not listed.
    pub judged: usize,
    /// The findings. Unchanged exact metrics are omitted.
    pub findings: Vec<Finding>,
    /// The comparison of the base with a copy of itself; paired tier only. Only earlier releases judge any metric in it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub control: Option<Control>,
    /// Additional notes, one sentence each.
    pub notes: Vec<String>,
}

/// Returns the report of a tier that has run and judged nothing yet.
pub fn empty_report(tier: Tier) -> TierReport {
    TierReport {
        tier,
        status: TierStatus::Ran,
        seconds: 0.0,
        judged: 0,
        findings: Vec::new(),
        control: None,
        notes: Vec::new(),
    }
}

/// Returns the report without the findings that have passed. Of counts, those are too many to list.
pub fn without_passed(mut report: TierReport) -> TierReport {
    report.findings.retain(|finding| finding.verdict != FindingVerdict::Passed);
    report
}

/// Adds the judged metrics, the findings and the new notes of a part of the tier.
pub fn add_part(report: &mut TierReport, part: TierReport) {
    report.judged += part.judged;
    report.findings.extend(part.findings);
    for note in part.notes {
        if !report.notes.contains(&note) {
            report.notes.push(note);
        }
    }
}

/// Returns the report for a tier that must give a verdict. If the tier judged nothing, it fails instead of passing.
pub fn with_verdict_required(report: TierReport) -> TierReport {
    if report.judged > 0 || GateVerdict::of(std::slice::from_ref(&report)) != GateVerdict::Pass {
        return report;
    }
    let reason = match &report.status {
        TierStatus::NotRun { reason, .. } => reason,
        _ => "there was nothing to compare with",
    };
    let reason = format!("it judged nothing: {reason}");
    TierReport { status: TierStatus::Failed { reason, of_baseline: true }, ..report }
}

impl GateReport {
    /// Reads a report from a JSON file.
    pub fn read(path: &Path) -> Result<GateReport, FileError> {
        REPORT.read(path)
    }

    /// Reads a report from text; `path` names it in errors.
    pub fn parse(path: &Path, text: &[u8]) -> Result<GateReport, FileError> {
        REPORT.parse(path, text)
    }

    /// Returns the report with every tier that judged nothing marked as failed. This is for tiers that were requested
    /// by name.
    pub fn relied_on(self) -> GateReport {
        let tiers: Vec<TierReport> = self.tiers.into_iter().map(with_verdict_required).collect();
        GateReport { verdict: GateVerdict::of(&tiers), tiers, ..self }
    }
}

/// Whether a tier ran.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "status", rename_all = "snake_case")]
pub enum TierStatus {
    /// The tier finished.
    Ran,
    /// The tier was skipped.
    NotRun {
        /// The reason for skipping it.
        reason: String,
        /// Whether the policy forbids skipping the tier.
        forbidden: bool,
    },
    /// The tier did not finish.
    Failed {
        /// The reason for the failure.
        reason: String,
        /// Whether the cause is a missing or unusable baseline.
        of_baseline: bool,
    },
}

/// The result for one metric of a row, or for a whole row.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Finding {
    /// Scenario and protocol, as `scenario/protocol`.
    pub row: String,
    /// The metric's name, ending in its unit; empty if the finding applies to the whole row.
    pub metric: String,
    /// Unit; empty when it has none.
    pub unit: String,
    /// The direction in which the metric is better.
    pub better: Better,
    /// The verdict.
    pub verdict: FindingVerdict,
    /// Whether the finding may block the change.
    pub effect: VerdictEffect,
    /// The base's value.
    pub base: Option<f64>,
    /// The head's value.
    pub head: Option<f64>,
    /// The change with its interval, where there is one.
    pub shift: Option<Shift>,
    /// Tolerated relative change.
    pub tolerance: f64,
    /// The person or team responsible for the metric.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// Further details.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

impl Finding {
    /// Creates a finding about a whole row, with the verdict `Passed`.
    pub fn about(row: &str, effect: VerdictEffect) -> Finding {
        Finding {
            row: row.into(),
            metric: String::new(),
            unit: String::new(),
            better: Better::Neither,
            verdict: FindingVerdict::Passed,
            effect,
            base: None,
            head: None,
            shift: None,
            tolerance: 0.0,
            owner: None,
            reason: None,
        }
    }
}

/// Returns the relative change, which is positive if the value got worse.
pub fn worsening_of(finding: &Finding) -> Option<f64> {
    let counted = finding.base.zip(finding.head).map(|(base, head)| head / base - 1.0);
    let change = finding.shift.map(|shift| shift.relative).or(counted)?;
    Some(if finding.better == Better::Higher { -change } else { change })
}

/// Returns the logarithm of the factor by which a value got worse or better, or 0 if it has no direction. A change from
/// or to zero is the largest.
pub fn size_of_change(finding: &Finding) -> f64 {
    let ratio = finding.base.zip(finding.head).map(|(base, head)| head / base);
    let size = finding.shift.map(|shift| 1.0 + shift.relative).or(ratio).map(|ratio| ratio.ln().abs());
    size.filter(|size| !size.is_nan() && finding.better != Better::Neither).unwrap_or(0.0)
}

/// Returns the finding that changed sources gave the base's program, so that no comparison can judge them.
pub fn same_program_finding(reason: String) -> Finding {
    let about = Finding::about(SAME_PROGRAM_ROW, VerdictEffect::Warn);
    Finding { verdict: FindingVerdict::Inconclusive, reason: Some(reason), ..about }
}

/// Returns whether a finding says that only the base has a row. A row that fails is not gone.
pub fn is_gone(finding: &Finding) -> bool {
    finding.verdict == FindingVerdict::Missing
        && matches!(finding.reason.as_deref(), Some(PROTOCOL_IS_GONE | ROW_IS_GONE))
}

/// Returns a violation as one that the change has not caused.
pub fn as_known(finding: Finding) -> Finding {
    let reason = Some(format!("known: {}", finding.reason.as_deref().unwrap_or_default()));
    Finding { effect: VerdictEffect::Warn, reason, ..finding }
}

/// The effect of a finding on the overall verdict.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "Effect")]
pub enum VerdictEffect {
    /// The finding blocks the change.
    #[default]
    Block,
    /// The finding is only reported.
    Warn,
    /// The metric is not judged.
    Ignore,
}

/// The comparison of the base with a byte-identical copy of itself, in the same run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Control {
    /// The number of metrics compared.
    pub judged: usize,
    /// The metrics that differ between identical programs. They are inconclusive for the head.
    pub alarms: Vec<Finding>,
    /// The largest relative change among the compared metrics.
    pub largest_shift: f64,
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

impl GateVerdict {
    /// Returns the worst verdict of the tiers. A violation outranks a regression, which outranks a missing baseline,
    /// because the more certain result takes precedence.
    pub fn of(tiers: &[TierReport]) -> GateVerdict {
        let of_tiers = tiers.iter().map(|tier| match &tier.status {
            TierStatus::Ran | TierStatus::NotRun { forbidden: false, .. } => GateVerdict::Pass,
            TierStatus::Failed { of_baseline: true, .. } => GateVerdict::BaselineMissing,
            TierStatus::NotRun { .. } | TierStatus::Failed { .. } => GateVerdict::ToolFailure,
        });
        let findings = tiers.iter().flat_map(|tier| &tier.findings);
        let of_findings =
            findings.filter(|finding| finding.effect == VerdictEffect::Block).map(GateVerdict::from);
        of_tiers.chain(of_findings).max_by_key(|verdict| verdict.rank()).unwrap_or(GateVerdict::Pass)
    }

    fn rank(self) -> u8 {
        match self {
            GateVerdict::Pass => 0,
            GateVerdict::Inconclusive => 1,
            GateVerdict::ToolFailure => 2,
            GateVerdict::BaselineMissing => 3,
            GateVerdict::Regression => 4,
            GateVerdict::Unsafe => 5,
        }
    }

    /// Returns the exit code. An inconclusive verdict fails only with `strict`.
    pub fn exit_code(self, strict: bool) -> u8 {
        match self {
            GateVerdict::Pass => EXIT_OK,
            GateVerdict::Inconclusive if !strict => EXIT_OK,
            GateVerdict::Inconclusive => EXIT_INCONCLUSIVE,
            GateVerdict::ToolFailure => EXIT_TOOL,
            GateVerdict::BaselineMissing => EXIT_BASELINE,
            GateVerdict::Regression => EXIT_REGRESSION,
            GateVerdict::Unsafe => EXIT_UNSAFE,
        }
    }

    /// Returns the verdict as a headline.
    pub fn headline(self) -> &'static str {
        match self {
            GateVerdict::Pass => "pass",
            GateVerdict::Inconclusive => "inconclusive",
            GateVerdict::ToolFailure => "the gate did not finish",
            GateVerdict::BaselineMissing => "a baseline is missing or out of date",
            GateVerdict::Regression => "regression",
            GateVerdict::Unsafe => "safety violation",
        }
    }
}

impl From<&Finding> for GateVerdict {
    fn from(finding: &Finding) -> Self {
        match finding.verdict {
            FindingVerdict::Unsafe => GateVerdict::Unsafe,
            FindingVerdict::Regressed => GateVerdict::Regression,
            // Any count that differs from the committed one, even a better one, would hide the next change.
            FindingVerdict::Missing | FindingVerdict::Changed => GateVerdict::BaselineMissing,
            FindingVerdict::Inconclusive => GateVerdict::Inconclusive,
            FindingVerdict::Improved
            | FindingVerdict::Declared
            | FindingVerdict::Passed
            | FindingVerdict::New => GateVerdict::Pass,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finding(verdict: FindingVerdict, effect: VerdictEffect) -> Finding {
        Finding { metric: "messages_per_commit".into(), verdict, ..Finding::about("cost/a", effect) }
    }

    fn tier(status: TierStatus, findings: Vec<Finding>) -> TierReport {
        let notes = Vec::new();
        TierReport { tier: Tier::Exact, status, seconds: 0.0, judged: 1, findings, control: None, notes }
    }

    #[test]
    fn the_worst_finding_that_may_block_decides() {
        use FindingVerdict as Found;
        let verdict = |found: &[(Found, VerdictEffect)]| {
            let findings = found.iter().map(|&(verdict, effect)| finding(verdict, effect)).collect();
            GateVerdict::of(&[tier(TierStatus::Ran, findings)])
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
        assert_eq!(GateVerdict::of(&[not_run(false)]), GateVerdict::Pass);
        assert_eq!(GateVerdict::of(&[not_run(true)]), GateVerdict::ToolFailure);
        let failed = |of_baseline, findings| {
            tier(TierStatus::Failed { reason: "it broke".into(), of_baseline }, findings)
        };
        assert_eq!(GateVerdict::of(&[failed(false, vec![])]), GateVerdict::ToolFailure);
        assert_eq!(GateVerdict::of(&[failed(true, vec![])]), GateVerdict::BaselineMissing);
        // Another tier's violation takes precedence.
        let unsafe_tier = tier(TierStatus::Ran, vec![finding(FindingVerdict::Unsafe, VerdictEffect::Block)]);
        assert_eq!(GateVerdict::of(&[unsafe_tier, failed(true, vec![])]), GateVerdict::Unsafe);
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
            assert_eq!(GateVerdict::of(std::slice::from_ref(&after)), expected, "{before:?}");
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
        let codes = [
            (GateVerdict::Pass, 0),
            (GateVerdict::ToolFailure, 1),
            (GateVerdict::Regression, 3),
            (GateVerdict::Inconclusive, 0),
            (GateVerdict::BaselineMissing, 5),
            (GateVerdict::Unsafe, 6),
        ];
        for (verdict, code) in codes {
            assert_eq!(verdict.exit_code(false), code, "{verdict:?}");
        }
        assert_eq!(GateVerdict::Inconclusive.exit_code(true), 4);
    }
}
