//! Runs one protocol under one scenario: launch, load, drain, safety check, metrics and clean-up.

pub(crate) mod block;
pub(crate) mod core_use;
mod cpu_share;
pub(crate) mod duration;
mod events;
mod groups;
pub(crate) mod job;
pub(crate) mod job_process;
mod job_request;
pub(crate) mod life;
mod live;
pub(crate) mod needs;
mod pilot;
mod real_time;
pub(crate) mod virtual_time;

use std::path::{Path, PathBuf};
use std::time::Duration;

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{Record, ScenarioResult};
use protocol_core::{
    Descriptor, FaultError, LaunchError, LaunchSpec, LiveError, Settings, Situation, StorageSpec, Timing,
};
use thiserror::Error;

pub use events::bears_faults;
pub use live::{LiveInterval, LivePlan, LiveRecord, LiveStep, live_real, live_virtual};
pub use real_time::capacity::estimate as estimate_capacity;
pub(crate) use real_time::check_operations;
pub(crate) use real_time::open;
pub(crate) use real_time::own_memory;
pub use real_time::{ClosedStage, GeneratorPart, RunningLoad, Stage};
pub use virtual_time::{
    COUNTED_FUNCTION, CountedCommits, CountedHeap, StopReason, VirtualCluster, VirtualOpenLoop,
    VirtualRecord, count_commits, isolated, simulate, simulation_spec, stoppable, time_limit, uninterrupted,
};
pub(crate) use virtual_time::{flushes, timed, try_launch};

use consensus_bench_data::results::{ClusterQuorums, Metric, Outcome, Safety, TimingUsed};
use consensus_bench_data::scenario::{Scenario, StorageConfig};
use consensus_bench_data::topology::{self, Topology, TopologyError};
use consensus_bench_load::command_maker::CommandMaker;
use consensus_bench_load::load::ClosedLoopError;

use crate::costs::CalibrationError;
use crate::histogram_log::LogError;
use crate::host::HostError;
use crate::job::Job;
pub use crate::job::Limits;
use crate::safety::Registers;
pub use consensus_bench_data::scenario::MOST_GENERATORS;

/// The reason why a job did not run to completion.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum RunError {
    /// An operation on the cluster failed.
    #[error(transparent)]
    Host(#[from] HostError),
    /// The protocol does not have or allow the settings.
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
    /// A replica stopped by itself.
    #[error("{0}")]
    ReplicaStopped(String),
    /// The load did not end, because the cluster blocks its clients.
    #[error("the load did not end within {0:?}: a call that submits a request to the cluster is blocked")]
    LoadHung(Duration),
    /// The cluster does not support a fault.
    #[error(transparent)]
    Fault(#[from] FaultError),
    /// A tunable can't be changed while the cluster runs.
    #[error(transparent)]
    Live(#[from] LiveError),
    /// Nothing was committed after a fault ended.
    #[error("nothing was committed within {0:?} of the fault's end")]
    NotServed(Duration),
    /// The replicas did not catch up after a fault.
    #[error("replicas did not catch up within {0:?} of the fault's end")]
    NotCaughtUp(Duration),
    /// There is no leader, although a fault was meant for the leader.
    #[error("no leader within {0:?}")]
    NoLeader(Duration),
    /// A topology could not be loaded.
    #[error(transparent)]
    Topology(#[from] TopologyError),
    /// Commits stopped in virtual time.
    #[error("nothing was committed within {0} s of virtual time")]
    Stalled(u64),
    /// The costs that a scenario requests were not measured.
    #[error(transparent)]
    Calibration(#[from] CalibrationError),
    /// A run that is part of a measurement failed.
    #[error("{0}")]
    Failed(String),
    /// The safety check of a measurement failed.
    #[error("SAFETY VIOLATION: {0}")]
    Unsafe(String),
    /// There are no measurements to fit costs to.
    #[error("no costs can be fitted to the measurements: the closed loops took no CPU time")]
    NotFitted,
    /// The system could not provide a file or a thread.
    #[error("{what} {}: {source}", path.display())]
    Io { what: &'static str, path: PathBuf, source: std::io::Error },
}

impl Job {
    /// Returns the launch specification, with the logs, if any, in `folder`.
    pub(crate) fn launch_spec(&self, scenario: &Scenario, folder: &Path) -> Result<LaunchSpec, RunError> {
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

    /// Checks the settings for a cluster of `replicas`, and returns them with the failure-detection timing that results
    /// from applying them to the scenario's.
    pub(crate) fn settings_in_force(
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

    /// Refuses settings that violate one of the protocol's constraints in any of the scenario's clusters.
    pub fn check_settings(&self) -> Result<(), LaunchError> {
        self.clusters().try_for_each(|(replicas, timing)| self.settings_in_force(replicas, timing).map(drop))
    }

    /// Returns the size of each of the scenario's clusters, with the scenario's failure-detection timing for it.
    fn clusters(&self) -> impl Iterator<Item = (usize, Timing)> {
        let scenario = &self.scenario;
        let work = &scenario.work;
        let sizes = scenario.sizes();
        let places: Vec<Option<Topology>> = match work.is_virtual() {
            // A missing topology is reported when the run needs it.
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

    /// Returns the failure-detection timing in force. Among several clusters in virtual time, that of the slowest links
    /// is returned.
    pub fn timing(&self) -> Timing {
        let slowest = self.clusters().map(|(_, timing)| timing).max_by_key(|timing| timing.heartbeat);
        let timing = slowest.unwrap_or_else(|| self.scenario.timing());
        self.checked_settings().map_or(timing, |settings| self.protocol.timing(timing, &settings))
    }

    /// Returns the shortest and longest time that a leader may be silent before the others start replacing it. Returns
    /// nothing if the library uses the election timeouts in force.
    fn own_election_window(&self) -> Vec<Metric> {
        let timing = self.timing();
        let Ok(settings) = self.checked_settings() else { return Vec::new() };
        let (shortest, longest) = self.protocol.election_window(timing, &settings);
        if (shortest, longest) == (timing.election_min, timing.election_max) {
            return Vec::new();
        }
        let times = [(metric::ELECTION_WINDOW_NS_MIN, shortest), (metric::ELECTION_WINDOW_NS_MAX, longest)];
        let metric = |(key, time): (&Key, Duration)| match self.scenario.work.is_virtual() {
            true => Metric::exact(key, time.as_nanos() as f64),
            false => Metric::measured(key, time.as_nanos() as f64, None, 1),
        };
        times.map(metric).into()
    }

    pub(crate) fn checked_settings(&self) -> Result<Settings, RunError> {
        Ok(Settings::checked(self.settings.clone(), &self.protocol.descriptor())?)
    }

    /// Returns the registers that the protocol's commands read and write, or `None` if they use no registers.
    pub fn registers(&self) -> Result<Option<Registers>, RunError> {
        let descriptor = self.protocol.descriptor();
        Ok(Registers::of(&descriptor, &self.checked_settings()?))
    }

    /// Returns the commands that the job's clients send.
    pub(crate) fn command_maker(&self) -> Result<CommandMaker, RunError> {
        Ok(CommandMaker::of(
            &self.protocol.descriptor(),
            &self.checked_settings()?,
            self.scenario.payload_bytes,
        ))
    }

    /// Returns the time after which the load phases count as hung.
    pub(crate) fn longest(&self) -> Duration {
        real_time::phases::limit(self)
    }

    /// Returns the empty result from which a run starts.
    pub fn blank(&self) -> ScenarioResult {
        let descriptor = self.protocol.descriptor();
        let Descriptor { family, implementation, commit_means, .. } = descriptor;
        ScenarioResult {
            protocol: self.name.clone(),
            implementation: implementation.into(),
            family: family.name().into(),
            promise: crate::reading::effective_promise(&*self.protocol, &self.settings).into(),
            commit_means: commit_means.into(),
            quorums: ClusterQuorums::of(&descriptor, &self.settings, self.scenario.sizes()),
            scenario: self.scenario.clone(),
            settings: self.settings.clone(),
            variant: self.variant.clone(),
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
            record: Record::default(),
            served_nothing: false,
            doubled: None,
            features: None,
        }
    }
}

/// Returns the result if its numbers may be used, and otherwise its failure as an error.
pub fn complete(row: ScenarioResult) -> Result<ScenarioResult, RunError> {
    match &row.outcome {
        Outcome::Failed { reason } => Err(RunError::Failed(reason.clone())),
        Outcome::Unsafe => Err(RunError::Unsafe(row.safety.violations.join("; "))),
        Outcome::Completed | Outcome::Interrupted => Ok(row),
    }
}

#[cfg(test)]
mod tests {
    use crate::findings::NOT_SERVED;

    use super::*;

    #[test]
    fn not_served_prefixes_match_the_error_messages() {
        for error in [RunError::Stalled(600), RunError::NoFirstCommit(Duration::from_secs(10))] {
            let text = error.to_string();
            assert!(NOT_SERVED.iter().any(|begin| text.starts_with(begin)), "{text}");
        }
    }
}
