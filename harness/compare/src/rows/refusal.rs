//! Finds the first reason why two rows with the same name can't be compared, and states it on one line.

use consensus_bench_data::escape::printable;
use consensus_bench_data::results::{RowOfRun, reason_not_to_compare};
use consensus_bench_data::scenario::Scenario;
use consensus_bench_data::sharing::{HIDDEN_HOOK, shared_json};
use consensus_bench_data::task::{TaskDifference, difference, links_of};
use serde::Serialize;
use serde_json::{Map, Value, json};

/// Checks that the rows are comparable. The error is the reason why they are not.
pub(crate) fn check(a: RowOfRun, b: RowOfRun) -> Result<(), String> {
    check_equal("results schema", &a.run.schema_version, &b.run.schema_version)?;
    for (side, row) in [("base", a.row), ("head", b.row)] {
        if let Some(reason) = reason_not_to_compare(row) {
            return Err(format!("{side}: {reason}"));
        }
        if row.has_lost_its_timeline() {
            return Err(format!(
                "{side}: it was stored without the events of its timeline: save or run it again"
            ));
        }
    }
    check_equal("family", &a.row.family, &b.row.family)?;
    check_equal("definition of a commit", &a.row.commit_means, &b.row.commit_means)?;
    match a.row.task().difference(&b.row.task()) {
        Some(other @ TaskDifference::Scenario(_)) => return Err(other.to_string()),
        // Such a stored baseline stays comparable, and the comparison gets a note instead.
        Some(TaskDifference::Rules) => {}
        Some(other) => {
            return Err(format!("{other}; save the baseline again, or give the scenario another name"));
        }
        None => {}
    }
    check_same_networks(a, b)?;
    // A time that was changed through a setting is reported as that setting, not as a difference in timing.
    let is_set = |name: &String| [a, b].iter().any(|one| one.row.settings.contains_key(name));
    let unset = |one: RowOfRun| -> Map<String, Value> {
        let times = json!(one.row.timing).as_object().cloned().unwrap_or_default();
        times.into_iter().filter(|(name, _)| !is_set(name)).collect()
    };
    check_equal("timing", &unset(a), &unset(b))
}

/// Checks that the topology files are equal. A scenario only names its files, and a file may have changed between the
/// runs. Older results do not contain the files, so they pass.
fn check_same_networks(a: RowOfRun, b: RowOfRun) -> Result<(), String> {
    // The same file may be in another folder on the other side.
    for (of_a, of_b) in a.row.scenario.work.topologies().into_iter().zip(b.row.scenario.work.topologies()) {
        let kept = |one: RowOfRun, name: &str| one.run.manifest.topologies.get(name).map(links_of);
        if let Some((links_of_a, links_of_b)) = kept(a, of_a).zip(kept(b, of_b)) {
            let what = format!("the network has changed: topology {}", printable(of_a));
            check_equal(&what, &links_of_a, &links_of_b)?;
        }
    }
    Ok(())
}

/// Describes the differences in latency targets and hooks. They do not change the load, but the reader needs to know
/// them.
pub(crate) fn target_and_hook_notes(a: &Scenario, b: &Scenario) -> Vec<String> {
    let target = |scenario: &Scenario| json!({ "target": scenario.target });
    let differences = [check_equal("scenario", &target(a), &target(b)), check_same_hooks(a, b)];
    differences.into_iter().filter_map(Result::err).collect()
}

/// Checks that two scenarios have the same hooks. The error quotes no command, because pages and comments show it.
fn check_same_hooks(a: &Scenario, b: &Scenario) -> Result<(), String> {
    let [of_a, of_b] =
        [a, b].map(|scenario| shared_json(&json!({ "hooks": scenario.hooks })).unwrap_or_default());
    check_equal("scenario", &of_a, &of_b)?;
    let [of_a, of_b] = [a, b].map(|scenario| scenario.hooks.pre.iter().chain(&scenario.hooks.post));
    if of_a.zip(of_b).any(|(a, b)| a != b && a != HIDDEN_HOOK && b != HIDDEN_HOOK) {
        return Err("scenario differs: a hook has another command".into());
    }
    Ok(())
}

/// Checks that two scenarios measure the same thing, as far as their stored scenarios show. The error describes the first
/// difference.
pub fn same_scenario(base: &Scenario, head: &Scenario) -> Result<(), String> {
    check_equal("scenario", &base.as_measured(), &head.as_measured())
}

fn check_equal<T: Serialize>(what: &str, a: &T, b: &T) -> Result<(), String> {
    difference(a, b).map_or(Ok(()), |difference| Err(format!("{what} differs: {difference}")))
}
