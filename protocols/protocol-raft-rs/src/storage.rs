//! The library's view of a replica's log: the entries after a snapshot point, kept in memory.
//!
//! The snapshot itself is taken from the application only when a peer needs one, so compaction only has to drop
//! entries.

use std::collections::VecDeque;

use bytes::Bytes;
use protobuf::Message as _;
use protocol_core::Application;
use raft::eraftpb::{ConfState, Entry, EntryType, HardState, Snapshot};
use raft::storage::{GetEntriesContext, RaftState, Storage};
use raft::{Error, NO_LIMIT, Result, StorageError};

use crate::members::voters;
use crate::messages::Record;

/// The log entries of one replica.
#[derive(Debug)]
pub struct LogStore {
    /// The index and term of the last compacted entry.
    truncated: (u64, u64),
    entries: VecDeque<Entry>,
    hard_state: HardState,
    /// The index up to which the application has received everything. A snapshot covers this index, and `members` holds
    /// the members at it.
    applied: u64,
    members: ConfState,
    /// The members after this round's entries, which the application receives at the end of the round.
    next_members: Option<ConfState>,
    application: Application,
}

impl LogStore {
    /// Creates an empty log for a cluster of size `replicas`.
    pub fn new(replicas: usize, application: Application) -> Self {
        LogStore {
            truncated: (0, 0),
            entries: VecDeque::new(),
            hard_state: HardState::default(),
            members: ConfState::from(((1..=replicas as u64).collect::<Vec<_>>(), Vec::new())),
            applied: 0,
            next_members: None,
            application,
        }
    }

    /// Replays records into an empty log, and returns the application's state from the last snapshot.
    pub(crate) fn recover(&mut self, records: Vec<Record>) -> Option<Bytes> {
        let mut state = None;
        for record in records {
            match record {
                Record::Entries(entries) => self.append(entries),
                Record::HardState(hard_state) => self.hard_state = hard_state,
                Record::Snapshot(snapshot) => {
                    self.install(&snapshot);
                    state = Some(snapshot.data);
                }
            }
        }
        // The commit index is written without its own sync, so it may survive a crash that loses its entries.
        self.hard_state.commit = self.hard_state.commit.min(self.last());
        // The commit index may also be lost while its entries survive. A membership change is proposed only after the
        // previous one was committed, so all but the last are committed. A replica that is two changes behind could
        // otherwise find a majority that shares no member with the current one.
        let mut changes =
            self.entries.iter().rev().filter(|entry| entry.entry_type != EntryType::EntryNormal);
        self.hard_state.commit = self.hard_state.commit.max(changes.nth(1).map_or(0, |entry| entry.index));
        self.set_applied(self.truncated.0);
        state
    }

    /// Records that the members have changed in this round.
    pub(crate) fn configure(&mut self, members: ConfState) {
        if members.voters_outgoing.is_empty() {
            self.application.note_members(voters(&members));
        }
        self.next_members = Some(members);
    }

    /// Records that the application has everything up to this index. It is called between rounds.
    pub(crate) fn set_applied(&mut self, index: u64) {
        self.applied = index;
        if let Some(members) = self.next_members.take() {
            self.members = members;
        }
    }

    /// Returns the index of the snapshot point, or 0 if there is none.
    pub(crate) fn snapshot_index(&self) -> u64 {
        self.truncated.0
    }

    /// Appends entries, replacing any existing ones from the first new index on.
    pub(crate) fn append(&mut self, mut entries: Vec<Entry>) {
        let Some(first) = entries.first().map(|first| first.index) else { return };
        assert!(first <= self.last() + 1, "the log has a gap between {} and {first}", self.last());
        // Entries up to the snapshot point may come again when a log is replayed.
        let known = (self.truncated.0 + 1).saturating_sub(first) as usize;
        entries.drain(..known.min(entries.len()));
        let Some(first) = entries.first().map(|first| first.index) else { return };
        self.entries.truncate(self.position(first));
        self.entries.extend(entries);
    }

    pub(crate) fn set_hard_state(&mut self, hard_state: HardState) {
        self.hard_state = hard_state;
    }

    /// Resets the log to a snapshot.
    pub(crate) fn install(&mut self, snapshot: &Snapshot) {
        let metadata = snapshot.get_metadata();
        self.truncated = (metadata.index, metadata.term);
        self.entries.clear();
        self.configure(metadata.get_conf_state().clone());
        self.hard_state.commit = self.hard_state.commit.max(metadata.index);
        self.hard_state.term = self.hard_state.term.max(metadata.term);
    }

    /// Drops entries up to `index`, but none that the application has not applied yet.
    pub(crate) fn compact(&mut self, index: u64) {
        let index = index.min(self.applied);
        while self.entries.front().is_some_and(|entry| entry.index <= index) {
            if let Some(entry) = self.entries.pop_front() {
                self.truncated = (entry.index, entry.term);
            }
        }
    }

    /// Returns the records that a restart needs: the application's state, the hard state and the later entries. Returns
    /// `None` if nothing has been applied yet.
    pub(crate) fn checkpoint(&self) -> Option<Vec<Record>> {
        let snapshot = self.snapshot_now()?;
        let index = snapshot.get_metadata().index;
        let rest = self.entries.iter().filter(|entry| entry.index > index).cloned().collect();
        Some(vec![
            Record::Snapshot(snapshot),
            Record::HardState(self.hard_state.clone()),
            Record::Entries(rest),
        ])
    }

    fn snapshot_now(&self) -> Option<Snapshot> {
        let (slot, data) = self.application.snapshot();
        let index = Some(slot.map_or(0, |slot| slot.0).max(self.applied)).filter(|&index| index > 0)?;
        let mut snapshot = Snapshot { data, ..Snapshot::default() };
        let metadata = snapshot.mut_metadata();
        metadata.index = index;
        metadata.term = self.term(index).ok()?;
        metadata.set_conf_state(self.members.clone());
        Some(snapshot)
    }

    fn last(&self) -> u64 {
        self.truncated.0 + self.entries.len() as u64
    }

    fn position(&self, index: u64) -> usize {
        (index - self.truncated.0 - 1) as usize
    }
}

impl Storage for LogStore {
    fn initial_state(&self) -> Result<RaftState> {
        Ok(RaftState { hard_state: self.hard_state.clone(), conf_state: self.members.clone() })
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        _context: GetEntriesContext,
    ) -> Result<Vec<Entry>> {
        if low <= self.truncated.0 {
            return Err(Error::Store(StorageError::Compacted));
        }
        if high > self.last() + 1 {
            return Err(Error::Store(StorageError::Unavailable));
        }
        let range = self.position(low)..self.position(high);
        let entries = self.entries.range(range);
        let Some(most) = max_size.into().filter(|&most| most != NO_LIMIT) else {
            return Ok(entries.cloned().collect());
        };
        // A follower may lack thousands of entries, but only a few fit into one message. The first is always included.
        let mut size = 0;
        let fits = |entry: &&Entry| {
            let first = size == 0;
            size += u64::from(entry.compute_size());
            first || size <= most
        };
        Ok(entries.take_while(fits).cloned().collect())
    }

    fn term(&self, index: u64) -> Result<u64> {
        if index == self.truncated.0 {
            return Ok(self.truncated.1);
        }
        if index < self.truncated.0 {
            return Err(Error::Store(StorageError::Compacted));
        }
        let entry = self.entries.get(self.position(index));
        entry.map(|entry| entry.term).ok_or(Error::Store(StorageError::Unavailable))
    }

    fn first_index(&self) -> Result<u64> {
        Ok(self.truncated.0 + 1)
    }

    fn last_index(&self) -> Result<u64> {
        Ok(self.last())
    }

    fn snapshot(&self, request_index: u64, _to: u64) -> Result<Snapshot> {
        self.snapshot_now()
            .filter(|snapshot| snapshot.get_metadata().index >= request_index)
            .ok_or(Error::Store(StorageError::SnapshotTemporarilyUnavailable))
    }
}

#[cfg(test)]
mod tests {
    use protocol_core::Application;
    use raft::{GetEntriesContext, util};

    use super::*;

    /// Compares with the library's own limit, applied to a full copy of the range.
    #[test]
    fn entries_are_limited_as_the_library_limits_them() {
        let mut store = LogStore::new(3, Application::default());
        let entry =
            |index| Entry { index, term: 1, data: vec![7; 40 * index as usize].into(), ..Entry::default() };
        store.append((1..=9).map(entry).collect());
        for most in [None, Some(0), Some(100), Some(500), Some(10_000), Some(NO_LIMIT)] {
            let mut expected: Vec<Entry> = (2..=9).map(entry).collect();
            util::limit_size(&mut expected, most);
            assert_eq!(
                store.entries(2, 10, most, GetEntriesContext::empty(false)).unwrap(),
                expected,
                "{most:?}"
            );
        }
    }
}
