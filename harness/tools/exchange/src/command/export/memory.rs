//! Builds the entries for an assistant's memory: one for each protocol, to be stored by a tool of another MCP server.

use std::collections::BTreeMap;
use std::time::Duration;

use consensus_bench_data::metric::{self, Key, Kind, Part};
use consensus_bench_data::results::{Number, NumberKind, RunResults, ScenarioResult};
use serde_json::{Map, Value, json};

use crate::export::exported_metrics;

/// The usual argument names of a memory server's tool.
const ARGUMENTS: [&str; 5] = ["action", "key", "value", "namespace", "ttl"];
/// The sections of an entry, each with a filter for the metrics that it lists for every scenario.
const SECTIONS: [(&str, KeyFilter); 3] = [
    ("throughput", |key| {
        [metric::THROUGHPUT_PER_S, metric::SUSTAINABLE_PER_S, metric::SUCCESS_RATIO]
            .iter()
            .any(|one| key.has_quantity_of(one))
    }),
    ("latency", |key| matches!(key.quantity().kind, Kind::Response | Kind::Service)),
    ("resourceUsage", |key| matches!(key.quantity().kind, Kind::Resource | Kind::Traffic)),
];

/// A predicate that tells whether a quantity belongs in a section of an entry.
type KeyFilter = fn(&Key) -> bool;

/// Parses renames of the tool's arguments, given as `NAME=OTHER`, and returns the name to use for each argument. An
/// empty `OTHER` omits the argument.
pub(super) fn parse_renames(given: &[String]) -> Result<BTreeMap<&'static str, String>, String> {
    let mut names: BTreeMap<&str, String> = ARGUMENTS.iter().map(|name| (*name, name.to_string())).collect();
    for text in given {
        let (name, other) = text.split_once('=').ok_or_else(|| format!("`{text}` is not NAME=OTHER"))?;
        let known = ARGUMENTS.into_iter().find(|known| *known == name.trim());
        let known = known.ok_or_else(|| format!("`{name}` is not one of {}", ARGUMENTS.join(", ")))?;
        names.insert(known, other.trim().into());
    }
    names.retain(|_, other| !other.is_empty());
    Ok(names)
}

/// Returns the tool's arguments for each protocol that has results. The time to live is rounded up, because memory
/// servers count it in whole seconds and treat 0 as "keep forever".
pub(super) fn entries(
    runs: &[RunResults],
    namespace: &str,
    keep_for: Duration,
    names: &BTreeMap<&str, String>,
) -> Vec<Value> {
    let mut protocols: Vec<(&RunResults, &str)> = Vec::new();
    for run in runs {
        for result in run.results.iter().filter(|result| !result.metrics.is_empty()) {
            if !protocols.iter().any(|(_, known)| *known == result.protocol) {
                protocols.push((run, &result.protocol));
            }
        }
    }
    let entry = |(run, protocol): (&RunResults, &str)| {
        let own = runs.iter().flat_map(|run| &run.results);
        let own: Vec<&ScenarioResult> =
            own.filter(|result| result.protocol == protocol && !result.metrics.is_empty()).collect();
        let key = format!("benchmark_results_{protocol}_{}", run.started_unix_s * 1_000);
        let value = entry_value(run, protocol, &own);
        let all = [
            ("action", json!("store")),
            ("key", json!(key)),
            ("value", json!(value.to_string())),
            ("namespace", json!(namespace)),
            ("ttl", json!(keep_for.as_secs_f64().ceil() as u64)),
        ];
        let named = all.into_iter().filter_map(|(name, value)| Some((names.get(name)?.clone(), value)));
        Value::Object(named.collect())
    };
    protocols.into_iter().map(entry).collect()
}

fn entry_value(run: &RunResults, protocol: &str, rows: &[&ScenarioResult]) -> Value {
    let mut value =
        json!({ "protocol": protocol, "run": run.run_id, "timestamp": run.started_unix_s * 1_000 });
    for (part, holds) in SECTIONS {
        let of_scenario = |row: &&ScenarioResult| {
            let wanted = |key: &Key| matches!(key.part(), Part::Whole | Part::Host(_)) && holds(key);
            let numbers = exported_metrics(row).filter(|(metric, _)| wanted(&metric.key));
            let metrics: Map<String, Value> = numbers
                .filter_map(|(metric, number)| Some((metric.key.to_string(), json_of(&number)?)))
                .collect();
            (row.scenario.name.clone() + &row.variant_after("/"), Value::Object(metrics))
        };
        value[part] = Value::Object(rows.iter().map(of_scenario).collect());
    }
    // Settings that differ from the defaults.
    let changed = rows.iter().filter(|row| !row.settings.is_empty());
    let changed =
        changed.map(|row| (row.scenario.name.clone() + &row.variant_after("/"), json!(row.settings)));
    value["optimizations"] = Value::Object(changed.collect());
    value
}

/// Returns a value as a number, a bound as a text such as `≥ 2.50 s`, and nothing for an absent number.
fn json_of(number: &Number) -> Option<Value> {
    match number.kind {
        NumberKind::Absent => None,
        kind if kind.is_value() => Some(json!(number.metric.value)),
        _ => Some(json!(number.value_text())),
    }
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::files;
    use consensus_bench_data::results::Metric;

    use super::*;

    #[test]
    fn a_bound_is_no_number() {
        let value = Number::of(&Metric::measured(metric::RESPONSE_NS_P50, 2.5e9, None, 100));
        assert_eq!(json_of(&value), Some(json!(2.5e9)));
        assert_eq!(json_of(&Number { kind: NumberKind::AtLeast, ..value }), Some(json!("≥ 2.50 s")));
    }

    #[test]
    fn ttl_is_rounded_up_to_whole_seconds() {
        let run = files::sample_run();
        let told = |keep_for| {
            let entries = entries(std::slice::from_ref(&run), "n", keep_for, &parse_renames(&[]).unwrap());
            entries[0]["ttl"].as_u64().unwrap()
        };
        assert_eq!(told(Duration::from_secs(7 * 24 * 3_600)), 604_800);
        assert_eq!(told(Duration::from_millis(300)), 1, "0 would be for ever");
    }

    #[test]
    fn disturbed_times_are_not_stored() {
        let mut run = files::sample_run();
        run.results[0].disturbed = vec!["busy".into()];
        let value = entry_value(&run, "a", &[&run.results[0]]).to_string();
        assert!(value.contains("cpu_ns_per_commit") && !value.contains("response_ns"), "{value}");
    }

    #[test]
    fn arguments_can_be_renamed_or_omitted() {
        let names = parse_renames(&["value=content".into(), "ttl=".into()]).unwrap();
        assert_eq!((names["value"].as_str(), names.contains_key("ttl"), names.len()), ("content", false, 4));
        assert!(parse_renames(&["valeu=x".into()]).unwrap_err().contains("is not one of action, key"));
        assert!(parse_renames(&["value".into()]).is_err());
    }
}
