//! Stores logs in [`redb`], an embedded database. It shows how to implement a custom store.

mod killed_file;

use std::io;
use std::path::Path;

use bytes::Bytes;
use protocol_core::{OpenLog, Records, Store};
use redb::{Database, ReadableDatabase, ReadableTable, TableDefinition, TableError};

use killed_file::{Kill, KilledFile};

/// The table of records, keyed by their sequence number.
const RECORDS: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("records");

/// A database for each log. It is never shut down cleanly, so a restart includes redb's repair, as after a real crash.
#[derive(Clone, Copy, Debug, Default)]
pub struct Redb;

struct OpenRedb {
    /// Dropped before the database, so that the database cannot shut down cleanly and skip the repair.
    _kill: Kill,
    database: Database,
    next: u64,
    /// Records since the last transaction.
    unwritten: Vec<Vec<u8>>,
}

impl Store for Redb {
    fn open(&self, path: &Path) -> io::Result<(Box<dyn OpenLog>, Vec<Bytes>)> {
        let (file, kill) = KilledFile::open(path)?;
        let database = Database::builder().create_with_backend(file).map_err(io::Error::other)?;
        let mut next = 0;
        let mut records = Vec::new();
        match database.begin_read().map_err(io::Error::other)?.open_table(RECORDS) {
            Ok(table) => {
                for entry in table.iter().map_err(io::Error::other)? {
                    let (place, record) = entry.map_err(io::Error::other)?;
                    next = place.value() + 1;
                    records.push(Bytes::copy_from_slice(record.value()));
                }
            }
            Err(TableError::TableDoesNotExist(_)) => {}
            Err(error) => return Err(io::Error::other(error)),
        }
        Ok((Box::new(OpenRedb { _kill: kill, database, next, unwritten: Vec::new() }), records))
    }
}

impl OpenRedb {
    /// Writes the appended records in one transaction, which redb flushes. With `anew`, they replace all earlier
    /// records.
    fn write(&mut self, anew: bool) -> Result<(), redb::Error> {
        let transaction = self.database.begin_write()?;
        if anew {
            transaction.delete_table(RECORDS)?;
        }
        {
            let mut table = transaction.open_table(RECORDS)?;
            for record in self.unwritten.drain(..) {
                table.insert(self.next, &record[..])?;
                self.next += 1;
            }
        }
        Ok(transaction.commit()?)
    }
}

impl OpenLog for OpenRedb {
    fn append(&mut self, records: Records<'_>) -> io::Result<()> {
        self.unwritten.extend(records.iter().map(<[u8]>::to_vec));
        Ok(())
    }

    fn replace(&mut self, records: Records<'_>) -> io::Result<()> {
        self.unwritten.clear();
        self.append(records)?;
        self.write(true).map_err(io::Error::other)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.write(false).map_err(io::Error::other)
    }
}
