//! Reads series from the database without parsing every result, which takes milliseconds.
//!
//! The values are in the table of metrics. A result is needed only for the conditions under which they were measured,
//! and those follow from a few of its parts. SQLite cuts these out as text, the entry's *outline*. Of the entries with
//! one outline, only the newest is parsed.

use std::collections::BTreeMap;

use consensus_bench_data::results::{ScenarioResult, reason_not_to_compare};
use consensus_bench_data::scenario::Scenario;
use rusqlite::{CachedStatement, ToSql};
use serde_json::json;

use super::builder::RowSeries;
use super::{AllSeries, Observation};
use crate::rows::scenario_describes_work;
use crate::{EntryId, History, HistoryError};

/// The columns of a [`Head`].
pub(super) const HEAD_COLUMNS: &str = "entries.id, namespace, protocol, key, run_id, recorded_unix_ms, commit_id, \
    fingerprint, disturbed, outcome = 'completed', EXISTS (SELECT 1 FROM metrics WHERE entry = entries.id)";

/// The SQL expression for the part of an outline that is in the result.
const RESULT_OUTLINE: &str = "result_schema || json_extract(result, '$.family', '$.scenario', '$.settings')";

/// The SQL expression for the part of an outline that is in the scenario. Only the presence of a record matters.
const PLAN_OUTLINE: &str = "(SELECT json_extract(plan, '$.plans', '$.features.own') \
    || (json_type(plan, '$.records') IS NULL) FROM plans WHERE entry = entries.id)";

/// The fields of an entry that a series needs, apart from its result.
pub(super) struct Head {
    id: EntryId,
    namespace: String,
    protocol: String,
    key: String,
    run_id: String,
    recorded_unix_ms: i64,
    commit: Option<String>,
    fingerprint: String,
    disturbed: bool,
    is_completed: bool,
    has_metrics: bool,
}

impl Head {
    /// Reads the [`HEAD_COLUMNS`].
    pub(super) fn read(row: &rusqlite::Row<'_>) -> rusqlite::Result<Head> {
        Ok(Head {
            id: EntryId(row.get(0)?),
            namespace: row.get(1)?,
            protocol: row.get(2)?,
            key: row.get(3)?,
            run_id: row.get(4)?,
            recorded_unix_ms: row.get(5)?,
            commit: row.get(6)?,
            fingerprint: row.get(7)?,
            disturbed: row.get(8)?,
            is_completed: row.get(9)?,
            has_metrics: row.get(10)?,
        })
    }

    /// Returns the entry's origin, as an observation that has no value yet.
    fn origin(&self) -> Observation {
        Observation {
            entry: self.id,
            run_id: self.run_id.clone(),
            recorded_unix_ms: self.recorded_unix_ms,
            commit: self.commit.clone(),
            value: 0.0,
        }
    }
}

/// The parts of an entry from which its conditions follow.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Outline {
    namespace: String,
    protocol: String,
    of_result: String,
    of_plan: Option<String>,
}

/// A reader that sorts entries into series.
pub(super) struct SeriesReader<'a> {
    history: &'a History,
    /// The names of the metrics, or none for all.
    metrics: &'a [&'a str],
    with_disturbed: bool,
    /// The maximum number of observations kept per series.
    most: usize,
    /// The only [conditions](serialize_conditions) that are wanted, if there are such.
    wanted: Option<String>,
    select_outline: CachedStatement<'a>,
    select_values: CachedStatement<'a>,
    rows: Vec<RowSeries>,
    /// The index in `rows` for each namespace, protocol and conditions.
    by_conditions: BTreeMap<(String, String, String), usize>,
    /// The index in `rows` for each outline so far, or `None` if its conditions are not wanted.
    by_outline: BTreeMap<Outline, Option<usize>>,
}

impl<'a> SeriesReader<'a> {
    pub(super) fn new(
        history: &'a History,
        metrics: &'a [&'a str],
        with_disturbed: bool,
        most: usize,
    ) -> Result<Self, HistoryError> {
        let prepare = |sql: String| {
            history.connection.prepare_cached(&sql).map_err(|source| history.sqlite_error(source))
        };
        let of_plan = if history.has_plans { PLAN_OUTLINE } else { "NULL" };
        let is_asked_for =
            if metrics.is_empty() { "" } else { "AND name IN (SELECT value FROM json_each(?))" };
        Ok(SeriesReader {
            history,
            metrics,
            with_disturbed,
            most,
            wanted: None,
            select_outline: prepare(format!("SELECT {RESULT_OUTLINE}, {of_plan} FROM entries WHERE id = ?"))?,
            select_values: prepare(format!(
                "SELECT name, value FROM metrics WHERE entry = ? {is_asked_for} ORDER BY name"
            ))?,
            rows: Vec::new(),
            by_conditions: BTreeMap::new(),
            by_outline: BTreeMap::new(),
        })
    }

    /// Returns a reader that leaves out the entries whose conditions differ from those of `row`.
    pub(super) fn only_like(self, row: &ScenarioResult) -> Self {
        SeriesReader { wanted: Some(serialize_conditions(row, None)), ..self }
    }

    /// Returns the series of these entries, and each series' number of older observations. The newest entry is first.
    pub(super) fn read(mut self, heads: &[Head]) -> Result<(AllSeries, Vec<usize>), HistoryError> {
        let mut all = AllSeries { entries: heads.len(), ..AllSeries::default() };
        for head in heads {
            if !self.is_comparable(head)? {
                all.incomplete += 1;
                continue;
            }
            let is_disturbed = head.disturbed && !self.with_disturbed;
            all.disturbed += usize::from(is_disturbed);
            let Some(index) = self.row_of(head)? else { continue };
            if !self.add_values(index, head, is_disturbed)? {
                // The entry has metrics that the newer ones lack.
                self.rows[index].declare(&self.history.get(head.id)?.row, self.metrics);
                self.add_values(index, head, is_disturbed)?;
            }
        }
        let mut rows: Vec<_> = self.rows.into_iter().map(RowSeries::finish).collect();
        let mut found = Vec::new();
        self.by_conditions.into_values().for_each(|index| found.append(&mut rows[index]));
        found.sort_by_cached_key(|(one, _)| {
            (one.namespace.clone(), one.key.clone(), one.metric.clone(), one.fingerprint.clone())
        });
        let (series, older) = found.into_iter().unzip();
        Ok((AllSeries { series, ..all }, older))
    }

    /// Returns whether an entry's numbers may be compared. A completed entry has metrics only if they may.
    fn is_comparable(&self, head: &Head) -> Result<bool, HistoryError> {
        Ok(head.is_completed
            && (head.has_metrics || reason_not_to_compare(&self.history.get(head.id)?.row).is_none()))
    }

    /// Returns the index of the row that an entry belongs to, or `None` if its conditions are not wanted.
    fn row_of(&mut self, head: &Head) -> Result<Option<usize>, HistoryError> {
        let outline = self.outline(head);
        if let Some(index) = outline.as_ref().and_then(|outline| self.by_outline.get(outline)) {
            return Ok(*index);
        }
        let row = self.history.get(head.id)?.row;
        let conditions = serialize_conditions(&row, Some(head.id));
        let mut index = None;
        if self.wanted.as_ref().is_none_or(|wanted| *wanted == conditions) {
            let identity = (head.namespace.clone(), head.protocol.clone(), conditions);
            let known = *self.by_conditions.entry(identity).or_insert(self.rows.len());
            if known == self.rows.len() {
                self.rows.push(RowSeries::new(&head.namespace, &head.key, &row, self.most));
            }
            self.rows[known].declare(&row, self.metrics);
            index = Some(known);
        }
        // Without a stored scenario, events and sizes are inferred from the whole result.
        let needs_no_plan = row.faults.is_empty() && scenario_describes_work(&row);
        if let Some(outline) = outline.filter(|outline| outline.of_plan.is_some() || needs_no_plan) {
            self.by_outline.insert(outline, index);
        }
        Ok(index)
    }

    /// Returns an entry's outline, or `None` if it is unreadable. Parsing the entry then reports why.
    fn outline(&mut self, head: &Head) -> Option<Outline> {
        let texts = self.select_outline.query_row([head.id.0], |row| Ok((row.get(0)?, row.get(1)?)));
        let (of_result, of_plan) = texts.ok()?;
        Some(Outline {
            namespace: head.namespace.clone(),
            protocol: head.protocol.clone(),
            of_result,
            of_plan,
        })
    }

    /// Adds an entry's values to a row's series. Returns `false` if the row lacks one of the metrics.
    fn add_values(&mut self, index: usize, head: &Head, is_disturbed: bool) -> Result<bool, HistoryError> {
        let names = serde_json::to_string(self.metrics)?;
        let parameters: &[&dyn ToSql] =
            if self.metrics.is_empty() { &[&head.id.0] } else { &[&head.id.0, &names] };
        let mut adding = self.rows[index].adding(head.origin(), &head.fingerprint, is_disturbed);
        let mut add = || -> rusqlite::Result<bool> {
            let mut values = self.select_values.query(parameters)?;
            let mut has_all = true;
            while let Some(found) = values.next()? {
                has_all &= adding.add(found.get_ref(0)?.as_str()?, found.get(1)?);
            }
            Ok(has_all)
        };
        add().map_err(|source| self.history.sqlite_error(source))
    }
}

/// Serializes a row's task and everything else that may change its numbers. If an entry's timeline is lost, its id is
/// included, so that it matches no other entry.
fn serialize_conditions(row: &ScenarioResult, entry: Option<EntryId>) -> String {
    let Scenario { target, hooks, .. } = &row.scenario;
    let alone = entry.filter(|_| row.has_lost_its_timeline());
    // A library's features are left out, so that a series continues across its versions.
    let features: Vec<_> = row.features.iter().flat_map(|features| &features.own).collect();
    json!([row.task(), row.scenario.work.topologies(), target, hooks, row.settings, features, alone])
        .to_string()
}
