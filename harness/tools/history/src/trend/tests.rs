use consensus_bench_data::files;
use consensus_bench_data::metric::Key;
use consensus_bench_data::results::{Class, Metric, Outcome, ScenarioResult};

use super::*;
use crate::{Filter, History, Retention, SeriesOptions};

const P99: &str = "response_ns_p99";
const COUNT: &str = "messages_per_commit";

/// Returns a result with a time, an exact count and no other metrics.
fn result(p99_ns: f64, count: f64) -> ScenarioResult {
    let mut result = files::sample_run().results.remove(0);
    let p99 = Metric { value: p99_ns, ..result.metric(P99).unwrap().clone() };
    let exact = Metric {
        key: Key::parse(COUNT),
        value: count,
        unit: "1".into(),
        better: Better::Lower,
        class: Class::Exact,
        ..p99.clone()
    };
    result.metrics = vec![p99, exact];
    result
}

struct Recorder {
    _folder: tempfile::TempDir,
    history: History,
    recorded: i64,
}

impl Recorder {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let history = History::open(&folder.path().join("history.sqlite")).unwrap();
        Recorder { _folder: folder, history, recorded: 0 }
    }

    /// Records a result from the given machine, a minute after the previous one. The commit is named after its sequence
    /// number.
    fn record(&mut self, fingerprint: &str, row: &ScenarioResult) {
        let mut run = files::sample_run();
        run.manifest.machine.fingerprint = fingerprint.into();
        run.manifest.commit = Some(format!("c{}", self.recorded));
        run.run_id = format!("run-{}", self.recorded);
        let pinned = Retention { pinned: true, ..Retention::default() };
        self.history.record_at(&run, row, &pinned, self.recorded * 60_000).unwrap();
        self.recorded += 1;
    }

    fn series(&self, options: &SeriesOptions) -> AllSeries {
        self.history.series(&Filter::default(), options).unwrap()
    }

    fn trends(&self) -> Trends {
        Trends::of(self.series(&SeriesOptions::default()), DEFAULT_SIGNIFICANCE)
    }
}

fn find_trend<'a>(trends: &'a Trends, metric: &str) -> &'a Trend {
    trends.trends.iter().find(|trend| trend.series.metric == metric).unwrap()
}

/// Returns a small deterministic noise value.
fn noise(index: usize) -> f64 {
    (index * 37 % 11) as f64
}

#[test]
fn older_observations_are_counted_and_not_held() {
    let mut recorder = Recorder::new();
    (0..5).for_each(|index| recorder.record("m", &result(1_000.0 + noise(index), 24.0)));
    let options = SeriesOptions::default();
    let (all, older) = recorder.history.newest_of_series(&Filter::default(), &options, 3).unwrap();
    assert_eq!(older, [2, 2]);
    let first = &all.series[0];
    let runs: Vec<&str> = first.observations.iter().map(|one| one.run_id.as_str()).collect();
    assert_eq!(runs, ["run-2", "run-3", "run-4"]);
    let trends = Trends::of_newest(all, older, DEFAULT_SIGNIFICANCE);
    assert!(trends.trends.iter().all(|trend| trend.left_out == 2 && trend.series.observations.len() == 3));
}

#[test]
fn change_reports_its_time_and_size() {
    let mut recorder = Recorder::new();
    for index in 0..20 {
        let level = if index < 12 { 1_000.0 } else { 1_500.0 };
        recorder.record("m", &result(level + noise(index), 24.0));
    }
    let trends = recorder.trends();
    let trend = find_trend(&trends, P99);
    let [change] = &trend.changes[..] else { panic!("{:?}", trend.changes) };
    assert_eq!(
        (change.index, change.first.run_id.as_str(), change.direction),
        (12, "run-12", Direction::Worse)
    );
    assert_eq!(change.first.recorded_unix_ms, 12 * 60_000);
    assert_eq!((change.commit_before.as_deref(), change.first.commit.as_deref()), (Some("c11"), Some("c12")));
    let middle = |values: Range<usize>, level: f64| {
        median(&mut values.map(|index| level + noise(index)).collect::<Vec<_>>()).unwrap()
    };
    let before = middle(0..12, 1_000.0);
    let after = middle(12..20, 1_500.0);
    assert_eq!((change.before, change.after), (before, after));
    assert!((change.relative.unwrap() - (after / before - 1.0)).abs() < 1e-12);
    assert!(change.p <= DEFAULT_SIGNIFICANCE);
    assert!(find_trend(&trends, COUNT).changes.is_empty());
    assert_eq!((trends.judged, trends.too_few, trends.entries), (2, 0, 20));
}

#[test]
fn times_are_kept_apart_by_machine_and_counts_are_not() {
    let mut recorder = Recorder::new();
    for index in 0..24 {
        // One machine is twice as fast as the other, which must not count as a change.
        let (machine, level) = if index % 2 == 0 { ("slow", 2_000.0) } else { ("fast", 1_000.0) };
        recorder.record(machine, &result(level + noise(index), if index < 10 { 24.0 } else { 26.0 }));
    }
    let trends = recorder.trends();
    let machines: Vec<_> = trends
        .trends
        .iter()
        .map(|trend| (trend.series.metric.as_str(), trend.series.fingerprint.as_deref()))
        .collect();
    assert_eq!(machines, [(COUNT, None), (P99, Some("fast")), (P99, Some("slow"))]);
    assert_eq!(
        find_trend(&trends, COUNT).changes.iter().map(|change| change.index).collect::<Vec<_>>(),
        [10]
    );
    assert!(trends.trends[1..].iter().all(|trend| trend.changes.is_empty()));
}

#[test]
fn runs_of_another_load_are_another_series() {
    let mut recorder = Recorder::new();
    for index in 0..24 {
        let mut result = result(1_000.0 + noise(index), 24.0);
        if index >= 12 {
            result.metrics[0].value *= 3.0;
            result.scenario.payload_bytes *= 8;
        }
        // The description does not affect which series an entry belongs to.
        result.scenario.about = format!("text {index}");
        recorder.record("m", &result);
    }
    let mut tuned = result(9_000.0, 24.0);
    tuned.settings = [("max_batch".to_string(), 1.0)].into();
    recorder.record("m", &tuned);
    let trends = recorder.trends();
    assert!(trends.trends.iter().all(|trend| trend.changes.is_empty()));
    let mut lengths: Vec<usize> = trends.trends.iter().map(|trend| trend.series.observations.len()).collect();
    lengths.sort_unstable();
    assert_eq!(lengths, [1, 1, 12, 12, 12, 12]);
    assert_eq!((trends.judged, trends.too_few, trends.most_of_too_few), (4, 2, 1));
}

#[test]
fn disturbed_and_incomplete_runs_are_left_out_and_counted() {
    let mut recorder = Recorder::new();
    for index in 0..12 {
        recorder.record("m", &result(1_000.0 + noise(index), 24.0));
    }
    let mut disturbed = result(9e9, 24.0);
    disturbed.disturbed = vec!["run delay".into()];
    recorder.record("m", &disturbed);
    for outcome in [Outcome::Interrupted, Outcome::Failed { reason: "no leader".into() }, Outcome::Unsafe] {
        recorder.record("m", &ScenarioResult { outcome, ..result(9e9, 99.0) });
    }
    let lengths = |with_disturbed| {
        let all = recorder.series(&SeriesOptions { with_disturbed, metric: None });
        let lengths: Vec<_> =
            all.series.iter().map(|series| (series.metric.clone(), series.observations.len())).collect();
        (all.entries, all.incomplete, all.disturbed, lengths)
    };
    assert_eq!(lengths(false), (16, 3, 1, vec![(COUNT.into(), 13), (P99.into(), 12)]));
    assert_eq!(lengths(true), (16, 3, 0, vec![(COUNT.into(), 13), (P99.into(), 13)]));
}

#[test]
fn metric_filter_works_and_suggests_similar_names() {
    let mut recorder = Recorder::new();
    recorder.record("m", &result(1_000.0, 24.0));
    let ask = |metric: &str| {
        let options = SeriesOptions { metric: Some(metric.into()), ..SeriesOptions::default() };
        recorder.history.series(&Filter::default(), &options)
    };
    assert_eq!(ask(P99).unwrap().series.len(), 1);
    let error = ask("response_ms_p99").unwrap_err().to_string();
    assert_eq!(error, "no metric `response_ms_p99`; the most similar: response_ns_p99");
    // The metric exists, but no entry matches the filter.
    let none = Filter { protocol: Some("none".into()), ..Filter::default() };
    let options = SeriesOptions { metric: Some(P99.into()), ..SeriesOptions::default() };
    assert_eq!(recorder.history.series(&none, &options).unwrap(), AllSeries::default());
}

/// Returns a series that steps from one level to another.
fn step_series(name: &str, better: Better, before: f64, after: f64) -> MetricSeries {
    let mut recorder = Recorder::new();
    recorder.record("m", &result(1.0, 1.0));
    let series = recorder.series(&SeriesOptions::default()).series.remove(1);
    let observation = &series.observations[0];
    let at = |value: f64| Observation { value, ..observation.clone() };
    MetricSeries {
        metric: name.into(),
        better,
        observations: (0..20).map(|index| at(if index < 10 { before } else { after })).collect(),
        ..series
    }
}

#[test]
fn trends_are_sorted_worst_first() {
    let all = AllSeries {
        series: vec![
            step_series("still", Better::Lower, 5.0, 5.0),
            step_series("latency doubled", Better::Lower, 1.0, 2.0),
            step_series("latency halved", Better::Lower, 2.0, 1.0),
            step_series("commits a third", Better::Higher, 3.0, 1.0),
            step_series("commits twice", Better::Higher, 1.0, 2.1),
            step_series("replicas", Better::Neither, 3.0, 99.0),
            step_series("lost some", Better::Lower, 0.0, 1.0),
            step_series("a little", Better::Lower, 100.0, 100.1),
        ],
        ..AllSeries::default()
    };
    let trends = Trends::of(all, DEFAULT_SIGNIFICANCE);
    let names: Vec<&str> = trends.trends.iter().map(|trend| trend.series.metric.as_str()).collect();
    let expected = [
        "lost some",
        "commits a third",
        "latency doubled",
        "a little",
        "replicas",
        "latency halved",
        "commits twice",
        "still",
    ];
    assert_eq!(names, expected);
    let relative = |name: &str| find_trend(&trends, name).changes[0].relative;
    assert_eq!((relative("lost some"), relative("latency doubled")), (None, Some(1.0)));
    assert_eq!(find_trend(&trends, "commits a third").changes[0].direction, Direction::Worse);
    assert_eq!(find_trend(&trends, "replicas").changes[0].direction, Direction::Neither);
}

#[test]
fn rise_of_a_negative_value_is_a_positive_change() {
    let all =
        AllSeries { series: vec![step_series("x", Better::Higher, -2.0, -1.0)], ..AllSeries::default() };
    let trends = Trends::of(all, DEFAULT_SIGNIFICANCE);
    let change = &trends.trends[0].changes[0];
    assert_eq!((change.relative, change.direction), (Some(0.5), Direction::Better));
}

#[test]
fn long_series_is_truncated_to_its_newest_observations() {
    let mut long = step_series("long", Better::Lower, 1.0, 2.0);
    let first = long.observations[0].clone();
    let last = long.observations[19].clone();
    long.observations = [vec![first; 5], vec![last; MOST_OBSERVATIONS]].concat();
    let trends = Trends::of(AllSeries { series: vec![long], ..AllSeries::default() }, DEFAULT_SIGNIFICANCE);
    assert_eq!(trends.trends[0].left_out, 5);
    assert!(trends.trends[0].changes.is_empty());
}
