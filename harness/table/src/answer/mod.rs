//! The answer to a scenario's question: the tables that the overview, a run, `--verbose` and the page show.
//!
//! Tables grow downwards. Whatever a run varies, such as a fault, a size or a load, is a line, so nothing has to be
//! dropped to fit a width.

mod command;
mod conditions;
mod counts;
mod differences;
mod digests;
mod events;
mod grid;
mod latency;
mod loads;
mod rates;
mod resources;
mod sizes;
#[cfg(test)]
mod tests;
mod text;
mod work;

use consensus_bench_data::results::{Number, Outcome, ScenarioResult};
use consensus_bench_data::scenario::Work;

pub use conditions::describe_conditions;
pub use grid::Grid;
pub use text::{full_tables, tables_with_new_notes};

use crate::notes::row_notes;
use crate::numbers::{QUEUEING_MARK, response_notes};
use crate::{RowNames, Rows, is_rising};

/// The amount of an answer that is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    /// One line for each row where the kind of work allows that, so that the overview fits one screen.
    Short,
    /// The tables and columns that answer the scenario's question.
    Whole,
    /// Those with all intervals, and all further columns, tables and notes.
    Detailed,
}

/// The tables of the rows that [share a table](crate::share_a_table).
#[derive(Default)]
pub struct Answer {
    /// A description of what was measured.
    pub about: String,
    /// The tables, the most important first.
    pub grids: Vec<Grid>,
    /// Notes on the columns and the rows, one sentence or more each.
    pub notes: Vec<String>,
}

impl Answer {
    /// Returns the answer of these rows.
    pub fn of(rows: &Rows, extent: Extent) -> Answer {
        let Some(first) = rows.all.first() else { return Answer::default() };
        let named = &NamedRows { all: &rows.all, shown: rows.shown().collect(), names: &rows.names, extent };
        let mut answer = match &first.scenario.work {
            Work::Load if is_rising(first) => rates::ramp(first, named),
            Work::Load => loads::load(first, named),
            Work::Latency => latency::answer(first, named),
            Work::Resources => resources::answer(first, named),
            Work::Throughput(_) => rates::search(first, named),
            Work::Scalability(sweep) => sizes::sweep(sweep, named),
            Work::Groups { .. } => sizes::groups(first, named),
            Work::Exact(plan) => counts::answer(first, plan, named),
            Work::Events { load, .. } => events::answer(first, load, named),
            Work::LongLife(_) => work::long_life(first, named),
            Work::FixedWork(span) => work::fixed(first, *span, named),
            Work::Path => work::workload(first, named),
        };
        answer.grids.retain(|grid| !grid.is_empty());
        if extent != Extent::Short {
            let differences = differences::largest(named, &answer.grids);
            answer.notes.splice(..0, differences);
        }
        if named.is_detailed() || shows_measured_phase(named.all) {
            answer.notes.extend(response_notes(&named.shown));
        }
        answer.notes.extend(row_notes(
            rows,
            answer.grids.iter().flat_map(Grid::numbers),
            named.is_detailed(),
        ));
        answer
    }

    /// Returns the heading, which names the network and the storage if all rows have the same.
    pub fn heading(&self, rows: &Rows) -> String {
        let places: Vec<_> = rows
            .all
            .iter()
            .map(|row| format!(" [{}, {}]", row.network_name(), row.scenario.storage.name()))
            .collect();
        let place = places.first().filter(|first| places.iter().all(|place| place == *first));
        format!("{}{}: {}", rows.title, place.map_or("", String::as_str), self.about)
    }

    /// Returns the numbers in all tables, whose symbols a legend has to explain.
    pub fn numbers(&self) -> impl Iterator<Item = &Number> {
        self.grids.iter().flat_map(Grid::numbers)
    }
}

/// Returns whether the answer shows the response times of the measured phase, to which the notes on response times
/// refer.
fn shows_measured_phase(rows: &[&ScenarioResult]) -> bool {
    rows.iter().all(|row| row.throughput.is_none() && !is_rising(row))
}

/// The rows of one answer, with their names.
struct NamedRows<'a> {
    all: &'a [&'a ScenarioResult],
    /// The rows whose numbers may be shown.
    shown: Vec<&'a ScenarioResult>,
    names: &'a RowNames<'a>,
    extent: Extent,
}

impl NamedRows<'_> {
    fn is_detailed(&self) -> bool {
        self.extent == Extent::Detailed
    }

    /// Returns these columns, tables or sentences if the answer is detailed, and otherwise none of them.
    fn details<T>(&self, details: impl IntoIterator<Item = T>) -> Vec<T> {
        if self.is_detailed() { details.into_iter().collect() } else { Vec::new() }
    }

    /// Returns a row's name for a sentence.
    fn name(&self, row: &ScenarioResult) -> String {
        self.names.of(row)
    }

    /// Returns the names of the shown rows that meet a condition as a list, or `None` if no row does.
    fn names(&self, condition: impl Fn(&ScenarioResult) -> bool) -> Option<String> {
        let names: Vec<_> =
            self.shown.iter().filter(|row| condition(row)).map(|row| self.name(row)).collect();
        (!names.is_empty()).then(|| names.join(", "))
    }

    /// Returns a row's name for a table, with its marks.
    fn marked_name(&self, row: &ScenarioResult) -> String {
        self.name(row) + &self.marks(row)
    }

    /// Returns the marks of a row that was disturbed, interrupted or mostly queueing, each after a space.
    fn marks(&self, row: &ScenarioResult) -> String {
        let marks = [
            (!row.disturbed.is_empty(), "*"),
            (row.outcome == Outcome::Interrupted, "†"),
            (row.queueing().is_some() && shows_measured_phase(self.all), QUEUEING_MARK),
        ];
        let marks = marks.into_iter().filter(|(applies, _)| *applies);
        marks.fold(String::new(), |all, (_, mark)| format!("{all} {mark}"))
    }
}

/// Returns the scenario's description, or `otherwise` if it has none.
fn description_or(row: &ScenarioResult, otherwise: &str) -> String {
    if row.scenario.about.is_empty() { otherwise.into() } else { row.scenario.about.clone() }
}
