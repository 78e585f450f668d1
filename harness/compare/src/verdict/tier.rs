//! The tiers, and the results of one.

use std::fmt;

use super::omission::Omission;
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
    /// Safety under fault schedules.
    Safety,
    /// Counts of virtual time.
    Exact,
    /// Instructions and allocations.
    Instructions,
    /// CPU and wall-clock time.
    Paired,
    /// Thresholds.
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
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TierStatus {
    /// The tier finished.
    Ran,
    /// The tier was skipped or did not finish, for this reason.
    Omitted(Omission, String),
}

impl TierReport {
    /// Creates the report of a tier that has run and judged nothing yet.
    pub fn new(tier: Tier) -> TierReport {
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

    /// Returns the report as that of a tier which was skipped, or which ended with the findings so far.
    pub fn omitted(self, omission: Omission, reason: impl Into<String>) -> TierReport {
        TierReport { status: TierStatus::Omitted(omission, reason.into()), ..self }
    }

    /// Returns the report without the counts that are equal on both sides, which are too many to list.
    pub fn without_equal(mut self) -> TierReport {
        self.findings.retain(|finding| !finding.is_equal_count());
        self
    }

    /// Adds a part of the tier: its judged metrics, its findings, its new notes, and its status if that is graver.
    pub fn include(&mut self, part: TierReport) {
        if part.omission() > self.omission() {
            self.status = part.status;
        }
        self.judged += part.judged;
        self.findings.extend(part.findings);
        self.fine_print.extend(part.fine_print);
        for note in part.notes {
            if !self.notes.contains(&note) {
                self.notes.push(note);
            }
        }
    }

    /// Returns the reason why the tier was skipped or did not finish.
    pub fn omission(&self) -> Option<Omission> {
        if let TierStatus::Omitted(omission, _) = self.status { Some(omission) } else { None }
    }

    /// Marks a tier that had no check as not run, so that the report gives the reason.
    pub fn not_run_if_empty(self) -> TierReport {
        if self.status != TierStatus::Ran || self.judged > 0 || !self.findings.is_empty() {
            return self;
        }
        let reason = match self.tier {
            Tier::Safety => "none of these protocols runs in virtual time, which fault schedules need",
            Tier::Exact => "these protocols have no virtual-time counts, or the policy ignores all of them",
            Tier::Instructions => {
                "no workload of these protocols is counted, or the policy ignores all of them"
            }
            Tier::Paired => "base and head have no benchmark in common that the policy covers",
            Tier::Targets => "no measured metric has a target",
        };
        self.omitted(Omission::Unsupported, reason)
    }
}
