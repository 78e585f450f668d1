//! Tests that the work on a run grows linearly with its rows. Work is counted in allocated bytes, which are the same in
//! every run.

use std::path::Path;

use consensus_bench_compare::rows::compare_rows;
use consensus_bench_data::files;
use consensus_bench_data::files::SAMPLE;
use consensus_bench_data::results::RunResults;
use consensus_bench_run::resources::ThreadHeapCounts;
use consensus_bench_store::{NamedRuns, Store};

const FEW: usize = 10;
const MANY: usize = 100;

/// Returns a run with this many rows, each under its own name.
fn run_of(rows: usize) -> RunResults {
    let mut run = files::parse_results(Path::new("results-v1.json"), SAMPLE).unwrap();
    let row = run.results.remove(0);
    run.results = vec![row; rows];
    run.results.iter_mut().enumerate().for_each(|(index, row)| row.scenario.name = format!("row_{index:03}"));
    run
}

/// Checks that `work` grows at most linearly with the run's rows.
fn grows_with_its_rows(work: impl Fn(&RunResults)) {
    let [few, many] = [FEW, MANY].map(|rows| {
        let run = run_of(rows);
        let before = ThreadHeapCounts::now().unwrap();
        work(&run);
        (ThreadHeapCounts::now().unwrap() - before).allocated_bytes
    });
    let limit = few * (MANY / FEW) as u64 * 5 / 4;
    assert!(many <= limit, "{few} bytes for {FEW} rows, {many} for {MANY}");
}

#[test]
fn saving_and_loading_a_baseline_grows_with_its_rows() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store { home: folder.path().into(), committed: None, fingerprint: "f".into() };
    grows_with_its_rows(|run| {
        let name = format!("rows-{}", run.results.len());
        assert_eq!(store.save_baseline(&name, run).unwrap().saved.len(), run.results.len());
        assert_eq!(store.load_baseline(&name).unwrap().runs.len(), run.results.len());
    });
}

#[test]
fn a_comparison_grows_with_its_rows() {
    grows_with_its_rows(|run| {
        let side = NamedRuns { name: "a".into(), runs: vec![run.clone()] };
        let comparison = compare_rows(&side, &side);
        assert_eq!(comparison.rows.len(), run.results.len());
        assert!(comparison.to_string().len() > run.results.len());
    });
}
