//! The tiers, and the results of one.

use std::fmt;

use crate::shift::FindingVerdict;
use clap::ValueEnum;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::finding::Finding;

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
#[derive(Clone, Debug, PartialEq)]
pub struct TierReport {
    /// The tier.
    pub tier: Tier,
    /// Whether the tier ran.
    pub status: TierStatus,
    /// The duration without builds, in seconds.
    pub seconds: f64,
    /// The number of values that were judged, including those that are not listed.
    pub judged: usize,
    /// The findings.
    pub findings: Vec<Finding>,
    /// Notes that change how the findings are read, one sentence each.
    pub notes: Vec<String>,
    /// Further notes, which a summary leaves out.
    pub fine_print: Vec<String>,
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

/// Returns the report of a tier that has run and judged nothing yet.
pub fn empty_report(tier: Tier) -> TierReport {
    TierReport {
        tier,
        status: TierStatus::Ran,
        seconds: 0.0,
        judged: 0,
        findings: Vec::new(),
        notes: Vec::new(),
        fine_print: Vec::new(),
    }
}

/// Returns the report without the findings that have passed, unless they have the library's own change. Of counts, those are too
/// many to list.
pub fn without_passed(mut report: TierReport) -> TierReport {
    report
        .findings
        .retain(|finding| finding.verdict != FindingVerdict::Passed || finding.explanation.library.is_some());
    report
}

/// Adds the judged metrics, the findings and the new notes of a part of the tier.
pub fn add_part(report: &mut TierReport, part: TierReport) {
    report.judged += part.judged;
    report.findings.extend(part.findings);
    report.fine_print.extend(part.fine_print);
    for note in part.notes {
        if !report.notes.contains(&note) {
            report.notes.push(note);
        }
    }
}

/// Marks a tier that finished without judging anything as not run, so that the report gives the reason.
pub fn mark_not_run_if_empty(report: TierReport) -> TierReport {
    if report.status != TierStatus::Ran || report.judged > 0 || !report.findings.is_empty() {
        return report;
    }
    let reason = match report.tier {
        Tier::Safety => "none of these protocols runs in virtual time, which fault schedules need",
        Tier::Exact => "these protocols have no virtual-time counts, or the policy ignores all of them",
        Tier::Instructions => "no workload of these protocols is counted, or the policy ignores all of them",
        Tier::Paired => "base and head have no benchmark in common that the policy covers",
        Tier::Targets => "no measured metric has a target",
    };
    TierReport { status: TierStatus::NotRun { reason: reason.into(), forbidden: false }, ..report }
}
