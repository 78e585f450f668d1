//! The section with results imported from other tools.

use consensus_bench_exchange::import::{HEADS, beside, cells, legend, safety};
use consensus_bench_table::Table;
use maud::{Markup, html};

use crate::material::Material;

/// Renders a table for each imported file, or returns `None` if there is no such file.
pub(crate) fn section(material: &Material) -> Option<Markup> {
    let imported = match beside(material.folder.as_ref()?) {
        Ok(imported) if imported.is_empty() => return None,
        Ok(imported) => imported,
        Err(error) => return Some(html! { p { (error) } }),
    };
    Some(html! {
        p { "These results were imported from other tools and are not ranked, because their loads and machines may \
             differ. Times measured from when a request was sent omit its wait before sending (coordinated omission)." }
        @for one in &imported {
            h3 { (one.name) " (" (one.tool) ")" }
            @if !one.is_unsafe() {
                (Table::new(&HEADS).with_rows(cells(one)).scrolling(format!("Imported: {}", one.name)).html())
                @if let Some(legend) = legend(one) { p.muted { (legend) } }
            }
            p.muted { (safety(one)) }
        }
    })
}
