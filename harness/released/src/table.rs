//! Tables of results.

use std::sync::LazyLock;

use consensus_bench_data::plan::{Plan, Topic};
use consensus_bench_data::row::Row;
use consensus_bench_table as table;

use crate::convert;
use crate::results::ScenarioResult;
use crate::scenario::Scenario;

/// The layout of a table that has a line for each fault, change or group count.
pub struct Sheet {
    /// The title.
    pub title: &'static str,
    /// The explanation of the columns.
    pub legend: &'static str,
    inner: &'static table::Sheet,
}

/// One line of a sheet.
pub struct SheetLine<'a> {
    /// The name of the fault, change or group count.
    pub name: String,
    /// The result that the line belongs to.
    pub result: &'a ScenarioResult,
    /// The measured values.
    pub cells: Vec<String>,
}

impl Sheet {
    fn of(inner: &table::Sheet) -> Option<&'static Sheet> {
        static ALL: LazyLock<Vec<Sheet>> = LazyLock::new(|| {
            let topics = [Topic::Groups, Topic::Disks, Topic::Members, Topic::Joining].into_iter();
            let sheets = topics.filter_map(table::sheet_for_topic);
            sheets.map(|inner| Sheet { title: inner.title, legend: inner.legend, inner }).collect()
        });
        ALL.iter().find(|sheet| sheet.title == inner.title)
    }

    /// Returns the column headings, and the lines of all results grouped by name. Columns without any value are left
    /// out.
    pub fn fill<'a>(&self, results: &[&'a ScenarioResult]) -> (Vec<&'static str>, Vec<SheetLine<'a>>) {
        let rows = convert::<_, Row>(results.iter().copied());
        let (heads, lines) = table::filled(self.inner, &rows.iter().collect::<Vec<_>>());
        let lines = lines.into_iter().map(|line| SheetLine {
            name: line.name,
            result: results[line.row],
            cells: line.cells,
        });
        (heads, lines.collect())
    }
}

/// Renders one table for each scenario, in order of first appearance.
///
/// Times are response times, from the moment a request was due. Below each value is its 95 %
/// interval or its range.
pub fn scenario_table(results: &[ScenarioResult]) -> String {
    table::full_tables(&convert(results))
}

/// Returns the limit that ended the search for the highest rate, or `None` if the system under test was the limit.
pub fn search_ended_by(result: &ScenarioResult) -> Option<&'static str> {
    table::limit_of_search(&result.into())
}

/// Returns the sheet of a scenario that runs a built-in series.
pub fn sheet_of(scenario: &Scenario) -> Option<&'static Sheet> {
    Sheet::of(table::sheet_for_topic(Topic::of_work(&Plan::from(scenario).work))?)
}

/// Returns the sheet that covers all of these rows, or `None` if they use another kind of table.
pub fn sheet_of_rows(rows: &[&ScenarioResult]) -> Option<&'static Sheet> {
    Sheet::of(table::sheet_for_topic(common_topic(rows))?)
}

/// Returns all sheets that may have lines for these rows. Events of several topics get one sheet for disks and one for
/// members.
pub fn sheets_of_rows(rows: &[&ScenarioResult]) -> Vec<&'static Sheet> {
    table::sheets_for_topic(common_topic(rows)).into_iter().filter_map(Sheet::of).collect()
}

/// Renders a sheet as a table, or returns `None` if it has no lines.
pub fn sheet_table(sheet: &Sheet, rows: &[&ScenarioResult]) -> Option<String> {
    table::render_sheet(sheet.inner, &Vec::from_iter(&convert::<_, Row>(rows.iter().copied())))
}

/// Lists the faults that were not measured, with one line per reason.
pub fn faults_not_measured(result: &ScenarioResult) -> Vec<String> {
    table::faults_not_measured(&result.into())
}

/// Returns whether a result's numbers may be shown.
pub fn shows_numbers(result: &ScenarioResult) -> bool {
    table::shows_numbers(&result.into())
}

/// Describes why a result has no numbers to show, or returns `None` if it has some.
pub fn missing_numbers(result: &ScenarioResult) -> Option<String> {
    table::missing_numbers(&result.into())
}

/// Formats a row's election timeout, which determines most outages. Returns `None` for protocols without elections.
pub fn election_time_out(result: &ScenarioResult) -> Option<String> {
    table::election_time_out(&result.into())
}

/// Returns notes on the response times of these rows, such as which are mostly queueing and what the floor is.
pub fn response_notes(rows: &[&ScenarioResult]) -> Vec<String> {
    table::response_notes(&Vec::from_iter(&convert::<_, Row>(rows.iter().copied())))
}

/// Renders the resource usage of one scenario's rows as two tables, with the bottlenecks below. Returns an empty string
/// if there are no rows.
pub fn resources_table(rows: &[&ScenarioResult]) -> String {
    table::resources_table(&Vec::from_iter(&convert::<_, Row>(rows.iter().copied())))
}

/// Renders the throughput grid and the fits of each protocol. Returns an empty string if no row has them.
pub fn scalability_table(rows: &[&ScenarioResult]) -> String {
    table::scalability_table(&Vec::from_iter(&convert::<_, Row>(rows.iter().copied())))
}

fn common_topic(results: &[&ScenarioResult]) -> Topic {
    let mut topics = results.iter().map(|result| Row::from(*result).topic());
    let first = topics.next().unwrap_or(Topic::Loads);
    if topics.all(|other| other == first) { first } else { Topic::Events }
}
