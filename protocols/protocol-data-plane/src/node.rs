//! One node of a cluster, as its server is told about it.

use std::path::PathBuf;
use std::time::Duration;

use protocol_core::{ReplicaId, Settings};
use serde::{Deserialize, Serialize};

use crate::running::Access;
use crate::tunables::LIMIT_MB;

const LOOPBACK: &str = "127.0.0.1";
/// What names of commands begin with in a cluster that holds nothing else.
pub const OWN_SPACE: &str = "bench";

/// One node and where everything is.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Node {
    /// Its number, from 0.
    pub id: ReplicaId,
    /// A number of the cluster's own.
    pub cluster: u64,
    /// The program to run. Known on its host only, like the folder.
    #[serde(skip)]
    pub program: PathBuf,
    /// Where it keeps its data; empty at its first start.
    #[serde(skip)]
    pub folder: PathBuf,
    /// The address that it listens on: 127.0.0.1 if it was started here.
    pub host: String,
    /// Its port for clients.
    pub client: u16,
    /// The ports that it listens on for its peers; none are known in a cluster that others run.
    pub own: Vec<u16>,
    /// Further ports of its own.
    pub other: Vec<u16>,
    /// All nodes, itself included, as it is to find them.
    pub peers: Vec<Peer>,
    /// Values for the product's tunables.
    pub settings: Settings,
    /// What names of commands begin with, so that they disturb nothing else that the cluster holds.
    pub space: String,
    /// Who clients are. Not passed on.
    #[serde(skip)]
    pub access: Access,
}

/// Where a node finds a peer: mostly at the proxy in between.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peer {
    /// Who it is.
    pub id: ReplicaId,
    /// The address.
    pub host: String,
    /// The ports behind which it listens for its peers.
    pub ports: Vec<u16>,
}

impl Node {
    /// The nodes beside this one.
    pub fn others(&self) -> impl Iterator<Item = &Peer> {
        self.peers.iter().filter(|peer| peer.id != self.id)
    }

    /// Whether other machines reach it.
    pub fn is_on_network(&self) -> bool {
        self.host != LOOPBACK
    }

    /// This node as its peers are told to find it.
    pub fn itself(&self) -> &Peer {
        &self.peers[self.id.index()]
    }

    /// Bytes that a run may write, where others need the cluster too.
    pub fn most_bytes(&self) -> Option<u64> {
        (self.space != OWN_SPACE).then(|| (self.settings.get(&LIMIT_MB) * 1e6) as u64)
    }

    /// `HOST:PORT` for clients.
    pub fn address(&self) -> String {
        format!("{}:{}", self.host, self.client)
    }
}

/// How long a connection or an answer about a node's state is waited for.
pub(crate) const PATIENCE: Duration = Duration::from_secs(1);
