//! The pieces of the comparison as Markdown, and the HTML page that is made from it.

use consensus_bench_report::charts::ChartData;
use consensus_bench_table::{Table, markdown_text};
use pulldown_cmark::{Options, Parser};

use crate::parts::Part;

pub const TITLE: &str = "Consensus protocols and servers compared";

/// A piece of the comparison.
pub enum Block {
    Heading(&'static str),
    Text(String),
    /// Text that is Markdown already.
    Markdown(&'static str),
    /// Terms with their explanations.
    List(Vec<(&'static str, String)>),
    Table(Table),
    /// A long table, collapsed under its title.
    Folded(String, Table),
    /// Paragraphs on the method and its limits, collapsed.
    Method(Vec<String>),
    /// A chart, with the name of its file.
    Picture(&'static str, Box<ChartData>),
    /// The parts that measured the numbers above.
    Sources(Vec<&'static Part>),
}

/// Renders blocks as Markdown, each beginning with a line break.
pub fn markdown(blocks: &[Block]) -> String {
    blocks.iter().map(|block| format!("\n{}\n", block.markdown())).collect()
}

/// Returns the text from `heading` up to the next heading, or `None` if the heading is missing.
pub fn section<'a>(whole: &'a str, heading: &'static str) -> Option<&'a str> {
    let rest = &whole[whole.find(&markdown(&[Block::Heading(heading)]))?..];
    Some(rest[1..].find("\n## ").map_or(rest, |end| &rest[..=end]))
}

/// Renders the Markdown as a page that loads nothing but its charts.
pub fn page(markdown: &str) -> String {
    let mut page = include_str!("page.html").replace("TITLE", TITLE);
    pulldown_cmark::html::push_html(&mut page, Parser::new_ext(markdown, Options::ENABLE_TABLES));
    page
}

impl Block {
    fn markdown(&self) -> String {
        let folded =
            |name: &str, text: String| format!("<details><summary>{name}</summary>\n\n{text}\n\n</details>");
        match self {
            Block::Heading(text) => format!("## {text}"),
            Block::Text(text) => markdown_text(text),
            Block::Markdown(text) => text.trim_end().into(),
            Block::List(items) => {
                let line = |(term, text): &(&str, String)| {
                    format!("- **{}**: {}", markdown_text(term), markdown_text(text))
                };
                items.iter().map(line).collect::<Vec<_>>().join("\n")
            }
            Block::Table(table) => with_one_header(table),
            Block::Folded(name, table) => folded(name, with_one_header(table)),
            Block::Method(paragraphs) => folded(
                "Method and limits",
                paragraphs.iter().map(|text| markdown_text(text)).collect::<Vec<_>>().join("\n\n"),
            ),
            Block::Picture(name, chart) => format!("![{}]({name}.svg)", chart.title),
            Block::Sources(parts) => {
                let line = |part: &&Part| format!("- [{0}]({0}): `{1}`", part.receipt(), part.command());
                folded("Receipts and commands", parts.iter().map(line).collect::<Vec<_>>().join("\n"))
            }
        }
    }
}

/// Renders a table as Markdown in which the headings of its groups are rows, so that all columns line up.
fn with_one_header(table: &Table) -> String {
    let markdown = table.markdown();
    let header: Vec<_> = markdown.lines().filter(|line| line.starts_with('|')).take(2).collect();
    let body = markdown.lines().filter(|line| !line.is_empty() && !header.contains(line));
    let as_row = |line: &str| if line.starts_with('|') { line.into() } else { format!("| {line} |") };
    header.iter().copied().chain(body).map(as_row).collect::<Vec<_>>().join("\n")
}
