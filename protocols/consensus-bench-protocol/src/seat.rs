//! Support for clusters in which each replica runs in its own process.

use std::future::Future;
use std::net::{SocketAddr, TcpListener};
use std::sync::{Arc, Mutex};
use std::time::{SystemTime, UNIX_EPOCH};

use crate::lock::locked;
use crate::replica::ReplicaId;

tokio::task_local! {
    static SEAT: Seat;
}

/// The place of this process in a cluster: the one replica that it runs, and the addresses of all replicas.
///
/// A cluster that is [launched with a seat](Seat::launch) starts only that replica, and connects it to the others over
/// TCP. It returns rejected requests instead of retrying them, because the clients are in another process and choose
/// the replica themselves.
#[derive(Clone, Debug)]
pub struct Seat {
    replica: ReplicaId,
    addresses: Arc<[SocketAddr]>,
    /// The listener, until the network takes it.
    listener: Arc<Mutex<Option<TcpListener>>>,
}

impl Seat {
    /// Creates the seat of a replica whose peers connect to `listener`. `addresses` is indexed by replica, and includes
    /// this replica's address.
    pub fn new(replica: ReplicaId, listener: TcpListener, addresses: Vec<SocketAddr>) -> Seat {
        Seat { replica, addresses: addresses.into(), listener: Arc::new(Mutex::new(Some(listener))) }
    }

    /// Runs the future `launch` with this seat, so that the cluster that it launches runs only this replica.
    pub async fn launch<F: Future>(self, launch: F) -> F::Output {
        SEAT.scope(self, launch).await
    }

    /// Returns the seat of the current launch, or `None` if this process runs all replicas.
    pub(crate) fn current() -> Option<Seat> {
        SEAT.try_with(Clone::clone).ok()
    }

    /// Returns whether the cluster that is being launched runs `replica` in this process.
    pub fn is_here(replica: ReplicaId) -> bool {
        SEAT.try_with(|seat| seat.replica == replica).unwrap_or(true)
    }

    /// Returns a starting value for sequence numbers that must not repeat across restarts of a replica. A new process
    /// does not know which numbers its predecessor used.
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
