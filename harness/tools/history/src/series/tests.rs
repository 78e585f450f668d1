use consensus_bench_data::{files, metric};

use super::*;
use crate::Retention;

const P99: &str = "response_ns_p99";

/// Returns the row of a sweep for one value of its setting.
fn swept(linger_us: f64) -> ScenarioResult {
    let mut row = files::sample_run().results.remove(0);
    row.metrics.retain(|one| [metric::RESPONSE_NS_P99, metric::THROUGHPUT_PER_S].contains(&&one.key));
    row.metrics.iter_mut().for_each(|one| one.value = linger_us);
    row.settings = [("linger_us".into(), linger_us)].into();
    row.variant = vec![format!("linger_us={linger_us}")];
    row
}

/// Returns a history that has recorded these rows, a millisecond apart.
fn history_of(folder: &tempfile::TempDir, rows: impl IntoIterator<Item = ScenarioResult>) -> History {
    let mut history = History::open(&folder.path().join("history.sqlite")).unwrap();
    let run = files::sample_run();
    for (time, row) in (0..).zip(rows) {
        history.record_at(&run, &row, &Retention::default(), time).unwrap();
    }
    history
}

fn entries(all: &[MetricSeries]) -> Vec<Vec<i64>> {
    all.iter().map(|one| one.observations.iter().map(|seen| seen.entry.0).collect()).collect()
}

#[test]
fn a_row_of_a_sweep_has_the_history_of_its_own_value() {
    let folder = tempfile::tempdir().unwrap();
    let alone = ScenarioResult { variant: Vec::new(), ..swept(1.0) };
    let history = history_of(&folder, [alone].into_iter().chain([1.0, 2.0, 1.0, 2.0, 2.0].map(swept)));
    let options = SeriesOptions { metric: Some(P99.into()), ..SeriesOptions::default() };
    assert_eq!(
        entries(&history.series(&Filter::default(), &options).unwrap().series),
        [[1, 2, 4], [3, 5, 6]]
    );
    let newest = |before_unix_ms| {
        let lookback = Lookback { metrics: vec![P99], before_unix_ms, limit: Some(2), ..Lookback::default() };
        entries(&history.series_like(&swept(1.0), &lookback).unwrap())
    };
    assert_eq!(newest(None), [[2, 4]]);
    assert_eq!(newest(Some(3)), [[1, 2]]);
}

#[test]
fn the_entries_of_a_row_are_found_by_an_index_and_need_no_sorting() {
    let folder = tempfile::tempdir().unwrap();
    let history = history_of(&folder, []);
    let mut explain =
        history.connection.prepare(&format!("EXPLAIN QUERY PLAN {}", entries_of_row_sql())).unwrap();
    let steps: Vec<String> = explain.raw_query().mapped(|step| step.get(3)).map(Result::unwrap).collect();
    assert!(steps[0].contains("entries_by_row (scenario=? AND protocol=? AND <expr>=?"), "{steps:?}");
    assert!(steps.iter().all(|step| !step.contains("ORDER BY")), "{steps:?}");
}

#[test]
fn only_the_newest_result_with_an_outline_is_parsed() {
    let folder = tempfile::tempdir().unwrap();
    let history = history_of(&folder, [1.0; 3].map(swept));
    history
        .connection
        .execute_batch("UPDATE entries SET result = json_remove(result, '$.safety') WHERE id < 3")
        .unwrap();
    let all = history.series(&Filter::default(), &SeriesOptions::default()).unwrap();
    assert_eq!(entries(&all.series), [[1, 2, 3]; 2]);
}

#[test]
fn a_metric_that_newer_entries_lack_keeps_its_series() {
    let folder = tempfile::tempdir().unwrap();
    let mut newest = swept(1.0);
    newest.metrics.retain(|one| one.key.name() == P99);
    let history = history_of(&folder, [swept(1.0), swept(1.0), newest]);
    let all = history.series(&Filter::default(), &SeriesOptions::default()).unwrap();
    assert_eq!(entries(&all.series), [vec![1, 2, 3], vec![1, 2]]);
}
