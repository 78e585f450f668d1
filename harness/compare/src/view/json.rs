//! The JSON form of a report. It has stories, causes and entries within its texts, and no verdict is computed from it.

use crate::verdict::{
    self, FindingVerdict, Harm, Objection, Omission, Report, Scope, Shift, SideDescription, Tier,
    VerdictEffect,
};
use std::path::Path;

use consensus_bench_data::files::{Document, FileError};
use consensus_bench_data::results::{Better, Machine};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Version of the schema of [`GateReport`].
pub(crate) const GATE_SCHEMA_VERSION: u32 = 1;

const REPORT: Document = Document { what: "report of a gate", version: GATE_SCHEMA_VERSION };

/// The marker in a finding's reason after which the steps that led to the finding are listed.
const STORY_MARKER: &str = "\n\nWhat happened:\n";
/// The words of the note that ends with an acceptance.
const BEFORE_ACCEPTANCE: &str = "to accept this, add to ci/accepted.toml, with your own reason:\n\n";
/// The failures that stand in the place of a metric.
const HARMS: [(Harm, &str); 2] = [(Harm::Crash, "health"), (Harm::Stall, "liveness")];

/// The gate's report on a change.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct GateReport {
    /// The `GATE_SCHEMA_VERSION` of the program that wrote the report.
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
    /// The comparison of the base with a copy of itself; paired tier only. It is empty except in older files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub control: Option<Control>,
    /// Additional notes, one sentence each.
    pub notes: Vec<String>,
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

/// The comparison of the base with a byte-identical copy of itself, in the same run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Control {
    /// The number of metrics compared.
    pub judged: usize,
    /// The metrics that differ between identical programs. They are inconclusive for the head.
    pub alarms: Vec<Finding>,
    /// The largest relative change among the compared metrics.
    pub largest_shift: f64,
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
}

impl From<&verdict::Finding> for Finding {
    fn from(finding: &verdict::Finding) -> Finding {
        let schedule = finding.schedule();
        let change = finding.change();
        let harm = HARMS.into_iter().find(|(harm, _)| Some(*harm) == schedule.map(|schedule| schedule.harm));
        let mut reason = finding.details();
        if let Some(schedule) = schedule.filter(|schedule| !schedule.story.is_empty()) {
            reason.get_or_insert_default().extend([STORY_MARKER, &schedule.story.join("\n")]);
        }
        Finding {
            row: finding.row.to_string(),
            metric: harm.map_or(finding.metric_name(), |(_, name)| name).into(),
            unit: change.map(|change| change.unit.clone()).unwrap_or_default(),
            better: change.map_or(Better::Neither, |change| change.better),
            verdict: finding.verdict(),
            effect: finding.effect,
            base: change.and_then(|change| change.base),
            head: change.and_then(|change| change.head),
            shift: finding.shift(),
            tolerance: change.map_or(0.0, |change| change.tolerance),
            owner: change.and_then(|change| change.owner.clone()),
            reason,
        }
    }
}

impl From<&verdict::TierReport> for TierReport {
    fn from(tier: &verdict::TierReport) -> TierReport {
        let status = match tier.status.clone() {
            verdict::TierStatus::Ran => TierStatus::Ran,
            verdict::TierStatus::Omitted(omission, reason) if omission <= Omission::Required => {
                TierStatus::NotRun { reason, forbidden: omission == Omission::Required }
            }
            verdict::TierStatus::Omitted(omission, reason) => {
                TierStatus::Failed { reason, of_baseline: omission == Omission::UnusableBase }
            }
        };
        let has_control = tier.tier == Tier::Paired && !matches!(status, TierStatus::NotRun { .. });
        TierReport {
            tier: tier.tier,
            status,
            seconds: tier.seconds,
            judged: tier.judged,
            findings: tier.findings.iter().map(Into::into).collect(),
            control: has_control.then(Control::default),
            notes: [&tier.notes[..], &tier.fine_print].concat(),
        }
    }
}

impl From<&Report> for GateReport {
    fn from(report: &Report) -> GateReport {
        let tiers =
            if report.scope == Scope::Gate { report.tiers.clone() } else { vec![as_one_tier(&report.tiers)] };
        let entry = report.acceptance.iter().map(|entries| format!("{BEFORE_ACCEPTANCE}{entries}"));
        let verdict = match report.objections().first() {
            None => GateVerdict::Pass,
            Some(&open @ Objection::Inconclusive) if report.tolerates(open) => GateVerdict::Pass,
            Some(Objection::Violation) => GateVerdict::Unsafe,
            Some(Objection::Loss) => GateVerdict::Regression,
            Some(Objection::Interrupted | Objection::Failure | Objection::Unfinished) => {
                GateVerdict::ToolFailure
            }
            Some(Objection::Absence | Objection::Outdated | Objection::NoBaseline) => {
                GateVerdict::BaselineMissing
            }
            Some(Objection::Inconclusive | Objection::NoGain) => GateVerdict::Inconclusive,
        };
        GateReport {
            schema_version: GATE_SCHEMA_VERSION,
            verdict,
            base: report.base.clone(),
            head: report.head.clone(),
            machine: report.machine.clone(),
            tiers: tiers.iter().map(Into::into).collect(),
            notes: report.notes.iter().chain(&report.advice).cloned().chain(entry).collect(),
            reproduce: report.reproduce.clone(),
        }
    }
}

/// Returns the tiers of a comparison as the one tier `paired`, in which scripts expect all its findings.
fn as_one_tier(tiers: &[verdict::TierReport]) -> verdict::TierReport {
    let timings = tiers.iter().find(|tier| tier.tier == Tier::Paired);
    let mut all = timings.cloned().unwrap_or(verdict::TierReport::new(Tier::Paired));
    for counts in tiers.iter().filter(|tier| tier.tier != Tier::Paired) {
        let mut counts = counts.clone().without_equal();
        // The timings stand in for instructions that can't be counted.
        if let verdict::TierStatus::Omitted(omission, reason) = counts.status.clone()
            && omission.is_excused()
        {
            counts.notes.push(reason);
            counts.status = verdict::TierStatus::Ran;
        }
        all.include(counts);
    }
    all.not_run_if_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crash_stands_in_the_place_of_the_metric_and_its_story_follows_the_reason() {
        let schedule = verdict::FailingSchedule {
            harm: Harm::Crash,
            kinds: Vec::new(),
            repeat: Some("explore".into()),
            remark: Some("the base does not".into()),
            story: vec!["a failed.".into(), "step".into()],
        };
        let crash = verdict::Finding::new(
            "safety/a/seed=1",
            verdict::Fact::Violation(Some(schedule)),
            VerdictEffect::Block,
        );
        let written = Finding::from(&crash.because("health: it panicked"));
        assert_eq!(written.metric, "health");
        assert_eq!(
            written.reason.unwrap(),
            "health: it panicked; `explore`; the base does not\n\nWhat happened:\na failed.\nstep"
        );
    }

    #[test]
    fn the_causes_of_a_loss_are_its_reason() {
        let mut loss = verdict::Change::of(consensus_bench_data::metric::CPU_NS_PER_COMMIT);
        loss.explanation.causes = vec!["+2 ms in step (raft)".into(), "+1 ms in send".into()];
        let loss = verdict::Finding::new("commit/a", verdict::Fact::Change(loss), VerdictEffect::Block);
        assert_eq!(Finding::from(&loss).reason.unwrap(), "+2 ms in step (raft); +1 ms in send");
    }
}
