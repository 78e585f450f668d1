//! The network between replicas, which the benchmark provides and which is the same for every protocol.
//!
//! A network moves messages between the inboxes of n replicas, either as values (*channel*) or encoded over sockets
//! (*tcp*). It implements delay, jitter, loss, duplication, bandwidth limits and cuts, and it counts the traffic.
//! Adapters need no code for faults.

mod apart;
mod codec;
mod delay_line;
mod frames;
mod link;
mod links;
mod tcp;

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Instant;

pub(crate) use delay_line::DelayLine;
pub use link::{Degradation, Fate, LinkSpec, LinkState};
pub(crate) use links::NetworkLinks;

use serde::{Deserialize, Serialize};
use slab::Slab;

use crate::counters::CounterCell;
use crate::launch_error::LaunchError;
use crate::lock::locked;
use crate::replica::ReplicaId;
use crate::seat::Seat;
use crate::wire::Message;
use apart::Peers;
use codec::Senders;
use tcp::TcpLinks;

/// The size of the length prefix of every message. It is counted on every kind of network.
pub const FRAME_HEADER_BYTES: usize = 4;

/// The transport of a network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NetworkKind {
    /// Messages are passed as values within one process. They are not encoded, but their sizes are computed.
    Channel,
    /// Messages are encoded, prefixed with their length, and sent over sockets.
    Tcp {
        /// The address on which replicas listen.
        address: IpAddr,
        /// The port of replica 0; replica i listens on this port plus i. With `None`, the system chooses the ports.
        base_port: Option<u16>,
    },
}

impl NetworkKind {
    /// Returns the name used in lists and results.
    pub fn name(self) -> &'static str {
        match self {
            NetworkKind::Channel => "channel",
            NetworkKind::Tcp { .. } => "tcp",
        }
    }
}

/// The configuration of a network.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct NetworkSpec {
    /// The transport.
    pub kind: NetworkKind,
    /// The conditions of every link.
    pub link: LinkSpec,
}

impl NetworkSpec {
    /// Returns the spec of perfect links within one process.
    pub fn channel() -> Self {
        NetworkSpec { kind: NetworkKind::Channel, link: LinkSpec::default() }
    }

    /// Returns the spec of perfect links over loopback sockets, on ports that the system chooses.
    pub fn tcp() -> Self {
        let kind = NetworkKind::Tcp { address: IpAddr::V4(Ipv4Addr::LOCALHOST), base_port: None };
        NetworkSpec { kind, link: LinkSpec::default() }
    }
}

/// A callback for the messages that arrive at one replica. It runs on the network's tasks and threads, so it must not
/// block.
pub type Inbox<M> = Box<dyn Fn(ReplicaId, M) + Send + Sync>;

enum Transport<M> {
    Channel(Vec<Inbox<M>>),
    Tcp(Senders<M>, TcpLinks),
}

impl<M: Message> Transport<M> {
    fn deliver(&self, from: ReplicaId, to: ReplicaId, message: M) {
        match self {
            Transport::Channel(inboxes) => inboxes[to.index()](from, message),
            Transport::Tcp(senders, _) => senders.send(from, to, message),
        }
    }
}

struct DelayedMessage<M> {
    from: ReplicaId,
    to: ReplicaId,
    message: M,
    connection: u32,
}

/// An open network. Clones share it; it closes when the last one is dropped.
pub struct Network<M> {
    shared: Arc<NetworkState<M>>,
}

impl<M> Clone for Network<M> {
    fn clone(&self) -> Self {
        Network { shared: self.shared.clone() }
    }
}

struct NetworkState<M> {
    epoch: Instant,
    links: Arc<NetworkLinks>,
    counters: Vec<Arc<CounterCell>>,
    transport: Arc<Transport<M>>,
    /// Connections to replicas in other processes.
    peers: Arc<Peers>,
    /// The delay line, which is started when a link first needs it.
    line: OnceLock<DelayLine>,
    /// The delayed messages. The delay line holds their keys.
    delayed: Arc<Mutex<Slab<DelayedMessage<M>>>>,
    /// A lock that is held while the delay line is being started.
    starting: Mutex<()>,
}

impl<M: Message> Network<M> {
    /// Opens links between all replicas, each of which has one inbox and one counter cell. `seed` determines jitter,
    /// losses and duplicates.
    #[allow(clippy::disallowed_methods, reason = "the epoch of the real-time network")]
    pub async fn open(
        spec: &NetworkSpec,
        inboxes: Vec<Inbox<M>>,
        counters: Vec<Arc<CounterCell>>,
        seed: u64,
    ) -> Result<Self, LaunchError> {
        let replicas = inboxes.len();
        assert_eq!(replicas, counters.len(), "each inbox needs one counter cell");
        let peers = Arc::new(Peers::new(replicas));
        let transport = match (Seat::current(), spec.kind) {
            (Some(seat), _) => {
                let (senders, ends) = Senders::new(inboxes, Some(seat.replica()));
                Transport::Tcp(senders, TcpLinks::for_seat(&seat, ends, peers.clone())?)
            }
            (None, NetworkKind::Channel) => Transport::Channel(inboxes),
            (None, NetworkKind::Tcp { address, base_port }) => {
                let (senders, ends) = Senders::new(inboxes, None);
                Transport::Tcp(senders, TcpLinks::open(address, base_port, ends).await?)
            }
        };
        let network = Network {
            shared: Arc::new(NetworkState {
                epoch: Instant::now(),
                links: Arc::new(NetworkLinks::new(replicas, spec.link, seed)),
                counters,
                transport: Arc::new(transport),
                peers,
                line: OnceLock::new(),
                delayed: Arc::default(),
                starting: Mutex::default(),
            }),
        };
        if !spec.link.is_perfect() {
            network
                .start_delay_line()
                .map_err(|source| LaunchError::Network { address: "delay line".into(), source })?;
        }
        Ok(network)
    }

    fn start_delay_line(&self) -> io::Result<()> {
        let shared = &*self.shared;
        let _starting = locked(&shared.starting);
        if shared.line.get().is_none() {
            let transport = shared.transport.clone();
            let links = shared.links.clone();
            let delayed = shared.delayed.clone();
            let release = move |number| {
                let hop = locked(&delayed).remove(number);
                if links.link(hop.from, hop.to).connection == hop.connection {
                    transport.deliver(hop.from, hop.to, hop.message);
                }
                links.note_released(hop.from, hop.to);
            };
            shared.line.set(DelayLine::start(shared.epoch, Box::new(release))?).ok();
        }
        Ok(())
    }

    /// Sends one message. The message is counted even if it is dropped, because the sender has paid for it.
    pub fn send(&self, from: ReplicaId, to: ReplicaId, message: M) {
        let shared = &*self.shared;
        let bytes = FRAME_HEADER_BYTES + message.encoded_len();
        shared.counters[from.index()].sent(message.kind(), bytes);
        if shared.links.all_perfect() {
            return shared.transport.deliver(from, to, message);
        }
        if shared.links.is_cut(from, to) {
            return;
        }
        let mut link = shared.links.link(from, to);
        let line = match shared.line.get() {
            Some(line) if !link.passes_at_once() => line,
            _ => {
                drop(link);
                return shared.transport.deliver(from, to, message);
            }
        };
        let fate = link.pass(shared.epoch.elapsed().as_nanos() as u64, bytes);
        let connection = link.connection;
        let hold = |due, message| {
            let number = locked(&shared.delayed).insert(DelayedMessage { from, to, message, connection });
            line.hold(due, number);
        };
        if let Some(due) = fate.again {
            hold(due, message.clone());
        }
        if let Some(due) = fate.arrival {
            hold(due, message);
        }
    }

    /// Drops all messages from one replica to another until [`heal`](Network::heal) is called.
    pub fn cut(&self, from: ReplicaId, to: ReplicaId) {
        self.shared.links.cut(from, to);
    }

    /// Opens a new connection between two replicas, as when one of them restarts. Messages in flight on the old
    /// connection are lost.
    pub fn reconnect(&self, one: ReplicaId, other: ReplicaId) {
        self.shared.links.reconnect(one, other);
    }

    /// Adds delay and loss to the link from one replica to another until [`heal`](Network::heal) is called, replacing
    /// an earlier degradation. Fails if the thread that holds delayed messages cannot be started.
    pub fn degrade(&self, from: ReplicaId, to: ReplicaId, by: Degradation) -> io::Result<()> {
        self.start_delay_line()?;
        self.shared.links.degrade(from, to, by);
        Ok(())
    }

    /// Ends all cuts and degradations, and returns the links that were down: those that were cut, and reliable links
    /// with total loss. Messages that a degraded link has delayed still arrive when they are due, and on a FIFO link no
    /// message overtakes them.
    pub fn heal(&self) -> Vec<(ReplicaId, ReplicaId)> {
        self.shared.links.heal()
    }

    /// Returns whether the link from one replica to another is cut.
    pub fn is_cut(&self, from: ReplicaId, to: ReplicaId) -> bool {
        self.shared.links.is_cut(from, to)
    }

    pub(crate) fn links(&self) -> &NetworkLinks {
        &self.shared.links
    }

    /// Registers a callback for whenever the link to a replica in another process comes up or breaks. Only the first
    /// callback is kept.
    pub fn on_link(&self, tell: impl Fn(ReplicaId, bool) + Send + Sync + 'static) {
        self.shared.peers.on_link.set(Box::new(tell)).ok();
    }

    /// Waits for at most half a second until the replicas in other processes are connected.
    pub async fn gather(&self) {
        if let Some(seat) = Seat::current() {
            self.shared.peers.wait_until_connected(seat.replica()).await;
        }
    }

    /// Ends the network's tasks and frees its ports.
    pub fn close(&self) {
        if let Transport::Tcp(_, links) = &*self.shared.transport {
            links.close();
        }
    }
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "tests of the real-time side")]
mod tests {
    use super::*;
    use crate::command::{Command, CommandId};
    use crate::wire::MessageKind;
    use std::time::Duration;
    use tokio::sync::mpsc;

    impl Message for Command {}

    type Arrivals = mpsc::UnboundedReceiver<(ReplicaId, Command)>;

    async fn open(spec: NetworkSpec) -> (Network<Command>, Arc<CounterCell>, Arrivals) {
        let (sender, arrivals) = mpsc::unbounded_channel();
        let counters: Vec<_> = (0..2).map(|_| Arc::new(CounterCell::default())).collect();
        let inboxes = (0..2)
            .map(|_| {
                let sender = sender.clone();
                Box::new(move |from, message| drop(sender.send((from, message)))) as Inbox<Command>
            })
            .collect();
        let network = Network::open(&spec, inboxes, counters.clone(), 1).await.unwrap();
        (network, counters[0].clone(), arrivals)
    }

    async fn hundred_arrive_in_order(spec: NetworkSpec) {
        let (network, counters, mut arrivals) = open(spec).await;
        for id in 0..100 {
            network.send(ReplicaId(0), ReplicaId(1), Command::new(CommandId(id), &[7; 100]));
        }
        for id in 0..100 {
            let (from, message) = arrivals.recv().await.unwrap();
            assert_eq!((from, message), (ReplicaId(0), Command::new(CommandId(id), &[7; 100])));
        }
        let traffic = counters.read().of(MessageKind::Protocol);
        assert_eq!((traffic.messages, traffic.bytes), (100, 100 * (4 + 8 + 100)));
    }

    #[tokio::test]
    async fn messages_arrive_as_they_were_sent_on_both_kinds() {
        hundred_arrive_in_order(NetworkSpec::channel()).await;
        hundred_arrive_in_order(NetworkSpec::tcp()).await;
    }

    #[tokio::test]
    async fn a_delayed_message_arrives_after_its_delay() {
        let mut spec = NetworkSpec::channel();
        spec.link.delay = Duration::from_millis(20);
        let (network, _, mut arrivals) = open(spec).await;
        let sent = Instant::now();
        network.send(ReplicaId(0), ReplicaId(1), Command::new(CommandId(0), b""));
        arrivals.recv().await.unwrap();
        assert!(sent.elapsed() >= spec.link.delay);
    }

    #[tokio::test]
    async fn a_cut_loses_one_direction_until_it_heals() {
        let (network, counters, mut arrivals) = open(NetworkSpec::channel()).await;
        network.cut(ReplicaId(0), ReplicaId(1));
        network.send(ReplicaId(0), ReplicaId(1), Command::new(CommandId(0), b"lost"));
        network.send(ReplicaId(1), ReplicaId(0), Command::new(CommandId(1), b"passes"));
        assert_eq!(arrivals.recv().await.unwrap().1.id(), CommandId(1));
        assert_eq!(network.heal(), [(ReplicaId(0), ReplicaId(1))]);
        network.send(ReplicaId(0), ReplicaId(1), Command::new(CommandId(2), b"passes"));
        assert_eq!(arrivals.recv().await.unwrap().1.id(), CommandId(2));
        assert_eq!(counters.read().of(MessageKind::Protocol).messages, 2);
    }

    #[tokio::test]
    async fn reconnecting_drops_messages_in_flight() {
        let mut spec = NetworkSpec::channel();
        spec.link.fifo = true;
        spec.link.delay = Duration::from_millis(20);
        let (network, _, mut arrivals) = open(spec).await;
        network.send(ReplicaId(0), ReplicaId(1), Command::new(CommandId(0), b"lost"));
        network.reconnect(ReplicaId(1), ReplicaId(0));
        network.send(ReplicaId(0), ReplicaId(1), Command::new(CommandId(1), b"passes"));
        assert_eq!(arrivals.recv().await.unwrap().1.id(), CommandId(1));
    }

    #[tokio::test]
    async fn nothing_overtakes_on_a_fifo_link_that_degrades_and_heals() {
        for mut spec in [NetworkSpec::channel(), NetworkSpec::tcp()] {
            spec.link.fifo = true;
            let (network, _, mut arrivals) = open(spec).await;
            let send = |ids: std::ops::Range<u64>| {
                ids.for_each(|id| network.send(ReplicaId(0), ReplicaId(1), Command::new(CommandId(id), b"")));
            };
            // Repeat, so that some sends coincide with the release of the last delayed message.
            for round in 0..20 {
                let first = round * 400;
                let extra_delay = Duration::from_micros(100 * round);
                send(first..first + 100);
                let by = Degradation { extra_delay, loss: 0.0 };
                network.degrade(ReplicaId(0), ReplicaId(1), by).unwrap();
                send(first + 100..first + 200);
                assert!(network.heal().is_empty());
                send(first + 200..first + 300);
                for id in first..first + 200 {
                    assert_eq!(arrivals.recv().await.unwrap().1.id(), CommandId(id));
                }
                send(first + 300..first + 400);
                for id in first + 200..first + 400 {
                    assert_eq!(arrivals.recv().await.unwrap().1.id(), CommandId(id));
                }
            }
        }
    }

    #[tokio::test]
    async fn degraded_link_delays_and_drops_reproducibly_until_healed() {
        let mut survivors = Vec::new();
        for _ in 0..2 {
            let (network, _, mut arrivals) = open(NetworkSpec::channel()).await;
            let by = Degradation { extra_delay: Duration::from_millis(5), loss: 0.5 };
            network.degrade(ReplicaId(0), ReplicaId(1), by).unwrap();
            let sent = Instant::now();
            for id in 0..100 {
                network.send(ReplicaId(0), ReplicaId(1), Command::new(CommandId(id), b""));
            }
            network.send(ReplicaId(1), ReplicaId(0), Command::new(CommandId(100), b""));
            assert_eq!(arrivals.recv().await.unwrap().1.id(), CommandId(100), "only one way is slow");
            network.heal();
            let mut arrived = vec![arrivals.recv().await.unwrap().1.id()];
            assert!(sent.elapsed() >= by.extra_delay);
            // This message is sent later with the same delay, so it arrives last.
            network.degrade(ReplicaId(0), ReplicaId(1), Degradation { loss: 0.0, ..by }).unwrap();
            network.send(ReplicaId(0), ReplicaId(1), Command::new(CommandId(101), b""));
            loop {
                match arrivals.recv().await.unwrap().1.id() {
                    CommandId(101) => break,
                    id => arrived.push(id),
                }
            }
            assert!((20..80).contains(&arrived.len()), "{} of 100 arrived", arrived.len());
            survivors.push(arrived);
        }
        assert_eq!(survivors[0], survivors[1], "the same seed loses the same messages");
    }

    #[tokio::test]
    async fn error_names_the_port_in_use() {
        let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let port = taken.local_addr().unwrap().port();
        let kind = NetworkKind::Tcp { address: Ipv4Addr::LOCALHOST.into(), base_port: Some(port) };
        let spec = NetworkSpec { kind, link: LinkSpec::default() };
        let inboxes: Vec<Inbox<Command>> = vec![Box::new(|_, _| {})];
        let error =
            Network::open(&spec, inboxes, vec![Arc::new(CounterCell::default())], 1).await.err().unwrap();
        assert!(error.to_string().contains(&port.to_string()), "{error}");
    }
}
