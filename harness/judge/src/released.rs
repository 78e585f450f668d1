//! The released form of a report, which is also its JSON. Its types cannot grow, so they keep stories, causes and entries
//! within their texts. Only this module puts those in and takes them out.

use std::path::Path;

use consensus_bench_data::files::{Document, FileError};
use consensus_bench_data::metric::Key;
use consensus_bench_data::results::{Better, Machine};
use consensus_bench_load::quantity;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::report::{
    self as inner, Demands, Explanation, FailingSchedule, FindingVerdict, GateVerdict, Harm, Objection,
    PROTOCOL_IS_GONE, ROW_IS_GONE, Report, SAME_PROGRAM_ROW, Scope, Shift, SideDescription, Tier, TierStatus,
    Topic, UNJUDGED_ROW, VerdictEffect,
};

/// Version of the schema of [`GateReport`].
pub const GATE_SCHEMA_VERSION: u32 = 1;

const REPORT: Document = Document { what: "report of a gate", version: GATE_SCHEMA_VERSION };

/// The marker in a finding's reason after which the steps that led to the finding are listed.
const STORY_MARKER: &str = "\n\nWhat happened:\n";
/// The marker in a note after which an entry follows that users paste into a file.
const ENTRY_MARKER: &str = ":\n\n";
/// The failures that stand in the place of a metric.
const HARMS: [(Harm, &str); 2] = [(Harm::Crash, "health"), (Harm::Stall, "liveness")];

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
        let required = |tier: TierReport| TierReport {
            status: inner::with_verdict_required((&tier).into()).status,
            ..tier
        };
        let tiers: Vec<TierReport> = self.tiers.into_iter().map(required).collect();
        GateReport { verdict: GateVerdict::of(&tiers), tiers, ..self }
    }
}

impl GateVerdict {
    /// Returns the worst verdict of the tiers. A violation outranks a regression, which outranks a missing baseline,
    /// because the more certain result takes precedence.
    pub fn of(tiers: &[TierReport]) -> GateVerdict {
        inner::gate_verdict(&tiers.iter().map(Into::into).collect::<Vec<_>>())
    }

    /// Returns the exit code. An inconclusive verdict fails only with `strict`.
    pub fn exit_code(self, strict: bool) -> u8 {
        let objection = match self {
            GateVerdict::Pass => None,
            GateVerdict::Inconclusive => Some(Objection::Inconclusive),
            GateVerdict::ToolFailure => Some(Objection::Unfinished),
            GateVerdict::BaselineMissing => Some(Objection::NoBaseline),
            GateVerdict::Regression => Some(Objection::Loss),
            GateVerdict::Unsafe => Some(Objection::Violation),
        };
        inner::exit_code(objection, Scope::Gate, Demands { is_strict: strict, ..Demands::default() })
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
        Objection::of_finding(&finding.into()).into()
    }
}

impl From<&inner::Finding> for Finding {
    fn from(finding: &inner::Finding) -> Finding {
        let schedule = finding.schedule.as_ref();
        let harm = HARMS.into_iter().find(|(harm, _)| Some(*harm) == schedule.map(|schedule| schedule.harm));
        let mut reason = finding.details();
        if let Some(schedule) = schedule.filter(|schedule| !schedule.story.is_empty()) {
            reason.get_or_insert_default().extend([STORY_MARKER, &schedule.story.join("\n")]);
        }
        Finding {
            row: finding.row.to_string(),
            metric: harm.map_or(finding.metric_name(), |(_, name)| name).into(),
            unit: finding.unit.clone(),
            better: finding.better,
            verdict: finding.verdict,
            effect: finding.effect,
            base: finding.base,
            head: finding.head,
            shift: finding.shift,
            tolerance: finding.tolerance,
            owner: finding.owner.clone(),
            reason,
        }
    }
}

impl From<&Finding> for inner::Finding {
    fn from(finding: &Finding) -> inner::Finding {
        let told = finding.reason.as_deref().and_then(|reason| reason.split_once(STORY_MARKER));
        let reason = told.map(|(reason, _)| reason).or(finding.reason.as_deref());
        let harm = HARMS.into_iter().find(|(_, name)| *name == finding.metric).map(|(harm, _)| harm);
        let schedule = (told.is_some() || harm.is_some()).then(|| FailingSchedule {
            harm: harm.unwrap_or_default(),
            repeat: reason.and_then(|reason| Some(reason.split_once("; ")?.1.into())),
            remark: None,
            story: told.iter().flat_map(|(_, story)| story.lines()).map(String::from).collect(),
        });
        let reason =
            if schedule.is_some() { reason.and_then(|reason| reason.split("; ").next()) } else { reason };
        let topic = match finding.verdict {
            _ if [UNJUDGED_ROW, SAME_PROGRAM_ROW].contains(&finding.row.as_str()) => Topic::Sources,
            FindingVerdict::Missing if matches!(reason, Some(PROTOCOL_IS_GONE | ROW_IS_GONE)) => {
                Topic::Removal
            }
            FindingVerdict::Changed => Topic::Record,
            _ => Topic::Benchmark,
        };
        inner::Finding {
            metric: (!finding.metric.is_empty() && harm.is_none()).then(|| Key::parse(&finding.metric)),
            topic,
            unit: finding.unit.clone(),
            better: finding.better,
            verdict: finding.verdict,
            base: finding.base,
            head: finding.head,
            shift: finding.shift,
            tolerance: finding.tolerance,
            owner: finding.owner.clone(),
            reason: reason.map(String::from),
            explanation: reason.and_then(explanation_in).unwrap_or_default(),
            schedule,
            ..inner::Finding::about(&finding.row, finding.effect)
        }
    }
}

/// Returns the explanation in a reason such as `+2 ms in step (raft); +1 ms in send`.
fn explanation_in(reason: &str) -> Option<Explanation> {
    let (_, function) = reason.strip_prefix('+')?.split("; ").next()?.split_once(" in ")?;
    let function = function.split(" (").next().map(String::from);
    Some(Explanation {
        function,
        causes: reason.split("; ").map(String::from).collect(),
        ..Explanation::default()
    })
}

impl From<&inner::TierReport> for TierReport {
    fn from(tier: &inner::TierReport) -> TierReport {
        let has_control = tier.tier == Tier::Paired && !matches!(tier.status, TierStatus::NotRun { .. });
        TierReport {
            tier: tier.tier,
            status: tier.status.clone(),
            seconds: tier.seconds,
            judged: tier.judged,
            findings: tier.findings.iter().map(Into::into).collect(),
            control: has_control.then(empty_control),
            notes: [&tier.notes[..], &tier.fine_print].concat(),
        }
    }
}

/// Returns the control of a comparison that has not compared the base with a copy of itself.
pub fn empty_control() -> Control {
    Control { judged: 0, alarms: Vec::new(), largest_shift: 0.0 }
}

impl From<&TierReport> for inner::TierReport {
    fn from(tier: &TierReport) -> inner::TierReport {
        let control = tier.control.iter().filter(|control| control.judged > 0).map(|control| {
            format!(
                "the base against itself differs in {} of {} values, and by at most {}",
                control.alarms.len(),
                control.judged,
                quantity::change(control.largest_shift.abs()).trim_start_matches('+')
            )
        });
        inner::TierReport {
            tier: tier.tier,
            status: tier.status.clone(),
            seconds: tier.seconds,
            judged: tier.judged,
            findings: tier.findings.iter().map(Into::into).collect(),
            notes: tier.notes.clone(),
            fine_print: control.collect(),
        }
    }
}

impl From<&Report> for GateReport {
    fn from(report: &Report) -> GateReport {
        let tiers =
            if report.scope == Scope::Gate { report.tiers.clone() } else { vec![as_one_tier(&report.tiers)] };
        let entry = report.entry.iter().map(|entry| format!("{}{ENTRY_MARKER}{}", entry.purpose, entry.text));
        GateReport {
            schema_version: GATE_SCHEMA_VERSION,
            verdict: inner::gate_verdict(&tiers),
            base: report.base.clone(),
            head: report.head.clone(),
            machine: report.machine.clone(),
            tiers: tiers.iter().map(Into::into).collect(),
            notes: report.notes.iter().chain(&report.advice).cloned().chain(entry).collect(),
            reproduce: report.reproduce.clone(),
        }
    }
}

/// Returns the tiers of a comparison as the one tier `paired`, in which programs expect all its findings.
fn as_one_tier(tiers: &[inner::TierReport]) -> inner::TierReport {
    let timings = tiers.iter().find(|tier| tier.tier == Tier::Paired);
    let mut all = timings.cloned().unwrap_or(inner::empty_report(Tier::Paired));
    for counts in tiers.iter().filter(|tier| tier.tier != Tier::Paired) {
        inner::add_part(&mut all, inner::without_passed(counts.clone()));
    }
    inner::with_verdict_required(inner::mark_not_run_if_empty(all))
}

impl From<&GateReport> for Report {
    fn from(report: &GateReport) -> Report {
        let entry = report.notes.iter().find_map(|note| Some((note, note.split_once(ENTRY_MARKER)?)));
        Report {
            machine: report.machine.clone(),
            notes: report
                .notes
                .iter()
                .filter(|note| entry.is_none_or(|(whole, _)| whole != *note))
                .cloned()
                .collect(),
            entry: entry
                .map(|(_, (purpose, text))| inner::Entry { purpose: purpose.into(), text: text.into() }),
            reproduce: report.reproduce.clone(),
            ..Report::new(
                report.base.clone(),
                report.head.clone(),
                report.tiers.iter().map(Into::into).collect(),
            )
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_finding_keeps_its_texts_on_its_way_in_and_out() {
        let of = |metric: &str, reason: &str| {
            let stored = Finding {
                metric: metric.into(),
                verdict: FindingVerdict::Unsafe,
                reason: Some(reason.into()),
                ..Finding::about("safety/a/seed=1", VerdictEffect::Block)
            };
            let typed = inner::Finding::from(&stored);
            assert_eq!(Finding::from(&typed), stored);
            typed
        };
        let crash = of(
            "health",
            "health: it panicked; `explore`; the base does not\n\nWhat happened:\na failed.\nstep",
        );
        assert_eq!((crash.harm(), crash.reason.as_deref()), (Some(Harm::Crash), Some("health: it panicked")));
        assert_eq!(crash.schedule.unwrap().story, ["a failed.", "step"]);
        let loss = of("total_cpu_ns", "+2 ms in step (raft); +1 ms in send");
        assert_eq!(loss.explanation.function.unwrap(), "step");
    }
}
