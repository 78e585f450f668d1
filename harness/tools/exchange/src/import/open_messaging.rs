//! Results of the OpenMessaging Benchmark. Times are in milliseconds from the moment when a message was sent. The delay
//! before sending is reported separately, in microseconds.

use serde_json::Value;

use super::runs::{ToolRun, concat_runs};
use super::{ImportedRow, Options, ParsedFile, json_number, parse_summaries};

const NS_PER_MS: f64 = 1e6;
const NS_PER_US: f64 = 1e3;

/// The reported latencies, each with its row name, the prefix of its JSON keys, and the nanoseconds per unit.
const LATENCIES: [(&str, &str, f64); 3] = [
    ("publish", "aggregatedPublishLatency", NS_PER_MS),
    ("wait before publishing", "aggregatedPublishDelayLatency", NS_PER_US),
    ("end to end", "aggregatedEndToEndLatency", NS_PER_MS),
];
const PERCENTILES: [(f64, &str); 5] =
    [(50.0, "50pct"), (95.0, "95pct"), (99.0, "99pct"), (99.9, "999pct"), (100.0, "Max")];

pub(super) fn read(text: &str, _: &Options) -> Option<Result<ParsedFile, String>> {
    let runs = parse_summaries(text, |results| {
        results.get("aggregatedPublishLatency50pct")?;
        Some(LATENCIES.iter().filter_map(|timed| row(results, timed)).collect())
    })?;
    Some(runs.map(|runs| concat_runs(runs.into_iter().map(ToolRun::from)).into()))
}

pub(super) fn is_result(line: &str) -> bool {
    line.contains("\"aggregatedPublishLatency")
}

fn row(results: &Value, &(requests, key, ns_per_unit): &(&str, &str, f64)) -> Option<ImportedRow> {
    let mut ns: Vec<(f64, f64)> = PERCENTILES
        .iter()
        .filter_map(|(percent, end)| {
            Some((*percent, results.get(format!("{key}{end}")).and_then(json_number)? * ns_per_unit))
        })
        .collect();
    let rate = |name: &str| mean(results.get(name)?.as_array()?);
    let (per_s, failed) = match requests {
        "publish" => (rate("publishRate"), rate("publishErrorRate")),
        "end to end" => (rate("consumeRate"), None),
        _ => (None, None),
    };
    // All times are zero without a consumer, or if every message failed.
    if ns.iter().all(|(_, ns)| *ns == 0.0) {
        ns.clear();
    }
    (!ns.is_empty() || per_s.is_some() || failed.is_some_and(|failed| failed > 0.0)).then(|| ImportedRow {
        requests: requests.into(),
        with_waiting: Some(false),
        per_s,
        success: per_s
            .zip(failed)
            .filter(|(sent, failed)| sent + failed > 0.0)
            .map(|(sent, failed)| sent / (sent + failed)),
        ns,
        answered: None,
    })
}

fn mean(values: &[Value]) -> Option<f64> {
    let values: Vec<f64> = values.iter().filter_map(json_number).collect();
    (!values.is_empty()).then(|| values.iter().sum::<f64>() / values.len() as f64)
}
