//! The adapter for Serf. Every command is a user event, which gossip spreads to all nodes.

mod agent;
mod announced;

use std::collections::BTreeMap;
use std::io;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use protocol_core::{Command as Entry, Family, Operation, Order, Slot, Timing, locked, no_quorums};
use protocol_live::{Client, Failure, Kept, Node, Product, Service, Status, Wiring, Worth};
use rmpv::Value;

use agent::Agent;
use announced::AnnouncedEvents;

/// The maximum size of an event as agents send it, and an event's overhead in addition to the command.
const MAX_EVENT_BYTES: usize = 512;
const EVENT_OVERHEAD_BYTES: usize = 40;

/// The membership and event service Serf.
#[derive(Default)]
pub struct Serf {
    /// The announced events of each cluster, by the cluster's number.
    clusters: Mutex<BTreeMap<u64, Arc<AnnouncedEvents>>>,
}

impl Serf {
    fn events_of_cluster(&self, node: &Node) -> Arc<AnnouncedEvents> {
        let mut clusters = locked(&self.clusters);
        clusters
            .entry(node.cluster)
            .or_insert_with(|| Arc::new(AnnouncedEvents::new(node.peers.len())))
            .clone()
    }
}

#[async_trait]
impl Service for Serf {
    fn product(&self) -> Product {
        Product {
            name: "serf",
            program: "serf",
            folders: &[],
            package: "serf",
            look_every: Duration::from_millis(200),
            family: Family::Gossip,
            order: Order::Set,
            largest_payload_bytes: Some(MAX_EVENT_BYTES - EVENT_OVERHEAD_BYTES - Entry::HEADER_BYTES),
            commit_means: "the agents of all live nodes have announced it",
            worth: Worth::MemoryOfMajority,
            quorums: no_quorums,
            tunables: &[],
            manners: false,
            constraints: &[],
            timing: |_| Timing {
                heartbeat: Duration::from_secs(1),
                election_min: Duration::ZERO,
                election_max: Duration::ZERO,
            },
            slowest_start: Duration::from_secs(30),
            wiring: Wiring::Direct,
            peer_ports: 1,
            peers_come_as_clients: false,
            other_ports: 0,
            kept: Kept::ByEachNode,
        }
    }

    fn version(&self, program: &std::path::Path) -> Command {
        let mut command = Command::new(program);
        command.arg("version");
        command
    }

    fn processes(&self, node: &Node) -> io::Result<Vec<Command>> {
        let mut command = Command::new(&node.program);
        // Without `-replay`, an agent misses the events in flight when it rejoins, as most agents do a second after
        // starting.
        command.args(["agent", "-profile=lan", "-log-level=warn", "-retry-interval=1s", "-replay"]);
        command.arg(format!("-node=node-{}", node.id));
        command.arg(format!("-bind={}:{}", node.host, node.own[0]));
        command.arg(format!("-rpc-addr={}", node.address()));
        command.args(node.others().map(|peer| format!("-retry-join={}:{}", peer.host, peer.ports[0])));
        Ok(vec![command])
    }

    async fn connect(&self, node: &Node) -> Result<Box<dyn Client>, Failure> {
        let announced = self.events_of_cluster(node);
        let agent = Agent::connect(&node.address()).await.map_err(refused)?;
        if announced.start_watching(node.id) {
            let announced = announced.clone();
            let node = node.clone();
            tokio::spawn(async move {
                // The watch ends when the agent exits. The next connection starts a new one.
                agent::watch(&node.address(), |entry| announced.add(node.id, entry)).await.ok();
                announced.stop_watching(node.id);
            });
        }
        Ok(Box::new(Connection { agent, announced, node: node.clone() }))
    }
}

struct Connection {
    agent: Agent,
    announced: Arc<AnnouncedEvents>,
    node: Node,
}

fn refused(error: io::Error) -> Failure {
    Failure::Refused(error.to_string())
}

#[async_trait]
impl Client for Connection {
    async fn prepare(&self) -> Result<(), Failure> {
        let answer = self.agent.request("members", None).await.map_err(refused)?;
        let members = agent::field(&answer, "Members").and_then(Value::as_array);
        let is_alive =
            |member: &&Value| agent::field(member, "Status").and_then(Value::as_str) == Some("alive");
        let alive = members.map_or(0, |members| members.iter().filter(is_alive).count());
        if alive == self.node.peers.len() && self.announced.is_watching_all() {
            return Ok(());
        }
        Err(Failure::Refused(format!("the cluster is still forming: {alive} nodes have joined")))
    }

    fn is_open(&self) -> bool {
        self.agent.is_open()
    }

    async fn call(&self, operation: Operation, command: Entry) -> Result<u64, Failure> {
        if operation != Operation::Append {
            return Err(Failure::Refused("events do not support register reads or writes".into()));
        }
        let everywhere = self.announced.wait_for(command.id());
        let event = Value::Map(vec![
            ("Name".into(), "c".into()),
            ("Payload".into(), Value::Binary(command.encoded().to_vec())),
            ("Coalesce".into(), false.into()),
        ]);
        let failed = |error: io::Error| match error.kind() {
            io::ErrorKind::NotConnected => refused(error),
            _ => Failure::Unknown(error.to_string()),
        };
        self.agent.request("event", Some(event)).await.map_err(failed)?;
        everywhere.await.map(|()| 0).map_err(|_| Failure::Unknown("the cluster has ended".into()))
    }

    async fn status(&self) -> Result<Status, Failure> {
        if !self.agent.is_open() {
            return Err(Failure::Refused("the connection to the agent is closed".into()));
        }
        Ok(Status { held: self.announced.by_node(self.node.id).len() as u64, ..Status::default() })
    }

    async fn read_back(&self, take: &mut (dyn FnMut(Slot, Entry) + Send)) -> Result<(), Failure> {
        for (slot, entry) in (1..).zip(self.announced.by_node(self.node.id)) {
            take(Slot(slot), entry);
        }
        Ok(())
    }
}
