//! The summary that k6 writes at the end of a run. Times are in milliseconds.

use std::collections::BTreeMap;

use serde_json::Value;

use super::super::{ImportedRow, PERCENTILES, json_number};
use super::metrics::{self, DETAILS, ITERATIONS, K6Metric, NS_PER_MS, built_in_type};

/// Returns the rows of a summary, or `None` if it is not one of k6.
pub(super) fn rows(summary: &Value) -> Option<Vec<ImportedRow>> {
    let listed = list_metrics(summary);
    if !listed.iter().any(|(name, _)| built_in_type(name).is_some() || DETAILS.contains(name)) {
        return None;
    }
    let number = |pointer: &str| json_number(summary.pointer(pointer)?);
    let iterations = listed.iter().find(|(name, _)| *name == ITERATIONS);
    let length_s = number("/config/duration")
        .or_else(|| Some(number("/state/testRunDurationMs")? / 1e3))
        .or_else(|| Some(value(iterations?.1, "count")? / value(iterations?.1, "rate")?))
        .filter(|length_s| *length_s > 0.0);
    let parse = |&(name, metric): &(&str, &Value)| (name.to_string(), parse_metric(name, metric, length_s));
    let mut rows = metrics::rows(&listed.iter().map(parse).collect::<BTreeMap<_, _>>());
    rows.extend(listed.iter().flat_map(|(name, metric)| failed_thresholds(name, metric)));
    Some(rows)
}

/// Returns the metrics with their names. Since k6 2, they are in lists and each has a `name` field.
fn list_metrics(summary: &Value) -> Vec<(&str, &Value)> {
    let named = summary.get("metrics").and_then(Value::as_object).into_iter().flatten();
    let lists = ["/results/metrics", "/results/checks/metrics"].into_iter();
    let listed = lists.filter_map(|list| summary.pointer(list)?.as_array()).flatten();
    named
        .map(|(name, metric)| (name.as_str(), metric))
        .chain(listed.map(|metric| (metric["name"].as_str().unwrap_or("unnamed"), metric)))
        .collect()
}

/// Returns one of a metric's numbers, which `handleSummary` nests in a `values` object.
fn value(metric: &Value, name: &str) -> Option<f64> {
    json_number(metric.get("values").unwrap_or(metric).get(name)?)
}

fn parse_metric(name: &str, metric: &Value, length_s: Option<f64>) -> K6Metric {
    let of = |name: &str| value(metric, name);
    let percentile = |percent: f64| {
        let usual = match percent {
            50.0 => of("med"),
            100.0 => of("max"),
            _ => None,
        };
        let ms = usual.or_else(|| of(&format!("p({percent})"))).or_else(|| of(&format!("p{percent}")));
        Some((percent, ms? * NS_PER_MS))
    };
    let ns: Vec<_> = PERCENTILES.into_iter().filter_map(percentile).collect();
    // `--summary-export` states no types, so there the fields have to show them.
    let by_fields = match (of("passes"), of("value"), of("count")) {
        (Some(_), ..) => "rate",
        (_, Some(_), _) => "gauge",
        _ if !ns.is_empty() || of("avg").is_some() => "trend",
        (.., Some(_)) => "counter",
        _ => "",
    };
    let per_s = of("count").zip(length_s).map(|(count, length_s)| count / length_s);
    match metric["type"].as_str().or(built_in_type(name)).unwrap_or(by_fields) {
        "counter" => {
            K6Metric::Counter { count: of("count").unwrap_or_default(), per_s: of("rate").or(per_s) }
        }
        "rate" => {
            // A rate without samples is printed as 0.
            let samples = of("total").or_else(|| Some(of("passes")? + of("fails")?));
            K6Metric::Rate(of("rate").or(of("value")).filter(|_| samples != Some(0.0)))
        }
        "gauge" => of("value").map_or(K6Metric::Unknown, K6Metric::Gauge),
        "trend" => {
            K6Metric::Trend { ns, per_s, is_time: metric["contains"].as_str().map(|what| what == "time") }
        }
        _ => K6Metric::Unknown,
    }
}

/// Returns a row for each threshold that a metric failed. `--summary-export` marks those with `true`.
fn failed_thresholds(name: &str, metric: &Value) -> Vec<ImportedRow> {
    let thresholds = metric["thresholds"].as_object().into_iter().flatten();
    let failed = thresholds.filter(|(_, outcome)| **outcome == true || outcome["ok"] == false);
    let row = |(threshold, _): (&String, &Value)| ImportedRow {
        requests: format!("{name} failed its threshold {threshold}"),
        success: Some(0.0),
        ..ImportedRow::default()
    };
    failed.map(row).collect()
}
