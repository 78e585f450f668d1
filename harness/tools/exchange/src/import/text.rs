//! Formats imported results as a table.

use consensus_bench_data::escape::printable;

use super::{Imported, PERCENTILES};
use consensus_bench_table::Table;
use consensus_bench_table::quantity::{count, counted, in_unit, share};

/// The column headings of the table.
pub const HEADS: [&str; 9] = [
    "requests",
    "per second",
    "success",
    "p50",
    "p95",
    "p99",
    "p99.9",
    "max",
    "times begin when a request is",
];

const NOTHING: &str = "-";
/// The maximum number of violations, or of unchecked objects, that are listed.
pub(super) const MAX_LISTED: usize = 5;

/// Returns the table cells for the rows of one file.
pub fn cells(imported: &Imported) -> Vec<Vec<String>> {
    let or_nothing = |text: Option<String>| text.unwrap_or_else(|| NOTHING.into());
    let row = |row: &super::ImportedRow| {
        let time = |percent: f64| {
            let found = row.ns.iter().find(|(known, _)| *known == percent);
            let mark = if row.is_bound(percent) { "≥ " } else { "" };
            or_nothing(found.map(|(_, ns)| format!("{mark}{}", in_unit(*ns, "ns"))))
        };
        let mut cells = vec![
            printable(&row.requests),
            or_nothing(row.per_s.map(count)),
            or_nothing(row.success.map(share)),
        ];
        cells.extend(PERCENTILES.map(time));
        cells.push(match row.with_waiting {
            Some(true) => "due".into(),
            Some(false) => "sent".into(),
            None => "(unknown)".into(),
        });
        cells
    };
    imported.rows.iter().map(row).collect()
}

/// Returns the sentence that explains the bounds among the cells, if there are any.
pub fn legend(imported: &Imported) -> Option<&'static str> {
    let has_bound = imported.rows.iter().any(|row| row.ns.iter().any(|&(percent, _)| row.is_bound(percent)));
    has_bound
        .then_some("≥ marks a lower bound: requests failed or got no answer, so their times are unknown.")
}

/// Returns a sentence with the result of the safety check.
pub fn safety(imported: &Imported) -> String {
    let Some(verdict) = &imported.verdict else {
        return "safety was not checked: the file does not record responses".into();
    };
    match (&verdict.violations[..], &verdict.undecided[..]) {
        ([], []) => format!(
            "safe ({}): the answers to {} on {}",
            verdict.promise,
            counted(verdict.operations as usize, "operation"),
            counted(verdict.keys as usize, &verdict.checked)
        ),
        ([], undecided) => format!("safety was not checked for {}", join_first_few(undecided)),
        (violations, undecided) => {
            let more = match undecided {
                [] => String::new(),
                _ => format!(". Safety was not checked for {}", join_first_few(undecided)),
            };
            format!("SAFETY VIOLATION, so numbers are withheld: {}{more}", join_first_few(violations))
        }
    }
}

fn join_first_few(all: &[String]) -> String {
    let more = all.len().saturating_sub(MAX_LISTED);
    let more = (more > 0).then(|| format!("and {more} more"));
    all.iter().take(MAX_LISTED).cloned().chain(more).collect::<Vec<_>>().join("; ")
}

/// Formats the results of one file for a terminal. The numbers are omitted if a guarantee was violated.
pub(crate) fn imported_table(imported: &Imported) -> String {
    let heading = format!("{} ({})\n", printable(&imported.name), imported.tool);
    let safety = printable(&safety(imported));
    if imported.is_unsafe() {
        return heading + &safety;
    }
    let table = Table::new(&HEADS).with_rows(cells(imported));
    let legend = legend(imported).map(|legend| format!("{legend}\n")).unwrap_or_default();
    format!("{heading}{}\n{legend}{safety}", table.terminal())
}
