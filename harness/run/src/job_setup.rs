//! Derives from a job what its runner needs: the settings and the timing in force, the launch, and the empty row.

use crate::job::Job;
use crate::place::{is_external, is_server};
use crate::runner::RunError;
use crate::safety::Registers;
use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{ClusterQuorums, Metric, Outcome, Safety, TimingUsed};
use consensus_bench_data::results::{Record, ScenarioResult, System};
use consensus_bench_data::scenario::{Scenario, StorageConfig};
use consensus_bench_data::topology::{self, Topology};
use consensus_bench_load::command_maker::CommandMaker;
use protocol_core::{Descriptor, LaunchError, LaunchSpec, Settings, Situation, StorageSpec, Timing};
use std::path::Path;
use std::time::Duration;

/// Keeps the longest election time-out above the shortest, for a protocol that has a setting only for the latter.
fn with_longest_time_out(timing: Timing, protocol: &Descriptor) -> Timing {
    let has_setting = protocol.tunables.iter().any(|tunable| tunable.name == Timing::ELECTION_MAX.name);
    if has_setting || timing.election_max > timing.election_min {
        return timing;
    }
    Timing { election_max: 2 * timing.election_min, ..timing }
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
        let timing = with_longest_time_out(scenario.set_by(&settings), &protocol);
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
                Some(topology) => {
                    (replicas, crate::virtual_time::simulated::timing(scenario, topology, replicas))
                }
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
        let Ok(settings) = self.checked_settings() else { return timing };
        let election_max =
            with_longest_time_out(timing.set_by(&settings), &self.protocol.descriptor()).election_max;
        self.protocol.timing(Timing { election_max, ..timing }, &settings)
    }

    /// Returns the shortest and longest time that a leader may be silent before the others start replacing it. Returns
    /// nothing if the library uses the election timeouts in force.
    pub(crate) fn own_election_window(&self) -> Vec<Metric> {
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
        crate::real_time::phases::limit(self)
    }

    /// Returns the kind of system that the job measures.
    pub fn system(&self) -> System {
        if is_external(&*self.protocol) {
            System::RunningCluster
        } else if is_server(&*self.protocol) {
            System::Server
        } else if self.protocol.is_program() {
            System::Program
        } else if self.scenario.placement.place.is_some() {
            System::Processes
        } else {
            System::Library
        }
    }

    /// Returns the empty result from which a run starts.
    pub fn blank(&self) -> ScenarioResult {
        let descriptor = self.protocol.descriptor();
        let Descriptor { family, implementation, commit_means, .. } = descriptor;
        ScenarioResult {
            protocol: self.name.clone(),
            implementation: implementation.into(),
            family: family.name().into(),
            system: self.system(),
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
