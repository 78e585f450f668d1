//! Trials of settings, and the tuner.

use std::path::Path;
use std::time::Duration;

use consensus_bench_advise::trial::{
    self, Goal, LoadKind, P99Target, Sample, SettingValues, SideBySide, TrialError, TrialLength,
};
use consensus_bench_advise::tune::{
    self, LiveOptions, LiveRun, SearchResults, SearchTrial, TuneError, TuneOptions, Tuning,
};
use consensus_bench_data::results::{Cell, Recommendation, Status};
use consensus_bench_history::TrialConditions;
use consensus_bench_run::costs::Calibration;
use consensus_bench_run::job::Limits;
use consensus_bench_run::run::RunError;
use consensus_bench_run::suite::Suite;
use protocol_core::{LaunchError, SimulationSpec};

use crate::pair::Pair;
use crate::results::ScenarioResult;
use crate::scenario::Scenario;

/// The definition of a trial.
pub struct Trial {
    /// The protocol and its scenario. Every trial starts from the pair's own settings.
    pub pair: Pair,
    /// The goal, which selects the metric.
    pub goal: Goal,
    /// The load.
    pub load: LoadKind,
    /// The latency target that must also be met, if any.
    pub target: Option<P99Target>,
    /// The costs of work if the trial is a [`twin`], or `None` to use the scenario's own.
    pub costs: Option<TwinCosts>,
}

impl From<&Trial> for trial::Trial {
    fn from(trial: &Trial) -> Self {
        let Trial { pair, goal, load, target, costs } = trial;
        Self {
            job: pair.into(),
            goal: *goal,
            load: *load,
            target: *target,
            costs: costs.as_ref().map(|costs| costs.inner.clone()),
        }
    }
}

impl From<trial::Trial> for Trial {
    fn from(trial: trial::Trial) -> Self {
        let trial::Trial { job, goal, load, target, costs } = trial;
        Self {
            pair: job.into(),
            goal,
            load,
            target,
            costs: costs.map(|inner| TwinCosts { scenario: inner.scenario().clone().into(), inner }),
        }
    }
}

crate::accepted_as!(Trial, trial::Trial);

impl Trial {
    /// Creates a trial with the scenario's own load.
    ///
    /// The throughput goal uses a closed loop with the scenario's clients, or with the largest client count of a sweep
    /// or a virtual-time plan. Other goals use the rate of the measured phase or the plan's first rate, and a closed
    /// loop if there is no rate.
    pub fn of(pair: Pair, goal: Goal) -> Trial {
        trial::Trial::of((&pair).into(), goal).into()
    }

    /// Returns the size of the cluster.
    pub fn replicas(&self) -> usize {
        trial::Trial::from(self).replicas()
    }

    /// Describes the cluster's network and size, as in `wan5, 5 replicas` or `channel, 20 ms one way, 3 replicas`.
    pub fn place(&self) -> String {
        trial::Trial::from(self).place()
    }

    /// Returns whether the trial runs in virtual time.
    pub fn is_virtual(&self) -> bool {
        trial::Trial::from(self).is_virtual()
    }

    /// Checks that the trial can run. A trial measures one cluster on one topology, under a load without faults.
    pub fn check(&self) -> Result<(), TrialError> {
        trial::Trial::from(self).check()
    }

    /// Refuses settings that the protocol does not have, that are out of range, or that break a constraint.
    pub fn check_settings(&self, settings: &SettingValues) -> Result<(), LaunchError> {
        trial::Trial::from(self).check_settings(settings)
    }

    /// Returns a tunable's effective value under these settings, or `None` if the protocol has no such tunable. A
    /// timing tunable that is not set has the scenario's value.
    pub fn in_force(&self, settings: &SettingValues, name: &str) -> Option<f64> {
        trial::Trial::from(self).in_force(settings, name)
    }

    /// Returns the pair with additional settings.
    pub fn with(&self, settings: &SettingValues) -> Pair {
        trial::Trial::from(self).with(settings).into()
    }

    /// Measures one block on a fresh cluster with this seed. In real time the block lasts about `length`. In virtual
    /// time it runs the scenario's number of commands.
    ///
    /// Invalid settings, and a cluster that does not commit with them, result in a [`TrialError::Run`].
    pub fn block(&self, settings: &SettingValues, length: Duration, seed: u64) -> Result<Sample, TrialError> {
        trial::Trial::from(self).block(settings, length, seed)
    }
}

/// The costs of work that a twin uses.
#[derive(Clone, Debug, PartialEq)]
pub struct TwinCosts {
    scenario: Scenario,
    inner: trial::TwinCosts,
}

impl TwinCosts {
    /// Returns the real-time scenario.
    pub fn scenario(&self) -> &Scenario {
        &self.scenario
    }

    /// Returns the machine's fingerprint and the time of its calibration, or `None` for nominal costs.
    pub fn identity(&self) -> Option<(String, u64)> {
        self.inner.identity()
    }

    /// Returns whether the costs were measured on this machine.
    pub fn is_calibrated(&self) -> bool {
        self.inner.is_calibrated()
    }

    /// Returns a simulated cluster with the scenario's size and links.
    pub fn spec(&self, pair: &Pair, seed: u64) -> Result<SimulationSpec, RunError> {
        self.inner.spec(&pair.into(), seed)
    }
}

/// Returns the simulated cluster that a trial's blocks run on.
pub fn simulation_of(trial: &Trial, seed: u64) -> Result<SimulationSpec, RunError> {
    trial::simulation_of(&trial.into(), seed)
}

/// Returns the trial's twin in virtual time, or `None` if the trial is virtual already. `calibration` has this
/// machine's costs, if they were measured. A protocol that it does not cover gets nominal costs.
pub fn twin(trial: &Trial, calibration: Option<&Calibration>) -> Option<Trial> {
    trial::twin(&trial.into(), calibration).map(Into::into)
}

/// Compares changed settings with base settings. The blocks run in the order ABBA or BAAB, chosen by the seed, each on
/// its own cluster. In virtual time a block is exact, and rounds differ only by their seed.
///
/// The change is refused as soon as one of its blocks violates a guarantee, or fails to commit while the base settings
/// do. Base settings that do not commit are not an error: the change is then better if it always commits and the base
/// never does. Only rounds without a disturbed block count towards the verdict.
pub fn side_by_side(
    trial: &Trial,
    base: &SettingValues,
    changed: &SettingValues,
    plan: &TrialLength,
) -> Result<SideBySide, TrialError> {
    trial::side_by_side(&trial.into(), base, changed, plan)
}

/// Tests a recommendation on the pair that was measured, and returns its new status. Returns `None` if it cannot be
/// tested: it is not a setting, no trial metric would show its effect, or the scenario does not allow trials.
pub fn verify(
    recommendation: &Recommendation,
    pair: Pair,
    plan: &TrialLength,
) -> Result<Option<Status>, TrialError> {
    trial::verify(recommendation, (&pair).into(), plan)
}

/// Returns the pair that a result was measured with, or `None` if the suite has no such protocol. Its plan is reduced
/// to the combination in `cell`, because a trial of another one would not test the advice.
pub fn pair_of(result: &ScenarioResult, cell: Option<&Cell>, suite: &Suite, limits: Limits) -> Option<Pair> {
    trial::job_of_row(&result.into(), cell, suite, limits).map(Into::into)
}

/// Runs an open loop at this rate on a fresh cluster, in the same way as any scenario.
pub fn open_loop(
    pair: &Pair,
    rate_per_s: f64,
    length: Duration,
    folder: &Path,
) -> Result<ScenarioResult, RunError> {
    consensus_bench_paired::open_loop(&pair.into(), rate_per_s, length, folder).map(Into::into)
}

/// Returns the conditions of a trial that the build `program` runs on the machine with this fingerprint.
pub fn conditions(trial: &Trial, program: &str, fingerprint: &str) -> TrialConditions {
    tune::conditions(&trial.into(), program, fingerprint)
}

/// Runs the scenario's load at its rate, and adapts a tunable after every interval: upwards while the latency target is
/// met, and downwards when it is missed.
pub fn live(trial: &Trial, options: &LiveOptions) -> Result<LiveRun, TuneError> {
    tune::live(&trial.into(), options)
}

/// Tunes a protocol for a scenario. `known` holds the trials of earlier tunings under the same conditions as this
/// search. `tried` is called for every trial.
pub fn tune(
    trial: &Trial,
    options: &TuneOptions,
    calibration: Option<&Calibration>,
    known: &[(SettingValues, Sample)],
    tried: impl FnMut(&SearchTrial),
) -> Result<Tuning, TuneError> {
    tune::tune(&trial.into(), options, calibration, known, tried)
}

/// Runs only the search stage of [`tune()`], so the results are unconfirmed. The returned settings are changes to the
/// current ones.
pub fn search(
    trial: &Trial,
    options: &TuneOptions,
    calibration: Option<&Calibration>,
    known: &[(SettingValues, Sample)],
    tried: impl FnMut(&SearchTrial),
) -> Result<SearchResults, TuneError> {
    tune::search(&trial.into(), options, calibration, known, tried)
}

/// Returns the virtual-time twin that the search runs instead of the trial. Returns `None` if the scenario's own clock
/// was requested or is virtual already, or if the twin does not run.
pub fn simulated(trial: &Trial, options: &TuneOptions, calibration: Option<&Calibration>) -> Option<Trial> {
    tune::simulated(&trial.into(), options, calibration).map(Into::into)
}
