//! The adapter for RabbitMQ. Every command is a message in one quorum queue.

mod erlang;
mod ports;
mod tunables;

use std::io::{self, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use async_trait::async_trait;
use futures::StreamExt;
use lapin::options::{BasicConsumeOptions, BasicPublishOptions, ConfirmSelectOptions, QueueDeclareOptions};
use lapin::types::{AMQPValue, FieldTable};
use lapin::{BasicProperties, Channel, Confirmation, ConnectionProperties};
use protocol_core::{Command as Entry, Family, Operation, Order, ReplicaId, Slot, Timing, patient};
use protocol_live::{
    Client, DiskStall, Failure, Kept, Node, Product, Service, Status, Wiring, Worth, is_from, majorities,
    version,
};
use tokio::runtime::Handle;

const QUEUE: &str = "bench";
/// The shared secret of the Erlang nodes.
const COOKIE: &str = "bench";
/// The delivery mode of messages that survive a restart of the server.
const PERSISTENT: u8 = 2;
/// The maximum number of unacknowledged messages that a quorum queue delivers to one consumer.
const MAX_UNACKNOWLEDGED: u64 = 2_000;
/// The maximum size of a message (`max_message_size`), from version 4 on and in earlier versions.
const MAX_MESSAGE_BYTES: usize = 16 << 20;
const MAX_MESSAGE_BYTES_BEFORE_4: usize = 128 << 20;
/// The free disk space that each node needs. By default a node rejects messages when less than 50 MB is free, and the
/// nodes of a machine share that space.
const MIN_FREE_BYTES: u64 = 20_000_000;
/// The time after which `erl_call` gives up, for example because the node is paused.
const QUERY_TIMEOUT: Duration = Duration::from_secs(20);
const REGISTER_RETRY_DELAY: Duration = Duration::from_millis(100);
/// The seconds by which all nodes but the first delay their start. All nodes of a new cluster compete for one lock and
/// back off further after each failure, so the others wait until the first has released it.
const JOIN_DELAY_S: u64 = 4;
/// The configuration that shortens the delay of up to a minute before versions older than 4 form a cluster. Later
/// versions have no such delay. They reject the setting in `rabbitmq.conf`, but accept it in `advanced.config`.
const FAST_FORMATION_CONFIG: &str = "[{rabbit, [{cluster_formation, [\
                        {peer_discovery_backend, rabbit_peer_discovery_classic_config}, \
                        {randomized_startup_delay_range, {0, 1}}]}]}].\n";

/// The message broker RabbitMQ, version 3.10 or later.
pub struct RabbitMq;

#[async_trait]
impl Service for RabbitMq {
    fn product(&self) -> Product {
        Product {
            name: "rabbitmq",
            program: "rabbitmq-server",
            // Avoid the script of the same name on `PATH`, which tries to switch to another user.
            folders: &["/usr/lib/rabbitmq/bin"],
            package: "rabbitmq-server erlang-dev",
            look_every: Duration::from_millis(500),
            family: Family::Raft,
            order: Order::Total,
            largest_payload_bytes: Some(MAX_MESSAGE_BYTES - Entry::HEADER_BYTES),
            commit_means: "a majority has flushed it to disk",
            worth: Worth::DisksOfMajority,
            quorums: majorities,
            tunables: &tunables::ALL,
            manners: false,
            constraints: &[],
            timing: |_| Timing {
                heartbeat: Duration::from_millis(100),
                election_min: Duration::from_millis(7_000),
                election_max: Duration::from_millis(10_000),
            },
            slowest_start: Duration::from_secs(90),
            wiring: Wiring::OwnAddresses,
            peer_ports: 1,
            peers_come_as_clients: false,
            other_ports: 1,
            kept: Kept::ByAll,
        }
    }

    fn product_of(&self, version: &str) -> Product {
        let largest = if is_from(version, (4, 0)) { MAX_MESSAGE_BYTES } else { MAX_MESSAGE_BYTES_BEFORE_4 };
        let tunables = tunables::for_version(version);
        let largest = Some(largest - Entry::HEADER_BYTES);
        Product { tunables, largest_payload_bytes: largest, ..self.product() }
    }

    fn first_bytes(&self) -> u64 {
        MIN_FREE_BYTES
    }

    fn version(&self, program: &Path) -> Command {
        // Starting the server only for its version would take seconds.
        let mut command = Command::new("sh");
        let script = "ls \"$(dirname \"$(readlink -f \"$0\")\")/../plugins\" | sed -n 's/^rabbit-//p'";
        command.args(["-c", script]).arg(program);
        command
    }

    fn companions(&self, nodes: &[Node], runtime: &Handle) -> io::Result<()> {
        let known = |node: &Node| node.peers.iter().map(|peer| (node_name(peer.id), peer.ports[0])).collect();
        nodes.iter().try_for_each(|node| ports::serve(node.other[0], known(node), runtime))
    }

    fn on_disk_stall(&self) -> Option<DiskStall> {
        Some(DiskStall::OthersServe)
    }

    fn processes(&self, node: &Node) -> io::Result<Vec<Command>> {
        let version = version(self.version(&node.program)).unwrap_or_default();
        let path = erlang::path(&node.program);
        if node.id == ReplicaId(0) {
            erlang::check(&version, &path)?;
        }
        let at = |name: &str| node.folder.join(name);
        let peers = node.peers.iter().enumerate();
        let peers: String = peers
            .map(|(index, peer)| {
                format!(
                    "cluster_formation.classic_config.nodes.{} = {}@localhost\n",
                    index + 1,
                    node_name(peer.id)
                )
            })
            .collect();
        let settings = format!(
            "listeners.tcp.1 = {}\ncluster_formation.peer_discovery_backend = classic_config\n{peers}\
             {}{}",
            node.address(),
            // The default user may otherwise connect only from the node's own machine.
            if node.is_on_network() { "loopback_users = none\n" } else { "" },
            tunables::config_lines(&node.settings, &version)
        );
        std::fs::write(at("rabbitmq.conf"), settings)?;
        std::fs::write(at("advanced.config"), FAST_FORMATION_CONFIG)?;
        std::fs::write(at("plugins"), "[].\n")?;
        let interface = node.host.replace('.', ",");
        let erlang =
            format!("-setcookie {COOKIE} -start_epmd false -kernel inet_dist_use_interface {{{interface}}}");
        let begins_cluster = node.id == ReplicaId(0) || at("data").exists();
        let mut command = Command::new(if begins_cluster { node.program.as_os_str() } else { "sh".as_ref() });
        if !begins_cluster {
            command.args(["-c", &format!("sleep {JOIN_DELAY_S}; exec \"$0\"")]).arg(&node.program);
        }
        command
            .env("PATH", &path)
            .env("HOME", &node.folder)
            .env("RABBITMQ_NODENAME", format!("{}@localhost", node_name(node.id)))
            .env("RABBITMQ_CONFIG_FILE", at("rabbitmq.conf"))
            .env("RABBITMQ_ADVANCED_CONFIG_FILE", at("advanced.config"))
            .env("RABBITMQ_MNESIA_BASE", at("data"))
            .env("RABBITMQ_LOG_BASE", &node.folder)
            .env("RABBITMQ_LOGS", "-")
            .env("RABBITMQ_ENABLED_PLUGINS_FILE", at("plugins"))
            .env("RABBITMQ_PID_FILE", at("pid"))
            .env("RABBITMQ_GENERATED_CONFIG_DIR", at("generated"))
            .env("RABBITMQ_DIST_PORT", node.own[0].to_string())
            .env("RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS", erlang)
            .env("ERL_CRASH_DUMP", at("crash"))
            .env("ERL_EPMD_PORT", node.other[0].to_string())
            .env("ERL_EPMD_ADDRESS", "127.0.0.1")
            // Without this, the start script remains as a shell process above the server.
            .env("RUNNING_UNDER_SYSTEMD", "true");
        Ok(vec![command])
    }

    async fn connect(&self, node: &Node) -> Result<Box<dyn Client>, Failure> {
        let address = format!("amqp://{}/%2f", node.address());
        let connection =
            lapin::Connection::connect(&address, ConnectionProperties::default()).await.map_err(refused)?;
        let channel = connection.create_channel().await.map_err(refused)?;
        channel.confirm_select(ConfirmSelectOptions::default()).await.map_err(refused)?;
        tokio::spawn(register_publisher(channel.clone()));
        Ok(Box::new(Connection { connection, channel, node: node.clone() }))
    }
}

/// Publishes an empty message as soon as the queue exists. A queue notifies only earlier publishers of a new leader.
/// Other clients may contact the old leader and get no response for ten seconds.
async fn register_publisher(channel: Channel) {
    while channel.status().connected() {
        let sent = publish(&channel, &[]).await;
        if matches!(sent, Ok(Confirmation::Ack(None))) {
            return;
        }
        tokio::time::sleep(REGISTER_RETRY_DELAY).await;
    }
}

async fn publish(channel: &Channel, message: &[u8]) -> lapin::Result<Confirmation> {
    // Without `mandatory`, a message that reaches no queue is confirmed too.
    let options = BasicPublishOptions { mandatory: true, ..BasicPublishOptions::default() };
    let properties = BasicProperties::default().with_delivery_mode(PERSISTENT);
    channel.basic_publish("".into(), QUEUE.into(), options, message, properties).await?.await
}

/// Returns the Erlang name of a node.
fn node_name(id: ReplicaId) -> String {
    format!("r{id}")
}

struct Connection {
    connection: lapin::Connection,
    channel: Channel,
    node: Node,
}

fn refused(error: impl std::fmt::Display) -> Failure {
    Failure::Refused(error.to_string())
}

#[async_trait]
impl Client for Connection {
    fn is_open(&self) -> bool {
        self.connection.status().connected() && self.channel.status().connected()
    }

    async fn prepare(&self) -> Result<(), Failure> {
        let mut arguments = FieldTable::default();
        arguments.insert("x-queue-type".into(), AMQPValue::LongString("quorum".into()));
        arguments
            .insert("x-quorum-initial-group-size".into(), AMQPValue::LongInt(self.node.peers.len() as i32));
        let options = QueueDeclareOptions { durable: true, ..QueueDeclareOptions::default() };
        self.channel.queue_declare(QUEUE.into(), options, arguments).await.map(drop).map_err(refused)
    }

    async fn call(&self, operation: Operation, command: Entry) -> Result<u64, Failure> {
        if operation != Operation::Append {
            return Err(refused("a queue does not support register reads or writes"));
        }
        let sent = publish(&self.channel, command.encoded()).await;
        match sent.map_err(|error| Failure::Unknown(error.to_string()))? {
            Confirmation::Ack(None) => Ok(0),
            Confirmation::Ack(Some(_)) => Err(refused("no queue took the message")),
            _ => Err(Failure::Unknown("the server did not confirm the message".into())),
        }
    }

    async fn status(&self) -> Result<Status, Failure> {
        self.query_status(LOCAL_COUNT_QUERY).await
    }

    async fn read_back(&self, take: &mut (dyn FnMut(Slot, Entry) + Send)) -> Result<(), Failure> {
        // The queue length that a declaration reports may be five seconds old, and a node's own copy may lag behind.
        let mut count = self.query_status(CONSISTENT_COUNT_QUERY).await?.held;
        // No message is acknowledged, so the queue keeps them all and can be read again. Each consumer then receives
        // only `MAX_UNACKNOWLEDGED` messages, so several are needed.
        let mut channels = Vec::new();
        let mut consumers = Vec::new();
        // One extra consumer covers the empty messages that `register_publisher` publishes meanwhile.
        for _ in 0..=count.div_ceil(MAX_UNACKNOWLEDGED) {
            let channel = self.connection.create_channel().await.map_err(refused)?;
            let options = BasicConsumeOptions::default();
            let consumer = channel.basic_consume(QUEUE.into(), "".into(), options, FieldTable::default());
            consumers.push(consumer.await.map_err(refused)?);
            channels.push(channel);
        }
        let mut messages = futures::stream::select_all(consumers);
        let mut slot = 0;
        while slot < count {
            let message =
                messages.next().await.ok_or_else(|| refused("the queue's stream of messages ended early"))?;
            slot += 1;
            let data = message.map_err(refused)?.data;
            // An empty message from `register_publisher` is not a command, but may precede the last command.
            if !data.is_empty() {
                take(Slot(slot), Entry::from_encoded(data.into()).map_err(refused)?);
            }
            if slot == count {
                count = self.query_status(CONSISTENT_COUNT_QUERY).await?.held;
            }
        }
        Ok(())
    }
}

/// An Erlang expression for the number of messages in a node's own copy, which is 0 before the queue exists.
const LOCAL_COUNT_QUERY: &str = "case catch ra:local_query({Q, node()}, fun rabbit_fifo:query_messages_total/1) of \
                        {ok, {_, M}, _} -> M; _ -> 0 end";
/// An Erlang expression for the number of messages that a majority agrees on. From version 4.3 on, the query must name
/// its function instead of passing it.
const CONSISTENT_COUNT_QUERY: &str = "begin {ok, M, _} = \
    try ra:consistent_query({Q, node()}, fun rabbit_fifo:query_messages_total/1) catch error:function_clause -> \
    ra:consistent_query({Q, node()}, {rabbit_fifo, query_messages_total, []}) end, M end";

impl Connection {
    async fn query_status(&self, count: &'static str) -> Result<Status, Failure> {
        let address = format!("{}:{}", self.node.host, self.node.own[0]);
        let answer = tokio::task::spawn_blocking(move || eval_status_query(&address, count)).await;
        let answer = answer.map_err(refused)?.map_err(refused)?;
        // A query occasionally fails to get through, which must not be mistaken for an empty queue.
        if answer.starts_with("{ok") {
            Ok(parse_status(&answer))
        } else {
            Err(refused("the node did not answer"))
        }
    }
}

/// Evaluates Erlang on a node to get the queue's leader and its number of messages. There is no other way to see one
/// replica's state.
fn eval_status_query(address: &str, count: &str) -> io::Result<String> {
    let question = format!("Q = '%2F_{QUEUE}', N = {count}, {{ra_leaderboard:lookup_leader(Q), N}}.\n");
    let mut asking = Command::new("erl_call")
        .args(["-c", COOKIE, "-address", address, "-e"])
        .args(["-timeout", &patient(QUERY_TIMEOUT).as_secs().to_string()])
        // `erl_call` looks for a cookie file in the home folder.
        .env("HOME", "/nonexistent")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .map_err(|error| io::Error::new(error.kind(), format!("erl_call (package erlang-dev): {error}")))?;
    if let Some(mut input) = asking.stdin.take() {
        input.write_all(question.as_bytes())?;
    }
    Ok(String::from_utf8_lossy(&asking.wait_with_output()?.stdout).into_owned())
}

/// Parses an answer such as `{ok, {{'%2F_bench',r1@localhost}, 123}}`.
fn parse_status(answer: &str) -> Status {
    let leader =
        answer.split_once("@localhost").and_then(|(before, _)| before.rsplit_once('r')?.1.parse().ok());
    let held = answer
        .trim_end()
        .trim_end_matches('}')
        .rsplit_once(',')
        .and_then(|(_, count)| count.trim().parse().ok());
    Status { leader: leader.map(ReplicaId), term: 0, held: held.unwrap_or(0) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn erlang_answers_are_parsed() {
        let status = parse_status("{ok, {{'%2F_bench',r1@localhost}, 123}}\n");
        assert_eq!((status.leader, status.held), (Some(ReplicaId(1)), 123));
        assert_eq!(parse_status("{ok, {undefined, 0}}"), Status::default());
        assert_eq!(parse_status(""), Status::default());
    }
}
