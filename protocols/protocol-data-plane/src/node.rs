//! The configuration of one node of a cluster.

use std::path::PathBuf;
use std::time::Duration;

use protocol_core::{ReplicaId, Settings};
use serde::{Deserialize, Serialize};

use crate::running::Access;
use crate::tunables::LIMIT_MB;

const LOOPBACK: &str = "127.0.0.1";
/// The prefix of command names in a cluster that is not shared with other users.
pub const OWN_SPACE: &str = "bench";

/// The configuration of one node: its addresses, paths and settings.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Node {
    /// The node's id, counted from 0.
    pub id: ReplicaId,
    /// A number that identifies the cluster.
    pub cluster: u64,
    /// The program to run. Like the folder, it is known only on the node's host.
    #[serde(skip)]
    pub program: PathBuf,
    /// The node's data folder, which is empty at the first start.
    #[serde(skip)]
    pub folder: PathBuf,
    /// The address that the node listens on: 127.0.0.1 if it was started on this machine.
    pub host: String,
    /// The port for clients.
    pub client: u16,
    /// The ports that the node listens on for its peers. Empty in an externally managed cluster.
    pub own: Vec<u16>,
    /// The node's additional ports, which are neither for clients nor for peers.
    pub other: Vec<u16>,
    /// All nodes, including this one, with the addresses at which this node reaches them.
    pub peers: Vec<Peer>,
    /// Values for the product's tunables.
    pub settings: Settings,
    /// The prefix of command names, which separates them from other data in the cluster.
    pub space: String,
    /// The credentials of clients. They are never serialized.
    #[serde(skip)]
    pub access: Access,
}

/// The address at which a node reaches a peer. This is usually an address of the proxy between them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peer {
    /// The peer's id.
    pub id: ReplicaId,
    /// The host to connect to.
    pub host: String,
    /// The ports that lead to the peer's ports for other nodes.
    pub ports: Vec<u16>,
}

impl Node {
    /// Returns all nodes except this one.
    pub fn others(&self) -> impl Iterator<Item = &Peer> {
        self.peers.iter().filter(|peer| peer.id != self.id)
    }

    /// Returns whether other machines can reach the node.
    pub fn is_on_network(&self) -> bool {
        self.host != LOOPBACK
    }

    /// Returns this node's own entry in the list of peers.
    pub fn itself(&self) -> &Peer {
        &self.peers[self.id.index()]
    }

    /// Returns the number of bytes that a run may write, or `None` if the cluster is not shared with other users.
    pub fn most_bytes(&self) -> Option<u64> {
        (self.space != OWN_SPACE).then(|| (self.settings.get(&LIMIT_MB) * 1e6) as u64)
    }

    /// Returns the address for clients, as `HOST:PORT`.
    pub fn address(&self) -> String {
        format!("{}:{}", self.host, self.client)
    }
}

/// The timeout for connecting to a node and for querying its state.
pub(crate) const NODE_TIMEOUT: Duration = Duration::from_secs(1);
