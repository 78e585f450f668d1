//! A protocol under a scenario, and the functions that run it. A [`Job`] holds more.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use consensus_bench_data::plan::{Plan, placement_of};
use consensus_bench_data::results::{ClusterConduct, CurvePoint, Knee};
use consensus_bench_data::row::Row;
use consensus_bench_load::load::{PhaseRecord, Turns};
use consensus_bench_load::progress::{Progress, Verbosity};
use consensus_bench_run::costs::{self, CalibrationError};
use consensus_bench_run::hooks::{self, HookError};
use consensus_bench_run::job::{Job, Limits};
use consensus_bench_run::measure;
use consensus_bench_run::released::Pairable;
use consensus_bench_run::run::{self, LiveInterval, LivePlan, LiveRecord, RunError};
use consensus_bench_run::safety::Registers;
use protocol_core::{Floors, LaunchError, LaunchSpec, Protocol, Settings, SimulationSpec, Timing};

use crate::convert;
use crate::results::ScenarioResult;
use crate::scenario::Scenario;

/// A protocol paired with a scenario.
#[derive(Clone)]
pub struct Pair {
    /// The name under which the protocol runs.
    pub name: String,
    /// The protocol.
    pub protocol: Arc<dyn Protocol>,
    /// The scenario.
    pub scenario: Scenario,
    /// The values of the protocol's tunables.
    pub settings: BTreeMap<String, f64>,
    /// The time limits for the cluster.
    pub limits: Limits,
}

impl From<&Pair> for Job {
    fn from(pair: &Pair) -> Self {
        let Pair { name, protocol, scenario, settings, limits } = pair.clone();
        let placement = placement_of(&name);
        Self {
            name,
            protocol,
            plan: Plan { placement, ..(&scenario).into() },
            settings,
            limits,
            variant: Vec::new(),
            may_spin: true,
        }
    }
}

impl From<Job> for Pair {
    fn from(job: Job) -> Self {
        let Job { name, protocol, plan, settings, limits, .. } = job;
        Self { name, protocol, scenario: plan.into(), settings, limits }
    }
}

crate::accepted_as!(Pair, Job);

impl Pairable for Scenario {
    type Pair = Pair;
}

impl Pair {
    /// Returns the pair's id: `scenario/protocol`.
    pub fn id(&self) -> String {
        format!("{}/{}", self.scenario.name, self.name)
    }

    /// Runs the pair, writing histograms and logs to `folder`. Every failure, including a panic of the adapter, is
    /// reported in the outcome, and the cluster is always stopped. Threads sleep between requests, as they did when
    /// costs and noise were calibrated.
    pub fn run(&self, folder: &Path, progress: &Progress) -> ScenarioResult {
        self.result_of(Job::from(self).run_sleeping(folder, progress))
    }

    /// Runs the pair's load phases, taking turns with other loads.
    pub fn run_in_turns(&self, folder: &Path, turns: Box<dyn Turns + Send>) -> ScenarioResult {
        self.run_in_turns_with(folder, turns, &Progress::default())
    }

    /// Runs the pair's load phases in turns, and reports its progress.
    pub fn run_in_turns_with(
        &self,
        folder: &Path,
        turns: Box<dyn Turns + Send>,
        progress: &Progress,
    ) -> ScenarioResult {
        self.result_of(Job::from(self).run_in_turns(folder, turns, progress))
    }

    /// Returns the launch specification, with the logs, if any, in `folder`.
    pub fn launch_spec(&self, scenario: &Scenario, folder: &Path) -> Result<LaunchSpec, RunError> {
        Job::from(self).launch_spec(&scenario.into(), folder)
    }

    /// Checks the settings for a cluster of `replicas`, and returns them with the failure-detection timing that results
    /// from applying them to the scenario's.
    pub fn settings_in_force(
        &self,
        replicas: usize,
        scenario: Timing,
    ) -> Result<(Settings, Timing), LaunchError> {
        Job::from(self).settings_in_force(replicas, scenario)
    }

    /// Refuses settings that violate one of the protocol's constraints in any of the scenario's clusters.
    pub fn check_settings(&self) -> Result<(), LaunchError> {
        Job::from(self).check_settings()
    }

    /// Returns the failure-detection timing in force. Among several clusters in virtual time, that of the slowest links
    /// is returned.
    pub fn timing(&self) -> Timing {
        Job::from(self).timing()
    }

    /// Returns the registers that the protocol's commands read and write, or `None` if they use no registers.
    pub fn registers(&self) -> Result<Option<Registers>, RunError> {
        Job::from(self).registers()
    }

    /// Returns the time after which the load phases count as hung.
    pub fn longest(&self) -> Duration {
        Job::from(self).longest()
    }

    /// Returns the empty result from which a run starts.
    pub fn blank(&self) -> ScenarioResult {
        self.result_of(Job::from(self).blank())
    }

    fn result_of(&self, row: Row) -> ScenarioResult {
        ScenarioResult { scenario: self.scenario.clone(), ..row.into() }
    }
}

/// Returns the result if its numbers may be used, and otherwise its failure as an error.
pub fn complete(result: ScenarioResult) -> Result<ScenarioResult, RunError> {
    run::complete((&result).into()).map(|_| result)
}

/// A load, and the tunable that is changed during it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct LiveLoad {
    /// The name of the tunable.
    pub tunable: &'static str,
    /// The tunable's value in the first interval.
    pub start: f64,
    /// The rate in requests per second.
    pub rate_per_s: f64,
    /// The number of intervals.
    pub intervals: usize,
    /// The length of an interval in seconds.
    pub interval_s: f64,
}

/// A callback that chooses the tunable's next value after an interval.
pub type Adapt = dyn FnMut(&LiveInterval) -> f64 + Send;

fn live_plan(&LiveLoad { tunable, start, rate_per_s, intervals, interval_s }: &LiveLoad) -> LivePlan {
    LivePlan { tunable, start, rates_per_s: vec![rate_per_s; intervals], interval_s }
}

fn live_intervals(record: LiveRecord) -> Vec<LiveInterval> {
    record.steps.into_iter().map(|step| step.interval).collect()
}

/// Runs the load in real time, where each interval's requests end before the next interval begins.
pub fn live_real(
    pair: &Pair,
    load: &LiveLoad,
    folder: &Path,
    mut adapt: Box<Adapt>,
) -> Result<Vec<LiveInterval>, RunError> {
    run::live_real(&pair.into(), &live_plan(load), folder, move |step| adapt(&step.interval))
        .map(live_intervals)
}

/// Runs the load in virtual time, where each interval's requests end before the next interval begins.
pub fn live_virtual(
    pair: &Pair,
    spec: &SimulationSpec,
    load: &LiveLoad,
    adapt: &mut dyn FnMut(&LiveInterval) -> f64,
) -> Result<Vec<LiveInterval>, RunError> {
    run::live_virtual(&pair.into(), spec, &live_plan(load), |step| adapt(&step.interval)).map(live_intervals)
}

/// Runs the commands before a pair, in order, until one fails.
pub fn before(pair: &Pair, folder: &Path) -> Result<(), HookError> {
    hooks::before(&pair.into(), folder, Verbosity::Normal)
}

/// Runs all commands after a pair whose results are in `results`, and returns the first failure.
pub fn after(pair: &Pair, folder: &Path, results: &Path, result: &ScenarioResult) -> Result<(), HookError> {
    hooks::after(&pair.into(), folder, results, &result.into(), Verbosity::Normal)
}

/// Checks, before anything runs, that every pair that needs calibrated costs has them.
pub fn check_costs(pairs: &[Pair]) -> Result<(), CalibrationError> {
    costs::check_costs(&convert(pairs))
}

/// Returns the cluster's behaviour in a real-time phase. Returns `None` if the phase has no intervals, or if the
/// replicas have no counters and are only polled occasionally for their progress.
pub fn conduct_of_phase(
    record: &PhaseRecord,
    scenario: &Scenario,
    floors: &Floors,
    timing: Timing,
) -> Option<ClusterConduct> {
    measure::conduct_of_phase(record, &scenario.into(), floors, timing)
}

/// Adds the metrics that depend on several phases: the throughput summary, the breaking point and the recovery time.
pub fn derived_metrics(
    scenario: &Scenario,
    knee: Option<(Knee, Vec<CurvePoint>)>,
    result: &mut ScenarioResult,
) {
    let mut row = Row::from(&*result);
    measure::derived_metrics(&scenario.into(), knee, &mut row);
    *result = ScenarioResult { scenario: result.scenario.clone(), ..row.into() };
}

/// Returns the specification of the pair's cluster on a topology. The failure-detection timing follows the slowest
/// link, unless the scenario sets its own.
pub fn simulation_spec(
    pair: &Pair,
    topology: &str,
    replicas: usize,
    seed: u64,
) -> Result<SimulationSpec, RunError> {
    run::simulation_spec(&pair.into(), topology, replicas, seed)
}
