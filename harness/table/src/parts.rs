//! Splits a table that is too wide into parts, without breaking its names and numbers.

use std::collections::BTreeSet;

use comfy_table::{ColumnConstraint, ContentArrangement, Row, Table, Width};
use textwrap::core::display_width;

/// The width up to which a line of a cell, such as `8.08 (2.02)`, is never broken.
const MAX_UNBROKEN_WIDTH: usize = 16;
/// The number of spaces before a column's text: one separator, which the first column lacks, and one of padding.
const GAP: usize = 2;

/// The minimum and maximum width of a column's text.
#[derive(Clone, Copy)]
struct WidthRange {
    min_width: usize,
    max_width: usize,
}

/// Splits a table into tables that are at most `columns` characters wide. Each part begins with the key columns, which
/// identify the rows.
pub(super) fn split_table(table: &Table, columns: usize) -> Vec<Table> {
    let texts = |row: &Row| row.cell_iter().map(|cell| cell.content()).collect::<Vec<String>>();
    let Some(heads) = table.header().map(texts).filter(|heads| !heads.is_empty()) else {
        return vec![table.clone()];
    };
    let rows: Vec<Vec<String>> = table.row_iter().map(texts).collect();
    let cells = |at: usize| rows.iter().filter_map(move |row| row.get(at));
    let mut ranges: Vec<WidthRange> =
        heads.iter().enumerate().map(|(at, head)| column_width_range(head, cells(at))).collect();

    // Key columns get at most half of the width. Any other column must fit beside them, with broken words if necessary.
    let mut keys: Vec<_> = (0..count_key_columns(&rows, heads.len())).collect();
    while keys.len() > 1 && min_table_width(&keys, &ranges) > columns / 2 {
        keys.pop();
    }
    ranges[0].min_width = ranges[0].min_width.min((columns / 2).saturating_sub(1).max(1));
    let widest = columns.saturating_sub(min_table_width(&keys, &ranges) + GAP).max(1);
    ranges[keys.len()..].iter_mut().for_each(|range| range.min_width = range.min_width.min(widest));

    let mut parts = group_columns(&keys, &ranges, columns);
    // No text is broken if that takes no further part.
    let unbroken: Vec<_> = ranges
        .iter()
        .map(|range| WidthRange { min_width: range.max_width.max(range.min_width), ..*range })
        .collect();
    let roomy = group_columns(&keys, &unbroken, columns);
    if roomy.len() == parts.len() && roomy.iter().all(|part| min_table_width(part, &unbroken) <= columns) {
        parts = roomy;
    }
    parts
        .iter()
        .map(|part| {
            select_columns(table, part, &ranges, columns.saturating_sub(min_table_width(part, &ranges)))
        })
        .collect()
}

/// Returns the columns of each part. A part takes as many as fit at their minimum widths.
fn group_columns(keys: &[usize], ranges: &[WidthRange], columns: usize) -> Vec<Vec<usize>> {
    let mut parts = vec![keys.to_vec()];
    for (at, range) in ranges.iter().enumerate().skip(keys.len()) {
        match parts.last_mut() {
            Some(part)
                if *part == keys || min_table_width(part, ranges) + GAP + range.min_width <= columns =>
            {
                part.push(at)
            }
            _ => parts.push([keys, &[at]].concat()),
        }
    }
    parts
}

/// Returns the minimum width of a table with these columns.
fn min_table_width(part: &[usize], ranges: &[WidthRange]) -> usize {
    part.iter().map(|&at| ranges[at].min_width + GAP).sum::<usize>() - 1
}

fn column_width_range<'a>(head: &'a str, cells: impl Iterator<Item = &'a String>) -> WidthRange {
    let longest_word = |text: &str| text.split_whitespace().map(display_width).max().unwrap_or(0);
    let max_width = head.lines().map(display_width).max().unwrap_or(0);
    let mut range = WidthRange { min_width: longest_word(head).max(1), max_width };
    for line in cells.flat_map(|cell| cell.lines()) {
        let width = display_width(line);
        range.min_width = range.min_width.max(if width <= MAX_UNBROKEN_WIDTH {
            width
        } else {
            longest_word(line).max(MAX_UNBROKEN_WIDTH)
        });
        range.max_width = range.max_width.max(width);
    }
    range
}

/// Returns the number of leading columns needed to distinguish the rows.
fn count_key_columns(rows: &[Vec<String>], all: usize) -> usize {
    let distinct = |count| rows.iter().map(|row| &row[..row.len().min(count)]).collect::<BTreeSet<_>>().len();
    (1..all).find(|&count| distinct(count) == rows.len()).unwrap_or(1)
}

/// Returns the table with only the columns in `part`. The `spare` width is shared among the columns that need more.
fn select_columns(table: &Table, part: &[usize], ranges: &[WidthRange], mut spare: usize) -> Table {
    let mut widths: Vec<usize> = ranges.iter().map(|range| range.min_width).collect();
    let mut by_need = part.to_vec();
    by_need.sort_by_key(|&at| ranges[at].max_width.saturating_sub(ranges[at].min_width));
    for (served, &at) in by_need.iter().enumerate() {
        let more = ranges[at].max_width.saturating_sub(widths[at]).min(spare / (part.len() - served));
        widths[at] += more;
        spare -= more;
    }
    let mut table = table.clone();
    table.set_content_arrangement(ContentArrangement::Disabled);
    for (column, width) in table.column_iter_mut().zip(widths) {
        let padded = Width::Fixed(width as u16 + column.padding_width());
        let is_shown = part.contains(&column.index);
        column.set_constraint(if is_shown {
            ColumnConstraint::Absolute(padded)
        } else {
            ColumnConstraint::Hidden
        });
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    fn costs() -> Table {
        let heads = ["protocol", "n", "messages/commit (÷ floor)", "bytes/commit", "leader p50", "note"];
        let mut table = crate::Table::new(&heads).ruled(false).to_comfy_table(&[]);
        table.add_row(["raft-rs", "3", "8.08 (2.02)", "448", "500 µs", "it was disturbed by other work"]);
        table.add_row(["raft-rs", "5", "16.2 (2.02)", "1.34k", "1.00 ms", "-"]);
        table
    }

    fn words(table: &Table) -> Vec<String> {
        let lines = table.lines().filter(|line| line.starts_with(' '));
        lines.map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect()
    }

    #[test]
    fn each_part_repeats_key_columns_and_keeps_values_whole() {
        let parts: Vec<Vec<String>> = split_table(&costs(), 45).iter().map(words).collect();
        assert_eq!(
            parts[0],
            [
                "protocol n messages/commit bytes/commit",
                "(÷ floor)",
                "raft-rs 3 8.08 (2.02) 448",
                "raft-rs 5 16.2 (2.02) 1.34k"
            ]
        );
        assert_eq!((parts.len(), parts[1][0].as_str()), (2, "protocol n leader p50 note"));
        assert_eq!(parts[1].last().unwrap(), "raft-rs 5 1.00 ms -");
    }

    #[test]
    fn no_text_is_broken_if_the_parts_have_room() {
        let parts: Vec<Vec<String>> = split_table(&costs(), 60).iter().map(words).collect();
        assert_eq!(parts[0][0], "protocol n messages/commit (÷ floor) bytes/commit");
        assert_eq!(parts[1][1], "raft-rs 3 500 µs it was disturbed by other work");
    }

    #[test]
    fn no_part_is_too_wide_and_no_value_is_lost() {
        for columns in 8..100 {
            let text: Vec<String> = split_table(&costs(), columns).iter().flat_map(Table::lines).collect();
            let text = text.join("\n");
            assert!(text.lines().all(|line| display_width(line) <= columns), "{columns}:\n{text}");
            let is_whole =
                ["8.08 (2.02)", "1.34k", "1.00 ms", "disturbed"].iter().all(|value| text.contains(value));
            assert!(is_whole || columns < 26, "{columns}:\n{text}");
        }
    }
}
