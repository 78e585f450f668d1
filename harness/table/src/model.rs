//! The table type used by all outputs. It holds plain text, which each of its three renderers escapes for its format.

mod html;
mod markdown;
mod terminal;
#[cfg(test)]
mod tests;

use maud::Markup;

pub use markdown::markdown_text;

/// Column headings and rows, which can be rendered [for a terminal](Table::terminal), [as HTML](Table::html) or [as
/// Markdown](Table::markdown).
///
/// The first column names the row and is aligned to the left; the others are aligned to the right.
#[derive(Clone, Debug, Default)]
pub struct Table {
    heads: Vec<Cell>,
    rows: Vec<ScenarioResult>,
    /// The right-aligned columns, or `None` for all but the first.
    right: Option<Vec<usize>>,
    is_ruled: bool,
    is_compact: bool,
    max_width: Option<u16>,
    /// The width beyond which columns move to further tables in a terminal.
    split_width: Option<usize>,
    class: Option<&'static str>,
    label: Option<String>,
}

#[derive(Clone, Debug)]
enum ScenarioResult {
    /// A heading for the rows below it.
    Heading(String),
    Cells {
        cells: Vec<Cell>,
        protocol: Option<String>,
    },
}

/// The content of a cell, which can be created from any text. Lines after the first are shown as remarks.
#[derive(Clone, Debug, Default)]
pub struct Cell {
    text: String,
    style: Style,
    markup: Option<Markup>,
    title: Option<String>,
    class: Option<&'static str>,
}

#[derive(Clone, Copy, Debug, Default)]
enum Style {
    #[default]
    Plain,
    Code,
    Strong,
}

impl Table {
    /// Creates a table without rows. If `heads` is empty, the table has no header line.
    pub fn new(heads: &[&str]) -> Table {
        Table::with_heads(heads.iter().map(Cell::from))
    }

    /// Creates a table whose column headings are styled cells.
    pub fn with_heads(heads: impl IntoIterator<Item = Cell>) -> Table {
        Table { heads: heads.into_iter().collect(), ..Table::default() }
    }

    /// Aligns these columns to the right, and all others to the left. In HTML, the style sheet decides the alignment.
    pub fn right_aligned(self, columns: &[usize]) -> Table {
        Table { right: Some(columns.into()), ..self }
    }

    /// Omits the rules around the table and below its header in a terminal.
    pub fn compact(self) -> Table {
        Table { is_compact: true, ..self }
    }

    /// Draws a rule between rows in a terminal, which helps where rows have several lines.
    pub(crate) fn ruled(self, is_ruled: bool) -> Table {
        Table { is_ruled, ..self }
    }

    /// Wraps cells so that the text for a terminal has at most this many columns, also in a file.
    pub fn wrapped_at(self, columns: u16) -> Table {
        Table { max_width: Some(columns), ..self }
    }

    /// Moves the columns beyond this width to further tables, also in a file. Such a table never loses its intervals.
    pub(crate) fn split_at(self, columns: usize) -> Table {
        Table { split_width: Some(columns), ..self }
    }

    /// Sets the table's CSS class.
    pub fn of_class(self, class: &'static str) -> Table {
        Table { class: Some(class), ..self }
    }

    /// Puts the table in a scrollable region of the HTML page, which screen readers announce with this label.
    pub fn scrolling(self, label: impl Into<String>) -> Table {
        Table { label: Some(label.into()), ..self }
    }

    /// Adds a row.
    pub fn add_row(&mut self, cells: impl IntoIterator<Item = impl Into<Cell>>) {
        self.add_row_of(None, cells);
    }

    /// Adds a row that may belong to a protocol. An HTML page hides the row when it hides that protocol.
    pub fn add_row_of(&mut self, protocol: Option<&str>, cells: impl IntoIterator<Item = impl Into<Cell>>) {
        let cells = cells.into_iter().map(Into::into).collect();
        self.rows.push(ScenarioResult::Cells { cells, protocol: protocol.map(Into::into) });
    }

    /// Adds several rows.
    pub fn add_rows(&mut self, rows: impl IntoIterator<Item = impl IntoIterator<Item = impl Into<Cell>>>) {
        rows.into_iter().for_each(|cells| self.add_row(cells));
    }

    /// Returns the table with these rows added.
    pub fn with_rows(
        mut self,
        rows: impl IntoIterator<Item = impl IntoIterator<Item = impl Into<Cell>>>,
    ) -> Table {
        self.add_rows(rows);
        self
    }

    /// Adds a heading for the rows that follow.
    pub fn add_heading(&mut self, heading: impl Into<String>) {
        self.rows.push(ScenarioResult::Heading(heading.into()));
    }

    /// Returns whether the table has no rows.
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    fn is_right_aligned(&self, column: usize) -> bool {
        self.right.as_ref().map_or(column > 0, |right| right.contains(&column))
    }

    /// Renders each heading as text and the rows between headings as separate tables, for formats whose cells can't
    /// span columns.
    fn render_groups(
        &self,
        heading: impl Fn(&str) -> String,
        table: impl Fn(&[&[Cell]]) -> String,
    ) -> Vec<String> {
        if self.rows.is_empty() {
            return vec![table(&[])];
        }
        let group = |rows: &[ScenarioResult]| match rows {
            [ScenarioResult::Heading(text)] => heading(text),
            _ => table(&rows.iter().filter_map(ScenarioResult::cells).collect::<Vec<_>>()),
        };
        self.rows.chunk_by(|one, next| one.cells().is_some() && next.cells().is_some()).map(group).collect()
    }
}

impl ScenarioResult {
    fn cells(&self) -> Option<&[Cell]> {
        match self {
            ScenarioResult::Heading(_) => None,
            ScenarioResult::Cells { cells, .. } => Some(cells),
        }
    }
}

impl Cell {
    /// Creates a cell for a name from a program or a file, which HTML and Markdown show as code.
    pub fn code(name: impl Into<String>) -> Cell {
        Cell { text: name.into(), style: Style::Code, ..Cell::default() }
    }

    /// Creates a cell that HTML and Markdown show in bold.
    pub fn strong(text: impl Into<String>) -> Cell {
        Cell { text: text.into(), style: Style::Strong, ..Cell::default() }
    }

    /// Sets the markup that HTML shows instead of the text, such as the same text with a symbol, a colour or a picture.
    pub fn on_page(self, markup: Markup) -> Cell {
        Cell { markup: Some(markup), ..self }
    }

    /// Sets the cell's tooltip in HTML.
    pub fn titled(self, title: Option<String>) -> Cell {
        Cell { title, ..self }
    }

    /// Sets the cell's CSS class.
    pub fn of_class(self, class: Option<&'static str>) -> Cell {
        Cell { class, ..self }
    }
}

impl<T: AsRef<str>> From<T> for Cell {
    fn from(text: T) -> Cell {
        Cell { text: text.as_ref().into(), ..Cell::default() }
    }
}
