//! The database's tables, their migrations, and the setup of connections.

use std::path::Path;
use std::time::{Duration, Instant};

use rusqlite::config::DbConfig;
use rusqlite::{Connection, ErrorCode, OpenFlags, TransactionBehavior};

use super::HistoryError;

/// The migrations from each version to the next, oldest first. Users have existing databases, so a released migration
/// must never change: add a new one instead.
const MIGRATIONS: [&str; 3] = [VERSION_1, VERSION_2, VERSION_3];

/// The schema version that this program writes, stored in the database as `user_version`.
pub(super) const VERSION: i64 = MIGRATIONS.len() as i64;

/// The `application_id` that distinguishes our databases from those of other programs: `cbhy` in ASCII.
const APPLICATION_ID: i64 = 0x6362_6879;

/// The timeout for waiting on another process's write. Our own writes take milliseconds.
pub(super) const BUSY_TIMEOUT: Duration = Duration::from_secs(10);

/// The delay between retries of operations for which SQLite does not wait itself.
const RETRY_DELAY: Duration = Duration::from_millis(5);

/// The tables of entries and metrics. Ids are never reused, so that a script cannot show or pin the wrong entry.
///
/// The result is the last column, so a query of the other columns does not read its pages. The metrics are also part of
/// the result; their own table makes them fast to query.
const VERSION_1: &str = "
    CREATE TABLE entries (
        id INTEGER PRIMARY KEY AUTOINCREMENT,
        namespace TEXT NOT NULL,
        key TEXT NOT NULL,
        scenario TEXT NOT NULL,
        protocol TEXT NOT NULL,
        run_id TEXT NOT NULL,
        recorded_unix_ms INTEGER NOT NULL,
        expires_unix_ms INTEGER,
        pinned INTEGER NOT NULL CHECK (pinned IN (0, 1)),
        commit_id TEXT,
        fingerprint TEXT NOT NULL,
        outcome TEXT NOT NULL,
        disturbed INTEGER NOT NULL CHECK (disturbed IN (0, 1)),
        result_schema INTEGER NOT NULL,
        result TEXT NOT NULL,
        CHECK (pinned = 0 OR expires_unix_ms IS NULL)
    ) STRICT;
    CREATE INDEX entries_by_time ON entries (recorded_unix_ms);
    CREATE INDEX entries_by_expiry ON entries (expires_unix_ms) WHERE expires_unix_ms IS NOT NULL;
    CREATE TABLE metrics (
        entry INTEGER NOT NULL REFERENCES entries (id) ON DELETE CASCADE,
        name TEXT NOT NULL,
        value REAL NOT NULL,
        lower REAL,
        upper REAL,
        unit TEXT NOT NULL,
        PRIMARY KEY (entry, name)
    ) STRICT, WITHOUT ROWID;
    CREATE INDEX metrics_by_name ON metrics (name, entry);
";

/// The table of tuner trials. Settings and samples are only read back and never searched, so they are stored as text.
const VERSION_2: &str = "
    CREATE TABLE trials (
        id INTEGER PRIMARY KEY AUTOINCREMENT,
        protocol TEXT NOT NULL,
        scenario TEXT NOT NULL,
        digest TEXT NOT NULL,
        goal TEXT NOT NULL,
        settings TEXT NOT NULL,
        virtual INTEGER NOT NULL CHECK (virtual IN (0, 1)),
        sample TEXT,
        failure TEXT,
        fingerprint TEXT NOT NULL,
        recorded_unix_ms INTEGER NOT NULL,
        expires_unix_ms INTEGER NOT NULL,
        CHECK (sample IS NULL OR failure IS NULL)
    ) STRICT;
    CREATE INDEX trials_by_conditions ON trials (protocol, digest);
    CREATE INDEX trials_by_expiry ON trials (expires_unix_ms);
";

/// The table of plans, which hold the parts of an entry that its scenario cannot: timelines, sizes and the record of
/// events.
const VERSION_3: &str = "
    CREATE TABLE plans (
        entry INTEGER PRIMARY KEY REFERENCES entries (id) ON DELETE CASCADE,
        plan TEXT NOT NULL
    ) STRICT;
";

/// The SQL expression for an entry's settings, as JSON text.
pub(super) const SETTINGS: &str = "iif(json_valid(result), json_extract(result, '$.settings'), NULL)";

/// Opens a database and migrates it to [`VERSION`]. With `create`, a missing database is created.
pub(super) fn connect(path: &Path, create: bool) -> Result<Connection, HistoryError> {
    let mut flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX;
    flags.set(OpenFlags::SQLITE_OPEN_CREATE, create);
    let failed = |source| HistoryError::from_sqlite(path, source);
    // SQLite treats a file of one byte as empty, because on one system it writes such a byte itself.
    if path.metadata().is_ok_and(|file| file.is_file() && file.len() == 1) {
        return Err(HistoryError::NotADatabase { path: path.into() });
    }
    let mut connection = Connection::open_with_flags(path, flags).map_err(failed)?;
    connection.busy_timeout(BUSY_TIMEOUT).map_err(failed)?;
    // Write nothing until the file is known to be a history.
    check_identity(&mut connection, path)?;
    set_up(&connection).map_err(failed)?;
    migrate(&mut connection, &MIGRATIONS).map_err(failed)?;
    create_indexes(&connection).map_err(failed)?;
    Ok(connection)
}

/// Creates the indexes that find the entries of one scenario, and of one row. They do not change the data that any
/// version reads or writes, so they need no schema version, and a database without them gives the same answers.
fn create_indexes(connection: &Connection) -> rusqlite::Result<()> {
    connection.execute_batch(&format!(
        "CREATE INDEX IF NOT EXISTS entries_by_scenario ON entries (scenario, recorded_unix_ms);
         CREATE INDEX IF NOT EXISTS entries_by_row ON entries (scenario, protocol, {SETTINGS}, recorded_unix_ms)"
    ))
}

/// Opens an existing database. Falls back to read-only access if the file or its folder is not writable, or the
/// disk is full.
pub(super) fn connect_existing(path: &Path) -> Result<Connection, HistoryError> {
    match connect(path, false) {
        Err(HistoryError::Database { source, .. }) if is_unwritable(&source) => connect_read_only(path),
        opened => opened,
    }
}

/// Returns whether the database has the table of [`VERSION_3`].
pub(super) fn has_plans(connection: &Connection) -> rusqlite::Result<bool> {
    connection.query_row("PRAGMA user_version", [], |row| Ok(row.get::<_, i64>(0)? >= 3))
}

/// Returns whether the error means that the file, or SQLite's log next to it, is not writable. A full disk is an I/O
/// error if it has no room for the index of the log.
fn is_unwritable(error: &rusqlite::Error) -> bool {
    matches!(
        error.sqlite_error_code(),
        Some(
            ErrorCode::ReadOnly
                | ErrorCode::CannotOpen
                | ErrorCode::PermissionDenied
                | ErrorCode::DiskFull
                | ErrorCode::SystemIoFailure
        )
    )
}

/// Opens a database read-only. An older version is not migrated, but its entries have the same columns.
fn connect_read_only(path: &Path) -> Result<Connection, HistoryError> {
    match open_read_only(path, Sharing::WithWriters) {
        // Even for reading, SQLite creates its log and the log's index next to the file. If it can't, no other process
        // has the database open.
        Err(HistoryError::Database { source, .. }) if is_unwritable(&source) => {
            let mut log = path.as_os_str().to_owned();
            log.push("-wal");
            let has_log = std::fs::metadata(log).is_ok_and(|log| log.is_file() && log.len() > 0);
            open_read_only(path, if has_log { Sharing::AloneWithLog } else { Sharing::Alone })
        }
        opened => opened,
    }
}

/// The access that a reader expects from other processes.
#[derive(Clone, Copy, PartialEq)]
enum Sharing {
    /// They may write at any time.
    WithWriters,
    /// None writes, and the file has all entries.
    Alone,
    /// None writes, but the last one has left entries in the log, because it was killed or the disk was full.
    AloneWithLog,
}

fn open_read_only(path: &Path, sharing: Sharing) -> Result<Connection, HistoryError> {
    let failed = |source| HistoryError::from_sqlite(path, source);
    let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX;
    let opened = match sharing {
        Sharing::WithWriters => Connection::open_with_flags(path, flags),
        Sharing::Alone => {
            let escaped = path.to_string_lossy().replace('%', "%25").replace('?', "%3f").replace('#', "%23");
            Connection::open_with_flags(
                format!("file:{escaped}?immutable=1"),
                flags | OpenFlags::SQLITE_OPEN_URI,
            )
        }
        Sharing::AloneWithLog => Connection::open_with_flags_and_vfs(path, flags, "unix-none"),
    };
    let mut connection = opened.map_err(failed)?;
    if sharing == Sharing::AloneWithLog {
        // In exclusive mode, SQLite keeps the log's index in memory. `unix-none` takes no lock for that.
        connection.pragma_update(None, "locking_mode", "EXCLUSIVE").map_err(failed)?;
        connection.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true).map_err(failed)?;
    }
    connection.busy_timeout(BUSY_TIMEOUT).map_err(failed)?;
    check_identity(&mut connection, path)?;
    Ok(connection)
}

/// Refuses a database of another program or of a later version.
fn check_identity(connection: &mut Connection, path: &Path) -> Result<(), HistoryError> {
    let (application, version, objects) =
        read_identity(connection).map_err(|source| HistoryError::from_sqlite(path, source))?;
    let is_new = application == 0 && version == 0 && objects == 0;
    if !is_new && application != APPLICATION_ID {
        return Err(HistoryError::NotAHistory { path: path.into() });
    }
    if version > VERSION {
        return Err(HistoryError::LaterVersion { path: path.into(), found: version });
    }
    Ok(())
}

/// Returns the application id, the version and the number of tables and indexes. They are read in one transaction,
/// because another process may be creating the database.
fn read_identity(connection: &mut Connection) -> rusqlite::Result<(i64, i64, i64)> {
    let snapshot = connection.transaction()?;
    let number = |sql: &str| snapshot.query_row(sql, [], |row| row.get(0));
    Ok((
        number("PRAGMA application_id")?,
        number("PRAGMA user_version")?,
        number("SELECT count(*) FROM sqlite_schema")?,
    ))
}

fn set_up(connection: &Connection) -> rusqlite::Result<()> {
    use_write_ahead_log(connection)?;
    // A commit reaches the kernel before it returns, so an entry would survive `kill -9` of this process even with
    // NORMAL. After a power failure NORMAL would keep the database consistent but lose the last entries, whereas FULL
    // syncs the log at every commit and loses none. That fsync is negligible, because there is one entry per scenario
    // and a scenario takes seconds.
    connection.pragma_update(None, "synchronous", "FULL")?;
    connection.pragma_update(None, "foreign_keys", true)
}

/// Enables write-ahead logging, so that readers and the writer do not block each other. A file system without shared
/// memory keeps the rollback journal, which is equally safe.
///
/// Changing the mode upgrades a read transaction to a write transaction. SQLite does not wait for the lock in that
/// case, because two such transactions could deadlock. If two processes create the database at once, one of them
/// therefore gets an error and has to retry.
fn use_write_ahead_log(connection: &Connection) -> rusqlite::Result<()> {
    let started = Instant::now();
    loop {
        let outcome = connection.pragma_update_and_check(None, "journal_mode", "WAL", |_| Ok(()));
        let is_busy = |error: &rusqlite::Error| error.sqlite_error_code() == Some(ErrorCode::DatabaseBusy);
        match outcome {
            Err(error) if is_busy(&error) && started.elapsed() < BUSY_TIMEOUT => {
                std::thread::sleep(RETRY_DELAY)
            }
            outcome => return outcome,
        }
    }
}

/// Applies the missing migrations. Each has its own transaction, so a killed process never leaves one half applied.
fn migrate(connection: &mut Connection, migrations: &[&str]) -> rusqlite::Result<()> {
    let version_of =
        |connection: &Connection| connection.query_row("PRAGMA user_version", [], |row| row.get::<_, i64>(0));
    for (version, migration) in (1i64..).zip(migrations) {
        // Avoid taking the write lock if the database is up to date.
        if version_of(connection)? >= version {
            continue;
        }
        let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
        // Another process may have taken the lock first and applied the migration.
        if version_of(&transaction)? < version {
            transaction.execute_batch(migration)?;
            transaction.pragma_update(None, "application_id", APPLICATION_ID)?;
            transaction.pragma_update(None, "user_version", version)?;
            transaction.commit()?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A migration that a later version might have.
    const NEXT: &str = "ALTER TABLE entries ADD COLUMN note TEXT NOT NULL DEFAULT 'none'";

    fn with_an_entry(path: &Path) -> Connection {
        let connection = connect(path, true).unwrap();
        connection
            .execute_batch(
                "INSERT INTO entries VALUES (7, 'default', 'k', 's', 'p', 'r', 0, NULL, 1, NULL, 'f',
                     'completed', 0, 1, '{}');
                 INSERT INTO metrics VALUES (7, 'm', 1.5, NULL, NULL, 'ns')",
            )
            .unwrap();
        connection
    }

    fn text_of(connection: &Connection, sql: &str) -> rusqlite::Result<String> {
        connection.query_row(sql, [], |row| row.get(0))
    }

    #[test]
    fn new_database_has_the_expected_pragmas() {
        let folder = tempfile::tempdir().unwrap();
        let connection = connect(&folder.path().join("h.sqlite"), true).unwrap();
        assert_eq!(text_of(&connection, "PRAGMA journal_mode").unwrap(), "wal");
        let number = |sql: &str| connection.query_row(sql, [], |row| row.get::<_, i64>(0)).unwrap();
        assert_eq!((number("PRAGMA synchronous"), number("PRAGMA foreign_keys")), (2, 1));
        assert_eq!(number("PRAGMA busy_timeout"), BUSY_TIMEOUT.as_millis() as i64);
        assert_eq!(
            (number("PRAGMA user_version"), number("PRAGMA application_id")),
            (VERSION, APPLICATION_ID)
        );
        let orphan = "INSERT INTO metrics VALUES (99, 'm', 1, NULL, NULL, 'ns')";
        assert!(connection.execute_batch(orphan).is_err());
    }

    #[test]
    fn migration_keeps_entries() {
        let folder = tempfile::tempdir().unwrap();
        let mut connection = with_an_entry(&folder.path().join("h.sqlite"));
        for _ in 0..2 {
            migrate(&mut connection, &[VERSION_1, VERSION_2, VERSION_3, NEXT]).unwrap();
            assert_eq!(read_identity(&mut connection).unwrap().1, VERSION + 1);
        }
        let entry = "SELECT key || note || (SELECT value FROM metrics WHERE entry = id) FROM entries";
        assert_eq!(text_of(&connection, entry).unwrap(), "knone1.5");
    }

    #[test]
    fn a_migration_that_fails_leaves_the_version_before_it() {
        let folder = tempfile::tempdir().unwrap();
        let mut connection = with_an_entry(&folder.path().join("h.sqlite"));
        let half = format!("{NEXT}; INSERT INTO nowhere VALUES (1)");
        assert!(migrate(&mut connection, &[VERSION_1, VERSION_2, VERSION_3, &half]).is_err());
        assert_eq!(read_identity(&mut connection).unwrap().1, VERSION);
        assert!(text_of(&connection, "SELECT note FROM entries").is_err());
        assert_eq!(text_of(&connection, "SELECT key FROM entries").unwrap(), "k");
    }

    #[test]
    fn unwritable_history_opens_read_only() {
        let folder = tempfile::tempdir().unwrap();
        // The name has characters that are special in a URI.
        let path = folder.path().join("50%? #1.sqlite");
        drop(with_an_entry(&path));
        // A folder with the log's name prevents SQLite from creating its log, whichever user runs the test.
        let log = folder.path().join("50%? #1.sqlite-wal");
        std::fs::create_dir(&log).unwrap();
        let before = std::fs::read(&path).unwrap();
        assert!(connect(&path, false).is_err());
        let connection = connect_existing(&path).unwrap();
        assert_eq!(text_of(&connection, "SELECT key FROM entries").unwrap(), "k");
        let error =
            HistoryError::from_sqlite(&path, connection.execute("DELETE FROM entries", []).unwrap_err())
                .to_string();
        assert!(
            error.ends_with("is read-only for this user: get write permission for it and its folder"),
            "{error}"
        );
        assert_eq!(std::fs::read(&path).unwrap(), before);
    }

    #[test]
    fn a_reader_without_room_for_an_index_sees_the_entries_in_the_log() {
        let folder = tempfile::tempdir().unwrap();
        let file = |name: &str| folder.path().join(name);
        // A copy that is taken while the writer lives is what a kill leaves.
        let _writer = with_an_entry(&file("h"));
        std::fs::copy(file("h"), file("killed")).unwrap();
        std::fs::copy(file("h-wal"), file("killed-wal")).unwrap();
        std::os::unix::fs::symlink("missing/index", file("killed-shm")).unwrap();
        let connection = connect_existing(&file("killed")).unwrap();
        assert_eq!(text_of(&connection, "SELECT key FROM entries").unwrap(), "k");
        drop(connection);
        assert_eq!(std::fs::read(file("killed-wal")).unwrap(), std::fs::read(file("h-wal")).unwrap());
    }

    #[test]
    fn a_later_version_is_refused_and_left_as_it_is() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("h.sqlite");
        let connection = with_an_entry(&path);
        connection.pragma_update(None, "user_version", VERSION + 4).unwrap();
        drop(connection);
        let before = std::fs::read(&path).unwrap();
        let error = connect(&path, true).unwrap_err().to_string();
        assert!(
            error.ends_with(&format!(
                "h.sqlite: written by a later version (history {}, this one reads up to {VERSION}): \
                 update consensus-bench",
                VERSION + 4
            )),
            "{error}"
        );
        assert_eq!(std::fs::read(&path).unwrap(), before);
    }
}
