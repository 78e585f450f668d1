//! The bookkeeping of client commands for Byzantine protocols, in which every replica receives every command.

use std::collections::BTreeMap;

use crate::command::{Command, CommandId};
use crate::replica::Slot;

/// The commands that are waiting to be ordered, sorted by id. Under [`ClientRule::Everyone`], each replica also holds
/// commands that another replica may propose, and has to find out itself which are already ordered.
///
/// `W` is the value stored for each command: the command itself, possibly with derived data such as a digest.
///
/// [`ClientRule::Everyone`]: crate::ClientRule::Everyone
#[derive(Clone, Debug)]
pub struct Pool<W = Command> {
    waiting: BTreeMap<CommandId, W>,
}

impl<W> Default for Pool<W> {
    fn default() -> Self {
        Pool { waiting: BTreeMap::new() }
    }
}

impl<W> Pool<W> {
    /// Adds a command. Returns `false` and changes nothing if a command with this id is already waiting.
    pub fn insert(&mut self, id: CommandId, command: W) -> bool {
        if self.waiting.contains_key(&id) {
            return false;
        }
        self.waiting.insert(id, command);
        true
    }

    /// Returns the value stored for a waiting command.
    pub fn get(&self, id: CommandId) -> Option<&W> {
        self.waiting.get(&id)
    }

    /// Returns whether a command with this id is waiting.
    pub fn contains(&self, id: CommandId) -> bool {
        self.waiting.contains_key(&id)
    }

    /// Returns all waiting commands, oldest id first. A leader proposes the first ones that are not in flight.
    pub fn iter(&self) -> impl Iterator<Item = (CommandId, &W)> {
        self.waiting.iter().map(|(&id, command)| (id, command))
    }

    /// Removes a command that has been ordered.
    pub fn remove(&mut self, id: CommandId) -> Option<W> {
        self.waiting.remove(&id)
    }

    /// Keeps only the commands for which `waits` returns `true`, for example after installing a snapshot that contains
    /// the others.
    pub fn retain(&mut self, mut waits: impl FnMut(CommandId) -> bool) {
        self.waiting.retain(|&id, _| waits(id));
    }

    /// Returns the number of waiting commands.
    pub fn len(&self) -> usize {
        self.waiting.len()
    }

    /// Returns whether no command is waiting.
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }
}

/// A cache of the slots of recently ordered commands. A client's request may reach some replicas only after the others
/// have ordered the command, and those replicas must answer with the same slot.
#[derive(Clone, Debug, Default)]
pub struct Places {
    /// A ring buffer indexed by id, which works because ids are dense.
    ring: Vec<Option<(CommandId, Slot)>>,
}

impl Places {
    /// The capacity of the cache. A late request for an older command gets no answer from this replica, but its client
    /// has enough answers from the others.
    pub const REMEMBERED: u64 = 1 << 14;

    /// Creates an empty cache at full capacity, so that it never allocates again.
    pub fn with_room() -> Self {
        Places { ring: vec![None; Self::REMEMBERED as usize] }
    }

    /// Stores a command's slot, possibly evicting a much older command.
    pub fn remember(&mut self, id: CommandId, slot: Slot) {
        let index = (id.0 % Self::REMEMBERED) as usize;
        if index >= self.ring.len() {
            self.ring.resize(index + 1, None);
        }
        self.ring[index] = Some((id, slot));
    }

    /// Returns a command's slot, if it is still in the cache.
    pub fn of(&self, id: CommandId) -> Option<Slot> {
        let place = self.ring.get((id.0 % Self::REMEMBERED) as usize)?.as_ref();
        place.filter(|(known, _)| *known == id).map(|&(_, slot)| slot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pool_keeps_commands_in_id_order_until_removed() {
        let mut pool = Pool::default();
        for id in [3, 1, 2].map(CommandId) {
            assert!(pool.insert(id, "first"));
            assert!(!pool.insert(id, "second"));
        }
        let all = |pool: &Pool<&'static str>| pool.iter().map(|(id, &what)| (id.0, what)).collect::<Vec<_>>();
        assert_eq!(all(&pool), [(1, "first"), (2, "first"), (3, "first")]);
        assert_eq!(pool.remove(CommandId(1)), Some("first"));
        pool.retain(|id| id != CommandId(2));
        assert_eq!(all(&pool), [(3, "first")]);
        assert_eq!((pool.len(), pool.is_empty()), (1, false));
        assert_eq!((pool.contains(CommandId(2)), pool.get(CommandId(3))), (false, Some(&"first")));
    }

    #[test]
    fn slot_cache_evicts_old_commands() {
        for mut places in [Places::default(), Places::with_room()] {
            places.remember(CommandId(5), Slot(9));
            assert_eq!((places.of(CommandId(5)), places.of(CommandId(6))), (Some(Slot(9)), None));
            places.remember(CommandId(5 + Places::REMEMBERED), Slot(10));
            assert_eq!(places.of(CommandId(5)), None);
            assert_eq!(places.of(CommandId(5 + Places::REMEMBERED)), Some(Slot(10)));
        }
    }
}
