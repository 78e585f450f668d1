//! The qualifications of a guarantee, so that a verdict claims no more than the history shows.

use consensus_bench_table::quantity::counted;

use super::Location;

/// The findings that are not violations.
#[derive(Default)]
pub(super) struct Remarks {
    /// Reads that missed an acknowledged addition without showing a loss.
    pub(super) stale: Vec<Location>,
    /// The number of acknowledged additions that were too late for the last read or drain.
    pub(super) unread: usize,
    /// The number of times that a queue returned an element again.
    pub(super) duplicates: usize,
}

impl Remarks {
    /// Returns a clause for each kind of remark. `read` is the name of the operation that returns all content.
    pub(super) fn clauses(&self, read: &str) -> Vec<String> {
        let mut clauses = Vec::new();
        if self.unread > 0 {
            clauses.push(format!(
                "leaving out {} too late for the last {read}",
                counted(self.unread, "addition")
            ));
        }
        if let Some(first) = self.stale.iter().min() {
            clauses.push(match self.stale.len() {
                1 => format!("but the read invoked in {first} was stale"),
                count => format!("but {count} reads were stale, the first in {first}"),
            });
        }
        if self.duplicates > 0 {
            clauses.push(format!("but it returned {}", counted(self.duplicates, "duplicate")));
        }
        clauses
    }
}
