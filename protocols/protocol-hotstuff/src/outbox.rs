//! The outputs of the library's threads for their replica, in the order in which they were produced.

use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, OnceLock};
use std::task::Waker;

use protocol_core::{Encoded, ReplicaId};

use crate::messages::{Packet, Writes};

pub(crate) enum Output {
    /// A message to one replica, or to all others if there is no id.
    Send(Option<ReplicaId>, Encoded<Packet>),
    Persist(Encoded<Writes>),
    /// A block with this many commands was proposed.
    Proposed(u64),
    Panicked,
}

#[derive(Clone)]
pub(crate) struct Outbox {
    outputs: Sender<Output>,
    waker: Arc<OnceLock<Waker>>,
}

impl Outbox {
    pub(crate) fn new() -> (Self, Receiver<Output>) {
        let (outputs, receiver) = channel();
        (Outbox { outputs, waker: Arc::default() }, receiver)
    }

    pub(crate) fn wake_with(&self, waker: Waker) {
        self.waker.get_or_init(|| waker);
    }

    /// Queues an output. After a crash the threads run for a moment longer, and their outputs are discarded.
    pub(crate) fn put(&self, output: Output) {
        if let (Ok(()), Some(waker)) = (self.outputs.send(output), self.waker.get()) {
            waker.wake_by_ref();
        }
    }
}
