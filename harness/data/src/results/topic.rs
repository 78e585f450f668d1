//! What work is about, which decides its tables.

use super::ScenarioResult;
use super::key::{Key, Part};
use crate::scenario::plan::{Event, EventKind, Work};

/// What the rows of a scenario are about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Topic {
    /// The loads of the scenario.
    Loads,
    /// Many groups.
    Groups,
    /// Faults of disks only.
    Disks,
    /// Changes of members only.
    Members,
    /// Replicas that need a snapshot only.
    Joining,
    /// Other events, or events of several of these topics.
    Events,
}

impl Topic {
    /// The topic of a plan's work.
    pub fn of_work(work: &Work) -> Topic {
        match work {
            Work::Groups { .. } => Topic::Groups,
            Work::Events { faults, timeline, .. } if timeline.is_empty() => Topic::of_events(faults),
            Work::Events { .. } => Topic::Events,
            _ => Topic::Loads,
        }
    }

    /// The topic of events that each have a cluster of their own.
    pub fn of_events(events: &[Event]) -> Topic {
        let mut all = events.iter().map(|event| Topic::of_kind(event.kind));
        all.next().filter(|first| all.all(|other| other == *first)).unwrap_or(Topic::Events)
    }

    fn of_kind(kind: EventKind) -> Topic {
        match kind {
            EventKind::Disk(_) => Topic::Disks,
            EventKind::Change(_) => Topic::Members,
            EventKind::Join | EventKind::Return => Topic::Joining,
            _ => Topic::Events,
        }
    }
}

/// The numbers of groups of which a result has metrics, ascending.
pub fn groups_in(result: &ScenarioResult) -> Vec<u64> {
    let count = |name: &str| if let Part::Groups(count) = Key::of(name).part { Some(count) } else { None };
    let counts: std::collections::BTreeSet<u64> =
        result.metrics.iter().filter_map(|metric| count(&metric.name)).collect();
    counts.into_iter().collect()
}
