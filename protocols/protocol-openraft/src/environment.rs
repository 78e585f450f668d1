//! The type parameter of the released types. It has a single value, because the library is compiled once for both clocks.

use std::fmt::Debug;
use std::time::Instant;

use openraft::AsyncRuntime;
use openraft::raft::ClientWriteResult;
use protocol_core::simulation::Step;
use protocol_core::{Network, ReplicaId, Wal};

use crate::gate::{GatedRuntime, GatedTasks};
use crate::responder::RequestTicket;
use crate::types::{Rpc, TypeConfig};

/// The runtime of the library and the types that belong to it. [`RealTime`] is the only implementation.
///
/// The adapter does not use the hidden items, which stay for compatibility.
pub trait Environment: Copy + Debug + Default + Ord + Send + Sync + 'static {
    /// The library's runtime.
    type Runtime: AsyncRuntime;
    #[doc(hidden)]
    type Network: Clone + Send + Sync + 'static;
    #[doc(hidden)]
    type Tasks: Send + Sync + 'static;
    #[doc(hidden)]
    type Journal: Send + 'static;
    /// The handle for answering one request.
    type Ticket: Ticket<Self>;
    /// A point in time in the state machine's answers.
    type Moment: Copy + Debug + Send + Sync + 'static;

    #[doc(hidden)]
    const NOTES_PHASES: bool;

    /// Returns the current time.
    fn moment() -> Self::Moment;

    #[doc(hidden)]
    fn applied_one() -> Option<Self::Moment>;

    #[doc(hidden)]
    fn show(_step: impl FnOnce() -> Step) {}
}

/// The handle for answering one request. If it is dropped unused, for example when the library stops, the request goes
/// back to its client.
pub trait Ticket<E: Environment>: Send + 'static {
    /// Records that the library has committed the request.
    fn committed(&mut self);

    /// Answers the request with the library's result.
    fn complete(self, result: ClientWriteResult<TypeConfig<E>>);

    /// Answers a read. Call this once the application has applied all entries that the read must see.
    fn read(self);

    /// Redirects the client to another replica.
    fn refuse(self, leader: Option<ReplicaId>);
}

/// Tokio's clock and tasks. On the tokio host they can also be simulated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct RealTime;

impl Environment for RealTime {
    type Runtime = GatedRuntime;
    type Ticket = RequestTicket;
    type Moment = Instant;

    #[expect(clippy::disallowed_methods, reason = "the host replaces this clock in virtual time")]
    fn moment() -> Instant {
        Instant::now()
    }

    type Network = Network<Rpc>;
    type Tasks = GatedTasks;
    type Journal = Wal;
    const NOTES_PHASES: bool = true;

    fn applied_one() -> Option<Instant> {
        None
    }
}
