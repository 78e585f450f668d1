//! The topic of a scenario's work, which determines its tables.

use super::key::{Key, Part};
use crate::results::ScenarioResult;
use crate::scenario::{Event, EventKind, Work};

/// The subject of a scenario's rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Topic {
    /// Measurements under load, without events or groups.
    Loads,
    /// Many groups.
    Groups,
    /// Only disk faults.
    Disks,
    /// Only changes of the members or of the leader.
    Members,
    /// Only replicas that need a snapshot.
    Joining,
    /// Other events, or events of several of these topics.
    Events,
}

impl Topic {
    /// Returns the topic of a scenario's work.
    pub(crate) fn of_work(work: &Work) -> Topic {
        match work {
            Work::Groups { .. } => Topic::Groups,
            Work::Events { faults, timeline, .. } if timeline.is_empty() => Topic::of_events(faults),
            Work::Events { .. } => Topic::Events,
            _ => Topic::Loads,
        }
    }

    /// Returns the topic of events that each run on their own cluster.
    pub fn of_events(events: &[Event]) -> Topic {
        let mut all = events.iter().map(|event| Topic::from_kind(event.kind));
        all.next().filter(|first| all.all(|other| other == *first)).unwrap_or(Topic::Events)
    }

    fn from_kind(kind: EventKind) -> Topic {
        match kind {
            EventKind::Disk(_) => Topic::Disks,
            EventKind::Change(_) => Topic::Members,
            EventKind::Join | EventKind::Return => Topic::Joining,
            _ => Topic::Events,
        }
    }
}

/// Returns the numbers of groups for which a result has metrics, in ascending order.
pub fn groups_in(row: &ScenarioResult) -> Vec<u64> {
    let count = |key: &Key| if let Part::Groups(count) = *key.part() { Some(count) } else { None };
    let counts: std::collections::BTreeSet<u64> =
        row.metrics.iter().filter_map(|metric| count(&metric.key)).collect();
    counts.into_iter().collect()
}
