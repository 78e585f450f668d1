//! The interface of the storage for a replica's records, which is a file or a third-party store.

use std::io;
use std::path::Path;

use bytes::Bytes;

/// A store for logs, such as RocksDB, redb or SQLite.
///
/// [`Replicas::on_store`](crate::Replicas::on_store) makes replicas keep their logs in a store. The conformance suite
/// checks that flushed records survive a crash.
pub trait Store: Send + Sync + 'static {
    /// Opens or creates the log at `path`, and returns it with its records, oldest first. The store may use the path
    /// for a file or a folder. The parent folder exists.
    fn open(&self, path: &Path) -> io::Result<(Box<dyn OpenLog>, Vec<Bytes>)>;
}

/// An open log, which one thread owns. No method is called again after an error.
///
/// The log is dropped when its replica crashes, and should write nothing while it is dropped. A store that cleans up at
/// that point restarts as after a clean shutdown, so its recovery is not measured.
pub trait OpenLog: Send + 'static {
    /// Appends records. They must survive a crash once the next flush has returned.
    fn append(&mut self, records: Records<'_>) -> io::Result<()>;

    /// Replaces all records with these, and flushes them. A crash must leave either the old records or the new ones.
    fn replace(&mut self, records: Records<'_>) -> io::Result<()>;

    /// Returns once all records appended so far would survive a power failure.
    fn flush(&mut self) -> io::Result<()>;

    /// Returns the length of the log if it is a single append-only file at its path. This allows a power failure to be
    /// simulated.
    fn file_bytes(&self) -> Option<u64> {
        None
    }
}

/// Records to be written, each preceded by its length and its checksum.
#[derive(Clone, Copy, Debug)]
pub struct Records<'a>(pub(super) &'a [u8]);

/// The size of a record's length and checksum.
pub(super) const HEADER_BYTES: usize = 8;

impl<'a> Records<'a> {
    /// Returns an iterator over the records, without their headers.
    pub fn iter(&self) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        let mut rest = self.0;
        std::iter::from_fn(move || {
            let (length, _) = rest.split_first_chunk::<4>()?;
            let end = HEADER_BYTES + u32::from_le_bytes(*length) as usize;
            let record = rest.get(HEADER_BYTES..end)?;
            rest = &rest[end..];
            Some(record)
        })
    }
}
