//! Renders a table for a terminal.

use comfy_table::{CellAlignment, ContentArrangement, TableComponent, presets};
use consensus_bench_data::escape::printable;

use super::{Cell, Table};
use crate::width::fit_to_terminal;

impl Table {
    /// Renders the table as text without control characters, at most [as wide as the terminal](crate::fit_terminal).
    pub fn terminal(&self) -> String {
        self.render_groups(printable, |rows| lines_of(&self.to_comfy_table(rows), self.split_width))
            .join("\n")
    }

    pub(crate) fn to_comfy_table(&self, rows: &[&[Cell]]) -> comfy_table::Table {
        let text = |cell: &Cell| cell.text.split('\n').map(printable).collect::<Vec<_>>().join("\n");
        let mut table = comfy_table::Table::new();
        // Ignore the terminal's width and colours, so that a table looks the same in a file.
        table.force_no_tty().load_preset(if self.is_compact {
            presets::NOTHING
        } else {
            presets::UTF8_HORIZONTAL_ONLY
        });
        if !self.is_ruled {
            table.remove_style(TableComponent::HorizontalLines);
            table.remove_style(TableComponent::MiddleIntersections);
        }
        if let Some(columns) = self.max_width {
            table.set_content_arrangement(ContentArrangement::Dynamic).set_width(columns);
        }
        if !self.heads.is_empty() {
            table.set_header(self.heads.iter().map(text));
        }
        table.add_rows(rows.iter().map(|cells| cells.iter().map(text)));
        for column in table.column_iter_mut() {
            let is_right = self.is_right_aligned(column.index);
            column.set_padding((if self.is_compact && column.index > 0 { 2 } else { 1 }, 0));
            column.set_cell_alignment(if is_right { CellAlignment::Right } else { CellAlignment::Left });
        }
        table
    }
}

/// Renders a `comfy_table` table without trailing spaces, at most [as wide as the terminal](crate::fit_terminal).
fn lines_of(table: &comfy_table::Table, split_width: Option<usize>) -> String {
    let parts = fit_to_terminal(table, split_width);
    let lines = parts.iter().flat_map(comfy_table::Table::lines);
    lines.map(|line| printable(line.trim_end())).collect::<Vec<_>>().join("\n")
}
