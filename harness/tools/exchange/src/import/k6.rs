//! Results of k6: its summary as JSON, in the form of `--summary-export`, of `handleSummary` or of k6 2, and the points of
//! `--out json`. Times are in milliseconds.

use std::collections::{BTreeMap, BTreeSet};

use hdrhistogram::Histogram;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::histograms::{empty_histogram, percentiles};
use super::moment::parse_date_ns;
use super::{Options, PERCENTILES, ParsedFile, Row, concat_results, json_number, parse_summary};

const NS_PER_MS: f64 = 1e6;
/// The suffix of the metrics that time whole requests. The other time metrics cover parts of a request.
const DURATION_SUFFIX: &str = "_req_duration";
const ITERATIONS: &str = "iterations";
const DROPPED: &str = "dropped_iterations";
const CHECKS: &str = "checks";

pub(super) fn read(text: &str, _: &Options) -> Option<Result<ParsedFile, String>> {
    // The first line of `--out json` is a complete JSON document, unlike the first line of a summary.
    let first = text.lines().find(|line| !line.trim().is_empty())?;
    if serde_json::from_str::<Line>(first).is_ok() {
        return Some(parse_runs(text));
    }
    let summary = parse_summary(text)?;
    let listed = summary.get("results").and_then(|results| index_by_name(results.get("metrics")?));
    let metrics = listed.as_ref().or_else(|| summary.get("metrics")?.as_object())?;
    let length_s = summary.get("config").and_then(|config| json_number(config.get("duration")?));
    let is_one =
        metrics.contains_key("iterations") || metrics.keys().any(|name| name.contains(DURATION_SUFFIX));
    is_one.then(|| Ok(summary_rows(metrics, length_s).into()))
}

/// Indexes a list of metrics by name. Since k6 2, the metrics are a list and each has a `name` field.
fn index_by_name(metrics: &Value) -> Option<Map<String, Value>> {
    let metrics = metrics.as_array()?.iter();
    Some(
        metrics
            .filter_map(|metric| Some((metric.get("name")?.as_str()?.to_string(), metric.clone())))
            .collect(),
    )
}

/// Returns a metric's numbers, which `handleSummary` nests in a `values` object.
fn values(metric: &Value) -> &Value {
    metric.get("values").unwrap_or(metric)
}

fn summary_rows(metrics: &Map<String, Value>, length_s: Option<f64>) -> Vec<Row> {
    let of = |metric: &str, value: &str| values(metrics.get(metric)?).get(value).and_then(json_number);
    let timed = metrics
        .iter()
        .filter(|(name, _)| name.split('{').next().is_some_and(|name| name.ends_with(DURATION_SUFFIX)));
    let row = |(name, metric): (&String, &Value)| {
        let called = |percent: f64| match percent {
            50.0 => "med".into(),
            100.0 => "max".into(),
            _ => format!("p({percent})"),
        };
        let ns = |percent: f64| {
            let found = values(metric).get(called(percent));
            let found = found.or_else(|| values(metric).get(format!("p{percent}")));
            Some((percent, found.and_then(json_number)? * NS_PER_MS))
        };
        // The rates cover all requests, so they do not apply to a subset selected by a tag.
        let of_all = name == "http_req_duration";
        let failed = of("http_req_failed", "rate").or(of("http_req_failed", "value"));
        let counted = || Some(of("http_reqs", "count")? / length_s.filter(|length_s| *length_s > 0.0)?);
        Row {
            requests: name.clone(),
            with_waiting: Some(false),
            per_s: of("http_reqs", "rate").or_else(counted).filter(|_| of_all),
            success: failed.map(|failed| 1.0 - failed).filter(|_| of_all),
            ns: PERCENTILES.into_iter().filter_map(ns).collect(),
        }
    };
    let counted = |name: &str| {
        let count = of(name, "count").unwrap_or_default();
        (
            count,
            of(name, "rate").or(length_s.filter(|length_s| *length_s > 0.0).map(|length_s| count / length_s)),
        )
    };
    let passed = of(CHECKS, "rate").or(of(CHECKS, "value")).or(of("checks_succeeded", "rate"));
    // A rate without samples is printed as 0.
    let has_checks = !matches!((of(CHECKS, "passes"), of(CHECKS, "fails")), (Some(0.0), Some(0.0)));
    timed
        .map(row)
        .chain(failure_rows(counted(ITERATIONS), counted(DROPPED), passed.filter(|_| has_checks)))
        .collect()
}

/// Returns rows for the failures that request times do not show: iterations that were due but never started, and failed
/// checks. `done` and `dropped` are each a count and a rate of iterations.
fn failure_rows(done: (f64, Option<f64>), dropped: (f64, Option<f64>), passed: Option<f64>) -> Vec<Row> {
    let row = |name: &str, per_s, success| Row {
        requests: name.into(),
        per_s,
        success: Some(success),
        ..Row::default()
    };
    let mut rows = Vec::new();
    if dropped.0 > 0.0 {
        rows.extend([row(ITERATIONS, done.1, done.0 / (done.0 + dropped.0)), row(DROPPED, dropped.1, 0.0)]);
    }
    rows.extend(passed.filter(|passed| *passed < 1.0).map(|passed| row(CHECKS, None, passed)));
    rows
}

/// A line of `--out json`.
#[derive(Deserialize)]
struct Line {
    #[serde(rename = "type")]
    kind: Kind,
    metric: String,
    data: Data,
}

#[derive(Deserialize, PartialEq)]
enum Kind {
    Metric,
    Point,
}

#[derive(Deserialize)]
struct Data {
    time: Option<String>,
    value: Option<f64>,
}

/// Parses the output of `--out json`. A run declares each metric once, so a repeated declaration starts a new run.
fn parse_runs(text: &str) -> Result<ParsedFile, String> {
    let lines = text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty());
    let mut lines = lines
        .map(|(index, line)| {
            serde_json::from_str::<Line>(line)
                .map_err(|error| format!("line {} is damaged or truncated: {error}", index + 1))
        })
        .peekable();
    let mut results = Vec::new();
    while lines.peek().is_some() {
        let mut announced = BTreeSet::new();
        let mut is_of_run = |line: &Line| line.kind == Kind::Point || announced.insert(line.metric.clone());
        results.push(rows_from_points(std::iter::from_fn(|| {
            lines.next_if(|line| line.as_ref().map_or(true, &mut is_of_run))
        }))?);
    }
    Ok(concat_results(results).into())
}

fn rows_from_points(lines: impl Iterator<Item = Result<Line, String>>) -> Result<Vec<Row>, String> {
    let mut times: BTreeMap<String, Histogram<u64>> = BTreeMap::new();
    let mut span: Option<(i64, i64)> = None;
    // The number of points and their sum.
    let mut sums =
        BTreeMap::from(["http_req_failed", ITERATIONS, DROPPED, CHECKS].map(|name| (name, (0.0, 0.0))));
    for line in lines {
        let line = line?;
        let (Kind::Point, Some(value)) = (line.kind, line.data.value) else { continue };
        if let Some((points, sum)) = sums.get_mut(line.metric.as_str()) {
            (*points, *sum) = (*points + 1.0, *sum + value);
        }
        if line.metric.ends_with(DURATION_SUFFIX) {
            times.entry(line.metric).or_insert_with(empty_histogram).record((value * NS_PER_MS) as u64).ok();
            if let Some(at) = line.data.time.as_deref().and_then(parse_date_ns) {
                let (first, last) = span.unwrap_or((at, at));
                span = Some((first.min(at), last.max(at)));
            }
        }
    }
    let length_s = span.map(|(first, last)| (last - first) as f64 / 1e9).filter(|length_s| *length_s > 0.0);
    let ((requests, failed), (checks, passed)) = (sums["http_req_failed"], sums[CHECKS]);
    let row = |(requests_timed, histogram): (String, Histogram<u64>)| Row {
        success: (requests > 0.0 && requests_timed.starts_with("http")).then(|| 1.0 - failed / requests),
        requests: requests_timed,
        with_waiting: Some(false),
        per_s: length_s.map(|length_s| histogram.len() as f64 / length_s),
        ns: percentiles(&histogram, 1.0),
    };
    let counted = |name: &str| (sums[name].1, length_s.map(|length_s| sums[name].1 / length_s));
    let failures =
        failure_rows(counted(ITERATIONS), counted(DROPPED), (checks > 0.0).then(|| passed / checks));
    Ok(Vec::from_iter(times.into_iter().map(row).chain(failures)))
}
