//! The history, with results in place of rows.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use consensus_bench_data::results::{Better, Class, Goal, Sample, SettingValues};
use consensus_bench_history::{
    self as history, EntryId, ExportFormat, Filter, HistoryError, LevelChange, MetricPoint, Observation,
    PlannedEntry, Prune, Pruned, Retention, SeriesOptions, Summary, TrialConditions, TrialEntry,
};
use serde::Serialize;

use crate::convert;
use crate::metrics::Metric;
use crate::planned::PlannedResult;
use crate::results::{RunResults, ScenarioResult};
use crate::scenario::Scenario;
use crate::table::shows_numbers;

/// The database of recorded results.
#[derive(Debug)]
pub struct History(history::History);

impl History {
    /// Opens the history at `path`, creating the file and its folder if necessary.
    pub fn open(path: &Path) -> Result<History, HistoryError> {
        history::History::open(path).map(History)
    }

    /// Opens the history at `path`, or returns `None` if it does not exist. An unwritable file is opened read-only.
    pub fn open_existing(path: &Path) -> Result<Option<History>, HistoryError> {
        Ok(history::History::open_existing(path)?.map(History))
    }

    /// Records a result. `run` supplies the run id, the commit and the machine; its own list of results is ignored. The
    /// entry is durable when this function returns.
    ///
    /// Entries whose lifetime is over are removed in the same transaction.
    pub fn record(
        &mut self,
        run: &RunResults,
        result: &ScenarioResult,
        retention: &Retention,
    ) -> Result<EntryId, HistoryError> {
        self.0.record(&run.into(), &result.into(), retention)
    }

    /// Records a result like [`record`](History::record), with `now_ms` as the current time.
    pub fn record_at(
        &mut self,
        run: &RunResults,
        result: &ScenarioResult,
        retention: &Retention,
        now_ms: i64,
    ) -> Result<EntryId, HistoryError> {
        self.0.record_at(&run.into(), &result.into(), retention, now_ms)
    }

    /// Records a result like [`record`](History::record), together with the row's plan.
    #[doc(hidden)]
    pub fn record_row(
        &mut self,
        run: &RunResults,
        row: &PlannedResult,
        retention: &Retention,
    ) -> Result<EntryId, HistoryError> {
        self.0.record(&run.into(), &row.into(), retention)
    }

    /// Keeps an entry until it is unpinned.
    pub fn pin(&mut self, id: EntryId) -> Result<(), HistoryError> {
        self.0.pin(id)
    }

    /// Lets an entry expire after `keep_for`. The time counts from now rather than from the recording, because an old
    /// entry would otherwise expire immediately.
    pub fn unpin(&mut self, id: EntryId, keep_for: Duration) -> Result<(), HistoryError> {
        self.0.unpin(id, Some(keep_for))
    }

    /// Removes entries and trials, and returns their numbers. The file does not shrink; later entries reuse the space.
    pub fn prune(&mut self, what: Prune) -> Result<Pruned, HistoryError> {
        self.0.prune(what)
    }

    /// Returns the file's unused space to the file system. This temporarily needs as much extra space as the remaining
    /// data.
    pub fn shrink(&mut self) -> Result<(), HistoryError> {
        self.0.shrink()
    }

    /// Returns the numbers of entries and trials that [`History::prune`] would remove now.
    pub fn would_prune(&self, what: Prune) -> Result<Pruned, HistoryError> {
        self.0.would_prune(what)
    }

    /// Returns the entry with this id.
    pub fn get(&self, id: EntryId) -> Result<Entry, HistoryError> {
        self.0.get(id).map(Into::into)
    }

    /// Returns the matching entries with their results, oldest first.
    pub fn entries(&self, filter: &Filter) -> Result<Vec<Entry>, HistoryError> {
        self.0.entries(filter).map(convert)
    }

    /// Returns the matching entries without their results, newest first.
    pub fn list(&self, filter: &Filter) -> Result<Vec<Summary>, HistoryError> {
        self.0.list(filter)
    }

    /// Returns a metric's values over time, oldest first. If no entry has the metric, the error lists the most similar
    /// names.
    pub fn query(&self, metric: &str, filter: &Filter) -> Result<Vec<MetricPoint>, HistoryError> {
        self.0.query(metric, filter)
    }

    /// Returns the sorted names of all recorded metrics.
    pub fn metric_names(&self) -> Result<Vec<String>, HistoryError> {
        self.0.metric_names()
    }

    /// Returns the sorted names of all namespaces that have entries.
    pub fn namespaces(&self) -> Result<Vec<String>, HistoryError> {
        self.0.namespaces()
    }

    /// Returns the sorted names of all protocols that have entries.
    pub fn protocols(&self) -> Result<Vec<String>, HistoryError> {
        self.0.protocols()
    }

    /// Returns the sorted names of all scenarios that have entries.
    pub fn scenarios(&self) -> Result<Vec<String>, HistoryError> {
        self.0.scenarios()
    }

    /// Returns the row of an entry.
    #[doc(hidden)]
    pub fn row(&self, id: EntryId) -> Result<PlannedResult, HistoryError> {
        Ok(self.0.get(id)?.row.into())
    }

    /// Returns an entry with its plan.
    #[doc(hidden)]
    pub fn planned(&self, entry: &Entry) -> Result<PlannedEntry, HistoryError> {
        Ok(self.0.get(entry.summary.id)?.with_plan())
    }

    /// Returns the series of all entries that match `filter`. If no entry has the requested metric, the error lists the
    /// most similar names.
    pub fn series(&self, filter: &Filter, options: &SeriesOptions) -> Result<AllSeries, HistoryError> {
        self.0.series(filter, options).map(Into::into)
    }

    /// Returns the series, on any machine and in any namespace, whose conditions equal those of `like`. `limit` is the
    /// number of newest entries of its protocol, scenario and settings to read.
    #[doc(hidden)]
    pub fn series_like(
        &self,
        like: &PlannedResult,
        limit: Option<u32>,
        options: &SeriesOptions,
    ) -> Result<Vec<Series>, HistoryError> {
        let metrics = options.metric.as_deref().into_iter().collect();
        let lookback = history::Lookback {
            metrics,
            with_disturbed: options.with_disturbed,
            before_unix_ms: None,
            limit,
        };
        self.0.series_like(&like.into(), &lookback).map(convert)
    }

    /// Returns the series with at most the `most` newest observations each, and each series' number of older
    /// observations. The limit exists because all metrics of all entries may not fit into memory.
    pub fn newest_of_series(
        &self,
        filter: &Filter,
        options: &SeriesOptions,
        most: usize,
    ) -> Result<(AllSeries, Vec<usize>), HistoryError> {
        self.0.newest_of_series(filter, options, most).map(|(all, older)| (all.into(), older))
    }

    /// Returns the entries as text in the given format, oldest first and without a final line break.
    pub fn export(&self, filter: &Filter, format: ExportFormat) -> Result<String, HistoryError> {
        self.0.export(filter, format)
    }

    /// Passes the export to `write` in pieces, with a final line break. Only one entry at a time is held in memory.
    pub fn export_each<E: From<HistoryError>>(
        &self,
        filter: &Filter,
        format: ExportFormat,
        write: impl FnMut(&str) -> Result<(), E>,
    ) -> Result<(), E> {
        self.0.export_each(filter, format, write)
    }

    /// Records a trial.
    pub fn record_trial(
        &mut self,
        conditions: &TrialConditions,
        goal: Goal,
        settings: &SettingValues,
        found: Result<&Sample, &str>,
    ) -> Result<(), HistoryError> {
        self.0.record_trial(conditions, goal, settings, found)
    }

    /// Returns the newest measurement of each combination of settings under these conditions. Real-time trials must
    /// come from this machine. Failed trials are ignored, because the machine may have caused the failure.
    pub fn known_trials(
        &self,
        conditions: &TrialConditions,
    ) -> Result<Vec<(SettingValues, Sample)>, HistoryError> {
        self.0.known_trials(conditions)
    }

    /// Returns the matching trials, newest first. Trials have no namespace, so a filter with one matches nothing.
    pub fn trials(&self, filter: &Filter) -> Result<Vec<TrialEntry>, HistoryError> {
        self.0.trials(filter)
    }
}

/// An entry with its result.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Entry {
    /// The fields that lists show.
    #[serde(flatten)]
    pub summary: Summary,
    /// The recorded result.
    pub result: ScenarioResult,
}

impl From<history::Entry> for Entry {
    fn from(entry: history::Entry) -> Self {
        let history::Entry { summary, row } = entry;
        Self { summary, result: row.into() }
    }
}

/// A metric of one row over time.
///
/// All values were measured with equal work and the same settings. They also come from one machine, unless the metric
/// is exact and therefore the same on every machine.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Series {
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
    pub scenario: Scenario,
    /// Settings that differ from the protocol's defaults.
    pub settings: BTreeMap<String, f64>,
    /// The values, oldest first.
    pub observations: Vec<Observation>,
}

crate::mirror! {
    Series, history::MetricSeries;
    equal: namespace, key, metric, unit, better, class, fingerprint, settings, observations;
    converted: scenario as scenario;
}

/// The series of a set of entries, with counts of the entries that were left out.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct AllSeries {
    /// The series, sorted by namespace, key and metric.
    pub series: Vec<Series>,
    /// The number of entries that match the filter.
    pub entries: usize,
    /// The number of entries left out because they are interrupted, failed or unsafe.
    pub incomplete: usize,
    /// The number of disturbed entries, of which only the exact metrics are included.
    pub disturbed: usize,
}

crate::mirror! {
    AllSeries, history::AllSeries;
    equal: entries, incomplete, disturbed;
    lists: series as series;
}

/// A series and its changes.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Trend {
    /// The series.
    #[serde(flatten)]
    pub series: Series,
    /// The number of older observations that were not analysed.
    pub left_out: usize,
    /// The change points, oldest first. A drift consists of one or more of them. The list is empty if the series has
    /// fewer than [`Trends::fewest_observations`] values.
    pub changes: Vec<LevelChange>,
}

crate::mirror! {
    Trend, history::Trend;
    equal: left_out, changes;
    converted: series as series;
}

/// The trends of many series.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Trends {
    /// The chance of a false alarm per series.
    pub significance: f64,
    /// The minimum number of observations that a series needs.
    pub fewest_observations: usize,
    /// The number of entries that were read.
    pub entries: usize,
    /// The number of entries left out because they are interrupted, failed or unsafe.
    pub incomplete_entries: usize,
    /// The number of disturbed entries, of which only the exact metrics were analysed.
    pub disturbed_entries: usize,
    /// The number of series with enough observations.
    pub judged: usize,
    /// The number of series with too few observations.
    pub too_few: usize,
    /// The length of the longest series that has too few observations.
    pub most_of_too_few: usize,
    /// The trends, worst first. Trends without changes come last.
    pub trends: Vec<Trend>,
}

crate::mirror! {
    Trends, history::Trends;
    equal: significance, fewest_observations, entries, incomplete_entries, disturbed_entries, judged,
        too_few, most_of_too_few;
    lists: trends as trends;
}

impl Trends {
    /// Finds the changes in all series.
    pub fn of(all: AllSeries, significance: f64) -> Trends {
        history::Trends::of((&all).into(), significance).into()
    }

    /// Finds the changes in truncated series. `older` holds each series' number of older observations that were not
    /// read.
    pub fn of_newest((all, older): (AllSeries, Vec<usize>), significance: f64) -> Trends {
        history::Trends::of_newest((&all).into(), older, significance).into()
    }
}

/// Returns the metrics of a result, or an empty slice if tables withhold its numbers.
pub fn metrics_of(result: &ScenarioResult) -> &[Metric] {
    if shows_numbers(result) { &result.metrics } else { &[] }
}
