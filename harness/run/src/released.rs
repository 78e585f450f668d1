//! The released methods of suites and stages. This crate can't name the types that they take and return, so they are generic; see
//! [`ToInner`].

use std::ops::Deref;
use std::path::Path;

use consensus_bench_data::inner::ToInner;
use consensus_bench_data::plan::Plan;
use consensus_bench_data::scenario::Place;

use crate::job::{Job, Limits};
use crate::run::{ClosedStage, RunError, Stage};
use crate::settle::{checked_job, job_of};
use crate::suite::{Registration, Suite, SuiteError};

/// A scenario as programs define it.
pub trait Pairable: ToInner<Plan> {
    /// The type that pairs this scenario with a protocol.
    type Pair: From<Job>;
}

impl<P: Deref<Target: Pairable>> Pairable for P {
    type Pair = <P::Target as Pairable>::Pair;
}

impl Suite {
    /// Returns every protocol under every scenario, ordered by scenario. A protocol that does not support a scenario's
    /// cluster size gets its next larger size, and its results say so. Clusters and commands that are too large for a
    /// protocol are refused before anything runs.
    pub fn pairs<S: Pairable>(&self, scenarios: &[S], limits: Limits) -> Result<Vec<S::Pair>, SuiteError> {
        let plans: Vec<_> = scenarios.iter().map(ToInner::to_inner).collect();
        let all = plans.iter().flat_map(|plan| self.all().iter().map(move |one| (plan, one)));
        all.map(|(plan, one)| Ok(checked_job(one, plan, limits)?.into())).collect()
    }

    /// Describes the scenarios' cluster sizes that are skipped because they are too large for a protocol, one line
    /// each.
    pub fn sizes_left_out(&self, scenarios: &[impl ToInner<Plan>]) -> Vec<String> {
        scenarios.iter().flat_map(|scenario| self.sizes_left_out_of(&scenario.to_inner())).collect()
    }
}

impl Registration {
    /// Returns the place of the replicas, or `None` if they are threads of this process.
    #[doc(hidden)]
    pub fn place(&self) -> Option<Place> {
        Place::in_name(&self.name)
    }

    /// Pairs the protocol with a scenario, rounding cluster sizes up to sizes that the protocol supports.
    pub fn pair<S: Pairable>(&self, scenario: &S, limits: Limits) -> S::Pair {
        job_of(self, &scenario.to_inner(), limits).into()
    }
}

impl Stage {
    /// Launches the pair's protocol for a scenario.
    pub fn launch(
        pair: &impl ToInner<Job>,
        scenario: &impl ToInner<Plan>,
        folder: &Path,
    ) -> Result<Stage, RunError> {
        Stage::start(&pair.to_inner(), &scenario.to_inner(), folder)
    }
}

impl ClosedStage {
    /// Launches the pair's protocol for a scenario.
    pub fn launch(
        pair: &impl ToInner<Job>,
        scenario: &impl ToInner<Plan>,
        folder: &Path,
    ) -> Result<ClosedStage, RunError> {
        ClosedStage::start(&pair.to_inner(), &scenario.to_inner(), folder)
    }
}
