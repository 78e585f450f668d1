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

/// Frees and closes a replaced file on another thread.
#[allow(clippy::disallowed_methods, reason = "a thread of the real-time driver, not a replica")]
fn close_in_background(file: File) {
    // If no thread can be started or a step fails, closing the file frees the rest.
    drop(std::thread::Builder::new().name("wal-close".into()).spawn(move || free_in_steps(&file)));
}

/// Truncates a file step by step, unless it still has a name, such as a backup's hard link.
///
/// Freeing blocks takes about a millisecond per MiB, and can hold up the flushes of all other files on the disk. After
/// each step those flushes get as much time as the step took.
#[allow(clippy::disallowed_methods, reason = "a thread of the real-time driver, not a replica")]
fn free_in_steps(file: &File) -> io::Result<()> {
    const STEP_BYTES: u64 = 1 << 20;
    let metadata = file.metadata()?;
    #[cfg(unix)]
    if std::os::unix::fs::MetadataExt::nlink(&metadata) == 0 {
        for steps_left in (0..metadata.len() / STEP_BYTES).rev() {
            let started = std::time::Instant::now();
            file.set_len(steps_left * STEP_BYTES)?;
            std::thread::sleep(started.elapsed());
        }
    }
    Ok(())
}

/// Returns the intact records and their total size.
fn parse_records(mut bytes: Bytes) -> (Vec<Bytes>, u64) {
    let total = bytes.len();
    let mut records = Vec::new();
    while bytes.len() >= HEADER_BYTES {
        let mut rest = bytes.clone();
        let length = rest.get_u32_le() as usize;
        let checksum = rest.get_u32_le();
        // A crash leaves zeros in space that was never written. No real record is empty.
        if length == 0 || length > rest.len() || crc32fast::hash(&rest[..length]) != checksum {
            break;
        }
        records.push(rest.split_to(length));
        bytes = rest;
    }
    (records, (total - bytes.len()) as u64)
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn only_a_file_without_a_name_is_freed() {
        const BYTES: u64 = 3_500_000;
        let (file, name) = tempfile::NamedTempFile::new().unwrap().into_parts();
        file.set_len(BYTES).unwrap();
        free_in_steps(&file).unwrap();
        assert_eq!(file.metadata().unwrap().len(), BYTES);
        name.close().unwrap();
        free_in_steps(&file).unwrap();
        assert_eq!(file.metadata().unwrap().len(), 0);
    }
}
