//! Rows, which jobs produce and all tools read. This module is internal to the harness and not exported to programs.

mod record;

use std::ops::{Deref, DerefMut};

pub use record::{CycleRecord, Demand, EpisodeRecord, Moment, Record, Strike, joined};

use crate::results::ScenarioResult;
use crate::scenario::plan::{Deployment, Episode, Where, Work};

/// The outcome of one protocol under one plan: the planned work, the record of events, and the result. A row
/// dereferences to its result.
#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    /// The numbers, with the protocol and the scenario.
    pub result: ScenarioResult,
    /// The work that was planned for the clusters.
    pub work: Work,
    /// The machines of the simulated clusters, if the plan specified any.
    pub deployment: Option<Deployment>,
    /// The placement of the replicas. A stored row has the place, but not the hosts and generators.
    pub placement: Where,
    /// The record of events. It is empty for work without events, and in older files.
    pub record: Record,
    /// Whether the job failed because its cluster committed nothing or a server never became ready.
    pub served_nothing: bool,
}

impl Row {
    /// Returns the planned episodes. The list is empty for work without events.
    pub fn episodes(&self) -> Vec<Episode> {
        self.work.episodes(&self.result.scenario)
    }
}

impl Deref for Row {
    type Target = ScenarioResult;

    fn deref(&self) -> &ScenarioResult {
        &self.result
    }
}

impl DerefMut for Row {
    fn deref_mut(&mut self) -> &mut ScenarioResult {
        &mut self.result
    }
}
