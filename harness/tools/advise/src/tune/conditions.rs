//! The conditions of a tuning's trials, which determine whether earlier trials can be reused.

use consensus_bench_data::machine;
use consensus_bench_data::scenario::{Hooks, Scenario};
use consensus_bench_history::TrialConditions;

use crate::trial::{Trial, simulation_of};

/// Returns the conditions of a trial that the build `program` runs on the machine with this fingerprint.
pub fn conditions(trial: &Trial, program: &str, fingerprint: &str) -> TrialConditions {
    let job = &trial.job;
    let mut scenario = trial.costs.as_ref().map_or(&job.scenario, |twin| twin.scenario()).clone();
    scenario = Scenario { name: String::new(), about: String::new(), hooks: Hooks::default(), ..scenario };
    // The spec contains the data that a scenario only refers to: the links in a topology file and the calibrated costs.
    let simulated = trial.is_virtual().then(|| simulation_of(trial, job.scenario.seed).ok());
    let costs = trial.costs.as_ref().map(|twin| twin.identity());
    let identity =
        format!("{scenario:?}|{:?}|{:?}|{program}|{costs:?}|{simulated:?}", trial.load, job.settings);
    TrialConditions {
        protocol: job.name.clone(),
        scenario: job.scenario.name.clone(),
        digest: machine::short_digest(&identity),
        is_virtual: trial.is_virtual(),
        fingerprint: fingerprint.into(),
    }
}

/// Returns an identifier of this build of the program, based on its executable file. Another build's trials cannot be
/// reused, because it may have another version of an adapter or other optimisation settings.
pub(crate) fn this_program() -> String {
    let file = std::env::current_exe().and_then(|path| path.metadata());
    let identity = file.map(|file| (file.len(), file.modified().ok()));
    format!("{}|{:?}", env!("CARGO_PKG_VERSION"), identity.ok())
}
