//! One libp2p swarm as a [`Replica`], which manages its connections and publishes and receives commands.

use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use libp2p_core::{Multiaddr, PeerId, Transport};
use libp2p_gossipsub::{Behaviour, Config, Event, IdentTopic, MessageAuthenticity, PublishError, TopicHash};
use libp2p_swarm::{Swarm, SwarmEvent};
use protocol_core::{
    Application, Boot, Command, Effects, Input, LaunchError, Poller, Replica, ReplicaId, Slot, Time, TimerId,
    Timing,
};

use crate::frame::Frame;
use crate::transport::{Connection, Established, LinkTransport, Outbox};

/// The timer that lets the library check its own timers.
const TICK_TIMER: TimerId = TimerId(0);
/// The timer after which commands no longer wait for replicas that have not subscribed.
const STARTUP_TIMER: TimerId = TimerId(1);

pub(crate) struct Node {
    id: ReplicaId,
    peers: Vec<PeerId>,
    timing: Timing,
    topic: TopicHash,
    swarm: Swarm<Behaviour>,
    poller: Poller,
    prepared: Sender<Established>,
    outbox: Outbox,
    written: Receiver<(ReplicaId, Frame)>,
    connections: BTreeMap<ReplicaId, Connection>,
    dialled: u32,
    application: Application,
    has_started: bool,
    /// The commands that wait for subscribed peers.
    queue: Vec<Command>,
    deliveries: u64,
}

impl Node {
    pub(crate) fn new(boot: Boot<Command>, config: Config, timing: Timing) -> Result<Self, LaunchError> {
        // An identity multihash of one byte.
        let peers = ReplicaId::all(boot.replicas).map(|id| PeerId::from_bytes(&[0, 1, id.0 as u8]));
        let peers: Vec<PeerId> = peers.collect::<Result<_, _>>().map_err(library_error)?;
        let topic = IdentTopic::new("updates");
        let mut behaviour = Behaviour::new(MessageAuthenticity::Anonymous, config).map_err(library_error)?;
        behaviour.subscribe(&topic).map_err(library_error)?;
        let (prepared, links) = channel();
        let (outbox, written) = channel();
        let lasting = libp2p_swarm::Config::without_executor().with_idle_connection_timeout(Duration::MAX);
        Ok(Node {
            id: boot.id,
            swarm: Swarm::new(LinkTransport(links).boxed(), behaviour, peers[boot.id.index()], lasting),
            peers,
            timing,
            topic: topic.hash(),
            poller: Poller::default(),
            prepared,
            outbox,
            written,
            connections: BTreeMap::new(),
            dialled: 0,
            application: boot.application,
            has_started: false,
            queue: Vec::new(),
            deliveries: 0,
        })
    }

    /// Returns whether this replica dials `peer`. Each replica dials half of the others, because the library wants some
    /// outbound connections in its mesh.
    fn should_dial(&self, peer: ReplicaId) -> bool {
        peer != self.id && (self.id < peer) == (self.id.0 + peer.0).is_multiple_of(2)
    }

    fn dial(&mut self, peer: ReplicaId, effects: &mut Effects<Self>) {
        if self.should_dial(peer) {
            self.dialled += 1;
            effects.send(peer, Frame { connection: self.dialled, outbound: true, bytes: Bytes::new() });
            self.open(peer, self.dialled, effects);
        }
    }

    fn open(&mut self, peer: ReplicaId, number: u32, effects: &mut Effects<Self>) {
        self.close(peer, effects);
        let (connection, streams) = Connection::new(peer, number, &self.outbox);
        self.connections.insert(peer, connection);
        self.prepared.send((self.peers[peer.index()], streams)).ok();
        if self.should_dial(peer) {
            let dialled = self.swarm.dial(Multiaddr::empty());
            assert!(dialled.is_ok(), "the transport must accept every address: {dialled:?}");
        }
        self.poll_swarm(effects);
    }

    fn close(&mut self, peer: ReplicaId, effects: &mut Effects<Self>) {
        // Process the messages that arrived before the connection closed.
        self.poll_swarm(effects);
        self.swarm.disconnect_peer_id(self.peers[peer.index()]).ok();
        self.poll_swarm(effects);
        self.connections.remove(&peer);
    }

    fn publish(&mut self, effects: &mut Effects<Self>) {
        let subscribed =
            || self.swarm.behaviour().all_peers().filter(|(_, topics)| !topics.is_empty()).count();
        self.has_started = self.has_started || subscribed() + 1 == self.peers.len();
        if self.queue.is_empty() || !self.has_started || subscribed() == 0 {
            return;
        }
        for command in std::mem::take(&mut self.queue) {
            // Another replica received the command from the client first, and crashed after forwarding it here.
            if self.application.has_applied(command.id()) {
                effects.reply(command.id(), Slot(0), 0);
                continue;
            }
            match self.swarm.behaviour_mut().publish(self.topic.clone(), command.encoded().to_vec()) {
                Err(PublishError::Duplicate) => {}
                // A command that the library drops reaches no other replica, which its client notices.
                _ => {
                    effects.proposed_batch(1);
                    effects.deliver(Slot(self.deliveries), command);
                    self.deliveries += 1;
                }
            }
            // Drain the library's queues after each command, because they are bounded.
            self.poll_swarm(effects);
        }
    }

    fn poll_swarm(&mut self, effects: &mut Effects<Self>) {
        self.poller.until_idle(|context| {
            while let Poll::Ready(Some(event)) = self.swarm.poll_next_unpin(context) {
                if let SwarmEvent::Behaviour(Event::Message { message, .. }) = event
                    && let Ok(command) = Command::from_encoded(message.data.into())
                {
                    effects.deliver(Slot(self.deliveries), command);
                    self.deliveries += 1;
                }
            }
        });
        self.written.try_iter().for_each(|(to, frame)| effects.send(to, frame));
    }

    /// Redials lost connections. The swarm drops a connection whose peer does not complete the negotiation in time.
    fn redial_lost(&mut self, effects: &mut Effects<Self>) {
        let is_lost = |peer: &ReplicaId| !self.swarm.is_connected(&self.peers[peer.index()]);
        for peer in self.connections.keys().copied().filter(is_lost).collect::<Vec<_>>() {
            self.dial(peer, effects);
        }
    }
}

fn library_error(error: impl ToString) -> LaunchError {
    LaunchError::Library(error.to_string())
}

impl Replica for Node {
    type Message = Frame;
    /// Unused, because this replica writes no records.
    type Record = Command;
    const FIFO: bool = true;

    fn step(&mut self, _: Time, input: Input<Frame>, effects: &mut Effects<Self>) {
        match input {
            Input::Start => {
                ReplicaId::all(self.peers.len()).for_each(|peer| self.dial(peer, effects));
                effects.set_timer(TICK_TIMER, self.timing.heartbeat);
                effects.set_timer(STARTUP_TIMER, self.timing.heartbeat * 20);
            }
            Input::Timer(STARTUP_TIMER) => self.has_started = true,
            Input::Timer(_) => {
                self.redial_lost(effects);
                effects.set_timer(TICK_TIMER, self.timing.heartbeat);
            }
            Input::Message { from, message } if message.bytes.is_empty() => {
                self.open(from, message.connection, effects)
            }
            Input::Message { from, message } => {
                if let Some(connection) = self.connections.get(&from) {
                    connection.feed(message);
                }
            }
            Input::Requests(commands) => self.queue.extend(commands),
            Input::Link { peer, up: true } => self.dial(peer, effects),
            Input::Link { peer, up: false } => self.close(peer, effects),
            Input::Synced(_) | Input::Corrupt(_) | Input::Tune { .. } => {}
        }
    }

    fn flush(&mut self, _: Time, effects: &mut Effects<Self>) {
        self.poll_swarm(effects);
        self.publish(effects);
    }
}
