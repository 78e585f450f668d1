//! The one table of all outputs. It holds plain text, and each of its three renderers escapes that text for its medium.

mod html;
mod markdown;
mod terminal;
#[cfg(test)]
mod tests;

use maud::Markup;

pub use markdown::markdown_text;
pub use terminal::{empty_table, lines_of};

/// Heads and rows, to be shown [in a terminal](Table::terminal), [on a page](Table::html) or [as Markdown](Table::markdown).
///
/// The first column names the row and is aligned to the left; the others are aligned to the right.
#[derive(Clone, Debug, Default)]
pub struct Table {
    heads: Vec<Cell>,
    rows: Vec<Row>,
    /// The columns that are aligned to the right, if not all but the first.
    right: Option<Vec<usize>>,
    is_ruled: bool,
    is_compact: bool,
    most_columns: Option<u16>,
    class: Option<&'static str>,
    label: Option<String>,
}

#[derive(Clone, Debug)]
enum Row {
    /// Of the rows below it.
    Heading(String),
    Cells {
        cells: Vec<Cell>,
        protocol: Option<String>,
    },
}

/// The content of a cell, made from any text. Its lines after the first are remarks.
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
    /// A table without rows. Without heads it has no line for them.
    pub fn new(heads: &[&str]) -> Table {
        Table::with_heads(heads.iter().map(Cell::from))
    }

    /// The same with heads that are more than text.
    pub fn with_heads(heads: impl IntoIterator<Item = Cell>) -> Table {
        Table { heads: heads.into_iter().collect(), ..Table::default() }
    }

    /// Aligns these columns to the right, and all others to the left. Pages leave that to their style sheet.
    pub fn right_aligned(self, columns: &[usize]) -> Table {
        Table { right: Some(columns.into()), ..self }
    }

    /// Draws no rules around it and below its heads in a terminal.
    pub fn compact(self) -> Table {
        Table { is_compact: true, ..self }
    }

    /// Draws a rule between rows in a terminal, which helps where rows have several lines.
    pub fn ruled(self, is_ruled: bool) -> Table {
        Table { is_ruled, ..self }
    }

    /// Wraps cells so that the text for a terminal has at most this many columns, also in a file.
    pub fn wrapped_at(self, columns: u16) -> Table {
        Table { most_columns: Some(columns), ..self }
    }

    /// Gives it a class of the page's style sheet.
    pub fn of_class(self, class: &'static str) -> Table {
        Table { class: Some(class), ..self }
    }

    /// Puts it into a region of the page that scrolls, and that screen readers announce by this label.
    pub fn scrolling(self, label: impl Into<String>) -> Table {
        Table { label: Some(label.into()), ..self }
    }

    /// Adds a row.
    pub fn add_row(&mut self, cells: impl IntoIterator<Item = impl Into<Cell>>) {
        self.add_row_of(None, cells);
    }

    /// Adds a row that may belong to a protocol, so that a page hides it with that protocol.
    pub fn add_row_of(&mut self, protocol: Option<&str>, cells: impl IntoIterator<Item = impl Into<Cell>>) {
        let cells = cells.into_iter().map(Into::into).collect();
        self.rows.push(Row::Cells { cells, protocol: protocol.map(Into::into) });
    }

    /// Adds several rows.
    pub fn add_rows(&mut self, rows: impl IntoIterator<Item = impl IntoIterator<Item = impl Into<Cell>>>) {
        rows.into_iter().for_each(|cells| self.add_row(cells));
    }

    /// The table with these rows added.
    pub fn with_rows(
        mut self,
        rows: impl IntoIterator<Item = impl IntoIterator<Item = impl Into<Cell>>>,
    ) -> Table {
        self.add_rows(rows);
        self
    }

    /// Adds a heading of the rows that follow.
    pub fn add_heading(&mut self, heading: impl Into<String>) {
        self.rows.push(Row::Heading(heading.into()));
    }

    /// Whether it has no rows.
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    fn is_right_aligned(&self, column: usize) -> bool {
        self.right.as_ref().map_or(column > 0, |right| right.contains(&column))
    }

    /// For media without cells that span columns: each heading as text, and the rows between them as tables.
    fn in_groups(
        &self,
        heading: impl Fn(&str) -> String,
        table: impl Fn(&[&[Cell]]) -> String,
    ) -> Vec<String> {
        if self.rows.is_empty() {
            return vec![table(&[])];
        }
        let group = |rows: &[Row]| match rows {
            [Row::Heading(text)] => heading(text),
            _ => table(&Vec::from_iter(rows.iter().filter_map(Row::cells))),
        };
        self.rows.chunk_by(|one, next| one.cells().is_some() && next.cells().is_some()).map(group).collect()
    }
}

impl Row {
    fn cells(&self) -> Option<&[Cell]> {
        match self {
            Row::Heading(_) => None,
            Row::Cells { cells, .. } => Some(cells),
        }
    }
}

impl Cell {
    /// A name from a program or a file, which pages and Markdown show as code.
    pub fn code(name: impl Into<String>) -> Cell {
        Cell { text: name.into(), style: Style::Code, ..Cell::default() }
    }

    /// Text that pages and Markdown show in bold.
    pub fn strong(text: impl Into<String>) -> Cell {
        Cell { text: text.into(), style: Style::Strong, ..Cell::default() }
    }

    /// Has pages show this in place of the text: the same with a sign, a colour or a picture.
    pub fn on_page(self, markup: Markup) -> Cell {
        Cell { markup: Some(markup), ..self }
    }

    /// Has pages show this while the pointer is on the cell.
    pub fn titled(self, title: Option<String>) -> Cell {
        Cell { title, ..self }
    }

    /// Gives it a class of the page's style sheet.
    pub fn of_class(self, class: Option<&'static str>) -> Cell {
        Cell { class, ..self }
    }
}

impl<T: AsRef<str>> From<T> for Cell {
    fn from(text: T) -> Cell {
        Cell { text: text.as_ref().into(), ..Cell::default() }
    }
}
