//! The adapter for NATS JetStream. Every command is a message in one stream, which is replicated to every node.

mod overhear;

use std::io;
use std::process::Command;
use std::time::Duration;

use async_nats::jetstream;
use async_nats::jetstream::consumer::{DeliverPolicy, pull};
use async_nats::jetstream::context::PublishErrorKind;
use async_nats::jetstream::stream::{Config, DiscardPolicy, StorageType};
use async_trait::async_trait;
use futures::StreamExt;
use protocol_core::{Command as Entry, Family, Operation, Order, ReplicaId, Settings, Slot, Timing, Tunable};
use protocol_live::{
    Access, Client, DiskStall, Failure, Kept, Listener, Node, Product, Room, Service, Status, Wiring, Worth,
    majorities, set_by_name,
};
use serde_json::Value;

/// The name prefix of the nodes that the benchmark starts. The node's number follows it.
const NODE_NAME_PREFIX: &str = "consensus-bench-node-";

/// The maximum size of a message (`max_payload`).
const MAX_MESSAGE_BYTES: usize = 1 << 20;
/// The maximum number of replicas of a stream.
const MAX_STREAM_REPLICAS: usize = 5;

const SYNC_INTERVAL: Tunable = Tunable::logarithmic("sync_interval_ms", (0.0, 3_600_000.0), 120_000.0)
    .about("time between two flushes to disk; 0: every message is flushed. From version 2.10 on")
    .trades("messages lost in a power failure");

/// Returns the `sync_interval` entry for the server's configuration file, or an empty string if it is not set.
fn sync_interval_entry(settings: &Settings) -> String {
    let mut set = set_by_name(settings, &[(SYNC_INTERVAL, "sync_interval")]);
    set.next().map_or_else(String::new, |(name, value)| match value {
        0.0 => format!(", {name}: always"),
        _ => format!(", {name}: \"{value}ms\""),
    })
}

/// The message system NATS with JetStream, version 2.9 or later.
pub struct Nats;

#[async_trait]
impl Service for Nats {
    fn product(&self) -> Product {
        Product {
            name: "nats",
            program: "nats-server",
            folders: &["/usr/sbin"],
            package: "nats-server",
            look_every: Duration::from_millis(100),
            family: Family::Raft,
            order: Order::Total,
            largest_payload_bytes: Some(MAX_MESSAGE_BYTES - Entry::HEADER_BYTES),
            commit_means: "a majority has written it to a file; it is flushed to disk later",
            worth: Worth::MemoryOfMajority,
            quorums: majorities,
            tunables: &[SYNC_INTERVAL],
            manners: false,
            constraints: &[],
            timing: |_| Timing {
                heartbeat: Duration::from_millis(1_000),
                election_min: Duration::from_millis(4_000),
                election_max: Duration::from_millis(9_000),
            },
            slowest_start: Duration::from_secs(30),
            wiring: Wiring::OneAddress,
            peer_ports: 1,
            peers_come_as_clients: false,
            other_ports: 0,
            kept: Kept::ByAll,
        }
    }

    fn most_nodes(&self) -> usize {
        MAX_STREAM_REPLICAS
    }

    fn on_disk_stall(&self) -> Option<DiskStall> {
        // The server acknowledges a message before it flushes.
        Some(DiskStall::OthersServe)
    }

    fn flushes_by(&self) -> Option<(&'static str, f64)> {
        Some((SYNC_INTERVAL.name, 0.0))
    }

    fn processes(&self, node: &Node) -> io::Result<Vec<Command>> {
        let routes: Vec<String> =
            node.others().map(|peer| format!("nats://{}:{}", peer.host, peer.ports[0])).collect();
        let file = node.folder.join("nats.conf");
        let text = format!(
            "server_name: {NODE_NAME_PREFIX}{}\nlisten: \"{}\"\njetstream {{ store_dir: \"{}\"{} }}\ncluster {{ name: bench, listen: \
             \"{}:{}\", advertise: \"{}:{}\", routes: [ {} ] }}\n",
            node.id,
            node.address(),
            node.folder.join("data").display(),
            sync_interval_entry(&node.settings),
            node.host,
            node.own[0],
            node.itself().host,
            node.itself().ports[0],
            routes.join(", ")
        );
        std::fs::write(&file, text)?;
        let mut command = Command::new(&node.program);
        command.arg("-c").arg(file);
        Ok(vec![command])
    }

    fn attach(&self, _: &Access) -> Result<(), String> {
        Ok(())
    }

    fn listener(&self) -> Option<Box<dyn Listener>> {
        Some(Box::new(overhear::RequestParser::default()))
    }

    async fn connect(&self, node: &Node) -> Result<Box<dyn Client>, Failure> {
        let mut options = async_nats::ConnectOptions::new().ignore_discovered_servers();
        if let Some((name, password)) = node.access.user.clone() {
            options = options.user_and_password(name, password);
        }
        if let Some(tls) = node.access.tls.clone() {
            options = options.require_tls(true).add_root_certificates(tls.authority);
            if let Some((certificate, key)) = tls.identity {
                options = options.add_client_certificate(certificate, key);
            }
        }
        let client = options.connect(node.address()).await.map_err(refused)?;
        let context = jetstream::new(client.clone());
        let copies = node.peers.len().min(MAX_STREAM_REPLICAS);
        let stream = node.space.clone();
        let max_bytes = node.most_bytes();
        Ok(Box::new(Connection { client, context, node: node.id, copies, max_bytes, stream }))
    }
}

struct Connection {
    client: async_nats::Client,
    context: jetstream::Context,
    node: ReplicaId,
    copies: usize,
    /// The size limit of the stream, if the cluster is shared with other users.
    max_bytes: Option<u64>,
    /// The name of the stream, which is also the subject of all its messages.
    stream: String,
}

fn refused(error: impl std::fmt::Display) -> Failure {
    Failure::Refused(error.to_string())
}

/// Returns an account's storage usage, if the account has a limit. Both usage and limit count every replica.
fn parse_storage_usage(account: &Value) -> Option<Room> {
    let most = account["limits"]["max_storage"].as_u64().filter(|&most| most > 0)?;
    Some(Room { used: account["storage"].as_u64()?, most: Some(most), closed: None })
}

#[async_trait]
impl Client for Connection {
    async fn prepare(&self) -> Result<(), Failure> {
        // If the account has its own limit, that limit applies instead.
        let is_limited = self.max_bytes.is_some() && self.room().await.is_ok_and(|room| room.is_some());
        let max_bytes = self.max_bytes.filter(|_| !is_limited);
        let config = Config {
            name: self.stream.clone(),
            subjects: vec![self.stream.clone()],
            num_replicas: self.copies,
            storage: StorageType::File,
            // The server reserves this much space, or refuses at once.
            max_bytes: max_bytes.map_or(-1, |most| i64::try_from(most).unwrap_or(i64::MAX)),
            discard: DiscardPolicy::New,
            ..Config::default()
        };
        let created = self.context.get_or_create_stream(config).await;
        created.map(drop).map_err(|error| match error.to_string() {
            why if max_bytes.is_some() && why.contains("insufficient") => {
                refused(format!("{why}: ask for less with --set limit_mb=N"))
            }
            why => refused(why),
        })
    }

    async fn call(&self, operation: Operation, command: Entry) -> Result<u64, Failure> {
        if operation != Operation::Append {
            return Err(Failure::Refused("a stream does not support register reads or writes".into()));
        }
        let sent =
            self.context.publish(self.stream.clone(), command.into_encoded()).await.map_err(refused)?;
        sent.await.map(|_| 0).map_err(|error| match error.kind() {
            // No stream received the message.
            PublishErrorKind::StreamNotFound => refused(error),
            _ => Failure::Unknown(error.to_string()),
        })
    }

    async fn clean_up(&self) -> Result<(), Failure> {
        self.context.delete_stream(&self.stream).await.map(drop).map_err(refused)
    }

    async fn status(&self) -> Result<Status, Failure> {
        // The leader answers, whichever node is asked.
        let question = format!("$JS.API.STREAM.INFO.{}", self.stream);
        let answer = self.client.request(question, "".into()).await.map_err(refused)?;
        let info: Value = serde_json::from_slice(&answer.payload).map_err(refused)?;
        if let Some(error) = info.get("error") {
            // Before the stream is created, any response shows that the node is up.
            let is_missing = error["code"] == 404;
            return if is_missing { Ok(Status::default()) } else { Err(refused(error)) };
        }
        let server = self.client.server_info().server_name;
        let is_own = |name: &Value| name.as_str() == Some(&server);
        // Only the names that the benchmark assigned identify a node. In other clusters each node can report only
        // whether it is the leader itself.
        let leader =
            info["cluster"]["leader"].as_str().and_then(|name| match name.strip_prefix(NODE_NAME_PREFIX) {
                Some(number) => number.parse().ok().map(ReplicaId),
                None => (name == server).then_some(self.node),
            });
        let messages = info["state"]["messages"].as_u64().unwrap_or(0);
        let own = info["cluster"]["replicas"].as_array().into_iter().flatten();
        let lag = own.filter(|replica| is_own(&replica["name"])).find_map(|replica| replica["lag"].as_u64());
        Ok(Status { leader, term: 0, held: messages.saturating_sub(lag.unwrap_or(0)) })
    }

    /// Returns the storage usage, which is known only for accounts with a limit.
    async fn room(&self) -> Result<Option<Room>, Failure> {
        // The client library's response type does not support versions before 2.10.
        let answer = self.client.request("$JS.API.INFO", "".into()).await.map_err(refused)?;
        Ok(parse_storage_usage(&serde_json::from_slice(&answer.payload).map_err(refused)?))
    }

    async fn read_back(&self, take: &mut (dyn FnMut(Slot, Entry) + Send)) -> Result<(), Failure> {
        let mut stream = self.context.get_stream(&self.stream).await.map_err(refused)?;
        if stream.info().await.map_err(refused)?.state.messages == 0 {
            return Ok(());
        }
        let all =
            pull::OrderedConfig { deliver_policy: DeliverPolicy::All, ..pull::OrderedConfig::default() };
        let mut messages =
            stream.create_consumer(all).await.map_err(refused)?.messages().await.map_err(refused)?;
        while let Some(message) = messages.next().await {
            let message = message.map_err(refused)?;
            let info = message.info().map_err(refused)?;
            let slot = Slot(info.stream_sequence);
            let left = info.pending;
            take(slot, Entry::from_encoded(message.payload.clone()).map_err(refused)?);
            if left == 0 {
                break;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_accounts_with_a_limit_report_storage_usage() {
        let account = |most: i64| serde_json::json!({ "storage": 7, "limits": { "max_storage": most } });
        assert_eq!(parse_storage_usage(&account(-1)), None);
        assert_eq!(parse_storage_usage(&account(9)), Some(Room { used: 7, most: Some(9), closed: None }));
    }

    #[test]
    fn sync_interval_is_written_only_when_set() {
        let set = |value| sync_interval_entry(&Settings::default().or(&SYNC_INTERVAL, value));
        assert_eq!(sync_interval_entry(&Settings::default()), "");
        assert_eq!(set(0.0), ", sync_interval: always");
        assert_eq!(set(500.0), ", sync_interval: \"500ms\"");
    }
}
