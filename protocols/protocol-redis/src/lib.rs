//! The adapter for Redis with replicas, and with sentinels that replace a failed master.

mod overhear;
mod tunables;

use std::collections::BTreeMap;
use std::io;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use async_trait::async_trait;
use protocol_core::{
    Command as Entry, Family, LaunchError, Operation, Order, Quorums, ReplicaId, Settings, Slot,
};
use protocol_live::{
    Access, Client, DiskStall, Failure, Kept, Listener, Node, Peer, Product, Room, Service, Status, Wiring,
    Worth,
};
use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, FromRedisValue, RedisError};

/// The number of keys that one `SCAN` asks for.
const KEYS_PER_SCAN: usize = 10_000;
/// The maximum size of a value (`proto-max-bulk-len`).
const MAX_VALUE_BYTES: usize = 512 << 20;
/// The name under which the sentinels monitor the master.
const MASTER_NAME: &str = "bench";
/// The indices of a node's peer ports: replicas connect to the first, and sentinels to the second.
const SERVER_PORT_INDEX: usize = 0;
const SENTINEL_PORT_INDEX: usize = 1;

/// The store Redis, version 6 or later.
pub struct Redis;

/// Returns the quorums: one node commits a write, and a majority of sentinels elects the next master.
fn quorums(replicas: usize, _: &Settings) -> Result<Quorums, LaunchError> {
    Ok(Quorums::from([("commit", 1), ("election", replicas / 2 + 1)]))
}

#[async_trait]
impl Service for Redis {
    fn product(&self) -> Product {
        Product {
            name: "redis",
            program: "redis-server",
            folders: &[],
            package: "redis-server",
            look_every: Duration::from_millis(50),
            family: Family::Quorum,
            order: Order::Total,
            largest_payload_bytes: Some(MAX_VALUE_BYTES - Entry::HEADER_BYTES),
            commit_means: "the master has it in memory; it flushes once a second, and replicas follow later",
            worth: Worth::OneNode,
            quorums,
            tunables: &tunables::ALL,
            manners: false,
            constraints: &[tunables::ENOUGH_REPLICAS],
            timing: tunables::timing,
            slowest_start: Duration::from_secs(30),
            wiring: Wiring::OneAddress,
            peer_ports: 2,
            peers_come_as_clients: true,
            other_ports: 0,
            kept: Kept::ByEachNode,
        }
    }

    fn on_disk_stall(&self) -> Option<DiskStall> {
        // The server acknowledges a write before it flushes.
        Some(DiskStall::OthersServe)
    }

    fn flushes_by(&self) -> Option<(&'static str, f64)> {
        Some((tunables::ALWAYS_FLUSHED.name, 1.0))
    }

    fn processes(&self, node: &Node) -> io::Result<Vec<Command>> {
        let first = &node.peers[0];
        let itself = node.itself();
        let folder = node.folder.display();
        // In protected mode, a server without a password refuses connections from other machines.
        let listens = format!(
            "bind {}\nprotected-mode {}\ndir \"{folder}\"\n",
            node.host,
            if node.is_on_network() { "no" } else { "yes" }
        );
        let mut server = format!(
            "port {}\n{listens}appendonly yes\nsave \"\"\nrepl-diskless-sync-delay 0\n\
             replica-announce-ip {}\nreplica-announce-port {}\n{}",
            node.client,
            itself.host,
            itself.ports[SERVER_PORT_INDEX],
            tunables::config_lines(&node.settings)
        );
        if node.id != first.id {
            server += &format!("replicaof {} {}\n", first.host, first.ports[SERVER_PORT_INDEX]);
        }
        let sentinel = format!(
            "port {}\n{listens}sentinel announce-ip {}\nsentinel announce-port {}\n",
            node.own[SENTINEL_PORT_INDEX], itself.host, itself.ports[SENTINEL_PORT_INDEX]
        );
        let command = |name: &str, text: &str, arguments: &[&str]| -> io::Result<Command> {
            let file = node.folder.join(name);
            // Keep existing files, because sentinels record the current master in both.
            if !file.exists() {
                std::fs::write(&file, text)?;
            }
            let mut command = Command::new(&node.program);
            command.arg(file).args(arguments);
            Ok(command)
        };
        Ok(vec![command("redis.conf", &server, &[])?, command("sentinel.conf", &sentinel, &["--sentinel"])?])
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
        let sentinel = match node.own.get(SENTINEL_PORT_INDEX) {
            Some(port) => Some(open(&format!("{}:{port}", node.host)).await?),
            None => None,
        };
        let mut server = open(&node.address()).await?;
        if let Some((name, password)) = &node.access.user {
            let known: Result<(), RedisError> =
                redis::cmd("AUTH").arg(name).arg(password).query_async(&mut server).await;
            known.map_err(|error| Failure::Refused(error.to_string()))?;
        }
        Ok(Box::new(Connection {
            server,
            sentinel,
            node: node.id,
            space: node.space.clone(),
            server_ports: node.peers.iter().map(|peer| (peer.ports[SERVER_PORT_INDEX], peer.id)).collect(),
            initial_master: node.peers[0].clone(),
            down_after_ms: tunables::down_after_ms(&node.settings),
            is_open: AtomicBool::new(true),
        }))
    }
}

async fn open(address: &str) -> Result<MultiplexedConnection, Failure> {
    let refused = |error: RedisError| Failure::Refused(error.to_string());
    let client = redis::Client::open(format!("redis://{address}/")).map_err(refused)?;
    // The load generator sets the timeout of requests.
    let config = AsyncConnectionConfig::new().set_response_timeout(None);
    client.get_multiplexed_async_connection_with_config(&config).await.map_err(refused)
}

struct Connection {
    server: MultiplexedConnection,
    /// The connection to the node's sentinel, or `None` in an externally managed cluster.
    sentinel: Option<MultiplexedConnection>,
    node: ReplicaId,
    /// The prefix of all keys.
    space: String,
    /// Each node with the port by which the sentinels know it.
    server_ports: Vec<(u16, ReplicaId)>,
    /// The initial master, at the address by which the sentinels know it.
    initial_master: Peer,
    down_after_ms: u64,
    is_open: AtomicBool,
}

impl Connection {
    async fn query<T: FromRedisValue>(&self, question: &redis::Cmd) -> Result<T, Failure> {
        question.query_async(&mut self.server.clone()).await.map_err(|error| self.classify_error(&error))
    }

    async fn query_sentinel<T: FromRedisValue>(&self, question: &[&str]) -> Result<T, Failure> {
        let mut command = redis::cmd("SENTINEL");
        let missing = || Failure::Refused("there is no sentinel".into());
        let mut sentinel = self.sentinel.clone().ok_or_else(missing)?;
        let asked = command.arg(question).query_async(&mut sentinel).await;
        asked.map_err(|error| self.classify_error(&error))
    }

    /// Returns the sentinel's information about the master. It is empty until the sentinel has been told to monitor
    /// one.
    async fn master_info(&self) -> Result<BTreeMap<String, String>, Failure> {
        match self.query_sentinel::<Vec<String>>(&["MASTER", MASTER_NAME]).await {
            Ok(known) => Ok(known.chunks_exact(2).map(|pair| (pair[0].clone(), pair[1].clone())).collect()),
            Err(Failure::Refused(why)) if why.contains("No such master") => Ok(BTreeMap::new()),
            Err(failure) => Err(failure),
        }
    }

    fn register_key(&self, key: u64) -> String {
        format!("{}r{key}", self.space)
    }

    /// Returns the next page of this run's keys, and advances the cursor.
    async fn scan_keys(&self, kind: &str, cursor: &mut u64) -> Result<Vec<String>, Failure> {
        let pattern = format!("{}{kind}*", self.space);
        let scan = redis::cmd("SCAN")
            .arg(*cursor)
            .arg("MATCH")
            .arg(pattern)
            .arg("COUNT")
            .arg(KEYS_PER_SCAN)
            .to_owned();
        let (next, keys) = self.query(&scan).await?;
        *cursor = next;
        Ok(keys)
    }

    /// Classifies an error. A command that the server answered with an error had no effect.
    fn classify_error(&self, error: &RedisError) -> Failure {
        if error.code() == Some("NOAUTH") {
            return Failure::Refused(format!(
                "{error} Set the credentials with CONSENSUS_BENCH_USER and CONSENSUS_BENCH_PASSWORD_FILE; where only \
                 a password is set, the user is `default`"
            ));
        }
        if error.code().is_some() {
            return Failure::Refused(error.to_string());
        }
        self.is_open.store(false, Relaxed);
        Failure::Unknown(error.to_string())
    }
}

/// Parses the memory usage from `INFO memory`. Beyond `maxmemory` a server rejects writes or evicts other users' keys.
fn parse_memory_usage(state: &str) -> Option<Room> {
    let number = |name: &str| {
        let value = |line: &str| line.strip_prefix(name)?.strip_prefix(':')?.trim().parse::<u64>().ok();
        state.lines().find_map(value)
    };
    let most = ["maxmemory", "total_system_memory"].into_iter().filter_map(number).find(|&most| most > 0);
    Some(Room { used: number("used_memory")?, most, closed: None })
}

#[async_trait]
impl Client for Connection {
    /// Tells the sentinel to monitor the master, once all replicas are connected. A sentinel asks the master for its
    /// replicas at that moment and then only every ten seconds, and cannot fail over without knowing them.
    async fn prepare(&self) -> Result<(), Failure> {
        if self.sentinel.is_none() {
            return Ok(());
        }
        let others = self.server_ports.len() - 1;
        let state: String = self.query(redis::cmd("INFO").arg("replication")).await?;
        let says = |line: String| state.lines().any(|said| said == line);
        if !says("master_link_status:up".into()) && !says(format!("connected_slaves:{others}")) {
            return Err(Failure::Refused("its replicas are not replicating yet".into()));
        }
        let known = self.master_info().await?;
        if known.is_empty() {
            let port = self.initial_master.ports[SERVER_PORT_INDEX].to_string();
            let quorum = (self.server_ports.len() / 2 + 1).to_string();
            self.query_sentinel::<()>(&["MONITOR", MASTER_NAME, &self.initial_master.host, &port, &quorum])
                .await?;
            let down_after = self.down_after_ms.to_string();
            self.query_sentinel::<()>(&["SET", MASTER_NAME, "down-after-milliseconds", &down_after]).await?;
            self.query_sentinel::<()>(&["SET", MASTER_NAME, "failover-timeout", "5000"]).await?;
        }
        let knows = |name: &str| known.get(name).and_then(|count| count.parse().ok()) == Some(others);
        if knows("num-slaves") && knows("num-other-sentinels") {
            return Ok(());
        }
        Err(Failure::Unknown("the sentinels have not discovered each other yet".into()))
    }

    fn is_open(&self) -> bool {
        self.is_open.load(Relaxed)
    }

    async fn call(&self, operation: Operation, command: Entry) -> Result<u64, Failure> {
        let key = match operation {
            Operation::Append => format!("{}c{}", self.space, command.id().0),
            Operation::Write { key } => self.register_key(key),
            Operation::Read { key } => {
                let found: Option<Vec<u8>> =
                    self.query(redis::cmd("GET").arg(self.register_key(key))).await?;
                let seen = found.and_then(|value| Entry::from_encoded(value.into()).ok());
                return Ok(seen.map_or(0, |seen| seen.id().0 + 1));
            }
        };
        let value: &[u8] = command.encoded();
        self.query::<()>(redis::cmd("SET").arg(key).arg(value)).await.map(|()| 0)
    }

    async fn clean_up(&self) -> Result<(), Failure> {
        let mut cursor = 0;
        loop {
            let keys = self.scan_keys("", &mut cursor).await?;
            if !keys.is_empty() {
                self.query::<()>(redis::cmd("UNLINK").arg(keys)).await?;
            }
            if cursor == 0 {
                return Ok(());
            }
        }
    }

    async fn status(&self) -> Result<Status, Failure> {
        let held = self.query(&redis::cmd("DBSIZE")).await?;
        if self.sentinel.is_none() {
            let state: String = self.query(redis::cmd("INFO").arg("replication")).await?;
            let leads = state.lines().any(|line| line == "role:master");
            return Ok(Status { leader: leads.then_some(self.node), term: 0, held });
        }
        // After a partition two nodes may claim to be the master, and only the sentinels know the current one.
        let known = self.master_info().await?;
        let value = |name: &str| known.get(name);
        let port = value("port").and_then(|port| port.parse::<u16>().ok());
        let leader = self.server_ports.iter().find(|(seen, _)| Some(*seen) == port).map(|&(_, id)| id);
        let term = value("config-epoch").and_then(|epoch| epoch.parse().ok()).unwrap_or(0);
        Ok(Status { leader, term, held })
    }

    async fn room(&self) -> Result<Option<Room>, Failure> {
        let state: String = self.query(redis::cmd("INFO").arg("memory")).await?;
        Ok(parse_memory_usage(&state))
    }

    async fn read_back(&self, take: &mut (dyn FnMut(Slot, Entry) + Send)) -> Result<(), Failure> {
        let mut cursor = 0;
        let mut found = Vec::new();
        loop {
            let keys = self.scan_keys("c", &mut cursor).await?;
            if !keys.is_empty() {
                let values: Vec<Option<Vec<u8>>> = self.query(redis::cmd("MGET").arg(keys)).await?;
                let entries = values.into_iter().flatten().map(|value| Entry::from_encoded(value.into()));
                found.extend(
                    entries
                        .collect::<Result<Vec<_>, _>>()
                        .map_err(|error| Failure::Refused(error.to_string()))?,
                );
            }
            if cursor == 0 {
                break;
            }
        }
        // Redis keys are unordered, and a scan may return a key twice.
        found.sort_unstable_by_key(Entry::id);
        found.dedup_by_key(|command| command.id());
        found.into_iter().for_each(|command| take(Slot(command.id().0 + 1), command));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn capacity_is_maxmemory_or_else_system_memory() {
        let state = |most: u64| {
            format!(
                "# Memory\r\nused_memory:1000\r\nused_memory_human:1K\r\ntotal_system_memory:9000\r\nmaxmemory:{most}\r\n"
            )
        };
        assert_eq!(
            parse_memory_usage(&state(5_000)),
            Some(Room { used: 1_000, most: Some(5_000), closed: None })
        );
        assert_eq!(parse_memory_usage(&state(0)).unwrap().most, Some(9_000));
        assert_eq!(parse_memory_usage("# Server\r\n"), None);
    }
}
