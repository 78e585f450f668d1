//! The storage behind a replica's log. It also counts the writes.

use std::io;
use std::sync::Arc;

use protocol_core::{CounterCell, Wal, Wire};

use crate::hosted::Port;
use crate::log_store::Record;

#[derive(Default)]
pub(crate) enum Disk {
    /// No storage. Nothing is written, and a sync completes at once.
    Memory(Arc<CounterCell>),
    Wal(Wal, Arc<CounterCell>),
    /// The log of the tokio host, which does the counting.
    Host {
        port: Port,
        is_durable: bool,
    },
    /// The replica has crashed. Any further writes by the library are lost.
    #[default]
    Closed,
}

impl Disk {
    pub(crate) fn is_durable(&self) -> bool {
        matches!(self, Disk::Wal(..) | Disk::Host { is_durable: true, .. })
    }

    /// Appends a record, and returns its size.
    pub(crate) fn append(&self, record: impl FnOnce() -> Record) -> usize {
        match self {
            Disk::Wal(wal, counters) => {
                let bytes = wal.append(&[record()]);
                counters.logged(bytes);
                bytes
            }
            Disk::Host { port, is_durable: true } => {
                let record = record();
                let bytes = record.encoded_len();
                port.persist(|| record);
                bytes
            }
            Disk::Memory(_) | Disk::Host { .. } | Disk::Closed => 0,
        }
    }

    /// Replaces the whole log.
    pub(crate) fn replace(&self, records: impl FnOnce() -> Vec<Record>) {
        match self {
            Disk::Wal(wal, counters) => counters.logged(wal.replace_owned(records())),
            Disk::Host { port, .. } => port.checkpoint(records),
            Disk::Memory(_) | Disk::Closed => {}
        }
    }

    /// Makes all earlier records durable, and then calls `done`, which must not use the log.
    pub(crate) fn sync(&self, done: impl FnOnce(io::Result<()>) + Send + 'static) {
        match self {
            Disk::Memory(counters) => {
                counters.synced();
                done(Ok(()));
            }
            Disk::Wal(wal, counters) => {
                counters.synced();
                wal.sync(done);
            }
            Disk::Host { port, .. } => port.on_sync(|| done(Ok(()))),
            Disk::Closed => done(Err(Disk::closed())),
        }
    }

    pub(crate) fn count_proposal(&self, commands: u64) {
        match self {
            Disk::Memory(counters) | Disk::Wal(_, counters) => counters.proposed(1, commands),
            Disk::Host { port, .. } => port.proposed(commands),
            Disk::Closed => {}
        }
    }

    pub(crate) fn closed() -> io::Error {
        io::Error::other("the log was closed by a crash of its replica")
    }
}
