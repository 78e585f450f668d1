//! The words and the table that say where a commit waits, for the summary, the page and `recommend`.

use consensus_bench_data::escape::printable;
use consensus_bench_data::results::{CommitPath, ProtocolWaits, Waits};

use crate::{Table, quantity, wrapped};

/// The width of the text in a terminal.
const WIDTH: usize = 120;

/// Returns the response time beside its floor with the longest wait, or the reason why no path is known.
pub fn headline(one: &ProtocolWaits) -> String {
    let variant: String = one.variant.iter().map(|setting| format!(" {setting}")).collect();
    let name = format!("{}{variant}", one.protocol);
    printable(&match &one.waits {
        Waits::Path(path) => format!(
            "{name} answers a typical request in {}, which is {:.1} times its floor of {} (scenario {}: {}). \
             The longest wait above the floor is {}: {}.",
            time(path.response_ns()),
            path.over_floor(),
            time(path.floor_ns),
            one.scenario,
            path.cell,
            time(path.cause_ns),
            path.cause
        ),
        Waits::Unknown(reason) => format!("no path of a commit is shown for {name}: {reason}"),
    })
}

/// Returns the numbered waits of a path. `>` marks the longest one above the floor.
pub fn table(path: &CommitPath) -> Table {
    let rows = path.waits.iter().zip(1..).map(|(wait, number)| {
        let mark = if wait.is_cause { "> " } else { "" };
        [format!("{mark}{number}"), time(wait.duration_ns), printable(&wait.what)]
    });
    Table::new(&["step", "time", "wait"]).right_aligned(&[0, 1]).with_rows(rows)
}

/// Returns the headline and the table of every known path for a terminal, each followed by an empty line.
pub fn lines(all: &[ProtocolWaits]) -> Vec<String> {
    let mut lines = Vec::new();
    for one in all {
        if let Some(path) = one.path() {
            lines.extend(wrapped(&headline(one), "", WIDTH));
            lines.extend([table(path).compact().terminal(), String::new()]);
        }
    }
    lines
}

/// Formats a time of a path.
pub fn time(ns: u64) -> String {
    quantity::in_unit(ns as f64, "ns")
}
