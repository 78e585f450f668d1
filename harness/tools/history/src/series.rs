//! What the history holds, as series: each metric of each row over time, as far as its values may stand beside
//! each other.

use std::collections::BTreeMap;

use consensus_bench_data::results::{Better, Class, Metric};
use consensus_bench_data::row::Row;
use consensus_bench_data::scenario::Scenario;
use consensus_bench_data::store::reason_not_to_compare;
use serde::Serialize;
use serde_json::json;

use super::query::{Filter, SUMMARY, Summary, entry, filtered, stored};
use super::{EntryId, History, HistoryError, metrics_of};

/// Which series are made, beside a [`Filter`] of entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SeriesOptions {
    /// Only of this metric.
    pub metric: Option<String>,
    /// Disturbed entries are in too.
    pub with_disturbed: bool,
}

/// A metric of one row over time.
///
/// Its values were measured by equal work under the same settings, and on one machine, unless the metric
/// is exact and so the same on every machine.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Series {
    /// Namespace of its entries.
    pub namespace: String,
    /// `scenario/protocol/network/storage`.
    pub key: String,
    /// Name of the metric.
    pub metric: String,
    /// Unit.
    pub unit: String,
    /// Which way is better.
    pub better: Better,
    /// What kind of number it is.
    pub class: Class,
    /// Fingerprint of the machine; none for exact metrics.
    pub fingerprint: Option<String>,
    /// The scenario as it ran.
    pub scenario: Scenario,
    /// Settings that differ from the protocol's defaults.
    pub settings: BTreeMap<String, f64>,
    /// Its values, oldest first.
    pub observations: Vec<Observation>,
}

/// A value of a series, and where it is from.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Observation {
    /// The entry.
    pub entry: EntryId,
    /// The run that measured it.
    pub run_id: String,
    /// When it was recorded, in milliseconds since 1970.
    pub recorded_unix_ms: i64,
    /// Commit of the working tree that measured it; none outside git.
    pub commit: Option<String>,
    /// The value.
    pub value: f64,
}

/// All series of some entries, and what is not in them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct AllSeries {
    /// By namespace, key and metric.
    pub series: Vec<Series>,
    /// Entries that the filter let through.
    pub entries: usize,
    /// Entries without numbers of a whole run: interrupted, failed, unsafe.
    pub incomplete: usize,
    /// Disturbed entries, of which only exact metrics are in.
    pub disturbed: usize,
}

/// What values of one series have in common: namespace, key, metric, machine, and [conditions](conditions_of).
type Identity = (String, String, String, Option<String>, String);

impl History {
    /// The series of all entries that pass `filter`. A metric that no entry has is an error, which names the
    /// nearest there are.
    pub fn series(&self, filter: &Filter, options: &SeriesOptions) -> Result<AllSeries, HistoryError> {
        Ok(self.newest_of_series(filter, options, usize::MAX)?.0)
    }

    /// The same with at most this many of the newest observations of each series, and how many older ones
    /// each has: of all metrics of all entries there may be more than the memory holds.
    pub fn newest_of_series(
        &self,
        filter: &Filter,
        options: &SeriesOptions,
        most: usize,
    ) -> Result<(AllSeries, Vec<usize>), HistoryError> {
        let mut sorted = Sorted::new(options, most);
        self.each_row(filter, |summary, row| sorted.add(summary, row))?;
        if sorted.series.is_empty()
            && let Some(metric) = &options.metric
        {
            self.check_metric(metric)?;
        }
        Ok(sorted.finish())
    }

    /// The series that a row would continue on any machine and in any namespace. `limit` is how many of the newest
    /// entries of its protocol and scenario are read.
    #[doc(hidden)]
    pub fn series_like(
        &self,
        like: &Row,
        limit: Option<u32>,
        options: &SeriesOptions,
    ) -> Result<Vec<Series>, HistoryError> {
        let (protocol, scenario) = (Some(like.protocol.clone()), Some(like.scenario.name.clone()));
        let (mut sorted, conditions) = (Sorted::new(options, usize::MAX), conditions_of(like, None));
        self.each_row(&Filter { protocol, scenario, limit, ..Filter::default() }, |summary, row| {
            if conditions_of(row, Some(summary.id)) == conditions {
                sorted.add(summary, row);
            }
        })?;
        Ok(sorted.finish().0.series)
    }

    /// Hands over rows, newest first and one at a time: together, results of thousands of runs are large.
    fn each_row(&self, filter: &Filter, mut take: impl FnMut(&Summary, &Row)) -> Result<(), HistoryError> {
        let sql = format!("SELECT {SUMMARY}, result_schema, result FROM entries WHERE {}", filtered(filter));
        let read = |found: &rusqlite::Row<'_>| {
            Ok(entry(stored(found)?)
                .and_then(|entry| self.row_of(&entry).map(|row| take(&entry.summary, &row))))
        };
        self.select(&sql, filter, &[], read)?.into_iter().collect()
    }
}

/// Series in the making, of entries that come newest first.
struct Sorted<'a> {
    options: &'a SeriesOptions,
    /// Observations that a series keeps at most.
    most: usize,
    all: AllSeries,
    series: BTreeMap<Identity, Growing>,
}

struct Growing {
    series: Series,
    /// Observations that are not kept.
    older: usize,
    /// The entry that was looked at last.
    last: Option<EntryId>,
}

impl<'a> Sorted<'a> {
    fn new(options: &'a SeriesOptions, most: usize) -> Self {
        Sorted { options, most, all: AllSeries::default(), series: BTreeMap::new() }
    }

    fn add(&mut self, summary: &Summary, row: &Row) {
        self.all.entries += 1;
        if reason_not_to_compare(row).is_some() {
            self.all.incomplete += 1;
            return;
        }
        let is_left_out = summary.disturbed && !self.options.with_disturbed;
        self.all.disturbed += usize::from(is_left_out);
        let conditions = conditions_of(row, Some(summary.id));
        for metric in metrics_of(row) {
            let is_asked_for = self.options.metric.as_ref().is_none_or(|name| *name == metric.name);
            // What disturbs a run changes its times, not its counts.
            if is_asked_for && (metric.class == Class::Exact || !is_left_out) {
                self.add_metric(summary, row, metric, &conditions);
            }
        }
    }

    fn add_metric(&mut self, summary: &Summary, row: &Row, metric: &Metric, conditions: &str) {
        let fingerprint = (metric.class != Class::Exact).then(|| summary.fingerprint.clone());
        let (namespace, key) = (summary.namespace.clone(), summary.key.clone());
        let identity = (namespace, key, metric.name.clone(), fingerprint.clone(), conditions.to_string());
        let series = || Series {
            namespace: summary.namespace.clone(),
            key: summary.key.clone(),
            metric: metric.name.clone(),
            unit: metric.unit.clone(),
            better: metric.better,
            class: metric.class,
            fingerprint,
            scenario: row.scenario.clone(),
            settings: row.settings.clone(),
            observations: Vec::new(),
        };
        let growing = || Growing { series: series(), older: 0, last: None };
        let growing = self.series.entry(identity).or_insert_with(growing);
        // Of two metrics of one name the first counts, as for `ScenarioResult::metric`.
        if growing.last.replace(summary.id) == Some(summary.id) {
            return;
        }
        if growing.series.observations.len() == self.most {
            growing.older += 1;
        } else {
            growing.series.observations.push(Observation {
                entry: summary.id,
                run_id: summary.run_id.clone(),
                recorded_unix_ms: summary.recorded_unix_ms,
                commit: summary.commit.clone(),
                value: metric.value,
            });
        }
    }

    fn finish(self) -> (AllSeries, Vec<usize>) {
        let finished = self.series.into_values().map(|Growing { mut series, older, .. }| {
            series.observations.reverse();
            (series, older)
        });
        let (series, older) = finished.unzip();
        (AllSeries { series, ..self.all }, older)
    }
}

/// The task of a row as text, with all else that may change its numbers. An entry whose timeline is lost shares it with none.
fn conditions_of(row: &Row, entry: Option<EntryId>) -> String {
    let Scenario { target, hooks, .. } = &row.scenario;
    let alone = entry.filter(|_| row.has_lost_its_timeline());
    json!([row.task(), row.work.topologies(), target, hooks, row.settings, alone]).to_string()
}
