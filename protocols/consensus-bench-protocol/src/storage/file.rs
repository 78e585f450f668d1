//! A log in one append-only file, whose torn tail is dropped when it is opened.
//!
//! A record is `u32 length ++ u32 crc32(payload) ++ payload`, little endian. Reading stops at the first record that is
//! incomplete or does not match its checksum. The file is truncated there, because records appended after garbage would
//! be unreadable.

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
    /// Opens or creates the log at `path`. Also returns its records, and the size of the torn tail that was dropped.
    pub(super) fn open(path: &Path) -> io::Result<(FileLog, Vec<Bytes>, u64)> {
        let mut file = OpenOptions::new().read(true).write(true).create(true).truncate(false).open(path)?;
        let mut content = Vec::new();
        file.read_to_end(&mut content)?;
        let total = content.len() as u64;
        let (records, intact) = parse_records(Bytes::from(content));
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

    /// Writes a temporary file, flushes it, and renames it over the log.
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
        close_in_background(std::mem::replace(&mut self.file, file));
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.sync_data()
    }

    fn file_bytes(&self) -> Option<u64> {
        Some(self.bytes)
    }
}

/// Closes a file on another thread. Closing an unlinked file frees its pages and blocks, which takes about a
/// millisecond per MiB and must not delay a flush.
#[allow(clippy::disallowed_methods, reason = "a thread of the real-time driver, not a replica")]
fn close_in_background(file: File) {
    // If no thread can be started, the file is closed here.
    drop(std::thread::Builder::new().name("wal-close".into()).spawn(move || drop(file)));
}

/// Returns the intact records and their total size.
fn parse_records(mut bytes: Bytes) -> (Vec<Bytes>, u64) {
    let total = bytes.len();
    let mut records = Vec::new();
    while bytes.len() >= HEADER_BYTES {
        let mut rest = bytes.clone();
        let (length, checksum) = (rest.get_u32_le() as usize, rest.get_u32_le());
        // A crash leaves zeros in space that was never written. No real record is empty.
        if length == 0 || length > rest.len() || crc32fast::hash(&rest[..length]) != checksum {
            break;
        }
        records.push(rest.split_to(length));
        bytes = rest;
    }
    (records, (total - bytes.len()) as u64)
}
