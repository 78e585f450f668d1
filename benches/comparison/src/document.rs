//! What the comparison says, as blocks of plain text, and these as a page and as Markdown.

use consensus_bench::table::{Table, markdown_text};
use maud::{DOCTYPE, Markup, PreEscaped, html};

use crate::parts::Part;

const TITLE: &str = "Consensus protocols and servers compared";
const STYLE: &str = include_str!("page.css");

/// A piece of the comparison.
pub enum Block {
    Heading(&'static str),
    Text(String),
    /// Terms, and what is to be said of each.
    List(Vec<(String, String)>),
    Table(Table),
    /// A long table, which is opened by its name.
    Folded(&'static str, Table),
    /// With its caption; only on the page.
    Picture(&'static str, Markup),
    /// Where the numbers above come from.
    Sources(Vec<&'static Part>),
}

/// Some blocks in both forms, each block after a line break.
#[derive(Default)]
pub struct Document {
    pub html: String,
    pub markdown: String,
}

impl Document {
    pub fn of(blocks: &[Block]) -> Self {
        Document {
            html: blocks.iter().map(|block| format!("\n{}", block.html().into_string())).collect(),
            markdown: blocks.iter().filter_map(Block::markdown).map(|block| format!("\n{block}\n")).collect(),
        }
    }

    /// A heading and all up to the next one.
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

    /// The two files that consist of these pieces.
    pub fn whole(pieces: &[Document]) -> Self {
        let (html, markdown): (String, String) =
            pieces.iter().map(|piece| (&*piece.html, &*piece.markdown)).unzip();
        Document { html: page(&html), markdown: format!("# {TITLE}\n{markdown}") }
    }
}

/// One small file that loads nothing.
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
            Block::Table(table) => scrolling(table),
            Block::Folded(name, table) => html! { details { summary { (name) } (scrolling(table)) } },
            Block::Picture(caption, picture) => html! { p { (caption) } (picture) },
            Block::Sources(parts) => html! {
                details {
                    summary { "Receipts and commands" }
                    @for part in parts {
                        @if let Some(receipt) = part.receipt() { a href=(receipt) { (receipt) } }
                        pre { (part.command_of_a_row()) }
                    }
                }
            },
        }
    }

    fn markdown(&self) -> Option<String> {
        Some(match self {
            Block::Heading(text) => format!("## {text}"),
            Block::Text(text) => markdown_text(text),
            Block::List(items) => {
                let lines = items
                    .iter()
                    .map(|(term, text)| format!("- **{}**: {}", markdown_text(term), markdown_text(text)));
                lines.collect::<Vec<_>>().join("\n")
            }
            Block::Table(table) => table.markdown(),
            Block::Folded(name, table) => {
                format!("<details><summary>{name}</summary>\n\n{}\n\n</details>", table.markdown())
            }
            Block::Picture(..) => return None,
            Block::Sources(_) => self.html().into_string(),
        })
    }
}

/// Tables may be wider than the page.
fn scrolling(table: &Table) -> Markup {
    html! { div.scroll { (table.html()) } }
}
