use maud::html;
use proptest::prelude::*;
use pulldown_cmark::{Event, Options, Parser, Tag};

use super::*;

fn sample() -> Table {
    let mut table = Table::new(&["system", "p99\nbefore"]).scrolling("A \"sample\"");
    table.add_heading("one <order>");
    table.add_row_of(Some("raft-rs"), [Cell::code("raft-rs"), "1 ms\n±5 %".into()]);
    table.add_heading("gossip");
    table.add_row([Cell::from("<b>|\u{1b}[2J"), Cell::strong("lost").on_page(html! { i { "lost" } })]);
    table
}

#[test]
fn one_table_has_three_forms() {
    let table = sample();
    insta::assert_snapshot!([table.terminal(), table.markdown()].join("\n\n"));
    let page = table.html().into_string();
    for part in [
        r#"aria-label="A &quot;sample&quot;"><table><thead><tr><th scope="col">system</th><th scope="col">p99 before</th>"#,
        r#"<tr><th class="heading" colspan="2">one &lt;order&gt;</th></tr>"#,
        r#"<tr data-protocol="raft-rs"><th scope="row"><code>raft-rs</code></th><td>1 ms<br><small>±5 %</small></td>"#,
        "&lt;b&gt;|",
        "<td><i>lost</i></td>",
    ] {
        assert!(page.contains(part), "{part} in {page}");
    }
}

/// Parses Markdown, and returns the text of all cells and any other events that the parser found.
fn read(markdown: &str) -> (Vec<String>, Vec<String>) {
    let mut cells = Vec::<String>::new();
    let mut others = Vec::new();
    for event in Parser::new_ext(
        markdown,
        Options::ENABLE_TABLES | Options::ENABLE_STRIKETHROUGH | Options::ENABLE_MATH,
    ) {
        match (event, cells.last_mut()) {
            (Event::Start(Tag::TableCell), _) => cells.push(String::new()),
            (Event::Text(text) | Event::Code(text), Some(cell)) => *cell += &text,
            (Event::Start(Tag::Table(_) | Tag::TableHead | Tag::TableRow) | Event::End(_), _) => {}
            (other, _) => others.push(format!("{other:?}")),
        }
    }
    (cells, others)
}

proptest! {
    #[test]
    fn no_text_becomes_markup(text in "[]\\[a1é_*`|\\\\<>&#;~$!(){} \u{1b}-]{0,12}") {
        let table = Table::new(&[&text, "b"]).with_rows([[Cell::code(text.as_str()), Cell::from(&text)]]);
        let shown = text.replace('\u{1b}', " ").trim().to_string();
        let cells = vec![shown.clone(), "b".into(), shown.clone(), shown];
        prop_assert_eq!(read(&table.markdown()), (cells, Vec::new()), "{}", table.markdown());
        prop_assert!(!table.terminal().contains('\u{1b}'), "an escape reaches the terminal");
        let tags = |table: &Table| table.html().into_string().matches(['<', '>']).count();
        let plain = Table::new(&["a", "b"]).with_rows([[Cell::code("a"), Cell::from("a")]]);
        prop_assert_eq!(tags(&table), tags(&plain));
    }
}
