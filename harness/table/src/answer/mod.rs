//! The answer to a scenario's question: the tables that a bench target or a run prints, and that its page begins with.
//!
//! Tables grow downwards. Whatever a run varies, such as a fault, a size or a load, is a line, so nothing has to be
//! dropped to fit a width.

mod conditions;
mod counts;
mod events;
mod grid;
mod latency;
mod loads;
mod rates;
mod resources;
mod sizes;

use consensus_bench_data::results::{Number, Outcome, ScenarioResult};
use consensus_bench_data::scenario::Work;
use consensus_bench_process::output::{own_file_flag, with_own_command};

pub use conditions::describe_conditions;
pub use grid::{Grid, WIDE_MARK};

use crate::layout::{Layout, is_rising};
use crate::{QUEUEING_MARK, RowNames, shown_rows};

/// The tables of the rows that [share a table](crate::share_a_table).
#[derive(Default)]
pub struct Answer {
    /// A description of what was measured.
    pub about: String,
    /// The tables, the most important first.
    pub grids: Vec<Grid>,
    /// Notes on the columns, one sentence or more each.
    pub notes: Vec<String>,
}

impl Answer {
    /// Returns the whole answer of these rows.
    pub fn of(rows: &[&ScenarioResult]) -> Answer {
        let Some(first) = rows.first() else { return Answer::default() };
        let named = &NamedRows::of(rows);
        let mut answer = match &first.scenario.work {
            Work::Load if is_rising(first) => rates::ramp(first, named),
            Work::Load => loads::load(first, named),
            Work::Latency => latency::answer(first, named),
            Work::Resources => resources::answer(first, named),
            Work::Throughput(_) => rates::search(first, named),
            Work::Scalability(_) => sizes::sweep(named),
            Work::Groups { .. } => sizes::groups(first, named),
            Work::Exact(plan) => counts::answer(first, plan, named),
            Work::Events { load, .. } => events::answer(first, load, named),
            Work::LongLife(_) | Work::FixedWork(_) | Work::Path => Answer::of_layout(named),
        };
        answer.grids.retain(|grid| !grid.is_empty());
        answer
    }

    /// Returns one line for each row where the kind of work has such a form, and otherwise the whole answer. The overview
    /// prints this, because it has to fit one screen.
    pub fn short(rows: &[&ScenarioResult]) -> Answer {
        if Layout::of(rows).short.is_empty() {
            Answer::of(rows)
        } else {
            Answer::of_layout(&NamedRows::of(rows))
        }
    }

    fn of_layout(named: &NamedRows) -> Answer {
        let Layout { about, short, notes, .. } = Layout::of(named.all);
        let grids = [Grid::of_rows("", named, &short)].into_iter().filter(|grid| !grid.is_empty()).collect();
        Answer { about, grids, notes }
    }

    /// Returns the numbers in all tables, whose symbols a legend has to explain.
    pub fn numbers(&self) -> impl Iterator<Item = &Number> {
        self.grids.iter().flat_map(Grid::numbers)
    }
}

/// Returns whether the answer shows the response times of the measured phase, to which the notes on response times
/// refer.
pub fn shows_measured_phase(rows: &[&ScenarioResult]) -> bool {
    rows.iter().all(|row| row.throughput.is_none() && !is_rising(row))
}

/// The rows of one answer, with their names.
struct NamedRows<'a> {
    all: &'a [&'a ScenarioResult],
    /// The rows whose numbers may be shown.
    shown: Vec<&'a ScenarioResult>,
    names: RowNames<'a>,
}

impl<'a> NamedRows<'a> {
    fn of(all: &'a [&'a ScenarioResult]) -> NamedRows<'a> {
        NamedRows { all, shown: shown_rows(all).collect(), names: RowNames::among(all.iter().copied()) }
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

/// Returns the command that runs a row's scenario, for a remedy that adds a flag to it.
fn run_command(row: &ScenarioResult) -> String {
    with_own_command(format!(
        "`cargo consensus-bench run{} --scenario {}`",
        own_file_flag(),
        row.scenario.name
    ))
}
