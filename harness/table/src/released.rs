//! Wrappers for released functions, which take results or scenarios where the tables now need rows.

use consensus_bench_data::plan::{Topic, Work};
use consensus_bench_data::results::{FaultResult, ScenarioResult};
use consensus_bench_data::row::Row;
use consensus_bench_data::scenario::Scenario;

use crate::disks::DiskSights;
use crate::full::full_tables;
use crate::series::{sheet_for_topic, sheets_for_topic};
use crate::sheet::Sheet;
use crate::throughput::limit_of_search;

/// One line of a sheet.
pub struct SheetLine<'a> {
    /// The name of the fault, change or group count.
    pub name: String,
    /// The result that the line belongs to.
    pub result: &'a ScenarioResult,
    /// The measured values.
    pub cells: Vec<String>,
}

/// Renders one table for each scenario, in order of first appearance.
///
/// Times are response times, from the moment a request was due. Below each value is its 95 %
/// interval or its range.
pub fn scenario_table(results: &[ScenarioResult]) -> String {
    full_tables(&Vec::from_iter(results.iter().map(row)))
}

/// Returns the limit that ended the search for the highest rate, or `None` if the system under test was the limit.
pub fn search_ended_by(result: &ScenarioResult) -> Option<&'static str> {
    limit_of_search(&row(result))
}

/// Returns the sheet of a scenario that runs a built-in series.
pub fn sheet_of(scenario: &Scenario) -> Option<&'static Sheet> {
    sheet_for_topic(Topic::of_work(&Work::from(scenario)))
}

/// Returns the sheet that covers all of these rows, or `None` if they use another kind of table.
pub fn sheet_of_rows(rows: &[&ScenarioResult]) -> Option<&'static Sheet> {
    sheet_for_topic(common_topic(rows))
}

/// Returns all sheets that may have lines for these rows. Events of several topics get one sheet for disks and one for
/// members.
pub fn sheets_of_rows(rows: &[&ScenarioResult]) -> Vec<&'static Sheet> {
    sheets_for_topic(common_topic(rows))
}

/// Renders a sheet as a table, or returns `None` if it has no lines.
pub fn sheet_table(sheet: &Sheet, rows: &[&ScenarioResult]) -> Option<String> {
    let rows = Vec::from_iter(rows.iter().copied().map(row));
    crate::series::render_sheet(sheet, &Vec::from_iter(&rows))
}

impl Sheet {
    /// Returns the column headings, and the lines of all results grouped by name. Columns without any value are left
    /// out.
    pub fn fill<'a>(&self, results: &[&'a ScenarioResult]) -> (Vec<&'static str>, Vec<SheetLine<'a>>) {
        let rows = Vec::from_iter(results.iter().copied().map(row));
        let (heads, lines) = crate::sheet::filled(self, &Vec::from_iter(&rows));
        let lines = lines.into_iter().map(|line| SheetLine {
            name: line.name,
            result: results[line.row],
            cells: line.cells,
        });
        (heads, lines.collect())
    }
}

impl DiskSights {
    /// Describes a fault, using its result to qualify the numbers.
    pub fn in_row(result: &ScenarioResult, fault: &FaultResult) -> Self {
        DiskSights::from_row(&row(result), fault)
    }
}

fn row(result: &ScenarioResult) -> Row {
    result.clone().into()
}

fn common_topic(results: &[&ScenarioResult]) -> Topic {
    let mut topics = results.iter().map(|result| row(result).topic());
    let first = topics.next().unwrap_or(Topic::Loads);
    if topics.all(|other| other == first) { first } else { Topic::Events }
}
