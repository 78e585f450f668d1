//! A write-ahead log on a thread of its own, with group commit: in a file, or in a [`Store`].

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::JoinHandle;

use bytes::Bytes;

use super::FaultyDisk;
use super::faulty::WriteError;
use super::file::FileLog;
use super::store::{HEADER_BYTES, OpenLog, Records, Store};
use crate::wire::Wire;

/// The contents of a log when it was opened.
#[derive(Debug)]
pub struct Recovered<R> {
    /// The records, oldest first.
    pub records: Vec<R>,
    /// The size of the torn tail that was dropped.
    pub dropped_bytes: u64,
}

type SyncCallback = Box<dyn FnOnce(io::Result<()>) + Send>;

enum Job {
    Append(Vec<u8>),
    /// Replaces the log with the frames that the closure returns.
    Replace(Box<dyn FnOnce() -> Vec<u8> + Send>),
    Sync(SyncCallback),
    /// Sets whether queued syncs share a flush.
    Group(bool),
}

/// An open write-ahead log. Appends and syncs return at once, and the log's thread carries them out in order. Dropping
/// the log waits for the thread to finish the queued appends.
#[derive(Debug)]
pub struct Wal {
    jobs: Option<Sender<Job>>,
    thread: Option<JoinHandle<()>>,
    disk: FaultyDisk,
    closing: Arc<AtomicBool>,
}

impl Wal {
    /// Opens or creates the log at `path`, and reads its records.
    pub fn open<R: Wire>(path: &Path) -> io::Result<(Wal, Recovered<R>)> {
        Wal::open_on(&FaultyDisk::default(), path)
    }

    /// Opens or creates the log at `path` on a disk that supports injected faults, and reads its records.
    pub fn open_on<R: Wire>(disk: &FaultyDisk, path: &Path) -> io::Result<(Wal, Recovered<R>)> {
        let (log, records, dropped_bytes) = FileLog::open(path)?;
        Wal::recover(Box::new(log), Recovered { records, dropped_bytes }, disk, path)
    }

    /// Opens or creates the log at `path` in `store`, on a disk that supports injected faults, and reads its records.
    pub fn open_in<R: Wire>(
        store: &dyn Store,
        disk: &FaultyDisk,
        path: &Path,
    ) -> io::Result<(Wal, Recovered<R>)> {
        let (log, records) = store.open(path)?;
        Wal::recover(log, Recovered { records, dropped_bytes: 0 }, disk, path)
    }

    /// Starts a log, after removing the records that a disk failure has lost.
    fn recover<R: Wire>(
        mut log: Box<dyn OpenLog>,
        found: Recovered<Bytes>,
        disk: &FaultyDisk,
        path: &Path,
    ) -> io::Result<(Wal, Recovered<R>)> {
        let mut records = decode_records(found.records)?;
        if let Some(surviving) = disk.take_surviving_records().filter(|&count| count < records.len()) {
            records.truncate(surviving);
            log.replace(Records(&encode_frames(&records)))?;
        }
        let wal = Wal::start(log, records.len(), disk, path)?;
        Ok((wal, Recovered { records, dropped_bytes: found.dropped_bytes }))
    }

    #[allow(clippy::disallowed_methods, reason = "a thread of the real-time driver, not a replica")]
    fn start(log: Box<dyn OpenLog>, records: usize, disk: &FaultyDisk, path: &Path) -> io::Result<Wal> {
        let (jobs, queue) = channel();
        let closing = Arc::new(AtomicBool::new(false));
        disk.set_saved_bytes(log.file_bytes());
        let writer = Writer {
            log: Some(log),
            written_records: records,
            flushed_records: records,
            path: path.to_path_buf(),
            failed: None,
            group: true,
            disk: disk.clone(),
            closing: closing.clone(),
        };
        let thread = std::thread::Builder::new().name("wal".into()).spawn(move || writer.run(&queue))?;
        Ok(Wal { jobs: Some(jobs), thread: Some(thread), disk: disk.clone(), closing })
    }

    /// Appends records, and returns their size in the log.
    pub fn append<R: Wire>(&self, records: &[R]) -> usize {
        let frames = encode_frames(records);
        let bytes = frames.len();
        self.send(Job::Append(frames));
        bytes
    }

    /// Replaces the whole log with these records, and returns their size in the log. They are written to a temporary
    /// file that is synced and renamed, so a crash leaves either the old log or the new one.
    pub fn replace<R: Wire>(&self, records: &[R]) -> usize {
        let frames = encode_frames(records);
        let bytes = frames.len();
        self.send(Job::Replace(Box::new(move || frames)));
        bytes
    }

    /// Replaces the whole log, and returns its new size. The records are encoded on the log's thread, so the caller
    /// does not have to copy a large snapshot.
    pub fn replace_owned<R: Wire>(&self, records: Vec<R>) -> usize {
        let bytes = framed_len(&records);
        self.send(Job::Replace(Box::new(move || encode_frames(&records))));
        bytes
    }

    /// Makes all records appended so far durable, and then calls `done` on the log's thread. Calls that queue up behind
    /// a flush share the next one. If the log has failed, `done` receives its first error.
    pub fn sync(&self, done: impl FnOnce(io::Result<()>) + Send + 'static) {
        self.send(Job::Sync(Box::new(done)));
    }

    /// Sets whether syncs that queue up behind a flush share the next one, which is the default, or each get their own.
    pub fn commit_in_groups(&self, group: bool) {
        self.send(Job::Group(group));
    }

    fn send(&self, job: Job) {
        if let Some(jobs) = &self.jobs {
            jobs.send(job).ok();
        }
    }
}

impl Drop for Wal {
    fn drop(&mut self) {
        self.jobs = None;
        self.closing.store(true, SeqCst);
        self.disk.wake();
        if let Some(thread) = self.thread.take() {
            thread.join().ok();
        }
    }
}

struct Writer {
    /// The log, which is closed at the first error because a record written after a lost one would hide the gap.
    log: Option<Box<dyn OpenLog>>,
    written_records: usize,
    flushed_records: usize,
    path: PathBuf,
    /// The first error. No later write may be reported as durable.
    failed: Option<(io::ErrorKind, String)>,
    /// Whether syncs that queue up share a flush.
    group: bool,
    disk: FaultyDisk,
    /// Whether the log is closing, so that no caller needs the flushes any more.
    closing: Arc<AtomicBool>,
}

impl Writer {
    fn run(mut self, queue: &Receiver<Job>) {
        let mut waiting = Vec::new();
        while let Ok(first) = queue.recv() {
            for job in std::iter::once(first).chain(queue.try_iter()) {
                let written = match job {
                    Job::Append(frames) => self.append(&frames),
                    Job::Replace(frames) => self.replace(&frames()),
                    Job::Sync(done) => {
                        waiting.push(done);
                        if !self.group {
                            self.flush(&mut waiting);
                        }
                        Ok(())
                    }
                    Job::Group(group) => {
                        self.group = group;
                        Ok(())
                    }
                };
                self.close_on_error(written);
            }
            self.flush(&mut waiting);
        }
    }

    /// Performs one flush for all waiting syncs.
    fn flush(&mut self, waiting: &mut Vec<SyncCallback>) {
        if waiting.is_empty() {
            return;
        }
        let synced = self.disk.flush(&self.closing, || self.log.as_mut().map_or(Ok(()), |log| log.flush()));
        if synced.is_ok() {
            self.mark_durable();
        }
        self.close_on_error(synced);
        for done in waiting.drain(..) {
            done(match &self.failed {
                None => Ok(()),
                Some((kind, text)) => Err(io::Error::new(*kind, text.clone())),
            });
        }
    }

    /// Marks all written records as durable.
    fn mark_durable(&mut self) {
        if let Some(log) = &self.log {
            self.disk.set_saved_bytes(log.file_bytes());
            self.flushed_records = self.written_records;
        }
    }

    fn close_on_error(&mut self, result: Result<(), WriteError>) {
        let (None, Err(failure)) = (&self.failed, result) else { return };
        // Close the log first, because a store may write its buffered data when it closes.
        self.log = None;
        if let WriteError::Injected(_) = failure {
            self.disk.lose_unflushed(&self.path, self.flushed_records);
        }
        let (WriteError::Injected(error) | WriteError::Other(error)) = failure;
        self.failed = Some((error.kind(), format!("{}: {error}", self.path.display())));
    }

    fn append(&mut self, frames: &[u8]) -> Result<(), WriteError> {
        self.disk.check_space()?;
        let Some(log) = &mut self.log else { return Ok(()) };
        self.written_records += Records(frames).iter().count();
        log.append(Records(frames)).map_err(WriteError::Other)
    }

    fn replace(&mut self, frames: &[u8]) -> Result<(), WriteError> {
        self.disk.check_space()?;
        self.disk
            .flush(&self.closing, || self.log.as_mut().map_or(Ok(()), |log| log.replace(Records(frames))))?;
        self.written_records = Records(frames).iter().count();
        self.mark_durable();
        Ok(())
    }
}

fn framed_len<R: Wire>(records: &[R]) -> usize {
    records.iter().map(Wire::encoded_len).sum::<usize>() + HEADER_BYTES * records.len()
}

fn encode_frames<R: Wire>(records: &[R]) -> Vec<u8> {
    let mut buffer = Vec::with_capacity(framed_len(records));
    for record in records {
        let start = buffer.len();
        buffer.extend_from_slice(&[0; HEADER_BYTES]);
        record.encode(&mut buffer);
        let payload = &buffer[start + HEADER_BYTES..];
        let length = payload.len() as u32;
        let checksum = crc32fast::hash(payload);
        buffer[start..start + 4].copy_from_slice(&length.to_le_bytes());
        buffer[start + 4..start + HEADER_BYTES].copy_from_slice(&checksum.to_le_bytes());
    }
    buffer
}

/// Decodes the records. An intact record that fails to decode is an error, because it was written that way rather than
/// torn.
fn decode_records<R: Wire>(records: Vec<Bytes>) -> io::Result<Vec<R>> {
    let invalid = |error| io::Error::new(io::ErrorKind::InvalidData, error);
    records.into_iter().map(|record| R::decode(record).map_err(invalid)).collect()
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "tests of the real-time side")]
mod tests {
    use std::fs::{File, OpenOptions};

    use super::*;
    use crate::command::{Command, CommandId};
    use proptest::prelude::*;

    fn commands(ids: std::ops::Range<u64>) -> Vec<Command> {
        ids.map(|id| Command::new(CommandId(id), &[id as u8; 40])).collect()
    }

    fn writer(file: File, path: &Path) -> Writer {
        Writer {
            log: Some(Box::new(FileLog { file, path: path.into(), bytes: 0 })),
            written_records: 0,
            flushed_records: 0,
            path: path.into(),
            failed: None,
            group: true,
            disk: FaultyDisk::default(),
            closing: Arc::default(),
        }
    }

    fn synced(wal: &Wal) -> io::Result<()> {
        let (sender, receiver) = channel();
        wal.sync(move |result| sender.send(result).unwrap());
        receiver.recv().unwrap()
    }

    #[test]
    fn synced_records_survive_reopening() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("replica-0.wal");
        let (wal, recovered) = Wal::open::<Command>(&path).unwrap();
        assert!(recovered.records.is_empty());
        wal.append(&commands(0..10));
        wal.append(&commands(10..20));
        synced(&wal).unwrap();
        drop(wal);
        let (_, recovered) = Wal::open::<Command>(&path).unwrap();
        assert_eq!(recovered.records, commands(0..20));
    }

    #[test]
    fn replaced_log_holds_the_new_records_and_later_appends() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("replica-0.wal");
        let (wal, _) = Wal::open::<Command>(&path).unwrap();
        wal.append(&commands(0..10));
        let bytes = wal.replace(&commands(6..8));
        assert_eq!(wal.replace_owned(commands(8..10)), bytes);
        wal.append(&commands(10..12));
        synced(&wal).unwrap();
        drop(wal);
        assert_eq!(Wal::open::<Command>(&path).unwrap().1.records, commands(8..12));
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]
        #[test]
        fn torn_tail_loses_only_incomplete_records(cut in 0usize..1_000, garbage in proptest::collection::vec(0x80u8.., 0..20)) {
            let folder = tempfile::tempdir().unwrap();
            let path = folder.path().join("replica-0.wal");
            let whole = encode_frames(&commands(0..10));
            let each = whole.len() / 10;
            let cut = cut.min(whole.len());
            let mut torn = whole[..cut].to_vec();
            torn.extend_from_slice(&garbage);
            std::fs::write(&path, torn).unwrap();
            let (wal, recovered) = Wal::open::<Command>(&path).unwrap();
            prop_assert_eq!(&recovered.records, &commands(0..(cut / each) as u64));
            // Records appended after the recovery survive the next reopening.
            wal.append(&commands(50..51));
            drop(wal);
            let reopened = Wal::open::<Command>(&path).unwrap().1;
            prop_assert_eq!(reopened.records.len(), cut / each + 1);
            prop_assert_eq!(reopened.dropped_bytes, 0);
        }
    }

    #[test]
    fn ungrouped_syncs_complete_before_later_writes() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("replica-0.wal");
        let file = OpenOptions::new().write(true).create_new(true).open(&path).unwrap();
        let lengths = |group: bool| {
            let (jobs, queue) = channel();
            let (sender, seen) = channel();
            let job = |job| jobs.send(job).unwrap();
            job(Job::Group(group));
            for id in 0..3 {
                job(Job::Append(encode_frames(&commands(id..id + 1))));
                let sender = sender.clone();
                let path = path.clone();
                job(Job::Sync(Box::new(move |_| sender.send(path.metadata().unwrap().len()).unwrap())));
            }
            drop((jobs, sender));
            file.set_len(0).unwrap();
            let file = OpenOptions::new().append(true).open(&path).unwrap();
            // All jobs are queued before the writer starts, so the grouping of flushes does not depend on timing.
            writer(file, &path).run(&queue);
            seen.iter().collect::<Vec<u64>>()
        };
        let one = encode_frames(&commands(0..1)).len() as u64;
        assert_eq!(lengths(true), [3 * one; 3]);
        assert_eq!(lengths(false), [one, 2 * one, 3 * one]);
    }

    #[test]
    fn a_sync_after_a_failed_write_reports_it() {
        // Every write to /dev/full fails with "no space left".
        let device = Path::new("/dev/full");
        if !device.exists() {
            return skip::unavailable("this system has no /dev/full");
        }
        let file = OpenOptions::new().write(true).open(device).unwrap();
        let (jobs, queue) = channel();
        let wal =
            Wal { jobs: Some(jobs), thread: None, disk: FaultyDisk::default(), closing: Arc::default() };
        let writer = writer(file, device);
        let thread = std::thread::spawn(move || writer.run(&queue));
        wal.append(&commands(0..1));
        let error = synced(&wal).unwrap_err();
        assert!(error.to_string().contains("/dev/full"), "{error}");
        drop(wal);
        thread.join().unwrap();
    }
}
