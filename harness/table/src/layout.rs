//! The layout of each kind of work: its main metric, the columns of its full tables, and its table with one line for
//! each row if it has one. The module `answer` has the tables that are printed by default.

mod counts;
mod events;
mod fixed_work;
mod life;
mod loads;
mod path;
mod sweep;

use consensus_bench_data::metric::Key;
use consensus_bench_data::results::ScenarioResult;
use consensus_bench_data::scenario::{Arrivals, Work};

pub use loads::is_rising;
pub(crate) use loads::offered_rate_column;
pub use loads::offered_rates;

use crate::column::Column;

/// The layout of the rows of one table.
#[derive(Default)]
pub struct Layout {
    /// A description of the numbers in the short table.
    pub(crate) about: String,
    /// The columns of the short table, which has one line for each row. Some kinds of work have none.
    pub(crate) short: Vec<Column>,
    /// Notes on those columns, one line each.
    pub(crate) notes: Vec<String>,
    /// The single metric that represents a row in summaries.
    pub headline: Headline,
    /// A function that returns a row's own key of the headline, where the short table chooses a cell for each row.
    pub(crate) headline_key: Option<Box<KeyFn>>,
    /// A description of the cluster and the load, for the heading of the full tables.
    pub(crate) conditions: String,
    /// The columns of the first full table.
    pub(crate) full: Vec<Column>,
    /// Functions that render further full tables, whose lines are phases, rates, cells or faults. A table without lines
    /// is an empty string.
    pub(crate) details: Vec<fn(&[&ScenarioResult]) -> String>,
}

type KeyFn = dyn Fn(&ScenarioResult) -> Option<Key>;

/// The main metric of a scenario.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Headline {
    /// The metric's name, or an empty string if no row has such a metric.
    pub metric: Key,
    /// The metric's heading.
    pub head: String,
}

impl Layout {
    /// Returns the layout of rows that [share a table](crate::share_a_table).
    pub fn of(rows: &[&ScenarioResult]) -> Layout {
        let Some(&first) = rows.first() else { return Layout::default() };
        let shown = &crate::shown_rows(rows).collect::<Vec<_>>();
        match &first.scenario.work {
            Work::Load => loads::load(first, shown),
            Work::Latency => loads::latency(first, shown),
            Work::Resources => loads::resources(first),
            Work::Throughput(_) => loads::throughput(first),
            Work::Groups { .. } => loads::groups(first, rows),
            Work::LongLife(_) => life::layout(first, shown),
            Work::FixedWork(work) => fixed_work::layout(first, *work, shown),
            Work::Scalability(sweep) => sweep::layout(first, sweep, shown),
            Work::Path => path::layout(first),
            Work::Exact(plan) => counts::layout(first, plan, shown),
            Work::Events { load, .. } => events::layout(load, rows, shown),
        }
    }

    /// Returns the key of a row's headline. Its cluster size and load may differ from those of other rows.
    pub fn headline_of(&self, row: &ScenarioResult) -> Key {
        self.headline_key.as_ref().and_then(|of| of(row)).unwrap_or_else(|| self.headline.metric.clone())
    }
}

impl Headline {
    fn for_metric(key: &Key) -> Headline {
        Headline { metric: key.clone(), head: key.quantity().head.into() }
    }
}

/// Returns the scenario's description, or `otherwise` if it has none.
pub(crate) fn description_or(row: &ScenarioResult, otherwise: &str) -> String {
    if row.scenario.about.is_empty() { otherwise.into() } else { row.scenario.about.clone() }
}

/// Describes the cluster and the requests of an open loop.
fn describe_open_loop(row: &ScenarioResult) -> String {
    let arrivals = match row.scenario.arrivals {
        Arrivals::Constant => "constant",
        Arrivals::Poisson => "Poisson",
    };
    format!(
        "{} replicas, {}-byte payloads, {arrivals} arrivals",
        row.scenario.replicas, row.scenario.payload_bytes
    )
}

/// Describes the requests of work that defines its own cluster sizes and loads.
fn describe_closed_loop(row: &ScenarioResult) -> String {
    format!("{}-byte payloads, closed loop", row.scenario.payload_bytes)
}
