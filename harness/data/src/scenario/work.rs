//! The kinds of work that a scenario does.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::episode::{Clock, EventLoad};
use super::event::{Event, EventKind};
use super::{DiskTrouble, ExactPlan, FaultTarget, KneeSearch, Procedure, Sweep};

/// The maximum number of events that the description of a timeline lists.
const MAX_DESCRIBED_EVENTS: usize = 6;

/// The kind of measurement. The first four kinds run the scenario's phases, and the others generate their own load.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Work {
    /// Throughput, latency and cost of the phases.
    #[default]
    Load,
    /// Latency in detail, with a breakdown inside the cluster.
    Latency,
    /// The use of CPU, memory, network and storage, and the bottlenecks.
    Resources,
    /// The phases, followed by a ladder of rates up to the highest one that meets the latency target.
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
    /// One cluster commits for long enough to compact, grow and expire its data.
    LongLife(Lifespan),
    /// One cluster commits a fixed number of commands in a closed loop of the scenario's clients.
    FixedWork(Lifespan),
    /// The script of the workload that has the scenario's name runs in virtual time.
    Path,
    /// Events happen under a constant load, on either clock.
    Events {
        /// The load, and the times around the events.
        load: EventLoad,
        /// Events that each have a cluster of their own.
        faults: Vec<Event>,
        /// Events that happen to one cluster at given times.
        timeline: Vec<Event>,
    },
}

/// The length of a long life or of fixed work.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Lifespan {
    /// The number of commands; by default 400,000, or more if a long life needs them for three compactions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commands: Option<u64>,
    /// The time limit in seconds. A protocol that would take longer gets fewer commands.
    pub limit_s: f64,
}

impl Lifespan {
    /// The default number of commands. In a long life they take 125 s of virtual time, which is longer than the expiry
    /// times of common libraries.
    pub const USUAL_COMMANDS: u64 = 400_000;
}

impl Default for Lifespan {
    fn default() -> Lifespan {
        Lifespan { commands: None, limit_s: 20.0 }
    }
}

impl Work {
    /// The default sizes of the state in `joining`.
    pub(crate) const DEFAULT_STATES_MB: [u64; 2] = [10, 100];
    /// The default numbers of groups.
    pub const GROUPS: [u64; 4] = [1, 100, 1_000, 10_000];

    /// Creates work in which each event runs on its own cluster.
    pub fn apart(load: EventLoad, faults: impl IntoIterator<Item = Event>) -> Work {
        Work::Events { load, faults: faults.into_iter().collect(), timeline: Vec::new() }
    }

    /// Returns the last part of a benchmark's id.
    pub fn id(&self) -> &'static str {
        match self {
            Work::Load => "open_loop",
            Work::Latency => "latency",
            Work::Resources | Work::Groups { .. } => "resources",
            Work::Throughput(_) => "throughput",
            Work::Scalability(_) => "scalability",
            Work::Exact(_) => "exact",
            Work::Path => "workload",
            Work::LongLife(_) => "long_life",
            Work::FixedWork(_) => "fixed_work",
            Work::Events { .. } if self.is_virtual() => "virtual_fault_tolerance",
            Work::Events { .. } => "fault_tolerance",
        }
    }

    /// Returns whether the measurements come from the scenario's phases.
    pub fn needs_phases(&self) -> bool {
        matches!(self, Work::Load | Work::Latency | Work::Resources | Work::Throughput(_))
    }

    /// Returns whether the work runs in virtual time, over the links of a topology.
    pub fn is_virtual(&self) -> bool {
        matches!(self, Work::Exact(_) | Work::Path)
            || self.event_load().is_some_and(|load| load.clock != Clock::Real)
    }

    /// Returns the load under which the events happen, or `None` for work without events.
    pub fn event_load(&self) -> Option<&EventLoad> {
        match self {
            Work::Events { load, .. } => Some(load),
            _ => None,
        }
    }

    /// Returns the topologies that the work uses, as its file refers to them.
    pub fn topologies(&self) -> Vec<&str> {
        match self {
            Work::Exact(plan) => plan.topologies.iter().map(String::as_str).collect(),
            Work::Events { load: EventLoad { clock: Clock::Virtual { topology, .. }, .. }, .. } => {
                vec![topology]
            }
            _ => Vec::new(),
        }
    }

    /// Returns mutable references to the topologies that the work uses.
    pub fn topologies_mut(&mut self) -> Vec<&mut String> {
        match self {
            Work::Exact(plan) => plan.topologies.iter_mut().collect(),
            Work::Events { load: EventLoad { clock: Clock::Virtual { topology, .. }, .. }, .. } => {
                vec![topology]
            }
            _ => Vec::new(),
        }
    }

    /// Describes the timeline's events, for a scenario without its own description. Returns an empty string if there is
    /// no timeline.
    pub fn description(&self) -> String {
        let Work::Events { timeline, .. } = self else { return String::new() };
        let mut timeline = timeline.clone();
        timeline.sort_by(Event::order);
        let one = |event: &Event| format!("{} at {} s", event.name(), event.at_s.unwrap_or(0.0));
        let mut words: Vec<String> = timeline.iter().take(MAX_DESCRIBED_EVENTS).map(one).collect();
        if timeline.len() > MAX_DESCRIBED_EVENTS {
            words.push(format!("and {} more events", timeline.len() - MAX_DESCRIBED_EVENTS));
        }
        words.join(", ")
    }

    /// Returns all events, both the separate faults and those of the timeline.
    pub fn events(&self) -> impl Iterator<Item = &Event> {
        let (faults, timeline): (&[Event], &[Event]) = match self {
            Work::Events { faults, timeline, .. } => (faults, timeline),
            _ => (&[], &[]),
        };
        faults.iter().chain(timeline)
    }
}

/// Returns every disk fault, once at the leader and once at a follower, and a control without a fault.
pub fn disk_faults() -> Vec<Event> {
    let event = |trouble, target| Event::new(EventKind::Disk(trouble), Some(target));
    let of_both = |trouble| [FaultTarget::Leader, FaultTarget::Follower].map(|target| event(trouble, target));
    let control = event(DiskTrouble::Control, FaultTarget::Leader);
    DiskTrouble::ALL.into_iter().flat_map(of_both).chain([control]).collect()
}

/// Returns an event for every change of the members or of the leader.
pub(crate) fn member_changes() -> Vec<Event> {
    Procedure::CHANGES.map(|procedure| Event::new(EventKind::Change(procedure), None)).into()
}

/// Returns a `join` and a `return` event for each of the given state sizes.
pub(crate) fn joining_events(states_mb: &[u64]) -> Vec<Event> {
    let event = |kind, size| Event { state_mb: Some(size), ..Event::new(kind, None) };
    states_mb
        .iter()
        .flat_map(|&size| [event(EventKind::Join, size), event(EventKind::Return, size)])
        .collect()
}
