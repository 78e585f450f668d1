//! The conversion between messages and frames. Sockets and their tasks do not depend on the message type, so they are
//! compiled once rather than with every adapter.

use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::{FRAME_HEADER_BYTES, Inbox};
use crate::replica::ReplicaId;
use crate::wire::{Message, WireError};

/// The maximum number of messages encoded into one write.
const MAX_MESSAGES_PER_WRITE: usize = 256;

/// The inboxes of all replicas.
pub(super) trait Inboxes: Send + Sync {
    fn replicas(&self) -> usize;
    fn deliver(&self, from: ReplicaId, to: ReplicaId, frame: Bytes) -> Result<(), WireError>;
}

impl<M: Message> Inboxes for Vec<Inbox<M>> {
    fn replicas(&self) -> usize {
        self.len()
    }

    fn deliver(&self, from: ReplicaId, to: ReplicaId, frame: Bytes) -> Result<(), WireError> {
        M::decode(frame).map(|message| self[to.index()](from, message))
    }
}

/// The messages that wait for one connection.
pub(super) trait Outbox: Send {
    /// Appends the next messages to `buffer` as frames. Returns `false` once the queue is closed and empty.
    fn poll_frames(&mut self, context: &mut Context<'_>, buffer: &mut Vec<u8>) -> Poll<bool>;
    fn clear(&mut self);
    fn is_closed(&self) -> bool;
}

struct Queue<M> {
    messages: UnboundedReceiver<M>,
    batch: Vec<M>,
}

impl<M: Message> Outbox for Queue<M> {
    fn poll_frames(&mut self, context: &mut Context<'_>, buffer: &mut Vec<u8>) -> Poll<bool> {
        let count = ready!(self.messages.poll_recv_many(context, &mut self.batch, MAX_MESSAGES_PER_WRITE));
        for message in self.batch.drain(..) {
            let start = buffer.len();
            buffer.extend_from_slice(&[0; FRAME_HEADER_BYTES]);
            message.encode(buffer);
            let length = (buffer.len() - start - FRAME_HEADER_BYTES) as u32;
            buffer[start..start + FRAME_HEADER_BYTES].copy_from_slice(&length.to_be_bytes());
        }
        Poll::Ready(count > 0)
    }

    fn clear(&mut self) {
        while self.messages.try_recv().is_ok() {}
    }

    fn is_closed(&self) -> bool {
        self.messages.is_closed()
    }
}

/// The inboxes and outboxes that the sockets must connect.
pub(super) struct Endpoints {
    pub(super) inboxes: Arc<dyn Inboxes>,
    /// The outboxes, each with its sender and its receiver.
    pub(super) outboxes: Vec<(ReplicaId, ReplicaId, Box<dyn Outbox>)>,
}

/// The sending ends of the outboxes.
pub(super) struct Senders<M> {
    replicas: usize,
    /// The senders, indexed by `from * replicas + to`. A replica has no sender to itself.
    senders: Vec<Option<UnboundedSender<M>>>,
}

impl<M: Message> Senders<M> {
    /// Creates an outbox for every ordered pair of replicas, or just for the pairs whose sender is `only`.
    pub(super) fn new(inboxes: Vec<Inbox<M>>, only: Option<ReplicaId>) -> (Self, Endpoints) {
        let replicas = inboxes.len();
        let mut ends = Endpoints { inboxes: Arc::new(inboxes), outboxes: Vec::new() };
        let mut senders = Vec::new();
        for from in ReplicaId::all(replicas) {
            for to in ReplicaId::all(replicas) {
                senders.push((from != to && only.is_none_or(|only| only == from)).then(|| {
                    let (sender, messages) = unbounded_channel();
                    let queue = Queue { messages, batch: Vec::with_capacity(MAX_MESSAGES_PER_WRITE) };
                    ends.outboxes.push((from, to, Box::new(queue)));
                    sender
                }));
            }
        }
        (Senders { replicas, senders }, ends)
    }

    pub(super) fn send(&self, from: ReplicaId, to: ReplicaId, message: M) {
        if let Some(Some(sender)) = self.senders.get(from.index() * self.replicas + to.index()) {
            sender.send(message).ok();
        }
    }
}
