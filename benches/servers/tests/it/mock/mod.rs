//! A mock server, whose nodes are this test program started as child processes. It allows testing all handling of
//! servers on machines where none is installed.

mod node;

use std::io;
use std::ops::Range;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use async_trait::async_trait;
use protocol_core::{Command as Entry, CommandId, Family, Operation, Order, ReplicaId, Slot, Timing};
use protocol_live::{
    Client, Failure, Kept, Node, Product, Server, Service, Status, Wiring, Worth, majorities,
};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufStream};
use tokio::net::TcpStream;
use tokio::sync::Mutex;

pub use node::NODE;

/// A deliberate defect of the mock server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Slip {
    /// No defect.
    None,
    /// Each node exits before it listens.
    EndsAtStart,
    /// The first `prepare` request is never answered.
    IgnoresAtStart,
    /// The leader exits after 100 commands.
    EndsOnTheWay,
    /// The server has room for only 100 commands.
    GetsFull,
    /// The leader flushes each command, and exits if the flush fails.
    Flushes,
    /// The leader behaves as with `Flushes`, but the log lasts only while some node is running.
    FlushesInVain,
    /// One command in 10,000 is acknowledged but not stored.
    LosesOneIn10000,
    /// The first node that is read back has not applied the last command yet, although its status counts it.
    AppliesLate,
    /// One read in 100 returns the register's initial value.
    ReadsStale,
    /// Reads are stale as with `ReadsStale`, but the server only guarantees that one node has an acknowledged command.
    PromisesLittle,
    /// The server guarantees as little, and acknowledges the [`DISCARDED`] commands without storing them.
    Discards,
}

/// The ids of the commands that [`Slip::Discards`] loses.
pub const DISCARDED: Range<u64> = 300..500;

/// The mock server with its defect.
pub struct Mock(pub Slip);

impl Mock {
    /// Returns the mock as a protocol with a total order of commands.
    pub fn ordering(slip: Slip) -> Server {
        let itself = std::env::current_exe().unwrap();
        Server::find(Arc::new(Mock(slip)), Some(&itself)).unwrap()
    }

    /// Returns the mock as a register protocol.
    pub fn registers(slip: Slip) -> Server {
        Self::ordering(slip).as_registers("mock-registers")
    }
}

#[async_trait]
impl Service for Mock {
    fn product(&self) -> Product {
        Product {
            name: "mock",
            program: "mock",
            folders: &[],
            package: "none",
            look_every: Duration::from_millis(20),
            family: Family::Quorum,
            order: Order::Total,
            largest_payload_bytes: None,
            commit_means: "written to the one log",
            worth: match self.0 {
                Slip::PromisesLittle | Slip::Discards => Worth::OneNode,
                // All nodes write to one log, which outlives each of them.
                _ => Worth::MemoryOfMajority,
            },
            quorums: majorities,
            tunables: &[],
            manners: false,
            constraints: &[],
            timing: |_| Timing::default(),
            slowest_start: Duration::from_secs(10),
            wiring: Wiring::OneAddress,
            peer_ports: 0,
            peers_come_as_clients: false,
            other_ports: 0,
            kept: Kept::ByEachNode,
        }
    }

    fn version(&self, _: &Path) -> Command {
        let mut command = Command::new("echo");
        command.arg("mock 1.0");
        command
    }

    fn processes(&self, node: &Node) -> io::Result<Vec<Command>> {
        let shared = node.folder.parent().unwrap().display();
        let mut command = Command::new(&node.program);
        command.args(["mock::node::serves_where_it_was_started_as_a_node", "--exact", "--nocapture"]);
        command.env(NODE, format!("{} {} {shared} {:?}", node.id.index(), node.client, self.0));
        Ok(vec![command])
    }

    async fn connect(&self, node: &Node) -> Result<Box<dyn Client>, Failure> {
        let connection = TcpStream::connect(node.address()).await;
        let connection = connection.map_err(|error| Failure::Refused(error.to_string()))?;
        connection.set_nodelay(true).unwrap();
        Ok(Box::new(Connection {
            slip: self.0,
            stream: Arc::new(Mutex::new(BufStream::new(connection))),
            is_open: AtomicBool::new(true),
        }))
    }
}

struct Connection {
    slip: Slip,
    stream: Arc<Mutex<BufStream<TcpStream>>>,
    is_open: AtomicBool,
}

impl Connection {
    fn reads_stale(&self) -> bool {
        matches!(self.slip, Slip::ReadsStale | Slip::PromisesLittle)
    }

    async fn ask(&self, request: String) -> Result<String, Failure> {
        let mut stream = self.stream.clone().lock_owned().await;
        let answered = async move {
            stream.write_all(request.as_bytes()).await?;
            stream.write_all(b"\n").await?;
            stream.flush().await?;
            let mut answer = String::new();
            match stream.read_line(&mut answer).await? {
                0 => Err(io::ErrorKind::UnexpectedEof.into()),
                _ => Ok(answer.trim_end().to_string()),
            }
        };
        // Use a separate task, because a cancelled caller would leave its answer to be mistaken for the next request's.
        let answer: io::Result<String> = tokio::spawn(answered).await.unwrap();
        match answer {
            Ok(refused) if refused == "refused" => Err(Failure::Refused(refused)),
            Ok(answer) => Ok(answer),
            Err(error) => {
                self.is_open.store(false, Relaxed);
                Err(Failure::Unknown(error.to_string()))
            }
        }
    }
}

#[async_trait]
impl Client for Connection {
    fn is_open(&self) -> bool {
        self.is_open.load(Relaxed)
    }

    async fn prepare(&self) -> Result<(), Failure> {
        static ASKED: AtomicBool = AtomicBool::new(false);
        if self.slip == Slip::IgnoresAtStart && !ASKED.swap(true, Relaxed) {
            std::future::pending::<()>().await;
        }
        Ok(())
    }

    async fn call(&self, operation: Operation, command: Entry) -> Result<u64, Failure> {
        let CommandId(id) = command.id();
        let key = match operation {
            Operation::Append if self.slip == Slip::LosesOneIn10000 && id % 10_000 == 5_000 => return Ok(0),
            Operation::Append if self.slip == Slip::Discards && DISCARDED.contains(&id) => return Ok(0),
            Operation::Append if self.slip == Slip::GetsFull && id >= 100 => {
                return Err(Failure::Unknown("write: no space left on device".into()));
            }
            Operation::Append => "-".into(),
            Operation::Write { key } => key.to_string(),
            Operation::Read { .. } if self.reads_stale() && id % 100 == 99 => return Ok(0),
            Operation::Read { key } => {
                let seen = self.ask(format!("get {key}")).await?;
                return Ok(if seen.is_empty() { 0 } else { decoded(&seen)?.id().0 + 1 });
            }
        };
        self.ask(format!("put {key} {}", encoded(&command))).await.map(|_| 0)
    }

    async fn status(&self) -> Result<Status, Failure> {
        let answer = self.ask("status".into()).await?;
        let (leader, held) = answer.split_once(' ').unwrap();
        Ok(Status { leader: leader.parse().ok().map(ReplicaId), term: 0, held: held.parse().unwrap() })
    }

    async fn read_back(&self, take: &mut (dyn FnMut(Slot, Entry) + Send)) -> Result<(), Failure> {
        static WAS_READ: AtomicBool = AtomicBool::new(false);
        let all = self.ask("all".into()).await?;
        let mut commands = all.split_ascii_whitespace();
        if self.slip == Slip::AppliesLate && !WAS_READ.swap(true, Relaxed) {
            commands.next_back();
        }
        for (index, command) in commands.enumerate() {
            take(Slot(index as u64 + 1), decoded(command)?);
        }
        Ok(())
    }
}

fn encoded(command: &Entry) -> String {
    command.encoded().iter().map(|byte| format!("{byte:02x}")).collect()
}

fn decoded(text: &str) -> Result<Entry, Failure> {
    let bytes: Result<Vec<u8>, _> =
        (0..text.len() / 2).map(|index| u8::from_str_radix(&text[2 * index..][..2], 16)).collect();
    Entry::from_encoded(bytes.unwrap().into()).map_err(|error| Failure::Refused(error.to_string()))
}
