use crate::{Filter, History, Retention};
use consensus_bench_data::files;
use consensus_bench_data::results::Outcome;

use super::*;

/// 2026-11-21 11:46:00 UTC.
const RECORDED_UNIX_MS: i64 = 1_795_261_560_000;

/// Returns a history of hourly `high_load` runs. Response times double after run 15, one run is disturbed and one is
/// interrupted. The last few runs use another payload.
fn history(folder: &tempfile::TempDir) -> History {
    let mut run = files::sample_run();
    let mut history = History::open(&folder.path().join("history.sqlite")).unwrap();
    let pinned = Retention { pinned: true, ..Retention::default() };
    for hour in 0..32u32 {
        let mut result = run.results[0].clone();
        result.metrics.retain(|metric| ["response_ns_p99", "throughput_per_s"].contains(&metric.key.name()));
        for metric in &mut result.metrics {
            let noise = 1.0 + f64::from(hour * 37 % 11) / 500.0;
            let level = if metric.key.name() == "response_ns_p99" && hour > 15 { 2.0 } else { 1.0 };
            metric.value *= noise * level;
        }
        match hour {
            5 => result.disturbed = vec!["run delay 3.1 % of wall time".into()],
            6 => result.outcome = Outcome::Interrupted,
            27.. => {
                result.scenario.payload_bytes = 1_024;
                result.settings = [("max_batch".to_string(), 16.0)].into();
            }
            _ => {}
        }
        run.manifest.commit = (hour > 3).then(|| format!("4da0db{}", hour / 4));
        run.run_id = format!("202611{:02}T{:02}0000.000Z-quick", 21 + hour / 24, hour % 24);
        history.record_at(&run, &result, &pinned, RECORDED_UNIX_MS + i64::from(hour) * 3_600_000).unwrap();
    }
    history
}

fn trends(history: &History, metric: Option<&str>) -> Trends {
    let options = SeriesOptions { metric: metric.map(Into::into), ..SeriesOptions::default() };
    Trends::of(history.series(&Filter::default(), &options).unwrap(), DEFAULT_SIGNIFICANCE)
}

#[test]
fn a_trend_is_drawn_with_its_changes() {
    let folder = tempfile::tempdir().unwrap();
    let history = history(&folder);
    let shown = format_trends(&history, &trends(&history, None), |_| true);
    assert!(shown.lines().all(|line| line.chars().count() <= 140), "{shown}");
    insta::assert_snapshot!(shown);
}

#[test]
fn a_level_at_the_time_out_is_a_bound() {
    let folder = tempfile::tempdir().unwrap();
    let mut history = History::open(&folder.path().join("history.sqlite")).unwrap();
    let run = files::sample_run();
    for hour in 0..24 {
        let mut row = run.results[0].clone();
        row.scenario.timeout_ms = 1_000.0;
        row.metrics.retain(|metric| metric.key.name() == "response_ns_p99");
        row.metrics[0].value = if hour < 12 { 2e6 } else { 1e9 };
        history.record_at(&run, &row, &Retention::default(), RECORDED_UNIX_MS + hour * 3_600_000).unwrap();
    }

    let shown = format_trends(&history, &trends(&history, None), |_| true);
    let step = shown.lines().find(|line| line.contains("worse, step")).unwrap();
    let cells: Vec<&str> = step.split_whitespace().skip(2).take(6).collect();
    assert_eq!(cells, ["-", "2.00", "ms", "≥", "1.00", "s"], "{shown}");
}

#[test]
fn short_series_reports_the_number_of_runs_needed() {
    let folder = tempfile::tempdir().unwrap();
    let history = history(&folder);
    let mut all = history.series(&Filter::default(), &SeriesOptions::default()).unwrap();
    all.series.retain(|series| series.observations.len() == 5);
    let shown = format_trends(&history, &Trends::of(all, DEFAULT_SIGNIFICANCE), |_| true);
    assert!(shown.contains("\n5 runs; 12 are needed to find a change\n"), "{shown}");
    let last = "2 series with fewer than the 12 runs that are needed; the longest has 5";
    assert!(shown.contains(last), "{shown}");
}

#[test]
fn json_contains_every_observation() {
    let folder = tempfile::tempdir().unwrap();
    let trends = trends(&history(&folder), Some("response_ns_p99"));
    let json = serde_json::to_value(&trends).unwrap();
    let first = &json["trends"][0];
    assert_eq!(first["observations"].as_array().unwrap().len(), 25);
    assert_eq!((&first["metric"], &first["class"]), (&"response_ns_p99".into(), &"wall".into()));
    assert_eq!(first["changes"][0]["direction"], "worse");
    assert_eq!(first["changes"][0]["run_id"], "20261121T160000.000Z-quick");
    assert_eq!((&json["judged"], &json["too_few"]), (&1.into(), &1.into()));
}

#[test]
fn a_long_series_is_drawn_within_its_width() {
    let folder = tempfile::tempdir().unwrap();
    let mut trend = trends(&history(&folder), None).trends.remove(0);
    let observations = trend.series.observations.clone();
    trend.series.observations = observations.iter().cycle().take(777).cloned().collect();
    assert!(
        sparkline(&trend, &[]).chars().count() <= SPARKLINE_WIDTH + 2 * trend.changes.len(),
        "{}",
        sparkline(&trend, &[])
    );
    trend.series.observations.truncate(1);
    trend.changes.clear();
    assert_eq!(sparkline(&trend, &[]), "▅");
}

#[test]
fn steady_drift_is_reported_once_with_its_full_size() {
    let folder = tempfile::tempdir().unwrap();
    let history = history(&folder);
    let options = SeriesOptions { metric: Some("response_ns_p99".into()), ..SeriesOptions::default() };
    let mut all = history.series(&Filter::default(), &options).unwrap();
    all.series.retain(|series| series.observations.len() == 25);
    for (run, observation) in all.series[0].observations.iter_mut().enumerate() {
        observation.value = 1e6 * (1.0 + 0.092 * run as f64 / 24.0);
    }
    let shown = format_trends(&history, &Trends::of(all, DEFAULT_SIGNIFICANCE), |_| true);
    assert!(shown.contains("worse, drift over 24 runs") && shown.contains("+9.2 %"), "{shown}");
    assert!(!shown.contains("step") && !shown.contains('│'), "{shown}");
}
