//! What a product has to say of itself.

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

/// What a product is, as data.
#[derive(Clone, Copy, Debug)]
pub struct Product {
    /// Short name, as given to `--protocol`.
    pub name: &'static str,
    /// The program that is a node, as it is called on `PATH`.
    pub program: &'static str,
    /// Where packages put it; looked at before `PATH`.
    pub folders: &'static [&'static str],
    /// The Debian package that has it.
    pub package: &'static str,
    /// Between two questions to a node about its state.
    pub look_every: Duration,
    /// Family of its protocol.
    pub family: Family,
    /// What its nodes agree on.
    pub order: Order,
    /// Bytes of a command's payload, at most, where it sets a limit.
    pub largest_payload_bytes: Option<usize>,
    /// What an acknowledgement promises, in words.
    pub commit_means: &'static str,
    /// What it is worth, where there is one order.
    pub worth: Worth,
    /// How many nodes its steps take; `majorities` for most.
    pub quorums: fn(usize, &Settings) -> Result<Quorums, LaunchError>,
    /// What can be set for it, as its own documents name it.
    pub tunables: &'static [Tunable],
    /// What these have to keep to together.
    pub constraints: &'static [Constraint],
    /// Whether its clients can [watch, register and lock](crate::write_mode::Manner).
    pub manners: bool,
    /// When nodes hear from a leader, and for how long it is silent before others replace it.
    pub timing: fn(&Settings) -> Timing,
    /// How long a cluster may take to start, or a node to come back, on a busy machine.
    pub slowest_start: Duration,
    /// How nodes find each other.
    pub wiring: Wiring,
    /// Ports that a node listens on for its peers.
    pub peer_ports: usize,
    /// Whether the first of these is also the port for clients.
    pub peers_come_as_clients: bool,
    /// Further ports of a node, for what is neither clients nor peers.
    pub other_ports: usize,
    /// Where one node's own data can be read.
    pub kept: Kept,
}

/// How nodes find each other, and so how the proxy gets between them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wiring {
    /// All nodes must know a node by one address: the proxy finds out who connects.
    OneAddress,
    /// Each node can be told addresses of its own.
    OwnAddresses,
    /// No proxy can get between them, as they do not use TCP.
    Direct,
}

/// Where the data of a cluster can be read back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kept {
    /// On every node its own.
    ByEachNode,
    /// Only what all nodes agreed on, from any of them.
    ByAll,
}

/// Why an operation was not acknowledged. What is unclear may have taken effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// It surely had no effect: it can be sent to another node.
    Refused(String),
    /// It may have taken effect, or may yet.
    Unknown(String),
}

impl Failure {
    /// The server's or the client's own words.
    pub fn why(&self) -> &str {
        match self {
            Failure::Refused(why) | Failure::Unknown(why) => why,
        }
    }
}

/// What a node says of itself and its cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// Whom it takes for the leader.
    pub leader: Option<ReplicaId>,
    /// In which term, epoch or the like; 0 where the product names none.
    pub term: u64,
    /// Commands that it holds.
    pub held: u64,
}

/// How full a node is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Room {
    /// Bytes that it holds.
    pub used: u64,
    /// Bytes that it can hold; none where it sets no limit or does not tell.
    pub most: Option<u64>,
    /// Why it takes no writes now, in its own words.
    pub closed: Option<String>,
}

/// What clusters of three nodes did with the product's defaults, on a machine that they had to themselves.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Usual {
    /// Time of all cores for a command, clients included, at the highest rate with p99 < 100 ms.
    pub core_ns_per_commit: f64,
    /// What `HostSurvey::work_ns` was there.
    pub work_ns: f64,
    /// How long nobody was served after the leader was killed: the median.
    pub outage: Duration,
}

/// What clients notice while the leader's disk stands still.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskStall {
    /// Nothing: the others' flushes are enough.
    OthersServe,
    /// Nobody is served until another node leads, after this time.
    ReplacedAfter(Duration),
    /// Nobody is served until the disk works again.
    Waits,
}

impl DiskStall {
    /// The outage when it stands still for so long.
    pub fn outage(self, stall: Duration) -> Duration {
        match self {
            DiskStall::OthersServe => Duration::ZERO,
            DiskStall::ReplacedAfter(time) => time.min(stall),
            DiskStall::Waits => stall,
        }
    }
}

/// A product: how its nodes are started, and how clients speak to them.
#[async_trait]
pub trait Service: Send + Sync + 'static {
    /// What it is.
    fn product(&self) -> Product;

    /// What a version of it is, where versions differ in their limits or in what can be set.
    fn product_of(&self, _version: &str) -> Product {
        self.product()
    }

    /// Its heartbeat interval and election time-outs under these settings; by default [`Product::timing`].
    fn timing(&self, settings: &Settings) -> Timing {
        (self.product().timing)(settings)
    }

    /// Nodes of a cluster, at most.
    fn most_nodes(&self) -> usize {
        7
    }

    /// Bytes that a node takes from its folder before it serves anyone.
    fn first_bytes(&self) -> u64 {
        0
    }

    /// What stays in a cluster that others run after everything was removed, and what takes it away; nothing if nothing
    /// does.
    fn stays(&self) -> Option<&'static str> {
        None
    }

    /// What prints the program's version.
    fn version(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        command.arg("--version");
        command
    }

    /// The processes of a node, the server first, at its first start and at later ones. Writes the files that they read
    /// into the node's folder.
    fn processes(&self, node: &Node) -> std::io::Result<Vec<Command>>;

    /// Whether clients with this access can use a cluster that others run; if not, why.
    fn attach(&self, _access: &Access) -> Result<(), String> {
        Err("what its nodes hold can only be seen where they were started".into())
    }

    /// What is known of its speed, for a guess on other machines.
    fn usual(&self) -> Option<Usual> {
        None
    }

    /// What its clients notice with its default settings while the leader's disk stands still; none where that was not
    /// tried.
    fn on_disk_stall(&self) -> Option<DiskStall> {
        None
    }

    /// The setting with which nodes flush a command before they acknowledge it, where they do not by default.
    fn flushes_by(&self) -> Option<(&'static str, f64)> {
        None
    }

    /// The library with the same protocol inside, by the name of its adapter.
    fn core(&self) -> Option<&'static str> {
        None
    }

    /// Understands what its clients say; none if that is not known.
    fn listener(&self) -> Option<Box<dyn Listener>> {
        None
    }

    /// What nodes need beside them, such as a name service. Tasks on this runtime end with the cluster.
    fn companions(&self, _nodes: &[Node], _runtime: &Handle) -> std::io::Result<()> {
        Ok(())
    }

    /// Connects to one node, and to no other.
    async fn connect(&self, node: &Node) -> Result<Box<dyn Client>, Failure>;
}

/// A connection to one node.
#[async_trait]
pub trait Client: Send + Sync {
    /// Creates what commands go to. Called on every node once all of them run, and again when one was not ready. After a
    /// refusal the next nodes have to wait.
    async fn prepare(&self) -> Result<(), Failure> {
        Ok(())
    }

    /// Whether the connection still works, as far as the client knows. One that does not is replaced.
    fn is_open(&self) -> bool {
        true
    }

    /// Carries out a command and waits for the acknowledgement. Gives what a read saw, as
    /// [`Operation::Read`] defines it, and else 0.
    async fn call(&self, operation: Operation, command: Entry) -> Result<u64, Failure>;

    /// Removes all commands, where others run the cluster.
    async fn clean_up(&self) -> Result<(), Failure> {
        Err(Failure::Refused("this client can't remove it".into()))
    }

    /// What the node says of the cluster.
    async fn status(&self) -> Result<Status, Failure>;

    /// How full the node is; nothing where it does not tell.
    async fn room(&self) -> Result<Option<Room>, Failure> {
        Ok(None)
    }

    /// Hands over every command that the node holds, in order of slots. Called again after a refusal, and only then.
    async fn read_back(&self, take: &mut (dyn FnMut(Slot, Entry) + Send)) -> Result<(), Failure>;
}
