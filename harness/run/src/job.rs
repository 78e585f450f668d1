//! The unit that is run: a protocol under a scenario, with its settings and limits.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use consensus_bench_data::scenario::Scenario;
use protocol_core::{Protocol, patient};

/// One protocol under one scenario. [`job_of`](crate::settle::job_of) creates it.
#[derive(Clone)]
pub struct Job {
    /// The name under which the protocol runs.
    pub name: String,
    /// The protocol. In virtual time it runs on the machines of the scenario's deployment.
    pub protocol: Arc<dyn Protocol>,
    /// The scenario, [settled](crate::settle) for the protocol.
    pub scenario: Scenario,
    /// The values of the protocol's tunables.
    pub settings: BTreeMap<String, f64>,
    /// The values of the settings that differ between the jobs of this protocol and scenario, each as `NAME=VALUE`.
    pub variant: Vec<String>,
    /// The time limits for the cluster.
    pub limits: Limits,
    /// Whether generator and cluster may spin just before each request of a low, constant load, instead of sleeping.
    pub may_spin: bool,
}

impl Job {
    /// Returns the job's id: `scenario/protocol`, followed by its variant.
    pub fn id(&self) -> String {
        [&[self.scenario.name.clone(), self.name.clone()], &self.variant[..]].concat().join("/")
    }
}

/// Gives each job the variant that tells it from the other jobs of its protocol and scenario.
pub fn name_variants(jobs: &mut [Job]) {
    let variant_of = |job: &Job| {
        let alike =
            jobs.iter().filter(|other| other.name == job.name && other.scenario.name == job.scenario.name);
        let differs =
            |name: &&String| alike.clone().any(|other| other.settings.get(*name) != job.settings.get(*name));
        let varied = job.settings.iter().filter(|(name, _)| differs(name));
        varied.map(|(name, value)| format!("{name}={value}")).collect()
    };
    let variants: Vec<Vec<String>> = jobs.iter().map(variant_of).collect();
    jobs.iter_mut().zip(variants).for_each(|(job, variant)| job.variant = variant);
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
    pub(crate) fn for_start_of(self, slowest: Duration) -> Self {
        let longer = |limit: Duration| limit.max(slowest);
        Limits { start: longer(self.start), settle: longer(self.settle), grace: longer(self.grace) }
    }
}
