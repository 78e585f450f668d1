//! Why the history does not do what it was asked. One line that says how to go on.

use std::path::{Path, PathBuf};

use consensus_bench_data::results::SCHEMA_VERSION;
use rusqlite::ErrorCode;
use thiserror::Error;

use super::schema::{PATIENCE, VERSION};
use super::{EntryId, KEEP_FOR_VARIABLE};

/// Why something was not recorded or found.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum HistoryError {
    /// The folder of the database can't be made.
    #[error("{}: can't make this folder: {source}", path.display())]
    Folder { path: PathBuf, source: std::io::Error },
    /// The file holds something else. It is left as it is.
    #[error("{}: not a database; move this file away, and the next run starts a new history", path.display())]
    NotADatabase { path: PathBuf },
    /// A database, but not one of ours. It is left as it is.
    #[error(
        "{}: a database of another program; move this file away, and the next run starts a new history",
        path.display()
    )]
    NotAHistory { path: PathBuf },
    /// The writer knew tables that this version doesn't.
    #[error(
        "{}: written by a later version (history {found}, this one reads up to {VERSION}): \
         update consensus-bench",
        path.display()
    )]
    LaterVersion {
        path: PathBuf,
        /// Version of the file.
        found: i64,
    },
    /// The database contradicts itself.
    #[error(
        "{}: damaged ({reason}); move this file away, and the next run starts a new history",
        path.display()
    )]
    Damaged { path: PathBuf, reason: String },
    /// Another process writes and does not come to an end.
    #[error(
        "{}: another process has kept it locked for {} s; end that process or try again",
        path.display(),
        PATIENCE.as_secs()
    )]
    Busy { path: PathBuf },
    /// The system or SQLite failed.
    #[error("{}: {}", path.display(), said_of(source))]
    Database { path: PathBuf, source: rusqlite::Error },
    /// Not a time to keep entries for.
    #[error(
        "`{KEEP_FOR_VARIABLE}={text}` is not a valid age: write a number with its unit, as in 90d, 12h, \
         30min or 3months"
    )]
    BadAge {
        /// What the variable says.
        text: String,
    },
    /// Not a name for a namespace.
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
        /// The nearest names, as half a sentence.
        known: String,
    },
    /// This result could be recorded, but never read back.
    #[error("{key}: not recorded, because it could not be read back: {reason}")]
    NotReadableBack { key: String, reason: String },
    /// The writer of an entry knew a schema of results that this version doesn't.
    #[error(
        "entry {id}: recorded by a later version (schema {found}, this one reads up to {SCHEMA_VERSION}): \
         update consensus-bench"
    )]
    LaterResult {
        id: EntryId,
        /// Schema of its result.
        found: u32,
    },
    /// The result of an entry is not one.
    #[error("entry {id}: not a valid result: {reason}; the results file in its run's folder may have it")]
    BadResult {
        id: EntryId,
        /// What and where, on one line.
        reason: String,
    },
    /// Entries can't be written as JSON.
    #[error("history as JSON: {0}")]
    Json(#[from] serde_json::Error),
    /// Entries can't be written as CSV.
    #[error("history as CSV: {0}")]
    Csv(#[from] csv::Error),
}

fn said_of(source: &rusqlite::Error) -> String {
    match source.sqlite_error_code() {
        Some(ErrorCode::ReadOnly) => {
            "is read-only for this user: get write permission for it and its folder".into()
        }
        Some(ErrorCode::DiskFull) => "the disk is full: free some space and try again".into(),
        _ => format!("can't be used as a database: {source}"),
    }
}

impl HistoryError {
    /// What an error of SQLite means for its user.
    pub(super) fn of(path: &Path, source: rusqlite::Error) -> Self {
        let path = path.to_path_buf();
        match source.sqlite_error_code() {
            Some(ErrorCode::NotADatabase) => HistoryError::NotADatabase { path },
            Some(ErrorCode::DatabaseCorrupt) => HistoryError::Damaged { path, reason: source.to_string() },
            Some(ErrorCode::DatabaseBusy) => HistoryError::Busy { path },
            _ => HistoryError::Database { path, source },
        }
    }
}
