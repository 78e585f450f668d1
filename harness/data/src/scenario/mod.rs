//! Scenarios as plain data. They are parsed from TOML and checked before anything runs.

mod check;
mod costs;
mod definition;
mod deployment;
mod disk_trouble;
mod episode;
mod event;
mod event_lines;
pub(crate) mod file;
pub(crate) mod measure;
mod named;
pub(crate) mod place;
mod procedure;
mod ranges;
pub(crate) mod stored;
mod tables;
mod timing;
mod topologies;
mod work;

use std::path::PathBuf;

use clap::ValueEnum;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use thiserror::Error;

pub use consensus_bench_load::phase::{Arrivals, Phase, PhaseKind, Ramp};
pub use costs::{CostsConfig, NamedCosts, WorkCosts};
pub use definition::{Placement, Scenario};
pub use deployment::{CardRate, Deployment};
pub use disk_trouble::DiskTrouble;
pub use episode::{Clock, Episode, EventLoad, TIMELINE};
pub use event::{Event, EventKind, ExclusiveFault, SourceLine, nanos};
pub use file::{MOST_GENERATORS, Scenarios, use_profile, usual_profile};
pub(crate) use measure::VirtualFaultPlan;
pub use measure::{
    ExactPlan, FaultConfig, FaultKind, FaultPlan, FaultTarget, Hooks, KneeSearch, Sweep, Target,
};
pub use named::Named;
pub use place::Place;
pub use procedure::Procedure;
pub use timing::TimingConfig;
pub use work::{Lifespan, Work, disk_faults};
pub(crate) use work::{joining_events, member_changes};

/// The default seed of a scenario.
pub const USUAL_SEED: u64 = 1;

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

/// The reason why a scenario cannot be used. The message is one line that names the file, the key and the remedy.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum ScenarioError {
    #[error("no preset `{name}`; available: {}", file::known_profiles())]
    UnknownProfile { name: String },
    #[error("no scenario `{name}`; {}", file::offer_scenarios(name, known))]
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
