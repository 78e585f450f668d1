//! A database file that is left as if its process had been killed. A replica that crashes inside this process drops its
//! database, which redb would otherwise treat as a clean shutdown.

use std::fs::OpenOptions;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use redb::backends::FileBackend;
use redb::{BackendError, StorageBackend};

/// A file that refuses writes once its [`Kill`] is dropped.
#[derive(Debug)]
pub(super) struct KilledFile {
    file: FileBackend,
    is_killed: Arc<AtomicBool>,
}

/// A guard that stops the writes to a file when it is dropped.
pub(super) struct Kill(Arc<AtomicBool>);

impl Drop for Kill {
    fn drop(&mut self) {
        self.0.store(true, SeqCst);
    }
}

impl KilledFile {
    /// Opens or creates the file.
    pub(super) fn open(path: &Path) -> io::Result<(KilledFile, Kill)> {
        let file = OpenOptions::new().read(true).write(true).create(true).truncate(false).open(path)?;
        let is_killed = Arc::new(AtomicBool::new(false));
        Ok((KilledFile { file: FileBackend::new(file), is_killed: is_killed.clone() }, Kill(is_killed)))
    }

    fn alive(&self) -> io::Result<&FileBackend> {
        if self.is_killed.load(SeqCst) {
            Err(io::Error::other("the replica has crashed"))
        } else {
            Ok(&self.file)
        }
    }
}

impl StorageBackend for KilledFile {
    fn len(&self) -> Result<u64, BackendError> {
        self.file.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.file.read(offset, out)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.alive()?.set_len(len)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.alive()?.sync_data()
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.alive()?.write(offset, data)
    }
}
