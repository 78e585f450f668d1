//! Clients' updates, as custom broadcasts of the library.

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use foca::{BroadcastHandler, Invalidates};
use protocol_core::{Command, CommandId, IdSet, WireError, locked};

use crate::identity::Member;

/// The broadcast handler, which tracks which updates are new. The library owns the handler and does not expose it, so
/// updates from peers reach the adapter through a shared buffer.
#[derive(Debug, Default)]
pub struct Updates {
    seen: IdSet,
    received: Received,
}

/// The shared buffer of updates that have arrived from peers and have not been taken yet.
#[derive(Clone, Debug, Default)]
pub struct Received(Arc<Mutex<Vec<Command>>>);

/// The id of a broadcast. A broadcast invalidates only others with the same id.
#[derive(Clone, Copy, Debug)]
pub struct Key(CommandId);

impl Invalidates for Key {
    fn invalidates(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl Updates {
    /// Returns the shared buffer of new updates.
    pub fn received(&self) -> Received {
        self.received.clone()
    }
}

impl Received {
    fn push(&self, command: Command) {
        locked(&self.0).push(command);
    }

    /// Removes and returns the updates, oldest first.
    pub fn take(&self) -> Vec<Command> {
        std::mem::take(&mut *locked(&self.0))
    }
}

impl BroadcastHandler<Member> for Updates {
    type Key = Key;
    type Error = WireError;

    fn receive_item(&mut self, data: &[u8], sender: Option<&Member>) -> Result<Option<Key>, WireError> {
        let command = Command::from_encoded(Bytes::copy_from_slice(data))?;
        let id = command.id();
        if !self.seen.insert(id) {
            return Ok(None);
        }
        if sender.is_some() {
            self.received.push(command);
        }
        Ok(Some(Key(id)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn updates_are_deduplicated_and_buffered_only_from_peers() {
        let mut updates = Updates::default();
        let peer = Member { replica: 1, life: 0 };
        let received = updates.received();
        let [first, second] = [1, 2].map(|id| Command::new(CommandId(id), b"update"));
        assert!(updates.receive_item(first.encoded(), Some(&peer)).unwrap().is_some());
        assert!(updates.receive_item(first.encoded(), Some(&peer)).unwrap().is_none());
        assert!(updates.receive_item(second.encoded(), None).unwrap().is_some());
        assert_eq!(received.take(), [first]);
        assert_eq!(received.take(), []);
        assert!(updates.receive_item(b"short", Some(&peer)).is_err());
    }
}
