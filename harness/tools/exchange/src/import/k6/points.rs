//! The samples that k6 writes with `--out json`, one in each line. Times are in milliseconds.

use std::collections::{BTreeMap, BTreeSet};

use hdrhistogram::Histogram;
use serde::Deserialize;

use super::super::ImportedRow;
use super::super::histograms::{empty_histogram, percentiles};
use super::super::moment::parse_date_ns;
use super::metrics::{self, DETAILS, DURATION_SUFFIX, K6Metric, NS_PER_MS, built_in_type};

#[derive(Deserialize)]
struct Line {
    #[serde(rename = "type")]
    kind: Kind,
    metric: String,
    data: Data,
}

#[derive(Deserialize)]
enum Kind {
    /// The declaration of a metric, which precedes its first point.
    Metric,
    Point,
}

#[derive(Deserialize)]
struct Data {
    time: Option<String>,
    value: Option<f64>,
    /// The type of a declared metric, such as `trend`.
    #[serde(rename = "type")]
    kind: Option<String>,
    /// The meaning of a declared metric's values, such as `time`.
    contains: Option<String>,
}

/// The points of one metric.
#[derive(Default)]
struct Samples {
    count: f64,
    sum: f64,
    last: f64,
    /// The values in nanoseconds, if the metric is a trend.
    histogram: Option<Histogram<u64>>,
    /// The times of the earliest and the latest point.
    span: Option<(i64, i64)>,
}

/// The declarations of the metrics, by name.
type Declarations = BTreeMap<String, Data>;

/// Returns the rows of each run, or `None` if the text is in another format. A run declares each metric once, so a
/// repeated declaration starts a new run.
pub(super) fn parse_runs(text: &str) -> Option<Result<Vec<Vec<ImportedRow>>, String>> {
    // The first line is a complete JSON document, unlike the first line of a summary.
    serde_json::from_str::<Line>(text.lines().find(|line| !line.trim().is_empty())?).ok()?;
    Some(parse_lines(text))
}

fn parse_lines(text: &str) -> Result<Vec<Vec<ImportedRow>>, String> {
    let mut runs = Vec::new();
    let mut declarations = Declarations::new();
    let mut declared = BTreeSet::new();
    let mut run = BTreeMap::<String, Samples>::new();
    for (index, line) in text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty()) {
        let damaged = |reason: &str| format!("line {} is damaged or truncated: {reason}", index + 1);
        let Line { kind, metric, data } =
            serde_json::from_str(line).map_err(|error| damaged(&error.to_string()))?;
        match kind {
            Kind::Metric => {
                if declared.contains(&metric) {
                    runs.push(rows(std::mem::take(&mut run), &declarations));
                    declared.clear();
                }
                declared.insert(metric.clone());
                declarations.insert(metric, data);
            }
            Kind::Point if DETAILS.contains(&metric.as_str()) => {}
            Kind::Point => {
                let value = data.value.ok_or_else(|| damaged("the point has no value"))?;
                let is_trend = type_of(&metric, &declarations) == Some("trend");
                run.entry(metric).or_default().add(
                    value,
                    data.time.as_deref().and_then(parse_date_ns),
                    is_trend,
                );
            }
        }
    }
    runs.push(rows(run, &declarations));
    Ok(runs)
}

fn type_of<'a>(name: &str, declarations: &'a Declarations) -> Option<&'a str> {
    declarations.get(name).and_then(|data| data.kind.as_deref()).or(built_in_type(name))
}

impl Samples {
    fn add(&mut self, value: f64, at_ns: Option<i64>, is_trend: bool) {
        self.count += 1.0;
        self.sum += value;
        self.last = value;
        if is_trend {
            self.histogram.get_or_insert_with(empty_histogram).record((value * NS_PER_MS) as u64).ok();
        }
        self.span = join(self.span.into_iter().chain(at_ns.map(|at| (at, at))));
    }
}

/// Returns the span from the earliest to the latest time.
fn join(spans: impl Iterator<Item = (i64, i64)>) -> Option<(i64, i64)> {
    spans.reduce(|one, other| (one.0.min(other.0), one.1.max(other.1)))
}

fn rows(run: BTreeMap<String, Samples>, declarations: &Declarations) -> Vec<ImportedRow> {
    let span_of = |suffix: &str| {
        join(run.iter().filter(|(name, _)| name.ends_with(suffix)).filter_map(|(_, samples)| samples.span))
    };
    let length_s = span_of(DURATION_SUFFIX).or_else(|| span_of(""));
    let length_s =
        length_s.map(|(first, last)| last.abs_diff(first) as f64 / 1e9).filter(|length_s| *length_s > 0.0);
    let per_s = |count: f64| length_s.map(|length_s| count / length_s);
    let summarise = |(name, samples): (String, Samples)| {
        let metric = match type_of(&name, declarations) {
            Some("counter") => K6Metric::Counter { count: samples.sum, per_s: per_s(samples.sum) },
            Some("rate") => K6Metric::Rate(Some(samples.sum / samples.count)),
            Some("gauge") => K6Metric::Gauge(samples.last),
            Some("trend") => K6Metric::Trend {
                ns: samples.histogram.map(|histogram| percentiles(&histogram, 1.0)).unwrap_or_default(),
                per_s: per_s(samples.count),
                is_time: declarations.get(&name).and_then(|data| Some(data.contains.as_deref()? == "time")),
            },
            _ => K6Metric::Unknown,
        };
        (name, metric)
    };
    metrics::rows(&run.into_iter().map(summarise).collect())
}
