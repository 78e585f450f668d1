//! Turns the metrics of a k6 run into rows. Every metric is shown, except the built-in `DETAILS`.

use std::collections::BTreeMap;

use consensus_bench_table::quantity::{count, share};
use indexmap::IndexMap;

use super::super::ImportedRow;

pub(super) const NS_PER_MS: f64 = 1e6;
/// The suffix of the metrics that time whole requests.
pub(super) const DURATION_SUFFIX: &str = "_req_duration";
pub(super) const ITERATIONS: &str = "iterations";
const DROPPED: &str = "dropped_iterations";
const HTTP_TIMES: &str = "http_req_duration";
const HTTP_COUNT: &str = "http_reqs";
const HTTP_FAILED: &str = "http_req_failed";
/// The names of the share of checks that passed, before and since k6 2.
const CHECKS: [&str; 2] = ["checks", "checks_succeeded"];

/// The built-in metrics that describe the load generator, a part of a request, or the checks again.
pub(super) const DETAILS: [&str; 12] = [
    "vus",
    "vus_max",
    "data_sent",
    "data_received",
    "http_req_blocked",
    "http_req_connecting",
    "http_req_tls_handshaking",
    "http_req_sending",
    "http_req_waiting",
    "http_req_receiving",
    "checks_total",
    "checks_failed",
];

/// The result of one metric.
pub(super) enum K6Metric {
    Counter {
        count: f64,
        per_s: Option<f64>,
    },
    /// The share of samples that were true, or `None` if there were none.
    Rate(Option<f64>),
    /// The last value.
    Gauge(f64),
    Trend {
        /// The percentiles in nanoseconds, if the values are in milliseconds.
        ns: Vec<(f64, f64)>,
        per_s: Option<f64>,
        /// Whether the values are times, or `None` if the file does not say.
        is_time: Option<bool>,
    },
    Unknown,
}

/// Splits a name such as `http_reqs{status:200}` into the metric and the tags that select a part of it.
fn split_tags(name: &str) -> (&str, &str) {
    name.split_at(name.find('{').unwrap_or(name.len()))
}

/// Returns the type of a built-in metric, for files that do not state it.
pub(super) fn built_in_type(name: &str) -> Option<&'static str> {
    match split_tags(name).0 {
        ITERATIONS | DROPPED | HTTP_COUNT => Some("counter"),
        name if name == HTTP_FAILED || CHECKS.contains(&name) => Some("rate"),
        name if is_built_in_time(name) => Some("trend"),
        _ => None,
    }
}

fn is_built_in_time(name: &str) -> bool {
    name.ends_with(DURATION_SUFFIX)
        || ["iteration_duration", "group_duration", "ws_ping", "ws_connecting", "ws_session_duration"]
            .contains(&name)
}

/// Returns the rows of a run, beginning with its requests.
pub(super) fn rows(metrics: &BTreeMap<String, K6Metric>) -> Vec<ImportedRow> {
    let mut rows: IndexMap<String, ImportedRow> = IndexMap::new();
    let mut shown: Vec<_> =
        metrics.iter().filter(|(name, _)| !DETAILS.contains(&split_tags(name).0)).collect();
    shown.sort_by_key(|(name, _)| !split_tags(name).0.ends_with(DURATION_SUFFIX));
    for (name, metric) in shown {
        // Some built-in metrics describe the same requests, and so share a row.
        let shared = match split_tags(name) {
            (HTTP_COUNT | HTTP_FAILED, tags) if metrics.contains_key(&format!("{HTTP_TIMES}{tags}")) => {
                format!("{HTTP_TIMES}{tags}")
            }
            (HTTP_FAILED, tags) => format!("{HTTP_COUNT}{tags}"),
            ("iteration_duration", tags) => format!("{ITERATIONS}{tags}"),
            _ => name.clone(),
        };
        let row =
            rows.entry(shared.clone()).or_insert(ImportedRow { requests: shared, ..ImportedRow::default() });
        fill(row, name, metric, metrics);
    }
    rows.into_values().collect()
}

/// Puts a metric's numbers into a row. A number for which the table has no column becomes a part of the row's name.
fn fill(row: &mut ImportedRow, name: &str, metric: &K6Metric, metrics: &BTreeMap<String, K6Metric>) {
    let (name, tags) = split_tags(name);
    match *metric {
        K6Metric::Counter { count: done, per_s } => {
            row.per_s = per_s.or(row.per_s);
            match (name, metrics.get(&format!("{DROPPED}{tags}"))) {
                (ITERATIONS, Some(&K6Metric::Counter { count: dropped, .. })) if dropped > 0.0 => {
                    row.success = Some(done / (done + dropped));
                }
                (DROPPED, _) if done > 0.0 => row.success = Some(0.0),
                _ if per_s.is_none() => row.requests += &format!(" ({} in all)", count(done)),
                _ => {}
            }
        }
        K6Metric::Rate(failed) if name == HTTP_FAILED => row.success = failed.map(|failed| 1.0 - failed),
        K6Metric::Rate(passed) if CHECKS.contains(&name) => row.success = passed,
        // A script may count either its successes or its errors this way.
        K6Metric::Rate(Some(rate)) => row.requests += &format!(" ({} true)", share(rate)),
        K6Metric::Rate(None) => row.requests += " (no samples)",
        K6Metric::Gauge(value) => row.requests += &format!(" (last value {value})"),
        K6Metric::Trend { ref ns, per_s, is_time } => {
            row.per_s = row.per_s.or(per_s);
            match is_time.or(is_built_in_time(name).then_some(true)) {
                Some(false) => row.requests += " (not a time)",
                is_time => {
                    row.requests += if is_time.is_none() { " (if in ms)" } else { "" };
                    row.with_waiting = is_built_in_time(name).then_some(false);
                    row.ns = ns.clone();
                }
            }
        }
        K6Metric::Unknown => row.requests += " (of an unknown type)",
    }
}
