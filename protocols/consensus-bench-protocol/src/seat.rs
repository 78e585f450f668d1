//! Clusters whose replicas have a process each: what the process of one replica knows of the others.

use std::future::Future;
use std::net::{SocketAddr, TcpListener};
use std::sync::{Arc, Mutex};
use std::time::{SystemTime, UNIX_EPOCH};

use crate::lock::locked;
use crate::replica::ReplicaId;

tokio::task_local! {
    static SEAT: Seat;
}

/// The one replica of a cluster that this process runs, and where all of them listen.
///
/// A cluster that is launched [for](Seat::launch) it starts no other replica, connects it to the others over TCP, and
/// hands back what it refuses: the clients are elsewhere, and choose whom to ask.
#[derive(Clone, Debug)]
pub struct Seat {
    replica: ReplicaId,
    addresses: Arc<[SocketAddr]>,
    /// Taken by the network.
    listener: Arc<Mutex<Option<TcpListener>>>,
}

impl Seat {
    /// The seat of a replica whose peers connect to `listener`. Addresses are by replica, its own among them.
    pub fn new(replica: ReplicaId, listener: TcpListener, addresses: Vec<SocketAddr>) -> Seat {
        Seat { replica, addresses: addresses.into(), listener: Arc::new(Mutex::new(Some(listener))) }
    }

    /// Launches a cluster of which this process runs one replica.
    pub async fn launch<F: Future>(self, launch: F) -> F::Output {
        SEAT.scope(self, launch).await
    }

    /// The seat that a cluster is being launched for; none when this process runs all replicas.
    pub(crate) fn current() -> Option<Seat> {
        SEAT.try_with(Clone::clone).ok()
    }

    /// Whether the cluster that is being launched runs this replica in this process.
    pub fn is_here(replica: ReplicaId) -> bool {
        SEAT.try_with(|seat| seat.replica == replica).unwrap_or(true)
    }

    /// Where to start with numbers that no earlier life of a replica may have used: a process does not know how far the
    /// last one got.
    #[allow(clippy::disallowed_methods, reason = "no process of virtual time has a seat")]
    pub fn first_number() -> u64 {
        let since_1970 = || SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        SEAT.try_with(|_| since_1970().as_micros() as u64).unwrap_or(1)
    }

    pub(crate) fn replica(&self) -> ReplicaId {
        self.replica
    }

    pub(crate) fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    pub(crate) fn take_listener(&self) -> Option<TcpListener> {
        locked(&self.listener).take()
    }
}
