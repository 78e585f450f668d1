//! The tables of the built-in series: disk faults, membership changes, joining replicas, and many groups.

use consensus_bench_table::{Cell, Sheet, Table, filled, sheet_note, sheets_for_topic};
use maud::{Markup, html};

use super::identity::Appearances;
use super::material::{Material, Rows};

/// The number of rows above which a table is collapsed.
const MAX_EXPANDED_ROWS: usize = 16;

/// Renders a table for each scenario that runs a series. Returns `None` if there is no such scenario.
pub(super) fn section(material: &Material, looks: &Appearances) -> Option<Markup> {
    let tables: Vec<Markup> = material
        .scenarios()
        .iter()
        .flat_map(|rows| {
            sheets_for_topic(rows.all[0].topic()).into_iter().filter_map(|sheet| table(sheet, rows, looks))
        })
        .collect();
    (!tables.is_empty()).then(|| html! { @for table in tables { (table) } })
}

fn table(sheet: &Sheet, rows: &Rows, looks: &Appearances) -> Option<Markup> {
    let shown: Vec<_> = rows.shown().collect();
    let (heads, lines) = filled(sheet, &shown);
    let length = lines.first().map(|_| lines.len())?;
    let mut table = Table::new(&heads).scrolling(format!("Table of {}", rows.title));
    for line in lines {
        let row = shown[line.row];
        let protocol = &row.protocol;
        let names = [line.name.replace('_', " ").into(), looks.name_cell(protocol, &rows.name_of(row))];
        table.add_row_of(Some(protocol), names.into_iter().chain(line.cells.iter().map(Cell::from)));
    }
    Some(html! {
        h3 { (sheet.title) " (" (rows.title) ")" }
        p { (sheet.legend) @if let Some(note) = sheet_note(sheet, &shown) { " " (note) } }
        details open[length <= MAX_EXPANDED_ROWS] { summary { (length) " rows" } (table.html()) }
    })
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::metric;
    use consensus_bench_data::plan::Plans;
    use consensus_bench_data::results::{FaultResult, Metric};

    use super::*;
    use crate::report::samples;

    #[test]
    fn page_shows_replica_state_after_disk_fault() {
        let mut run = samples::run();
        let result = &mut run.rows[0];
        result.plan = Plans::of_profile("quick").unwrap().take("disks").unwrap();
        let metrics = vec![Metric::measured(metric::REPLACED_SHARE, 0.0, None, 3)];
        result.faults = vec![FaultResult { metrics, ..FaultResult::empty("disk_stall_leader".into(), true) }];
        let material = samples::material_from_results("disks", run);
        let shown = section(&material, &Appearances::of(material.protocols())).unwrap().into_string();
        for part in ["disk stall leader", "never", "goes on"] {
            assert!(shown.contains(part), "{shown}");
        }
    }
}
