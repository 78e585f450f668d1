//! Checks of the durability of a store for replicas' logs.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "tests fail by panicking")]

mod page_cache;

use std::io::Write;
use std::path::Path;
use std::sync::mpsc::channel;

use consensus_bench_owned::Temporary;
use protocol_core::{Command, CommandId, FaultyDisk, Recovered, Store, Wal};

use page_cache::FolderSnapshot;

/// The size of a random record, which is large compared with a store's own metadata.
const RANDOM_RECORD_BYTES: usize = 256 * 1024;

/// Returns records of all the sizes that replicas write.
fn records(ids: std::ops::Range<u64>) -> Vec<Command> {
    let sizes = [0, 1, 100, 5_000, 300_000];
    ids.map(|id| Command::new(CommandId(id), &vec![id as u8; sizes[id as usize % sizes.len()]])).collect()
}

fn flush(log: &Wal) {
    let (sender, flushed) = channel();
    log.sync(move |result| sender.send(result).unwrap());
    flushed.recv().unwrap().expect("the store failed to flush");
}

/// Returns the ids that a log would recover if its process were killed now, by copying its folder while it is open.
fn ids_after_crash(store: &dyn Store, folder: &Path) -> Vec<u64> {
    let copy = Temporary::folder().unwrap();
    copy_all(folder, copy.path());
    stored_ids(store, copy.path())
}

fn copy_all(from: &Path, to: &Path) {
    for entry in std::fs::read_dir(from).unwrap().map(Result::unwrap) {
        let at = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            std::fs::create_dir(&at).unwrap();
            copy_all(&entry.path(), &at);
        } else {
            std::fs::copy(entry.path(), &at).unwrap();
        }
    }
}

fn open(store: &dyn Store, folder: &Path) -> (Wal, Vec<u64>) {
    let (log, held): (Wal, Recovered<Command>) =
        Wal::open_in(store, &FaultyDisk::default(), &folder.join("replica-0.wal"))
            .expect("the log can't be opened");
    let intact = |record: &Command| *record == records(record.id().0..record.id().0 + 1)[0];
    assert!(held.records.iter().all(intact), "a record was read back with different contents");
    (log, held.records.iter().map(|record| record.id().0).collect())
}

fn stored_ids(store: &dyn Store, folder: &Path) -> Vec<u64> {
    open(store, folder).1
}

/// Checks that flushed records survive a crash, in order. A prefix of the unflushed records may survive too. Replaced
/// records must not reappear, and a reopened log must continue where it ended.
///
/// The check includes [`flushes_reach_the_disk`], and reports on standard error if it has to skip that part.
pub fn what_was_flushed_outlasts_a_crash(store: &dyn Store) {
    let folder = Temporary::folder().unwrap();
    let ids = |range: std::ops::Range<u64>| range.collect::<Vec<u64>>();
    let (log, held_first) = open(store, folder.path());
    assert_eq!(held_first, ids(0..0), "a new log must be empty");
    for first in (0..40).step_by(10) {
        log.append(&records(first..first + 10));
        flush(&log);
        assert_eq!(ids_after_crash(store, folder.path()), ids(0..first + 10), "records that were flushed");
    }
    log.append(&records(40..50));
    let after = ids_after_crash(store, folder.path());
    assert!(
        (40..=50).any(|end| after == ids(0..end)),
        "expected the flushed records, followed by a prefix of the unflushed ones: {after:?}"
    );
    log.replace(&records(45..50));
    flush(&log);
    assert_eq!(
        ids_after_crash(store, folder.path()),
        ids(45..50),
        "records after the log's contents were replaced"
    );
    log.append(&records(50..60));
    flush(&log);
    drop(log);
    let (log, held_again) = open(store, folder.path());
    assert_eq!(held_again, ids(45..60), "records after the log was closed and reopened");
    log.append(&records(60..61));
    flush(&log);
    assert_eq!(
        ids_after_crash(store, folder.path()),
        ids(45..61),
        "records after an append to a reopened log"
    );
    if let Err(why) = flushes_reach_the_disk(store) {
        // Avoid `eprintln!`, whose output is hidden for a passing test.
        writeln!(std::io::stderr(), "not checked whether the store's flushes reach the disk: {why}").ok();
    }
}

/// Checks that flushed records are no longer only in the page cache, where they would survive a killed process but not
/// a power failure. Panics if they are. Returns an error with the reason if this machine cannot check it.
///
/// A record of random bytes cannot be compressed. Whatever the store's format, at least as many bytes of its files must
/// therefore be new and written back. The check cannot see whether the device's own cache and the folder were flushed.
pub fn flushes_reach_the_disk(store: &dyn Store) -> Result<(), String> {
    let folder = Temporary::folder().unwrap();
    page_cache::check_dirty_pages_visible(folder.path())?;
    let (log, _) = open(store, folder.path());
    // Repeat, because the system may happen to write the data back by itself.
    for round in 0..8 {
        let before = FolderSnapshot::read(folder.path());
        let record = [Command::new(CommandId(round), &random_bytes(round))];
        let (what, _) = if round % 4 == 3 {
            ("replaced", log.replace(&record))
        } else {
            ("appended", log.append(&record))
        };
        flush(&log);
        let saved = before.new_bytes_on_disk(folder.path());
        assert!(
            saved >= RANDOM_RECORD_BYTES,
            "{RANDOM_RECORD_BYTES} bytes were {what} and flushed, but only {saved} reached the disk: the store has to call \
             `fsync` or `fdatasync` before its flush returns"
        );
    }
    Ok(())
}

/// Returns pseudo-random bytes from Marsaglia's xorshift generator.
fn random_bytes(seed: u64) -> Vec<u8> {
    let mut state = (seed + 1).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    let next = || {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        state.to_le_bytes()
    };
    std::iter::repeat_with(next).flatten().take(RANDOM_RECORD_BYTES).collect()
}

#[cfg(test)]
mod tests {
    use std::fs::{File, OpenOptions};
    use std::io;
    use std::panic::catch_unwind;

    use bytes::Bytes;
    use protocol_core::{OpenLog, Records};

    use super::*;

    /// A simple file-based store, optionally with a bug.
    #[derive(Clone, Copy, PartialEq)]
    enum TestStore {
        Sound,
        ForgetsTheLastRecord,
        NeverSyncs,
        SyncsAnotherFile,
    }

    struct TestLog {
        kind: TestStore,
        log: File,
        /// A file for the store's own metadata, which need not be synced.
        diary: File,
        unwritten: Vec<Vec<u8>>,
    }

    impl Store for TestStore {
        fn open(&self, path: &Path) -> io::Result<(Box<dyn OpenLog>, Vec<Bytes>)> {
            let text = std::fs::read(path).unwrap_or_default();
            let mut rest = &text[..];
            let mut records = Vec::new();
            while let Some((length, after)) = rest.split_first_chunk::<8>() {
                let length = u64::from_le_bytes(*length) as usize;
                let Some((record, after)) = after.split_at_checked(length) else { break };
                records.push(Bytes::copy_from_slice(record));
                rest = after;
            }
            let open = |path: &Path| OpenOptions::new().append(true).create(true).open(path);
            let log = open(path)?;
            let diary = open(&path.with_extension("diary"))?;
            Ok((Box::new(TestLog { kind: *self, log, diary, unwritten: Vec::new() }), records))
        }
    }

    impl OpenLog for TestLog {
        fn append(&mut self, records: Records<'_>) -> io::Result<()> {
            self.unwritten.extend(records.iter().map(<[u8]>::to_vec));
            Ok(())
        }

        fn replace(&mut self, records: Records<'_>) -> io::Result<()> {
            self.unwritten.clear();
            self.log.set_len(0)?;
            self.append(records)?;
            self.flush()
        }

        fn flush(&mut self) -> io::Result<()> {
            if self.kind == TestStore::ForgetsTheLastRecord {
                self.unwritten.pop();
            }
            for record in self.unwritten.drain(..) {
                self.log.write_all(&[&(record.len() as u64).to_le_bytes(), &record[..]].concat())?;
            }
            self.diary.write_all(b"flushed\n")?;
            match self.kind {
                TestStore::NeverSyncs => Ok(()),
                TestStore::SyncsAnotherFile => self.diary.sync_data(),
                _ => self.log.sync_data(),
            }
        }
    }

    fn failure(store: TestStore) -> String {
        *catch_unwind(|| what_was_flushed_outlasts_a_crash(&store)).unwrap_err().downcast().unwrap()
    }

    #[test]
    fn a_sound_store_passes() {
        what_was_flushed_outlasts_a_crash(&TestStore::Sound);
    }

    #[test]
    fn a_store_that_forgets_the_last_record_is_found() {
        assert!(failure(TestStore::ForgetsTheLastRecord).contains("records that were flushed"));
    }

    #[test]
    fn a_store_that_does_not_sync_its_records_is_found() {
        if let Err(why) = flushes_reach_the_disk(&TestStore::Sound) {
            return skip::unavailable(why);
        }
        for store in [TestStore::NeverSyncs, TestStore::SyncsAnotherFile] {
            assert!(failure(store).contains("reached the disk"));
        }
    }
}
