//! The TOML tables of a scenario file, and their conversion to a scenario.

use schemars::JsonSchema;
use serde::de::value::MapAccessDeserializer;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::measure::{
    default_after, default_before, default_cycles, default_fault_rate, default_for, default_seeds,
    default_topology, default_virtual_clients, default_virtual_fault_rate, no_more_keys,
};
use super::stored::measure::without_redundant_keys;
use super::stored::series::implied_series_hint;
use super::{
    Arrivals, ExactPlan, Hooks, KneeSearch, NetworkConfig, Phase, StorageConfig, Sweep, Target, TimingConfig,
};
use super::{
    Clock, Deployment, Event, EventLoad, Placement, Work, disk_faults, joining_events, member_changes,
};
use crate::escape::{escape_value, read_printable};
use crate::scenario::Scenario;

/// `[[scenario]]`. [`Scenario`] explains the keys and has their defaults.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ScenarioTable {
    name: String,
    #[serde(default, deserialize_with = "read_printable")]
    about: String,
    replicas: Option<usize>,
    payload_bytes: Option<usize>,
    clients: Option<usize>,
    arrivals: Option<Arrivals>,
    timeout_ms: Option<f64>,
    max_in_flight: Option<usize>,
    seed: Option<u64>,
    read_percent: Option<f64>,
    network: Option<NetworkConfig>,
    deployment: Option<Deployment>,
    storage: Option<StorageConfig>,
    timing: Option<TimingConfig>,
    #[serde(default, deserialize_with = "measure_or_default")]
    measure: MeasureTable,
    target: Option<Target>,
    hooks: Option<Hooks>,
    #[serde(default)]
    phase: Vec<Phase>,
}

/// `[scenario.measure]`.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "snake_case")]
enum MeasureTable {
    #[default]
    #[serde(deserialize_with = "no_more_keys")]
    Load,
    Throughput(KneeSearch),
    #[serde(deserialize_with = "no_more_keys")]
    Latency,
    #[serde(deserialize_with = "no_more_keys")]
    Resources,
    Scalability(Sweep),
    FaultTolerance(EventsTable),
    Disks(EventsTable),
    Members(EventsTable),
    Joining(EventsTable),
    Groups(GroupsTable),
    LongLife(super::Lifespan),
    FixedWork(super::Lifespan),
    Exact(ExactPlan),
    VirtualFaultTolerance(EventsTable),
    VirtualDisks(EventsTable),
    VirtualMembers(EventsTable),
    VirtualJoining(EventsTable),
}

/// Reads `[scenario.measure]`, which has the default kind if it is empty. Serde has no default for a tag.
fn measure_or_default<'de, D: Deserializer<'de>>(deserializer: D) -> Result<MeasureTable, D::Error> {
    struct Keys;
    impl<'de> Visitor<'de> for Keys {
        type Value = MeasureTable;

        fn expecting(&self, formatter: &mut std::fmt::Formatter) -> std::fmt::Result {
            formatter.write_str("a table, as in `measure = { kind = \"latency\" }`")
        }

        fn visit_map<A: MapAccess<'de>>(self, keys: A) -> Result<MeasureTable, A::Error> {
            if keys.size_hint() == Some(0) {
                return Ok(MeasureTable::default());
            }
            MeasureTable::deserialize(MapAccessDeserializer::new(keys))
        }
    }
    deserializer.deserialize_any(Keys)
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct GroupsTable {
    groups: Option<Vec<u64>>,
}

/// The keys of all kinds of measurement that have events, in real or virtual time.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct EventsTable {
    rate_per_s: Option<f64>,
    before_s: Option<f64>,
    for_s: Option<f64>,
    after_s: Option<f64>,
    cycles: Option<usize>,
    topology: Option<String>,
    clients: Option<usize>,
    seeds: Option<usize>,
    state_mb: Option<Vec<u64>>,
    #[serde(default)]
    fault: Vec<Event>,
    #[serde(default)]
    event: Vec<Event>,
}

/// The built-in list of events that a kind includes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum BuiltInEvents {
    Nothing,
    Disks,
    Members,
    Joining,
}

impl ScenarioTable {
    /// Returns the scenario, with a hint if its work was inferred from its name or from an empty list. An error is one line
    /// without the file's name.
    pub(super) fn into_scenario(self, placement: Placement) -> Result<(Scenario, Option<String>), String> {
        let lists_sizes = matches!(self.measure, MeasureTable::Joining(_) | MeasureTable::VirtualJoining(_));
        let work = self
            .measure
            .into_work()
            .map_err(|reason| format!("scenario `{}`: {reason}", escape_value(&self.name)))?;
        let usual = Scenario::named(&self.name);
        let mut scenario = Scenario {
            about: if self.about.is_empty() { work.description() } else { self.about },
            replicas: self.replicas.unwrap_or(usual.replicas),
            payload_bytes: self.payload_bytes.unwrap_or(usual.payload_bytes),
            clients: self.clients.unwrap_or(usual.clients),
            arrivals: self.arrivals.unwrap_or(usual.arrivals),
            timeout_ms: self.timeout_ms.unwrap_or(usual.timeout_ms),
            max_in_flight: self.max_in_flight.unwrap_or(usual.max_in_flight),
            seed: self.seed.unwrap_or(usual.seed),
            network: self.network.unwrap_or(usual.network),
            storage: self.storage.unwrap_or(usual.storage),
            target: self.target.unwrap_or(usual.target),
            hooks: self.hooks.unwrap_or(usual.hooks),
            timing: self.timing,
            phases: self.phase,
            work,
            read_percent: self.read_percent,
            deployment: self.deployment,
            placement,
            ..usual
        };
        scenario.phases.iter_mut().for_each(Phase::settle_duration);
        // A scenario that lists neither events nor groups may imply them.
        let hint = implied_series_hint(&scenario).filter(|_| !lists_sizes);
        Ok((if hint.is_some() { scenario.with_implied_work() } else { scenario }, hint))
    }
}

impl MeasureTable {
    fn into_work(self) -> Result<Work, String> {
        match self {
            MeasureTable::Load => Ok(Work::Load),
            MeasureTable::Throughput(search) => Ok(Work::Throughput(search)),
            MeasureTable::Latency => Ok(Work::Latency),
            MeasureTable::Resources => Ok(Work::Resources),
            MeasureTable::Scalability(sweep) => Ok(Work::Scalability(sweep)),
            MeasureTable::Exact(plan) => Ok(Work::Exact(plan)),
            MeasureTable::LongLife(span) => Ok(Work::LongLife(span)),
            MeasureTable::FixedWork(span) => Ok(Work::FixedWork(span)),
            MeasureTable::Groups(GroupsTable { groups }) => {
                Ok(Work::Groups { counts: groups.unwrap_or(Work::GROUPS.into()) })
            }
            MeasureTable::FaultTolerance(table) => table.into_real_work(BuiltInEvents::Nothing),
            MeasureTable::Disks(table) => table.into_real_work(BuiltInEvents::Disks),
            MeasureTable::Members(table) => table.into_real_work(BuiltInEvents::Members),
            MeasureTable::Joining(table) => table.into_real_work(BuiltInEvents::Joining),
            MeasureTable::VirtualFaultTolerance(table) => table.into_virtual_work(BuiltInEvents::Nothing),
            MeasureTable::VirtualDisks(table) => table.into_virtual_work(BuiltInEvents::Disks),
            MeasureTable::VirtualMembers(table) => table.into_virtual_work(BuiltInEvents::Members),
            MeasureTable::VirtualJoining(table) => table.into_virtual_work(BuiltInEvents::Joining),
        }
    }
}

impl EventsTable {
    fn into_real_work(self, built_in: BuiltInEvents) -> Result<Work, String> {
        let given = [
            ("topology", self.topology.is_some()),
            ("clients", self.clients.is_some()),
            ("seeds", self.seeds.is_some()),
        ];
        if let Some((key, _)) = given.iter().find(|(_, is_given)| *is_given) {
            return Err(format!(
                "measure.{key} applies only to virtual time: remove it, or prefix the kind with `virtual_`"
            ));
        }
        let rate_per_s = self.rate_per_s.unwrap_or_else(default_fault_rate);
        let load = self.load(Clock::Real, rate_per_s, self.cycles.unwrap_or_else(default_cycles));
        self.into_work(load, built_in)
    }

    fn into_virtual_work(mut self, built_in: BuiltInEvents) -> Result<Work, String> {
        if self.cycles.is_some() {
            return Err("measure.cycles applies only to real time: write `seeds` instead".into());
        }
        let topology = self.topology.take().unwrap_or_else(default_topology);
        let clock =
            Clock::Virtual { topology, clients: self.clients.unwrap_or_else(default_virtual_clients) };
        let rate_per_s = self.rate_per_s.unwrap_or_else(default_virtual_fault_rate);
        let load = self.load(clock, rate_per_s, self.seeds.unwrap_or_else(default_seeds));
        self.into_work(load, built_in)
    }

    fn load(&self, clock: Clock, rate_per_s: f64, repeats: usize) -> EventLoad {
        EventLoad {
            clock,
            rate_per_s,
            before_s: self.before_s.unwrap_or_else(default_before),
            for_s: self.for_s.unwrap_or_else(default_for),
            after_s: self.after_s.unwrap_or_else(default_after),
            repeats,
        }
    }

    fn into_work(self, load: EventLoad, built_in: BuiltInEvents) -> Result<Work, String> {
        if self.state_mb.is_some() && built_in != BuiltInEvents::Joining {
            return Err(
                "measure.state_mb applies only to the kinds `joining` and `virtual_joining`, and the \
                events `join` and `return`"
                    .into(),
            );
        }
        let has_list = !self.fault.is_empty() || !self.event.is_empty();
        Ok(match built_in {
            BuiltInEvents::Nothing | BuiltInEvents::Disks if has_list => Work::Events {
                load,
                faults: self.fault.into_iter().map(without_redundant_keys).collect(),
                timeline: self.event,
            },
            BuiltInEvents::Members | BuiltInEvents::Joining if has_list => {
                return Err(
                    "this kind has built-in events: to list your own, use the kind `fault_tolerance` or \
                    `virtual_fault_tolerance`"
                        .into(),
                );
            }
            BuiltInEvents::Nothing => Work::apart(load, []),
            BuiltInEvents::Disks => Work::apart(load, disk_faults()),
            BuiltInEvents::Members => Work::apart(load, member_changes()),
            BuiltInEvents::Joining => {
                Work::apart(load, joining_events(&self.state_mb.unwrap_or(Work::DEFAULT_STATES_MB.into())))
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::Scenarios;

    fn scenarios(name: &str, measure: &str) -> Result<Scenarios, String> {
        let text = format!("[[scenario]]\nname = '{name}'\nstorage = 'wal'\nmeasure = {{ {measure} }}");
        Scenarios::parse("s.toml", &text).map_err(|error| error.to_string())
    }

    fn events(scenarios: &Scenarios) -> Vec<Event> {
        scenarios.all[0].work.events().copied().collect()
    }

    #[test]
    fn a_stated_kind_wins_over_the_name() {
        for (name, measure, expected) in [
            ("disks_5_members", "kind = 'virtual_disks'", disk_faults()),
            ("joining_1gb", "kind = 'members'", member_changes()),
            ("joining_7mb", "kind = 'virtual_joining', state_mb = [5]", joining_events(&[5])),
        ] {
            let scenarios = scenarios(name, measure).unwrap();
            assert_eq!((events(&scenarios), scenarios.hints.len()), (expected, 0), "{name}");
        }
        let groups = scenarios("groups_500", "kind = 'groups', groups = [2, 3]").unwrap();
        assert_eq!((&groups.all[0].work, groups.hints.len()), (&Work::Groups { counts: vec![2, 3] }, 0));
    }

    #[test]
    fn an_old_file_keeps_its_meaning_and_gets_a_hint() {
        for (name, expected, keys) in [
            ("crashes", disk_faults(), "`kind = \"virtual_disks\"`"),
            (
                "joining_5MiB",
                joining_events(&[10, 100]),
                "`kind = \"virtual_joining\", state_mb = [10, 100]`",
            ),
        ] {
            let scenarios = scenarios(name, "kind = 'virtual_fault_tolerance'").unwrap();
            assert_eq!(events(&scenarios), expected);
            assert!(scenarios.hints[0].1.contains(keys), "{:?}", scenarios.hints);
        }
        assert!(
            ["quick", "full", "servers"]
                .iter()
                .all(|name| Scenarios::of_profile(name).unwrap().hints.is_empty())
        );
    }

    #[test]
    fn meaningless_events_are_refused() {
        let on_timeline = |events: &str| format!("kind = 'fault_tolerance', event = [{events}]");
        for (measure, expected) in [
            (on_timeline("{ kind = 'crash' }"), "event 1 (crash): target = none; expected leader"),
            (on_timeline("{ kind = 'join', target = 'leader' }"), "chooses its own replica"),
            (on_timeline("{ kind = 'add_member', for_s = 1 }"), "for_s = 1; expected no value"),
            (
                on_timeline("{ kind = 'cut', target = 'leader', state_mb = 1 }"),
                "state_mb = 1; expected no value",
            ),
            (
                on_timeline("{ kind = 'cut', target = 'leader', at_s = nan }"),
                "at_s = NaN; expected 0 to 3600",
            ),
            (on_timeline("{ kind = 'cut', target = 'leader', replicas = 5 }"), "use the scenario's value"),
            (
                on_timeline("{ kind = 'join', state_mb = 1 }, { kind = 'return' }"),
                "the same size in all events",
            ),
            (
                on_timeline("{ kind = 'remove_leader' }, { kind = 'remove_follower' }"),
                "would leave no quorum",
            ),
            (on_timeline("{ kind = 'return' }, { kind = 'replace_dead' }"), "would leave no quorum"),
            (on_timeline("{ kind = 'add_with_cut' }"), "two separate events"),
            ("kind = 'disks', fault = [{ kind = 'cut', target = 'leader', at_s = 1 }]".into(), "belong in"),
            ("kind = 'members', fault = [{ kind = 'add_member' }]".into(), "has built-in events"),
            ("kind = 'members', seeds = 1".into(), "applies only to virtual time"),
            ("kind = 'joining', state_mb = []".into(), "events = 0; expected 1 to 1000"),
            ("kind = 'groups', groups = []".into(), "ascending numbers from 1"),
        ] {
            let error = scenarios("a", &measure).unwrap_err();
            assert!(error.contains(expected) && error.lines().count() == 1, "{error}");
        }
        let empty = Scenarios::parse("s.toml", "scenario = []").unwrap_err().to_string();
        assert!(empty.contains("it has no scenario"), "{empty}");
    }
}
