//! Decides whether two rows did equal work. Comparisons, rankings, the history and the gate all use this test. This
//! module is internal to the harness and not exported to programs.

use std::collections::BTreeMap;

use protocol_core::{Family, Operation, Tunable};
use serde::Serialize;
use serde_json::{Map, Value, json};
use thiserror::Error;

use crate::files::digest;
use crate::results::ScenarioResult;
use crate::results::Topic;
use crate::scenario::{Event, Hooks, Procedure, Scenario, TIMELINE, Target, Work};
use crate::topology::{self, Topology};

/// The work that a protocol was asked to do, in a canonical form: two tasks are equal exactly when the work is equal.
///
/// The form ignores details that do not change the load: a scenario's description, latency target and hooks, the
/// folders of topology files, the order in which faults and simultaneous events are listed, and whether a default time
/// or size is written out.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Task {
    /// The cluster, its links and its load, under the keys of scenario files.
    scenario: Value,
    /// The faults, the timeline and the numbers of groups.
    events: Value,
    read_percent: f64,
    /// The other settings of the workload that differ from their defaults.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    workload: BTreeMap<&'static str, f64>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    has_unrecorded_timeline: bool,
}

/// The first difference between two tasks.
#[derive(Clone, Debug, PartialEq, Error)]
pub enum TaskDifference {
    /// A key of the cluster, its links or its load, with both values.
    #[error("scenario differs: {0}")]
    Scenario(String),
    /// A key of an event or the numbers of groups, with both values.
    #[error("its events or sizes differ: {0}")]
    Events(String),
    /// The percentages of reads.
    #[error("its share of reads differs: read_percent {0} ≠ {1}")]
    Reads(f64, f64),
    /// A setting of the keys or the sizes of commands, with both values.
    #[error("its workload differs: {0}")]
    Workload(String),
    /// One of the rows is from a version that did not yet run timelines exactly as written.
    #[error(
        "one of the timelines ran under an earlier version, in which events could be delayed or replace each other"
    )]
    Rules,
}

impl ScenarioResult {
    /// Returns the work that the row's protocol was asked to do.
    pub fn task(&self) -> Task {
        let has_registers = self.family == Family::Quorum.name();
        let reads = if has_registers { Operation::READ_PERCENT } else { Operation::READ_PERCENT_OF_LOG };
        let read_percent = self.settings.get(reads.name).copied().unwrap_or(reads.default);
        let changed = |tunable: Tunable| {
            let value = *self.settings.get(tunable.name)?;
            (value != tunable.default).then_some((tunable.name, value))
        };
        let mut workload: BTreeMap<_, _> =
            [Operation::KEYS, Operation::SKEW, Operation::SIZES].into_iter().filter_map(changed).collect();
        // A log without reads switches to register writes as soon as keys are set, even to their default value.
        let sets_keys =
            [Operation::KEYS, Operation::SKEW].iter().any(|one| self.settings.contains_key(one.name));
        if sets_keys && !has_registers && read_percent == 0.0 {
            workload.entry(Operation::KEYS.name).or_insert(Operation::KEYS.default);
        }
        let mut scenario = canonical_scenario(&self.scenario);
        if let Some(deployment) = &self.scenario.deployment {
            scenario["deployment"] = json!(deployment);
        }
        Task {
            scenario,
            events: canonical_events(&self.scenario.work),
            read_percent,
            workload,
            has_unrecorded_timeline: self.has_unrecorded_timeline(),
        }
    }

    /// Returns whether a timeline ran without leaving a record, as in versions that ran timelines by other rules.
    pub fn has_unrecorded_timeline(&self) -> bool {
        self.faults.iter().any(|fault| fault.fault == TIMELINE && !fault.cycles.is_empty())
            && self.record.cycles_of(TIMELINE).is_empty()
    }

    /// Returns whether the row ran a timeline that its work lacks, because the result was stored without the table `plans`. Such
    /// a row cannot be shown to have done the same work as any row of another run.
    pub fn has_lost_its_timeline(&self) -> bool {
        self.faults.iter().any(|fault| fault.fault == TIMELINE)
            && self.scenario.episodes().iter().all(|episode| episode.name != TIMELINE)
    }

    /// Returns the row's topic, which determines its tables.
    pub fn topic(&self) -> Topic {
        if self.has_lost_its_timeline() { Topic::Events } else { Topic::of_work(&self.scenario.work) }
    }

    /// Returns whether both rows had the same events in every episode that they share, regardless of rates, cluster
    /// sizes and repetitions.
    pub fn had_same_events(&self, other: &ScenarioResult) -> bool {
        let events = |row: &ScenarioResult| {
            let mut work = row.scenario.work.clone();
            if let Work::Events { faults, timeline, .. } = &mut work {
                faults
                    .iter_mut()
                    .chain(timeline)
                    .for_each(|event| (event.replicas, event.cycles) = (None, None));
            }
            canonical_events(&work)
        };
        let ours = events(self);
        let theirs = events(other);
        let mut faults = ours["fault"].as_object().into_iter().flatten();
        ours["event"] == theirs["event"]
            && faults.all(|(name, fault)| theirs["fault"].get(name).is_none_or(|other| other == fault))
    }

    /// Returns a digest of the row's task, for files that hold no scenarios. It includes the links of topology files, which
    /// `of_file` reads.
    pub fn task_digest(&self, of_file: impl Fn(&str) -> Option<Topology>) -> String {
        let files =
            self.scenario.work.topologies().into_iter().filter(|name| topology::built_in(name).is_err());
        let links: Vec<Topology> = files.filter_map(of_file).map(|one| links_of(&one)).collect();
        let mut all = json!({ "task": self.task(), "links": links });
        all.sort_all_objects();
        digest(all.to_string().as_bytes())
    }
}

impl Task {
    /// Returns the first key that differs in `other` with its own value, as in `replicas = 4`.
    pub(crate) fn describe_beside(&self, other: &Task) -> Option<String> {
        let parts = |task: &Task| {
            [
                task.scenario.clone(),
                task.events.clone(),
                json!({ "read_percent": task.read_percent }),
                json!(task.workload),
            ]
        };
        let (ours, theirs) = (parts(self), parts(other));
        let (key, own, _) = ours.iter().zip(&theirs).find_map(|(a, b)| first_difference("", a, b))?;
        let value = match own {
            Value::Null => "default".into(),
            Value::Array(entries) if entries.iter().all(Value::is_number) => own.to_string(),
            other => format_value(other),
        };
        Some(if key.is_empty() { value } else { format!("{key} = {value}") })
    }

    /// Returns the first difference from `other`, or `None` if the work is equal.
    pub fn difference(&self, other: &Task) -> Option<TaskDifference> {
        let ours = self.read_percent;
        let theirs = other.read_percent;
        difference(&self.scenario, &other.scenario)
            .map(TaskDifference::Scenario)
            .or_else(|| difference(&self.events, &other.events).map(TaskDifference::Events))
            .or_else(|| (ours != theirs).then_some(TaskDifference::Reads(ours, theirs)))
            .or_else(|| difference(&self.workload, &other.workload).map(TaskDifference::Workload))
            .or_else(|| {
                (self.has_unrecorded_timeline != other.has_unrecorded_timeline)
                    .then_some(TaskDifference::Rules)
            })
    }
}

/// Returns the topology without its name, description and source.
pub fn links_of(topology: &Topology) -> Topology {
    Topology { name: String::new(), about: String::new(), source: String::new(), ..topology.clone() }
}

fn canonical_scenario(scenario: &Scenario) -> Value {
    let mut scenario =
        Scenario { target: Target::default(), hooks: Hooks::default(), ..scenario.as_measured() };
    if let Work::Events { faults, .. } = &mut scenario.work {
        faults.clear();
    }
    json!(scenario)
}

fn canonical_events(work: &Work) -> Value {
    match work {
        Work::Groups { counts } => json!({ "groups": counts }),
        Work::LongLife(span) => json!({ "long_life": span }),
        Work::Path => json!("path"),
        Work::FixedWork(work) => json!({ "fixed_work": work }),
        Work::Events { load, faults, timeline } => {
            let written_out = |event: &Event| Event {
                at_s: event.at_s.filter(|&at_s| at_s != 0.0).or(Some(0.0)),
                for_s: event.for_s.or(event.procedure().is_none().then_some(load.for_s)),
                state_mb: match event.procedure() {
                    Some(Procedure::Join(size) | Procedure::Return(size)) => Some(size),
                    _ => None,
                },
                ..*event
            };
            let faults: BTreeMap<String, Event> =
                faults.iter().map(|event| (event.name(), written_out(event))).collect();
            let mut timeline: Vec<Event> = timeline.iter().map(written_out).collect();
            timeline.sort_by_cached_key(|event| json!(event).to_string());
            timeline.sort_by(|a, b| a.at_s.unwrap_or(0.0).total_cmp(&b.at_s.unwrap_or(0.0)));
            json!({ "fault": faults, "event": timeline })
        }
        _ => json!({}),
    }
}

/// Returns the first key whose values differ, with both values, as in `phase[1].rate_per_s 10 ≠ 20`. Returns `None` if
/// all values are equal.
pub fn difference<T: Serialize>(a: &T, b: &T) -> Option<String> {
    let (a, b) = (json!(a), json!(b));
    let (key, a, b) = first_difference("", &a, &b)?;
    Some(format!("{key} {} ≠ {}", format_value(a), format_value(b)).trim_start().into())
}

/// Returns the first key below `key` whose values differ, with both values.
fn first_difference<'a>(key: &str, a: &'a Value, b: &'a Value) -> Option<(String, &'a Value, &'a Value)> {
    match (a, b) {
        (Value::Object(a), Value::Object(b)) => a.keys().chain(b.keys()).find_map(|name| {
            let below = if key.is_empty() { name.clone() } else { format!("{key}.{name}") };
            let [a, b] = [a, b].map(|side: &Map<String, Value>| side.get(name).unwrap_or(&Value::Null));
            first_difference(&below, a, b)
        }),
        (Value::Array(a), Value::Array(b)) if a.len() == b.len() => {
            let mut entries = a.iter().zip(b).enumerate();
            entries.find_map(|(index, (a, b))| first_difference(&format!("{key}[{index}]"), a, b))
        }
        (a, b) => (a != b).then(|| (key.into(), a, b)),
    }
}

fn format_value(value: &Value) -> String {
    match value {
        Value::Null => "none".into(),
        Value::String(text) => text.clone(),
        Value::Array(entries) => format!("{} entries", entries.len()),
        other => other.to_string(),
    }
}

#[cfg(test)]
pub(crate) mod tests {

    use super::*;
    use crate::files;
    use crate::results::FaultResult;
    use crate::scenario::Scenarios;

    pub(crate) const CRASH: &str = "{ kind = 'crash', target = 'leader', at_s = 0.5 }";
    const PAUSE: &str = "{ kind = 'pause', target = 'follower', at_s = 0.5 }";

    /// Returns the sample's first row with a virtual-time scenario that has these keys in its `measure`.
    pub(crate) fn row(keys: &str) -> ScenarioResult {
        let text = format!(
            "[[scenario]]\nname = 's'\nstorage = 'wal'\n[scenario.measure]\nkind = 'virtual_fault_tolerance'\n{keys}"
        );
        let scenario = Scenarios::parse("s.toml", &text).unwrap().all.remove(0);
        let mut result = files::sample_run().results.remove(0);
        result.scenario = scenario;
        result
    }

    /// Returns the row as it is read from a file that has only its result.
    pub(crate) fn without_plan(row: &ScenarioResult) -> ScenarioResult {
        serde_json::from_value(json!(row)).unwrap()
    }

    pub(crate) fn with_work(row: &ScenarioResult, work: Work) -> ScenarioResult {
        ScenarioResult { scenario: Scenario { work, ..row.scenario.clone() }, ..row.clone() }
    }

    fn task_difference(a: &ScenarioResult, b: &ScenarioResult) -> Option<String> {
        let found = a.task().difference(&b.task());
        assert_eq!(found.is_none(), a.task() == b.task());
        assert_eq!(found.is_none(), a.task_digest(|_| None) == b.task_digest(|_| None));
        found.map(|found| found.to_string())
    }

    #[test]
    fn event_order_and_explicit_defaults_do_not_change_the_task() {
        let fault = |kind: &str| format!("{{ kind = '{kind}', target = 'leader' }}");
        let cut = fault("cut");
        let pause = fault("pause");
        for (a, b) in [
            (format!("event = [{CRASH}, {PAUSE}]"), format!("event = [{PAUSE}, {CRASH}]")),
            (format!("event = [{CRASH}, {cut}]"), format!("event = [{cut}, {CRASH}]")),
            (format!("fault = [{cut}, {pause}]"), format!("fault = [{pause}, {cut}]")),
            (
                format!("event = [{cut}, {{ kind = 'join' }}]"),
                "event = [{ kind = 'cut', target = 'leader', at_s = 0, for_s = 1.2 }, { kind = 'join', state_mb = 10 }]"
                    .into(),
            ),
        ] {
            assert_eq!(task_difference(&row(&a), &row(&b)), None, "{a}");
        }
    }

    #[test]
    fn the_first_difference_is_named() {
        let usual = row(&format!("event = [{CRASH}]"));
        for (keys, expected) in [
            (
                format!("event = [{}]", CRASH.replace("0.5", "0.6")),
                "events or sizes differ: event[0].at_s 0.5 ≠ 0.6",
            ),
            (format!("event = [{PAUSE}]"), "events or sizes differ: event[0].kind crash ≠ pause"),
            (format!("event = [{CRASH}, {PAUSE}]"), "events or sizes differ: event 1 entries ≠ 2 entries"),
            (format!("seeds = 2\nevent = [{CRASH}]"), "scenario differs: measure.seeds 5 ≠ 2"),
        ] {
            let found = task_difference(&usual, &row(&keys)).unwrap();
            assert!(found.ends_with(expected), "{found}");
        }
        let groups = |count| with_work(&usual, Work::Groups { counts: vec![count] });
        assert_eq!(
            task_difference(&groups(1), &groups(2)).unwrap(),
            "its events or sizes differ: groups[0] 1 ≠ 2"
        );
    }

    #[test]
    fn default_and_explicit_read_shares_are_compared_by_value() {
        let reading = |family: Family, percent: Option<f64>| {
            let mut row = row(&format!("event = [{CRASH}]"));
            row.family = family.name().into();
            row.settings.extend(percent.map(|percent| ("read_percent".to_string(), percent)));
            row
        };
        assert_eq!(task_difference(&reading(Family::Raft, None), &reading(Family::Raft, Some(0.0))), None);
        assert_eq!(
            task_difference(&reading(Family::Quorum, None), &reading(Family::Quorum, Some(50.0))),
            None
        );
        let found = task_difference(&reading(Family::Raft, None), &reading(Family::Raft, Some(50.0)));
        assert_eq!(found.unwrap(), "its share of reads differs: read_percent 0 ≠ 50");
    }

    #[test]
    fn result_without_its_plan_loses_its_timeline() {
        let mut planned = row(&format!("event = [{CRASH}]"));
        planned.faults = vec![FaultResult::empty(TIMELINE.into(), true)];
        assert!(!planned.has_lost_its_timeline() && without_plan(&planned).has_lost_its_timeline());
    }

    /// Users commit digests, so a changed digest for the same task would make their gates ask for new counts.
    #[test]
    fn task_digest_is_stable_and_covers_topology_links() {
        let mut row = row(&format!("event = [{CRASH}]"));
        assert_eq!(row.task_digest(|_| None), "9d11c8fdb678ad9a6dc14456d5ac2e23");
        *row.scenario.work.topologies_mut()[0] = "maps/ours.toml".into();
        let over = |name: &'static str| row.task_digest(|_| topology::built_in(name).ok());
        assert_ne!(over("lan"), over("wan3"));
    }
}
