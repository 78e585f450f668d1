//! The stored form of a plan's work in results and receipts. It holds the parts that a scenario can't represent.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::row::Row;
use crate::scenario::Scenario;
use crate::scenario::plan::{Deployment, Event, Lifespan, Work};

/// The work that is run on a cluster, as stored in a results file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "work", rename_all = "snake_case")]
#[schemars(rename = "Work")]
pub enum StoredWork {
    /// Only the scenario's load runs, without events: phases, sweeps or exact counts.
    Loads {
        /// The machines of the simulated clusters.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        deployment: Option<Deployment>,
    },
    /// Many groups run in one process.
    Groups {
        /// The numbers of groups that are measured.
        counts: Vec<u64>,
    },
    /// One cluster runs for a long time, to measure ageing.
    LongLife {
        /// The length of the run.
        span: Lifespan,
    },
    /// Events happen under a constant load.
    Events {
        /// Events that each run on a separate cluster.
        faults: Vec<Event>,
        /// Events that run on one cluster, each at its start time.
        timeline: Vec<Event>,
        /// The machines of the simulated clusters.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        deployment: Option<Deployment>,
    },
}

impl From<&Row> for StoredWork {
    fn from(row: &Row) -> StoredWork {
        let deployment = row.deployment.clone();
        match row.work.clone() {
            Work::Groups { counts } => StoredWork::Groups { counts },
            Work::LongLife(span) => StoredWork::LongLife { span },
            Work::Events { faults, timeline, .. } => StoredWork::Events { faults, timeline, deployment },
            _ => StoredWork::Loads { deployment },
        }
    }
}

impl StoredWork {
    /// Returns the work of a row, if its scenario alone does not describe it.
    pub fn beyond_scenario(row: &Row) -> Option<StoredWork> {
        (row.work != Work::from(&row.scenario) || row.deployment.is_some()).then(|| StoredWork::from(row))
    }

    /// Returns the machines of the simulated clusters, if any.
    pub fn deployment(&self) -> Option<Deployment> {
        match self {
            StoredWork::Loads { deployment } | StoredWork::Events { deployment, .. } => deployment.clone(),
            StoredWork::Groups { .. } | StoredWork::LongLife { .. } => None,
        }
    }

    /// Combines the stored work with its scenario into the complete work, or returns `None` if the two contradict each
    /// other.
    pub fn under(&self, scenario: &Scenario) -> Option<Work> {
        match (self.clone(), Work::from(scenario)) {
            (StoredWork::Events { faults, timeline, .. }, Work::Events { load, .. }) => {
                Some(Work::Events { load, faults, timeline })
            }
            (StoredWork::Groups { counts }, Work::Resources | Work::Groups { .. }) => {
                Some(Work::Groups { counts })
            }
            (StoredWork::LongLife { span }, Work::Resources | Work::Groups { .. }) => {
                Some(Work::LongLife(span))
            }
            (StoredWork::Loads { .. }, Work::Events { .. } | Work::Groups { .. }) => None,
            (StoredWork::Loads { .. }, work) => Some(work),
            (StoredWork::Events { .. } | StoredWork::Groups { .. } | StoredWork::LongLife { .. }, _) => None,
        }
    }
}
