//! Fits tables and text to the width of the terminal.

use std::sync::OnceLock;

use comfy_table::{Row, Table};
use textwrap::core::display_width;
use textwrap::{Options, WordSplitter};

use super::parts::split_table;

/// The terminal's width in columns. If it is unset, the width of tables is unlimited.
static TERMINAL_WIDTH: OnceLock<u16> = OnceLock::new();

/// Limits all later tables to the terminal's width, if standard output is a terminal. In files and pipes, tables stay
/// whole.
pub fn fit_terminal() {
    if let Some((width, _)) = terminal_size::terminal_size_of(consensus_bench_process::output::Stream::Output)
    {
        TERMINAL_WIDTH.set(width.0).ok();
    }
}

/// A non-breaking space. It is printed as an ordinary space.
pub const NO_BREAK: &str = "\u{a0}";

/// Wraps text into lines of at most `columns` characters, or fewer in a narrower terminal. All lines begin with
/// `indent`, and all but the first with two more spaces. A longer word, such as a path, is not broken.
pub fn wrapped(text: &str, indent: &str, columns: usize) -> Vec<String> {
    wrap_with_indents(text, indent, &format!("{indent}  "), columns)
}

/// Formats text after a label. Text that is too wide for the terminal wraps, aligned with its first line.
pub fn labelled(label: &str, text: &str) -> String {
    wrap_with_indents(text, label, &" ".repeat(display_width(label)), u16::MAX.into()).join("\n")
}

fn wrap_with_indents(text: &str, first: &str, later: &str, columns: usize) -> Vec<String> {
    let options = Options::new(within_terminal(columns))
        .initial_indent(first)
        .subsequent_indent(later)
        .word_splitter(WordSplitter::NoHyphenation)
        .break_words(false);
    textwrap::wrap(text, options).iter().map(|line| line.replace(NO_BREAK, " ")).collect()
}

/// Returns the table whole if it fits the terminal, and otherwise in parts to be printed below each other.
pub(super) fn fit_to_terminal(table: &Table, split_width: Option<usize>) -> Vec<Table> {
    match (split_width, TERMINAL_WIDTH.get()) {
        (Some(columns), _) => split_table(table, within_terminal(columns)),
        (None, Some(&columns)) => narrow_table(table, columns.into()),
        (None, None) => vec![table.clone()],
    }
}

fn within_terminal(columns: usize) -> usize {
    TERMINAL_WIDTH.get().map_or(columns, |&terminal| columns.min(terminal.into()))
}

/// Narrows a table in steps: it first drops the confidence intervals, which the HTML report also has, then wraps
/// headings and text, and finally moves columns to further tables.
fn narrow_table(table: &Table, columns: usize) -> Vec<Table> {
    let mut table = table.clone();
    let is_too_wide = |table: &Table| table.lines().any(|line| display_width(line.trim_end()) > columns);
    if is_too_wide(&table) {
        table.row_iter_mut().for_each(|row| {
            let cells = row.cell_iter().map(|cell| cell.content());
            *row = Row::from(cells.map(|text| without_intervals(&text)).collect::<Vec<String>>());
        });
    }
    if is_too_wide(&table) { split_table(&table, columns) } else { vec![table] }
}

/// Removes confidence intervals and ranges, such as `[356, 546]` and `(356 to 546, n=3)`, from a cell. A range up
/// to `∞` stays, because it alone says that a cluster did not recover.
fn without_intervals(text: &str) -> String {
    let without = |line: &str| {
        let mut line = line.to_string();
        for (open, inside, close) in [('[', ", ", ']'), ('(', " to ", ')')] {
            let begins_number =
                |at: &usize| line[at + 1..].starts_with(|c: char| c.is_ascii_digit() || c == '-');
            let start = line.match_indices(open).map(|(at, _)| at).find(begins_number);
            let span = start.and_then(|start| Some(start..=start + line[start..].find(close)?));
            let is_bounded_range = |text: &str| text.contains(inside) && !text.contains('∞');
            if let Some(span) = span.filter(|span| is_bounded_range(&line[span.clone()])) {
                let from = line[..*span.start()].trim_end().len();
                line.replace_range(from..=*span.end(), "");
            }
        }
        line
    };
    text.lines().map(without).filter(|line| !line.is_empty()).collect::<Vec<String>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quantity;

    #[test]
    fn intervals_are_removed_and_other_text_is_kept() {
        for (cell, expected) in [
            ("84.8 µs [78.9, 101]", "84.8 µs"),
            ("451 ms (356 to 546, n=3), stops", "451 ms, stops"),
            ("397 ms (304 to ∞, n=5)", "397 ms (304 to ∞, n=5)"),
            ("1.00 s\n[998 ms, 1.01]\n2.00 s", "1.00 s\n2.00 s"),
            ("raft-rs [tcp, wal] (1/3)", "raft-rs [tcp, wal] (1/3)"),
            ("-0.4 %", "-0.4 %"),
            ("raft-rs", "raft-rs"),
        ] {
            assert_eq!(without_intervals(cell), expected);
        }
        for (lower, upper) in [(90.0, 110.0), (99.0, 150.0), (101.0, 120.0)] {
            let cell = format!("100 {}", quantity::interval(100.0, lower, upper, "1").unwrap());
            assert_eq!(without_intervals(&cell), "100", "{cell}");
        }
    }

    #[test]
    fn text_is_broken_between_words_only() {
        let text = format!("raft-rs takes 5{NO_BREAK}% more in a/very/long/path/of/files");
        assert_eq!(
            wrapped(&text, " ", 16),
            [" raft-rs takes", "   5 % more in", "   a/very/long/path/of/files"]
        );
    }

    #[test]
    fn wrapped_text_aligns_after_its_label() {
        assert_eq!(wrap_with_indents("one two three", "  a  ", "     ", 12), ["  a  one two", "     three"]);
        assert_eq!(labelled("  a  ", "one two three"), "  a  one two three", "in a pipe it stays whole");
    }

    #[test]
    fn a_table_is_no_wider_than_its_terminal() {
        let mut table = crate::Table::new(&["protocol", "p50", "p99"]).ruled(false).to_comfy_table(&[]);
        table.add_row(["raft-rs", "37.7 µs [35.6, 39.8]", "84.8 µs [78.9, 101]"]);
        let width = |table: &Table| table.lines().map(|line| line.trim_end().chars().count()).max().unwrap();
        let whole = width(&table);
        assert_eq!(width(&narrow_table(&table, whole)[0]), whole);
        let short = &narrow_table(&table, whole - 1)[0];
        assert!(short.to_string().contains(" 84.8 µs\n") && !short.to_string().contains('['), "{short}");
        assert!(narrow_table(&table, 20).iter().all(|part| width(part) <= 20));
    }
}
