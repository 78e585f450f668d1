//! The one report of every command that judges a change. Each of its checks is judged, excused, or has failed, and
//! [`Report::decision`] alone decides from them. The terminal, the comment, the page, JUnit and JSON are [views](crate::view).

mod change;
mod decision;
mod finding;
mod omission;
mod proof;
mod row_name;
mod tier;

use std::sync::Arc;

use consensus_bench_data::machine;
use consensus_bench_data::results::Machine;
use consensus_bench_process::output::with_own_command;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use crate::shift::{FindingVerdict, Shift};
pub use change::{Change, Explanation, LibraryChange};
pub use decision::{Decision, Objection, Word};
pub(crate) use finding::ROW_IS_GONE;
pub use finding::{
    Drift, Excuse, Fact, FailingSchedule, Finding, Harm, PROTOCOL_IS_GONE, SOURCES_ROW, VerdictEffect,
};
pub use omission::Omission;
pub use row_name::{RowName, split_row, without_read_mode};
pub use tier::{Tier, TierReport, TierStatus};

use crate::edits::EditedFile;

/// The report on a change.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    /// The kind of the sides.
    pub scope: Scope,
    /// The flags that make more objections fail the command.
    pub demands: Demands,
    /// The side that the change is compared with, or none if only committed counts are used.
    pub base: Option<SideDescription>,
    /// The change.
    pub head: SideDescription,
    /// The machine that judged the change.
    pub machine: Machine,
    /// The tiers, in their order.
    pub tiers: Vec<TierReport>,
    /// The files that the change edits, as far as they are known.
    pub edits: Arc<[EditedFile]>,
    /// Further notes, one sentence each.
    pub notes: Vec<String>,
    /// The notes that belong to the next step.
    pub advice: Vec<String>,
    /// The entries of `ci/accepted.toml` that would accept what blocks.
    pub acceptance: Option<String>,
    /// The command that shows the gravest finding again, if there is a shorter one than `reproduce`.
    pub again: Option<String>,
    /// The command that reproduces the report. It may be empty.
    pub reproduce: String,
    /// The folder in which the commands run, unless that is the top of the repository.
    pub folder: Option<String>,
}

/// The sides that a command compares.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Scope {
    /// Two commits, in the tiers of the gate.
    #[default]
    Gate,
    /// Two commits, of which the head must be better.
    Proof,
    /// Two programs.
    Programs,
    /// Two protocols, of which neither is a change of the other.
    Protocols,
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

/// One side of a comparison.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Side")]
pub struct SideDescription {
    /// The name as it was given, such as `origin/main` or a path.
    pub name: String,
    /// The commit, with `+` if the working tree had changes, or none outside git.
    pub commit: Option<String>,
}

impl SideDescription {
    /// Describes a side that has no commit.
    pub fn named(name: impl Into<String>) -> SideDescription {
        SideDescription { name: name.into(), commit: None }
    }
}

impl Report {
    /// Creates a report on this machine, without notes.
    pub fn new(
        scope: Scope,
        base: Option<SideDescription>,
        head: SideDescription,
        tiers: Vec<TierReport>,
    ) -> Report {
        Report {
            scope,
            demands: Demands::default(),
            base,
            head,
            machine: machine::describe(),
            tiers,
            edits: Arc::default(),
            notes: Vec::new(),
            advice: Vec::new(),
            acceptance: None,
            again: None,
            reproduce: String::new(),
            folder: None,
        }
    }

    /// Returns the findings of all tiers.
    pub fn findings(&self) -> impl Iterator<Item = &Finding> + Clone {
        self.tiers.iter().flat_map(|tier| &tier.findings)
    }

    /// Returns the findings of all tiers, each with its tier.
    pub fn findings_by_tier(&self) -> impl Iterator<Item = (Tier, &Finding)> + Clone {
        self.tiers.iter().flat_map(|tier| tier.findings.iter().map(|finding| (tier.tier, finding)))
    }

    /// Returns the finding that shows best what blocks: the largest of the gravest kind, from the earliest tier, and under the
    /// usual settings if there is a choice.
    pub fn gravest(&self) -> Option<(Tier, &Finding)> {
        let rank =
            |(tier, one): &(Tier, &Finding)| (Objection::of_finding(one), one.row.setting().is_some(), *tier);
        let blocking = self.findings_by_tier().filter(|(_, one)| {
            one.effect == VerdictEffect::Block
                && Objection::of_finding(one).is_some_and(Objection::is_against_change)
        });
        blocking.min_by(|a, b| rank(a).cmp(&rank(b)).then(b.1.size().total_cmp(&a.1.size())))
    }

    /// Returns the row of the gravest finding, if a flag can name it.
    pub fn row_to_repeat(&self) -> Option<&RowName> {
        let row = &self.gravest()?.1.row;
        (row.detail().is_none() || row.setting().is_some()).then_some(row)
    }

    /// Returns the report with every tier that judged nothing marked as failed.
    pub fn relied_on(mut self) -> Report {
        for tier in &mut self.tiers {
            if tier.judged == 0 && Objection::of_tiers(std::slice::from_ref(tier)).is_empty() {
                let reason = match &tier.status {
                    TierStatus::Omitted(_, reason) => reason,
                    TierStatus::Ran => "there was nothing to compare with",
                };
                tier.status =
                    TierStatus::Omitted(Omission::UnusableBase, format!("it judged nothing: {reason}"));
            }
        }
        self
    }

    /// Returns the report with its commands as they are typed in this project.
    pub fn with_own_commands(mut self) -> Report {
        let adapt = |text: &mut String| *text = with_own_command(std::mem::take(text));
        for tier in &mut self.tiers {
            if let TierStatus::Omitted(_, reason) = &mut tier.status {
                adapt(reason);
            }
            for finding in &mut tier.findings {
                finding.reason.iter_mut().for_each(adapt);
                if let Some(schedule) = finding.schedule_mut() {
                    schedule
                        .repeat
                        .iter_mut()
                        .chain(&mut schedule.remark)
                        .chain(&mut schedule.story)
                        .for_each(adapt);
                }
            }
            tier.notes.iter_mut().chain(&mut tier.fine_print).for_each(adapt);
        }
        self.notes.iter_mut().chain(&mut self.advice).for_each(adapt);
        self
    }
}
