//! Where the replicas of a scenario run.

use clap::ValueEnum;
use schemars::JsonSchema;
use serde::Deserialize;

/// Between the name of a protocol and its place.
pub(crate) const AT: char = '@';

/// Where replicas run, when not all in this process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Place {
    /// In a process each, on this machine
    Processes,
    /// On the hosts of `--hosts`, reached by ssh
    Ssh,
    /// On the nodes of a Slurm allocation
    Slurm,
    /// In the pods of `--hosts`, reached by kubectl
    Kubernetes,
}

impl Place {
    /// All places.
    pub const ALL: [Place; 4] = [Place::Processes, Place::Ssh, Place::Slurm, Place::Kubernetes];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Place::Processes => "processes",
            Place::Ssh => "ssh",
            Place::Slurm => "slurm",
            Place::Kubernetes => "kubernetes",
        }
    }

    /// The name of a protocol at this place.
    pub fn name_of(self, protocol: &str) -> String {
        // One that says itself where it runs stays there.
        if protocol.contains(AT) { protocol.into() } else { format!("{protocol}{AT}{}", self.name()) }
    }
}
