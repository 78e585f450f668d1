//! Describes what distinguishes a series from others of the same name: its settings, and how its work differs from that
//! of the newest series.

use std::collections::BTreeMap;

use consensus_bench_compare::rows::same_scenario;

use crate::{EntryId, History, MetricSeries, Trend};

/// The descriptions of a set of series.
pub(super) struct Conditions<'a> {
    history: &'a History,
    /// The series with the newest entry, for each namespace and key.
    newest: BTreeMap<(&'a str, &'a str), &'a MetricSeries>,
    /// The descriptions so far, by a series' newest entry. The metrics of a row share theirs.
    described: BTreeMap<EntryId, Option<String>>,
}

impl<'a> Conditions<'a> {
    pub(super) fn of(history: &'a History, trends: &'a [Trend]) -> Self {
        let mut newest = BTreeMap::new();
        for Trend { series, .. } in trends {
            let known = newest.entry((&*series.namespace, &*series.key)).or_insert(series);
            if last_recorded(series) > last_recorded(known) {
                *known = series;
            }
        }
        Conditions { history, newest, described: BTreeMap::new() }
    }

    /// Returns the description of a series, or `None` if nothing distinguishes it.
    pub(super) fn describe(&mut self, series: &MetricSeries) -> Option<String> {
        let reference = self.newest.get(&(&*series.namespace, &*series.key))?;
        let entry = series.observations.last()?.entry;
        self.described
            .entry(entry)
            .or_insert_with(|| describe_beside(self.history, series, reference))
            .clone()
    }
}

fn last_recorded(series: &MetricSeries) -> Option<(i64, EntryId)> {
    series.observations.last().map(|last| (last.recorded_unix_ms, last.entry))
}

fn describe_beside(history: &History, series: &MetricSeries, reference: &MetricSeries) -> Option<String> {
    let settings = series.settings.iter().map(|(name, value)| format!("{name} = {value}"));
    let mut reported: Vec<String> = settings.collect();
    let row_of = |series: &MetricSeries| Some(history.get(series.observations.last()?.entry).ok()?.row);
    let row = row_of(series)?;
    let newer = row_of(reference)?;
    reported.extend(row.features.iter().flat_map(|all| &all.own).map(|name| format!("cargo feature {name}")));
    if row.has_lost_its_timeline() {
        reported.push("recorded without the events of its timeline".into());
    } else if !newer.has_lost_its_timeline() {
        let other_work = newer.task().difference(&row.task()).map(|difference| difference.to_string());
        let difference = other_work.or_else(|| same_scenario(&reference.scenario, &series.scenario).err());
        reported.extend(difference.map(|difference| format!("differs from newer runs: {difference}")));
    }
    if reported.is_empty() { None } else { Some(reported.join(", ")) }
}
