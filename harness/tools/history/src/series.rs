//! Groups the history into series: the comparable values of each metric of each row over time.

mod builder;
mod reader;

use std::collections::BTreeMap;

use consensus_bench_data::results::{Better, Class, ScenarioResult};
use consensus_bench_data::scenario::Scenario;
use rusqlite::named_params;
use serde::Serialize;

use self::reader::{HEAD_COLUMNS, Head, SeriesReader};
use super::query::{Filter, filter_sql};
use super::schema::SETTINGS;
use super::{EntryId, History, HistoryError, entry_key};

/// Options that select series, in addition to a [`Filter`] of entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SeriesOptions {
    /// Selects only this metric.
    pub metric: Option<String>,
    /// Whether disturbed entries are included.
    pub with_disturbed: bool,
}

/// The part of a row's history that [`History::series_like`] reads. The default is all of it, except disturbed times.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lookback<'a> {
    /// The names of the metrics, or none for all.
    pub metrics: Vec<&'a str>,
    /// Whether disturbed entries are included.
    pub with_disturbed: bool,
    /// Selects only entries recorded before this time, in milliseconds since 1970.
    pub before_unix_ms: Option<i64>,
    /// The maximum number of entries with the row's protocol, scenario and settings. The newest are selected.
    pub limit: Option<u32>,
}

/// A metric of one row over time.
///
/// All values were measured with equal work and the same settings. They also come from one machine, unless the metric
/// is exact and therefore the same on every machine.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct MetricSeries {
    /// The namespace of the entries.
    pub namespace: String,
    /// The key of the newest entry, as `scenario/protocol/network/storage`.
    pub key: String,
    /// Name of the metric.
    pub metric: String,
    /// The unit of the values.
    pub unit: String,
    /// The direction in which the metric improves.
    pub better: Better,
    /// The metric's class.
    pub class: Class,
    /// The fingerprint of the machine, or `None` for an exact metric.
    pub fingerprint: Option<String>,
    /// The scenario as it ran.
    pub scenario: Scenario,
    /// Settings that differ from the protocol's defaults.
    pub settings: BTreeMap<String, f64>,
    /// The values, oldest first.
    pub observations: Vec<Observation>,
}

/// A value of a series, with its origin.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Observation {
    /// The id of the entry.
    pub entry: EntryId,
    /// The id of the run.
    pub run_id: String,
    /// The time of recording, in milliseconds since 1970.
    pub recorded_unix_ms: i64,
    /// The commit of the working tree that was measured, or `None` outside Git.
    pub commit: Option<String>,
    /// The value.
    pub value: f64,
}

/// The series of a set of entries, with counts of the entries that were left out.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct AllSeries {
    /// The series, sorted by namespace, key and metric.
    pub series: Vec<MetricSeries>,
    /// The number of entries that match the filter.
    pub entries: usize,
    /// The number of entries left out because they are interrupted, failed or unsafe.
    pub incomplete: usize,
    /// The number of disturbed entries, of which only the exact metrics are included.
    pub disturbed: usize,
}

impl History {
    /// Returns the series of all entries that match `filter`. If no entry has the requested metric, the error lists the
    /// most similar names.
    #[cfg(test)]
    pub(crate) fn series(&self, filter: &Filter, options: &SeriesOptions) -> Result<AllSeries, HistoryError> {
        Ok(self.newest_of_series(filter, options, usize::MAX)?.0)
    }

    /// Returns the series with at most the `most` newest observations each, and each series' number of older
    /// observations. The limit exists because all metrics of all entries may not fit into memory.
    pub(crate) fn newest_of_series(
        &self,
        filter: &Filter,
        options: &SeriesOptions,
        most: usize,
    ) -> Result<(AllSeries, Vec<usize>), HistoryError> {
        let _snapshot = self.snapshot()?;
        let sql = format!("SELECT {HEAD_COLUMNS} FROM entries WHERE {}", filter_sql(filter));
        let heads = self.select(&sql, filter, &[], Head::read)?;
        let metrics: Vec<&str> = options.metric.as_deref().into_iter().collect();
        let (all, older) = SeriesReader::new(self, &metrics, options.with_disturbed, most)?.read(&heads)?;
        if all.series.is_empty()
            && let Some(metric) = &options.metric
        {
            self.check_metric(metric)?;
        }
        Ok((all, older))
    }

    /// Returns the series, on any machine and in any namespace, whose conditions equal those of `like`. They have its
    /// key. Entries with other settings are not read, so they take no time and do not count towards the limit.
    pub fn series_like(
        &self,
        like: &ScenarioResult,
        lookback: &Lookback<'_>,
    ) -> Result<Vec<MetricSeries>, HistoryError> {
        let _snapshot = self.snapshot()?;
        let parameters = named_params! {
            ":name": like.scenario.name,
            ":of": like.protocol,
            ":settings": serde_json::to_string(&like.settings)?,
            ":before": lookback.before_unix_ms.unwrap_or(i64::MAX),
        };
        let filter = Filter { limit: lookback.limit, ..Filter::default() };
        let heads = self.select(&entries_of_row_sql(), &filter, parameters, Head::read)?;
        let reader = SeriesReader::new(self, &lookback.metrics, lookback.with_disturbed, usize::MAX)?;
        let mut series = reader.only_like(like).read(&heads)?.0.series;
        series.iter_mut().for_each(|one| one.key = entry_key(like));
        Ok(series)
    }
}

/// Returns the query for the newest entries of a scenario and a protocol that have given settings.
fn entries_of_row_sql() -> String {
    format!(
        "SELECT {HEAD_COLUMNS} FROM entries
         WHERE scenario = :name AND protocol = :of AND {SETTINGS} = :settings AND recorded_unix_ms < :before AND {}",
        filter_sql(&Filter::default())
    )
}

#[cfg(test)]
mod tests;
