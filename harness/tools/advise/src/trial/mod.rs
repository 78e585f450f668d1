//! Trials. A trial measures one protocol in one scenario with given settings, by the metric of a goal. Two settings can
//! be compared side by side, with a confidence interval for the effect of the change.
//!
//! A trial runs on a fresh cluster, in its scenario's real or virtual time, and reports numbers only after that
//! cluster's safety check. [`side_by_side`] interleaves the blocks of both settings, and uses only the differences
//! between blocks of the same round.
//!
//! ```
//! use std::collections::BTreeMap;
//! use consensus_bench_run::job::Job;
//! use consensus_bench_advise::trial::{Goal, TrialLength, SideBySide, Trial, TrialError, side_by_side};
//!
//! fn lingering(job: Job) -> Result<SideBySide, TrialError> {
//!     let trial = Trial::of(job, Goal::MaxThroughput);
//!     let changed = BTreeMap::from([("linger_us".to_string(), 200.0)]);
//!     side_by_side(&trial, &BTreeMap::new(), &changed, &TrialLength::default())
//! }
//! ```

mod advised;
mod block;
mod blocks;
mod needs;
mod reasons;
mod side_by_side;
mod target;
mod twin;
mod virtual_block;

#[cfg(test)]
mod tests;

use std::time::Duration;

use consensus_bench_data::scenario::{Scenario, Work};
use consensus_bench_owned::Temporary;
use consensus_bench_run::job::Job;
use consensus_bench_run::runner::RunError;
use protocol_core::{LaunchError, Order, SimulationSpec, Timing};
use thiserror::Error;

use consensus_bench_run::settle::resize::with_sweep_size;
use consensus_bench_run::subject::single_load_refusal;

pub use advised::{job_of_row, try_out, verify};
pub use blocks::{SIGNIFICANCE, verdict_on};
pub(crate) use consensus_bench_data::results::Sample;
pub use consensus_bench_data::results::{Goal, SettingValues};
pub use consensus_bench_load::load_kind::LoadKind;
pub use side_by_side::{SideBySide, TrialLength, TrialVerdict, side_by_side};
pub use target::{P99Target, TargetError};
pub use twin::{NOMINAL, TwinCosts, twin};

/// The definition of a trial.
#[derive(Clone)]
pub struct Trial {
    /// The protocol and its scenario. Every trial starts from the job's own settings.
    pub job: Job,
    /// The goal, which selects the metric.
    pub goal: Goal,
    /// The load.
    pub load: LoadKind,
    /// The latency target that must also be met, if any.
    pub target: Option<P99Target>,
    /// The costs of work if the trial is a [`twin`], or `None` to use the scenario's own.
    pub costs: Option<TwinCosts>,
}

/// An error that prevents a trial.
#[derive(Debug, Error)]
pub enum TrialError {
    /// The base settings cannot be launched.
    #[error("the base settings: {0}")]
    Base(LaunchError),
    /// The run with the base settings violated a guarantee.
    #[error("the base settings: SAFETY VIOLATION: {0}")]
    UnsafeBase(String),
    /// No trial of this scenario is possible.
    #[error("{0}")]
    Unsuitable(String),
    /// A run failed.
    #[error(transparent)]
    Run(#[from] RunError),
    /// The folder for logs cannot be created.
    #[error("the folder for the trial's logs can't be created: {0}")]
    Folder(std::io::Error),
    /// The user interrupted the trial.
    #[error("interrupted")]
    Interrupted,
}

impl TrialError {
    /// Returns whether the settings can have caused this failure, so that it counts against them.
    pub(crate) fn is_the_settings_doing(&self) -> bool {
        let TrialError::Run(error) = self else { return false };
        !matches!(
            error,
            RunError::Topology(_)
                | RunError::Calibration(_)
                | RunError::Io { .. }
                | RunError::Histograms(_)
                | RunError::NotFitted
        )
    }
}

/// Returns the simulated cluster that a trial's blocks run on.
pub(crate) fn simulation_of(trial: &Trial, seed: u64) -> Result<SimulationSpec, RunError> {
    virtual_block::spec(trial, &trial.job, seed)
}

/// Returns the distinct rates that a scenario measures, from the highest down.
pub(crate) fn measured_rates(scenario: &Scenario) -> Vec<f64> {
    let mut rates = match &scenario.work {
        Work::Exact(plan) => plan.rates_per_s.clone(),
        _ => scenario.measured_phases().map(|phase| phase.rate_per_s).collect(),
    };
    rates.sort_by(|a, b| b.total_cmp(a));
    rates.dedup();
    rates
}

impl Trial {
    /// Creates a trial with the scenario's own load.
    ///
    /// The throughput goal uses a closed loop with the scenario's clients, or with the largest client count of a sweep
    /// or a virtual-time plan. Other goals use the highest rate of the measured phases or of the plan, and a closed
    /// loop if there is no rate.
    pub fn of(job: Job, goal: Goal) -> Trial {
        let job = job.with_scenario(with_sweep_size(job.scenario.clone()));
        let scenario = &job.scenario;
        let work = job.scenario.work.clone();
        let clients = match &work {
            Work::Exact(plan) => plan.clients.iter().copied().max(),
            _ => None,
        };
        let rate = measured_rates(scenario).first().copied();
        let closed = LoadKind::Closed { clients: clients.unwrap_or(scenario.clients).max(1) };
        let load = match rate {
            Some(rate_per_s) if goal != Goal::MaxThroughput => LoadKind::Open { rate_per_s },
            _ => closed,
        };
        Trial { job, goal, load, target: None, costs: None }
    }

    /// Returns the size of the cluster.
    pub fn replicas(&self) -> usize {
        let planned = match &self.work() {
            Work::Exact(plan) => plan.replicas.first().copied(),
            _ => None,
        };
        planned.unwrap_or(self.job.scenario.replicas)
    }

    /// Describes the cluster's network and size, as in `wan5, 5 replicas` or `channel, 20 ms one way, 3 replicas`.
    pub fn place(&self) -> String {
        let scenario = &self.job.scenario;
        let delay_ms = scenario.network.delay_ms;
        let links = match &self.work() {
            Work::Exact(plan) => plan.topologies.first().cloned(),
            _ => None,
        };
        let links = links.unwrap_or_else(|| match delay_ms > 0.0 {
            true => format!("{}, {delay_ms} ms one way", scenario.network_name()),
            false => scenario.network_name().into(),
        });
        match self.replicas() {
            1 => format!("{links}, 1 replica"),
            replicas => format!("{links}, {replicas} replicas"),
        }
    }

    /// Returns whether the trial runs in virtual time.
    pub fn is_virtual(&self) -> bool {
        self.work().is_virtual()
    }

    fn work(&self) -> Work {
        self.job.scenario.work.clone()
    }

    /// Checks that the trial can run. A trial measures one cluster on one topology, under a load without faults.
    pub fn check(&self) -> Result<(), TrialError> {
        let unsuitable = |reason: &str| Err(TrialError::Unsuitable(format!("{}: {reason}", self.job.id())));
        let closed = matches!(self.load, LoadKind::Closed { .. });
        match self.load {
            LoadKind::Closed { clients: 0 } => {
                return unsuitable("0 clients send no requests; use at least 1");
            }
            LoadKind::Open { rate_per_s } if !(rate_per_s > 0.0 && rate_per_s.is_finite()) => {
                return unsuitable(&format!(
                    "{rate_per_s} requests/s is not a valid rate; offer more than 0"
                ));
            }
            _ => {}
        }
        if let Some(reason) = single_load_refusal(&self.work(), "a trial") {
            return unsuitable(&reason);
        }
        if closed && self.job.protocol.descriptor().order == Order::Set {
            return unsuitable(
                "gossip does not guarantee delivery, so a closed loop might never finish; choose the \
                               goal min-p99",
            );
        }
        Ok(())
    }

    /// Refuses settings that the protocol does not have, that are out of range, or that break a constraint.
    pub(crate) fn check_settings(&self, settings: &SettingValues) -> Result<(), LaunchError> {
        self.with(settings).check_settings()
    }

    /// Returns a tunable's effective value under these settings, or `None` if the protocol has no such tunable. A
    /// timing tunable that is not set has the scenario's value.
    pub(crate) fn in_force(&self, settings: &SettingValues, name: &str) -> Option<f64> {
        let job = self.with(settings);
        let protocol = job.protocol.descriptor();
        let tunable = protocol.tunables.iter().find(|tunable| tunable.name == name)?;
        let timing: Timing = job.timing();
        let set = job.settings.get(name).copied();
        Some(timing.in_force_ms(tunable).or(set).unwrap_or(tunable.default))
    }

    /// Returns the job with additional settings.
    pub fn with(&self, settings: &SettingValues) -> Job {
        let mut own = self.job.settings.clone();
        own.extend(settings.clone());
        Job { settings: own, ..self.job.clone() }
    }

    /// Measures one block on a fresh cluster with this seed. In real time the block lasts about `length`. In virtual
    /// time it runs the scenario's number of commands.
    ///
    /// Invalid settings, and a cluster that does not commit with them, result in a [`TrialError::Run`].
    pub fn block(&self, settings: &SettingValues, length: Duration, seed: u64) -> Result<Sample, TrialError> {
        if consensus_bench_load::interrupt::requested() {
            return Err(TrialError::Interrupted);
        }
        let job = self.with(settings);
        if self.is_virtual() {
            return Ok(virtual_block::measure(self, &job, seed)?);
        }
        let folder = Temporary::folder().map_err(TrialError::Folder)?;
        let scenario = Scenario { seed, ..job.scenario.clone() };
        let job = job.with_scenario(scenario);
        let found = match self.load {
            LoadKind::Closed { clients } => block::sample_closed_loop(&job, clients, length, folder.path()),
            LoadKind::Open { rate_per_s } => block::sample_open_loop(&job, rate_per_s, length, folder.path()),
        };
        // An interrupted block is not a measurement, and its failure does not count.
        if consensus_bench_load::interrupt::requested() { Err(TrialError::Interrupted) } else { Ok(found?) }
    }
}
