//! The errors of the history. Each message is one line and gives the remedy.

use std::path::{Path, PathBuf};

use consensus_bench_data::results::SCHEMA_VERSION;
use rusqlite::ErrorCode;
use thiserror::Error;

use super::schema::{BUSY_TIMEOUT, VERSION};
use super::{EntryId, KEEP_FOR_VARIABLE};

/// An error while recording to or reading from the history.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum HistoryError {
    /// The database's folder cannot be created.
    #[error("{}: can't make this folder: {source}", path.display())]
    Folder { path: PathBuf, source: std::io::Error },
    /// The file is not a database. It is left unchanged.
    #[error("{}: not a database; move this file away, and the next run starts a new history", path.display())]
    NotADatabase { path: PathBuf },
    /// The file is another program's database. It is left unchanged.
    #[error(
        "{}: a database of another program; move this file away, and the next run starts a new history",
        path.display()
    )]
    NotAHistory { path: PathBuf },
    /// The database was written by a later version, with a schema that this version does not know.
    #[error(
        "{}: written by a later version (history {found}, this one reads up to {VERSION}): \
         update consensus-bench",
        path.display()
    )]
    LaterVersion {
        path: PathBuf,
        /// The schema version of the file.
        found: i64,
    },
    /// The database is corrupt.
    #[error(
        "{}: damaged ({reason}); move this file away, and the next run starts a new history",
        path.display()
    )]
    Damaged { path: PathBuf, reason: String },
    /// Another process held the write lock until the timeout.
    #[error(
        "{}: another process has kept it locked for {} s; end that process or try again",
        path.display(),
        BUSY_TIMEOUT.as_secs()
    )]
    Busy { path: PathBuf },
    /// The system or SQLite failed.
    #[error("{}: {}", path.display(), describe_sqlite_error(source))]
    Database { path: PathBuf, source: rusqlite::Error },
    /// The retention time is not a valid age.
    #[error(
        "`{KEEP_FOR_VARIABLE}={text}` is not a valid age: write a number with its unit, as in 90d, 12h, \
         30min or 3months"
    )]
    BadAge {
        /// The value of the environment variable.
        text: String,
    },
    /// The namespace name is invalid.
    #[error(
        "`{name}` is not a valid namespace name: use letters, digits, `.`, `_` and `-`, do not start with `.`, and \
         avoid the reserved name `latest`"
    )]
    BadNamespace { name: String },
    #[error("`{text}` is not an entry id: `cargo consensus-bench history list` shows ids, which are numbers")]
    BadId { text: String },
    #[error("no entry {id}; `cargo consensus-bench history list` lists all")]
    UnknownEntry { id: EntryId },
    /// No entry has such a metric.
    #[error("no metric `{name}`; {known}")]
    UnknownMetric {
        name: String,
        /// A clause that lists the most similar names.
        known: String,
    },
    /// The result was not recorded, because it could not be parsed again after serialization.
    #[error("{key}: not recorded, because it could not be read back: {reason}")]
    NotReadableBack { key: String, reason: String },
    /// The entry was written by a later version, with a result schema that this version does not know.
    #[error(
        "entry {id}: recorded by a later version (schema {found}, this one reads up to {SCHEMA_VERSION}): \
         update consensus-bench"
    )]
    LaterResult {
        id: EntryId,
        /// The schema version of the entry's result.
        found: u32,
    },
    /// The entry's result cannot be parsed.
    #[error("entry {id}: not a valid result: {reason}; the results file in its run's folder may have it")]
    BadResult {
        id: EntryId,
        /// The parse error and its position, on one line.
        reason: String,
    },
    /// Entries can't be written as JSON.
    #[error("the history can't be written as JSON: {0}")]
    Json(#[from] serde_json::Error),
    /// Entries can't be written as CSV.
    #[error("the history can't be written as CSV: {0}")]
    Csv(#[from] csv::Error),
}

fn describe_sqlite_error(source: &rusqlite::Error) -> String {
    match source.sqlite_error_code() {
        Some(ErrorCode::ReadOnly) => {
            "is read-only for this user: get write permission for it and its folder".into()
        }
        Some(ErrorCode::DiskFull) => "the disk is full: free some space and try again".into(),
        _ => format!("can't be used as a database: {source}"),
    }
}

impl HistoryError {
    /// Converts an SQLite error into the matching variant.
    pub(super) fn from_sqlite(path: &Path, source: rusqlite::Error) -> Self {
        let path = path.to_path_buf();
        match source.sqlite_error_code() {
            Some(ErrorCode::NotADatabase) => HistoryError::NotADatabase { path },
            Some(ErrorCode::DatabaseCorrupt) => HistoryError::Damaged { path, reason: source.to_string() },
            Some(ErrorCode::DatabaseBusy) => HistoryError::Busy { path },
            _ => HistoryError::Database { path, source },
        }
    }
}
