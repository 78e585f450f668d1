//! The history: one SQLite database with the results of all runs, in which a metric can be followed over time.
//!
//! A run's folder holds the results of that run, and the history holds the results of all runs. Each entry is written
//! in one transaction: if a process is killed at any point, the database still opens and every recorded entry is
//! complete.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

use std::fmt::{Display, Formatter};
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use consensus_bench_data::results::{Metric, Outcome, RunResults, SCHEMA_VERSION, ScenarioResult};
use consensus_bench_store::check_name;
use rusqlite::{Connection, Transaction, TransactionBehavior, named_params, params};
use serde::{Deserialize, Serialize};

use consensus_bench_table::shows_numbers;

pub mod command;
mod error;
mod export;
mod lifetime;
mod query;
mod rows;
mod schema;
mod series;
mod trend;
mod trials;

pub use error::HistoryError;
pub use export::{ExportFormat, timestamp};
pub(crate) use lifetime::{KEEP_FOR_VARIABLE, Pruned};
pub use lifetime::{Prune, Retention};
pub use query::{Entry, Filter, MetricPoint, Summary};
pub(crate) use series::SeriesOptions;
pub use series::{AllSeries, Lookback, MetricSeries, Observation};
pub(crate) use trend::MOST_OBSERVATIONS;
pub use trend::{DEFAULT_SIGNIFICANCE, Direction, Drift, LevelChange, Trend, Trends, drifts};
pub use trials::TrialConditions;
pub(crate) use trials::TrialEntry;

/// An open history.
#[derive(Debug)]
pub struct History {
    path: PathBuf,
    connection: Connection,
    /// Whether the table of scenarios exists. It is missing from an older database that is read-only and so was not
    /// migrated.
    has_plans: bool,
}

/// The id of an entry. Later entries have larger ids, and ids are never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct EntryId(i64);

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
    /// Entries whose lifetime is over are removed in the same transaction.
    pub fn record(
        &mut self,
        run: &RunResults,
        row: &ScenarioResult,
        retention: &Retention,
    ) -> Result<EntryId, HistoryError> {
        self.record_at(run, row, retention, now_unix_ms())
    }

    /// Records a result like [`record`](History::record), with `now_ms` as the current time.
    pub fn record_at(
        &mut self,
        run: &RunResults,
        row: &ScenarioResult,
        retention: &Retention,
        now_ms: i64,
    ) -> Result<EntryId, HistoryError> {
        // Without a plan of its own, the entry may still find its timeline in the run's folder.
        let scenario = (!row.has_lost_its_timeline()).then(|| rows::serialize_plan(row)).transpose()?;
        check_namespace(&retention.namespace)?;
        let (json, kept) = json_round_trip(row)?;
        let expires = retention.expiry(now_ms);
        self.write(|transaction| {
            lifetime::delete_prunable(transaction, Prune::Expired, now_ms)?;
            transaction.execute(
                "INSERT INTO entries (namespace, key, scenario, protocol, run_id, recorded_unix_ms,
                     expires_unix_ms, pinned, commit_id, fingerprint, outcome, disturbed,
                     result_schema, result)
                 VALUES (:namespace, :key, :scenario, :protocol, :run_id, :recorded,
                     :expires, :pinned, :commit, :fingerprint, :outcome, :disturbed, :schema, :result)",
                named_params! {
                    ":namespace": retention.namespace,
                    ":key": entry_key(&kept),
                    ":scenario": kept.scenario.name,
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
            if let Some(scenario) = scenario {
                transaction
                    .execute("INSERT INTO plans (entry, plan) VALUES (?, ?)", params![id.0, scenario])?;
            }
            Ok(id)
        })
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
pub(crate) fn check_namespace(name: &str) -> Result<(), HistoryError> {
    check_name(name).map_err(|_| HistoryError::BadNamespace { name: name.into() })
}

/// Returns the system time in milliseconds since 1970.
pub fn now_unix_ms() -> i64 {
    // A time before 1970 is wrong anyway, and is no reason for recording to fail.
    saturating_millis(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default())
}

/// Returns the metrics of a result, or an empty slice if tables withhold its numbers.
pub(crate) fn metrics_of(row: &ScenarioResult) -> &[Metric] {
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
pub fn entry_key(row: &ScenarioResult) -> String {
    let scenario = &row.scenario;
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
fn json_round_trip(row: &ScenarioResult) -> Result<(String, ScenarioResult), HistoryError> {
    let refused = |error: serde_json::Error| HistoryError::NotReadableBack {
        key: entry_key(row),
        reason: error.to_string(),
    };
    let json = serde_json::to_string(row).map_err(refused)?;
    let kept = serde_json::from_str(&json).map_err(refused)?;
    Ok((json, kept))
}

fn insert_metrics(transaction: &Transaction<'_>, id: EntryId, row: &ScenarioResult) -> rusqlite::Result<()> {
    // If two metrics have the same name, the first is used, as in `ScenarioResult::metric`.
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

#[cfg(test)]
mod tests;
