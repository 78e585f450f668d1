//! A proxy between the nodes of a cluster, which injects network faults into their connections without needing root.
//!
//! Nodes are given the proxy's ports instead of each other's. Lost data arrives late, as if TCP had retransmitted it. A
//! cut link holds back all data and allows no new connections.

mod who;

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use protocol_core::{Degradation, LinkSpec, ReplicaId};
use protocol_data_plane::relay::{Link, relay};
use protocol_data_plane::runtime::OwnRuntime;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;

use crate::process::Processes;
use crate::wiring::PortForward;
use who::DiallerLookup;

/// The number of attempts to connect to the target. The dialling node is already connected, so a target that is not
/// listening yet must appear slow rather than down.
const MAX_DIAL_ATTEMPTS: usize = 200;
const DIAL_RETRY_DELAY: Duration = Duration::from_millis(10);

/// The links between all nodes. Connections end when it is dropped.
pub(crate) struct Proxy {
    links: Arc<ProxyLinks>,
    runtime: OwnRuntime,
}

struct ProxyLinks {
    nodes: usize,
    links: Vec<Arc<Link>>,
    processes: Arc<Processes>,
    diallers: DiallerLookup,
}

impl ProxyLinks {
    fn get(&self, from: ReplicaId, to: ReplicaId) -> &Arc<Link> {
        &self.links[from.index() * self.nodes + to.index()]
    }

    /// Returns the node that opened a connection.
    async fn dialler_of(&self, connection: &TcpStream) -> Option<ReplicaId> {
        let (theirs, ours) = (connection.peer_addr().ok()?.port(), connection.local_addr().ok()?.port());
        Some(ReplicaId(self.diallers.node(theirs, ours).await? as u32))
    }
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
        let diallers = DiallerLookup::new(nodes, move |node| known.pids_of_node(node))?;
        let links = Arc::new(ProxyLinks { nodes, links, processes, diallers });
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
        self.links.get(from, to).change(|condition| condition.cut = true);
    }

    /// Adds delay and loss to the link in one direction.
    pub(crate) fn degrade(&self, from: ReplicaId, to: ReplicaId, by: Degradation) {
        self.links.get(from, to).change(|condition| condition.degradation = by);
    }

    /// Ends all cuts and degradations.
    pub(crate) fn heal(&self) {
        self.links.links.iter().for_each(|link| link.change(|condition| *condition = Default::default()));
    }

    /// Returns the number of bytes that a node sent to the others.
    pub(crate) fn bytes_from(&self, from: ReplicaId) -> u64 {
        ReplicaId::all(self.links.nodes).map(|to| self.links.get(from, to).bytes()).sum()
    }

    /// Finds two nodes whose connection bypasses the proxy, so that faults would not affect it.
    pub(crate) fn find_bypass(&self, ports: &[Vec<u16>]) -> Option<(ReplicaId, ReplicaId)> {
        who::find_bypass(ports, |node| self.links.processes.pids_of_node(node))
            .map(|(from, to)| (ReplicaId(from as u32), ReplicaId(to as u32)))
    }
}

async fn forward_connection(links: Arc<ProxyLinks>, dialler: TcpStream, forward: PortForward) {
    let PortForward { from, to, address, port, greeting, .. } = forward;
    // A connection from an unknown process uses the target's link to itself, which is never cut.
    let from = match from {
        Some(from) => from,
        None => links.dialler_of(&dialler).await.unwrap_or(to),
    };
    let (there, back) = (links.get(from, to).clone(), links.get(to, from).clone());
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
        let (address, greeting) = (Ipv4Addr::LOCALHOST.into(), Some(("old".into(), "new".into())));
        proxy.listen(PortForward { at, from: Some(ONE), to: OTHER, address, port, greeting }).unwrap();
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
