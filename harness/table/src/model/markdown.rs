//! Renders a table as GitHub-flavoured Markdown.

use consensus_bench_data::escape::printable;

use super::{Cell, Style, Table};

impl Table {
    /// Renders the table as Markdown, with all text escaped: a header line, a line of dashes, and a line for each row.
    /// Each heading starts a new table.
    pub fn markdown(&self) -> String {
        let line = |cells: Vec<String>| format!("| {} |", cells.join(" | "));
        let table = |rows: &[&[Cell]]| {
            // A Markdown table needs a header, and drops cells in columns that have none.
            let columns = rows.iter().map(|cells| cells.len()).fold(self.heads.len(), usize::max);
            let head =
                |column| self.heads.get(column).map(|head: &Cell| head.markdown(" ")).unwrap_or_default();
            let rule = (0..columns).map(|column| if self.is_right_aligned(column) { "--:|" } else { "---|" });
            let mut lines =
                vec![line((0..columns).map(head).collect()), format!("|{}", rule.collect::<String>())];
            lines.extend(
                rows.iter().map(|cells| line(cells.iter().map(|cell| cell.markdown("<br>")).collect())),
            );
            lines.join("\n")
        };
        self.render_groups(|heading| format!("**{}**", markdown_text(heading.trim())), table).join("\n\n")
    }
}

impl Cell {
    fn markdown(&self, line_break: &str) -> String {
        let text = self.text.lines().map(markdown_text).collect::<Vec<_>>().join(line_break);
        // Nothing can be escaped within backticks.
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-./=+:,".contains(c);
        match self.style {
            _ if text.trim().is_empty() => text,
            Style::Code if self.text.chars().all(is_plain) => format!("`{}`", self.text),
            Style::Strong => format!("**{}**", text.trim()),
            Style::Plain | Style::Code => text,
        }
    }
}

/// Escapes text so that Markdown shows it literally and on one line, also within a table.
pub fn markdown_text(text: &str) -> String {
    let letters: Vec<_> = printable(text).chars().collect();
    let is_in_word = |at: usize| {
        at > 0
            && letters[at - 1].is_alphanumeric()
            && letters.get(at + 1).is_some_and(|next| next.is_alphanumeric())
    };
    let mut shown = String::new();
    for (at, &letter) in letters.iter().enumerate() {
        match letter {
            // Use an entity, because tables are split into cells before backslash escapes are processed.
            '|' => shown += "&#124;",
            // GitHub notifies a mentioned user, unless the mention is in a code span.
            '@' if !is_in_word(at) && letters.get(at + 1).is_some_and(|next| next.is_alphanumeric()) => {
                shown += "`@`"
            }
            // An underscore within a word is not markup.
            '_' if is_in_word(at) => shown.push(letter),
            '\\' | '`' | '*' | '_' | '{' | '}' | '[' | ']' | '<' | '>' | '#' | '~' | '&' | '!' | '$' => {
                shown.extend(['\\', letter]);
            }
            _ => shown.push(letter),
        }
    }
    shown
}
