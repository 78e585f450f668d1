//! The stored form of a plan's work in results and receipts. It holds the parts that a scenario can't represent.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::plan::Plan;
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

impl From<&Plan> for StoredWork {
    fn from(plan: &Plan) -> StoredWork {
        let deployment = plan.deployment.clone();
        match plan.work.clone() {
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
    /// Returns the work of a plan, if its stored scenario alone does not describe it.
    pub fn beyond_scenario(plan: &Plan) -> Option<StoredWork> {
        (plan.work != plan.as_stored().work || plan.deployment.is_some()).then(|| StoredWork::from(plan))
    }

    /// Completes a plan that was read from the scenario beside this work. Returns `false`, and leaves the plan's work
    /// unchanged, if the two contradict each other.
    pub fn restore(&self, plan: &mut Plan) -> bool {
        if let StoredWork::Loads { deployment } | StoredWork::Events { deployment, .. } = self {
            plan.deployment.clone_from(deployment);
        }
        let is_resources = matches!(
            plan.work,
            Work::Resources | Work::Groups { .. } | Work::LongLife(_) | Work::FixedWork(_) | Work::Path
        );
        plan.work = match (self.clone(), plan.work.clone()) {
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
