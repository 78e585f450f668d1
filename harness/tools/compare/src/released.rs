//! The released functions, which receive results without their plans.

use std::collections::BTreeMap;

use consensus_bench_data::results::{RunResults, ScenarioResult};
use consensus_bench_data::row;
use consensus_bench_data::scenario::Scenario;
use consensus_bench_data::store::{ExactValues, Recorded};

use super::refusal::check_equal;
use super::{Comparison, ExactComparison, compare_rows, compare_rows_exact, group_by_name};
use super::{name_of, other_settings, unique_pairs};

/// A result with the run it is from.
#[derive(Clone, Copy)]
pub struct Row<'a> {
    /// The run.
    pub run: &'a RunResults,
    /// Its result.
    pub result: &'a ScenarioResult,
}

/// Compares the rows that both sides have, in the order of the base. Timelines are refused, because results alone do
/// not contain their events.
pub fn compare(a: &Recorded, b: &Recorded) -> Comparison {
    compare_rows(&a.into(), &b.into())
}

/// Returns the rows that each side has exactly once.
pub fn paired_rows<'a>(a: &'a Recorded, b: &'a Recorded) -> impl Iterator<Item = (String, Row<'a>, Row<'a>)> {
    let rows = |side: &'a Recorded| {
        side.runs.iter().flat_map(|run| run.results.iter().map(move |result| Row { run, result }))
    };
    unique_pairs(group_by_name(rows(a), rows(b), |row| name_of(row.result))).into_iter()
}

/// Checks that two scenarios measure the same thing. The error describes the first difference.
pub fn same_scenario(a: &Scenario, b: &Scenario) -> Result<(), String> {
    check_equal("scenario", &a.as_measured(), &b.as_measured())
}

/// Compares a run with the committed values. These are assumed to come from the scenario that `expected` returns for
/// each row, with the protocol's default settings. Rows that ran differently are refused, as are rows without numbers.
/// Rows without exact metrics are ignored.
pub fn compare_run_exact<'a>(
    committed: &ExactValues,
    run: impl IntoIterator<Item = &'a ScenarioResult>,
    expected: impl Fn(&ScenarioResult) -> Option<Scenario>,
) -> ExactComparison {
    let rows: Vec<row::Row> = run.into_iter().cloned().map(Into::into).collect();
    let other_work = |row: &row::Row| {
        other_settings(row, &BTreeMap::new()).or_else(|| same_scenario(&expected(row)?, &row.scenario).err())
    };
    compare_rows_exact(committed, rows.iter().map(|row| (row, other_work(row))))
}
