//! The states of the cluster at the faults of a finding. They let a later build report that the schedule no longer
//! tests the same situation.
//!
//! A change that leaves these states alone can make a schedule harmless too, and a file without them is not
//! compared.

use std::fmt;

use protocol_core::{Observation, ReplicaId, View};

/// A file records the situations of at most this many moments.
pub(super) const MAX_SITUATIONS: usize = 50;
pub(super) const LEADER_SENTENCE: &str = "situation: replica # leads term #, acknowledged commands #";
pub(super) const NO_LEADER_SENTENCE: &str = "situation: no replica leads, acknowledged commands #";

/// The state of a cluster just before the faults of one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Situation {
    pub(super) leader: Option<(ReplicaId, View)>,
    pub(super) acknowledged: u64,
}

impl Situation {
    pub(super) fn from_observation(now: &Observation, acknowledged: u64) -> Situation {
        Situation { leader: now.leader.zip(now.view), acknowledged }
    }

    /// Returns the situation's line in a schedule file.
    pub(super) fn line(&self) -> String {
        format!("situation: {self}")
    }
}

/// Describes the first difference between the recorded situations and those of a run.
pub(super) fn first_difference(recorded: &[Situation], met: &[Situation]) -> Option<String> {
    let place = (0..recorded.len()).find(|&place| met.get(place) != Some(&recorded[place]))?;
    let now = met
        .get(place)
        .map_or("the run now injects faults fewer times".into(), |now| format!("it is now `{now}`"));
    Some(format!("situation {} of {} was `{}`, but {now}", place + 1, recorded.len(), recorded[place]))
}

impl fmt::Display for Situation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.leader {
            Some((leader, View(term))) => write!(f, "replica {leader} leads term {term}"),
            None => write!(f, "no replica leads"),
        }?;
        write!(f, ", acknowledged commands {}", self.acknowledged)
    }
}
