//! The hosts that the nodes of a cluster run on: this machine, and others, where the same program is started through `ssh`
//! or the like, and is told over its standard input.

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
use serde::{Deserialize, Serialize};

use crate::assignment::Assignment;
use crate::folder::DataFolder;
use crate::host_probe::HostSurvey;
use crate::netem::Ways;
use crate::ports::Part;
use crate::servers::{Seen, Setup};

pub(crate) use fleet::{Fleet, Reached};
pub(crate) use here::Crew;
pub use here::serve_replicas;
pub(crate) use here::serve_servers;
pub use talk::{Talk, said_to_us};

/// How long a host may take to answer.
const PATIENCE: Duration = Duration::from_secs(20);

/// A host that runs nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostSpec {
    /// What people call it.
    pub name: String,
    /// Where its nodes listen, for each other and for us.
    pub address: IpAddr,
    /// What starts a program there, word by word: `ssh`, `-T`, `name`. Nothing on this machine.
    pub reach: Vec<String>,
    /// Whether what follows these words is read by a shell.
    pub has_shell: bool,
}

impl HostSpec {
    /// This machine.
    pub fn here() -> Self {
        let (name, address) = ("this machine".into(), Ipv4Addr::LOCALHOST.into());
        HostSpec { name, address, reach: Vec::new(), has_shell: false }
    }

    fn is_here(&self) -> bool {
        self.reach.is_empty()
    }

    /// Words as this host takes them.
    fn words<'a>(&'a self, words: &'a [String]) -> impl Iterator<Item = String> + 'a {
        let quoted = |word: &String| format!("'{}'", word.replace('\'', r"'\''"));
        words.iter().map(move |word| if self.has_shell { quoted(word) } else { word.clone() })
    }
}

/// Finds the hosts of a cluster when it is launched.
pub type Hosts = dyn Fn() -> io::Result<Vec<HostSpec>> + Send + Sync;

/// How the program that obeys is started on another host.
#[derive(Clone, Debug, Default)]
pub struct Agent {
    /// The program with its environment, word by word: what follows the words that reach the host.
    pub command: Vec<String>,
    /// What it reads first, on one line.
    pub question: String,
}

/// What a host is told; each is answered at once.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Order {
    /// Prepares a folder, for logs on disk or in memory, and finds this many free ports.
    Prepare {
        durable: bool,
        ports: usize,
        part: Part,
    },
    /// What time it is there.
    Clock,
    /// Which of these ports are free.
    Free(Vec<u16>),
    /// Starts the process of a replica.
    Replica(Box<Assignment>),
    /// Starts servers, with the proxy before their peers.
    Servers(Box<Setup>),
    /// Starts a server that has ended.
    Again(ReplicaId),
    Kill(ReplicaId),
    /// Asks the process of a node to end.
    Terminate(ReplicaId),
    Stop(ReplicaId),
    Continue(ReplicaId),
    /// Whether the process of a node ended by itself.
    Ended(ReplicaId),
    /// What a node printed last.
    Words(ReplicaId),
    /// What the processes of this host took.
    Use,
    /// For how long its cores were busy.
    Busy,
    /// How many cores it may use.
    Cores,
    /// Has the kernel see to the links of a server that no proxy can carry.
    Ways(Box<Ways>),
    /// Does something to the links between servers.
    Links(Fault),
    /// Gives the disk of a server a fault.
    BreakDisk(ReplicaId, DiskFault),
    /// What the latest fault of its disk did.
    DiskSeen(ReplicaId),
    /// Two servers with a connection that faults of links would not reach.
    Bypass,
    /// Looks at all servers of this host.
    Look,
    /// Answers who probes the link to this address.
    Echo(SocketAddr),
    /// Measures the link to a host that answers.
    Probe(SocketAddr),
    /// Measures what logs are kept on.
    Flush,
    /// Looks for so long at what this host can do.
    Survey {
        folder: Option<PathBuf>,
        lasts: Duration,
    },
}

impl Order {
    /// How long it may take to be carried out.
    fn patience(&self) -> Duration {
        match self {
            Order::Survey { lasts, .. } => patient(PATIENCE) + *lasts,
            _ => patient(PATIENCE),
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Answer {
    /// Since the epoch of Unix.
    Clock(Duration),
    Ports(Vec<u16>),
    /// Free ports, and which programs another host has.
    Ready {
        ports: Vec<u16>,
        has: Option<Programs>,
    },
    Done,
    /// How the process ended, with its last words.
    Ended(Option<String>),
    Words(String),
    Use(Vec<ProcessUse>),
    /// Nanoseconds, if it knows.
    Busy(Option<u64>),
    Cores(usize),
    Bypass(Option<(ReplicaId, ReplicaId)>),
    Disk(DiskSeen),
    Seen(Seen),
    Link(LinkMeasured),
    /// Nanoseconds.
    Flush(u64),
    Survey(HostSurvey),
    Failed(String),
}

/// The link from one host to another.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct LinkMeasured {
    pub(crate) round_trip_ns: u64,
    pub(crate) bytes_per_s: u64,
}

/// What has to be the same on all hosts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Programs {
    /// Differs between builds of this program.
    itself: u64,
    /// The server's version; none for libraries, which are in this program.
    server: Option<String>,
}

impl Programs {
    /// What another host has otherwise than this machine.
    fn difference(&self, ours: &Programs) -> String {
        match (&self.server, &ours.server) {
            (Some(theirs), Some(ours)) if theirs != ours => format!("has {theirs}, and this machine {ours}"),
            _ => "has a different build of this program; copy this one there".into(),
        }
    }
}

/// A host that obeys.
pub(crate) trait Host: Send + Sync {
    fn tell(&self, order: Order) -> io::Result<Answer>;

    /// For orders that have nothing to answer.
    fn order(&self, order: Order) -> io::Result<()> {
        self.tell(order).map(drop)
    }
}

/// Starts what obeys on a host. Logs on disk are kept in the folder of `storage` here, and in one of its own elsewhere.
fn reach(spec: &HostSpec, storage: &StorageSpec, crew: &Crew, agent: &Agent) -> io::Result<Arc<dyn Host>> {
    if spec.is_here() {
        let folder = DataFolder::create(storage)?;
        return Ok(Arc::new(here::ThisHost::new(crew.clone(), Some(folder))?));
    }
    Ok(Arc::new(OtherHost { talk: Mutex::new(Talk::start(spec, agent)?) }))
}

/// A host that is reached through another program.
struct OtherHost {
    /// One question at a time.
    talk: Mutex<Talk>,
}

impl Host for OtherHost {
    fn tell(&self, order: Order) -> io::Result<Answer> {
        let talk = locked(&self.talk);
        talk.say(&serde_json::to_string(&order)?)?;
        let answer = talk.hear(order.patience())?;
        match serde_json::from_str(&answer) {
            Ok(Answer::Failed(why)) => Err(io::Error::other(format!("{}: {why}", talk.name()))),
            Ok(answer) => Ok(answer),
            Err(_) => Err(io::Error::other(format!("{}: another program answers: {answer}", talk.name()))),
        }
    }
}

/// An answer to another question.
pub(crate) fn misunderstood(answer: &Answer) -> io::Error {
    io::Error::other(format!("a host sent an unexpected response: {answer:?}"))
}
