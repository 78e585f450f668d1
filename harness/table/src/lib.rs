//! The [`Table`] type, which renders for terminals, HTML and Markdown, and the tables of results built with it.
//!
//! Results have one table per scenario, with a row per protocol. Notes below a table list whatever disturbed,
//! invalidated or changed its rows, so that no number is shown without its caveats.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

use consensus_bench_data::results::{Outcome, ScenarioResult, verdict_of};
use consensus_bench_data::row::Row;

mod column;
mod disks;
mod dissemination;
mod exact;
mod faults;
mod full;
mod grouping;
mod latency;
mod layout;
mod machines;
mod model;
mod notes;
mod numbers;
mod parts;
mod phases;
mod ranking;
mod released;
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

pub use disks::DiskSights;
pub use faults::faults_not_measured;
pub use model::{Cell, Table, empty_table, lines_of, markdown_text};
pub use numbers::{QUEUEING_MARK, legend, response_notes};
pub use ranking::ranking_table;
pub use released::{
    SheetLine, scenario_table, search_ended_by, sheet_of, sheet_of_rows, sheet_table, sheets_of_rows,
};
pub use scalability::scalability_table;
pub use sheet::Sheet;
pub use width::{NO_BREAK, fit_terminal, labelled, wrapped};
mod resources;

pub use consensus_bench_data::quantity;
pub use notes::{election_time_out, held_back};
pub use resources::resources_table;
// These are exported for the other crates of the harness.
#[doc(hidden)]
pub use {
    column::{Column, Shown},
    faults::fault_lengths,
    full::full_tables,
    grouping::{OTHER_WORK, by_table, distinct, share_a_table},
    layout::{Headline, Layout, is_rising},
    machines::machines_note,
    notes::read_notes,
    series::{in_terminal, sheets_about},
    sheet::{Filled, filled},
    throughput::limit_of_search,
    timeline::timeline_departures,
};

/// Returns the rows whose numbers may be shown.
pub(crate) fn shown_rows<'a>(rows: &[&'a Row]) -> impl Iterator<Item = &'a Row> {
    rows.iter().copied().filter(|row| shows_numbers(row))
}

#[doc(hidden)]
pub use throughput::lowered_by_age;

/// Returns the results of the rows, for released functions that do not need the plans.
#[doc(hidden)]
pub fn results_of<'a>(rows: &[&'a Row]) -> Vec<&'a ScenarioResult> {
    rows.iter().map(|row| &row.result).collect()
}

/// The reason why a result's numbers are not shown.
enum NoNumbers {
    /// The safety check failed, or did not run.
    Withheld(&'static str),
    /// The run failed before its end.
    Failed(String),
    /// The protocol can't be measured in this way.
    NotMeasured(String),
}

/// Returns the reason why a result's numbers must not be shown, or `None` if they may be.
fn no_numbers(result: &ScenarioResult) -> Option<NoNumbers> {
    if let Some(why) = result.exact.as_ref().and_then(|exact| exact.not_simulated.clone()) {
        return Some(NoNumbers::NotMeasured(why));
    }
    match &result.outcome {
        // Each fault runs on its own cluster, so its numbers are valid even if another fault's run failed.
        Outcome::Unsafe | Outcome::Failed { .. } if has_measured_fault(result) => None,
        // Older versions stored no numbers for a documented loss of writes.
        Outcome::Unsafe if verdict_of(result).is_documented_loss() => {
            Some(NoNumbers::Withheld("writes were lost, as documented"))
        }
        Outcome::Unsafe => Some(NoNumbers::Withheld("safety violation")),
        Outcome::Failed { reason } => Some(NoNumbers::Failed(reason.clone())),
        Outcome::Completed | Outcome::Interrupted if !result.safety.violations.is_empty() => {
            Some(NoNumbers::Withheld("safety violation"))
        }
        Outcome::Completed | Outcome::Interrupted if !result.safety.checked => {
            Some(NoNumbers::Withheld("safety was not checked"))
        }
        Outcome::Completed | Outcome::Interrupted => None,
    }
}

impl NoNumbers {
    /// Returns the word that replaces the row's first number.
    fn word(&self) -> &'static str {
        match self {
            NoNumbers::Withheld(_) => "withheld",
            NoNumbers::Failed(_) => "failed",
            NoNumbers::NotMeasured(_) => "not measured",
        }
    }
}

fn has_measured_fault(result: &ScenarioResult) -> bool {
    result.faults.iter().any(|fault| fault.not_measured.is_none() && !fault.metrics.is_empty())
}

/// Returns whether a result's numbers may be shown.
pub fn shows_numbers(result: &ScenarioResult) -> bool {
    no_numbers(result).is_none()
}

/// Describes why a result has no numbers to show, or returns `None` if it has some.
pub fn missing_numbers(result: &ScenarioResult) -> Option<String> {
    no_numbers(result).map(|reason| match reason {
        NoNumbers::Withheld(why) => format!("withheld: {why}"),
        NoNumbers::Failed(why) => format!("failed: {why}"),
        NoNumbers::NotMeasured(why) => format!("not measured: {why}"),
    })
}
