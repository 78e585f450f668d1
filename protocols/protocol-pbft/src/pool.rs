//! The client requests that are waiting for execution, and the slots of recently executed ones.

use std::collections::VecDeque;

use protocol_core::{Command, CommandId, Places, Slot};

use crate::authenticator::Digest;
use crate::batch::Entry;
use crate::log::Request;

/// A request that has a valid client seal and has not been executed yet.
#[derive(Clone, Debug)]
struct PendingRequest {
    command: Command,
    digest: Digest,
}

/// All requests that this replica knows of.
#[derive(Debug)]
pub(crate) struct Pool {
    waiting: protocol_core::Pool<PendingRequest>,
    /// Requests that this replica, as primary, has yet to propose. Some may be executed already.
    queue: VecDeque<CommandId>,
    /// The slots of recently executed requests, for replies to clients that ask late.
    answers: Places,
}

impl Pool {
    pub(crate) fn new() -> Self {
        Pool { waiting: Default::default(), queue: VecDeque::new(), answers: Places::with_room() }
    }

    /// Adds a request. Returns `false` if one with the same id is already waiting.
    pub(crate) fn insert(&mut self, command: Command, digest: Digest) -> bool {
        self.waiting.insert(command.id(), PendingRequest { command, digest })
    }

    /// Returns the waiting request whose id and digest match `entry`.
    pub(crate) fn find(&self, entry: &Entry) -> Option<Request> {
        let waiting = self.waiting.get(entry.id).filter(|waiting| waiting.digest == entry.digest)?;
        Some(Request { command: waiting.command.clone(), authentic: true })
    }

    pub(crate) fn executed(&mut self, id: CommandId, slot: Slot) {
        self.waiting.remove(id);
        self.answers.remember(id, slot);
    }

    /// Returns the slot in which a request was executed, if it is still cached.
    pub(crate) fn answer(&self, id: CommandId) -> Option<Slot> {
        self.answers.of(id)
    }

    pub(crate) fn retain(&mut self, keep: impl FnMut(CommandId) -> bool) {
        self.waiting.retain(keep);
    }

    pub(crate) fn is_waiting(&self, id: CommandId) -> bool {
        self.waiting.contains(id)
    }

    /// Returns the smallest id of a waiting request, which is approximately the oldest one.
    pub(crate) fn oldest(&self) -> Option<CommandId> {
        self.waiting.iter().next().map(|(id, _)| id)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Queues a request for this replica to propose.
    pub(crate) fn enqueue(&mut self, id: CommandId) {
        self.queue.push_back(id);
    }

    /// Refills the queue with all waiting requests, except those for which `under_way` returns `true`.
    pub(crate) fn requeue(&mut self, mut under_way: impl FnMut(CommandId) -> bool) {
        self.queue.clear();
        self.queue.extend(self.waiting.iter().map(|(id, _)| id).filter(|&id| !under_way(id)));
    }

    pub(crate) fn clear_queue(&mut self) {
        self.queue.clear();
    }

    /// Removes and returns at most `most` requests to propose next.
    pub(crate) fn next_batch(&mut self, most: usize) -> Vec<Entry> {
        let mut entries = Vec::with_capacity(most.min(self.queue.len()));
        while entries.len() < most {
            let Some(id) = self.queue.pop_front() else { break };
            if let Some(waiting) = self.waiting.get(id) {
                entries.push(Entry { id, digest: waiting.digest });
            }
        }
        entries
    }
}
