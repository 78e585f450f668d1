//! What keeps the records of a replica: a file, or a store of somebody else.

use std::io;
use std::path::Path;

use bytes::Bytes;

/// A store for logs, such as RocksDB, redb or SQLite.
///
/// [`Replicas::on_store`](crate::Replicas::on_store) has replicas keep their logs in it, and the conformance suite checks that
/// what was flushed is there after a crash.
pub trait Store: Send + Sync + 'static {
    /// Opens the log at this path, or creates it; with the records that it holds, the oldest first. The path is free for
    /// a file or a folder, and lies in a folder that exists.
    fn open(&self, path: &Path) -> io::Result<(Box<dyn OpenLog>, Vec<Bytes>)>;
}

/// A log that is open, in the hands of one thread. After an error nothing more is asked of it.
///
/// It is dropped when its replica crashes. A store that tidies up then starts as after a clean shutdown, and its recovery is
/// not measured: it should write nothing while it is dropped.
pub trait OpenLog: Send + 'static {
    /// Appends records. They have to outlast a crash from the next flush on.
    fn append(&mut self, records: Records<'_>) -> io::Result<()>;

    /// Replaces all records by these, and flushes them. A crash leaves the old ones or the new ones.
    fn replace(&mut self, records: Records<'_>) -> io::Result<()>;

    /// Returns once everything appended so far outlasts a power failure.
    fn flush(&mut self) -> io::Result<()>;

    /// The length of the log, if that is one file at its path, which only grows: a power failure can then be imitated.
    fn file_bytes(&self) -> Option<u64> {
        None
    }
}

/// Records to be written, each preceded by its length and its checksum.
#[derive(Clone, Copy, Debug)]
pub struct Records<'a>(pub(super) &'a [u8]);

/// Bytes of a length and a checksum.
pub(super) const HEADER_BYTES: usize = 8;

impl<'a> Records<'a> {
    /// Each record by itself.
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
