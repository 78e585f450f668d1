//! Settles a scenario before its job exists. No other code changes what a scenario's file says, except for the flags that
//! replace single values.
//!
//! The steps run in this order:
//!
//! 1. Flags and bench targets [`resize`] or [`shorten`] the scenario, in the same way for all protocols.
//! 2. [`job_of`] fits the scenario to one protocol.
//! 3. [`scaled_job_of`] also scales the load to that protocol's capacity.
//!
//! A job's scenario never changes. A tool that needs a variant of a job makes another one with [`Job::with_scenario`].

mod fit;
pub mod resize;
mod scale;
pub mod shorten;

use consensus_bench_data::scenario::Scenario;
use protocol_core::{check_payload, check_size};

use crate::deployed::deployed;
use crate::job::{Job, Limits};
use crate::suite::{Registration, SuiteError};

/// Creates the job of a protocol under a scenario, rounding cluster sizes up to sizes that the protocol supports.
pub fn job_of(one: &Registration, scenario: &Scenario, limits: Limits) -> Job {
    settled_job(one, fit::fitted(scenario, one), limits)
}

impl Job {
    /// Returns a job of the same protocol, settings and machines under another scenario, which must suit the protocol.
    pub fn with_scenario(&self, scenario: Scenario) -> Job {
        Job { scenario, ..self.clone() }
    }

    /// Fails if the protocol does not support the scenario's sizes, payloads or settings.
    pub fn check_support(&self) -> Result<(), SuiteError> {
        let protocol = self.protocol.descriptor();
        self.scenario.sizes().into_iter().try_for_each(|replicas| check_size(&protocol, replicas))?;
        check_payload(&protocol, self.scenario.payload_bytes)
            .map_err(|source| SuiteError::Payload { scenario: self.scenario.name.clone(), source })?;
        Ok(self.check_settings()?)
    }
}

/// Creates the job with a load that suits the protocol. `estimate` probes a job's capacity up to a rate that is enough. A
/// job that will be compared with a row gets the load of that row's `earlier` scenario.
pub fn scaled_job_of(
    one: &Registration,
    scenario: &Scenario,
    earlier: Option<&Scenario>,
    estimate: impl Fn(&Job, f64) -> Option<f64>,
) -> Job {
    let probe = job_of(one, scenario, Limits::default());
    let capacity = |enough_per_s| estimate(&probe, enough_per_s);
    let order = one.protocol.descriptor().order;
    settled_job(
        one,
        scale::scaled(probe.scenario.clone(), scenario, order, earlier, capacity),
        Limits::default(),
    )
}

fn settled_job(one: &Registration, scenario: Scenario, limits: Limits) -> Job {
    Job {
        name: one.name.clone(),
        protocol: deployed(one.protocol.clone(), &scenario),
        settings: one.settings.clone(),
        limits: limits.for_start_of(one.protocol.slowest_start()),
        variant: Vec::new(),
        may_spin: true,
        scenario,
    }
}
