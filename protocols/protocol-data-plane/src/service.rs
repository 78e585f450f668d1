//! The traits and types by which a server product describes itself.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use async_trait::async_trait;
use protocol_core::{
    Command as Entry, Constraint, Family, LaunchError, Operation, Order, Quorums, ReplicaId, Settings, Slot,
    Timing, Tunable,
};
use tokio::runtime::Handle;

use crate::durability::Worth;
use crate::listener::Listener;
use crate::node::Node;
use crate::running::Access;

/// The static description of a server product.
#[derive(Clone, Copy, Debug)]
pub struct Product {
    /// The short name, as given to `--protocol`.
    pub name: &'static str,
    /// The name of the node's executable on `PATH`.
    pub program: &'static str,
    /// The folders in which packages install the program. They are searched before `PATH`.
    pub folders: &'static [&'static str],
    /// The Debian package that contains the program.
    pub package: &'static str,
    /// The interval between two polls of a node's status.
    pub look_every: Duration,
    /// The family of the product's protocol.
    pub family: Family,
    /// The ordering guarantee that the nodes provide.
    pub order: Order,
    /// The maximum size of a command's payload, if the product has a limit.
    pub largest_payload_bytes: Option<usize>,
    /// A description of the guarantee that an acknowledgement gives.
    pub commit_means: &'static str,
    /// The durability of an acknowledged command, for a product with a total order.
    pub worth: Worth,
    /// Returns the quorum sizes. Most products use `majorities`.
    pub quorums: fn(usize, &Settings) -> Result<Quorums, LaunchError>,
    /// The product's settings, under the names that its own documentation uses.
    pub tunables: &'static [Tunable],
    /// The constraints that the settings must satisfy together.
    pub constraints: &'static [Constraint],
    /// Whether the product's clients can [watch, register and lock](crate::write_mode::Manner).
    pub manners: bool,
    /// Returns the heartbeat interval and the election timeouts.
    pub timing: fn(&Settings) -> Timing,
    /// The longest time that a cluster may need to start, or a node to restart, on a busy machine.
    pub slowest_start: Duration,
    /// The way in which nodes address each other.
    pub wiring: Wiring,
    /// The number of ports that a node listens on for its peers.
    pub peer_ports: usize,
    /// Whether the first peer port is also the port for clients.
    pub peers_come_as_clients: bool,
    /// The number of additional ports of a node, which are neither for clients nor for peers.
    pub other_ports: usize,
    /// Whether each node's own data can be read back, or only the data of the whole cluster.
    pub kept: Kept,
}

/// The way in which nodes address each other, which determines how the proxy is placed between them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wiring {
    /// All nodes must know a node by the same address, so the proxy has to identify the node that connects.
    OneAddress,
    /// Each node can be given different addresses for its peers.
    OwnAddresses,
    /// The nodes do not use TCP, so no proxy can be placed between them.
    Direct,
}

/// The way in which the data of a cluster can be read back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kept {
    /// Each node returns its own copy of the data.
    ByEachNode,
    /// Any node returns the data that the cluster agreed on, but no node exposes its own copy.
    ByAll,
}

/// The reason why an operation was not acknowledged. If in doubt, assume that the operation may have taken effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The operation certainly had no effect, so it can be retried on another node.
    Refused(String),
    /// The operation may have taken effect, or may still do so.
    Unknown(String),
}

impl Failure {
    /// Returns the error message of the server or the client.
    pub fn why(&self) -> &str {
        match self {
            Failure::Refused(why) | Failure::Unknown(why) => why,
        }
    }
}

/// The status that a node reports about itself and its cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// The node that this node considers the leader.
    pub leader: Option<ReplicaId>,
    /// The term, epoch or equivalent, or 0 if the product reports none.
    pub term: u64,
    /// The number of commands that the node holds.
    pub held: u64,
}

/// The storage usage of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Room {
    /// The number of bytes in use.
    pub used: u64,
    /// The capacity in bytes, or `None` if the node has no limit or does not report it.
    pub most: Option<u64>,
    /// The node's own message, if it currently rejects writes.
    pub closed: Option<String>,
}

/// Reference measurements of three-node clusters with the product's defaults, on an otherwise idle machine.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Usual {
    /// The CPU time per command on all cores, including the clients, at the highest rate with p99 < 100 ms.
    pub core_ns_per_commit: f64,
    /// The value of `HostSurvey::work_ns` on that machine.
    pub work_ns: f64,
    /// The median outage after the leader was killed.
    pub outage: Duration,
}

/// The effect on clients when the leader's disk stalls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskStall {
    /// Clients are unaffected, because the flushes of the other nodes are sufficient.
    OthersServe,
    /// No request is served until another node becomes the leader, which takes this long.
    ReplacedAfter(Duration),
    /// No request is served until the disk recovers.
    Waits,
}

impl DiskStall {
    /// Returns the outage that a disk stall of the given length causes.
    pub fn outage(self, stall: Duration) -> Duration {
        match self {
            DiskStall::OthersServe => Duration::ZERO,
            DiskStall::ReplacedAfter(time) => time.min(stall),
            DiskStall::Waits => stall,
        }
    }
}

/// A server product, which starts nodes and connects clients to them.
#[async_trait]
pub trait Service: Send + Sync + 'static {
    /// Returns the product's description.
    fn product(&self) -> Product;

    /// Returns the description of one version, for products whose limits or settings differ between versions.
    fn product_of(&self, _version: &str) -> Product {
        self.product()
    }

    /// Returns the heartbeat interval and election timeouts under these settings; by default [`Product::timing`].
    fn timing(&self, settings: &Settings) -> Timing {
        (self.product().timing)(settings)
    }

    /// Returns the maximum number of nodes in a cluster.
    fn most_nodes(&self) -> usize {
        7
    }

    /// Returns the number of bytes that a node allocates in its folder before it serves requests.
    fn first_bytes(&self) -> u64 {
        0
    }

    /// Describes the data that remains in an externally managed cluster after the clean-up, and how to remove it.
    /// Returns `None` if nothing remains.
    fn stays(&self) -> Option<&'static str> {
        None
    }

    /// Returns the command that prints the program's version.
    fn version(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        command.arg("--version");
        command
    }

    /// Returns the commands for a node's processes, the server first, and writes the files that they read into the
    /// node's folder. Called for the first start and for restarts.
    fn processes(&self, node: &Node) -> std::io::Result<Vec<Command>>;

    /// Checks that clients with these credentials can use an externally managed cluster.
    fn attach(&self, _access: &Access) -> Result<(), String> {
        Err("its data can be read back only if the benchmark starts its nodes".into())
    }

    /// Returns reference measurements, from which the speed on other machines is estimated.
    fn usual(&self) -> Option<Usual> {
        None
    }

    /// Returns the effect of a stall of the leader's disk with default settings, or `None` if that was not tested.
    fn on_disk_stall(&self) -> Option<DiskStall> {
        None
    }

    /// Returns the setting that makes nodes flush a command before acknowledging it, if they do not by default.
    fn flushes_by(&self) -> Option<(&'static str, f64)> {
        None
    }

    /// Returns the adapter name of the library that implements the same protocol.
    fn core(&self) -> Option<&'static str> {
        None
    }

    /// Returns a parser for the product's client protocol, or `None` if there is none.
    fn listener(&self) -> Option<Box<dyn Listener>> {
        None
    }

    /// Starts auxiliary services that the nodes need, such as a name service. Tasks on `runtime` end with the cluster.
    fn companions(&self, _nodes: &[Node], _runtime: &Handle) -> std::io::Result<()> {
        Ok(())
    }

    /// Connects to the given node only.
    async fn connect(&self, node: &Node) -> Result<Box<dyn Client>, Failure>;
}

/// A connection to one node.
#[async_trait]
pub trait Client: Send + Sync {
    /// Creates the stream, queue or key space for commands. Called on every node once all nodes run, and again if one
    /// was not ready. After a refusal, the remaining nodes are skipped until the next attempt.
    async fn prepare(&self) -> Result<(), Failure> {
        Ok(())
    }

    /// Returns whether the connection is still open, as far as the client knows. A closed connection is replaced.
    fn is_open(&self) -> bool {
        true
    }

    /// Executes a command and waits for the acknowledgement. Returns the result of a read as [`Operation::Read`]
    /// defines it, and 0 for other operations.
    async fn call(&self, operation: Operation, command: Entry) -> Result<u64, Failure>;

    /// Deletes all commands from an externally managed cluster.
    async fn clean_up(&self) -> Result<(), Failure> {
        Err(Failure::Refused("this client can't delete data".into()))
    }

    /// Queries the node's status.
    async fn status(&self) -> Result<Status, Failure>;

    /// Returns the node's storage usage, or `None` if the node does not report it.
    async fn room(&self) -> Result<Option<Room>, Failure> {
        Ok(None)
    }

    /// Calls `take` for every command that the node holds, in slot order. The call is retried only after a refusal.
    async fn read_back(&self, take: &mut (dyn FnMut(Slot, Entry) + Send)) -> Result<(), Failure>;
}
