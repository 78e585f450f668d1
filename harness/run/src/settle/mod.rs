//! Settles a plan before its job exists. No other code changes what a scenario's file says, except for the flags that
//! replace single values.
//!
//! The steps run in this order:
//!
//! 1. Flags and bench targets [`resize`] or [`shorten`] the plan, in the same way for all protocols.
//! 2. [`job_of`] fits the plan to one protocol.
//! 3. [`scaled_job_of`] also scales the load to that protocol's capacity.
//!
//! A job's plan never changes. A tool that needs a variant of a job makes another one with [`Job::with_plan`].

mod fit;
pub mod resize;
mod scale;
pub mod shorten;

use consensus_bench_data::plan::Plan;
use protocol_core::{check_payload, check_size};

use crate::deployed::deployed;
use crate::job::{Job, Limits};
use crate::suite::{Registration, SuiteError};

/// Creates the job of a protocol under a plan, rounding cluster sizes up to sizes that the protocol supports.
pub fn job_of(one: &Registration, plan: &Plan, limits: Limits) -> Job {
    settled_job(one, fit::fitted(plan, one), limits)
}

/// Creates the job, or fails if the protocol does not support the plan's sizes, payloads or settings.
pub(crate) fn checked_job(one: &Registration, plan: &Plan, limits: Limits) -> Result<Job, SuiteError> {
    let job = job_of(one, plan, limits);
    job.check_support().map(|()| job)
}

impl Job {
    /// Returns a job of the same protocol, settings and machines under another plan, which must suit the protocol.
    pub fn with_plan(&self, plan: Plan) -> Job {
        Job { plan, ..self.clone() }
    }

    /// Fails if the protocol does not support the plan's sizes, payloads or settings.
    pub fn check_support(&self) -> Result<(), SuiteError> {
        let protocol = self.protocol.descriptor();
        self.plan.sizes().into_iter().try_for_each(|replicas| check_size(&protocol, replicas))?;
        check_payload(&protocol, self.plan.payload_bytes)
            .map_err(|source| SuiteError::Payload { scenario: self.plan.name.clone(), source })?;
        Ok(self.check_settings()?)
    }
}

/// Creates the job with a load that suits the protocol. `estimate` probes a job's capacity up to a rate that is enough. A
/// job that will be compared with a row gets the load of that row's `earlier` plan.
pub fn scaled_job_of(
    one: &Registration,
    plan: &Plan,
    earlier: Option<&Plan>,
    estimate: impl Fn(&Job, f64) -> Option<f64>,
) -> Job {
    let probe = job_of(one, plan, Limits::default());
    let capacity = |enough_per_s| estimate(&probe, enough_per_s);
    let order = one.protocol.descriptor().order;
    settled_job(one, scale::scaled(probe.plan.clone(), plan, order, earlier, capacity), Limits::default())
}

fn settled_job(one: &Registration, plan: Plan, limits: Limits) -> Job {
    Job {
        name: one.name.clone(),
        protocol: deployed(one.protocol.clone(), &plan),
        settings: one.settings.clone(),
        limits: limits.for_start_of(one.protocol.slowest_start()),
        variant: Vec::new(),
        may_spin: true,
        plan,
    }
}
