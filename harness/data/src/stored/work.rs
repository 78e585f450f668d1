//! The stored form of a plan's work in results and receipts. It holds the parts that a scenario can't represent.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::scenario::{Deployment, Event, Lifespan, Scenario, Work};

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
    /// One cluster commits a fixed number of commands, to measure its throughput.
    FixedWork {
        /// The amount of work.
        span: Lifespan,
    },
    /// The script of the workload that has the scenario's name runs in virtual time.
    Path,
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

impl From<&Scenario> for StoredWork {
    fn from(scenario: &Scenario) -> StoredWork {
        let deployment = scenario.deployment.clone();
        match scenario.work.clone() {
            Work::Groups { counts } => StoredWork::Groups { counts },
            Work::Path => StoredWork::Path,
            Work::LongLife(span) => StoredWork::LongLife { span },
            Work::FixedWork(span) => StoredWork::FixedWork { span },
            Work::Events { faults, timeline, .. } => StoredWork::Events { faults, timeline, deployment },
            _ => StoredWork::Loads { deployment },
        }
    }
}

impl StoredWork {
    /// Returns the work of a scenario, if its stored form alone does not describe it.
    pub fn beyond_scenario(scenario: &Scenario) -> Option<StoredWork> {
        (scenario.work != scenario.as_stored().work || scenario.deployment.is_some())
            .then(|| StoredWork::from(scenario))
    }

    /// Completes the scenario that was read beside this work. Returns `false`, and leaves the scenario's work
    /// unchanged, if the two contradict each other.
    pub fn restore(&self, scenario: &mut Scenario) -> bool {
        if let StoredWork::Loads { deployment } | StoredWork::Events { deployment, .. } = self {
            scenario.deployment.clone_from(deployment);
        }
        let is_resources = matches!(
            scenario.work,
            Work::Resources | Work::Groups { .. } | Work::LongLife(_) | Work::FixedWork(_) | Work::Path
        );
        scenario.work = match (self.clone(), scenario.work.clone()) {
            (StoredWork::Events { faults, timeline, .. }, Work::Events { load, .. }) => {
                Work::Events { load, faults, timeline }
            }
            (StoredWork::Groups { counts }, _) if is_resources => Work::Groups { counts },
            (StoredWork::Path, _) if is_resources => Work::Path,
            (StoredWork::LongLife { span }, _) if is_resources => Work::LongLife(span),
            (StoredWork::FixedWork { span }, _) if is_resources => Work::FixedWork(span),
            (StoredWork::Loads { .. }, Work::Events { .. } | Work::Groups { .. }) => return false,
            (StoredWork::Loads { .. }, work) => work,
            _ => return false,
        };
        true
    }
}
