//! The configuration that is passed to a replica's process.

use std::io;
use std::net::SocketAddr;
use std::process::Command;

use protocol_core::{LaunchSpec, ReplicaId};
use serde::{Deserialize, Serialize};

/// The configuration that is passed to a replica's process.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Assignment {
    pub(crate) replica: ReplicaId,
    /// The address on which each replica accepts its peers.
    pub(crate) addresses: Vec<SocketAddr>,
    /// The address to which the coordinator connects, followed by any additional load generators.
    pub(crate) control: SocketAddr,
    /// The number that clients must send first.
    pub(crate) password: u64,
    pub(crate) spec: LaunchSpec,
}

/// A function that returns the command that serves an assignment, and the text for that command's standard input.
pub type Start = dyn Fn(&Assignment) -> io::Result<(Command, String)> + Send + Sync;
