//! The tables of built-in series: disks that fail, members that change, replicas that join, and many groups.

use consensus_bench_table::sheet_of;
use maud::{Markup, html};

use super::identity::Looks;
use super::material::{Material, Rows};

/// A table for each scenario that runs a series; none without one.
pub(super) fn section(material: &Material, looks: &Looks) -> Option<Markup> {
    let tables: Vec<Markup> = material.scenarios().iter().filter_map(|rows| table(rows, looks)).collect();
    (!tables.is_empty()).then(|| html! { @for table in tables { (table) } })
}

fn table(rows: &Rows, looks: &Looks) -> Option<Markup> {
    let sheet = sheet_of(&rows.all.first()?.scenario)?;
    let (heads, lines) = sheet.fill(&rows.shown().collect::<Vec<_>>());
    lines.first()?;
    Some(html! {
        h3 { (sheet.title) " (" (rows.scenario) ")" }
        p { (sheet.legend) }
        div.scroll tabindex="0" role="region" aria-label={ "Table of " (rows.scenario) } {
            table {
                thead { tr { @for head in heads { th scope="col" { (head) } } } }
                tbody {
                    @for line in lines {
                        tr data-protocol=(line.result.protocol) {
                            th scope="row" { (line.name.replace('_', " ")) }
                            td { (looks.get(&line.result.protocol).key()) (rows.name_of(line.result)) }
                            @for cell in line.cells { td { (cell) } }
                        }
                    }
                }
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::results::{FaultResult, Metric};
    use consensus_bench_data::scenario::{find, profile};

    use super::*;
    use crate::report::samples;

    #[test]
    fn the_page_says_what_became_of_the_replica() {
        let mut run = samples::run();
        let result = &mut run.results[0];
        result.scenario = find(&profile("quick").unwrap(), "disks").unwrap().clone();
        let metrics = vec![Metric::measured("replaced_share", 0.0, None, 3)];
        result.faults = vec![FaultResult { metrics, ..FaultResult::empty("disk_stall_leader".into(), true) }];
        let material = Material::of_runs("disks", vec![run]);
        let shown = section(&material, &Looks::of(material.protocols())).unwrap().into_string();
        for part in ["disk stall leader", "never", "goes on"] {
            assert!(shown.contains(part), "{shown}");
        }
    }
}
