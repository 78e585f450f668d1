use std::time::Duration;

use bytes::{Buf, Bytes};
use protocol_core::*;
use protocol_tokio::{Library, Port, Reply};
use tokio::sync::mpsc;

const PRIMARY: ReplicaId = ReplicaId(0);
const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// A batch of commands, starting at slot `first`. A backup answers with an empty batch.
#[derive(Clone)]
struct Entries { first: u64, commands: Vec<Command> }

// With serde, `postcard::to_io` and `postcard::from_bytes` do this.
impl Content for Entries {
    fn encode(&self, buffer: &mut Vec<u8>) {
        buffer.extend_from_slice(&self.first.to_le_bytes());
        for command in &self.commands {
            buffer.extend_from_slice(&(command.encoded_len() as u32).to_le_bytes());
            command.encode(buffer);
        }
    }
    fn decode(mut bytes: Bytes) -> Result<Self, WireError> {
        let short = || WireError::Malformed { what: "batch", reason: "it is cut off".into() };
        let mut batch = Entries { first: bytes.try_get_u64_le().map_err(|_| short())?, commands: Vec::new() };
        while !bytes.is_empty() {
            let length = bytes.try_get_u32_le().ok().filter(|&length| length as usize <= bytes.len());
            batch.commands.push(Command::from_encoded(bytes.split_to(length.ok_or_else(short)? as usize))?);
        }
        Ok(batch)
    }
    fn variant(&self) -> Option<&'static str> {
        Some(if self.commands.is_empty() { "Accepted" } else { "Accept" })
    }
}

// These two tasks stand in for your library, whose transport, storage and state machine use the port in the same way.

async fn primary(port: Port<Node>, replicas: usize, mut queue: mpsc::UnboundedReceiver<Command>) {
    let (mut first, mut commands) = (0, Vec::new());
    while queue.recv_many(&mut commands, 1024).await > 0 {
        let batch = Encoded::new(Entries { first, commands: std::mem::take(&mut commands) });
        port.proposed(batch.commands.len() as u64);
        let mut calls = tokio::task::JoinSet::new();
        for backup in ReplicaId::all(replicas).filter(|&id| id != PRIMARY) {
            let (port, batch) = (port.clone(), batch.clone());
            calls.spawn(async move { while port.call(backup, batch.clone(), CALL_TIMEOUT).await.is_err() {} });
        }
        port.persist(|| batch.clone());
        port.sync().await;
        while calls.join_next().await.is_some() {}
        first = deliver(&port, &batch);
    }
}

async fn backup(port: Port<Node>, mut queue: mpsc::UnboundedReceiver<(Encoded<Entries>, Reply<Node>)>) {
    let mut next = 0;
    while let Some((batch, reply)) = queue.recv().await {
        if batch.first >= next {
            port.persist(|| batch.clone());
            port.sync().await;
            next = deliver(&port, &batch);
        }
        reply.send(Encoded::new(Entries { first: batch.first, commands: Vec::new() }));
    }
}

/// Applies a batch, and returns the slot after it.
fn deliver(port: &Port<Node>, batch: &Entries) -> u64 {
    (batch.first..).zip(&batch.commands).for_each(|(slot, command)| port.deliver(Slot(slot), command.clone()));
    batch.first + batch.commands.len() as u64
}

/// One replica. A crash drops it, which closes both queues and so ends the tasks.
struct Node {
    id: ReplicaId,
    port: Port<Node>,
    commands: mpsc::UnboundedSender<Command>,
    requests: mpsc::UnboundedSender<(Encoded<Entries>, Reply<Node>)>,
}

impl Node {
    // A library that survives crashes recovers from `boot.records` here. This toy does not.
    async fn start(port: Port<Node>, boot: Boot<Encoded<Entries>>) -> Result<Node, LaunchError> {
        let ((commands, of_clients), (requests, of_primary)) = (mpsc::unbounded_channel(), mpsc::unbounded_channel());
        tokio::spawn(primary(port.clone(), boot.replicas, of_clients));
        tokio::spawn(backup(port.clone(), of_primary));
        port.new_view(View(0), Some(PRIMARY));
        Ok(Node { id: boot.id, port, commands, requests })
    }
}

impl Library for Node {
    type Message = Encoded<Entries>;
    type Record = Encoded<Entries>;
    const FIFO: bool = true;

    fn propose(&mut self, commands: Vec<Command>) {
        for command in commands {
            match self.id {
                PRIMARY => drop(self.commands.send(command)),
                _ => self.port.reject(command.id(), Some(PRIMARY)),
            }
        }
    }

    fn serve(&mut self, _from: ReplicaId, request: Encoded<Entries>, reply: Reply<Node>) {
        self.requests.send((request, reply)).ok();
    }
}

struct PrimaryBackup;

impl Protocol for PrimaryBackup {
    fn descriptor(&self) -> Descriptor {
        Descriptor {
            implementation: "the example of protocol-tokio",
            cluster_sizes: (2, 101),
            commit_means: "in the logs of all replicas",
            quorums: |replicas, _| Ok(Quorums::from([("commit", replicas)])),
            floors: |replicas| Floors::without_cryptography(2.0 * (replicas - 1) as f64, 2.0),
            ..Descriptor::new("primary-backup", Family::Paxos)
        }
    }
    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        let descriptor = self.descriptor();
        protocol_tokio::replicas(&descriptor, &spec, DriverOptions::of(&descriptor), Node::start)
    }
}
