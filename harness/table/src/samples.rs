//! Rows for tests.

use consensus_bench_data::files;
use consensus_bench_data::results::ScenarioResult;
use consensus_bench_data::scenario::Scenarios;

/// Returns the rows of the sample run.
pub(crate) fn rows() -> Vec<ScenarioResult> {
    files::sample_run().results
}

/// Returns the first sample row, as if it had run this `measure` of a scenario file.
pub(crate) fn planned(measure: &str) -> ScenarioResult {
    let text = format!("[[scenario]]\nname = 'planned'\nstorage = 'wal'\nmeasure = {measure}");
    let scenario = Scenarios::parse("s.toml", &text).unwrap().all.remove(0);
    let mut row = rows().remove(0);
    row.scenario = scenario;
    row
}
