//! Connections of one replica whose peers have processes of their own, which may end and come back.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;

use super::codec::{Inboxes, Outbox};
use super::frames::{connect, greeted, read_frames, write};
use crate::lock::locked;
use crate::replica::ReplicaId;

/// Between two attempts to reach a peer that does not listen.
const AGAIN_AFTER: Duration = Duration::from_millis(10);

/// How often a replica that starts looks for its peers before it goes on without some.
const GATHER_LOOKS: u32 = 50;

/// Told whenever the link to a peer comes up or breaks.
pub(super) type OnLink = Box<dyn Fn(ReplicaId, bool) + Send + Sync>;

/// Which peers are connected. A link is up while both its directions are.
#[derive(Default)]
pub(super) struct Peers {
    /// By peer: connections from it, and to it.
    up: Mutex<Vec<[u32; 2]>>,
    pub(super) on_link: OnceLock<OnLink>,
}

#[derive(Clone, Copy)]
enum Direction {
    From,
    To,
}

impl Peers {
    pub(super) fn new(replicas: usize) -> Self {
        Peers { up: Mutex::new(vec![[0; 2]; replicas]), on_link: OnceLock::new() }
    }

    /// Waits until all peers of a replica are connected, but not long: some may be down.
    pub(super) async fn gather(&self, own: ReplicaId) {
        let all_are_up = || {
            let up = locked(&self.up);
            up.iter().enumerate().all(|(peer, counts)| {
                peer == own.index() || counts.iter().all(|&connections| connections > 0)
            })
        };
        for _ in 0..GATHER_LOOKS {
            if all_are_up() {
                return;
            }
            tokio::time::sleep(AGAIN_AFTER).await;
        }
    }

    /// Counts a connection more or less. Between two of them one more may have begun than ended.
    fn count(&self, peer: ReplicaId, direction: Direction, begins: bool) {
        let changed = {
            let mut up = locked(&self.up);
            let peer = &mut up[peer.index()];
            let was_up = peer.iter().all(|&connections| connections > 0);
            let connections = &mut peer[direction as usize];
            *connections = if begins { *connections + 1 } else { connections.saturating_sub(1) };
            let is_up = peer.iter().all(|&connections| connections > 0);
            // A peer that comes back may connect before the end of its last connection is noticed.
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
        let (inboxes, peers) = (inboxes.clone(), peers.clone());
        readers.spawn(async move {
            let from = match greeted(&mut stream, inboxes.replicas()).await {
                Ok(from) => from,
                Err(error) => return eprintln!("replica {to}: {error}"),
            };
            peers.count(from, Direction::From, true);
            // A peer whose process ends may reset its connections.
            if let Err(error) = read_frames(stream, from, to, &*inboxes).await
                && error.kind() == std::io::ErrorKind::Other
            {
                eprintln!("replica {to}: connection from replica {from} lost: {error}");
            }
            peers.count(from, Direction::From, false);
        });
    }
}

/// Sends to a peer, whenever it listens. What is sent while it does not is lost.
pub(super) async fn send(
    from: ReplicaId,
    to: ReplicaId,
    address: SocketAddr,
    mut outbox: Box<dyn Outbox>,
    peers: Arc<Peers>,
) {
    while !outbox.is_closed() {
        let Ok(stream) = connect(from, address).await else {
            tokio::time::sleep(AGAIN_AFTER).await;
            outbox.clear();
            continue;
        };
        let (mut answers, stream) = stream.into_split();
        peers.count(to, Direction::To, true);
        tokio::select! {
            () = write(stream, &mut *outbox) => {}
            // Nothing is ever sent this way, so it only ends.
            _ = answers.read_u8() => {}
        }
        peers.count(to, Direction::To, false);
    }
}
