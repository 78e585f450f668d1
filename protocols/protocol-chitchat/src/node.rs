//! One member of the library's cluster. A command is stored as a key in its origin's state, and expires after some
//! time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use base64::Engine;
use base64::prelude::BASE64_STANDARD_NO_PAD as BASE64;
use chitchat::{
    ChitchatConfig, ChitchatHandle, ChitchatId, FailureDetectorConfig, NodeState, spawn_chitchat,
};
use protocol_core::{Command, IdSet, LaunchError, ReplicaId, Slot, locked};
use protocol_tokio::{Library, Port};
use tokio::sync::{mpsc, watch};

use crate::transport::{Datagram, PortSocket, SingleSocketTransport, address_of, replica_at};

/// The times that every replica of a cluster is started with.
#[derive(Clone, Copy)]
pub(crate) struct Setup {
    /// The time between two rounds of gossip.
    pub(crate) interval: Duration,
    /// The time for which a replica keeps a key.
    pub(crate) retention: Duration,
}

impl Setup {
    fn config(self, id: ReplicaId, replicas: usize) -> ChitchatConfig {
        // A restarted replica needs a higher generation, for which the library recommends the start time.
        let generation = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos() as u64;
        // The library's defaults are meant for one round a second.
        let defaults = FailureDetectorConfig::default();
        let scaled = |default: Duration| self.interval.mul_f64(default.as_secs_f64());
        ChitchatConfig {
            chitchat_id: ChitchatId::new(id.0.to_string(), generation, address_of(id)),
            cluster_id: "bench".into(),
            gossip_interval: self.interval,
            listen_addr: address_of(id),
            seed_nodes: ReplicaId::all(replicas).map(|seed| address_of(seed).to_string()).collect(),
            failure_detector_config: FailureDetectorConfig {
                max_interval: scaled(defaults.max_interval),
                initial_interval: scaled(defaults.initial_interval),
                ..defaults
            },
            marked_for_deletion_grace_period: self.retention,
            catchup_callback: None,
            extra_liveness_predicate: None,
        }
    }
}

/// One replica. A crash drops it, which closes both queues and so ends the library's task and the adapter's.
pub(crate) struct Node {
    commands: mpsc::UnboundedSender<Vec<Command>>,
    inbox: mpsc::UnboundedSender<(ReplicaId, Datagram)>,
}

impl Node {
    pub(crate) async fn start(
        port: Port<Node>,
        id: ReplicaId,
        replicas: usize,
        setup: Setup,
    ) -> Result<Node, LaunchError> {
        let (commands, from_clients) = mpsc::unbounded_channel();
        let (inbox, from_peers) = mpsc::unbounded_channel();
        let transport =
            SingleSocketTransport(Mutex::new(Some(PortSocket { port: port.clone(), inbox: from_peers })));
        let library = spawn_chitchat(setup.config(id, replicas), Vec::new(), &transport).await;
        let library = library.map_err(|error| LaunchError::Library(error.to_string()))?;

        let delivered = Arc::new(Mutex::new(IdSet::default()));
        let state = library.chitchat();
        let state = state.lock().await;
        let of_listener = (port.clone(), delivered.clone());
        state
            .subscribe_event("", move |event| deliver(&of_listener.0, &of_listener.1, event.value))
            .forever();
        tokio::spawn(report_failures(port.clone(), state.live_nodes_watcher()));
        tokio::spawn(publish(port, library, delivered, from_clients));
        Ok(Node { commands, inbox })
    }
}

impl Library for Node {
    type Message = Datagram;
    /// Nothing is written, because the protocol guarantees no durability.
    type Record = Command;

    const MAKES_CALLS: bool = false;

    fn propose(&mut self, commands: Vec<Command>) {
        self.commands.send(commands).ok();
    }

    fn receive(&mut self, from: ReplicaId, datagram: Datagram) {
        self.inbox.send((from, datagram)).ok();
    }
}

/// Sets a key for each command. The library notifies the listener of this replica's own keys too.
async fn publish(
    port: Port<Node>,
    library: ChitchatHandle,
    delivered: Arc<Mutex<IdSet>>,
    mut from_clients: mpsc::UnboundedReceiver<Vec<Command>>,
) {
    let state = library.chitchat();
    while let Some(commands) = from_clients.recv().await {
        let mut state = state.lock().await;
        for command in commands {
            // The client first sent the command to another replica, which passed it on and then crashed.
            if locked(&delivered).contains(command.id()) {
                port.answer(command.id(), Slot(0));
                continue;
            }
            port.proposed(1);
            state.self_node_state().set_with_ttl(command.id().0, BASE64.encode(command.encoded()));
        }
    }
}

/// Delivers the command in a value, unless it was already delivered. A replica that falls behind receives all keys of a
/// peer again.
fn deliver(port: &Port<Node>, delivered: &Mutex<IdSet>, value: &str) {
    let command = BASE64.decode(value).ok().and_then(|bytes| Command::from_encoded(bytes.into()).ok());
    let Some(command) = command else {
        panic!("the library reports a value that no replica has set: {value:.40}")
    };
    let mut delivered = locked(delivered);
    if delivered.insert(command.id()) {
        port.deliver(Slot(delivered.len() - 1), command);
    }
}

/// Reports a replica as failed when its last incarnation leaves the library's set of live members.
async fn report_failures(port: Port<Node>, mut members: watch::Receiver<BTreeMap<ChitchatId, NodeState>>) {
    let mut before = BTreeSet::new();
    while members.changed().await.is_ok() {
        let live: BTreeSet<_> =
            members.borrow().keys().map(|id| replica_at(id.gossip_advertise_addr)).collect();
        before.symmetric_difference(&live).for_each(|&peer| port.suspect(peer, !live.contains(&peer)));
        before = live;
    }
}
