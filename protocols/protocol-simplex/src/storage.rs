//! The files of the library's journal. They are kept in memory. Each change is a record in the replica's log, and
//! syncing a file flushes that log.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use commonware_runtime::{Blob, Error, Handle, IoBufMut, IoBufs, IoBufsMut, ReadOptions, WriteOptions};
use commonware_utils::channel::oneshot;
use commonware_utils::sync::Mutex;
use protocol_core::SyncToken;

use crate::messages::{Edit, FilePath, LogRecord, SimplexEffects};

#[derive(Clone, Default)]
pub(crate) struct Files(Arc<Mutex<Disk>>);

#[derive(Default)]
struct Disk {
    contents: BTreeMap<FilePath, Vec<u8>>,
    unwritten: Vec<LogRecord>,
    /// The number of syncs that were requested from the driver.
    syncs: u64,
    /// The waiting tasks, each with the number of the sync that it waits for.
    waiting: VecDeque<(u64, oneshot::Sender<Result<(), Error>>)>,
}

impl Files {
    /// Applies a change in memory only.
    pub(crate) fn apply(&self, path: &FilePath, edit: &Edit) {
        let contents = &mut self.0.lock().contents;
        match edit {
            Edit::Resize(length) => contents.entry(path.clone()).or_default().resize(*length, 0),
            Edit::Remove => drop(contents.remove(path)),
            Edit::Write { offset, bytes } => {
                let Some(content) = contents.get_mut(path) else { return };
                let end = offset + bytes.len();
                content.resize(content.len().max(end), 0);
                content[*offset..end].copy_from_slice(bytes);
            }
        }
    }

    /// Passes changes and syncs on to the driver.
    pub(crate) fn flush_to_driver(&self, effects: &mut SimplexEffects) {
        let mut disk = self.0.lock();
        disk.unwritten.drain(..).for_each(|record| effects.persist(record));
        if disk.waiting.back().is_some_and(|&(sync, _)| sync > disk.syncs) {
            disk.syncs += 1;
            effects.sync(SyncToken(disk.syncs));
        }
    }

    pub(crate) fn synced(&self, token: SyncToken) {
        let mut disk = self.0.lock();
        while let Some((_, waiter)) = disk.waiting.pop_front_if(|(sync, _)| *sync <= token.0) {
            waiter.send(Ok(())).ok();
        }
    }

    /// Opens a file, creating it if necessary, and returns it with its length.
    pub(crate) fn open(&self, path: FilePath) -> (File, u64) {
        let length = self.0.lock().contents.get(&path).map(Vec::len);
        if length.is_none() {
            self.edit(path.clone(), Edit::Resize(0));
        }
        (File { files: self.clone(), path }, length.unwrap_or(0) as u64)
    }

    pub(crate) fn remove(&self, path: FilePath) {
        self.edit(path, Edit::Remove);
    }

    pub(crate) fn names(&self, partition: &str) -> Vec<Vec<u8>> {
        self.0.lock().contents.keys().filter(|path| path.0 == partition).map(|path| path.1.clone()).collect()
    }

    fn edit(&self, path: FilePath, edit: Edit) {
        self.apply(&path, &edit);
        self.0.lock().unwritten.push(LogRecord::File(path, edit));
    }
}

pub(crate) struct File {
    files: Files,
    path: FilePath,
}

impl Blob for File {
    /// Reads into a new buffer. Filling the given buffer would need unsafe code, and the journal uses the returned one.
    async fn read_at_buf(
        &self,
        offset: u64,
        length: usize,
        _: impl Into<IoBufsMut> + Send,
        options: ReadOptions,
    ) -> Result<IoBufsMut, Error> {
        self.read_at(offset, length, options).await
    }

    async fn read_at(&self, offset: u64, length: usize, _: ReadOptions) -> Result<IoBufsMut, Error> {
        let disk = self.files.0.lock();
        let part =
            disk.contents.get(&self.path).and_then(|content| content.get(offset as usize..)?.get(..length));
        Ok(IoBufMut::from(part.ok_or(Error::BlobInsufficientLength)?).into())
    }

    async fn write_at(
        &self,
        offset: u64,
        bytes: impl Into<IoBufs> + Send,
        options: WriteOptions,
    ) -> Result<(), Error> {
        let edit = Edit::Write { offset: offset as usize, bytes: bytes.into().coalesce().into() };
        self.files.edit(self.path.clone(), edit);
        if options.contains(WriteOptions::SYNC) { self.sync().await } else { Ok(()) }
    }

    async fn resize(&self, length: u64) -> Result<(), Error> {
        self.files.edit(self.path.clone(), Edit::Resize(length as usize));
        Ok(())
    }

    async fn sync(&self) -> Result<(), Error> {
        self.start_sync().await.await
    }

    async fn start_sync(&self) -> Handle<()> {
        let (waiter, synced) = oneshot::channel();
        let mut disk = self.files.0.lock();
        let next = disk.syncs + 1;
        disk.waiting.push_back((next, waiter));
        Handle::from_receiver(synced)
    }
}
