//! Scenarios as plain data. They are parsed from TOML and checked before anything runs.

mod brief;
mod check;
mod costs;
mod disk_trouble;
mod event_lines;
pub(crate) mod file;
pub(crate) mod measure;
pub(crate) mod place;
pub(crate) mod plan;
mod procedure;
mod ranges;
pub(crate) mod released;
mod tables;
mod topologies;

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::ValueEnum;
use protocol_core::{LinkSpec, NetworkKind, NetworkSpec, Timing};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::output::read_printable;

pub use crate::scenario::released::measure::Measure;
pub use crate::scenario::released::series::{PlannedFault, Series};
pub use consensus_bench_load::phase::{Arrivals, Phase, PhaseKind, Ramp};
pub use costs::{CostsConfig, NamedCosts, WorkCosts};
pub use disk_trouble::DiskTrouble;
pub use file::{MOST_GENERATORS, find, parse, profile, read, read_with_place, use_profile, usual_profile};
pub use measure::{
    ExactPlan, FaultConfig, FaultKind, FaultPlan, FaultTarget, Hooks, KneeSearch, Sweep, Target,
    VirtualFaultPlan,
};
pub use place::Place;
pub use plan::Where;
pub use procedure::Procedure;

/// The default seed of a scenario.
pub const USUAL_SEED: u64 = 1;

/// The definition of a benchmark: a cluster, its network, its load and the kind of measurement.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    /// Name, as given to `--scenario`.
    pub name: String,
    /// A description of the scenario's purpose.
    #[serde(default, deserialize_with = "read_printable")]
    pub about: String,
    /// Size of the cluster.
    #[serde(default = "default_replicas")]
    pub replicas: usize,
    /// Bytes of every command's payload.
    #[serde(default = "default_payload")]
    pub payload_bytes: usize,
    /// The number of clients in the closed loop that Criterion times.
    #[serde(default = "default_clients")]
    pub clients: usize,
    /// The arrival process of the open loop.
    #[serde(default)]
    pub arrivals: Arrivals,
    /// The timeout after which an unanswered request counts as failed.
    #[serde(default = "default_timeout")]
    pub timeout_ms: f64,
    /// The maximum number of requests in flight. Further requests count as failed.
    #[serde(default = "default_in_flight")]
    pub max_in_flight: usize,
    /// Seed of arrivals, links and statistics.
    #[serde(default = "default_seed")]
    pub seed: u64,
    /// Links between replicas.
    #[serde(default)]
    pub network: NetworkConfig,
    /// The log storage.
    #[serde(default)]
    pub storage: StorageConfig,
    /// The failure-detection times. By default they grow with the link delay.
    #[serde(default)]
    pub timing: Option<TimingConfig>,
    /// The kind of measurement.
    #[serde(default)]
    pub measure: Measure,
    /// The latency target that a rate must meet to count as sustained.
    #[serde(default)]
    pub target: Target,
    /// The shell commands to run before and after each protocol.
    #[serde(default, skip_serializing_if = "Hooks::is_empty")]
    pub hooks: Hooks,
    /// Phases of the open loop, in order.
    #[serde(rename = "phase", default)]
    pub phases: Vec<Phase>,
}

/// Links between replicas.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct NetworkConfig {
    /// The transport between replicas.
    pub kind: TransportKind,
    /// One-way delay.
    pub delay_ms: f64,
    /// The maximum jitter. A uniformly random time from 0 to this value is added to the delay.
    pub jitter_ms: f64,
    /// Share of messages lost.
    pub loss: f64,
    /// Share of messages that arrive twice.
    pub duplication: f64,
    /// The bandwidth of each link in bytes per second; unlimited if omitted.
    pub bandwidth_bytes_per_s: Option<f64>,
    /// The first TCP port: replica i listens on this port plus i. If it is omitted, the system chooses the ports.
    pub base_port: Option<u16>,
}

/// The transport between replicas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema, ValueEnum)]
#[serde(rename_all = "snake_case")]
pub enum TransportKind {
    /// Within one process.
    #[default]
    Channel,
    /// Over loopback sockets.
    Tcp,
}

impl TransportKind {
    /// Returns the name used in lists and results.
    pub fn name(self) -> &'static str {
        match self {
            TransportKind::Channel => "channel",
            TransportKind::Tcp => "tcp",
        }
    }
}

/// The storage of the replicas' logs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema, ValueEnum)]
#[serde(rename_all = "snake_case")]
pub enum StorageConfig {
    /// In RAM.
    #[default]
    Memory,
    /// In files, flushed before acknowledging.
    Wal,
}

impl StorageConfig {
    /// Returns the name used in lists and results.
    pub fn name(self) -> &'static str {
        match self {
            StorageConfig::Memory => "memory",
            StorageConfig::Wal => "wal",
        }
    }
}

/// Failure-detection times.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TimingConfig {
    /// The interval between heartbeats.
    pub heartbeat_ms: f64,
    /// The minimum election timeout.
    pub election_min_ms: f64,
    /// The maximum election timeout.
    pub election_max_ms: f64,
}

fn default_replicas() -> usize {
    3
}

fn default_payload() -> usize {
    128
}

fn default_clients() -> usize {
    64
}

fn default_timeout() -> f64 {
    1_000.0
}

fn default_in_flight() -> usize {
    100_000
}

fn default_seed() -> u64 {
    USUAL_SEED
}

/// The reason why a scenario cannot be used. The message is one line that names the file, the key and the remedy.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum ScenarioError {
    #[error("no preset `{name}`; available: {}", file::known_profiles())]
    UnknownProfile { name: String },
    #[error("no scenario `{name}`; available: {known}")]
    UnknownScenario { name: String, known: String },
    /// The file can't be read.
    #[error("{}: {source}", path.display())]
    Unreadable { path: PathBuf, source: std::io::Error },
    /// The file is not a scenario file.
    #[error("{file}: {reason}")]
    Syntax {
        file: String,
        /// The problem and its location, on one line.
        reason: String,
    },
    /// The topology does not exist, is invalid, or is too small.
    #[error("{file}: scenario `{scenario}`: {key}: {reason}")]
    Topology {
        file: String,
        scenario: String,
        key: &'static str,
        /// The problem and its location, on one line.
        reason: String,
    },
    /// A value outside its range.
    #[error("{file}: scenario `{scenario}`: {key} = {value}; expected {allowed}")]
    OutOfRange { file: String, scenario: String, key: String, value: String, allowed: &'static str },
}

impl Scenario {
    /// Creates a scenario with this name, default values and no phases.
    pub fn named(name: &str) -> Scenario {
        Scenario {
            name: name.into(),
            about: String::new(),
            replicas: default_replicas(),
            payload_bytes: default_payload(),
            clients: default_clients(),
            arrivals: Arrivals::default(),
            timeout_ms: default_timeout(),
            max_in_flight: default_in_flight(),
            seed: default_seed(),
            network: NetworkConfig::default(),
            storage: StorageConfig::default(),
            timing: None,
            measure: Default::default(),
            target: Target::default(),
            hooks: Hooks::default(),
            phases: Vec::new(),
        }
    }

    /// Checks every value against its range. `source` is the name of the scenario's origin in error messages.
    pub fn check(&self, source: &str) -> Result<(), ScenarioError> {
        plan::Plan::from(self.clone()).check(source)
    }

    /// Returns the index of the phase that the scenario's table shows: the first steady phase, or else the first stress
    /// phase.
    pub fn measured_phase(&self) -> Option<usize> {
        let position = |kind| self.phases.iter().position(|phase| phase.kind == kind);
        position(PhaseKind::Steady).or_else(|| position(PhaseKind::Stress))
    }

    /// Returns a scenario named `name` with the same cluster and no load.
    pub fn cluster(&self, name: &str) -> Scenario {
        Scenario {
            replicas: self.replicas,
            payload_bytes: self.payload_bytes,
            network: self.network.clone(),
            storage: self.storage,
            timing: self.timing,
            ..Scenario::named(name)
        }
    }

    /// Returns the specification of the network on which the cluster is launched.
    pub fn network_spec(&self) -> NetworkSpec {
        let network = &self.network;
        let kind = match network.kind {
            TransportKind::Channel => NetworkKind::Channel,
            TransportKind::Tcp => {
                NetworkKind::Tcp { address: IpAddr::from([127, 0, 0, 1]), base_port: network.base_port }
            }
        };
        NetworkSpec {
            kind,
            link: LinkSpec {
                delay: millis(network.delay_ms),
                jitter: millis(network.jitter_ms),
                loss: network.loss,
                duplication: network.duplication,
                bandwidth: network.bandwidth_bytes_per_s,
                // A TCP connection preserves order, and so do the libraries' own transports.
                fifo: true,
                ..LinkSpec::default()
            },
        }
    }

    /// Returns the effective failure-detection times.
    pub fn timing(&self) -> Timing {
        match &self.timing {
            Some(timing) => Timing {
                heartbeat: millis(timing.heartbeat_ms),
                election_min: millis(timing.election_min_ms),
                election_max: millis(timing.election_max_ms),
            },
            None => Timing::for_delay(millis(self.network.delay_ms + self.network.jitter_ms)),
        }
    }

    /// Returns the timeout of a request.
    pub fn timeout(&self) -> Duration {
        millis(self.timeout_ms)
    }
}

fn millis(value: f64) -> Duration {
    Duration::from_secs_f64(value.max(0.0) / 1e3)
}
