//! The columns of answers, each with a heading and a function that computes its cells.

use consensus_bench_data::metric::{Form, Key};
use consensus_bench_data::results::{Metric, Number, ScenarioResult};

/// A column of a table whose lines are rows, or else the `Line`s of rows.
pub(crate) struct Column<Line = ScenarioResult> {
    /// The heading.
    pub head: String,
    cell: Box<CellFn<Line>>,
}

type CellFn<Line> = dyn Fn(&Line) -> Option<Shown>;

/// The content of a cell.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Shown {
    /// The value, or any other text.
    pub value: String,
    /// The value's interval or range.
    pub(crate) bounds: Option<String>,
    /// The underlying number, whose symbols the legend must explain.
    pub(crate) number: Option<Number>,
    /// The name of the quantity that the cell shows, if it shows one.
    pub(crate) quantity: Option<&'static str>,
}

impl<Line> Column<Line> {
    pub(crate) fn new(head: impl Into<String>, cell: impl Fn(&Line) -> Option<Shown> + 'static) -> Self {
        Column { head: head.into(), cell: Box::new(cell) }
    }

    /// Creates a column of text.
    pub(crate) fn text(head: impl Into<String>, text: impl Fn(&Line) -> Option<String> + 'static) -> Self {
        Column::new(head, move |line| text(line).map(Shown::text))
    }

    /// Creates a column of numbers.
    pub(crate) fn number(head: impl Into<String>, of: impl Fn(&Line) -> Option<Number> + 'static) -> Self {
        Column::new(head, move |line| of(line).map(Shown::from))
    }

    /// Returns the cell for `line`, or `None` if it has nothing to show.
    pub fn of(&self, line: &Line) -> Option<Shown> {
        (self.cell)(line)
    }
}

impl Column {
    /// Creates a column for a metric, with the heading that its quantity declares.
    pub(crate) fn metric(key: &Key) -> Column {
        Column::headed(key.quantity().head, key)
    }

    /// Creates a column for a metric, in a table whose caption gives the context.
    pub(crate) fn below_caption(key: &Key) -> Column {
        Column::headed(key.quantity().column, key)
    }

    /// Creates a column for a metric, with another heading.
    pub(crate) fn headed(head: impl Into<String>, key: &Key) -> Column {
        let key = key.clone();
        Column::number(head, move |row: &ScenarioResult| row.number(&key))
    }
}

impl Shown {
    /// Creates a cell of text.
    pub(crate) fn text(text: impl Into<String>) -> Shown {
        Shown { value: text.into(), ..Shown::default() }
    }

    /// Creates a cell with the bare value of a metric.
    pub(crate) fn metric(metric: &Metric) -> Shown {
        Shown::text(metric.key.quantity().text(metric.value, &metric.unit)).standing_for(&metric.key)
    }

    /// Marks the cell as a form of this metric, which then counts as having a column.
    pub(crate) fn standing_for(self, key: &Key) -> Shown {
        Shown { quantity: Some(key.quantity().name), ..self }
    }

    /// Creates a cell with a value that needs no qualification.
    pub(crate) fn in_unit(value: f64, unit: &str) -> Shown {
        Shown::text(crate::quantity::in_unit(value, unit))
    }

    /// Joins the value and the bounds with a separator, such as a line break.
    pub fn text_with(&self, separator: &str) -> String {
        self.bounds.iter().fold(self.value.clone(), |value, bounds| value + separator + bounds)
    }
}

impl From<Number> for Shown {
    fn from(number: Number) -> Shown {
        // Omit the bounds of a share, to leave room for the times beside it.
        let is_share = number.metric.key.quantity().form == Form::Share;
        let bounds = number.bounds_text().filter(|_| !is_share);
        let quantity = Some(number.metric.key.quantity().name);
        Shown { value: number.value_text(), bounds, number: Some(number).filter(|_| !is_share), quantity }
    }
}
