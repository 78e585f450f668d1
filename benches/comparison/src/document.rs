//! The comparison as blocks of plain text, and their rendering as HTML and as Markdown.

use consensus_bench::table::{Table, markdown_text};
use maud::{DOCTYPE, Markup, PreEscaped, html};

use crate::parts::Part;

const TITLE: &str = "Consensus protocols and servers compared";
const METHOD: &str = "Method and limits";
const STYLE: &str = include_str!("page.css");

/// A piece of the comparison.
pub enum Block {
    Heading(&'static str),
    Text(String),
    /// Terms with their explanations.
    List(Vec<(String, String)>),
    Table(Table),
    /// A long table, collapsed under its title.
    Folded(&'static str, Table),
    /// Paragraphs on the method and its limits, collapsed.
    Method(Vec<String>),
    /// A chart: its file name, its title and its SVG.
    Picture(&'static str, &'static str, Markup),
    Findings(&'static [Finding]),
    /// The parts that measured the numbers above.
    Sources(Vec<&'static Part>),
}

/// An observed behaviour of a system, with the steps to reproduce it.
pub struct Finding {
    pub what: &'static str,
    /// The name and the URL of the upstream page.
    pub source: (&'static str, &'static str),
    pub command: &'static str,
    pub control: &'static str,
}

/// Blocks rendered as HTML and as Markdown. Each block begins with a line break.
#[derive(Default)]
pub struct Document {
    pub html: String,
    pub markdown: String,
}

impl Document {
    pub fn of(blocks: &[Block]) -> Self {
        Document {
            html: blocks.iter().map(|block| format!("\n{}", block.html().into_string())).collect(),
            markdown: blocks.iter().map(Block::markdown).map(|block| format!("\n{block}\n")).collect(),
        }
    }

    /// Returns the text from `heading` up to the next heading, or `None` if the heading is missing.
    pub fn section(&self, heading: &'static str) -> Option<Document> {
        let cut = |whole: &str, start: &str, ends: &[&str]| {
            let (_, rest) = whole.split_once(start)?;
            let end = ends.iter().find_map(|end| rest.find(end)).unwrap_or(rest.len());
            Some(format!("{start}{}", &rest[..end]))
        };
        let start = Document::of(&[Block::Heading(heading)]);
        Some(Document {
            html: cut(&self.html, &start.html, &["\n<h2>", "</body>"])?,
            markdown: cut(&self.markdown, &start.markdown, &["\n## "])?,
        })
    }

    /// Joins the pieces into a complete HTML page and a complete Markdown file.
    pub fn whole(pieces: &[Document]) -> Self {
        let (html, markdown): (String, String) =
            pieces.iter().map(|piece| (&*piece.html, &*piece.markdown)).unzip();
        Document { html: page(&html), markdown: format!("# {TITLE}\n{markdown}") }
    }
}

/// Wraps `body` in a page that loads nothing but its charts.
fn page(body: &str) -> String {
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="light dark";
                title { (TITLE) }
                style { (PreEscaped(STYLE)) }
            }
            body { h1 { (TITLE) } (PreEscaped(body)) }
        }
    };
    page.into_string() + "\n"
}

impl Block {
    fn html(&self) -> Markup {
        match self {
            Block::Heading(text) => html! { h2 { (text) } },
            Block::Text(text) => html! { p { (text) } },
            Block::List(items) => {
                html! { ul { @for (term, text) in items { li { b { (term) } ": " (text) } } } }
            }
            Block::Table(table) => scrollable_table(table),
            Block::Folded(name, table) => html! { details { summary { (name) } (scrollable_table(table)) } },
            Block::Method(paragraphs) => {
                html! { details { summary { (METHOD) } @for text in paragraphs { p { (text) } } } }
            }
            Block::Picture(name, title, _) => html! { img src={ (name) ".svg" } alt=(title); },
            Block::Findings(findings) => html! {
                ul {
                    @for Finding { what, source: (name, address), command, control } in *findings {
                        li { (what) " See " a href=(address) { (name) } ". Run " code { (command) } ". " (control) }
                    }
                }
            },
            Block::Sources(parts) => html! {
                details {
                    summary { "Receipts and commands" }
                    @for part in parts {
                        a href=(part.receipt()) { (part.receipt()) }
                        pre { (part.command()) }
                    }
                }
            },
        }
    }

    fn markdown(&self) -> String {
        match self {
            Block::Heading(text) => format!("## {text}"),
            Block::Text(text) => markdown_text(text),
            Block::List(items) => {
                let lines = items
                    .iter()
                    .map(|(term, text)| format!("- **{}**: {}", markdown_text(term), markdown_text(text)));
                lines.collect::<Vec<_>>().join("\n")
            }
            Block::Table(table) => with_one_header(table),
            Block::Folded(name, table) => {
                format!("<details><summary>{name}</summary>\n\n{}\n\n</details>", with_one_header(table))
            }
            Block::Method(paragraphs) => {
                let text = Vec::from_iter(paragraphs.iter().map(|text| markdown_text(text))).join("\n\n");
                format!("<details><summary>{METHOD}</summary>\n\n{text}\n\n</details>")
            }
            Block::Picture(name, title, _) => format!("![{title}]({name}.svg)"),
            Block::Findings(findings) => {
                let line = |Finding { what, source: (name, address), command, control }: &Finding| {
                    format!("- {what} See [{name}]({address}). Run `{command}`. {control}")
                };
                Vec::from_iter(findings.iter().map(line)).join("\n")
            }
            Block::Sources(_) => self.html().into_string(),
        }
    }
}

/// Renders a table as Markdown in which the headings of its groups are rows, so that all columns line up.
fn with_one_header(table: &Table) -> String {
    let markdown = table.markdown();
    let header = Vec::from_iter(markdown.lines().filter(|line| line.starts_with('|')).take(2));
    let body = markdown.lines().filter(|line| !line.is_empty() && !header.contains(line));
    let as_row = |line: &str| if line.starts_with('|') { line.into() } else { format!("| {line} |") };
    Vec::from_iter(header.iter().copied().chain(body).map(as_row)).join("\n")
}

/// Renders a table that scrolls if it is wider than the page.
fn scrollable_table(table: &Table) -> Markup {
    html! { div.scroll { (table.html()) } }
}
