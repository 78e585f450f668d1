//! What the comparison says, as blocks of plain text, and these as a page and as Markdown.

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
    Table(Grid),
    /// A long table, which is opened by its name.
    Folded(&'static str, Grid),
    /// With its caption; only on the page.
    Picture(&'static str, Markup),
    /// Where the numbers above come from.
    Sources(Vec<&'static Part>),
}

/// A table. Lines of a cell after the first are remarks, and a row of one cell is a heading.
pub struct Grid {
    pub heads: Vec<&'static str>,
    pub rows: Vec<Vec<String>>,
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
            Block::Table(grid) => grid.html(),
            Block::Folded(name, grid) => html! { details { summary { (name) } (grid.html()) } },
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
            Block::Text(text) => escaped(text),
            Block::List(items) => {
                let lines =
                    items.iter().map(|(term, text)| format!("- **{}**: {}", escaped(term), escaped(text)));
                lines.collect::<Vec<_>>().join("\n")
            }
            Block::Table(grid) => grid.markdown(),
            Block::Folded(name, grid) => {
                format!("<details><summary>{name}</summary>\n\n{}\n\n</details>", grid.markdown())
            }
            Block::Picture(..) => return None,
            Block::Sources(_) => self.html().into_string(),
        })
    }
}

impl Grid {
    fn html(&self) -> Markup {
        let cell = |text: &str| html! { @for (at, line) in text.lines().enumerate() { @if at == 0 { (line) } @else { br; small { (line) } } } };
        html! {
            div.scroll { table {
                thead { tr { @for head in &self.heads { th scope="col" { (head) } } } }
                tbody { @for row in &self.rows { tr {
                    @if let [heading] = &row[..] {
                        th.promise colspan=(self.heads.len()) { (heading) }
                    } @else {
                        th scope="row" { (cell(&row[0])) }
                        @for text in &row[1..] { td { (cell(text)) } }
                    }
                } } }
            } }
        }
    }

    /// Markdown has no cells that span columns, so each heading begins a table.
    fn markdown(&self) -> String {
        let line = |cells: Vec<String>| format!("| {} |", cells.join(" | "));
        let heads = line(self.heads.iter().map(|head| head.replace('\n', " ")).collect());
        let rule = format!("|---|{}", "--:|".repeat(self.heads.len() - 1));
        let piece = |rows: &[Vec<String>]| match &rows[0][..] {
            [heading] => format!("**{}**", escaped(heading)),
            _ => {
                let rows = rows.iter().map(|row| line(row.iter().map(|cell| escaped(cell)).collect()));
                [heads.clone(), rule.clone()].into_iter().chain(rows).collect::<Vec<_>>().join("\n")
            }
        };
        self.rows.chunk_by(|a, b| a.len() > 1 && b.len() > 1).map(piece).collect::<Vec<_>>().join("\n\n")
    }
}

/// Text that stays text in Markdown.
fn escaped(text: &str) -> String {
    let letter = |letter: char| match letter {
        '\n' => "<br>".to_string(),
        '\\' | '`' | '*' | '_' | '[' | '<' | '|' | '&' | '~' | '$' => format!("\\{letter}"),
        _ => letter.to_string(),
    };
    text.chars().map(letter).collect()
}
