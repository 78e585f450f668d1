//! The store of runs and baselines, with results in place of rows.

use std::path::{Path, PathBuf};

use consensus_bench_data::exact_values::ExactValues;
use consensus_bench_data::row::Run;
use consensus_bench_data::stored::RunPlans;
use consensus_bench_run::costs;
use consensus_bench_store as store;
use consensus_bench_store::{BaselineEntry, ProgramError, RunFolder, SaveReport, StoreError};

use crate::planned::RecordedRows;
use crate::results::{RunResults, ScenarioResult};

/// The folders that hold runs and baselines.
#[derive(Clone, Debug)]
pub struct Store {
    /// The folder of runs, local baselines and the history: `target/consensus-bench`, or `CONSENSUS_BENCH_HOME`.
    pub home: PathBuf,
    /// The `baselines` folder of the current workspace, or else of the current folder. It is `None` if neither has one.
    pub committed: Option<PathBuf>,
    /// This machine's fingerprint. Only the committed baselines of this machine are used.
    pub fingerprint: String,
}

crate::mirror! {
    Store, store::Store;
    equal: home, committed, fingerprint;
}

crate::accepted_as!(Store, store::Store);

/// Results under one name. A baseline has a run per row, because its rows may have been saved by
/// different runs.
#[derive(Clone, Debug, PartialEq)]
pub struct Recorded {
    /// The display name: a run's id, a baseline's name, or a path.
    pub name: String,
    /// The results, each under the manifest it was measured with.
    pub runs: Vec<RunResults>,
}

crate::mirror! {
    Recorded, store::NamedRuns;
    equal: name;
    lists: runs as runs;
}

impl Store {
    fn inner(&self) -> store::Store {
        self.into()
    }

    /// Locates the store from the environment, the executable's path and the caller's working folder.
    pub fn from_environment(fingerprint: &str) -> Store {
        store::Store::from_environment(fingerprint).into()
    }

    /// Returns whether `reference` has the form of a run id, regardless of whether the run exists.
    pub fn is_run(reference: &str) -> bool {
        store::Store::is_run(reference)
    }

    /// Creates the folder of a run that starts now.
    pub fn create_run(&self, label: &str) -> Result<RunFolder, StoreError> {
        self.inner().create_run(label)
    }

    /// Creates the folder of a test run. It is separate from the real runs, so that no lookup by name finds it.
    pub fn create_test(&self, label: &str) -> Result<RunFolder, StoreError> {
        self.inner().create_test(label)
    }

    /// Reads the committed file of exact metrics, which are the same on every machine.
    pub fn exact_baseline(&self) -> Result<ExactValues, StoreError> {
        self.inner().exact_baseline()
    }

    /// Replaces the committed file of exact metrics.
    pub fn write_exact_baseline(&self, values: &ExactValues) -> Result<PathBuf, StoreError> {
        self.inner().write_exact_baseline(values)
    }

    /// Reads this machine's committed counts of instructions and allocations, or returns `None` if there are none yet.
    /// The counts depend on the compiler, so each machine has its own.
    pub fn instructions_baseline(&self) -> Result<Option<ExactValues>, StoreError> {
        self.inner().instructions_baseline()
    }

    /// Replaces the committed counts of instructions and allocations of this machine.
    pub fn write_instructions_baseline(&self, values: &ExactValues) -> Result<PathBuf, StoreError> {
        self.inner().write_instructions_baseline(values)
    }

    /// Returns the path of a file about this machine: next to its committed baselines, or in the target folder if there
    /// is no workspace.
    pub fn machine_file(&self, name: &str) -> PathBuf {
        self.inner().machine_file(name)
    }

    /// Returns the path of the history database.
    pub fn history_path(&self) -> PathBuf {
        self.inner().history_path()
    }

    /// Returns the folders of all runs, oldest first. The list is empty if they can't be listed.
    pub fn run_folders(&self) -> Vec<PathBuf> {
        self.inner().run_folders()
    }

    /// Returns the newest run with readable results. Runs that were killed before they wrote any are skipped.
    pub fn latest(&self) -> Result<RunResults, StoreError> {
        self.inner().latest().map(Into::into)
    }

    /// Returns the file at this relative path for every run that has it, newest first.
    pub fn files_of_runs(&self, file: &Path) -> Vec<PathBuf> {
        self.inner().files_of_runs(file)
    }

    /// Loads the results that `reference` names. It is tried in this order: as the path of a results file or a run's
    /// folder, as `latest`, as a baseline's name, and as a run's id.
    pub fn load(&self, reference: &str) -> Result<Recorded, StoreError> {
        self.inner().load(reference).map(Into::into)
    }

    /// Returns the folder of a run, or `None` if it no longer exists or the run's id is invalid.
    pub fn folder_of(&self, run: &RunResults) -> Option<PathBuf> {
        self.inner().folder_of(&run.into())
    }

    /// Loads results like [`Store::load`], and also returns the run's folder. The folder is `None` for a baseline, and
    /// for a file that is not named `results.json`.
    pub fn locate(&self, reference: &str) -> Result<(Recorded, Option<PathBuf>), StoreError> {
        self.inner().locate(reference).map(|(recorded, folder)| (recorded.into(), folder))
    }

    /// Saves the completed results of a run as a local baseline, one file per result.
    ///
    /// Rows with the same name are replaced, and the baseline's other rows are kept.
    pub fn save_baseline(&self, name: &str, run: &RunResults) -> Result<SaveReport, StoreError> {
        self.inner().save_baseline(name, &run.into())
    }

    /// Loads a baseline: the local one if it exists, and otherwise the committed one for this machine.
    pub fn load_baseline(&self, name: &str) -> Result<Recorded, StoreError> {
        self.inner().load_baseline(name).map(Into::into)
    }

    /// Lists the local baselines and this machine's committed ones, including hidden ones, sorted by name.
    pub fn list_baselines(&self) -> Result<Vec<BaselineEntry>, StoreError> {
        self.inner().list_baselines()
    }

    /// Copies a local baseline to this machine's committed baselines, and returns the files written.
    pub fn promote(&self, name: &str) -> Result<Vec<PathBuf>, StoreError> {
        self.inner().promote(name)
    }

    /// Removes a local baseline. Committed baselines must be removed with git.
    pub fn remove(&self, name: &str) -> Result<(), StoreError> {
        self.inner().remove(name)
    }

    /// Returns the path of the program that produced a run, if the program is unchanged.
    pub fn program_of_run(&self, run: &RunResults) -> Result<PathBuf, ProgramError> {
        self.inner().program_of_run(&run.into())
    }

    /// Returns the program that measured a result, which [`Store::load`] found under `reference`.
    pub fn program_of(
        &self,
        reference: &str,
        run: &RunResults,
        result: &ScenarioResult,
    ) -> Result<PathBuf, ProgramError> {
        self.inner().program_of(reference, &run.into(), &result.into())
    }

    /// Stores the program that measured a run, after the run was saved as a local baseline. Each bench target of a
    /// `cargo bench` stores its own program, because code layout also affects speed. Programs that no row refers to any
    /// more, or that have expired, are removed.
    ///
    /// An error leaves the saved numbers intact. Its message is one line for the user.
    pub fn keep_program(
        &self,
        baseline: &str,
        run: &RunResults,
        saved: &SaveReport,
        program: &Path,
    ) -> Result<(), ProgramError> {
        self.inner().keep_program(baseline, &run.into(), saved, program)
    }

    /// Returns the total size of a baseline's programs in bytes. Other baselines may share these programs.
    pub fn size_of_programs(&self, baseline: &BaselineEntry) -> u64 {
        self.inner().size_of_programs(baseline)
    }

    /// Loads results like [`Store::locate`], but as rows.
    #[doc(hidden)]
    pub fn rows(&self, reference: &str) -> Result<(RecordedRows, Option<PathBuf>), StoreError> {
        self.inner().locate(reference).map(|(recorded, folder)| (recorded.into(), folder))
    }

    /// Loads a baseline like [`Store::load_baseline`], but as rows.
    #[doc(hidden)]
    pub fn baseline_rows(&self, name: &str) -> Result<RecordedRows, StoreError> {
        self.inner().load_baseline(name).map(Into::into)
    }

    /// Returns the plans of the results that [`Store::load`] finds under `reference`.
    #[doc(hidden)]
    pub fn plans(&self, reference: &str) -> Result<RunPlans, StoreError> {
        Ok(RunPlans::of_runs(&self.inner().load(reference)?.runs))
    }

    /// Loads the plans of a baseline's rows.
    #[doc(hidden)]
    pub fn plans_of_baseline(&self, name: &str) -> Result<RunPlans, StoreError> {
        Ok(RunPlans::of_runs(&self.inner().load_baseline(name)?.runs))
    }

    /// Saves a run as a local baseline, together with the plan of each row.
    #[doc(hidden)]
    pub fn save_planned_baseline(&self, name: &str, planned: &Run) -> Result<SaveReport, StoreError> {
        self.inner().save_baseline(name, planned)
    }
}

/// Returns the reason why a result cannot be compared or saved in a baseline, or `None` if it can.
pub fn reason_not_to_compare(result: &ScenarioResult) -> Option<String> {
    consensus_bench_data::results::reason_not_to_compare(&result.into())
}

/// Returns the name of a result's row.
pub fn row_of(result: &ScenarioResult) -> String {
    consensus_bench_data::exact_values::row_of(&result.into())
}

/// Returns the path of this machine's costs: beside its committed baselines, or in the home folder when outside a
/// workspace.
pub fn costs_path(store: &Store) -> PathBuf {
    costs::costs_path(&store.into())
}
