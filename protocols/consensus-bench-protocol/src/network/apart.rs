//! The connections of a replica whose peers run in their own processes, which may exit and restart.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;

use super::codec::{Inboxes, Outbox};
use super::frames::{connect, read_frames, read_peer_id, write_frames};
use crate::lock::locked;
use crate::notices;
use crate::replica::ReplicaId;

/// The interval between attempts to connect to a peer that is not listening.
const RETRY_INTERVAL: Duration = Duration::from_millis(10);

/// The number of times that a starting replica checks for its peers before it continues without the missing ones.
const MAX_PEER_POLLS: u32 = 50;

/// A callback for whenever the link to a peer comes up or breaks.
pub(super) type LinkCallback = Box<dyn Fn(ReplicaId, bool) + Send + Sync>;

/// The connection state of all peers. A link is up while both of its directions are connected.
#[derive(Default)]
pub(super) struct Peers {
    /// The numbers of incoming and outgoing connections, indexed by peer.
    up: Mutex<Vec<[u32; 2]>>,
    pub(super) on_link: OnceLock<LinkCallback>,
}

#[derive(Clone, Copy)]
enum Direction {
    Incoming,
    Outgoing,
}

impl Peers {
    pub(super) fn new(replicas: usize) -> Self {
        Peers { up: Mutex::new(vec![[0; 2]; replicas]), on_link: OnceLock::new() }
    }

    /// Waits until all peers of a replica are connected. The wait is short, because some peers may be down.
    pub(super) async fn wait_until_connected(&self, own: ReplicaId) {
        let all_are_up = || {
            let up = locked(&self.up);
            up.iter().enumerate().all(|(peer, counts)| {
                peer == own.index() || counts.iter().all(|&connections| connections > 0)
            })
        };
        for _ in 0..MAX_PEER_POLLS {
            if all_are_up() {
                return;
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    /// Counts the opening or closing of a connection. A new connection may open before the old one has closed.
    fn count_connection(&self, peer: ReplicaId, direction: Direction, begins: bool) {
        let changed = {
            let mut up = locked(&self.up);
            let peer = &mut up[peer.index()];
            let was_up = peer.iter().all(|&connections| connections > 0);
            let connections = &mut peer[direction as usize];
            *connections = if begins { *connections + 1 } else { connections.saturating_sub(1) };
            let is_up = peer.iter().all(|&connections| connections > 0);
            // A restarted peer may connect before the end of its previous connection is detected.
            let is_another = begins && peer[direction as usize] > 1;
            (was_up != is_up || is_another).then_some(is_up)
        };
        if let (Some(is_up), Some(tell)) = (changed, self.on_link.get()) {
            tell(peer, is_up);
        }
    }
}

/// Reads from every peer that connects.
pub(super) async fn accept(
    listener: TcpListener,
    to: ReplicaId,
    inboxes: Arc<dyn Inboxes>,
    peers: Arc<Peers>,
) {
    let mut readers = tokio::task::JoinSet::new();
    while let Ok((mut stream, _)) = listener.accept().await {
        let inboxes = inboxes.clone();
        let peers = peers.clone();
        readers.spawn(async move {
            let from = match read_peer_id(&mut stream, inboxes.replicas()).await {
                Ok(from) => from,
                Err(error) => return notices::print(format_args!("replica {to}: {error}")),
            };
            peers.count_connection(from, Direction::Incoming, true);
            // A peer whose process exits may reset its connections.
            if let Err(error) = read_frames(stream, from, to, &*inboxes).await
                && error.kind() == std::io::ErrorKind::Other
            {
                notices::print(format_args!("replica {to}: connection from replica {from} lost: {error}"));
            }
            peers.count_connection(from, Direction::Incoming, false);
        });
    }
}

/// Sends to a peer, reconnecting as needed. Messages that are sent while the peer is not listening are lost.
pub(super) async fn send(
    from: ReplicaId,
    to: ReplicaId,
    address: SocketAddr,
    mut outbox: Box<dyn Outbox>,
    peers: Arc<Peers>,
) {
    while !outbox.is_closed() {
        let Ok(stream) = connect(from, address).await else {
            tokio::time::sleep(RETRY_INTERVAL).await;
            outbox.clear();
            continue;
        };
        let (mut answers, stream) = stream.into_split();
        peers.count_connection(to, Direction::Outgoing, true);
        tokio::select! {
            () = write_frames(stream, &mut *outbox) => {}
            // The peer never writes to this connection, so the read completes only when it closes.
            _ = answers.read_u8() => {}
        }
        peers.count_connection(to, Direction::Outgoing, false);
    }
}
