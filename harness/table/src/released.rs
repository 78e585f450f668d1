//! The functions of released versions that take results or scenarios where the tables need rows.

use consensus_bench_data::plan::{Topic, Work};
use consensus_bench_data::results::{FaultResult, ScenarioResult};
use consensus_bench_data::row::Row;
use consensus_bench_data::scenario::Scenario;

use crate::disks::DiskSights;
use crate::full::full_tables;
use crate::series::{sheet_about, sheets_about};
use crate::sheet::Sheet;
use crate::throughput::limit_of_search;

/// One line of a sheet.
pub struct SheetLine<'a> {
    /// What was done.
    pub name: String,
    /// To whom.
    pub result: &'a ScenarioResult,
    /// What came of it.
    pub cells: Vec<String>,
}

/// Results as tables: one for each scenario, in the order in which scenarios first appear.
///
/// Times are response times, from the moment a request was due. Below each value is its 95 %
/// interval or its range.
pub fn scenario_table(results: &[ScenarioResult]) -> String {
    full_tables(&Vec::from_iter(results.iter().map(row)))
}

/// What ended the search for the highest rate, if not the system; none where it was the system.
pub fn search_ended_by(result: &ScenarioResult) -> Option<&'static str> {
    limit_of_search(&row(result))
}

/// The sheet of a scenario that runs a series.
pub fn sheet_of(scenario: &Scenario) -> Option<&'static Sheet> {
    sheet_about(Topic::of_work(&Work::from(scenario)))
}

/// The sheet that shows all of these rows; none where their table is another one.
pub fn sheet_of_rows(rows: &[&ScenarioResult]) -> Option<&'static Sheet> {
    sheet_about(topic(rows))
}

/// All sheets that may have lines of these rows: for events of several topics, one for disks and one for members.
pub fn sheets_of_rows(rows: &[&ScenarioResult]) -> Vec<&'static Sheet> {
    sheets_about(topic(rows))
}

/// A sheet's lines as a table; none without any.
pub fn sheet_table(sheet: &Sheet, rows: &[&ScenarioResult]) -> Option<String> {
    let rows = Vec::from_iter(rows.iter().copied().map(row));
    crate::series::in_terminal(sheet, &Vec::from_iter(&rows))
}

impl Sheet {
    /// The heads, and the lines of all results by what was done. Columns without any value are left out.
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
    /// Of one fault, with all that its result knows about its numbers.
    pub fn in_row(result: &ScenarioResult, fault: &FaultResult) -> Self {
        DiskSights::of_row(&row(result), fault)
    }
}

fn row(result: &ScenarioResult) -> Row {
    result.clone().into()
}

fn topic(results: &[&ScenarioResult]) -> Topic {
    let mut topics = results.iter().map(|result| row(result).topic());
    let first = topics.next().unwrap_or(Topic::Loads);
    if topics.all(|other| other == first) { first } else { Topic::Events }
}
