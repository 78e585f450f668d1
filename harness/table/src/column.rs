//! Table columns, each with a heading and a function that computes a row's cell. Short and full tables render the same
//! columns.

use consensus_bench_data::metric::{Form, Key};
use consensus_bench_data::results::{Number, ScenarioResult};

/// A column of a table with a line for each row.
pub(crate) struct Column {
    /// The heading.
    pub head: String,
    cell: Box<CellFn>,
}

type CellFn = dyn Fn(&ScenarioResult) -> Option<Shown>;

/// The content of a cell.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Shown {
    /// The value, or any other text.
    pub value: String,
    /// The value's interval or range.
    pub bounds: Option<String>,
    /// The underlying number, whose symbols the legend must explain.
    pub number: Option<Number>,
}

impl Column {
    pub(crate) fn new(
        head: impl Into<String>,
        cell: impl Fn(&ScenarioResult) -> Option<Shown> + 'static,
    ) -> Column {
        Column { head: head.into(), cell: Box::new(cell) }
    }

    /// Creates a column of text.
    pub(crate) fn text(
        head: impl Into<String>,
        text: impl Fn(&ScenarioResult) -> Option<String> + 'static,
    ) -> Column {
        Column::new(head, move |row| text(row).map(Shown::text))
    }

    /// Creates a column of numbers.
    pub(crate) fn number(
        head: impl Into<String>,
        of: impl Fn(&ScenarioResult) -> Option<Number> + 'static,
    ) -> Column {
        Column::new(head, move |row| of(row).map(Shown::from))
    }

    /// Creates a column for a metric, with the heading that its quantity declares.
    pub(crate) fn metric(key: &Key) -> Column {
        let key = key.clone();
        Column::number(key.quantity().head, move |row| row.number(&key))
    }

    /// Replaces the heading.
    pub(crate) fn with_heading(self, head: impl Into<String>) -> Column {
        Column { head: head.into(), ..self }
    }

    /// Returns the cell for `row`, or `None` if the row has nothing to show.
    pub fn of(&self, row: &ScenarioResult) -> Option<Shown> {
        (self.cell)(row)
    }
}

impl Shown {
    /// Creates a cell of text.
    pub(crate) fn text(text: impl Into<String>) -> Shown {
        Shown { value: text.into(), bounds: None, number: None }
    }

    /// Creates a cell with a value that needs no qualification.
    pub(crate) fn in_unit(value: f64, unit: &str) -> Shown {
        Shown::text(crate::quantity::in_unit(value, unit))
    }

    /// Creates a cell with the mean response time of a closed loop. Each client always has one request in flight, so by
    /// Little's law that time is the number of clients divided by the rate.
    pub(crate) fn closed_loop_response(clients: usize, commits_per_s: f64) -> Option<Shown> {
        (commits_per_s > 0.0).then(|| Shown::in_unit(clients as f64 * 1e9 / commits_per_s, "ns"))
    }

    /// Joins the value and the bounds with a separator, such as a line break.
    pub(crate) fn text_with(&self, separator: &str) -> String {
        self.bounds.iter().fold(self.value.clone(), |value, bounds| value + separator + bounds)
    }
}

impl From<Number> for Shown {
    fn from(number: Number) -> Shown {
        // Omit the bounds of a share, to leave room for the times beside it.
        let is_share = number.metric.key.quantity().form == Form::Share;
        let bounds = number.bounds_text().filter(|_| !is_share);
        Shown { value: number.value_text(), bounds, number: Some(number).filter(|_| !is_share) }
    }
}
