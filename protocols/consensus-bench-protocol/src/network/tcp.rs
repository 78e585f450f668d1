//! Sockets between replicas: one connection per ordered pair, frames of `u32 length ++ message`.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use futures::future::BoxFuture;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinHandle};

use super::apart::{self, Peers};
use super::codec::{Endpoints, Inboxes};
use super::frames::{connect, read_frames, read_peer_id, write_frames};
use crate::launch_error::LaunchError;
use crate::replica::ReplicaId;
use crate::seat::Seat;
use crate::{notices, open_files};

/// All connections of a cluster.
#[derive(Default)]
pub(super) struct TcpLinks {
    tasks: Vec<AbortHandle>,
}

impl TcpLinks {
    /// Opens a listener for every replica, and connects every pair. The future is boxed so that it is not compiled
    /// again with every caller.
    pub(super) fn open(
        address: IpAddr,
        base_port: Option<u16>,
        ends: Endpoints,
    ) -> BoxFuture<'static, Result<Self, LaunchError>> {
        Box::pin(TcpLinks::connect_all(address, base_port, ends))
    }

    async fn connect_all(
        address: IpAddr,
        base_port: Option<u16>,
        ends: Endpoints,
    ) -> Result<Self, LaunchError> {
        let Endpoints { inboxes, outboxes } = ends;
        open_files::reserve(open_files::of_tcp_links(inboxes.replicas()))
            .map_err(|source| LaunchError::Network { address: address.to_string(), source })?;
        let mut links = TcpLinks::default();
        let mut addresses = Vec::new();
        for to in ReplicaId::all(inboxes.replicas()) {
            let port = match base_port {
                Some(base) => base.checked_add(to.0 as u16).ok_or_else(|| {
                    network_error(
                        SocketAddr::new(address, base),
                        io::Error::other("the port numbers would exceed 65535"),
                    )
                })?,
                None => 0,
            };
            let wanted = SocketAddr::new(address, port);
            let listener = TcpListener::bind(wanted).await.map_err(|source| network_error(wanted, source))?;
            addresses.push(listener.local_addr().map_err(|source| network_error(wanted, source))?);
            links.track_task(tokio::spawn(accept(listener, to, inboxes.clone())));
        }
        for (from, to, mut outbox) in outboxes {
            let to = addresses[to.index()];
            let stream = connect(from, to).await.map_err(|source| network_error(to, source))?;
            links.track_task(tokio::spawn(async move { write_frames(stream, &mut *outbox).await }));
        }
        Ok(links)
    }

    /// Listens for the replica of this process, and keeps it connected to its peers as they stop and restart.
    pub(super) fn for_seat(seat: &Seat, ends: Endpoints, peers: Arc<Peers>) -> Result<Self, LaunchError> {
        let own = seat.replica();
        let address = seat.addresses()[own.index()];
        open_files::reserve(2 * seat.addresses().len()).map_err(|source| network_error(address, source))?;
        let listener =
            seat.take_listener().ok_or_else(|| io::Error::other("a seat can be used for only one launch"));
        let listener = listener.and_then(|listener| {
            listener.set_nonblocking(true)?;
            TcpListener::from_std(listener)
        });
        let listener = listener.map_err(|source| network_error(address, source))?;
        let mut links = TcpLinks::default();
        links.track_task(tokio::spawn(apart::accept(listener, own, ends.inboxes, peers.clone())));
        for (from, to, outbox) in ends.outboxes {
            let address = seat.addresses()[to.index()];
            links.track_task(tokio::spawn(apart::send(from, to, address, outbox, peers.clone())));
        }
        Ok(links)
    }

    /// Ends all tasks, which closes listeners and connections.
    pub(super) fn close(&self) {
        self.tasks.iter().for_each(AbortHandle::abort);
    }

    fn track_task(&mut self, task: JoinHandle<()>) {
        self.tasks.push(task.abort_handle());
    }
}

impl Drop for TcpLinks {
    fn drop(&mut self) {
        self.close();
    }
}

fn network_error(address: SocketAddr, source: io::Error) -> LaunchError {
    LaunchError::Network { address: address.to_string(), source }
}

/// Reads from every peer that connects. The reader tasks end when this task does.
async fn accept(listener: TcpListener, to: ReplicaId, inboxes: Arc<dyn Inboxes>) {
    let mut readers = tokio::task::JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        let inboxes = inboxes.clone();
        readers.spawn(async move {
            if let Err(error) = read_connection(stream, to, &*inboxes).await {
                notices::print(format_args!("replica {to}: connection lost: {error}"));
            }
        });
    }
}

async fn read_connection(mut stream: TcpStream, to: ReplicaId, inboxes: &dyn Inboxes) -> io::Result<()> {
    let from = read_peer_id(&mut stream, inboxes.replicas()).await?;
    read_frames(stream, from, to, inboxes).await
}
