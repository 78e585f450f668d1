//! The hosts on which the nodes of a cluster run. On a remote host the same program is started through `ssh` or a
//! similar tool, and receives orders on its standard input.

mod clock;
mod fleet;
mod here;
mod network;
mod talk;

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use protocol_core::{DiskFault, DiskSeen, Fault, ProcessUse, ReplicaId, StorageSpec, locked, patient};
use protocol_data_plane::child_output::ChildOutput;
use serde::{Deserialize, Serialize};

use crate::assignment::Assignment;
use crate::folder::DataFolder;
use crate::host_probe::HostSurvey;
use crate::netem::PeerLinks;
use crate::ports::PortPartition;
use crate::servers::{ServerPoll, ServersSetup};

pub(crate) use fleet::{Fleet, PreparedHosts};
pub(crate) use here::NodeKind;
pub use here::serve_replicas;
pub(crate) use here::serve_servers;
pub use talk::{Talk, said_to_us};

/// The timeout for a host's answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);

/// A host that runs nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostSpec {
    /// The host's display name.
    pub name: String,
    /// The address on which the host's nodes listen, for peers and for clients.
    pub address: IpAddr,
    /// The command prefix that starts a program on the host, such as `ssh`, `-T`, `name`. Empty for this machine.
    pub reach: Vec<String>,
    /// Whether a shell interprets the arguments that follow the prefix.
    pub has_shell: bool,
}

impl HostSpec {
    /// Returns the specification of this machine.
    pub fn here() -> Self {
        let name = "this machine".into();
        let address = Ipv4Addr::LOCALHOST.into();
        HostSpec { name, address, reach: Vec::new(), has_shell: false }
    }

    fn is_local(&self) -> bool {
        self.reach.is_empty()
    }

    /// Returns the arguments, quoted if a shell interprets them on this host.
    fn quote_args(&self, words: &[String]) -> io::Result<Vec<String>> {
        let quoted = |word: &String| shlex::try_quote(word).map(String::from).map_err(io::Error::other);
        if self.has_shell { words.iter().map(quoted).collect() } else { Ok(words.to_vec()) }
    }
}

/// A function that finds the hosts of a cluster at launch time.
pub type Hosts = dyn Fn() -> io::Result<Vec<HostSpec>> + Send + Sync;

/// The invocation of the agent, which is the program that executes orders on a remote host.
#[derive(Clone, Debug, Default)]
pub struct Agent {
    /// The program with its environment and arguments. These words follow the prefix that reaches the host.
    pub command: Vec<String>,
    /// The first line of the agent's standard input.
    pub question: String,
}

/// A request to a host. The host answers each order before it receives the next.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum HostOrder {
    /// Prepares a folder for logs, on disk or in memory, and finds `ports` free ports.
    Prepare { durable: bool, ports: usize, part: PortPartition },
    /// Reads the host's clock.
    Clock,
    /// Returns those of the given ports that are free.
    Free(Vec<u16>),
    /// Starts the process of a replica.
    Replica(Box<Assignment>),
    /// Starts servers, and the proxy through which they reach their peers.
    Servers(Box<ServersSetup>),
    /// Checks that signals reach the servers, once they answer.
    Reach,
    /// Restarts a server that has exited.
    Again(ReplicaId),
    /// Kills the processes of a node, and checks that they are gone and that a server's ports are closed.
    Kill(ReplicaId),
    /// Sends `SIGTERM` to the process of a node.
    Terminate(ReplicaId),
    /// Stops the processes of a node, and waits until none of their threads runs.
    Stop(ReplicaId),
    /// Continues the processes of a node, and checks that they had stayed stopped.
    Continue(ReplicaId),
    /// Checks whether the process of a node has exited unexpectedly.
    Ended(ReplicaId),
    /// Returns the most relevant of the last lines that a node printed.
    Words(ReplicaId),
    /// Returns the first error and the last lines that a node printed.
    Output(ReplicaId),
    /// Returns the resource usage of the host's node processes.
    Use,
    /// Returns the time for which the host's cores were busy.
    Busy,
    /// Returns the number of usable cores.
    Cores,
    /// Sets up `tc netem` for the links of a server whose traffic the proxy cannot carry.
    Ways(Box<PeerLinks>),
    /// Applies a network fault to the links between servers.
    Links(Fault),
    /// Injects a fault into the disk of a server.
    BreakDisk(ReplicaId, DiskFault),
    /// Returns the effects of the latest fault of a server's disk.
    DiskSeen(ReplicaId),
    /// Describes traffic between servers that network faults do not affect, if there is any.
    Bypass,
    /// Polls all servers of the host.
    Look,
    /// Starts an echo server at this address, for a link probe.
    Echo(SocketAddr),
    /// Measures the link to the echo server at this address.
    Probe(SocketAddr),
    /// Measures the flush latency of the storage that holds the logs.
    Flush,
    /// Measures the host's capabilities for the duration `lasts`.
    Survey { folder: Option<PathBuf>, lasts: Duration },
}

impl HostOrder {
    /// Returns the timeout for this order.
    fn timeout(&self) -> Duration {
        match self {
            HostOrder::Survey { lasts, .. } => patient(ANSWER_TIMEOUT) + *lasts,
            _ => patient(ANSWER_TIMEOUT),
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum HostAnswer {
    /// The time since the Unix epoch.
    Clock(Duration),
    Ports(Vec<u16>),
    /// The free ports, and the program versions of a remote host.
    Ready {
        ports: Vec<u16>,
        has: Option<ProgramVersions>,
    },
    Done,
    /// The exit status and the output of the process, if it has exited.
    Ended(Option<String>),
    Words(String),
    Use(Vec<ProcessUse>),
    /// The busy time in nanoseconds, if the system reports it.
    Busy(Option<u64>),
    Cores(usize),
    Bypass(Option<String>),
    Disk(DiskSeen),
    Seen(ServerPoll),
    Link(LinkMeasurement),
    /// The flush latency in nanoseconds.
    Flush(u64),
    Survey(HostSurvey),
    Failed(String),
}

/// The measurements of the link from one host to another.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct LinkMeasurement {
    pub(crate) round_trip_ns: u64,
    pub(crate) bytes_per_s: u64,
}

/// The program versions, which must be the same on all hosts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ProgramVersions {
    /// A hash that identifies the build of this program.
    itself: u64,
    /// The server's version, or `None` for libraries, which are part of this program.
    server: Option<String>,
}

impl ProgramVersions {
    /// Describes how a remote host's programs differ from this machine's.
    fn describe_difference(&self, ours: &ProgramVersions) -> String {
        match (&self.server, &ours.server) {
            (Some(theirs), Some(ours)) if theirs != ours => {
                format!("has {theirs}, but this machine has {ours}")
            }
            _ => "has a different build of this program; copy this build to that host".into(),
        }
    }
}

/// A host that executes orders.
pub(crate) trait Host: Send + Sync {
    fn request(&self, order: HostOrder) -> io::Result<HostAnswer>;

    /// Executes an order and discards the answer.
    fn execute(&self, order: HostOrder) -> io::Result<()> {
        self.request(order).map(drop)
    }
}

/// Connects to a host, starting the agent if the host is remote. On-disk logs go to the folder of `storage` on this
/// machine, and to a new folder on remote hosts.
fn connect_host(
    spec: &HostSpec,
    storage: &StorageSpec,
    node_kind: &NodeKind,
    agent: &Agent,
) -> io::Result<Arc<dyn Host>> {
    if spec.is_local() {
        let folder = DataFolder::create(storage)?;
        return Ok(Arc::new(here::LocalHost::new(node_kind.clone(), Some(folder))?));
    }
    Ok(Arc::new(RemoteHost { talk: Mutex::new(Talk::start(spec, agent)?) }))
}

/// A host that is reached through another program.
struct RemoteHost {
    /// The connection to the agent. The lock allows one order at a time.
    talk: Mutex<Talk>,
}

impl Host for RemoteHost {
    fn request(&self, order: HostOrder) -> io::Result<HostAnswer> {
        let talk = locked(&self.talk);
        talk.say(&serde_json::to_string(&order)?)?;
        let answer = talk.hear(order.timeout())?;
        match serde_json::from_str(&answer) {
            Ok(HostAnswer::Failed(why)) => Err(io::Error::other(format!("{}: {why}", talk.name()))),
            Ok(answer) => Ok(answer),
            Err(_) => {
                let mut output = ChildOutput::default();
                output.push(answer.as_bytes());
                Err(io::Error::other(format!("{}: unexpected output from the agent; {output}", talk.name())))
            }
        }
    }
}

/// Returns the error for an answer that does not match the order.
pub(crate) fn unexpected_answer(answer: &HostAnswer) -> io::Error {
    io::Error::other(format!("a host sent an unexpected response: {answer:?}"))
}
