//! The adapter for ZooKeeper. Every command is stored in its own znode, or in a register.

mod manners;
mod overhear;
mod tunables;

use std::io;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use async_trait::async_trait;
use protocol_core::{Command as Entry, CommandId, Family, Operation, Order, ReplicaId, Settings, Slot};
use protocol_live::{
    Access, Client, DiskStall, Failure, Kept, Listener, MANNERS_FIT, Manner, Node, Peer, Product, Service,
    Status, Usual, Wiring, Worth, majorities,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use zookeeper_client::{Acls, CreateMode, CreateOptions, Error};

/// The number of znodes that are deleted concurrently.
const MAX_CONCURRENT_DELETES: usize = 256;
/// The number of znodes in a tree without commands, including the benchmark's root.
const BASE_ZNODE_COUNT: u64 = 5;
/// The znode under the root that holds the clients' ephemeral entries and locks.
const CLIENTS_ZNODE: &str = "clients";
/// The folder in which Debian installs the libraries that the server's jar needs.
const DEBIAN_JAR_FOLDER: &str = "/usr/share/java";
/// The maximum size of a request (`jute.maxbuffer`), and a request's overhead in addition to the value.
const MAX_REQUEST_BYTES: usize = 0xF_FFFF;
const REQUEST_OVERHEAD_BYTES: usize = 256;
/// A logger that prints a stack trace whenever a client connects too early or disconnects, which would bury all other
/// messages.
const TALKATIVE: &str = "org.apache.zookeeper.server.NIOServerCnxn";
/// The configuration files for the logging libraries that the server may use, one of which logs everything by default.
/// `TALKATIVE` is replaced by that logger's name.
const LOGGING_CONFIGS: [(&str, &str); 2] = [
    (
        "logback.xml",
        "<configuration><appender name=\"out\" class=\"ch.qos.logback.core.ConsoleAppender\"><encoder>\
         <pattern>%level %logger{0} %msg%n</pattern></encoder></appender>\
         <logger name=\"TALKATIVE\" level=\"ERROR\"/><root level=\"WARN\"><appender-ref ref=\"out\"/></root></configuration>\n",
    ),
    (
        "log4j.properties",
        "log4j.rootLogger=WARN, out\nlog4j.logger.TALKATIVE=ERROR\nlog4j.appender.out=org.apache.log4j.ConsoleAppender\n\
         log4j.appender.out.layout=org.apache.log4j.PatternLayout\n\
         log4j.appender.out.layout.ConversionPattern=%p %c{1} %m%n\n",
    ),
];

/// The coordination service ZooKeeper, version 3.5 or later.
pub struct ZooKeeper;

/// Returns a `java` command with the program and its libraries on the class path. The release from apache.org has them
/// next to the program, and Debian in a shared folder. The first logging library on the path is used, and one of
/// Debian's discards all output.
fn java_command(program: &Path, settings: &Path) -> Command {
    let own = program.parent().unwrap_or(Path::new(".")).display();
    let settings = settings.display();
    let classes = [
        settings.to_string(),
        format!("{own}/slf4j-simple.jar"),
        // Debian's jar names the installed version of this library, even if the jar was unpacked elsewhere.
        format!("{own}/zookeeper-jute.jar"),
        program.display().to_string(),
        format!("{own}/*"),
        format!("{DEBIAN_JAR_FOLDER}/slf4j-simple.jar"),
        format!("{DEBIAN_JAR_FOLDER}/*"),
    ];
    let mut command = Command::new("java");
    command.arg("-cp").arg(classes.join(":")).arg("-Dorg.slf4j.simpleLogger.defaultLogLevel=warn");
    command.arg(format!("-Dorg.slf4j.simpleLogger.log.{TALKATIVE}=error"));
    command
}

#[async_trait]
impl Service for ZooKeeper {
    fn product(&self) -> Product {
        Product {
            name: "zookeeper",
            program: "zookeeper.jar",
            folders: &["/usr/share/java"],
            package: "zookeeper",
            look_every: Duration::from_millis(50),
            family: Family::Paxos,
            order: Order::Total,
            largest_payload_bytes: Some(MAX_REQUEST_BYTES - REQUEST_OVERHEAD_BYTES),
            commit_means: "a majority has flushed it to disk, and the node asked has applied it",
            worth: Worth::DisksOfMajority,
            quorums: majorities,
            tunables: &tunables::ALL,
            manners: true,
            constraints: &[MANNERS_FIT],
            timing: tunables::timing,
            slowest_start: Duration::from_secs(60),
            wiring: Wiring::OwnAddresses,
            peer_ports: 2,
            peers_come_as_clients: false,
            other_ports: 0,
            kept: Kept::ByEachNode,
        }
    }

    fn version(&self, program: &Path) -> Command {
        let mut command = java_command(program, Path::new("."));
        command.arg("org.apache.zookeeper.version.VersionInfoMain");
        command
    }

    fn stays(&self) -> Option<&'static str> {
        Some("its transactions in the servers' logs, until those are purged (`autopurge`, or `zkCleanup.sh`)")
    }

    fn usual(&self) -> Option<Usual> {
        let outage = Duration::from_millis(820);
        Some(Usual { core_ns_per_commit: 241_000.0, work_ns: 37_500_000.0, outage })
    }

    fn on_disk_stall(&self) -> Option<DiskStall> {
        Some(DiskStall::OthersServe)
    }

    fn processes(&self, node: &Node) -> io::Result<Vec<Command>> {
        let number = |id: ReplicaId| id.0 + 1;
        let server = |peer: &Peer| {
            format!("server.{}={}:{}:{}\n", number(peer.id), peer.host, peer.ports[0], peer.ports[1])
        };
        let servers: String = node.peers.iter().map(server).collect();
        let data = node.folder.join("data");
        std::fs::create_dir_all(&data)?;
        std::fs::write(data.join("myid"), number(node.id).to_string())?;
        let file = node.folder.join("zoo.cfg");
        let text = format!(
            "{}dataDir={}\nclientPort={}\nclientPortAddress={}\nmaxClientCnxns=0\nadmin.enableServer=false\n\
             quorumListenOnAllIPs={}\n4lw.commands.whitelist=srvr\n{servers}",
            tunables::config_lines(&node.settings),
            data.display(),
            node.client,
            node.host,
            // Otherwise the server listens only on the address that it advertises to its peers, which is the proxy's.
            node.is_on_network()
        );
        std::fs::write(&file, text)?;
        for (name, text) in LOGGING_CONFIGS {
            std::fs::write(node.folder.join(name), text.replace("TALKATIVE", TALKATIVE))?;
        }
        let mut command = java_command(&node.program, &node.folder);
        command.args(["-Xmx512m", "org.apache.zookeeper.server.quorum.QuorumPeerMain"]).arg(file);
        Ok(vec![command])
    }

    fn attach(&self, access: &Access) -> Result<(), String> {
        if access.tls.is_some() {
            Err("the benchmark's client for it does not support TLS".into())
        } else {
            Ok(())
        }
    }

    fn listener(&self) -> Option<Box<dyn Listener>> {
        Some(Box::new(overhear::RequestParser::default()))
    }

    async fn connect(&self, node: &Node) -> Result<Box<dyn Client>, Failure> {
        let mut connector =
            zookeeper_client::Client::connector().with_session_timeout(Duration::from_secs(6));
        if let Some((name, password)) = &node.access.user {
            connector = connector.with_auth("digest", format!("{name}:{password}").as_bytes());
        }
        let client = connector.with_fail_eagerly().connect(&node.address()).await.map_err(refused)?;
        Ok(Box::new(Connection {
            client,
            address: node.address(),
            node: node.id,
            root: format!("/{}", node.space),
            settings: node.settings.clone(),
        }))
    }
}

struct Connection {
    client: zookeeper_client::Client,
    address: String,
    node: ReplicaId,
    /// The znode that contains all of the run's data.
    root: String,
    settings: Settings,
}

fn refused(error: impl std::fmt::Display) -> Failure {
    Failure::Refused(error.to_string())
}

fn classify_error(error: Error) -> Failure {
    match error {
        Error::Throttled | Error::NotReadOnly | Error::NoHosts | Error::SessionExpired => refused(error),
        _ => Failure::Unknown(error.to_string()),
    }
}

/// Adds the likely cause to the failure of an oversized request. The server just closes the connection in that case.
fn explain_if_too_large(failure: Failure, bytes: usize) -> Failure {
    if bytes <= MAX_REQUEST_BYTES - REQUEST_OVERHEAD_BYTES {
        return failure;
    }
    let why = failure.why();
    Failure::Unknown(format!(
        "{why}: {bytes} bytes are too large for a server with the default request limit of {MAX_REQUEST_BYTES} \
         (`jute.maxbuffer`)"
    ))
}

fn public_create_options() -> CreateOptions<'static> {
    CreateMode::Persistent.with_acls(Acls::anyone_all())
}

impl Connection {
    fn register_path(&self, key: u64) -> String {
        format!("{}/r{key}", self.root)
    }

    /// Creates a parent znode, unless it exists.
    async fn ensure_znode(&self, path: &str) -> Result<(), Failure> {
        match self.client.create(path, &[], &public_create_options()).await {
            Ok(_) | Err(Error::NodeExists) => Ok(()),
            Err(error) => Err(refused(error)),
        }
    }

    /// Deletes a znode and its children, if it exists.
    async fn remove(&self, path: &str) -> Result<(), Failure> {
        let names = match self.client.list_children(path).await {
            Err(Error::NoNode) => return Ok(()),
            names => names.map_err(refused)?,
        };
        for some in names.chunks(MAX_CONCURRENT_DELETES) {
            let mut removals = JoinSet::new();
            for name in some {
                let client = self.client.clone();
                let path = format!("{path}/{name}");
                removals.spawn(async move { client.delete(&path, None).await });
            }
            removals.join_all().await.into_iter().collect::<Result<(), _>>().map_err(refused)?;
        }
        self.client.delete(path, None).await.map_err(refused)
    }

    async fn execute(&self, operation: Operation, command: Entry) -> Result<u64, Failure> {
        match operation {
            Operation::Append => {
                let path = format!("{}/{}", self.root, command.id().0);
                let manner = Manner::of(command.id(), &self.settings);
                self.create(manner, &path, command.encoded()).await.map(|()| 0)
            }
            Operation::Write { key } => self
                .write(&self.register_path(key), command.encoded())
                .await
                .map(|()| 0)
                .map_err(classify_error),
            Operation::Read { key } => {
                let path = self.register_path(key);
                // A plain read may be stale, because the connected node answers it locally. Even a read after `sync`
                // may be stale, because the node only contacts the node that it believes to be the leader. Only a write
                // reaches a majority, and a later read in the same session sees all earlier writes.
                self.client.set_data(&self.root, &[], None).await.map_err(classify_error)?;
                match self.client.get_data(&path).await {
                    Ok((value, _)) => Ok(Entry::from_encoded(value.into()).map_or(0, |seen| seen.id().0 + 1)),
                    Err(Error::NoNode) => Ok(0),
                    Err(error) => Err(classify_error(error)),
                }
            }
        }
    }

    /// Writes a register, which the first write creates.
    async fn write(&self, path: &str, value: &[u8]) -> Result<(), Error> {
        match self.client.set_data(path, value, None).await {
            Err(Error::NoNode) => {}
            written => return written.map(drop),
        }
        match self.client.create(path, value, &public_create_options()).await {
            Err(Error::NodeExists) => self.client.set_data(path, value, None).await.map(drop),
            created => created.map(drop),
        }
    }
}

#[async_trait]
impl Client for Connection {
    fn is_open(&self) -> bool {
        !self.client.state().is_terminated()
    }

    async fn prepare(&self) -> Result<(), Failure> {
        self.ensure_znode(&self.root).await?;
        if Manner::any(&self.settings) { self.ensure_znode(&self.clients_path()).await } else { Ok(()) }
    }

    async fn call(&self, operation: Operation, command: Entry) -> Result<u64, Failure> {
        let bytes = command.encoded().len();
        self.execute(operation, command).await.map_err(|failure| explain_if_too_large(failure, bytes))
    }

    async fn clean_up(&self) -> Result<(), Failure> {
        self.remove(&self.clients_path()).await?;
        self.remove(&self.root).await
    }

    async fn status(&self) -> Result<Status, Failure> {
        let mut stream = TcpStream::connect(&self.address).await.map_err(refused)?;
        stream.write_all(b"srvr").await.map_err(refused)?;
        let mut text = String::new();
        stream.read_to_string(&mut text).await.map_err(refused)?;
        let value = |name: &str| text.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
        let mode = value("Mode:").ok_or_else(|| refused(text.trim()))?;
        let last = value("Zxid:")
            .and_then(|zxid| u64::from_str_radix(zxid.strip_prefix("0x")?, 16).ok())
            .unwrap_or(0);
        let nodes: u64 = value("Node count:").and_then(|count| count.parse().ok()).unwrap_or(0);
        // The upper half of a zxid is the epoch of the leader that proposed the transaction.
        Ok(Status {
            leader: (mode == "leader").then_some(self.node),
            term: last >> 32,
            held: nodes.saturating_sub(BASE_ZNODE_COUNT),
        })
    }

    async fn read_back(&self, take: &mut (dyn FnMut(Slot, Entry) + Send)) -> Result<(), Failure> {
        let names = self.client.list_children(&self.root).await.map_err(refused)?;
        let ids = names.iter().filter(|name| *name != CLIENTS_ZNODE).map(|name| name.parse());
        let ids: Result<Vec<u64>, _> = ids.collect();
        let mut ids = ids.map_err(refused)?;
        ids.sort_unstable();
        // Use only the names, because fetching the data would take one request per znode.
        ids.into_iter().for_each(|id| take(Slot(id + 1), Entry::new(CommandId(id), &[])));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_large_values_explain_a_lost_connection() {
        let lost = || Failure::Unknown("connection loss".into());
        assert_eq!(explain_if_too_large(lost(), 1_000), lost());
        assert!(
            explain_if_too_large(lost(), 2_000_000)
                .why()
                .contains("connection loss: 2000000 bytes are too large")
        );
    }

    #[test]
    fn bundled_jars_precede_system_jars_on_the_class_path() {
        let command = java_command(Path::new("/opt/zk/lib/zookeeper-3.9.jar"), Path::new("/data"));
        let classes = command.get_args().nth(1).unwrap().to_string_lossy().into_owned();
        let place = |part: &str| classes.split(':').position(|one| one == part).unwrap();
        assert!(
            place("/data") < place("/opt/zk/lib/*") && place("/opt/zk/lib/*") < place("/usr/share/java/*")
        );
        assert!(place("/opt/zk/lib/zookeeper-jute.jar") < place("/opt/zk/lib/zookeeper-3.9.jar"));
        let command = java_command(Path::new("/usr/share/java/zookeeper.jar"), Path::new("/data"));
        let classes = command.get_args().nth(1).unwrap().to_string_lossy().into_owned();
        assert!(
            classes.find("slf4j-simple") < classes.find("zookeeper.jar"),
            "the jar names a library that says nothing"
        );
    }
}
