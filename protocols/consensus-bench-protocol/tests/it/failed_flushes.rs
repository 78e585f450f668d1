//! Tests that a log in real time recovers the same records after a disk failure as a log in virtual time.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::mpsc::channel;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use protocol_core::simulation::Disk;
use protocol_core::{Command, CommandId, DiskFault, FaultyDisk, OpenLog, Records, Store, SyncToken, Wal};

const FAULTS: [DiskFault; 3] = [DiskFault::FailOnce, DiskFault::Fail, DiskFault::Full];

/// A store that is not a single file, and that persists every record without waiting for a flush.
#[derive(Clone, Default)]
struct EagerStore(Arc<Mutex<Vec<Bytes>>>);

impl Store for EagerStore {
    fn open(&self, _: &Path) -> io::Result<(Box<dyn OpenLog>, Vec<Bytes>)> {
        Ok((Box::new(self.clone()), self.0.lock().unwrap().clone()))
    }
}

impl OpenLog for EagerStore {
    fn append(&mut self, records: Records<'_>) -> io::Result<()> {
        self.0.lock().unwrap().extend(records.iter().map(Bytes::copy_from_slice));
        Ok(())
    }

    fn replace(&mut self, records: Records<'_>) -> io::Result<()> {
        self.0.lock().unwrap().clear();
        self.append(records)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn commands(ids: Range<u64>) -> Vec<Command> {
    ids.map(|id| Command::new(CommandId(id), &[id as u8; 40])).collect()
}

fn is_synced(wal: &Wal) -> bool {
    let (sender, result) = channel();
    wal.sync(move |result| sender.send(result).unwrap());
    result.recv().unwrap().is_ok()
}

/// Returns the records that a simulated disk recovers. Three records are flushed, the flush of three more fails, and
/// the disk is healed for the last three.
fn in_virtual_time(fault: DiskFault) -> Vec<Command> {
    let mut disk = Disk::new();
    for (first, fault) in [(0, DiskFault::Heal), (3, fault), (6, DiskFault::Heal)] {
        disk.give(fault);
        for command in commands(first..first + 3) {
            disk.append(command);
        }
        disk.sync(SyncToken(first));
        disk.end_flush();
    }
    disk.crash();
    disk.recover().unwrap()
}

fn assert_same_records_survive(fault: DiskFault, open: impl Fn(&FaultyDisk) -> (Wal, Vec<Command>)) {
    let disk = FaultyDisk::default();
    let (wal, _) = open(&disk);
    wal.append(&commands(20..25));
    wal.replace(&commands(0..2));
    wal.append(&commands(2..3));
    assert!(is_synced(&wal));
    disk.give(fault);
    wal.append(&commands(3..6));
    assert!(!is_synced(&wal), "{fault:?}");
    disk.give(DiskFault::Heal);
    wal.append(&commands(6..9));
    assert!(!is_synced(&wal), "{fault:?}: nothing after a gap is durable");
    drop(wal);
    let (wal, held) = open(&disk);
    assert_eq!(held, commands(0..3), "{fault:?}");
    assert_eq!(held, in_virtual_time(fault), "{fault:?}");
    wal.append(&commands(3..5));
    assert!(is_synced(&wal));
    drop(wal);
    assert_eq!(open(&disk).1, commands(0..5), "{fault:?}: the next life goes on where the log ended");
}

#[test]
fn failed_flush_loses_unflushed_records_in_a_file() {
    for fault in FAULTS {
        let folder = tempfile::tempdir().unwrap();
        assert_same_records_survive(fault, |disk| {
            let (wal, found) = Wal::open_on(disk, &folder.path().join("replica-0.wal")).unwrap();
            (wal, found.records)
        });
    }
}

#[test]
fn failed_flush_loses_unflushed_records_in_a_store() {
    for fault in FAULTS {
        let store = EagerStore::default();
        assert_same_records_survive(fault, |disk| {
            let (wal, found) = Wal::open_in(&store, disk, Path::new("unused")).unwrap();
            (wal, found.records)
        });
    }
}
