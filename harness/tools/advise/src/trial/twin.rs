//! The *twin* of a real-time scenario: the same cluster, links and load in virtual time, with this machine's costs if
//! they were measured. A simulated result is only an estimate, and has to be confirmed in real time.

use consensus_bench_data::scenario::{ExactPlan, Scenario, Work};
use consensus_bench_run::job::Job;
use consensus_bench_run::runner::RunError;
use consensus_bench_stats::Spread;
use protocol_core::{SharedCores, SimulationSpec};

use super::{LoadKind, Trial};
use consensus_bench_model::calibration::{Calibration, WorkCosts};

/// The costs of work in nanoseconds on a machine without a calibration. They are of the order that `calibrate` finds on
/// current machines, so that CPU time is scarce and savings are visible. They show which of two settings is better, but
/// not by how much.
pub const NOMINAL: WorkCosts = WorkCosts {
    wake_up_ns: 1_500.0,
    message_ns: 500.0,
    byte_ns: 0.3,
    request_ns: 400.0,
    delivery_ns: 100.0,
    sign_ns: 18_000.0,
    verify_ns: 36_000.0,
    mac_ns: 100.0,
    fsync_ns: 500_000.0,
};
/// The number of flush times that represent the measured distribution.
const FLUSH_SAMPLES: usize = 200;
/// The length of a block: commands per client, and a minimum in total.
const COMMANDS_PER_CLIENT: usize = 20;
const MIN_COMMANDS: usize = 4_000;
const WARM_UP_COMMITS: u64 = 200;

/// The costs of work that a twin uses.
#[derive(Clone, Debug, PartialEq)]
pub struct TwinCosts {
    /// The real-time scenario that the twin simulates.
    scenario: Scenario,
    /// The machine's calibration, or `None` to use the [`NOMINAL`] costs.
    calibration: Option<Calibration>,
}

/// Returns the trial's twin in virtual time, or `None` if the trial is virtual already. `calibration` has this
/// machine's costs, if they were measured. A protocol that it does not cover gets nominal costs.
pub fn twin(trial: &Trial, calibration: Option<&Calibration>) -> Option<Trial> {
    if trial.is_virtual() {
        return None;
    }
    let calibration = calibration.filter(|known| known.of(&trial.job.name).is_ok()).cloned();
    let scenario = trial.job.scenario.clone();
    let clients = match trial.load {
        LoadKind::Closed { clients } => clients,
        LoadKind::Open { .. } => 1,
    };
    let plan = ExactPlan {
        // These are unused, because the links and the size come from the scenario.
        topologies: Vec::new(),
        replicas: Vec::new(),
        clients: vec![clients],
        warm_up_commits: WARM_UP_COMMITS,
        commits: (clients * COMMANDS_PER_CLIENT).max(MIN_COMMANDS) as u64,
        recovery: false,
        ..ExactPlan::default()
    };
    let mut simulated = Scenario { phases: Vec::new(), ..scenario.clone() };
    simulated.work = Work::Exact(plan);
    Some(Trial {
        job: trial.job.with_scenario(simulated),
        goal: trial.goal,
        load: trial.load,
        target: trial.target,
        costs: Some(TwinCosts { scenario, calibration }),
    })
}

impl TwinCosts {
    /// Returns the real-time scenario.
    pub fn scenario(&self) -> &Scenario {
        &self.scenario
    }

    /// Returns the machine's fingerprint and the time of its calibration, or `None` for nominal costs.
    pub(crate) fn identity(&self) -> Option<(String, u64)> {
        let known = self.calibration.as_ref()?;
        Some((known.machine.fingerprint.clone(), known.calibrated_unix_s))
    }

    /// Returns whether the costs were measured on this machine.
    pub(crate) fn is_calibrated(&self) -> bool {
        self.calibration.is_some()
    }

    /// Returns the distribution of this machine's generator delays after a sleep, or `None` if it was not measured.
    pub(super) fn generator_lateness(&self) -> Option<&Spread> {
        self.calibration.as_ref().map(|known| &known.machine_times.hand_over)
    }

    /// Returns a simulated cluster with the scenario's size and links.
    pub(crate) fn spec(&self, job: &Job, seed: u64) -> Result<SimulationSpec, RunError> {
        let scenario = &self.scenario;
        let replicas = scenario.replicas;
        let mut link = scenario.network_spec().link;
        let mut spec = SimulationSpec {
            costs: NOMINAL.into(),
            // There is one core, because a host's runtime has one thread.
            cores: Some(SharedCores { count: 1, resume_ns: 0 }),
            ..job.twin_spec(scenario, seed)?
        };
        if let Some(calibration) = &self.calibration {
            let model = calibration.model(&job.name)?;
            spec.costs = model.costs;
            spec.cores = model.cores;
            spec.flushes_ns = calibration.machine_times.flush.times(FLUSH_SAMPLES);
            link = calibration.machine_times.link(link);
        }
        spec.links = vec![vec![link; replicas]; replicas];
        Ok(spec)
    }
}
