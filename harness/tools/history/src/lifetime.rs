//! The lifetime of entries. They stay until the user removes them, unless the user has asked for a lifetime.

use std::time::Duration;

use consensus_bench_data::text::parse_age;
use rusqlite::{Transaction, params};

use super::{EntryId, History, HistoryError, before, check_namespace, now_unix_ms, time_after};

/// The lifetime that older releases stored with every entry, without being asked to. An expiry at exactly this age is
/// therefore not the user's wish, and is ignored.
pub(crate) const UNASKED_LIFETIME: Duration = Duration::from_millis(7_776_000_000);

/// The SQL expression for the expiry that the user has asked for. Its number is [`UNASKED_LIFETIME`] in milliseconds.
pub(super) const ASKED_EXPIRY: &str = "nullif(expires_unix_ms, recorded_unix_ms + 7776000000)";

/// The default namespace of entries.
pub(crate) const DEFAULT_NAMESPACE: &str = "default";

/// The environment variable that sets the namespace of entries, unless a flag does.
pub(crate) const NAMESPACE_VARIABLE: &str = "CONSENSUS_BENCH_NAMESPACE";

/// The environment variable that sets how long entries are kept, as in `30d`, unless a flag does.
pub(crate) const KEEP_FOR_VARIABLE: &str = "CONSENSUS_BENCH_KEEP_FOR";

/// The namespace and lifetime of an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Retention {
    /// The namespace, which separates entries recorded for different purposes.
    pub namespace: String,
    /// The time until the entry expires, or `None` to keep it until it is removed.
    pub keep_for: Option<Duration>,
    /// Whether the entry is pinned. A pinned entry never expires and is never pruned, regardless of `keep_for`.
    pub pinned: bool,
}

impl Default for Retention {
    fn default() -> Self {
        Retention { namespace: DEFAULT_NAMESPACE.into(), keep_for: None, pinned: false }
    }
}

impl Retention {
    /// Returns the default retention, overridden by `CONSENSUS_BENCH_NAMESPACE` and `CONSENSUS_BENCH_KEEP_FOR`.
    pub fn from_environment() -> Result<Self, HistoryError> {
        Retention::from_variables(consensus_bench_process::caller::variable)
    }

    pub(super) fn from_variables(variable: impl Fn(&str) -> Option<String>) -> Result<Self, HistoryError> {
        let mut retention = Retention::default();
        if let Some(name) = variable(NAMESPACE_VARIABLE) {
            retention = retention.in_namespace(&name)?;
        }
        if let Some(text) = variable(KEEP_FOR_VARIABLE) {
            let age = parse_age(&text).ok_or(HistoryError::BadAge { text })?;
            retention.keep_for = Some(age);
        }
        Ok(retention)
    }

    /// Returns this retention with another namespace, or an error if the name is invalid.
    pub fn in_namespace(self, name: &str) -> Result<Self, HistoryError> {
        check_namespace(name)?;
        Ok(Retention { namespace: name.into(), ..self })
    }

    /// Returns the expiry of an entry that is recorded at `now_ms`. It is never at the age of [`UNASKED_LIFETIME`].
    pub(super) fn expiry(&self, now_ms: i64) -> Option<i64> {
        let age = self.keep_for.filter(|_| !self.pinned)?;
        let expiry = time_after(now_ms, age);
        Some(expiry.saturating_add(i64::from(expiry == time_after(now_ms, UNASKED_LIFETIME))))
    }
}

/// The selection of entries and tuner trials that `History::prune` removes. Pinned entries are never removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Prune {
    /// The entries whose lifetime is over.
    Expired,
    /// Everything older than this, whether or not it has expired.
    OlderThan(Duration),
}

/// The numbers of entries and trials that [`History::prune`] removes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Pruned {
    /// The number of entries.
    pub entries: usize,
    /// The number of tuner trials.
    pub trials: usize,
}

impl History {
    /// Protects an entry from expiring and from being pruned.
    pub fn pin(&mut self, id: EntryId) -> Result<(), HistoryError> {
        self.set_retention(id, true, None)
    }

    /// Lets an entry be pruned, and expire after `keep_for` if that is given. The time counts from now rather than from
    /// the recording, because an old entry would otherwise expire immediately.
    pub(crate) fn unpin(&mut self, id: EntryId, keep_for: Option<Duration>) -> Result<(), HistoryError> {
        self.set_retention(id, false, keep_for.map(|age| time_after(now_unix_ms(), age)))
    }

    fn set_retention(&mut self, id: EntryId, pinned: bool, expires: Option<i64>) -> Result<(), HistoryError> {
        let changed = self.write(|transaction| {
            transaction.execute(
                "UPDATE entries SET pinned = ?2, expires_unix_ms = ?3 WHERE id = ?1",
                params![id.0, pinned, expires],
            )
        })?;
        if changed == 0 { Err(HistoryError::UnknownEntry { id }) } else { Ok(()) }
    }

    /// Removes entries and trials, and returns their numbers. The file does not shrink; later entries reuse the space.
    pub(crate) fn prune(&mut self, what: Prune) -> Result<Pruned, HistoryError> {
        self.prune_at(what, now_unix_ms())
    }

    pub(super) fn prune_at(&mut self, what: Prune, now_ms: i64) -> Result<Pruned, HistoryError> {
        self.write(|transaction| delete_prunable(transaction, what, now_ms))
    }

    /// Returns the file's unused space to the file system. This temporarily needs as much extra space as the remaining
    /// data.
    pub(crate) fn shrink(&mut self) -> Result<(), HistoryError> {
        let shrink = |connection: &rusqlite::Connection| -> rusqlite::Result<()> {
            let unused: i64 = connection.query_row("PRAGMA freelist_count", [], |row| row.get(0))?;
            if unused == 0 {
                return Ok(());
            }
            connection.execute_batch("VACUUM")?;
            // The file shrinks only when the write-ahead log is checkpointed.
            connection.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |_| Ok(()))
        };
        shrink(&self.connection).map_err(|source| self.sqlite_error(source))
    }

    /// Returns the numbers of entries and trials that [`History::prune`] would remove now.
    pub(crate) fn would_prune(&self, what: Prune) -> Result<Pruned, HistoryError> {
        let count = |rows: &str| {
            let sql = format!("SELECT count(*) FROM {rows}");
            self.connection.query_row(&sql, [], |row| Ok(row.get::<_, u32>(0)? as usize))
        };
        for_prunable(what, now_unix_ms(), count).map_err(|source| self.sqlite_error(source))
    }
}

/// Removes the selected entries and trials, and returns their numbers.
pub(super) fn delete_prunable(
    transaction: &Transaction<'_>,
    what: Prune,
    now_ms: i64,
) -> rusqlite::Result<Pruned> {
    // Otherwise every later search for expired entries would have to pass over these.
    let forget_unasked = format!(
        "UPDATE entries SET expires_unix_ms = NULL WHERE expires_unix_ms <= ? AND {ASKED_EXPIRY} IS NULL"
    );
    transaction.execute(&forget_unasked, [now_ms])?;
    for_prunable(what, now_ms, |rows| transaction.execute(&format!("DELETE FROM {rows}"), []))
}

/// Passes each table with its SQL condition to `apply`, which returns the number of rows that meet it. No trial
/// expires, because nobody can ask for its lifetime.
fn for_prunable(
    what: Prune,
    now_ms: i64,
    apply: impl Fn(&str) -> rusqlite::Result<usize>,
) -> rusqlite::Result<Pruned> {
    match what {
        Prune::Expired => {
            let expired = format!("entries WHERE expires_unix_ms <= {now_ms} AND {ASKED_EXPIRY} IS NOT NULL");
            Ok(Pruned { entries: apply(&expired)?, trials: 0 })
        }
        Prune::OlderThan(age) => {
            let is_old = format!("recorded_unix_ms < {}", before(now_ms, age));
            Ok(Pruned {
                entries: apply(&format!("entries WHERE pinned = 0 AND {is_old}"))?,
                trials: apply(&format!("trials WHERE {is_old}"))?,
            })
        }
    }
}
