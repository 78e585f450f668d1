//! Groups the history into series: the comparable values of each metric of each row over time.

use std::collections::BTreeMap;

use consensus_bench_data::plan::Plan;
use consensus_bench_data::results::{Better, Class, Metric, reason_not_to_compare};
use consensus_bench_data::row::Row;
use serde::Serialize;
use serde_json::json;

use super::query::{Filter, SUMMARY_COLUMNS, Summary, filter_sql, parse_entry, read_raw_entry};
use super::{EntryId, History, HistoryError, metrics_of};

/// Options that select series, in addition to a [`Filter`] of entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SeriesOptions {
    /// Selects only this metric.
    pub metric: Option<String>,
    /// Whether disturbed entries are included.
    pub with_disturbed: bool,
}

/// A metric of one row over time.
///
/// All values were measured with equal work and the same settings. They also come from one machine, unless the metric
/// is exact and therefore the same on every machine.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct MetricSeries {
    /// The namespace of the entries.
    pub namespace: String,
    /// The key, as `scenario/protocol/network/storage`.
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
    pub scenario: Plan,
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

/// The identity of a series: namespace, key, metric, machine, and [conditions](serialize_conditions).
type SeriesKey = (String, String, String, Option<String>, String);

impl History {
    /// Returns the series of all entries that match `filter`. If no entry has the requested metric, the error lists the
    /// most similar names.
    pub fn series(&self, filter: &Filter, options: &SeriesOptions) -> Result<AllSeries, HistoryError> {
        Ok(self.newest_of_series(filter, options, usize::MAX)?.0)
    }

    /// Returns the series with at most the `most` newest observations each, and each series' number of older
    /// observations. The limit exists because all metrics of all entries may not fit into memory.
    pub fn newest_of_series(
        &self,
        filter: &Filter,
        options: &SeriesOptions,
        most: usize,
    ) -> Result<(AllSeries, Vec<usize>), HistoryError> {
        let mut builder = SeriesBuilder::new(options, most);
        self.each_row(filter, |summary, row| builder.add(summary, row))?;
        if builder.series.is_empty()
            && let Some(metric) = &options.metric
        {
            self.check_metric(metric)?;
        }
        Ok(builder.finish())
    }

    /// Returns the series, on any machine and in any namespace, whose conditions equal those of `like`. `limit` is the
    /// number of newest entries of its protocol and scenario to read.
    #[doc(hidden)]
    pub fn series_like(
        &self,
        like: &Row,
        limit: Option<u32>,
        options: &SeriesOptions,
    ) -> Result<Vec<MetricSeries>, HistoryError> {
        let protocol = Some(like.protocol.clone());
        let scenario = Some(like.plan.name.clone());
        let mut builder = SeriesBuilder::new(options, usize::MAX);
        let conditions = serialize_conditions(like, None);
        self.each_row(&Filter { protocol, scenario, limit, ..Filter::default() }, |summary, row| {
            if serialize_conditions(row, Some(summary.id)) == conditions {
                builder.add(summary, row);
            }
        })?;
        Ok(builder.finish().0.series)
    }

    /// Passes the matching rows to `take`, newest first. They are loaded one at a time, because the results of
    /// thousands of runs are large.
    fn each_row(&self, filter: &Filter, mut take: impl FnMut(&Summary, &Row)) -> Result<(), HistoryError> {
        let sql = format!(
            "SELECT {SUMMARY_COLUMNS}, result_schema, result FROM entries WHERE {}",
            filter_sql(filter)
        );
        let read = |found: &rusqlite::Row<'_>| {
            Ok(parse_entry(read_raw_entry(found)?)
                .and_then(|entry| self.restore_plan(entry))
                .map(|entry| take(&entry.summary, &entry.row)))
        };
        self.select(&sql, filter, &[], read)?.into_iter().collect()
    }
}

/// A builder that groups entries into series. It expects the newest entry first.
struct SeriesBuilder<'a> {
    options: &'a SeriesOptions,
    /// The maximum number of observations kept per series.
    most: usize,
    all: AllSeries,
    series: BTreeMap<SeriesKey, PartialSeries>,
}

struct PartialSeries {
    series: MetricSeries,
    /// The number of older observations that were dropped.
    older: usize,
    /// The most recently processed entry.
    last: Option<EntryId>,
}

impl<'a> SeriesBuilder<'a> {
    fn new(options: &'a SeriesOptions, most: usize) -> Self {
        SeriesBuilder { options, most, all: AllSeries::default(), series: BTreeMap::new() }
    }

    fn add(&mut self, summary: &Summary, row: &Row) {
        self.all.entries += 1;
        if reason_not_to_compare(row).is_some() {
            self.all.incomplete += 1;
            return;
        }
        let is_left_out = summary.disturbed && !self.options.with_disturbed;
        self.all.disturbed += usize::from(is_left_out);
        let conditions = serialize_conditions(row, Some(summary.id));
        for metric in metrics_of(row) {
            let is_asked_for = self.options.metric.as_ref().is_none_or(|name| name == metric.key.name());
            // A disturbance changes a run's times, but not its counts.
            if is_asked_for && (metric.class == Class::Exact || !is_left_out) {
                self.add_metric(summary, row, metric, &conditions);
            }
        }
    }

    fn add_metric(&mut self, summary: &Summary, row: &Row, metric: &Metric, conditions: &str) {
        let fingerprint = (metric.class != Class::Exact).then(|| summary.fingerprint.clone());
        let namespace = summary.namespace.clone();
        let key = summary.key.clone();
        let identity = (namespace, key, metric.key.to_string(), fingerprint.clone(), conditions.to_string());
        let series = || MetricSeries {
            namespace: summary.namespace.clone(),
            key: summary.key.clone(),
            metric: metric.key.to_string(),
            unit: metric.unit.clone(),
            better: metric.better,
            class: metric.class,
            fingerprint,
            scenario: row.plan.clone(),
            settings: row.settings.clone(),
            observations: Vec::new(),
        };
        let partial = || PartialSeries { series: series(), older: 0, last: None };
        let partial = self.series.entry(identity).or_insert_with(partial);
        // If two metrics have the same name, the first is used, as in `Row::metric`.
        if partial.last.replace(summary.id) == Some(summary.id) {
            return;
        }
        if partial.series.observations.len() == self.most {
            partial.older += 1;
        } else {
            partial.series.observations.push(Observation {
                entry: summary.id,
                run_id: summary.run_id.clone(),
                recorded_unix_ms: summary.recorded_unix_ms,
                commit: summary.commit.clone(),
                value: metric.value,
            });
        }
    }

    fn finish(self) -> (AllSeries, Vec<usize>) {
        let finished = self.series.into_values().map(|PartialSeries { mut series, older, .. }| {
            series.observations.reverse();
            (series, older)
        });
        let (series, older) = finished.unzip();
        (AllSeries { series, ..self.all }, older)
    }
}

/// Serializes a row's task and everything else that may change its numbers. If an entry's timeline is lost, its id is
/// included, so that it matches no other entry.
fn serialize_conditions(row: &Row, entry: Option<EntryId>) -> String {
    let Plan { target, hooks, .. } = &row.plan;
    let alone = entry.filter(|_| row.has_lost_its_timeline());
    // A library's features are left out, so that a series continues across its versions.
    let features: Vec<_> = row.features.iter().flat_map(|features| &features.own).collect();
    json!([row.task(), row.plan.work.topologies(), target, hooks, row.settings, features, alone]).to_string()
}
