//! Converts entries to rows, by combining each result with its recorded plan.

use consensus_bench_data::escape::printable;
use consensus_bench_data::results::ScenarioResult;
use consensus_bench_data::scenario::Work;
use consensus_bench_data::sharing::shared;
use consensus_bench_data::stored::{RunPlans, StoredWork};
use consensus_bench_store::{RESULTS_FILE, Store};
use rusqlite::OptionalExtension;
use serde::Serialize;

use super::{Entry, EntryId, History, HistoryError};

/// An entry with its plan, as it is exported.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct PlannedEntry {
    #[serde(flatten)]
    entry: Entry,
    /// The entry's events or sizes, if its scenario does not describe them.
    #[serde(skip_serializing_if = "Option::is_none")]
    plan: Option<StoredWork>,
}

impl PlannedEntry {
    /// Returns the entry's JSON without what is private.
    pub(super) fn shared_text(mut self) -> serde_json::Result<String> {
        self.entry.row = shared(&self.entry.row)?;
        self.plan = shared(&self.plan)?;
        serde_json::to_string_pretty(&self)
    }
}

impl Entry {
    /// Returns the entry as it is exported.
    pub(crate) fn with_plan(self) -> PlannedEntry {
        PlannedEntry { plan: StoredWork::beyond_scenario(&self.row.scenario), entry: self }
    }
}

impl History {
    /// Completes an entry's row, whose stored result does not hold its whole scenario.
    pub(super) fn restore_plan(&self, mut entry: Entry) -> Result<Entry, HistoryError> {
        let Entry { summary, row } = &mut entry;
        let of_run =
            || (!scenario_describes_work(row)).then(|| self.plans_from_run_folder(&summary.run_id)).flatten();
        if let Some(scenarios) = self.stored_plans(summary.id)?.or_else(of_run) {
            scenarios.restore(row);
        }
        Ok(entry)
    }

    fn stored_plans(&self, id: EntryId) -> Result<Option<RunPlans>, HistoryError> {
        if !self.has_plans {
            return Ok(None);
        }
        let read = || -> rusqlite::Result<Option<String>> {
            let mut select = self.connection.prepare_cached("SELECT plan FROM plans WHERE entry = ?")?;
            select.query_row([id.0], |row| row.get(0)).optional()
        };
        let text = read().map_err(|source| self.sqlite_error(source))?;
        let scenarios = text.map(|text| serde_json::from_str(&text)).transpose();
        scenarios.map_err(|error| HistoryError::BadResult { id, reason: printable(&error.to_string()) })
    }

    /// Reads the plans from a run's folder next to the history, if it still exists. Older versions stored plans only
    /// there.
    fn plans_from_run_folder(&self, run_id: &str) -> Option<RunPlans> {
        let home = self.path.parent().filter(|_| Store::is_run(run_id))?;
        RunPlans::read(&home.join(run_id).join(RESULTS_FILE)).ok()
    }
}

/// Serializes a row's plan for the history, in the format of results files.
pub(super) fn serialize_plan(row: &ScenarioResult) -> Result<String, serde_json::Error> {
    let mut scenarios = RunPlans::default();
    scenarios.enter(row);
    serde_json::to_string(&scenarios)
}

/// Returns whether the scenario alone describes the work that a row measured.
pub(super) fn scenario_describes_work(row: &ScenarioResult) -> bool {
    match row.scenario.work {
        Work::Events { .. } => row
            .scenario
            .episodes()
            .iter()
            .map(|episode| &episode.name)
            .eq(row.faults.iter().map(|fault| &fault.fault)),
        // Only groups, long lives, fixed work and workloads are measured without phases.
        Work::Resources | Work::Groups { .. } | Work::LongLife(_) | Work::FixedWork(_) | Work::Path => {
            !row.scenario.phases.is_empty()
        }
        _ => true,
    }
}

#[cfg(test)]
mod tests {

    use consensus_bench_data::files;
    use consensus_bench_data::results::{FaultResult, RunResults};
    use consensus_bench_data::scenario::{Scenarios, TIMELINE};

    use super::*;
    use crate::{ExportFormat, Filter, Lookback, Prune, Retention, SeriesOptions};

    fn run(number: u32) -> RunResults {
        let run = files::sample_run();
        RunResults { run_id: format!("20261121T11450{number}.000Z-run"), ..run }
    }

    fn crash_at(at_s: f64) -> ScenarioResult {
        let text = format!(
            "[[scenario]]\nname = 's'\nstorage = 'wal'\nmeasure.kind = 'virtual_fault_tolerance'\n\
             measure.event = [{{ kind = 'crash', target = 'leader', at_s = {at_s} }}]"
        );
        let scenario = Scenarios::parse("s.toml", &text).unwrap().all.remove(0);
        let mut result = run(0).results.remove(0);
        result.metrics.truncate(1);
        result.scenario = scenario;
        result.faults = vec![FaultResult::empty(TIMELINE.into(), true)];
        result
    }

    /// Returns the entry ids of each series.
    fn series(history: &History) -> Vec<Vec<i64>> {
        let all = history.series(&Filter::default(), &SeriesOptions::default()).unwrap().series;
        let mut ids: Vec<Vec<i64>> =
            all.iter().map(|one| one.observations.iter().map(|seen| seen.entry.0).collect()).collect();
        ids.sort();
        ids
    }

    #[test]
    fn timelines_get_separate_series_and_plans_are_pruned() {
        let folder = tempfile::tempdir().unwrap();
        let mut history = History::open(&folder.path().join("history.sqlite")).unwrap();
        for at_s in [0.5, 0.6, 0.5] {
            history.record(&run(0), &crash_at(at_s), &Retention::default()).unwrap();
        }
        assert_eq!(series(&history), [vec![1, 3], vec![2]]);
        assert_eq!(history.get(EntryId(2)).unwrap().row, crash_at(0.6));
        let alike = history.series_like(&crash_at(0.6), &Lookback::default()).unwrap();
        assert_eq!(alike.iter().map(|one| one.observations.len()).collect::<Vec<_>>(), [1]);
        assert!(history.export(&Filter::default(), ExportFormat::Json).unwrap().contains("\"at_s\": 0.6"));
        history.prune_at(Prune::OlderThan(Default::default()), i64::MAX).unwrap();
        let left = history.connection.query_row("SELECT count(*) FROM plans", [], |row| row.get::<_, i64>(0));
        assert_eq!(left.unwrap(), 0);
    }

    #[test]
    fn version_2_entries_take_plans_from_run_folders() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("history.sqlite");
        let mut history = History::open(&path).unwrap();
        for (number, at_s, has_folder) in [(1, 0.5, true), (2, 0.6, true), (3, 0.5, false), (4, 0.5, false)] {
            let run = run(number);
            let row = crash_at(at_s);
            history.record(&run, &row, &Retention::default()).unwrap();
            if has_folder {
                let results = folder.path().join(&run.run_id).join(RESULTS_FILE);
                std::fs::create_dir(results.parent().unwrap()).unwrap();
                files::write_results(&results, &RunResults { results: vec![row], ..run }).unwrap();
            }
        }
        history.connection.execute_batch("DROP TABLE plans; PRAGMA user_version = 2").unwrap();
        // Use the database without migrating it, as a read-only user would.
        let unchanged = History::from_connection(&path, history.connection).unwrap();
        assert_eq!(series(&unchanged), [[1], [2], [3], [4]]);
        let mut migrated = History::open(&path).unwrap();
        migrated.record(&run(5), &crash_at(0.5), &Retention::default()).unwrap();
        assert_eq!(series(&migrated), [vec![1, 5], vec![2], vec![3], vec![4]]);
    }
}
