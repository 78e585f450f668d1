//! A proxy between the nodes of a cluster: does to their connections what a bad network does, without root.
//!
//! Nodes are told the proxy's ports instead of each other's. What a link loses arrives later, as TCP sends it again; a
//! cut link holds everything back, and nobody can connect over it.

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
use crate::wiring::Door;
use who::Diallers;

/// The dialler is connected already, so a node that does not listen yet must look slow and not gone.
const DIALS: usize = 200;
const BETWEEN_DIALS: Duration = Duration::from_millis(10);

/// The links between all nodes. Connections end when it is dropped.
pub(crate) struct Proxy {
    links: Arc<Links>,
    runtime: OwnRuntime,
}

struct Links {
    nodes: usize,
    links: Vec<Arc<Link>>,
    processes: Arc<Processes>,
    diallers: Diallers,
}

impl Links {
    fn get(&self, from: ReplicaId, to: ReplicaId) -> &Arc<Link> {
        &self.links[from.index() * self.nodes + to.index()]
    }

    /// The node that opened a connection.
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
        let diallers = Diallers::new(nodes, move |node| known.of_node(node))?;
        let links = Arc::new(Links { nodes, links, processes, diallers });
        Ok(Proxy { links, runtime: OwnRuntime::new("links")? })
    }

    /// The runtime that connections are served on.
    pub(crate) fn runtime(&self) -> &Handle {
        self.runtime.handle()
    }

    /// Lets connections to a port of this machine through.
    pub(crate) fn open(&self, door: Door) -> io::Result<()> {
        let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, door.at)).map_err(|error| {
            io::Error::new(error.kind(), format!("the proxy can't listen at port {}: {error}", door.at))
        })?;
        listener.set_nonblocking(true)?;
        let _inside = self.runtime.handle().enter();
        let listener = TcpListener::from_std(listener)?;
        let links = self.links.clone();
        self.runtime.handle().spawn(async move {
            loop {
                match listener.accept().await {
                    Ok((dialler, _)) => drop(tokio::spawn(connect(links.clone(), dialler, door.clone()))),
                    // Out of files, for a while.
                    Err(_) => tokio::time::sleep(BETWEEN_DIALS).await,
                }
            }
        });
        Ok(())
    }

    /// Nothing arrives one way any more.
    pub(crate) fn cut(&self, from: ReplicaId, to: ReplicaId) {
        self.links.get(from, to).change(|condition| condition.cut = true);
    }

    /// Everything takes longer one way.
    pub(crate) fn degrade(&self, from: ReplicaId, to: ReplicaId, by: Degradation) {
        self.links.get(from, to).change(|condition| condition.degradation = by);
    }

    /// All cuts and degradations end.
    pub(crate) fn heal(&self) {
        self.links.links.iter().for_each(|link| link.change(|condition| *condition = Default::default()));
    }

    /// Bytes that a node sent to the others.
    pub(crate) fn bytes_from(&self, from: ReplicaId) -> u64 {
        ReplicaId::all(self.links.nodes).map(|to| self.links.get(from, to).bytes()).sum()
    }

    /// A connection between two nodes that does not come through here: faults would not reach it.
    pub(crate) fn bypass(&self, ports: &[Vec<u16>]) -> Option<(ReplicaId, ReplicaId)> {
        who::past_the_proxy(ports, |node| self.links.processes.of_node(node))
            .map(|(from, to)| (ReplicaId(from as u32), ReplicaId(to as u32)))
    }
}

async fn connect(links: Arc<Links>, dialler: TcpStream, door: Door) {
    let Door { from, to, address, port, greeting, .. } = door;
    // A stranger is let through as if it were the node itself: that link is never cut.
    let from = match from {
        Some(from) => from,
        None => links.dialler_of(&dialler).await.unwrap_or(to),
    };
    let (there, back) = (links.get(from, to).clone(), links.get(to, from).clone());
    // A handshake needs both directions. The system has accepted already, so the dialler waits in vain, and has to dial
    // again later: letting old dials through then would bring the node a crowd of connections that nobody holds any more.
    if there.is_cut() || back.is_cut() {
        there.until_whole().await;
        back.until_whole().await;
        return;
    }
    let Some(target) = dial((address, port).into()).await else { return };
    relay(dialler, target, [there, back], greeting);
}

async fn dial(address: SocketAddr) -> Option<TcpStream> {
    for _ in 0..DIALS {
        if let Ok(stream) = TcpStream::connect(address).await {
            return Some(stream);
        }
        tokio::time::sleep(BETWEEN_DIALS).await;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ports::Part;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    const ONE: ReplicaId = ReplicaId(0);
    const OTHER: ReplicaId = ReplicaId(1);

    /// A proxy before a server that sends back what it gets, and a connection to it.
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
        let at = crate::ports::free(1, Part::of(0, 1)).unwrap()[0];
        let (address, greeting) = (Ipv4Addr::LOCALHOST.into(), Some(("old".into(), "new".into())));
        proxy.open(Door { at, from: Some(ONE), to: OTHER, address, port, greeting }).unwrap();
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
    async fn what_passes_is_counted_and_a_greeting_changed_once() {
        let (proxy, mut stream, _) = connected(LinkSpec::default()).await;
        assert_eq!(echo(&mut stream, "my old address").await, "my new address");
        assert_eq!(echo(&mut stream, "my old address").await, "my old address");
        assert_eq!((proxy.bytes_from(ONE), proxy.bytes_from(OTHER)), (28, 28));
    }

    #[tokio::test]
    async fn a_cut_one_way_holds_back_what_arrives_when_it_is_healed() {
        let (proxy, mut stream, door) = connected(LinkSpec::default()).await;
        echo(&mut stream, "hello").await;
        proxy.cut(OTHER, ONE);
        let late = tokio::time::timeout(Duration::from_millis(50), echo(&mut stream, "lost?")).await;
        assert!(late.is_err());
        // A node that dials during the cut gets no connection out of it, also later.
        let mut dialled = TcpStream::connect((Ipv4Addr::LOCALHOST, door)).await.unwrap();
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
