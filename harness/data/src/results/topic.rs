//! What results are about, which decides their tables. Results name their events, so stored ones need no plan for it.

use super::ScenarioResult;
use super::key::{Key, Part};
use crate::scenario::plan::{EventKind, Work};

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
            Work::Events { faults, timeline, .. } if timeline.is_empty() => {
                Topic::of_all(faults.iter().map(|event| Topic::of_kind(event.kind)))
            }
            Work::Events { .. } => Topic::Events,
            _ => Topic::Loads,
        }
    }

    /// The topic of the rows of one scenario.
    pub fn of_rows(rows: &[&ScenarioResult]) -> Topic {
        let Some(first) = rows.first().map(|first| &first.scenario) else { return Topic::Loads };
        if Work::from(first).event_load().is_some() {
            Topic::of_all(
                rows.iter().flat_map(|row| &row.faults).map(|fault| Topic::of_episode(&fault.fault)),
            )
        } else if first.measure.needs_phases() && first.phases.is_empty() {
            Topic::Groups
        } else {
            Topic::Loads
        }
    }

    /// The topic of an episode, by the name that results give it.
    pub fn of_episode(name: &str) -> Topic {
        let kinds = EventKind::all().filter(|kind| name.starts_with(&kind.name()));
        kinds.max_by_key(|kind| kind.name().len()).map_or(Topic::Events, Topic::of_kind)
    }

    fn of_kind(kind: EventKind) -> Topic {
        match kind {
            EventKind::Disk(_) => Topic::Disks,
            EventKind::Change(_) => Topic::Members,
            EventKind::Join | EventKind::Return => Topic::Joining,
            _ => Topic::Events,
        }
    }

    fn of_all(mut all: impl Iterator<Item = Topic>) -> Topic {
        all.next().filter(|first| all.all(|other| other == *first)).unwrap_or(Topic::Events)
    }
}

/// The numbers of groups of which a result has metrics, ascending.
pub fn groups_in(result: &ScenarioResult) -> Vec<u64> {
    let count = |name: &str| if let Part::Groups(count) = Key::of(name).part { Some(count) } else { None };
    let counts: std::collections::BTreeSet<u64> =
        result.metrics.iter().filter_map(|metric| count(&metric.name)).collect();
    counts.into_iter().collect()
}
