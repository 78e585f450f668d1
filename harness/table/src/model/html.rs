//! Renders a table as HTML.

use maud::{Markup, html};

use super::{Cell, ScenarioResult, Style, Table};

impl Table {
    /// Renders the table as HTML, with all text escaped.
    pub fn html(&self) -> Markup {
        let table = html! {
            table class=[self.class] {
                @if !self.heads.is_empty() {
                    // Column headings are broken into lines only in a terminal.
                    thead { tr { @for head in &self.heads { th scope="col" { (head.html(true)) } } } }
                }
                tbody { @for row in &self.rows { (self.row_html(row)) } }
            }
        };
        match &self.label {
            Some(label) => html! { div.scroll tabindex="0" role="region" aria-label=(label) { (table) } },
            None => table,
        }
    }

    fn row_html(&self, row: &ScenarioResult) -> Markup {
        match row {
            ScenarioResult::Heading(text) => {
                html! { tr { th.heading colspan=(self.heads.len().max(1)) { (text) } } }
            }
            ScenarioResult::Cells { cells, protocol } => html! {
                tr data-protocol=[protocol] {
                    @for (column, cell) in cells.iter().enumerate() {
                        @if column == 0 {
                            th scope="row" title=[&cell.title] class=[cell.class] { (cell.html(false)) }
                        } @else {
                            td title=[&cell.title] class=[cell.class] { (cell.html(false)) }
                        }
                    }
                }
            },
        }
    }
}

impl Cell {
    fn html(&self, in_one_line: bool) -> Markup {
        if let Some(markup) = &self.markup {
            return markup.clone();
        }
        let lines = html! {
            @for (at, line) in self.text.lines().enumerate() {
                @if at == 0 { (line) } @else if in_one_line { " " (line) } @else { br; small { (line) } }
            }
        };
        match self.style {
            Style::Plain => lines,
            Style::Code => html! { code { (lines) } },
            Style::Strong => html! { strong { (lines) } },
        }
    }
}
