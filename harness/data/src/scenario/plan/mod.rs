//! The plan of a measurement. Files, flags and released types resolve into a plan once, and whatever runs reads only the
//! plan.

mod episode;
mod event;
mod ranges;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use episode::{Clock, Episode, EventLoad, TIMELINE};
pub use event::{Event, EventKind, Line, Seizure, nanos};

use super::{DiskTrouble, FaultTarget, Measure, Place, Procedure, Scenario, ScenarioError};

/// A scenario with all that its file and the command line say about it.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    /// The cluster, its links and its load.
    pub scenario: Scenario,
    /// What is done under that load.
    pub work: Work,
    /// The percentage of requests that are reads; none leaves that to the protocol's settings.
    pub read_percent: Option<f64>,
    /// Where replicas and generators run.
    pub placement: Where,
}

/// What is done to a cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "work", rename_all = "snake_case")]
pub enum Work {
    /// Nothing but the loads of the scenario: phases, sweeps or counts.
    Loads,
    /// Many groups run in one process.
    Groups {
        /// The numbers of groups that are measured.
        counts: Vec<u64>,
    },
    /// Events happen under a constant load.
    Events {
        /// Events that each have a cluster of their own.
        faults: Vec<Event>,
        /// Events that happen to one cluster, each at its time.
        timeline: Vec<Event>,
    },
}

/// Where the scenarios of a file run, unless the command line says something else.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Where {
    /// Where replicas run, instead of all in one process.
    pub place: Option<Place>,
    /// Hosts of that place, separated by commas.
    pub hosts: Option<String>,
    /// Processes that send the load together.
    pub generators: Option<u64>,
}

impl Plan {
    /// Checks every value against its range; `source` names where it comes from in errors.
    pub fn check(&self, source: &str) -> Result<(), ScenarioError> {
        ranges::check(source, self)
    }
}

impl Work {
    /// The sizes of the state in `joining`, unless a file has its own.
    pub const STATES_MB: [u64; 2] = [10, 100];
    /// The numbers of groups, likewise.
    pub const GROUPS: [u64; 4] = [1, 100, 1_000, 10_000];

    /// Events that each have a cluster of their own.
    pub fn apart(faults: impl IntoIterator<Item = Event>) -> Work {
        Work::Events { faults: faults.into_iter().collect(), timeline: Vec::new() }
    }

    /// Every fault of a disk at the leader and at a follower, and a control without a fault.
    pub fn disks() -> Work {
        let event = |trouble, target| Event::new(EventKind::Disk(trouble), Some(target));
        let of_both =
            |trouble| [FaultTarget::Leader, FaultTarget::Follower].map(|target| event(trouble, target));
        let control = event(DiskTrouble::Control, FaultTarget::Leader);
        Work::apart(DiskTrouble::ALL.into_iter().flat_map(of_both).chain([control]))
    }

    /// Every change of the members and of the leader.
    pub fn members() -> Work {
        Work::apart(Procedure::CHANGES.map(|procedure| Event::new(EventKind::Change(procedure), None)))
    }

    /// A replica joins, and one returns, with a state of each of these sizes.
    pub fn joining(states_mb: &[u64]) -> Work {
        let event = |kind, size| Event { state_mb: Some(size), ..Event::new(kind, None) };
        Work::apart(
            states_mb.iter().flat_map(|&size| [event(EventKind::Join, size), event(EventKind::Return, size)]),
        )
    }

    /// All events, wherever they are listed.
    pub fn events(&self) -> impl Iterator<Item = &Event> {
        let (faults, timeline) = self.lists();
        faults.iter().chain(timeline)
    }

    fn lists(&self) -> (&[Event], &[Event]) {
        match self {
            Work::Events { faults, timeline } => (faults, timeline),
            Work::Loads | Work::Groups { .. } => (&[], &[]),
        }
    }

    /// The same work with one size, of the state in megabytes or of groups; none where it has no sizes.
    pub fn resized(&self, size: u64) -> Option<Work> {
        let has_state = |event: &Event| matches!(event.kind, EventKind::Join | EventKind::Return);
        let resized = |event: &Event| Event { state_mb: has_state(event).then_some(size), ..*event };
        match self {
            Work::Groups { .. } => Some(Work::Groups { counts: vec![size] }),
            Work::Events { faults: listed, timeline } if self.events().any(has_state) => {
                let mut faults: Vec<Event> = Vec::new();
                for event in listed.iter().map(resized) {
                    if faults.iter().all(|known| known.name() != event.name()) {
                        faults.push(event);
                    }
                }
                Some(Work::Events { faults, timeline: timeline.iter().map(resized).collect() })
            }
            Work::Loads | Work::Events { .. } => None,
        }
    }

    /// The numbers of members of all clusters that it launches under a scenario.
    pub fn sizes(&self, scenario: &Scenario) -> Vec<usize> {
        match (self, &scenario.measure) {
            (Work::Events { .. }, _) => {
                self.episodes(scenario).iter().map(|episode| episode.members).collect()
            }
            (_, Measure::Scalability(sweep)) => sweep.replicas.clone(),
            (_, Measure::Exact(plan)) => plan.replicas.clone(),
            _ => vec![scenario.replicas],
        }
    }
}
