//! Names rows.

use consensus_bench_data::row::Row;

/// Returns a row's name among others.
pub fn name_among<'a>(all: impl Iterator<Item = &'a Row>, row: &Row) -> String {
    let alike = all.filter(|other| other.protocol == row.protocol);
    if alike.count() > 1 { row.row_name() } else { row.protocol.clone() }
}
