//! A log in one append-only file, whose torn tail is dropped when it is opened.
//!
//! A record is `u32 length ++ u32 crc32(payload) ++ payload`, little endian. Reading stops at the
//! first record that is cut short or does not match its checksum; the file is truncated there, so
//! that later appends don't hide behind garbage.

use std::fs::{File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use bytes::{Buf, Bytes};

use super::store::{HEADER_BYTES, OpenLog, Records};

pub(super) struct FileLog {
    pub(super) file: File,
    pub(super) path: PathBuf,
    pub(super) bytes: u64,
}

impl FileLog {
    /// Opens or creates the log at `path`; what it holds, and the bytes of a torn tail that were dropped.
    pub(super) fn open(path: &Path) -> io::Result<(FileLog, Vec<Bytes>, u64)> {
        let mut file = OpenOptions::new().read(true).write(true).create(true).truncate(false).open(path)?;
        let mut content = Vec::new();
        file.read_to_end(&mut content)?;
        let total = content.len() as u64;
        let (records, intact) = parse(Bytes::from(content));
        if intact < total {
            file.set_len(intact)?;
            file.sync_data()?;
        }
        file.seek(SeekFrom::Start(intact))?;
        Ok((FileLog { file, path: path.to_path_buf(), bytes: intact }, records, total - intact))
    }
}

impl OpenLog for FileLog {
    fn append(&mut self, records: Records<'_>) -> io::Result<()> {
        self.file.write_all(records.0)?;
        self.bytes += records.0.len() as u64;
        Ok(())
    }

    /// Written aside, flushed and renamed.
    fn replace(&mut self, records: Records<'_>) -> io::Result<()> {
        let aside = self.path.with_extension("wal.new");
        let mut file = OpenOptions::new().write(true).create(true).truncate(true).open(&aside)?;
        file.write_all(records.0)?;
        file.sync_data()?;
        std::fs::rename(&aside, &self.path)?;
        if let Some(folder) = self.path.parent() {
            File::open(folder)?.sync_all()?;
        }
        self.bytes = records.0.len() as u64;
        close_aside(std::mem::replace(&mut self.file, file));
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.sync_data()
    }

    fn file_bytes(&self) -> Option<u64> {
        Some(self.bytes)
    }
}

/// Closing a file that has no name any more frees its pages and blocks, which takes about a millisecond for each MiB. No
/// flush is to wait for that.
#[allow(clippy::disallowed_methods, reason = "a thread of the real-time driver, not a replica")]
fn close_aside(file: File) {
    // Where no thread can be started, the file is closed here.
    drop(std::thread::Builder::new().name("wal-close".into()).spawn(move || drop(file)));
}

/// The intact records and the bytes they take.
fn parse(mut bytes: Bytes) -> (Vec<Bytes>, u64) {
    let total = bytes.len();
    let mut records = Vec::new();
    while bytes.len() >= HEADER_BYTES {
        let mut rest = bytes.clone();
        let (length, checksum) = (rest.get_u32_le() as usize, rest.get_u32_le());
        // Zeros are what a crash leaves of space that was never written; no record is empty.
        if length == 0 || length > rest.len() || crc32fast::hash(&rest[..length]) != checksum {
            break;
        }
        records.push(rest.split_to(length));
        bytes = rest;
    }
    (records, (total - bytes.len()) as u64)
}
