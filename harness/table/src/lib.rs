//! The [`Table`] type, which renders for terminals, HTML and Markdown, and the tables of results built with it.
//!
//! Each scenario has one [`Answer`], which the overview, a run, `--verbose` and the page show to a different [`Extent`].
//! Notes below its tables list whatever disturbed, invalidated or changed its rows, so that no number is shown without
//! its caveats.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

use consensus_bench_data::results::{Outcome, ScenarioResult, verdict_of};
use consensus_bench_data::scenario::PhaseKind;

mod answer;
mod column;
mod disks;
mod faults;
mod grouping;
mod headline;
mod leaderless;
mod machines;
mod model;
mod names;
mod notes;
mod numbers;
mod parts;
mod ranking;
mod rates;
mod reasons;
#[cfg(test)]
mod samples;
mod timeline;
pub mod waits;
mod width;

pub use answer::{Answer, Extent, Grid, describe_conditions, full_tables, tables_with_new_notes};
pub use column::Shown;
pub use consensus_bench_data::quantity;
pub use faults::fault_names;
pub use grouping::{Rows, by_scenario, distinct, share_a_table, table_numbers};
pub use headline::Headline;
pub use leaderless::{had_no_leader, leaderless_note};
pub use machines::describe_machine;
pub use model::{Cell, Table, markdown_text};
pub use names::{RowNames, variants};
pub use notes::{election_time_out, note_on_power_failures, read_notes};
pub use numbers::legend;
pub use ranking::ranking_table;
pub use rates::{is_rising, latency_targets, offered_rates, sustained_text};
pub use width::{NO_BREAK, fit_terminal, labelled, wrapped};

/// Returns the rows whose numbers may be shown.
pub(crate) fn shown_rows<'a>(rows: &[&'a ScenarioResult]) -> impl Iterator<Item = &'a ScenarioResult> {
    rows.iter().copied().filter(|row| shows_numbers(row))
}

fn has_measured_fault(row: &ScenarioResult) -> bool {
    row.faults.iter().any(|fault| fault.not_measured.is_none() && !fault.metrics.is_empty())
}

/// Returns whether a result's numbers may be shown.
pub fn shows_numbers(row: &ScenarioResult) -> bool {
    missing_numbers(row).is_none()
}

/// Describes why a result has no numbers to show, or returns `None` if it has some.
pub fn missing_numbers(row: &ScenarioResult) -> Option<String> {
    if let Some(why) = row.exact.as_ref().and_then(|exact| exact.not_simulated.as_ref()) {
        return Some(format!("not measured: {why}"));
    }
    let why = match &row.outcome {
        // Each fault runs on its own cluster, so its numbers are valid even if another fault's run failed.
        Outcome::Unsafe | Outcome::Failed { .. } if has_measured_fault(row) => return None,
        // A stored row may lack the numbers of a documented loss of writes.
        Outcome::Unsafe if verdict_of(row).is_documented_loss() => "writes were lost, as documented",
        Outcome::Unsafe => "safety violation",
        Outcome::Failed { reason } => return Some(format!("failed: {reason}")),
        Outcome::Completed | Outcome::Interrupted if !row.safety.violations.is_empty() => "safety violation",
        Outcome::Completed | Outcome::Interrupted if !row.safety.checked => "safety was not checked",
        Outcome::Completed | Outcome::Interrupted => return None,
    };
    Some(format!("withheld: {why}"))
}

/// Returns whether a row's load has a phase of stress.
pub(crate) fn is_stress(row: &ScenarioResult) -> bool {
    row.scenario.phases.iter().any(|phase| phase.kind == PhaseKind::Stress)
}
