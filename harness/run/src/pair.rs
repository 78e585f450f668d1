//! The unit that is run: a protocol under a scenario, with its settings and limits.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use consensus_bench_data::plan::{Deployment, Where, Work};
use consensus_bench_data::scenario::Scenario;
use protocol_core::{Protocol, patient};

/// A protocol paired with a scenario.
#[derive(Clone)]
pub struct Pair {
    /// The name under which the protocol runs.
    pub name: String,
    /// The protocol.
    pub protocol: Arc<dyn Protocol>,
    /// The scenario.
    pub scenario: Scenario,
    /// The values of the protocol's tunables.
    pub settings: BTreeMap<String, f64>,
    /// The time limits for the cluster.
    pub limits: Limits,
}

impl Pair {
    /// Returns the pair's id: `scenario/protocol`.
    pub fn id(&self) -> String {
        format!("{}/{}", self.scenario.name, self.name)
    }
}

/// One protocol under one plan.
#[derive(Clone)]
pub struct Job {
    /// The protocol with its settings, and the scenario with the cluster sizes that the protocol supports.
    pub pair: Pair,
    /// The work done on the job's clusters. It changes only through [`Job::change_work`].
    pub work: Work,
    /// The machines on which the protocol is simulated, if the plan has any.
    pub deployment: Option<Deployment>,
    /// The placement of the replicas and generators.
    pub placement: Where,
    /// Whether generator and cluster may spin just before each request of a low, constant load, instead of sleeping.
    pub may_spin: bool,
}

impl Job {
    /// Changes the work, and updates the scenario to match.
    pub fn change_work(&mut self, change: impl FnOnce(&mut Work)) {
        change(&mut self.work);
        self.work.write_into(&mut self.pair.scenario);
    }
}

/// The time limits after which a cluster counts as hung. The defaults are longer on a [busy machine](patient).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The limit for the launch, and then again for the first commit.
    pub start: Duration,
    /// The limit for lagging replicas to catch up after the last request.
    pub settle: Duration,
    /// The time that any other operation may take beyond its expected duration.
    pub grace: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        let ten = patient(Duration::from_secs(10));
        Limits { start: ten, settle: ten, grace: ten }
    }
}

impl Limits {
    /// Raises the limits to at least `slowest`, for replicas that take that long to start.
    pub fn for_start_of(self, slowest: Duration) -> Self {
        let longer = |limit: Duration| limit.max(slowest);
        Limits { start: longer(self.start), settle: longer(self.settle), grace: longer(self.grace) }
    }
}
