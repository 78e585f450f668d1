//! Clients' commands where every replica is given all of them, because some may be Byzantine.

use std::collections::BTreeMap;

use crate::command::{Command, CommandId};
use crate::replica::Slot;

/// Commands that wait to be ordered, oldest id first. Under [`ClientRule::Everyone`] each replica holds those that
/// another one may propose, and finds out by itself what is ordered already.
///
/// `W` is what a replica keeps of each: the command, or also what it found out about it, such as a digest.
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
    /// Takes a command in; false, and no change, when one of this id waits already.
    pub fn insert(&mut self, id: CommandId, command: W) -> bool {
        if self.waiting.contains_key(&id) {
            return false;
        }
        self.waiting.insert(id, command);
        true
    }

    /// What is kept of a command that waits.
    pub fn get(&self, id: CommandId) -> Option<&W> {
        self.waiting.get(&id)
    }

    /// Whether a command of this id waits.
    pub fn contains(&self, id: CommandId) -> bool {
        self.waiting.contains_key(&id)
    }

    /// All that wait, oldest id first. A leader proposes the first of them that are not under way.
    pub fn iter(&self) -> impl Iterator<Item = (CommandId, &W)> {
        self.waiting.iter().map(|(&id, command)| (id, command))
    }

    /// Takes out a command that was ordered.
    pub fn remove(&mut self, id: CommandId) -> Option<W> {
        self.waiting.remove(&id)
    }

    /// Keeps those for which `waits` holds, as after a snapshot that has the others.
    pub fn retain(&mut self, mut waits: impl FnMut(CommandId) -> bool) {
        self.waiting.retain(|&id, _| waits(id));
    }

    /// How many wait.
    pub fn len(&self) -> usize {
        self.waiting.len()
    }

    /// Whether none waits.
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }
}

/// Where the latest commands were ordered. A client asks all replicas, and some of them only when the others have
/// ordered its command; they have to answer by the same slot.
#[derive(Clone, Debug, Default)]
pub struct Places {
    /// By id: ids are dense.
    ring: Vec<Option<(CommandId, Slot)>>,
}

impl Places {
    /// Places that are remembered. Late copies of older commands get no answer here; their client has enough others.
    pub const REMEMBERED: u64 = 1 << 14;

    /// None yet, with room for all, so that nothing more is taken from the heap.
    pub fn with_room() -> Self {
        Places { ring: vec![None; Self::REMEMBERED as usize] }
    }

    /// Remembers where a command was ordered, in place of a much older one.
    pub fn remember(&mut self, id: CommandId, slot: Slot) {
        let index = (id.0 % Self::REMEMBERED) as usize;
        if index >= self.ring.len() {
            self.ring.resize(index + 1, None);
        }
        self.ring[index] = Some((id, slot));
    }

    /// Where a command was ordered, if that was not long ago.
    pub fn of(&self, id: CommandId) -> Option<Slot> {
        let place = self.ring.get((id.0 % Self::REMEMBERED) as usize)?.as_ref();
        place.filter(|(known, _)| *known == id).map(|&(_, slot)| slot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_come_first_and_stay_until_they_are_removed() {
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
    fn a_place_is_known_until_a_much_later_command_takes_its_room() {
        for mut places in [Places::default(), Places::with_room()] {
            places.remember(CommandId(5), Slot(9));
            assert_eq!((places.of(CommandId(5)), places.of(CommandId(6))), (Some(Slot(9)), None));
            places.remember(CommandId(5 + Places::REMEMBERED), Slot(10));
            assert_eq!(places.of(CommandId(5)), None);
            assert_eq!(places.of(CommandId(5 + Places::REMEMBERED)), Some(Slot(10)));
        }
    }
}
