//! One protocol under one scenario: launch, load, drain, safety check, numbers, clean-up.

pub(crate) mod block;
pub(crate) mod core_use;
mod cpu_share;
mod events;
mod groups;
mod job;
pub(crate) mod life;
mod live;
pub(crate) mod needs;
mod observed;
mod real_time;
mod virtual_time;

use std::path::{Path, PathBuf};
use std::time::Duration;

use protocol_core::{
    Descriptor, FaultError, LaunchError, LaunchSpec, LiveError, Settings, Situation, StorageSpec, Timing,
};
use thiserror::Error;

pub use consensus_bench_data::plan::{generators, use_generators};
pub use events::bears_faults;
pub use live::{Adapt, LiveInterval, LiveLoad, live_real, live_virtual};
pub(crate) use real_time::capacity::estimate as estimate_capacity;
pub(crate) use real_time::open;
pub use real_time::{ClosedStage, GeneratorPart, Load, Stage, await_first_commit};
pub use virtual_time::{
    COUNTED_FUNCTION, CountedCommits, CountedHeap, Stopped, VirtualCluster, VirtualOpenLoop, VirtualRecord,
    count_commits, isolated, simulate, simulation_spec, stoppable, time_limit,
};
pub(crate) use virtual_time::{flushes, try_launch};

use consensus_bench_data::plan::Work;
use consensus_bench_data::results::{
    ClusterQuorums, ELECTION_WINDOW, Metric, Outcome, Safety, ScenarioResult, TimingUsed,
};
use consensus_bench_data::scenario::{Scenario, StorageConfig};
use consensus_bench_data::topology::{self, Topology, TopologyError};
use consensus_bench_load::load::{ClosedLoopError, Turns};
use consensus_bench_load::progress::Progress;
use consensus_bench_load::workload::Workload;

use crate::costs::CalibrationError;
use crate::histogram_log::LogError;
use crate::host::HostError;
use crate::pair::Job;
pub use crate::pair::{Limits, Pair};
use crate::safety::Registers;
pub use consensus_bench_data::scenario::MOST_GENERATORS;

/// Why a pair did not run to its end.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum RunError {
    /// The cluster did not do what it was asked.
    #[error(transparent)]
    Host(#[from] HostError),
    /// Settings that the protocol does not have or allow.
    #[error(transparent)]
    Settings(#[from] LaunchError),
    #[error("no command was acknowledged within {0:?} of the launch")]
    NoFirstCommit(Duration),
    /// The closed loop did not end.
    #[error(transparent)]
    ClosedLoop(#[from] ClosedLoopError),
    /// The histograms were not written.
    #[error("histograms: {0}")]
    Histograms(#[from] LogError),
    /// A replica gave up.
    #[error("{0}")]
    ReplicaStopped(String),
    /// The load did not end: the cluster blocks its clients.
    #[error("the load did not end within {0:?}: submitting blocks")]
    LoadHung(Duration),
    /// The cluster can't be given a fault.
    #[error(transparent)]
    Fault(#[from] FaultError),
    /// A tunable can't be changed while the cluster runs.
    #[error(transparent)]
    Live(#[from] LiveError),
    /// Nothing was committed any more after a fault.
    #[error("nothing was committed within {0:?} of the fault's end")]
    NotServed(Duration),
    /// The cluster did not come back from a fault.
    #[error("replicas did not catch up within {0:?} of the fault's end")]
    NotCaughtUp(Duration),
    /// No one leads, and a fault was meant for the leader.
    #[error("no leader within {0:?}")]
    NoLeader(Duration),
    /// A topology can't be had.
    #[error(transparent)]
    Topology(#[from] TopologyError),
    /// In virtual time nothing was committed any more.
    #[error("nothing was committed within {0} s of virtual time")]
    Stalled(u64),
    /// Costs that a scenario asks for were not measured.
    #[error(transparent)]
    Calibration(#[from] CalibrationError),
    /// A run that a measurement is made of failed.
    #[error("{0}")]
    Failed(String),
    /// The safety check of a measurement failed.
    #[error("SAFETY VIOLATION: {0}")]
    Unsafe(String),
    /// There is nothing that costs could be fitted to.
    #[error("no costs can be fitted to the measurements: the closed loops took no CPU time")]
    NotFitted,
    /// The system refused a file or a thread.
    #[error("{what} {}: {source}", path.display())]
    Io { what: &'static str, path: PathBuf, source: std::io::Error },
}

impl Pair {
    /// Runs the pair; histograms and logs go to `folder`. Whatever fails, a panic of the adapter
    /// included, is in the outcome, and the cluster is stopped in every case. Threads sleep between requests, as they did
    /// when costs and noise were calibrated.
    pub fn run(&self, folder: &Path, progress: &Progress) -> ScenarioResult {
        Job::from(self.clone()).run_sleeping(folder, progress).result
    }

    /// The same for phases of load that take turns with others.
    pub fn run_in_turns(&self, folder: &Path, turns: Box<dyn Turns + Send>) -> ScenarioResult {
        self.run_in_turns_with(folder, turns, &Progress::default())
    }

    /// The same, and says how it goes.
    pub fn run_in_turns_with(
        &self,
        folder: &Path,
        turns: Box<dyn Turns + Send>,
        progress: &Progress,
    ) -> ScenarioResult {
        Job::from(self.clone()).run_in_turns(folder, turns, progress).result
    }

    /// The spec to launch with, with logs in `folder` when there are any.
    pub fn launch_spec(&self, scenario: &Scenario, folder: &Path) -> Result<LaunchSpec, RunError> {
        let storage = match scenario.storage {
            StorageConfig::Memory => StorageSpec::Memory,
            StorageConfig::Wal => StorageSpec::Wal { folder: folder.into() },
        };
        let (settings, timing) = self.settings_in_force(scenario.replicas, scenario.timing())?;
        Ok(LaunchSpec {
            replicas: scenario.replicas,
            network: scenario.network_spec(),
            storage,
            timing,
            settings,
            seed: scenario.seed,
        })
    }

    /// The settings, checked for a cluster of a size, and what they make of the scenario's failure detection.
    pub fn settings_in_force(
        &self,
        replicas: usize,
        scenario: Timing,
    ) -> Result<(Settings, Timing), LaunchError> {
        let protocol = self.protocol.descriptor();
        let settings = Settings::checked(self.settings.clone(), &protocol)?;
        let timing = scenario.set_by(&settings);
        Situation { replicas, timing, settings: &settings }.check(&protocol)?;
        Ok((settings, timing))
    }

    /// Refuses settings that break one of the protocol's constraints in one of the scenario's clusters.
    pub fn check_settings(&self) -> Result<(), LaunchError> {
        self.clusters().try_for_each(|(replicas, timing)| self.settings_in_force(replicas, timing).map(drop))
    }

    /// The sizes of the scenario's clusters, each with the scenario's failure detection there.
    fn clusters(&self) -> impl Iterator<Item = (usize, Timing)> {
        let scenario = &self.scenario;
        let work = Work::from(scenario);
        let sizes = work.sizes(scenario);
        let places: Vec<Option<Topology>> = match work.is_virtual() {
            // A missing topology is reported when the run asks for it.
            true => work.topologies().into_iter().map(|name| topology::resolve(name).ok()).collect(),
            false => vec![None],
        };
        let at = move |place: Option<Topology>| {
            sizes.clone().into_iter().map(move |replicas| match &place {
                Some(topology) => (replicas, virtual_time::simulated::timing(scenario, topology, replicas)),
                None => (replicas, scenario.timing()),
            })
        };
        places.into_iter().flat_map(at)
    }

    /// Failure detection in force; of several clusters in virtual time, that of the slowest links.
    pub fn timing(&self) -> Timing {
        let slowest = self.clusters().map(|(_, timing)| timing).max_by_key(|timing| timing.heartbeat);
        let timing = slowest.unwrap_or_else(|| self.scenario.timing());
        self.checked_settings().map_or(timing, |settings| self.protocol.timing(timing, &settings))
    }

    /// For how long a leader is silent before others go about replacing it, at least and at most; nothing where the
    /// library keeps to the election times in force.
    fn own_election_window(&self) -> Vec<Metric> {
        let timing = self.timing();
        let Ok(settings) = self.checked_settings() else { return Vec::new() };
        let (shortest, longest) = self.protocol.election_window(timing, &settings);
        if (shortest, longest) == (timing.election_min, timing.election_max) {
            return Vec::new();
        }
        let times = ELECTION_WINDOW.into_iter().zip([shortest, longest]);
        let metric = |(name, time): (&str, Duration)| match Work::from(&self.scenario).is_virtual() {
            true => Metric::exact(name, time.as_nanos() as f64),
            false => Metric::measured(name, time.as_nanos() as f64, None, 1),
        };
        times.map(metric).collect()
    }

    fn checked_settings(&self) -> Result<Settings, RunError> {
        Ok(Settings::checked(self.settings.clone(), &self.protocol.descriptor())?)
    }

    /// The registers that the protocol's commands read and write; none when they do not.
    pub fn registers(&self) -> Result<Option<Registers>, RunError> {
        let descriptor = self.protocol.descriptor();
        Ok(Registers::of(&descriptor, &self.checked_settings()?))
    }

    /// The commands that its clients send.
    pub(crate) fn workload(&self) -> Result<Workload, RunError> {
        Ok(Workload::of(&self.protocol.descriptor(), &self.checked_settings()?, self.scenario.payload_bytes))
    }

    /// How long phases of load may take without a sign of life.
    pub fn longest(&self) -> Duration {
        real_time::phases::limit(self)
    }

    /// The result before anything ran.
    pub fn blank(&self) -> ScenarioResult {
        let descriptor = self.protocol.descriptor();
        let Descriptor { family, implementation, commit_means, .. } = descriptor;
        ScenarioResult {
            protocol: self.name.clone(),
            implementation: implementation.into(),
            family: family.name().into(),
            promise: crate::reading::promise_under(&*self.protocol, &self.settings).into(),
            commit_means: commit_means.into(),
            quorums: ClusterQuorums::of(
                &descriptor,
                &self.settings,
                Work::from(&self.scenario).sizes(&self.scenario),
            ),
            scenario: self.scenario.clone(),
            settings: self.settings.clone(),
            timing: TimingUsed::of(self.timing()),
            outcome: Outcome::Completed,
            disturbed: Vec::new(),
            safety: Safety::default(),
            metrics: Vec::new(),
            phases: Vec::new(),
            fsync: None,
            throughput: None,
            scalability: None,
            exact: None,
            faults: Vec::new(),
            resources: None,
            conduct: None,
        }
    }
}

/// The result, if its numbers may be used; its failure otherwise.
pub fn complete(result: ScenarioResult) -> Result<ScenarioResult, RunError> {
    match &result.outcome {
        Outcome::Failed { reason } => Err(RunError::Failed(reason.clone())),
        Outcome::Unsafe => Err(RunError::Unsafe(result.safety.violations.join("; "))),
        Outcome::Completed | Outcome::Interrupted => Ok(result),
    }
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::findings::NOT_SERVED;

    use super::*;

    #[test]
    fn released_functions_know_failures_in_which_nothing_was_served() {
        for error in [RunError::Stalled(600), RunError::NoFirstCommit(Duration::from_secs(10))] {
            let text = error.to_string();
            assert!(NOT_SERVED.iter().any(|begin| text.starts_with(begin)), "{text}");
        }
    }
}
