//! The measured cost of each protocol's work on this machine: the calibration file, and the cost model that virtual
//! time derives from it.

mod file;
mod fit;
mod machine_times;

use std::collections::BTreeSet;
use std::time::Duration;

use protocol_core::simulation::on_fresh_thread;
use protocol_core::{Costs, LaunchError, SharedCores, SimulationSpec};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use file::{
    CalibrationError, costs_path, make_room, parse, read, read_for, reason_to_replace, whole_costs, write,
};
pub use fit::{fit, within};
pub use machine_times::MachineTimes;

use consensus_bench_data::machine;
use consensus_bench_data::results::Machine;
use consensus_bench_data::scenario::{CostsConfig, ExactPlan, NamedCosts, StorageConfig, Work, WorkCosts};
use consensus_bench_store::Store;

use crate::job::Job;

/// The schema version of [`Calibration`]. Files of a later version are refused, and files of an earlier version are
/// upgraded when they are read.
pub const SCHEMA_VERSION: u32 = 4;

/// The measured costs of a machine and its protocols.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Calibration {
    /// The [`SCHEMA_VERSION`] of the program that wrote the file.
    pub schema_version: u32,
    /// The time of the measurement, in seconds since 1970.
    pub calibrated_unix_s: u64,
    /// Version of consensus-bench.
    pub harness_version: String,
    /// The machine that was measured.
    pub machine: Machine,
    /// The reasons why the machine's times are unreliable; empty if the measurement was undisturbed.
    pub disturbed: Vec<String>,
    /// The delays that threads, links and the disk add for every protocol.
    pub machine_times: MachineTimes,
    /// The costs of work for each protocol.
    pub protocols: Vec<ProtocolCosts>,
}

/// The costs of work for one protocol.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ProtocolCosts {
    /// The protocol's name.
    pub protocol: String,
    /// The library that implements the protocol, with its version.
    pub implementation: String,
    /// The time of the measurement, in seconds since 1970.
    pub calibrated_unix_s: u64,
    /// The reasons why the costs are unreliable; empty if the measurement was undisturbed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub disturbed: Vec<String>,
    /// The costs of a replica with its own core, fitted to the times of each replica's steps with the encoding and
    /// decoding of its messages. Up to version 3 they were fitted to `cells`.
    pub costs: WorkCosts,
    /// The time in nanoseconds from handing a request to the cluster's sleeping thread until that thread runs with warm
    /// caches.
    pub resume_ns: f64,
    /// The closed loops of real clusters, from which the costs of replicas that share one thread are fitted.
    pub cells: Vec<FittedCell>,
    /// The median absolute relative error of `costs` (fitted ÷ measured − 1) over the times they were fitted to.
    pub fit_error_median: f64,
    /// The largest absolute relative error of `costs` over those times.
    pub fit_error_max: f64,
}

/// The CPU time and the amount of each kind of work per commit in one closed loop. Stored cells are sums over
/// all replicas.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FittedCell {
    /// The number of replicas.
    pub replicas: usize,
    /// Clients, each with one request in flight.
    pub clients: usize,
    /// Bytes of every payload.
    pub payload_bytes: usize,
    /// The number of measured commits.
    pub commits: u64,
    /// CPU time per commit, in nanoseconds: the median of the rounds.
    pub measured_ns: f64,
    /// The CPU time per commit that the fitted costs predict, in nanoseconds.
    pub fitted_ns: f64,
    /// Wake-ups per commit.
    pub wake_ups: f64,
    /// Messages sent and received per commit.
    pub messages: f64,
    /// The bytes sent and received per commit.
    pub bytes: f64,
    /// Commands accepted per commit.
    pub requests: f64,
    /// Commands applied per commit.
    pub deliveries: f64,
    /// Signatures made, signatures checked, and authentication codes made or checked per commit.
    pub cryptography: [f64; 3],
}

impl Calibration {
    /// Returns the costs of one protocol, or an error that names the command that measures them.
    pub fn of(&self, protocol: &str) -> Result<&ProtocolCosts, CalibrationError> {
        let found = self.protocols.iter().find(|costs| costs.protocol == protocol);
        found.ok_or_else(|| CalibrationError::NotCalibrated { protocol: protocol.into() })
    }

    /// Returns all disturbances of the calibration, each prefixed with its protocol or with "this machine".
    pub fn disturbances(&self) -> Vec<String> {
        let of_protocols = self.protocols.iter().flat_map(|costs| {
            costs.disturbed.iter().map(move |reason| format!("{}: {reason}", costs.protocol))
        });
        self.disturbed.iter().map(|reason| format!("this machine: {reason}")).chain(of_protocols).collect()
    }

    /// Returns the cost model with which virtual time simulates this protocol on this machine, where all
    /// replicas and their clients share one thread and messages are not encoded.
    pub fn model(&self, protocol: &str) -> Result<CostModel, CalibrationError> {
        let measured = self.of(protocol)?;
        // One core, because a host's runtime has one thread.
        let cores = SharedCores { count: 1, resume_ns: measured.resume_ns as u64 };
        Ok(CostModel { costs: self.with_flush(measured.on_one_thread()), cores: Some(cores) })
    }

    /// Returns the cost model for replicas that share `cores` cores, or that have one each if `cores` is 0.
    fn model_on(&self, protocol: &str, cores: usize) -> Result<CostModel, CalibrationError> {
        if cores == 1 {
            return self.model(protocol);
        }
        let measured = self.of(protocol)?;
        let shared = SharedCores { count: cores, resume_ns: measured.resume_ns as u64 };
        Ok(CostModel { costs: self.with_flush(measured.costs), cores: (cores > 0).then_some(shared) })
    }

    fn with_flush(&self, work: WorkCosts) -> Costs {
        WorkCosts { fsync_ns: self.machine_times.flush.median(), ..work }.into()
    }
}

/// The costs of work in virtual time, and the cores that do the work.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct CostModel {
    /// The costs.
    pub costs: Costs,
    /// The cores that the replicas share, or `None` if each replica has its own.
    pub cores: Option<SharedCores>,
}

impl CostModel {
    /// Returns the model that `plan` requests for the job's protocol, or an error if its costs were not measured. A
    /// protocol that cannot be simulated gets no costs, and its run reports the reason.
    pub fn of_pair(job: &Job, plan: &ExactPlan) -> Result<CostModel, CalibrationError> {
        if plan.costs.is_calibrated() {
            let smallest = plan.replicas.first().copied().unwrap_or(1);
            let protocol = &*job.protocol;
            let spec = &SimulationSpec::uniform(smallest, Duration::ZERO, 1);
            // This check must not use up random numbers of this thread, which later simulations draw.
            let tried = on_fresh_thread(|| {
                let tried = protocol.simulate(spec).map(drop);
                consensus_bench_load::resources::release_lane();
                tried
            });
            if let Err(LaunchError::NotSimulated { .. }) = tried {
                return Ok(CostModel::default());
            }
        }
        CostModel::of(plan, &job.name)
    }

    /// Returns the model that `plan` requests for the named protocol.
    pub fn of(plan: &ExactPlan, protocol: &str) -> Result<CostModel, CalibrationError> {
        let cores = (plan.cores > 0).then_some(SharedCores { count: plan.cores, resume_ns: 0 });
        match plan.costs {
            CostsConfig::Named(NamedCosts::None) => Ok(CostModel { costs: Costs::default(), cores }),
            CostsConfig::Table(work) => Ok(CostModel { costs: work.into(), cores }),
            CostsConfig::Named(NamedCosts::Calibrated) => of_this_machine()?.model_on(protocol, plan.cores),
        }
    }
}

/// Checks, before anything runs, that every job that needs calibrated costs has them.
pub fn check_costs(jobs: &[Job]) -> Result<(), CalibrationError> {
    for job in jobs {
        if let Work::Exact(plan) = &job.scenario.work {
            CostModel::of_pair(job, plan)?;
        }
    }
    Ok(())
}

/// Returns the reasons why the calibrated costs of a job are unreliable. The machine's own times matter only to a log.
pub(crate) fn doubts_about_costs(job: &Job) -> Result<Vec<String>, CalibrationError> {
    let calibration = of_this_machine()?;
    let of_machine = calibration.disturbed.iter().filter(|_| job.scenario.storage == StorageConfig::Wal);
    let reasons: BTreeSet<_> = calibration.of(&job.name)?.disturbed.iter().chain(of_machine).collect();
    Ok(reasons.iter().map(|reason| format!("its calibrated costs are unreliable: {reason}")).collect())
}

/// Reads the calibration of this machine.
pub fn of_this_machine() -> Result<Calibration, CalibrationError> {
    let here = machine::describe().fingerprint;
    let path = costs_path(&Store::from_environment(&here));
    read_for(&path, &here)
}
