//! The [`Table`] type, which renders for terminals, HTML and Markdown, and the tables of results built with it.
//!
//! Results have one table per scenario, with a row per protocol. Notes below a table list whatever disturbed,
//! invalidated or changed its rows, so that no number is shown without its caveats.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

use consensus_bench_data::results::{Outcome, ScenarioResult, verdict_of};
use consensus_bench_data::scenario::PhaseKind;

mod answer;
mod column;
mod disks;
mod dissemination;
mod exact;
mod faults;
mod full;
mod grouping;
mod latency;
mod layout;
mod leaderless;
mod machines;
mod model;
mod names;
mod notes;
mod numbers;
mod parts;
mod phases;
mod ranking;
#[cfg(test)]
mod samples;
mod scalability;
mod series;
mod sheet;
mod throughput;
mod timeline;
mod virtual_faults;
mod virtual_load;
mod width;

pub use faults::faults_not_measured;
pub use machines::describe_machine;
pub use model::{Cell, Table, markdown_text};
pub use names::{RowNames, variants};
pub(crate) use numbers::QUEUEING_MARK;
pub use numbers::{legend, response_notes};
pub use ranking::ranking_table;
pub use series::sheet_for_topic;
pub use sheet::Sheet;
pub use width::{NO_BREAK, fit_terminal, labelled, wrapped};
mod resources;

pub use consensus_bench_data::quantity;
pub use notes::{election_time_out, held_back};
// These are exported for the other crates of the harness.
pub use {
    answer::{Answer, Grid, WIDE_MARK, describe_conditions, shows_measured_phase},
    faults::fault_names,
    full::full_tables,
    grouping::{NAME_CLASH_WARNING, by_table, distinct, share_a_table, table_numbers},
    layout::offered_rates,
    layout::{Headline, Layout, is_rising},
    leaderless::{had_no_leader, leaderless_note},
    machines::machines_note,
    notes::{note_on_power_failures, read_notes},
    numbers::{bounds_legend, values_legend},
    sheet::{FilledLine, filled},
    timeline::timeline_departures,
};

/// Returns the rows whose numbers may be shown.
pub(crate) fn shown_rows<'a>(rows: &[&'a ScenarioResult]) -> impl Iterator<Item = &'a ScenarioResult> {
    rows.iter().copied().filter(|row| shows_numbers(row))
}

pub use throughput::{latency_targets, sustained_text};

/// The reason why a result's numbers are not shown.
enum OmissionReason {
    /// The safety check failed, or did not run.
    Withheld(&'static str),
    /// The run failed before its end.
    Failed(String),
    /// The protocol can't be measured in this way.
    NotMeasured(String),
}

/// Returns the reason why a result's numbers must not be shown, or `None` if they may be.
fn omission_reason(row: &ScenarioResult) -> Option<OmissionReason> {
    if let Some(why) = row.exact.as_ref().and_then(|exact| exact.not_simulated.clone()) {
        return Some(OmissionReason::NotMeasured(why));
    }
    match &row.outcome {
        // Each fault runs on its own cluster, so its numbers are valid even if another fault's run failed.
        Outcome::Unsafe | Outcome::Failed { .. } if has_measured_fault(row) => None,
        // A stored row may lack the numbers of a documented loss of writes.
        Outcome::Unsafe if verdict_of(row).is_documented_loss() => {
            Some(OmissionReason::Withheld("writes were lost, as documented"))
        }
        Outcome::Unsafe => Some(OmissionReason::Withheld("safety violation")),
        Outcome::Failed { reason } => Some(OmissionReason::Failed(reason.clone())),
        Outcome::Completed | Outcome::Interrupted if !row.safety.violations.is_empty() => {
            Some(OmissionReason::Withheld("safety violation"))
        }
        Outcome::Completed | Outcome::Interrupted if !row.safety.checked => {
            Some(OmissionReason::Withheld("safety was not checked"))
        }
        Outcome::Completed | Outcome::Interrupted => None,
    }
}

impl OmissionReason {
    /// Returns the word that replaces the row's first number.
    fn label(&self) -> &'static str {
        match self {
            OmissionReason::Withheld(_) => "withheld",
            OmissionReason::Failed(_) => "failed",
            OmissionReason::NotMeasured(_) => "not measured",
        }
    }
}

fn has_measured_fault(row: &ScenarioResult) -> bool {
    row.faults.iter().any(|fault| fault.not_measured.is_none() && !fault.metrics.is_empty())
}

/// Returns whether a result's numbers may be shown.
pub fn shows_numbers(row: &ScenarioResult) -> bool {
    omission_reason(row).is_none()
}

/// Describes why a result has no numbers to show, or returns `None` if it has some.
pub fn missing_numbers(row: &ScenarioResult) -> Option<String> {
    omission_reason(row).map(|reason| match reason {
        OmissionReason::Withheld(why) => format!("withheld: {why}"),
        OmissionReason::Failed(why) => format!("failed: {why}"),
        OmissionReason::NotMeasured(why) => format!("not measured: {why}"),
    })
}

/// Returns whether a row's load has a phase of stress.
pub(crate) fn is_stress(row: &ScenarioResult) -> bool {
    row.scenario.phases.iter().any(|phase| phase.kind == PhaseKind::Stress)
}
