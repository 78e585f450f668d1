//! The unit that is run: a protocol under a plan, with its settings and limits.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use consensus_bench_data::inner::ToInner;
use consensus_bench_data::plan::Plan;
use protocol_core::{Protocol, patient};

/// One protocol under one plan. [`job_of`](crate::settle::job_of) creates it.
#[derive(Clone)]
pub struct Job {
    /// The name under which the protocol runs.
    pub name: String,
    /// The protocol. In virtual time it runs on the machines of the plan's deployment.
    pub protocol: Arc<dyn Protocol>,
    /// The plan, [settled](crate::settle) for the protocol.
    pub plan: Plan,
    /// The values of the protocol's tunables.
    pub settings: BTreeMap<String, f64>,
    /// The time limits for the cluster.
    pub limits: Limits,
    /// Whether generator and cluster may spin just before each request of a low, constant load, instead of sleeping.
    pub may_spin: bool,
}

impl Job {
    /// Returns the job's id: `scenario/protocol`.
    pub fn id(&self) -> String {
        format!("{}/{}", self.plan.name, self.name)
    }
}

impl ToInner<Job> for Job {
    fn to_inner(&self) -> Cow<'_, Job> {
        Cow::Borrowed(self)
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
