//! The kinds of work that a plan does.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::super::{DiskTrouble, ExactPlan, FaultTarget, KneeSearch, Procedure, Scenario, Sweep};
use super::episode::{Clock, Episode, EventLoad, TIMELINE};
use super::event::{Event, EventKind};

/// Events that the description of a timeline names, at most.
const DESCRIBED: usize = 6;

/// What is done to a cluster. The first four kinds run the scenario's phases, and the others make their own load.
#[derive(Clone, Debug, PartialEq)]
pub enum Work {
    /// Throughput, latency and cost of the phases.
    Load,
    /// Latency in detail, and where it goes inside the cluster.
    Latency,
    /// What the load costs in CPU, memory, network and storage, and what limits it.
    Resources,
    /// After the phases, a ladder of rates up to the highest that holds the target.
    Throughput(KneeSearch),
    /// Closed loops over sizes of the cluster and numbers of clients.
    Scalability(Sweep),
    /// Counts and latencies in virtual time.
    Exact(ExactPlan),
    /// Many groups run in one process.
    Groups {
        /// The numbers of groups that are measured.
        counts: Vec<u64>,
    },
    /// One cluster commits for long enough to compact, grow and expire what it keeps.
    LongLife(Lifespan),
    /// Events happen under a constant load, on either clock.
    Events {
        /// The load, and the times around the events.
        load: EventLoad,
        /// Events that each have a cluster of their own.
        faults: Vec<Event>,
        /// Events that happen to one cluster, each at its time.
        timeline: Vec<Event>,
    },
}

/// The length of a long life.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Lifespan {
    /// The number of commands; by default enough for three compactions, and at least 400,000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commands: Option<u64>,
    /// The seconds after which a life ends in any case.
    pub limit_s: f64,
}

impl Default for Lifespan {
    fn default() -> Lifespan {
        Lifespan { commands: None, limit_s: 20.0 }
    }
}

impl Work {
    /// The sizes of the state in `joining`, unless a file has its own.
    pub const STATES_MB: [u64; 2] = [10, 100];
    /// The numbers of groups, likewise.
    pub const GROUPS: [u64; 4] = [1, 100, 1_000, 10_000];

    /// Events that each have a cluster of their own.
    pub fn apart(load: EventLoad, faults: impl IntoIterator<Item = Event>) -> Work {
        Work::Events { load, faults: faults.into_iter().collect(), timeline: Vec::new() }
    }

    /// What a benchmark's id ends in.
    pub fn id(&self) -> &'static str {
        match self {
            Work::Load => "open_loop",
            Work::Latency => "latency",
            Work::Resources | Work::Groups { .. } => "resources",
            Work::Throughput(_) => "throughput",
            Work::Scalability(_) => "scalability",
            Work::Exact(_) => "exact",
            Work::LongLife(_) => "long_life",
            Work::Events { .. } if self.is_virtual() => "virtual_fault_tolerance",
            Work::Events { .. } => "fault_tolerance",
        }
    }

    /// Whether the scenario's phases give the numbers.
    pub fn needs_phases(&self) -> bool {
        matches!(self, Work::Load | Work::Latency | Work::Resources | Work::Throughput(_))
    }

    /// Whether it runs in virtual time, over the links of a topology.
    pub fn is_virtual(&self) -> bool {
        matches!(self, Work::Exact(_)) || self.event_load().is_some_and(|load| load.clock != Clock::Real)
    }

    /// The load under which its events happen; none for work without events.
    pub fn event_load(&self) -> Option<&EventLoad> {
        match self {
            Work::Events { load, .. } => Some(load),
            _ => None,
        }
    }

    /// The topologies that it runs over, as its file calls them.
    pub fn topologies(&self) -> Vec<&str> {
        match self {
            Work::Exact(plan) => plan.topologies.iter().map(String::as_str).collect(),
            Work::Events { load: EventLoad { clock: Clock::Virtual { topology, .. }, .. }, .. } => {
                vec![topology]
            }
            _ => Vec::new(),
        }
    }

    /// The same, to be changed.
    pub fn topologies_mut(&mut self) -> Vec<&mut String> {
        match self {
            Work::Exact(plan) => plan.topologies.iter_mut().collect(),
            Work::Events { load: EventLoad { clock: Clock::Virtual { topology, .. }, .. }, .. } => {
                vec![topology]
            }
            _ => Vec::new(),
        }
    }

    /// The events of its timeline in words, for a scenario that does not describe itself; empty without a timeline.
    pub fn description(&self) -> String {
        let Work::Events { timeline, .. } = self else { return String::new() };
        let mut timeline = timeline.clone();
        timeline.sort_by(Event::order);
        let one = |event: &Event| format!("{} at {} s", event.name(), event.at_s.unwrap_or(0.0));
        let mut words: Vec<String> = timeline.iter().take(DESCRIBED).map(one).collect();
        if timeline.len() > DESCRIBED {
            words.push(format!("and {} more events", timeline.len() - DESCRIBED));
        }
        words.join(", ")
    }

    /// All events, wherever they are listed.
    pub fn events(&self) -> impl Iterator<Item = &Event> {
        let (faults, timeline): (&[Event], &[Event]) = match self {
            Work::Events { faults, timeline, .. } => (faults, timeline),
            _ => (&[], &[]),
        };
        faults.iter().chain(timeline)
    }

    /// The same work with one size, of the state in megabytes or of groups; none where it has no sizes.
    pub fn resized(&self, size: u64) -> Option<Work> {
        let has_state = |event: &Event| matches!(event.kind, EventKind::Join | EventKind::Return);
        let resized = |event: &Event| Event { state_mb: has_state(event).then_some(size), ..*event };
        match self {
            Work::Groups { .. } => Some(Work::Groups { counts: vec![size] }),
            Work::Events { load, faults: listed, timeline } if self.events().any(has_state) => {
                let mut faults: Vec<Event> = Vec::new();
                for event in listed.iter().map(resized) {
                    if faults.iter().all(|known| known.name() != event.name()) {
                        faults.push(event);
                    }
                }
                let timeline = timeline.iter().map(resized).collect();
                Some(Work::Events { load: load.clone(), faults, timeline })
            }
            _ => None,
        }
    }

    /// The numbers of members of all clusters that it launches under a scenario.
    pub fn sizes(&self, scenario: &Scenario) -> Vec<usize> {
        match self {
            Work::Events { .. } => self.episodes(scenario).iter().map(|episode| episode.members).collect(),
            Work::Scalability(Sweep { replicas, .. }) | Work::Exact(ExactPlan { replicas, .. }) => {
                replicas.clone()
            }
            _ => vec![scenario.replicas],
        }
    }

    /// The episodes under a scenario; none for work without events.
    pub fn episodes(&self, scenario: &Scenario) -> Vec<Episode> {
        let Work::Events { load, faults, timeline } = self else { return Vec::new() };
        let episode = |name, events: Vec<Event>| Episode {
            name,
            members: events[0].replicas.unwrap_or(scenario.replicas),
            repeats: events[0].cycles.unwrap_or(load.repeats),
            events,
            load: load.clone(),
        };
        let mut timeline = timeline.to_vec();
        timeline.sort_by(Event::order);
        let together = (!timeline.is_empty()).then(|| episode(TIMELINE.into(), timeline));
        faults.iter().map(|event| episode(event.name(), vec![*event])).chain(together).collect()
    }
}

/// Every fault of a disk at the leader and at a follower, and a control without a fault.
pub fn disk_faults() -> Vec<Event> {
    let event = |trouble, target| Event::new(EventKind::Disk(trouble), Some(target));
    let of_both = |trouble| [FaultTarget::Leader, FaultTarget::Follower].map(|target| event(trouble, target));
    let control = event(DiskTrouble::Control, FaultTarget::Leader);
    DiskTrouble::ALL.into_iter().flat_map(of_both).chain([control]).collect()
}

/// Every change of the members and of the leader.
pub fn member_changes() -> Vec<Event> {
    Procedure::CHANGES.map(|procedure| Event::new(EventKind::Change(procedure), None)).into()
}

/// A replica joins, and one returns, with a state of each of these sizes.
pub fn joinings(states_mb: &[u64]) -> Vec<Event> {
    let event = |kind, size| Event { state_mb: Some(size), ..Event::new(kind, None) };
    states_mb
        .iter()
        .flat_map(|&size| [event(EventKind::Join, size), event(EventKind::Return, size)])
        .collect()
}
