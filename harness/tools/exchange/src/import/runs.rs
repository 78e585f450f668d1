//! Keeps the runs of one file apart, so that none is lost and none is merged with another.

use std::collections::HashMap;

use super::ImportedRow;
use super::notation::ParsedValue;
use super::place::Location;
use super::values::ValueId;

/// The remedy for a history with several runs, each of which began with an empty system.
pub(super) const SPLIT_HISTORY: &str = "begins another run: put each run into a file of its own";

/// The results of one run of a tool.
#[derive(Default)]
pub(super) struct ToolRun {
    pub(super) rows: Vec<ImportedRow>,
    /// Whether the file shows that the run began, but lacks its final results.
    pub(super) is_unfinished: bool,
}

impl From<Vec<ImportedRow>> for ToolRun {
    fn from(rows: Vec<ImportedRow>) -> ToolRun {
        ToolRun { rows, is_unfinished: false }
    }
}

impl ToolRun {
    /// Returns a run that ended before it printed any number.
    pub(super) fn aborted() -> ToolRun {
        ToolRun { rows: Vec::new(), is_unfinished: true }
    }
}

/// Concatenates the rows of all runs in a file, with an empty row for a run without any. If there are several runs,
/// each row's name gets the number of its run.
pub(super) fn concat_runs(runs: impl IntoIterator<Item = ToolRun>) -> Vec<ImportedRow> {
    let runs = Vec::from_iter(runs);
    let are_several = runs.len() > 1;
    let numbered = |(index, ToolRun { mut rows, is_unfinished }): (usize, ToolRun)| {
        let number = if are_several { format!(", result {}", index + 1) } else { String::new() };
        let suffix = number + if is_unfinished { " (unfinished)" } else { "" };
        if rows.is_empty() {
            rows.push(ImportedRow { requests: "no numbers".into(), ..ImportedRow::default() });
        }
        rows.into_iter().map(move |row| ImportedRow { requests: row.requests + &suffix, ..row })
    };
    runs.into_iter().enumerate().flat_map(numbered).collect()
}

/// Detects concatenated histories by Jepsen's `index`, which counts the entries of a run from 0.
#[derive(Default)]
pub(super) struct Indexes {
    has_begun: bool,
    /// The latest entry that counted from 0 again.
    restart: Option<Location>,
    /// The index of each process's latest entry.
    latest: HashMap<ValueId, u64>,
}

impl Indexes {
    /// Records an entry. Fails if the indexes began again and a process took part in both runs. Otherwise the parts
    /// may be the logs of the clients of one run.
    pub(super) fn add(
        &mut self,
        location: Location,
        entry: &ParsedValue,
        process: Option<ValueId>,
    ) -> Result<(), String> {
        let Some(ParsedValue::Number(index)) = entry.field("index") else { return Ok(()) };
        let Ok(index) = index.parse::<u64>() else { return Ok(()) };
        if index == 0 && std::mem::replace(&mut self.has_begun, true) {
            self.restart = Some(location);
        }
        let has_fallen =
            process.and_then(|one| self.latest.insert(one, index)).is_some_and(|old| index < old);
        match self.restart.filter(|_| has_fallen) {
            Some(restart) => Err(format!("`index` is 0 again, so {restart} {SPLIT_HISTORY}")),
            None => Ok(()),
        }
    }
}
