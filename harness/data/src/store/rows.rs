//! Stored runs and baselines as rows. Files without plans are converted by the rules of the versions that wrote them.

use std::path::{Path, PathBuf};

use super::plans::RunPlans;
use super::{RESULTS_FILE, Recorded, Store, StoreError};
use crate::files::{self, FileError};
use crate::results::RunResults;
use crate::row::Row;

/// A run with its results as rows.
#[derive(Clone, Debug, PartialEq)]
pub struct RunRows {
    /// The run as stored in its file.
    pub run: RunResults,
    /// A row for each of its results, in the same order.
    pub rows: Vec<Row>,
}

/// Rows under one name: those of a run, of several runs, or of a baseline.
#[derive(Clone, Debug, PartialEq)]
pub struct RecordedRows {
    /// A run's id, a baseline's name, or a path.
    pub name: String,
    /// A baseline has one run for each row.
    pub runs: Vec<RunRows>,
}

/// A row with the run that measured it.
#[derive(Clone, Copy)]
pub struct RowOfRun<'a> {
    /// The run.
    pub run: &'a RunResults,
    /// One of its rows.
    pub row: &'a Row,
}

impl RunRows {
    /// Combines a run with the plans from the same file.
    pub fn new(run: RunResults, plans: &RunPlans) -> RunRows {
        RunRows { rows: plans.rows(&run), run }
    }

    /// Reads the run in a results file.
    pub fn read(path: &Path) -> Result<RunRows, FileError> {
        Ok(RunRows::new(files::read_results(path)?, &RunPlans::read(path)?))
    }
}

impl RecordedRows {
    /// Combines runs with the plans from the same files.
    pub fn new(Recorded { name, runs }: Recorded, plans: &RunPlans) -> RecordedRows {
        RecordedRows { name, runs: runs.into_iter().map(|run| RunRows::new(run, plans)).collect() }
    }

    /// Returns all rows, in the order in which they ran.
    pub fn rows(&self) -> impl Iterator<Item = RowOfRun<'_>> {
        self.runs.iter().flat_map(|RunRows { run, rows }| rows.iter().map(move |row| RowOfRun { run, row }))
    }
}

/// Converts results without plans, as released functions receive them.
impl From<&Recorded> for RecordedRows {
    fn from(recorded: &Recorded) -> RecordedRows {
        RecordedRows::new(recorded.clone(), &RunPlans::default())
    }
}

impl Store {
    /// Loads results like [`Store::locate`], but as rows.
    #[doc(hidden)]
    pub fn rows(&self, reference: &str) -> Result<(RecordedRows, Option<PathBuf>), StoreError> {
        let (recorded, folder) = self.locate(reference)?;
        let plans = self.plans_in(reference, folder.as_deref())?;
        Ok((RecordedRows::new(recorded, &plans), folder))
    }

    /// Loads a baseline like [`Store::load_baseline`], but as rows.
    #[doc(hidden)]
    pub fn baseline_rows(&self, name: &str) -> Result<RecordedRows, StoreError> {
        Ok(RecordedRows::new(self.load_baseline(name)?, &self.plans_of_baseline(name)?))
    }

    /// Returns the plans of the results that [`Store::load`] finds under `reference`.
    #[doc(hidden)]
    pub fn plans(&self, reference: &str) -> Result<RunPlans, StoreError> {
        self.plans_in(reference, self.locate(reference)?.1.as_deref())
    }

    fn plans_in(&self, reference: &str, folder: Option<&Path>) -> Result<RunPlans, StoreError> {
        match folder {
            Some(folder) => Ok(RunPlans::read(&folder.join(RESULTS_FILE))?),
            None if Path::new(reference).is_file() => Ok(RunPlans::read(Path::new(reference))?),
            None => self.plans_of_baseline(reference),
        }
    }
}
