//! A replica's log in virtual time. A crash loses every write that no completed flush has covered.

use bytes::Bytes;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::SimulationSpec;
use crate::disk_fault::{DiskFault, DiskSeen};
use crate::replica::SyncToken;
use crate::wire::{Wire, WireError};

/// The random stream for flush times. Each link has its own stream, with a lower number.
const FLUSH_RANDOM_STREAM: u64 = u64::MAX;

/// The number of records that are searched for a command that was just acknowledged.
const MAX_SEARCHED_RECORDS: usize = 256;

fn contains(record: &[u8], bytes: &[u8]) -> bool {
    bytes.is_empty() || record.windows(bytes.len()).any(|part| part[0] == bytes[0] && part == bytes)
}

/// A source of flush durations.
#[derive(Debug)]
pub struct Flushes {
    always: u64,
    times: Vec<u64>,
    random: ChaCha8Rng,
}

impl Flushes {
    /// Creates the source for a spec, which gives either a constant duration or samples to draw from.
    pub fn new(spec: &SimulationSpec) -> Self {
        let mut random = ChaCha8Rng::seed_from_u64(spec.seed);
        random.set_stream(FLUSH_RANDOM_STREAM);
        Flushes { always: spec.costs.fsync_ns as u64, times: spec.flushes_ns.clone(), random }
    }

    /// Returns the duration of the next flush, in nanoseconds.
    pub fn next_ns(&mut self) -> u64 {
        if self.times.is_empty() {
            return self.always;
        }
        self.times[self.random.random_range(0..self.times.len())]
    }
}

#[derive(Debug)]
enum PendingWrite<Record> {
    Append(Record),
    Replace(Vec<Record>),
}

/// The result of a flush whose duration has elapsed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Flushed {
    /// The flush has ended, and with it all syncs up to `token`.
    Ended {
        /// The last token that the flush covers.
        token: SyncToken,
        /// Whether the flush failed.
        failed: bool,
        /// Whether another flush begins.
        another: bool,
    },
    /// The flush takes this many more nanoseconds.
    Later(u64),
    /// Either no flush is running, or the flush is stalled until the disk's [fault changes](Disk::give).
    Nothing,
}

/// What a crash does to the writes that were not flushed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Crash {
    LosesUnflushed,
    /// They are lost, except for a torn record that recovery accepts as if it were whole.
    TearsRecord,
    KeepsWrites,
}

/// One replica's simulated log. One flush runs at a time, and syncs that arrive meanwhile share the next one.
#[derive(Debug)]
pub struct Disk<Record> {
    durable: Vec<Record>,
    written: Vec<PendingWrite<Record>>,
    /// The syncs that are waiting for a flush, each with the number of writes before it.
    waiting: Vec<(SyncToken, usize)>,
    /// The last token and the number of writes of the running flush.
    flushing: Option<(SyncToken, usize)>,
    /// Whether every sync has its own flush.
    flushes_each_sync: bool,
    fault: Option<DiskFault>,
    seen: DiskSeen,
    /// Whether the fault has already delayed the running flush.
    was_held: bool,
    /// Whether a flush has failed. Recovery reads a log only up to its first gap, so later appends are lost too.
    has_gap: bool,
    crash: Crash,
    /// The record that was being written when the power failed, if it cannot be decoded.
    torn: Option<Bytes>,
}

impl<Record> Default for Disk<Record> {
    fn default() -> Self {
        Disk {
            durable: Vec::new(),
            written: Vec::new(),
            waiting: Vec::new(),
            flushing: None,
            flushes_each_sync: false,
            fault: None,
            seen: DiskSeen::default(),
            was_held: false,
            has_gap: false,
            crash: Crash::LosesUnflushed,
            torn: None,
        }
    }
}

impl<Record: Wire> Disk<Record> {
    /// Creates an empty log.
    pub fn new() -> Self {
        Disk::default()
    }

    /// Creates an empty log. If `group` is set, waiting syncs share the next flush.
    pub fn grouped(group: bool) -> Self {
        Disk { flushes_each_sync: !group, ..Disk::default() }
    }

    /// Appends a record, and returns its size.
    pub fn append(&mut self, record: Record) -> usize {
        let bytes = record.encoded_len();
        self.written.push(PendingWrite::Append(record));
        bytes
    }

    /// Replaces the whole log, and returns its new size.
    pub fn replace(&mut self, records: Vec<Record>) -> usize {
        let bytes = records.iter().map(Wire::encoded_len).sum();
        self.written.push(PendingWrite::Replace(records));
        bytes
    }

    /// Requests that everything written so far become durable. Returns `true` if this starts a flush, and `false` if
    /// one is already running.
    pub fn sync(&mut self, token: SyncToken) -> bool {
        self.waiting.push((token, self.written.len()));
        self.begin_flush()
    }

    /// Disables checksums, so that a record torn by a power failure is recovered as if it were whole.
    pub fn unchecked(self) -> Self {
        self.with_crash(Crash::TearsRecord)
    }

    pub(crate) fn with_crash(self, crash: Crash) -> Self {
        Disk { crash, ..self }
    }

    /// Completes the running flush, and returns its last token and whether another flush begins. Use
    /// [`end_flush`](Disk::end_flush) instead if the disk can have faults.
    pub fn flushed(&mut self) -> Option<(SyncToken, bool)> {
        self.complete_flush(false)
    }

    fn complete_flush(&mut self, failed: bool) -> Option<(SyncToken, bool)> {
        let (token, writes) = self.flushing.take()?;
        self.save(writes, failed && self.crash != Crash::KeepsWrites);
        self.waiting.iter_mut().for_each(|(_, before)| *before -= writes);
        Some((token, self.begin_flush()))
    }

    /// Makes the oldest writes durable, or drops them if their flush has failed.
    fn save(&mut self, writes: usize, failed: bool) {
        self.has_gap |= failed;
        for write in self.written.drain(..writes) {
            match write {
                _ if failed => {}
                PendingWrite::Append(_) if self.has_gap => {}
                PendingWrite::Append(record) => self.durable.push(record),
                PendingWrite::Replace(records) => (self.durable, self.has_gap) = (records, false),
            }
        }
    }

    /// Handles the end of the running flush's duration, taking the disk's fault into account.
    pub fn end_flush(&mut self) -> Flushed {
        if self.flushing.is_none() {
            return Flushed::Nothing;
        }
        let mut failed = false;
        match self.fault {
            Some(DiskFault::Stall) => {
                self.seen.held += u64::from(!self.was_held);
                self.was_held = true;
                return Flushed::Nothing;
            }
            Some(DiskFault::Slow(by)) if !self.was_held => {
                self.seen.held += 1;
                self.was_held = true;
                return Flushed::Later(u64::try_from(by.as_nanos()).unwrap_or(u64::MAX));
            }
            Some(DiskFault::FailOnce | DiskFault::Fail | DiskFault::Full) => {
                self.seen.failed += 1;
                self.fault = self.fault.filter(|fault| *fault != DiskFault::FailOnce);
                failed = true;
            }
            _ => {}
        }
        self.was_held = false;
        match self.complete_flush(failed) {
            Some((token, another)) => Flushed::Ended { token, failed, another },
            None => Flushed::Nothing,
        }
    }

    /// Injects a fault or heals the disk. Returns `true` if a stalled flush resumes, in which case its duration starts
    /// again.
    pub fn give(&mut self, fault: DiskFault) -> bool {
        let stood = self.fault == Some(DiskFault::Stall) && self.was_held && fault != DiskFault::Stall;
        self.was_held &= !stood;
        if fault == DiskFault::Heal {
            self.fault = None;
        } else {
            self.fault = Some(fault);
            self.seen = DiskSeen::default();
        }
        stood
    }

    /// Returns whether the encoding of one of the latest durable records contains these bytes.
    pub fn has_flushed(&self, bytes: &[u8]) -> bool {
        let mut encoded = Vec::new();
        self.durable.iter().rev().take(MAX_SEARCHED_RECORDS).any(|record| {
            encoded.clear();
            record.encode(&mut encoded);
            contains(&encoded, bytes)
        })
    }

    /// Returns the number of operations that the latest fault has affected.
    pub fn seen(&self) -> DiskSeen {
        self.seen
    }

    fn begin_flush(&mut self) -> bool {
        if self.flushing.is_some() {
            return false;
        }
        if self.flushes_each_sync && !self.waiting.is_empty() {
            self.flushing = Some(self.waiting.remove(0));
        } else {
            self.flushing = self.waiting.pop();
            self.waiting.clear();
        }
        self.flushing.is_some()
    }

    /// Simulates a power failure, which loses all unflushed writes.
    pub fn crash(&mut self) {
        match self.crash {
            Crash::LosesUnflushed => {}
            Crash::TearsRecord => self.tear_record(),
            Crash::KeepsWrites => self.save(self.written.len(), false),
        }
        self.written.clear();
        self.waiting.clear();
        self.flushing = None;
        self.was_held = false;
        self.has_gap = false;
    }

    /// Tears the record that was being written: its first half is saved, and the rest is zeros.
    fn tear_record(&mut self) {
        let Some(PendingWrite::Append(record)) = self.written.first() else { return };
        let mut bytes = Vec::with_capacity(record.encoded_len());
        record.encode(&mut bytes);
        let half = bytes.len() / 2;
        bytes[half..].fill(0);
        match Record::decode(bytes.clone().into()) {
            Ok(record) => self.durable.push(record),
            Err(_) => self.torn = Some(bytes.into()),
        }
    }

    /// Returns the records that a restart recovers. They are encoded and decoded, as in a real log.
    pub fn recover(&self) -> Result<Vec<Record>, WireError> {
        let copy = |record: &Record| {
            let mut bytes = Vec::with_capacity(record.encoded_len());
            record.encode(&mut bytes);
            Record::decode(Bytes::from(bytes))
        };
        let torn = self.torn.clone().map(Record::decode);
        self.durable.iter().map(copy).chain(torn).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{Command, CommandId};

    fn command(id: u64) -> Command {
        Command::new(CommandId(id), b"x")
    }

    fn ids(disk: &Disk<Command>) -> Vec<u64> {
        disk.recover().unwrap().iter().map(|command| command.id().0).collect()
    }

    #[test]
    fn flush_times_are_drawn_reproducibly_from_all_samples() {
        let mut spec = SimulationSpec::uniform(3, std::time::Duration::ZERO, 7);
        spec.costs.fsync_ns = 9.0;
        assert_eq!(Flushes::new(&spec).next_ns(), 9);
        spec.flushes_ns = vec![1, 2, 3];
        let draw = || {
            let mut flushes = Flushes::new(&spec);
            (0..100).map(|_| flushes.next_ns()).collect::<Vec<_>>()
        };
        let drawn = draw();
        assert_eq!(drawn, draw());
        assert!([1, 2, 3].iter().all(|time| drawn.contains(time)) && drawn.iter().all(|&time| time <= 3));
    }

    #[test]
    fn flush_saves_only_writes_made_before_it_began() {
        let mut disk = Disk::new();
        disk.append(command(0));
        assert!(disk.sync(SyncToken(1)));
        disk.append(command(1));
        assert!(!disk.sync(SyncToken(2)), "one flush at a time");
        disk.append(command(2));
        assert!(!disk.sync(SyncToken(3)));
        assert_eq!(ids(&disk), []);
        assert_eq!(disk.flushed(), Some((SyncToken(1), true)));
        assert_eq!(ids(&disk), [0]);
        disk.append(command(3));
        assert_eq!(disk.flushed(), Some((SyncToken(3), false)), "one flush for both that waited");
        assert_eq!(ids(&disk), [0, 1, 2]);
        disk.crash();
        assert_eq!((ids(&disk), disk.flushed()), (vec![0, 1, 2], None));
    }

    #[test]
    fn a_crash_of_the_process_alone_keeps_what_was_written() {
        let mut disk = Disk::new().with_crash(Crash::KeepsWrites);
        disk.append(command(0));
        disk.crash();
        assert_eq!(ids(&disk), [0]);
    }

    #[test]
    fn without_groups_every_sync_has_a_flush_of_its_own() {
        let mut disk = Disk::grouped(false);
        for id in 0..3 {
            disk.append(command(id));
            assert_eq!(disk.sync(SyncToken(id)), id == 0);
        }
        assert_eq!(disk.flushed(), Some((SyncToken(0), true)));
        assert_eq!(ids(&disk), [0]);
        assert_eq!(disk.flushed(), Some((SyncToken(1), true)));
        disk.crash();
        assert_eq!((ids(&disk), disk.flushed()), (vec![0, 1], None));
    }

    #[test]
    fn a_replaced_log_is_the_old_one_until_it_is_flushed() {
        let mut disk = Disk::new();
        disk.append(command(0));
        disk.sync(SyncToken(1));
        disk.flushed();
        disk.replace(vec![command(7)]);
        disk.append(command(8));
        disk.sync(SyncToken(2));
        assert_eq!(ids(&disk), [0]);
        disk.flushed();
        assert_eq!(ids(&disk), [7, 8]);
    }
}
