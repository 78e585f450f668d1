//! Why two rows of one name can't be compared: the first reason that is found, on one line.

use consensus_bench_data::output::printable;
use consensus_bench_data::scenario::{Hooks, Scenario, Target};
use consensus_bench_data::store::reason_not_to_compare;
use consensus_bench_data::topology::Topology;
use serde::Serialize;
use serde_json::{Map, Value, json};

use super::Row;

/// An error says why the rows can't be compared.
pub(super) fn check(a: Row, b: Row) -> Result<(), String> {
    let (run_a, run_b) = (a.run, b.run);
    same("results schema", &run_a.schema_version, &run_b.schema_version)?;
    for (side, row) in [("A", a), ("B", b)] {
        if let Some(reason) = reason_not_to_compare(row.result) {
            return Err(format!("{side}: {reason}"));
        }
    }
    same("family", &a.result.family, &b.result.family)?;
    same("what a commit means", &a.result.commit_means, &b.result.commit_means)?;
    same("clients", &run_a.manifest.client_placement, &run_b.manifest.client_placement)?;
    let [of_a, of_b] = [a, b].map(|row| without_aims(&row.result.scenario));
    same_scenario(&of_a, &of_b)?;
    same_networks(a, b)?;
    // A time that a setting puts in force is listed as that setting.
    let is_set = |name: &String| [a, b].iter().any(|row| row.result.settings.contains_key(name));
    let unset = |row: Row| -> Result<Map<String, Value>, String> {
        let timing = serde_json::to_value(row.result.timing).map_err(|error| format!("timing: {error}"))?;
        let times = timing.as_object().cloned().unwrap_or_default();
        Ok(times.into_iter().filter(|(name, _)| !is_set(name)).collect())
    };
    same("timing", &unset(a)?, &unset(b)?)
}

/// A scenario names the files of its topologies, and a file may have changed since. Results of before these were kept say
/// nothing about it.
fn same_networks(a: Row, b: Row) -> Result<(), String> {
    let links = |topology: &Topology| Topology {
        name: String::new(),
        about: String::new(),
        source: String::new(),
        ..topology.clone()
    };
    // The same file may be in another folder on the other side.
    let names = |row: &Row| -> Vec<String> {
        row.result.scenario.measure.topologies().into_iter().map(String::from).collect()
    };
    for (of_a, of_b) in names(&a).iter().zip(&names(&b)) {
        let kept = |row: Row, name: &String| row.run.manifest.topologies.get(name).map(links);
        if let Some((links_of_a, links_of_b)) = kept(a, of_a).zip(kept(b, of_b)) {
            let what = format!("the network has changed: topology {}", printable(of_a));
            same(&what, &links_of_a, &links_of_b)?;
        }
    }
    Ok(())
}

/// Targets and hooks do not change the load of a run.
fn without_aims(scenario: &Scenario) -> Scenario {
    Scenario { target: Target::default(), hooks: Hooks::default(), ..scenario.clone() }
}

/// How these differ, which a reader has to know.
pub(super) fn different_aims(a: &Scenario, b: &Scenario) -> Vec<String> {
    let target = |scenario: &Scenario| json!({ "target": scenario.target });
    let hooks = |scenario: &Scenario| json!({ "hooks": scenario.hooks });
    let differences = [same("scenario", &target(a), &target(b)), same("scenario", &hooks(a), &hooks(b))];
    differences.into_iter().filter_map(Result::err).collect()
}

/// An error says what differs.
pub fn same_scenario(a: &Scenario, b: &Scenario) -> Result<(), String> {
    same("scenario", &a.as_measured(), &b.as_measured())
}

fn same<T: Serialize>(what: &str, a: &T, b: &T) -> Result<(), String> {
    let as_value = |value: &T| serde_json::to_value(value).map_err(|error| format!("{what}: {error}"));
    match first_difference("", &as_value(a)?, &as_value(b)?) {
        Some((key, difference)) if key.is_empty() => Err(format!("{what} differs: {difference}")),
        Some((key, difference)) => Err(format!("{what} differs: {key} {difference}")),
        None => Ok(()),
    }
}

/// The first key whose values differ, as `phase[1].rate_per_s`, and both values.
fn first_difference(key: &str, a: &Value, b: &Value) -> Option<(String, String)> {
    match (a, b) {
        (Value::Object(a), Value::Object(b)) => a.keys().chain(b.keys()).find_map(|name| {
            let below = if key.is_empty() { name.clone() } else { format!("{key}.{name}") };
            let of = |side: &Map<String, Value>| side.get(name).cloned().unwrap_or(Value::Null);
            first_difference(&below, &of(a), &of(b))
        }),
        (Value::Array(a), Value::Array(b)) if a.len() == b.len() => a
            .iter()
            .zip(b)
            .enumerate()
            .find_map(|(index, (a, b))| first_difference(&format!("{key}[{index}]"), a, b)),
        (a, b) if a == b => None,
        (a, b) => Some((key.into(), format!("{} ≠ {}", shown(a), shown(b)))),
    }
}

fn shown(value: &Value) -> String {
    match value {
        Value::Null => "none".into(),
        Value::String(text) => text.clone(),
        Value::Array(entries) => format!("{} entries", entries.len()),
        other => other.to_string(),
    }
}
