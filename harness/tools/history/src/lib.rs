//! The history: one SQLite database with the results of all runs, in which a metric can be followed over time.
//!
//! A run's folder holds the results of that run, and the history holds the results of all recent runs. Entries expire
//! unless they are pinned, so the database does not grow forever. Each entry is written in one transaction: if a
//! process is killed at any point, the database still opens and every recorded entry is complete.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

use std::fmt::{Display, Formatter};
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use consensus_bench_data::results::{Metric, Outcome, SCHEMA_VERSION};
use consensus_bench_data::row::{Row, Run};
use consensus_bench_data::text::parse_age;
use consensus_bench_store::check_name;
use rusqlite::{Connection, Transaction, TransactionBehavior, named_params, params};
use serde::{Deserialize, Serialize};

use consensus_bench_table::shows_numbers;

pub mod command;
mod error;
mod export;
mod query;
mod rows;
mod schema;
mod series;
mod trend;
mod trials;

pub use error::HistoryError;
pub use export::{ExportFormat, timestamp};
pub use query::{Entry, Filter, MetricPoint, Summary};
pub use rows::PlannedEntry;
pub use series::{AllSeries, MetricSeries, Observation, SeriesOptions};
pub use trend::{
    DEFAULT_SIGNIFICANCE, Direction, Drift, LevelChange, MOST_OBSERVATIONS, Trend, Trends, drifts,
};
pub use trials::{TRIAL_RETENTION, TrialConditions, TrialEntry};

/// The default time for which an entry is kept. A trend needs a dozen runs, which may take weeks.
pub const DEFAULT_RETENTION: Duration = Duration::from_secs(90 * 24 * 60 * 60);

/// The default namespace of entries.
pub const DEFAULT_NAMESPACE: &str = "default";

/// The environment variable that sets the namespace of entries, unless a flag does.
pub const NAMESPACE_VARIABLE: &str = "CONSENSUS_BENCH_NAMESPACE";

/// The environment variable that sets how long entries are kept, as in `30d`, unless a flag does.
pub const KEEP_FOR_VARIABLE: &str = "CONSENSUS_BENCH_KEEP_FOR";

/// An open history.
#[derive(Debug)]
pub struct History {
    path: PathBuf,
    connection: Connection,
    /// Whether the table of plans exists. It is missing from an older database that is read-only and so was not
    /// migrated.
    has_plans: bool,
}

/// The id of an entry. Later entries have larger ids, and ids are never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct EntryId(i64);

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
        Retention { namespace: DEFAULT_NAMESPACE.into(), keep_for: Some(DEFAULT_RETENTION), pinned: false }
    }
}

impl Retention {
    /// Returns the default retention, overridden by `CONSENSUS_BENCH_NAMESPACE` and `CONSENSUS_BENCH_KEEP_FOR`.
    pub fn from_environment() -> Result<Self, HistoryError> {
        Retention::from_variables(consensus_bench_process::caller::variable)
    }

    fn from_variables(variable: impl Fn(&str) -> Option<String>) -> Result<Self, HistoryError> {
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
}

/// The selection of entries and tuner trials that [`History::prune`] removes. Pinned entries are never removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Prune {
    /// Everything that has expired.
    Expired,
    /// Everything older than this, whether or not it has expired.
    OlderThan(Duration),
}

/// The numbers of entries and trials that [`History::prune`] removes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pruned {
    /// The number of entries.
    pub entries: usize,
    /// The number of tuner trials.
    pub trials: usize,
}

impl History {
    /// Opens the history at `path`, creating the file and its folder if necessary.
    pub fn open(path: &Path) -> Result<History, HistoryError> {
        if let Some(folder) = path.parent() {
            std::fs::create_dir_all(folder)
                .map_err(|source| HistoryError::Folder { path: folder.into(), source })?;
        }
        History::from_connection(path, schema::connect(path, true)?)
    }

    /// Opens the history at `path`, or returns `None` if it does not exist. An unwritable file is opened read-only.
    pub fn open_existing(path: &Path) -> Result<Option<History>, HistoryError> {
        // If the path cannot be inspected, let SQLite report the error.
        if !path.try_exists().unwrap_or(true) {
            return Ok(None);
        }
        History::from_connection(path, schema::connect_existing(path)?).map(Some)
    }

    fn from_connection(path: &Path, connection: Connection) -> Result<History, HistoryError> {
        let has_plans =
            schema::has_plans(&connection).map_err(|source| HistoryError::from_sqlite(path, source))?;
        Ok(History { path: path.into(), connection, has_plans })
    }

    /// Records a result. `run` supplies the run id, the commit and the machine; its own list of results is ignored. The
    /// entry is durable when this function returns.
    ///
    /// Expired entries are removed in the same transaction, so a history that is never pruned explicitly does not grow
    /// forever. Finding them takes one index lookup.
    pub fn record(&mut self, run: &Run, row: &Row, retention: &Retention) -> Result<EntryId, HistoryError> {
        self.record_at(run, row, retention, now_unix_ms())
    }

    /// Records a result like [`record`](History::record), with `now_ms` as the current time.
    pub fn record_at(
        &mut self,
        run: &Run,
        row: &Row,
        retention: &Retention,
        now_ms: i64,
    ) -> Result<EntryId, HistoryError> {
        // Without a plan of its own, the entry may still find its timeline in the run's folder.
        let plan = (!row.has_lost_its_timeline()).then(|| rows::serialize_plan(row)).transpose()?;
        check_namespace(&retention.namespace)?;
        let (json, kept) = json_round_trip(row)?;
        let expires = retention.keep_for.filter(|_| !retention.pinned).map(|age| time_after(now_ms, age));
        self.write(|transaction| {
            delete_prunable(transaction, Prune::Expired, now_ms)?;
            transaction.execute(
                "INSERT INTO entries (namespace, key, scenario, protocol, run_id, recorded_unix_ms,
                     expires_unix_ms, pinned, commit_id, fingerprint, outcome, disturbed,
                     result_schema, result)
                 VALUES (:namespace, :key, :scenario, :protocol, :run_id, :recorded,
                     :expires, :pinned, :commit, :fingerprint, :outcome, :disturbed, :schema, :result)",
                named_params! {
                    ":namespace": retention.namespace,
                    ":key": entry_key(&kept),
                    ":scenario": kept.plan.name,
                    ":protocol": kept.protocol,
                    ":run_id": run.run_id,
                    ":recorded": now_ms,
                    ":expires": expires,
                    ":pinned": retention.pinned,
                    ":commit": run.manifest.commit,
                    ":fingerprint": run.manifest.machine.fingerprint,
                    ":outcome": outcome_name(&kept.outcome),
                    ":disturbed": !kept.disturbed.is_empty(),
                    ":schema": SCHEMA_VERSION,
                    ":result": json,
                },
            )?;
            let id = EntryId(transaction.last_insert_rowid());
            insert_metrics(transaction, id, &kept)?;
            if let Some(plan) = plan {
                transaction.execute("INSERT INTO plans (entry, plan) VALUES (?, ?)", params![id.0, plan])?;
            }
            Ok(id)
        })
    }

    /// Keeps an entry until it is unpinned.
    pub fn pin(&mut self, id: EntryId) -> Result<(), HistoryError> {
        self.set_retention(id, true, None)
    }

    /// Lets an entry expire after `keep_for`. The time counts from now rather than from the recording, because an old
    /// entry would otherwise expire immediately.
    pub fn unpin(&mut self, id: EntryId, keep_for: Duration) -> Result<(), HistoryError> {
        self.set_retention(id, false, Some(time_after(now_unix_ms(), keep_for)))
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
    pub fn prune(&mut self, what: Prune) -> Result<Pruned, HistoryError> {
        self.prune_at(what, now_unix_ms())
    }

    fn prune_at(&mut self, what: Prune, now_ms: i64) -> Result<Pruned, HistoryError> {
        self.write(|transaction| delete_prunable(transaction, what, now_ms))
    }

    /// Returns the file's unused space to the file system. This temporarily needs as much extra space as the remaining
    /// data.
    pub fn shrink(&mut self) -> Result<(), HistoryError> {
        let shrink = |connection: &Connection| -> rusqlite::Result<()> {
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
    pub fn would_prune(&self, what: Prune) -> Result<Pruned, HistoryError> {
        let now_ms = now_unix_ms();
        let count = |table| {
            let (condition, bound) = prune_condition(table, what, now_ms);
            let count = format!("SELECT count(*) FROM {condition}");
            let count: Result<u32, _> = self.connection.query_row(&count, [bound], |row| row.get(0));
            count.map(|count| count as usize).map_err(|source| self.sqlite_error(source))
        };
        Ok(Pruned { entries: count(ExpiringTable::Entries)?, trials: count(ExpiringTable::Trials)? })
    }

    /// Runs `writes` in one transaction. The write lock is taken at the start, because SQLite does not wait for it in
    /// the middle of a transaction.
    fn write<T>(
        &mut self,
        writes: impl FnOnce(&Transaction<'_>) -> rusqlite::Result<T>,
    ) -> Result<T, HistoryError> {
        let attempt = |connection: &mut Connection| {
            let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
            let written = writes(&transaction)?;
            transaction.commit()?;
            Ok(written)
        };
        attempt(&mut self.connection).map_err(|source| HistoryError::from_sqlite(&self.path, source))
    }

    fn sqlite_error(&self, source: rusqlite::Error) -> HistoryError {
        HistoryError::from_sqlite(&self.path, source)
    }
}

impl Display for EntryId {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

impl FromStr for EntryId {
    type Err = HistoryError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.parse().map(EntryId).map_err(|_| HistoryError::BadId { text: text.into() })
    }
}

/// Checks that `name` is a valid namespace name. The rules are the same as for the names of baselines.
pub fn check_namespace(name: &str) -> Result<(), HistoryError> {
    check_name(name).map_err(|_| HistoryError::BadNamespace { name: name.into() })
}

/// Returns the system time in milliseconds since 1970.
pub fn now_unix_ms() -> i64 {
    // A time before 1970 is wrong anyway, and is no reason for recording to fail.
    saturating_millis(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default())
}

/// Returns the metrics of a result, or an empty slice if tables withhold its numbers.
pub fn metrics_of(row: &Row) -> &[Metric] {
    if shows_numbers(row) { &row.metrics } else { &[] }
}

fn saturating_millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

fn time_after(now_ms: i64, age: Duration) -> i64 {
    now_ms.saturating_add(saturating_millis(age))
}

/// Returns the time `age` before `now_ms`, in milliseconds since 1970.
pub fn before(now_ms: i64, age: Duration) -> i64 {
    now_ms.saturating_sub(saturating_millis(age))
}

/// Returns the key that identifies repeated measurements: scenario, protocol, network, storage and variant.
fn entry_key(row: &Row) -> String {
    let scenario = &row.plan;
    let network = row.network_name();
    let storage = scenario.storage.name();
    format!("{}/{}/{network}/{storage}{}", scenario.name, row.protocol, row.variant_after("/"))
}

fn outcome_name(outcome: &Outcome) -> &'static str {
    match outcome {
        Outcome::Completed => "completed",
        Outcome::Interrupted => "interrupted",
        Outcome::Failed { .. } => "failed",
        Outcome::Unsafe => "unsafe",
    }
}

/// Serializes a result as JSON and parses it back, returning both. JSON cannot represent infinity, and an error now is
/// better than an entry that turns out to be unreadable weeks later.
fn json_round_trip(row: &Row) -> Result<(String, Row), HistoryError> {
    let refused = |error: serde_json::Error| HistoryError::NotReadableBack {
        key: entry_key(row),
        reason: error.to_string(),
    };
    let json = serde_json::to_string(row).map_err(refused)?;
    let kept = serde_json::from_str(&json).map_err(refused)?;
    Ok((json, kept))
}

fn insert_metrics(transaction: &Transaction<'_>, id: EntryId, row: &Row) -> rusqlite::Result<()> {
    // If two metrics have the same name, the first is used, as in `Row::metric`.
    let mut insert = transaction.prepare_cached(
        "INSERT OR IGNORE INTO metrics (entry, name, value, lower, upper, unit) VALUES (?, ?, ?, ?, ?, ?)",
    )?;
    for metric in metrics_of(row) {
        insert.execute(params![
            id.0,
            metric.key.name(),
            metric.value,
            metric.lower,
            metric.upper,
            metric.unit
        ])?;
    }
    Ok(())
}

/// The tables whose rows expire.
#[derive(Clone, Copy)]
enum ExpiringTable {
    Entries,
    Trials,
}

/// Returns the SQL table and condition that select the rows to remove, and the value of the condition's parameter.
fn prune_condition(of: ExpiringTable, what: Prune, now_ms: i64) -> (&'static str, i64) {
    let earlier = |age| before(now_ms, age);
    match (of, what) {
        (ExpiringTable::Entries, Prune::Expired) => ("entries WHERE expires_unix_ms <= ?", now_ms),
        (ExpiringTable::Trials, Prune::Expired) => ("trials WHERE expires_unix_ms <= ?", now_ms),
        (ExpiringTable::Entries, Prune::OlderThan(age)) => {
            ("entries WHERE pinned = 0 AND recorded_unix_ms < ?", earlier(age))
        }
        (ExpiringTable::Trials, Prune::OlderThan(age)) => ("trials WHERE recorded_unix_ms < ?", earlier(age)),
    }
}

fn delete_prunable(transaction: &Transaction<'_>, what: Prune, now_ms: i64) -> rusqlite::Result<Pruned> {
    let of = |table| {
        let (condition, bound) = prune_condition(table, what, now_ms);
        transaction.execute(&format!("DELETE FROM {condition}"), [bound])
    };
    Ok(Pruned { entries: of(ExpiringTable::Entries)?, trials: of(ExpiringTable::Trials)? })
}

#[cfg(test)]
mod tests;
