//! What is shown of each kind of work. A kind declares its columns in one function, from which the short table, the full
//! tables and the page's table of all scenarios are made.

mod counts;
mod events;
mod life;
mod loads;
mod sweep;

use consensus_bench_data::plan::Work;
use consensus_bench_data::results::head_of;
use consensus_bench_data::row::Row;
use consensus_bench_data::scenario::Arrivals;

pub use loads::is_rising;

use crate::column::Column;
use crate::sheet::Sheet;

/// How the rows of one table are shown.
#[derive(Default)]
pub struct Layout {
    /// What the numbers of the short table are.
    pub about: String,
    /// The columns of the short table.
    pub short: Vec<Column>,
    /// What a reader has to know of those columns, a line each.
    pub notes: Vec<String>,
    /// A sheet that is the short table, instead of columns.
    pub sheet: Option<&'static Sheet>,
    /// The episodes that have columns in the short table.
    pub episodes: Vec<String>,
    /// The one number that stands for a row on the page.
    pub headline: Headline,
    /// Cluster and load, for the heading of the full tables.
    pub(crate) conditions: String,
    /// The columns of the first full table.
    pub(crate) full: Vec<Column>,
    /// Further full tables, whose lines are phases, rates, cells or faults. One without lines is empty.
    pub(crate) details: Vec<fn(&[&Row]) -> String>,
}

/// The metric that a scenario is about.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Headline {
    /// Its name; empty where no row has one.
    pub metric: String,
    /// What to call it.
    pub head: String,
}

impl Layout {
    /// The layout of rows that [share a table](crate::share_a_table).
    pub fn of(rows: &[&Row]) -> Layout {
        let Some(&first) = rows.first() else { return Layout::default() };
        let shown = &Vec::from_iter(crate::shown_rows(rows));
        match &first.work {
            Work::Load => loads::load(first, shown),
            Work::Latency => loads::latency(first, shown),
            Work::Resources => loads::resources(first, shown),
            Work::Throughput(_) => loads::throughput(first, shown),
            Work::Groups { .. } => loads::groups(first, rows),
            Work::LongLife(_) => life::layout(first, shown),
            Work::Scalability(sweep) => sweep::layout(first, sweep, shown),
            Work::Exact(plan) => counts::layout(first, plan, shown),
            Work::Events { load, .. } => events::layout(load, rows, shown),
        }
    }
}

impl Headline {
    fn of(metric: &str) -> Headline {
        Headline { metric: metric.into(), head: head_of(metric).into() }
    }
}

/// What a scenario says about itself, or else this.
fn about(row: &Row, otherwise: &str) -> String {
    if row.scenario.about.is_empty() { otherwise.into() } else { row.scenario.about.clone() }
}

/// The cluster and the requests of an open loop.
fn open_loop(row: &Row) -> String {
    let arrivals = match row.scenario.arrivals {
        Arrivals::Constant => "constant",
        Arrivals::Poisson => "Poisson",
    };
    format!(
        "{} replicas, {}-byte payloads, {arrivals} arrivals",
        row.scenario.replicas, row.scenario.payload_bytes
    )
}

/// The requests of work that brings its own sizes and loads.
fn closed_loop(row: &Row) -> String {
    format!("{}-byte payloads, closed loop", row.scenario.payload_bytes)
}
