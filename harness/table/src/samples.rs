//! Rows for tests.

use consensus_bench_data::files;
use consensus_bench_data::plan::Plans;
use consensus_bench_data::row::Row;

/// Returns the rows of the sample run.
pub(crate) fn rows() -> Vec<Row> {
    files::sample_run().rows
}

/// Returns the first sample row, as if it had run this `measure` of a scenario file.
pub(crate) fn planned(measure: &str) -> Row {
    let text = format!("[[scenario]]\nname = 'planned'\nstorage = 'wal'\nmeasure = {measure}");
    let plan = Plans::parse("s.toml", &text).unwrap().all.remove(0);
    let mut row = rows().remove(0);
    row.plan = plan;
    row
}
