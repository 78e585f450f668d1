//! The places where the replicas of a scenario can run.

use clap::ValueEnum;
use schemars::JsonSchema;
use serde::Deserialize;

/// The separator between the name of a protocol and its place.
pub(crate) const PLACE_SEPARATOR: char = '@';

/// The placement of replicas that do not all run in this process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Place {
    /// One process each, on this machine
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

    /// Returns whether the replicas run on other hosts.
    pub fn has_hosts(self) -> bool {
        self != Place::Processes
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Place::Processes => "processes",
            Place::Ssh => "ssh",
            Place::Slurm => "slurm",
            Place::Kubernetes => "kubernetes",
        }
    }

    /// Returns the name of `protocol` when it runs at this place.
    pub fn name_of(self, protocol: &str) -> String {
        // A name that already includes a place keeps it.
        if protocol.contains(PLACE_SEPARATOR) {
            protocol.into()
        } else {
            format!("{protocol}{PLACE_SEPARATOR}{}", self.name())
        }
    }
}
