//! A proxy between the nodes of a cluster, which injects network faults into their connections without needing root.
//!
//! Nodes are given the proxy's ports instead of each other's. Lost data arrives late, as if TCP had retransmitted it. A
//! cut link holds back all data and allows no new connections.

mod who;

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use protocol_core::{Degradation, LinkSpec, ReplicaId, locked};
use protocol_data_plane::relay::{Link, relay};
use protocol_data_plane::runtime::OwnRuntime;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;

use crate::process::Processes;
use crate::supervisor::descendants;
use crate::wiring::PortForward;
use who::{Dialler, DiallerLookup};

/// The number of attempts to connect to the target. The dialling node is already connected, so a target that is not
/// listening yet must appear slow rather than down.
const MAX_DIAL_ATTEMPTS: usize = 200;
const DIAL_RETRY_DELAY: Duration = Duration::from_millis(10);
/// The number of attempts to identify the node that opened a connection. One may miss it while other connections close.
const MAX_LOOKUPS: usize = 3;
/// The number of messages of unknown origin that cuts may drop. Nodes abandon some connections when a peer is slow.
const MAX_DROPPED: u64 = 20;

/// The links between all nodes. Connections end when it is dropped.
pub(crate) struct Proxy {
    links: Arc<ProxyLinks>,
    runtime: OwnRuntime,
}

struct ProxyLinks {
    nodes: usize,
    links: Vec<Arc<Link>>,
    /// For each node, the link that carries its connections from unknown processes. No fault affects it.
    strangers: Vec<Arc<Link>>,
    /// The bytes that those links had carried at the first fault since the last search for a bypass.
    strangers_bytes_before: Mutex<Option<u64>>,
    /// The number of connections whose node was identified.
    identified: AtomicU64,
    /// The number of connections with data that were closed before that, and were dropped because of a cut.
    dropped: AtomicU64,
    processes: Arc<Processes>,
    diallers: DiallerLookup,
}

impl ProxyLinks {
    fn get(&self, from: ReplicaId, to: ReplicaId) -> &Arc<Link> {
        &self.links[from.index() * self.nodes + to.index()]
    }

    /// Returns the origin of a connection.
    async fn dialler_of(&self, connection: &TcpStream) -> Dialler {
        let (Ok(theirs), Ok(ours)) = (connection.peer_addr(), connection.local_addr()) else {
            return Dialler::Gone;
        };
        let mut dialler = Dialler::Gone;
        for _ in 0..MAX_LOOKUPS {
            match self.diallers.node(theirs.port(), ours.port()).await {
                Some(node @ Dialler::Node(_)) => {
                    self.identified.fetch_add(1, Relaxed);
                    return node;
                }
                Some(Dialler::Stranger) => dialler = Dialler::Stranger,
                // One reading may have missed the socket.
                _ if dialler == Dialler::Stranger => {
                    let again = self.diallers.node(theirs.port(), ours.port()).await;
                    dialler = again.filter(|again| *again == Dialler::Gone).unwrap_or(dialler);
                }
                _ => {}
            }
        }
        dialler
    }

    /// Returns the links to and from the node `to` for a connection, or `None` if the connection must be dropped.
    async fn links_of(
        &self,
        connection: &TcpStream,
        from: Option<ReplicaId>,
        to: ReplicaId,
    ) -> Option<[Arc<Link>; 2]> {
        let dialler = match from {
            Some(from) => Dialler::Node(from.index()),
            None => self.dialler_of(connection).await,
        };
        let from = match dialler {
            Dialler::Node(from) => ReplicaId(from as u32),
            Dialler::Stranger => return Some([(); 2].map(|()| self.strangers[to.index()].clone())),
            // Its data may have come from a node that is cut off.
            Dialler::Gone if ReplicaId::all(self.nodes).any(|from| self.get(from, to).is_cut()) => {
                if connection.peek(&mut [0]).await.is_ok_and(|bytes| bytes > 0) {
                    self.dropped.fetch_add(1, Relaxed);
                }
                return None;
            }
            Dialler::Gone => to,
        };
        Some([self.get(from, to).clone(), self.get(to, from).clone()])
    }

    fn strangers_bytes(&self) -> u64 {
        self.strangers.iter().map(|link| link.bytes()).sum()
    }

    fn watch_strangers(&self) {
        locked(&self.strangers_bytes_before).get_or_insert_with(|| self.strangers_bytes());
    }
}

/// Returns the ids of a node's processes and their descendants.
fn processes_of(processes: &Processes, node: usize) -> Vec<u32> {
    processes.pids_of_node(node).into_iter().flat_map(descendants).collect()
}

impl Proxy {
    pub(crate) fn new(
        nodes: usize,
        spec: LinkSpec,
        seed: u64,
        processes: Arc<Processes>,
    ) -> io::Result<Self> {
        let epoch = Instant::now();
        let links =
            (0..nodes * nodes).map(|index| Arc::new(Link::new(spec, seed ^ index as u64, epoch))).collect();
        let known = processes.clone();
        let links = Arc::new(ProxyLinks {
            nodes,
            links,
            strangers: (0..nodes).map(|_| Arc::new(Link::new(spec, seed, epoch))).collect(),
            strangers_bytes_before: Mutex::default(),
            identified: AtomicU64::default(),
            dropped: AtomicU64::default(),
            processes,
            diallers: DiallerLookup::new(nodes, move |node| processes_of(&known, node))?,
        });
        Ok(Proxy { links, runtime: OwnRuntime::new("links")? })
    }

    /// Returns the runtime that serves the connections.
    pub(crate) fn runtime(&self) -> &Handle {
        self.runtime.handle()
    }

    /// Listens on the rule's local port, and forwards the connections that arrive there.
    pub(crate) fn listen(&self, forward: PortForward) -> io::Result<()> {
        let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, forward.at)).map_err(|error| {
            io::Error::new(error.kind(), format!("the proxy can't listen at port {}: {error}", forward.at))
        })?;
        listener.set_nonblocking(true)?;
        let _inside = self.runtime.handle().enter();
        let listener = TcpListener::from_std(listener)?;
        let links = self.links.clone();
        self.runtime.handle().spawn(async move {
            loop {
                match listener.accept().await {
                    Ok((dialler, _)) => {
                        drop(tokio::spawn(forward_connection(links.clone(), dialler, forward.clone())))
                    }
                    // The process has temporarily run out of file descriptors.
                    Err(_) => tokio::time::sleep(DIAL_RETRY_DELAY).await,
                }
            }
        });
        Ok(())
    }

    /// Cuts the link in one direction.
    pub(crate) fn cut(&self, from: ReplicaId, to: ReplicaId) {
        self.links.watch_strangers();
        self.links.get(from, to).change(|condition| condition.cut = true);
    }

    /// Adds delay and loss to the link in one direction.
    pub(crate) fn degrade(&self, from: ReplicaId, to: ReplicaId, by: Degradation) {
        self.links.watch_strangers();
        self.links.get(from, to).change(|condition| condition.degradation = by);
    }

    /// Ends all cuts and degradations.
    pub(crate) fn heal(&self) {
        self.links.links.iter().for_each(|link| link.change(|condition| *condition = Default::default()));
    }

    /// Returns the number of bytes that a node sent to the others.
    pub(crate) fn bytes_from(&self, from: ReplicaId) -> u64 {
        let known: u64 = ReplicaId::all(self.links.nodes).map(|to| self.links.get(from, to).bytes()).sum();
        known + self.links.strangers[from.index()].bytes()
    }

    /// Describes traffic between nodes that faults do not affect, if there is any. `ports` lists the peer ports of each
    /// node.
    pub(crate) fn find_bypass(&self, ports: &[Vec<u16>]) -> Option<String> {
        let links = &self.links;
        let escaped =
            locked(&links.strangers_bytes_before).take().map_or(0, |then| links.strangers_bytes() - then);
        if escaped > 0 {
            return Some(format!(
                "{escaped} bytes passed the proxy on connections from processes that belong to no node, or whose \
                 sockets this user may not see"
            ));
        }
        if links.dropped.load(Relaxed) > MAX_DROPPED.max(links.identified.load(Relaxed)) {
            return Some(
                "the nodes close their connections before the proxy can tell who opened them".into(),
            );
        }
        let (from, to) = who::find_bypass(ports, |node| processes_of(&links.processes, node))?;
        Some(format!("nodes {from} and {to} have a connection that bypasses the proxy"))
    }
}

async fn forward_connection(links: Arc<ProxyLinks>, dialler: TcpStream, forward: PortForward) {
    let PortForward { from, to, address, port, greeting, .. } = forward;
    let Some([there, back]) = links.links_of(&dialler, from, to).await else { return };
    // A handshake needs both directions, but the kernel has already accepted the connection. Stall it until the link
    // heals and then close it, so that the dialler retries. Forwarding it instead would flood the node with abandoned
    // connections.
    if there.is_cut() || back.is_cut() {
        there.until_whole().await;
        back.until_whole().await;
        return;
    }
    let Some(target) = dial((address, port).into()).await else { return };
    relay(dialler, target, [there, back], greeting);
}

async fn dial(address: SocketAddr) -> Option<TcpStream> {
    for _ in 0..MAX_DIAL_ATTEMPTS {
        if let Ok(stream) = TcpStream::connect(address).await {
            return Some(stream);
        }
        tokio::time::sleep(DIAL_RETRY_DELAY).await;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ports::PortPartition;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    const ONE: ReplicaId = ReplicaId(0);
    const OTHER: ReplicaId = ReplicaId(1);

    /// Returns a proxy in front of an echo server, a connection through the proxy, and the proxy's port.
    async fn connected(spec: LinkSpec) -> (Proxy, TcpStream, u16) {
        connected_from(spec, Some(ONE)).await
    }

    async fn connected_from(spec: LinkSpec, from: Option<ReplicaId>) -> (Proxy, TcpStream, u16) {
        let echo = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let port = echo.local_addr().unwrap().port();
        tokio::spawn(async move {
            while let Ok((stream, _)) = echo.accept().await {
                tokio::spawn(async move {
                    let (mut read, mut write) = stream.into_split();
                    tokio::io::copy(&mut read, &mut write).await.ok();
                });
            }
        });
        let proxy = Proxy::new(2, spec, 1, Arc::new(Processes::new().unwrap())).unwrap();
        let at = crate::ports::find_free(1, PortPartition::new(0, 1)).unwrap()[0];
        let address = Ipv4Addr::LOCALHOST.into();
        let greeting = Some(("old".into(), "new".into()));
        proxy.listen(PortForward { at, from, to: OTHER, address, port, greeting }).unwrap();
        let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, at)).await.unwrap();
        (proxy, stream, at)
    }

    async fn echo(stream: &mut TcpStream, text: &str) -> String {
        stream.write_all(text.as_bytes()).await.unwrap();
        let mut answer = vec![0; text.len()];
        stream.read_exact(&mut answer).await.unwrap();
        String::from_utf8(answer).unwrap()
    }

    #[tokio::test]
    async fn bytes_are_counted_and_the_greeting_is_rewritten_once() {
        let (proxy, mut stream, _) = connected(LinkSpec::default()).await;
        assert_eq!(echo(&mut stream, "my old address").await, "my new address");
        assert_eq!(echo(&mut stream, "my old address").await, "my old address");
        assert_eq!((proxy.bytes_from(ONE), proxy.bytes_from(OTHER)), (28, 28));
    }

    #[tokio::test]
    async fn one_way_cut_holds_back_data_until_healed() {
        let (proxy, mut stream, proxy_port) = connected(LinkSpec::default()).await;
        echo(&mut stream, "hello").await;
        proxy.cut(OTHER, ONE);
        let late = tokio::time::timeout(Duration::from_millis(50), echo(&mut stream, "lost?")).await;
        assert!(late.is_err());
        // A connection opened during the cut is never forwarded, even after the link heals.
        let mut dialled = TcpStream::connect((Ipv4Addr::LOCALHOST, proxy_port)).await.unwrap();
        tokio::time::sleep(Duration::from_millis(20)).await;
        proxy.heal();
        let mut answer = [0; 5];
        stream.read_exact(&mut answer).await.unwrap();
        assert_eq!(&answer, b"lost?");
        assert_eq!(dialled.read(&mut answer).await.unwrap_or(0), 0);
    }

    #[tokio::test]
    async fn bytes_of_an_unknown_process_during_a_cut_are_reported() {
        let (proxy, mut stream, _) = connected_from(LinkSpec::default(), None).await;
        echo(&mut stream, "before").await;
        proxy.cut(ONE, OTHER);
        assert_eq!(proxy.find_bypass(&[]), None);
        proxy.cut(OTHER, ONE);
        echo(&mut stream, "during").await;
        assert!(proxy.find_bypass(&[]).unwrap().starts_with("12 bytes passed the proxy"));
    }

    #[tokio::test]
    async fn delays_of_the_spec_and_of_a_degradation_add_up_and_keep_order() {
        let delay = Duration::from_millis(20);
        let (proxy, mut stream, _) = connected(LinkSpec { delay, ..LinkSpec::default() }).await;
        proxy.degrade(ONE, OTHER, Degradation { extra_delay: delay, loss: 0.0 });
        let started = Instant::now();
        assert_eq!(echo(&mut stream, "one").await, "one");
        assert!(started.elapsed() >= 3 * delay);
        for text in ["two", "three"] {
            assert_eq!(echo(&mut stream, text).await, text);
        }
    }
}
