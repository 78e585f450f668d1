//! The registers of one replica.

use std::collections::BTreeMap;

use protocol_core::{Command, SyncToken};

use crate::messages::{Found, Query, Record, Stored};
use crate::tag::Tag;

/// A register that was written.
#[derive(Clone, Debug)]
struct Register {
    tag: Tag,
    value: Command,
    /// The sync that makes this value durable.
    token: SyncToken,
}

/// All registers that were written, by key.
#[derive(Clone, Debug, Default)]
pub(crate) struct Store {
    registers: BTreeMap<u64, Register>,
    /// The highest counter of any tag here.
    highest: u64,
}

impl Store {
    /// Stores a value if its tag is higher than the register's. Returns whether it was stored.
    pub(crate) fn put(&mut self, stored: Stored, token: SyncToken) -> bool {
        let Stored { key, tag, value } = stored;
        self.highest = self.highest.max(tag.counter);
        if tag <= self.tag(key) {
            return false;
        }
        self.registers.insert(key, Register { tag, value, token });
        true
    }

    /// Returns the register's tag.
    pub(crate) fn tag(&self, key: u64) -> Tag {
        self.registers.get(&key).map_or(Tag::NONE, |register| register.tag)
    }

    /// Returns the highest counter of any tag seen so far.
    pub(crate) fn highest_counter(&self) -> u64 {
        self.highest
    }

    /// Returns the register's tag, and its value if the query asks for it.
    pub(crate) fn find(&self, query: &Query) -> Found {
        match self.registers.get(&query.key) {
            Some(register) => Found { tag: register.tag, value: query.value.then(|| register.value.clone()) },
            None => Found { tag: Tag::NONE, value: None },
        }
    }

    /// Returns the sync that makes the register's current value durable.
    pub(crate) fn sync_token(&self, key: u64) -> SyncToken {
        self.registers.get(&key).map_or(SyncToken(0), |register| register.token)
    }

    /// Returns the tags and values in order of key.
    pub(crate) fn values(&self) -> impl Iterator<Item = (Tag, &Command)> {
        self.registers.values().map(|register| (register.tag, &register.value))
    }

    /// Returns the records from which a restart can rebuild the store.
    pub(crate) fn records(&self) -> impl Iterator<Item = Record> {
        self.registers.iter().map(|(&key, register)| {
            Record::Stored(Stored { key, tag: register.tag, value: register.value.clone() })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol_core::CommandId;

    #[test]
    fn the_newest_value_stays_whatever_the_order() {
        let tag = |counter, writer| Tag { counter, writer, incarnation: 1 };
        let stored = |tag, id| Stored { key: 7, tag, value: Command::new(CommandId(id), b"") };
        let mut store = Store::default();
        assert_eq!(store.find(&Query { key: 7, value: true }), Found { tag: Tag::NONE, value: None });
        assert!(store.put(stored(tag(1, 2), 10), SyncToken(1)));
        assert!(!store.put(stored(tag(1, 1), 11), SyncToken(2)), "the same counter, a lower writer");
        assert!(!store.put(stored(tag(1, 2), 10), SyncToken(3)), "the same again");
        assert!(store.put(stored(tag(2, 0), 12), SyncToken(4)));
        let found = store.find(&Query { key: 7, value: true });
        assert_eq!((found.tag, found.value.unwrap().id()), (tag(2, 0), CommandId(12)));
        assert_eq!(store.find(&Query { key: 7, value: false }).value, None);
        assert_eq!((store.sync_token(7), store.sync_token(8)), (SyncToken(4), SyncToken(0)));
    }
}
