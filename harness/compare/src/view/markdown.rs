//! Renders a report as a pull request comment in GitHub's Markdown, within the length limit for comments. A marker lets
//! a later run find the comment to replace.

use super::grid::grid;
use super::next_step::trouble;
use super::next_step::{Paste, pasted};
use super::words::{TIER_HEADS, describe_machine, describe_sides, sanitize, tier_cells, tiers_left_out};
use super::{Listing, causes, headline, listings, next_steps};
use crate::pairing::OTHER_HARNESS;
use consensus_bench_table::{Cell, Table, markdown_text};

use crate::verdict::{Objection, Report, Scope, Tier};

/// The first line of every comment, which readers don't see.
pub(crate) const MARKER: &str = "<!-- consensus-bench gate -->";

/// The longest comment that is written, in bytes. GitHub refuses those of more than 65,536 characters.
pub(crate) const LONGEST_COMMENT: usize = 60_000;

/// The most rows in one table, so that a tier with thousands of findings leaves room for the others.
const MAX_ROWS: usize = 100;

/// The longest cell or note, in characters.
const MAX_TEXT_CHARS: usize = 500;

/// The longest command, in bytes. A longer one is omitted, because a truncated command is useless.
const MAX_COMMAND_BYTES: usize = 4_000;

/// The space reserved for the line that says how much was left out.
const OMISSION_NOTE_BYTES: usize = 160;

/// The opening and closing tags of the collapsed section with all values.
const DETAILS_OPEN: &str = "<details><summary>Notes and every value</summary>\n";
const DETAILS_CLOSE: &str = "\n</details>\n\n";

/// Renders a report as a comment.
pub fn markdown(report: &Report) -> String {
    render_within(report, LONGEST_COMMENT, MAX_ROWS)
}

fn render_within(report: &Report, longest: usize, max_rows: usize) -> String {
    let reproduce = reproduce_section(report);
    let max_bytes = longest.saturating_sub(reproduce.len() + DETAILS_CLOSE.len() + OMISSION_NOTE_BYTES);
    let mut page = Page { text: String::new(), max_bytes, max_rows, left_out: 0 };
    page.line(MARKER);
    page.line(&format!("## {}\n", text(&headline(report).line)));
    if report.scope == Scope::Protocols {
        page.line(&format!("{}\n", grid(report, "", |_| Cell::default()).markdown()));
    }
    add_summary(&mut page, report);
    let is_folded = page.line(DETAILS_OPEN);
    page.line(&format!("{}, on {}\n", text(&describe_sides(report)), text(&describe_machine(report))));
    if report.scope == Scope::Gate {
        page.table("", &TIER_HEADS, report.tiers.iter().map(|tier| tier_cells(tier).map(Cell::from).into()));
        page.list("", as_notes(&report.notes));
    }
    if let Some(trouble) = trouble(report) {
        page.line(&format!("{}\n", text(&trouble.to_string())));
    }
    for listing in listings(report) {
        add_listing(&mut page, &listing, report.scope);
    }
    if is_folded {
        page.text += DETAILS_CLOSE;
    }
    page.finish(&reproduce)
}

/// Adds what is not folded: the causes, what limits the headline, and the next steps.
fn add_summary(page: &mut Page, report: &Report) {
    let causes = causes(report, false);
    let items = causes.iter().map(|cause| {
        let effects = cause.effects.iter().map(|effect| format!("\n  - {}", item(effect)));
        [item(&cause.heading)].into_iter().chain(effects).collect::<String>()
    });
    // After a violation, the tiers that were skipped change nothing.
    let left_out = tiers_left_out(report, report.has(Objection::Violation))
        .map(|line| format!("The tier {}", text(&line)));
    let mut notes = report.notes.iter().chain(report.tiers.iter().flat_map(|tier| &tier.notes));
    let of_harness =
        notes.any(|note| note == OTHER_HARNESS).then(|| format!("Note: {}", text(OTHER_HARNESS)));
    // Outside the gate, the few notes say how the sides differ and what only the base has.
    let on_sides = as_notes(&report.notes).filter(|_| report.scope != Scope::Gate);
    page.list("", items.chain(left_out).chain(of_harness).chain(on_sides));
    for (row, steps) in causes.iter().flat_map(|cause| cause.stories()) {
        page.line(&format!("What happened in {}:\n\n{}", text(&row), fenced("text", &steps.join("\n"))));
    }
    for step in next_steps(report) {
        let text = item(&step.text);
        page.line(&match step.paste {
            None => format!("{text}\n"),
            Some(Paste::Commands(commands)) => format!("{text}\n\n{}", fenced("sh", &commands)),
            Some(Paste::Acceptance(entries)) => {
                format!(
                    "<details><summary>Or accept it</summary>\n\n{text}\n\n{}\n</details>\n",
                    fenced("toml", &entries)
                )
            }
        });
    }
}

/// Returns the items of notes. The one on another harness qualifies every finding, so the summary has it.
fn as_notes(notes: &[String]) -> impl Iterator<Item = String> {
    notes.iter().filter(|note| *note != OTHER_HARNESS).map(|note| format!("Note: {}", text(note)))
}

/// Escapes text that begins a line, where Markdown would take a sign or a number for a list or a heading.
fn item(line: &str) -> String {
    let line = text(line);
    if line.starts_with(|first: char| first.is_ascii_alphabetic()) { line } else { format!("&#8203;{line}") }
}

/// The comment so far, with its limits.
struct Page {
    text: String,
    /// The length limit, in bytes.
    max_bytes: usize,
    /// The most rows in one table or list.
    max_rows: usize,
    /// The number of rows and lines that did not fit.
    left_out: usize,
}

impl Page {
    fn line(&mut self, line: &str) -> bool {
        if self.text.len() + line.len() + 1 > self.max_bytes {
            self.left_out += 1;
            return false;
        }
        self.text += line;
        self.text.push('\n');
        true
    }

    /// Adds as much of a table as fits, always with its header. Returns whether the table has rows.
    fn table(&mut self, heading: &str, heads: &[&str], rows: impl Iterator<Item = Vec<Cell>>) -> bool {
        let table = Table::new(heads).right_aligned(&[]).with_rows(rows);
        if table.is_empty() {
            return false;
        }
        let table = table.markdown();
        let mut lines = table.lines();
        // The header, its separator and the first row.
        let first = lines.by_ref().take(3).collect::<Vec<_>>().join("\n");
        self.block(heading, &first, lines.map(String::from));
        true
    }

    /// Adds as much of a list as fits. Items must not begin with Markdown syntax.
    fn list(&mut self, heading: &str, items: impl Iterator<Item = String>) {
        let mut items = items.map(|item| format!("- {item}"));
        if let Some(first) = items.next() {
            self.block(heading, &first, items);
        }
    }

    /// Adds lines under an optional heading. It stops at the first line that does not fit, because readers would not
    /// notice a gap.
    fn block(&mut self, heading: &str, first: &str, others: impl Iterator<Item = String>) {
        let heading = if heading.is_empty() { String::new() } else { format!("### {heading}\n\n") };
        let mut fits = self.line(&format!("{heading}{first}"));
        for (index, line) in others.enumerate() {
            fits = fits && index + 1 < self.max_rows;
            if fits {
                fits = self.line(&line);
            } else {
                self.left_out += 1;
            }
        }
        if self.text.len() < self.max_bytes {
            self.text.push('\n');
        }
    }

    fn finish(mut self, reproduce: &str) -> String {
        if self.left_out > 0 {
            let left_out = self.left_out;
            self.text += &format!(
                "**{left_out} rows were left out because comments have a length limit; the JSON report has \
                 them.**\n\n"
            );
        }
        self.text + reproduce
    }
}

fn add_listing(page: &mut Page, Listing { tier, heads, lines }: &Listing<'_>, scope: Scope) {
    let heading = match (scope, tier.tier) {
        (Scope::Gate, tier) => format!("Tier {} {tier}", tier.number()),
        (_, Tier::Paired) => "Timings".into(),
        _ => "Counts".into(),
    };
    let rows = lines.iter().map(|(value, cells)| {
        let of_column = |(head, text): (&String, &String)| match head.as_str() {
            "row" | "metric" => Cell::code(shortened(text)),
            "verdict" if value.is_blocking() && !text.is_empty() => Cell::strong(text),
            _ => shortened(text).into(),
        };
        heads.iter().zip(cells).map(of_column).chain([shortened(&value.remark()).into()]).collect()
    });
    // The table gets the heading, unless it is empty.
    let heads: Vec<&str> = heads.iter().map(String::as_str).chain(["note"]).collect();
    let is_headed = page.table(&heading, &heads, rows);
    page.list(if is_headed { "" } else { &heading }, as_notes(&tier.notes).chain(as_notes(&tier.fine_print)));
}

/// Returns the section with the command that reproduces the report.
fn reproduce_section(report: &Report) -> String {
    let command = pasted(report, &report.reproduce);
    if command.len() > MAX_COMMAND_BYTES {
        return "The command to reproduce this is too long for a comment; the JSON report has it.\n".into();
    }
    format!("To reproduce:\n\n{}", fenced("sh", &command))
}

/// Wraps text in a code fence that is longer than any run of backticks in the text.
fn fenced(language: &str, text: &str) -> String {
    let longest = text.split(|c| c != '`').map(str::len).max().unwrap_or(0);
    let fence = "`".repeat(longest.max(2) + 1);
    format!("{fence}{language}\n{text}\n{fence}\n")
}

/// Escapes text so that Markdown shows it literally, on one line. Commands between backticks become code.
pub(super) fn text(text: &str) -> String {
    let text = shortened(text);
    let parts: Vec<_> = text.split('`').collect();
    // A mention is escaped with backticks too, and a bar would end a table's cell even in code.
    if parts.len() % 2 == 0 || text.contains("``") || text.contains(['@', '|']) {
        return markdown_text(&text);
    }
    let shown = |(index, part): (usize, &&str)| {
        if index % 2 == 0 { markdown_text(part) } else { format!("`{part}`") }
    };
    parts.iter().enumerate().map(shown).collect()
}

fn shortened(text: &str) -> String {
    let text = sanitize(text);
    match text.char_indices().nth(MAX_TEXT_CHARS) {
        Some((at, _)) => format!("{}…", &text[..at]),
        None => text,
    }
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::escape::printable;
    use proptest::prelude::*;
    use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};

    use super::*;
    use crate::view::samples;

    /// The content that a Markdown parser finds.
    #[derive(Debug, Default)]
    struct ParsedMarkdown {
        /// The headers and rows of all tables, as plain text.
        tables: Vec<Vec<Vec<String>>>,
        code: String,
        html: Vec<String>,
        /// Links, images, quotes and similar elements, which no report should have.
        others: Vec<String>,
    }

    #[test]
    fn another_harness_is_named_above_the_folded_values() {
        let mut report = samples::everything();
        report.tiers[1].notes.push(OTHER_HARNESS.into());
        let comment = markdown(&report);
        let (open, folded) = comment.split_once(DETAILS_OPEN).unwrap();
        assert!(open.contains("the harness differs") && !folded.contains("the harness differs"), "{comment}");
    }

    fn read(source: &str) -> ParsedMarkdown {
        let mut read = ParsedMarkdown::default();
        let mut in_cell = false;
        let mut in_fence = false;
        for event in Parser::new_ext(source, Options::ENABLE_TABLES | Options::ENABLE_STRIKETHROUGH) {
            let table = read.tables.last_mut();
            match event {
                Event::Start(Tag::Table(_)) => read.tables.push(Vec::new()),
                Event::Start(Tag::TableHead | Tag::TableRow) => table.unwrap().push(Vec::new()),
                Event::Start(Tag::TableCell) => {
                    table.and_then(|table| table.last_mut()).unwrap().push(String::new());
                    in_cell = true;
                }
                Event::End(TagEnd::TableCell) => in_cell = false,
                Event::Start(Tag::CodeBlock(_)) => in_fence = true,
                Event::End(TagEnd::CodeBlock) => in_fence = false,
                Event::Text(text) if in_fence => read.code += &text,
                Event::Text(text) | Event::Code(text) if in_cell => {
                    *table.and_then(|table| table.last_mut()?.last_mut()).unwrap() += &text;
                }
                Event::Text(_) | Event::Code(_) => {}
                Event::Html(html) if [DETAILS_OPEN.trim(), DETAILS_CLOSE.trim()].contains(&html.trim()) => {}
                Event::Html(html) | Event::InlineHtml(html) => read.html.push(html.to_string()),
                Event::Start(
                    Tag::Paragraph
                    | Tag::Heading { .. }
                    | Tag::List(None)
                    | Tag::Item
                    | Tag::Strong
                    | Tag::HtmlBlock,
                )
                | Event::End(_) => {}
                other => read.others.push(format!("{other:?}")),
            }
        }
        read
    }

    fn without_code(cells: &[String]) -> Vec<String> {
        cells.iter().map(|cell| cell.replace('`', "")).collect()
    }

    /// Checks that rows and remarks appear unchanged in the tables, in the right columns.
    fn check(report: &Report) -> Result<(), TestCaseError> {
        let source = markdown(report);
        prop_assert!(source.len() <= LONGEST_COMMENT, "{}", source.len());
        prop_assert!(source.starts_with(&format!("{MARKER}\n## ")), "{source}");
        let read = read(&source);
        prop_assert_eq!(&read.html, &[format!("{MARKER}\n")], "{}", source);
        prop_assert_eq!(&read.others, &Vec::<String>::new(), "{}", source);
        let mut found = Vec::new();
        for table in &read.tables {
            let heads = &table[0];
            prop_assert!(table.iter().all(|row| row.len() == heads.len()), "{table:?}");
            if heads[0] == "row" {
                found.extend(table[1..].iter().map(|row| [&row[0], &row[row.len() - 1]].map(String::clone)));
            }
        }
        let lines = listings(report).flat_map(|listing| listing.lines);
        let expected: Vec<_> =
            lines.map(|(value, _)| [shortened(&value.finding.row), shortened(&value.remark())]).collect();
        prop_assert_eq!(without_code(&found.concat()), without_code(&expected.concat()), "{}", source);
        prop_assert!(
            read.code.trim_end().ends_with(printable(report.reproduce.trim()).trim_end()),
            "{source}"
        );
        Ok(())
    }

    #[test]
    fn a_change_is_told_with_all_that_led_to_the_verdict() {
        check(&samples::everything()).unwrap();
        insta::assert_snapshot!(markdown(&samples::everything()));
    }

    #[test]
    fn a_pass_is_short() {
        insta::assert_snapshot!(markdown(&samples::pass()));
    }

    /// Returns the number of table rows and list items, and the number reported as left out.
    fn rows(source: &str) -> (usize, usize) {
        let tables: usize = read(source).tables.iter().map(|table| table.len() - 1).sum();
        let items = source.lines().filter(|line| line.starts_with("- ")).count();
        let said = source.split("**").find_map(|part| part.split_once(" rows were left out"));
        (tables + items, said.map_or(0, |(count, _)| count.parse().unwrap()))
    }

    #[test]
    fn comment_fits_the_limit_and_counts_omitted_rows() {
        let mut report = samples::everything();
        let like = report.tiers[1].findings[0].clone();
        report.tiers[1].findings = vec![like; 2_000];
        let (all, none) = rows(&render_within(&report, 10_000_000, 10_000));
        assert_eq!((all > 2_000, none), (true, 0));
        for (longest, max_rows) in [(LONGEST_COMMENT, MAX_ROWS), (LONGEST_COMMENT, 10_000), (5_000, MAX_ROWS)]
        {
            let source = render_within(&report, longest, max_rows);
            assert!(source.len() <= longest, "{}", source.len());
            let (shown, left_out) = rows(&source);
            assert!(left_out > 1_000, "{left_out}");
            assert_eq!(shown + left_out, all);
            assert!(source.contains("--base origin/main\n```"), "the command stays");
        }
        assert!(markdown(&report).contains("### Tier 3 targets"), "no tier takes all the room");
    }

    #[test]
    fn oversized_text_is_truncated_or_omitted() {
        let mut report = samples::pass();
        report.reproduce = "x".repeat(70_000);
        report.notes = vec!["|".repeat(70_000); 200];
        report.head.name = "&".repeat(70_000);
        let source = markdown(&report);
        assert!(source.len() <= LONGEST_COMMENT);
        assert!(source.contains("is too long for a comment"), "{source}");
    }

    proptest! {
        #[test]
        fn no_text_breaks_a_table(report in samples::any_report()) {
            check(&report)?;
        }

        #[test]
        fn escaped_text_survives_markdown_parsing(text in prop_oneof![any::<String>(), r"[`|@\\<*a]{0,9}"]) {
            let source = format!("| a | b |\n| --- | --- |\n| {} | x |\n", super::text(&text));
            let read = read(&source);
            prop_assert_eq!(without_code(&read.tables[0][1]), without_code(&[shortened(&text), "x".into()]), "{}", source);
        }
    }
}
