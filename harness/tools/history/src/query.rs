//! Queries of the history: entries, and a metric over time.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use consensus_bench_data::escape::printable;
use consensus_bench_data::results::{SCHEMA_VERSION, ScenarioResult, outside_or_all};
use consensus_bench_data::text::offer;
use rusqlite::{ToSql, Transaction, named_params};
use serde::Serialize;

use super::lifetime::ASKED_EXPIRY;
use super::{EntryId, History, HistoryError};

/// A selection of entries. The default selects all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Filter {
    /// Selects only entries in this namespace.
    pub namespace: Option<String>,
    /// Selects only entries of this protocol.
    pub protocol: Option<String>,
    /// Selects only entries of this scenario.
    pub scenario: Option<String>,
    /// Selects only entries recorded at or after this time, in milliseconds since 1970.
    pub since_unix_ms: Option<i64>,
    /// The maximum number of entries. The newest are selected.
    pub limit: Option<u32>,
}

/// An entry without its result.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Summary {
    /// The entry's id.
    pub id: EntryId,
    /// The entry's namespace.
    pub namespace: String,
    /// The key, as `scenario/protocol/network/storage`.
    pub key: String,
    /// The scenario's name.
    pub scenario: String,
    /// The protocol's name.
    pub protocol: String,
    /// The id of the run, which is also the name of the run's folder.
    pub run_id: String,
    /// The time of recording, in milliseconds since 1970.
    pub recorded_unix_ms: i64,
    /// The time of expiry, or `None` if the entry is pinned or kept until it is removed.
    pub expires_unix_ms: Option<i64>,
    /// Whether the entry is kept until it is unpinned.
    pub pinned: bool,
    /// The commit of the working tree that was measured, or `None` outside Git.
    pub commit: Option<String>,
    /// The fingerprint of the machine.
    pub fingerprint: String,
    /// The outcome: `completed`, `interrupted`, `failed` or `unsafe`.
    pub outcome: String,
    /// Whether something disturbed the measurement.
    pub disturbed: bool,
    /// The commits per second, or `None` if they were not measured or are withheld.
    pub throughput_per_s: Option<f64>,
    /// The 99th percentile of the response time as the tables of runs show it, excluding stalls of the machine (see
    /// [`ScenarioResult::headline`]). It is `None` if it was not measured or is withheld.
    pub response_ns_p99: Option<f64>,
}

/// An entry with its row.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Entry {
    /// The fields that lists show.
    #[serde(flatten)]
    pub summary: Summary,
    /// The recorded row.
    #[serde(rename = "result")]
    pub row: ScenarioResult,
}

/// A metric of one entry.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct MetricPoint {
    /// The entry.
    #[serde(flatten)]
    pub summary: Summary,
    /// Name of the metric.
    pub metric: String,
    /// The estimate.
    pub value: f64,
    /// The lower end of the 95 % confidence interval or of the range, or `None` if there is neither.
    pub lower: Option<f64>,
    /// The upper end of the interval or range.
    pub upper: Option<f64>,
    /// The unit of the value.
    pub unit: String,
}

/// The columns of a [`Summary`], in the order of [`read_summary`].
static SUMMARY_COLUMNS: LazyLock<String> = LazyLock::new(|| {
    format!(
        "entries.id, namespace, key, scenario, protocol, run_id, recorded_unix_ms, {ASKED_EXPIRY}, pinned, commit_id,
         fingerprint, outcome, disturbed,
         (SELECT value FROM metrics WHERE entry = entries.id AND name = 'throughput_per_s'),
         (SELECT value FROM metrics WHERE entry = entries.id AND name = 'response_ns_p99_outside_stalls'),
         (SELECT value FROM metrics WHERE entry = entries.id AND name = 'response_ns_p99'),
         (SELECT value FROM metrics WHERE entry = entries.id AND name = 'stalled_share')"
    )
});

/// The number of columns in [`SUMMARY_COLUMNS`].
const SUMMARY_COLUMN_COUNT: usize = 17;

/// The condition on an entry's protocol. A name that no protocol has is taken for that of a family.
const IS_OF_PROTOCOL: &str = "
    CASE WHEN EXISTS (SELECT 1 FROM entries AS named WHERE named.protocol = :protocol) THEN protocol = :protocol
         WHEN json_valid(result) THEN json_extract(result, '$.family') = :protocol
    END AND ";

/// Returns the SQL conditions, order (newest first) and limit for a [`Filter`]. A negative limit means no limit.
///
/// Only the fields that are set become conditions, so that SQLite can use an index. An optional condition would make it
/// scan all entries.
pub(super) fn filter_sql(filter: &Filter) -> String {
    let conditions = [
        (filter.namespace.is_some(), "namespace = :namespace AND "),
        (filter.protocol.is_some(), IS_OF_PROTOCOL),
        (filter.scenario.is_some(), "scenario = :scenario AND "),
        (filter.since_unix_ms.is_some(), "recorded_unix_ms >= :since AND "),
    ];
    let asked: String = conditions.iter().filter(|(is_asked, _)| *is_asked).map(|(_, text)| *text).collect();
    format!("{asked} TRUE ORDER BY recorded_unix_ms DESC, entries.id DESC LIMIT :limit")
}

impl History {
    /// Returns the matching entries without their results, newest first.
    pub fn list(&self, filter: &Filter) -> Result<Vec<Summary>, HistoryError> {
        let sql = format!("SELECT {} FROM entries WHERE {}", *SUMMARY_COLUMNS, filter_sql(filter));
        self.select(&sql, filter, &[], read_summary)
    }

    /// Returns the entry with this id.
    pub fn get(&self, id: EntryId) -> Result<Entry, HistoryError> {
        let sql = format!("SELECT {}, result_schema, result FROM entries WHERE id = ?", *SUMMARY_COLUMNS);
        let read = || self.connection.prepare_cached(&sql)?.query_row([id.0], read_raw_entry);
        match read() {
            Ok(found) => self.restore_plan(parse_entry(found)?),
            Err(rusqlite::Error::QueryReturnedNoRows) => Err(HistoryError::UnknownEntry { id }),
            Err(source) => Err(self.sqlite_error(source)),
        }
    }

    /// Returns the matching entries with their results, oldest first.
    pub fn entries(&self, filter: &Filter) -> Result<Vec<Entry>, HistoryError> {
        let mut entries = Vec::new();
        self.each_entry(filter, |entry| {
            entries.push(entry);
            Ok::<_, HistoryError>(())
        })?;
        Ok(entries)
    }

    /// Passes the matching entries with their results to `take`, oldest first. They are loaded one at a time, because
    /// together they may not fit into memory.
    pub(super) fn each_entry<E: From<HistoryError>>(
        &self,
        filter: &Filter,
        mut take: impl FnMut(Entry) -> Result<(), E>,
    ) -> Result<(), E> {
        let _snapshot = self.snapshot()?;
        let ids = format!("SELECT entries.id FROM entries WHERE {}", filter_sql(filter));
        let ids: Vec<i64> = self.select(&ids, filter, &[], |row| row.get(0))?;
        for id in ids.into_iter().rev() {
            take(self.get(EntryId(id))?)?;
        }
        Ok(())
    }

    /// Keeps the entries as they are until the result is dropped, even if another process removes some.
    pub(super) fn snapshot(&self) -> Result<Transaction<'_>, HistoryError> {
        self.connection.unchecked_transaction().map_err(|source| self.sqlite_error(source))
    }

    /// Returns a metric's values over time, oldest first. If no entry has the metric, the error lists the most similar
    /// names.
    pub fn query(&self, metric: &str, filter: &Filter) -> Result<Vec<MetricPoint>, HistoryError> {
        let sql = format!(
            "SELECT {}, metrics.name, metrics.value, metrics.lower, metrics.upper, metrics.unit \
             FROM entries JOIN metrics ON metrics.entry = entries.id AND metrics.name = :metric \
             WHERE {}",
            *SUMMARY_COLUMNS,
            filter_sql(filter)
        );
        let mut points = self.select(&sql, filter, &[(":metric", &metric)], read_point)?;
        if points.is_empty() {
            self.check_metric(metric)?;
        }
        points.reverse();
        Ok(points)
    }

    /// Returns the sorted names of all recorded metrics.
    pub(crate) fn metric_names(&self) -> Result<Vec<String>, HistoryError> {
        self.select_names("SELECT DISTINCT name FROM metrics ORDER BY name")
    }

    /// Returns the sorted names of all namespaces that have entries.
    pub(crate) fn namespaces(&self) -> Result<Vec<String>, HistoryError> {
        self.select_names("SELECT DISTINCT namespace FROM entries ORDER BY namespace")
    }

    /// Returns the sorted names of all protocols that have entries.
    pub(crate) fn protocols(&self) -> Result<Vec<String>, HistoryError> {
        self.select_names("SELECT DISTINCT protocol FROM entries ORDER BY protocol")
    }

    /// Returns the sorted names of all scenarios that have entries.
    pub fn scenarios(&self) -> Result<Vec<String>, HistoryError> {
        self.select_names("SELECT DISTINCT scenario FROM entries ORDER BY scenario")
    }

    pub(super) fn check_metric(&self, metric: &str) -> Result<(), HistoryError> {
        const MAX_SIMILAR: usize = 5;
        const LISTING: &str = "`cargo consensus-bench history show ID`";
        let names = self.metric_names()?;
        if names.iter().any(|name| name == metric) {
            return Ok(());
        }
        let near = most_similar_names(metric, &names);
        let known = if names.is_empty() {
            "no entry has metrics yet".to_string()
        } else if near.is_empty() {
            offer(metric, names.iter().map(String::as_str), LISTING)
        } else if near.len() > MAX_SIMILAR {
            format!("the most similar: {}; {LISTING} lists all", near[..MAX_SIMILAR].join(", "))
        } else {
            format!("the most similar: {}", near.join(", "))
        };
        Err(HistoryError::UnknownMetric { name: metric.into(), known })
    }

    fn select_names(&self, sql: &str) -> Result<Vec<String>, HistoryError> {
        let read = || -> rusqlite::Result<Vec<String>> {
            self.connection.prepare(sql)?.query_map([], |row| row.get(0))?.collect()
        };
        read().map_err(|source| self.sqlite_error(source))
    }

    pub(super) fn select<T>(
        &self,
        sql: &str,
        filter: &Filter,
        more: &[(&str, &dyn ToSql)],
        read: impl FnMut(&rusqlite::Row<'_>) -> rusqlite::Result<T>,
    ) -> Result<Vec<T>, HistoryError> {
        let limit = filter.limit.map_or(-1, i64::from);
        let of_filter: &[(&str, &dyn ToSql)] = named_params! {
            ":namespace": filter.namespace,
            ":protocol": filter.protocol,
            ":scenario": filter.scenario,
            ":since": filter.since_unix_ms,
            ":limit": limit,
        };
        let rows = || -> rusqlite::Result<Vec<T>> {
            let mut statement = self.connection.prepare(sql)?;
            let mut parameters = [of_filter, more].concat();
            parameters.retain(|(name, _)| matches!(statement.parameter_index(name), Ok(Some(_))));
            statement.query_map(&*parameters, read)?.collect()
        };
        rows().map_err(|source| self.sqlite_error(source))
    }
}

/// A summary with the schema version and the JSON text of its result.
type RawEntry = (Summary, u32, String);

fn read_summary(row: &rusqlite::Row<'_>) -> rusqlite::Result<Summary> {
    Ok(Summary {
        id: EntryId(row.get(0)?),
        namespace: row.get(1)?,
        key: row.get(2)?,
        scenario: row.get(3)?,
        protocol: row.get(4)?,
        run_id: row.get(5)?,
        recorded_unix_ms: row.get(6)?,
        expires_unix_ms: row.get(7)?,
        pinned: row.get(8)?,
        commit: row.get(9)?,
        fingerprint: row.get(10)?,
        outcome: row.get(11)?,
        disturbed: row.get(12)?,
        throughput_per_s: row.get(13)?,
        response_ns_p99: outside_or_all(row.get(14)?, row.get(15)?, row.get(16)?),
    })
}

fn read_raw_entry(row: &rusqlite::Row<'_>) -> rusqlite::Result<RawEntry> {
    Ok((read_summary(row)?, row.get(SUMMARY_COLUMN_COUNT)?, row.get(SUMMARY_COLUMN_COUNT + 1)?))
}

fn read_point(row: &rusqlite::Row<'_>) -> rusqlite::Result<MetricPoint> {
    Ok(MetricPoint {
        summary: read_summary(row)?,
        metric: row.get(SUMMARY_COLUMN_COUNT)?,
        value: row.get(SUMMARY_COLUMN_COUNT + 1)?,
        lower: row.get(SUMMARY_COLUMN_COUNT + 2)?,
        upper: row.get(SUMMARY_COLUMN_COUNT + 3)?,
        unit: row.get(SUMMARY_COLUMN_COUNT + 4)?,
    })
}

fn parse_entry((summary, schema, result): RawEntry) -> Result<Entry, HistoryError> {
    let id = summary.id;
    if schema > SCHEMA_VERSION {
        return Err(HistoryError::LaterResult { id, found: schema });
    }
    let result = serde_json::from_str(&result)
        .map_err(|error| HistoryError::BadResult { id, reason: printable(&error.to_string()) })?;
    Ok(Entry { summary, row: result })
}

/// Returns the names that share the most words with `asked`, or nothing if no name shares a word.
fn most_similar_names<'a>(asked: &str, names: &'a [String]) -> Vec<&'a str> {
    fn words(name: &str) -> BTreeSet<&str> {
        name.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty()).collect()
    }
    let asked = words(asked);
    let shared = |name: &str| words(name).intersection(&asked).count();
    let most = names.iter().map(|name| shared(name)).max().unwrap_or(0);
    names.iter().map(String::as_str).filter(|name| most > 0 && shared(name) == most).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nearest_names_share_the_most_words() {
        let names = ["response_ns_p50", "response_ns_p99", "service_ns_p50", "crash_leader/lost"];
        let names: Vec<String> = names.iter().map(|name| name.to_string()).collect();
        assert_eq!(most_similar_names("response_ms_p99", &names), ["response_ns_p99"]);
        assert_eq!(most_similar_names("response", &names), ["response_ns_p50", "response_ns_p99"]);
        assert_eq!(most_similar_names("lost", &names), ["crash_leader/lost"]);
        assert!(
            most_similar_names("throughput", &names).is_empty() && most_similar_names("", &names).is_empty()
        );
    }
}
