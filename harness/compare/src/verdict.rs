//! The one report of every command that judges a change. The terminal, the comment, the page, JUnit and [JSON](crate::view::json)
//! are views of it.

mod decision;
mod finding;
mod row_name;
mod tier;

pub use crate::shift::{FindingVerdict, Shift};
use consensus_bench_data::machine;
use consensus_bench_data::results::Machine;
use consensus_bench_process::output::with_own_command;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use decision::{Demands, GateVerdict, Objection, Scope, exit_code, gate_verdict, with_verdict_required};
pub(crate) use finding::ROW_IS_GONE;
pub use finding::{
    Excuse, Explanation, FailingSchedule, Finding, Harm, LibraryChange, PROTOCOL_IS_GONE, SAME_PROGRAM_ROW,
    Topic, UNJUDGED_ROW, VerdictEffect, as_known, same_program_finding, size_of_change, worsening_of,
};
pub use row_name::{RowName, split_row, without_read_mode};
pub use tier::{Tier, TierReport, TierStatus, add_part, empty_report, mark_not_run_if_empty, without_passed};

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
    /// The timings that were left out, because other programs used the cores.
    pub busy: Vec<Finding>,
    /// The objections that neither a finding nor a tier has, each with its reason.
    pub obstacles: Vec<(Objection, String)>,
    /// Further notes, one sentence each.
    pub notes: Vec<String>,
    /// The notes that belong to the next step.
    pub advice: Vec<String>,
    /// The entry that would accept what blocks.
    pub entry: Option<Entry>,
    /// The command that compares one row alone if the row's name is appended.
    pub command_for_row: Option<String>,
    /// The command that reproduces the report. It is empty if that is the command that the user has just typed.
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

/// A text that users paste into a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The words that say where it goes.
    pub purpose: String,
    /// The text, in TOML.
    pub text: String,
}

impl Report {
    /// Creates the report of a gate on this machine, without notes.
    pub fn new(base: Option<SideDescription>, head: SideDescription, tiers: Vec<TierReport>) -> Report {
        Report {
            scope: Scope::Gate,
            demands: Demands::default(),
            base,
            head,
            machine: machine::describe(),
            tiers,
            busy: Vec::new(),
            obstacles: Vec::new(),
            notes: Vec::new(),
            advice: Vec::new(),
            entry: None,
            command_for_row: None,
            reproduce: String::new(),
        }
    }

    /// Returns the findings of all tiers.
    pub fn findings(&self) -> impl Iterator<Item = &Finding> {
        self.tiers.iter().flat_map(|tier| &tier.findings)
    }

    /// Returns everything that the policy holds against the change.
    pub fn objections(&self) -> impl Iterator<Item = Objection> {
        Objection::of_tiers(&self.tiers).chain(self.obstacles.iter().map(|(objection, _)| *objection))
    }

    /// Returns whether the policy holds this against the change.
    pub fn has(&self, objection: Objection) -> bool {
        self.objections().any(|other| other == objection)
    }

    /// Returns the command's exit code.
    pub fn exit_code(&self) -> u8 {
        exit_code(self.objections(), self.scope, self.demands)
    }

    /// Returns the report with every tier that judged nothing marked as failed.
    pub fn relied_on(self) -> Report {
        Report { tiers: self.tiers.into_iter().map(with_verdict_required).collect(), ..self }
    }

    /// Returns the report with its commands as they are typed in this project.
    pub fn with_own_commands(mut self) -> Report {
        let adapt = |text: &mut String| *text = with_own_command(std::mem::take(text));
        for tier in &mut self.tiers {
            if let TierStatus::NotRun { reason, .. } | TierStatus::Failed { reason, .. } = &mut tier.status {
                adapt(reason);
            }
            for finding in &mut tier.findings {
                finding.reason.iter_mut().for_each(adapt);
                for schedule in finding.schedule.iter_mut() {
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
