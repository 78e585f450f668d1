//! The log of one replica: entries in memory, backed by a write-ahead log if they have to survive a crash.
//!
//! Appends return at once and report later that they are durable, so that one flush serves all appends that queue up
//! behind it. Saving a vote waits for the flush, because the library answers a candidate only once the vote is durable.

use std::collections::VecDeque;
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{EntryPayload, OptionalSend, RaftLogReader};
use protocol_core::{
    CounterCell, FaultyDisk, InnerState, Recovered, ReplicaId, Wal, Wire, WireError, locked,
};
use serde::{Deserialize, Serialize};
use tokio::sync::{Notify, oneshot};

use crate::disk::Disk;
use crate::hosted::Port;
use crate::marks::EntryTimes;
use crate::types::{Entry, LogId, SnapshotMeta, TypeConfig, Vote, decode, encode, entries_len, serde_len};

/// A snapshot in the form in which it is stored and sent.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SavedSnapshot {
    pub(crate) meta: SnapshotMeta,
    pub(crate) state: Bytes,
}

/// A record in a replica's write-ahead log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Record {
    Entries(Vec<Entry>),
    TruncateAfter(Option<LogId>),
    Purge(LogId),
    Vote(Vote),
    Snapshot(SavedSnapshot),
}

impl Wire for Record {
    fn encode(&self, buffer: &mut Vec<u8>) {
        encode(self, buffer);
    }

    fn decode(bytes: Bytes) -> Result<Self, WireError> {
        decode("record of openraft's log", &bytes)
    }

    fn encoded_len(&self) -> usize {
        match self {
            Record::Entries(entries) => 1 + entries_len(entries.len(), entries),
            other => serde_len(other),
        }
    }
}

/// The log of one replica. Clones share it.
#[derive(Clone)]
pub struct LogStore {
    id: u64,
    log: Arc<Mutex<Log>>,
    /// The times at which the entries that this replica appended as leader became durable.
    flushed: Arc<EntryTimes<LogId>>,
    /// The times at which this replica committed entries as leader, if they are noted.
    committed: Option<Arc<EntryTimes<LogId>>>,
}

#[derive(Default)]
struct Log {
    entries: VecDeque<Entry>,
    /// The number of entries at the front that are purged but not yet freed. Each append frees a few, because freeing
    /// thousands at once would make the adapter stall the replica.
    purged_len: usize,
    purged: Option<LogId>,
    vote: Option<Vote>,
    snapshot: Option<SavedSnapshot>,
    disk: Disk,
    /// The bytes of entries written since the on-disk log was last rewritten, and the threshold for the next rewrite.
    appended_bytes: usize,
    compaction_bytes: usize,
    /// A signal that is notified when a rewrite is due, and when the log is closed.
    watcher: Option<Arc<Notify>>,
}

impl LogStore {
    /// Creates a log that loses everything in a crash. `counters` count the writes that a durable log would have made.
    pub fn in_memory(id: ReplicaId, counters: Arc<CounterCell>) -> Self {
        LogStore::from_log(id, Log { disk: Disk::Memory(counters), ..Log::default() })
    }

    /// Opens or creates the write-ahead log at `path`, and recovers its content.
    pub fn open(id: ReplicaId, counters: Arc<CounterCell>, path: &Path) -> io::Result<Self> {
        LogStore::open_on(&FaultyDisk::default(), id, counters, path)
    }

    /// Opens or creates the write-ahead log on a disk that supports fault injection.
    pub(crate) fn open_on(
        disk: &FaultyDisk,
        id: ReplicaId,
        counters: Arc<CounterCell>,
        path: &Path,
    ) -> io::Result<Self> {
        let (wal, Recovered { records, .. }) = Wal::open_on(disk, path)?;
        LogStore::recovered(id, Disk::Wal(wal, counters), records)
    }

    /// Returns the log of a replica on the host.
    pub(crate) fn on_host(
        id: ReplicaId,
        port: Port,
        is_durable: bool,
        records: Vec<Record>,
    ) -> io::Result<Self> {
        LogStore::recovered(id, Disk::Host { port, is_durable }, records)
    }

    fn recovered(id: ReplicaId, disk: Disk, records: Vec<Record>) -> io::Result<Self> {
        let mut log = Log { disk, ..Log::default() };
        records.into_iter().try_for_each(|record| log.replay(record))?;
        Ok(LogStore::from_log(id, log))
    }

    fn from_log(id: ReplicaId, log: Log) -> Self {
        let log = Arc::new(Mutex::new(log));
        LogStore { id: id.0.into(), log, flushed: Arc::default(), committed: None }
    }

    /// Sets whether appends that queue up behind a flush share the next flush. This has no effect on an in-memory log.
    pub fn commit_in_groups(&self, group: bool) {
        if let Disk::Wal(wal, _) = &self.log().disk {
            wal.commit_in_groups(group);
        }
    }

    /// Returns whether the log is empty, as it is before a cluster's first launch.
    pub(crate) fn is_pristine(&self) -> bool {
        let log = self.log();
        log.next_index() == 0 && log.vote.is_none()
    }

    /// Returns the times at which entries became durable, or `None` if the log is not on disk.
    pub(crate) fn flushed(&self) -> Option<Arc<EntryTimes<LogId>>> {
        self.log().disk.is_durable().then(|| self.flushed.clone())
    }

    /// Sets whether the times of commits are noted, which is needed where no responder of the adapter passes them on.
    pub(crate) fn noting_commits(self, notes: bool) -> Self {
        LogStore { committed: notes.then(Arc::default), ..self }
    }

    /// Returns the times of commits, if they are noted.
    pub(crate) fn committed(&self) -> Option<Arc<EntryTimes<LogId>>> {
        self.committed.clone()
    }

    /// Closes the write-ahead log after its pending writes have finished. Later writes are lost.
    pub(crate) fn close(&self) {
        let open = std::mem::replace(&mut self.log().disk, Disk::Closed);
        // Drop it without holding the lock, because dropping waits for the log's thread.
        drop(open);
        self.log().wake_watcher();
    }

    pub(crate) fn is_closed(&self) -> bool {
        matches!(self.log().disk, Disk::Closed)
    }

    /// Makes an on-disk log wait for this many bytes between rewrites, instead of rewriting at every purge. Returns the
    /// signal that is notified when a rewrite [is due](LogStore::needs_snapshot), or `None` for an in-memory log.
    pub(crate) fn compact_every(&self, bytes: usize) -> Option<Arc<Notify>> {
        let mut log = self.log();
        log.compaction_bytes = bytes;
        log.watcher = log.disk.is_durable().then(Arc::default);
        log.watcher.clone()
    }

    /// Makes the next snapshot rewrite the on-disk log, however short the log is.
    pub(crate) fn compact_soon(&self) {
        let mut log = self.log();
        log.appended_bytes = log.appended_bytes.max(log.compaction_bytes);
    }

    /// Returns whether the on-disk log needs a snapshot for a rewrite, or `None` once the log is closed.
    pub(crate) fn needs_snapshot(&self) -> Option<bool> {
        let log = self.log();
        log.disk.is_durable().then(|| log.is_rewrite_due())
    }

    pub(crate) fn snapshot(&self) -> Option<SavedSnapshot> {
        self.log().snapshot.clone()
    }

    /// Sets the term and the log of an inner state, and returns the last entry.
    pub(crate) fn fill_state(&self, state: &mut InnerState) -> Option<LogId> {
        let log = self.log();
        let first = log.first_index();
        let next = log.next_index();
        let id_at = |index: u64| match (first..next).contains(&index) {
            true => Some(log.entries[log.purged_len + (index - first) as usize].log_id),
            false => log.purged.filter(|purged| purged.index == index),
        };
        // A snapshot from the leader is saved before the log that it replaces is purged.
        let snapshot = log.snapshot.as_ref().and_then(|snapshot| snapshot.meta.last_log_id);
        let replacing = snapshot.filter(|last| last.index >= first && id_at(last.index) != Some(*last));
        let last = replacing.or_else(|| id_at(next.checked_sub(1)?));
        state.term = log.vote.map_or(0, |vote| vote.leader_id.term);
        state.last_index = last.map_or(0, |last| last.index);
        let oldest = replacing.or(log.purged.filter(|purged| purged.index + 1 == first));
        let term_of = |index| replacing.or_else(|| id_at(index)).map_or(0, |id| id.leader_id.term);
        state.set_terms(oldest.map_or(first, |oldest| oldest.index), term_of);
        last
    }

    /// Stores a snapshot durably, replacing an older one. A snapshot that was `built_here` covers a prefix of this log,
    /// and replaces that prefix on disk if a rewrite is due.
    pub(crate) async fn save_snapshot(&self, snapshot: SavedSnapshot, built_here: bool) -> io::Result<()> {
        {
            let mut log = self.log();
            // A locally built snapshot may finish after a newer one has arrived from the leader.
            if log.snapshot.as_ref().is_some_and(|kept| kept.meta.last_log_id >= snapshot.meta.last_log_id) {
                return Ok(());
            }
            log.snapshot = Some(snapshot.clone());
            if built_here && log.is_rewrite_due() {
                log.rewrite(snapshot.meta.last_log_id);
            } else {
                log.disk.append(|| Record::Snapshot(snapshot));
            }
        }
        self.sync().await
    }

    async fn sync(&self) -> io::Result<()> {
        let (done, durable) = oneshot::channel();
        self.log().disk.sync(move |result| drop(done.send(result)));
        durable.await.unwrap_or_else(|_| Err(Disk::closed()))
    }

    fn leads(&self, log: &Log) -> bool {
        log.vote.is_some_and(|vote| vote.committed && vote.leader_id.voted_for == self.id)
    }

    /// If this replica is the leader, counts the commands of an append and returns its last entry.
    fn count_proposal<'a>(
        &self,
        log: &Log,
        mut entries: impl DoubleEndedIterator<Item = &'a Entry> + Clone,
    ) -> Option<LogId> {
        if !self.leads(log) {
            return None;
        }
        let is_command = |entry: &&Entry| matches!(entry.payload, EntryPayload::Normal(_));
        let commands = entries.clone().filter(is_command).count();
        if commands > 0 {
            log.disk.count_proposal(commands as u64);
        }
        entries.next_back().map(|entry| entry.log_id)
    }

    fn log(&self) -> MutexGuard<'_, Log> {
        locked(&self.log)
    }
}

impl Debug for LogStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LogStore").field("id", &self.id).finish_non_exhaustive()
    }
}

impl Log {
    /// Returns the index of the first retained entry, or of the next entry if there is none.
    fn first_index(&self) -> u64 {
        match self.entries.get(self.purged_len) {
            Some(first) => first.log_id.index,
            None => self.purged.map_or(0, |purged| purged.index + 1),
        }
    }

    fn next_index(&self) -> u64 {
        self.first_index() + (self.entries.len() - self.purged_len) as u64
    }

    /// Returns the positions in `entries` of the entries whose index is in the range.
    fn positions(&self, range: &impl RangeBounds<u64>) -> Range<usize> {
        let start = match range.start_bound() {
            Bound::Included(&index) => index,
            Bound::Excluded(&index) => index + 1,
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(&index) => index + 1,
            Bound::Excluded(&index) => index,
            Bound::Unbounded => u64::MAX,
        };
        let first = self.first_index();
        let next = self.next_index();
        let position = |index: u64| self.purged_len + (index.clamp(first, next) - first) as usize;
        position(start)..position(end).max(position(start))
    }

    fn truncate_after(&mut self, last: Option<LogId>) {
        let kept = last.map_or(0, |last| last.index + 1).saturating_sub(self.first_index());
        self.entries.truncate(self.purged_len + kept as usize);
    }

    fn purge(&mut self, upto: LogId) {
        let purged = (upto.index + 1).saturating_sub(self.first_index()) as usize;
        self.purged_len = self.entries.len().min(self.purged_len + purged);
        self.purged = self.purged.max(Some(upto));
    }

    /// Appends entries, and frees up to twice as many purged ones. Returns the positions of the new entries, or as the
    /// error the indices on both sides of a gap.
    fn append(&mut self, entries: impl IntoIterator<Item = Entry>) -> Result<Range<usize>, (u64, u64)> {
        let known = self.entries.len();
        let next = self.next_index();
        self.entries.extend(entries);
        if let Some(first) = self.entries.get(known).map(|entry| entry.log_id.index)
            && first != next
            && known > self.purged_len
        {
            return Err((next - 1, first));
        }
        let freed = self.purged_len.min(2 * (self.entries.len() - known));
        self.entries.drain(..freed);
        self.purged_len -= freed;
        Ok(known - freed..self.entries.len())
    }

    fn replay(&mut self, record: Record) -> io::Result<()> {
        match record {
            Record::Entries(entries) => {
                self.append(entries).map_err(|(last, first)| {
                    let gap = format!("the log has a gap: entry {first} comes after entry {last}");
                    io::Error::new(io::ErrorKind::InvalidData, gap)
                })?;
            }
            Record::TruncateAfter(last) => self.truncate_after(last),
            Record::Purge(upto) => self.purge(upto),
            Record::Vote(vote) => self.vote = Some(vote),
            Record::Snapshot(snapshot) => self.snapshot = Some(snapshot),
        }
        Ok(())
    }

    fn is_rewrite_due(&self) -> bool {
        self.appended_bytes >= self.compaction_bytes
    }

    fn grew(&mut self, bytes: usize) {
        self.appended_bytes += bytes;
        if self.is_rewrite_due() {
            self.wake_watcher();
        }
    }

    fn wake_watcher(&self) {
        if let Some(watcher) = &self.watcher {
            watcher.notify_one();
        }
    }

    /// Rewrites the on-disk log without the entries up to `covered`. This is the only way to reclaim their space.
    fn rewrite(&mut self, covered: Option<LogId>) {
        self.disk.replace(|| self.records(covered));
        self.appended_bytes = 0;
    }

    /// Returns the records that a restart needs, given that the snapshot covers the entries up to `covered`.
    fn records(&self, covered: Option<LogId>) -> Vec<Record> {
        let vote = self.vote.map(Record::Vote);
        let snapshot = self.snapshot.clone().map(Record::Snapshot);
        let covered = covered.max(self.purged);
        let rest = self.positions(&(covered.map_or(0, |last| last.index + 1)..));
        let purged = covered.map(Record::Purge);
        let entries = Record::Entries(self.entries.range(rest).cloned().collect());
        vote.into_iter().chain(snapshot).chain(purged).chain([entries]).collect()
    }
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, io::Error> {
        let log = self.log();
        Ok(log.entries.range(log.positions(&range)).cloned().collect())
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        Ok(self.log().vote)
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        let log = self.log();
        let last = log.entries.range(log.purged_len..).next_back().map(|entry| entry.log_id);
        Ok(LogState { last_purged_log_id: log.purged, last_log_id: last.or(log.purged) })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        {
            let mut log = self.log();
            log.vote = Some(*vote);
            log.disk.append(|| Record::Vote(*vote));
        }
        self.sync().await
    }

    async fn save_committed(&mut self, last: Option<LogId>) -> Result<(), io::Error> {
        if let (Some(times), Some(last)) = (&self.committed, last)
            && self.leads(&self.log())
        {
            times.passed(last);
        }
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut log = self.log();
        let added = match log.append(entries) {
            Ok(added) => log.entries.range(added),
            Err((last, first)) => unreachable!("the library appends entry {first} after entry {last}"),
        };
        let proposed = self.count_proposal(&log, added.clone());
        let bytes = log.disk.append(|| Record::Entries(added.cloned().collect()));
        let mark =
            proposed.filter(|_| matches!(log.disk, Disk::Wal(..))).map(|last| (self.flushed.clone(), last));
        log.disk.sync(move |result| {
            mark.iter().for_each(|(flushed, last)| flushed.passed(*last));
            callback.io_completed(result);
        });
        log.grew(bytes);
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> Result<(), io::Error> {
        let mut log = self.log();
        log.truncate_after(last);
        // No flush is needed. If this record is lost in a crash, the entries reappear and are truncated again.
        log.disk.append(|| Record::TruncateAfter(last));
        Ok(())
    }

    async fn purge(&mut self, upto: LogId) -> Result<(), io::Error> {
        let mut log = self.log();
        log.purge(upto);
        // A log with a watcher is rewritten at a snapshot instead, which covers more entries than a purge does.
        if log.watcher.is_none() {
            log.rewrite(None);
        } else {
            log.disk.append(|| Record::Purge(upto));
        }
        Ok(())
    }
}
