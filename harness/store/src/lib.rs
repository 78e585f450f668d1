//! The store on disk: runs and local baselines are in the target folder, and committed baselines are in the workspace.
//! This crate also resolves names on the command line to results.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Once;

use thiserror::Error;

use consensus_bench_data::files::{self, FileError};
use consensus_bench_data::results::{RowOfRun, RunResults};
use consensus_bench_owned::remove_leftovers;
use consensus_bench_process::caller::folder_of_caller;
use consensus_bench_process::exit::{EXIT_BASELINE, EXIT_TOOL, EXIT_USAGE, exit_code_of_file};

mod baselines;
mod features;
mod identical;
mod made_by;
mod pin_record;
mod pins;
mod programs;
mod removing;
mod run_folder;
mod saving;
mod strip;
mod target;

pub use baselines::{BaselineEntry, BaselineLocation, check_name};
use consensus_bench_data::exact_values::ExactValues;
pub use features::{features_of, own_features};
pub use identical::are_stripped_identical;
pub use made_by::{changed_sources, git_commit, lock_file_of, note_program};
pub use pin_record::Started;
pub use pins::StartedFiles;
pub use programs::{ProgramError, write_stripped, write_with_symbols};
pub use run_folder::RunFolder;
pub use saving::{NotSaved, SaveError, SaveReport};
pub use target::target_folder;

/// The name of the results file in a run's folder.
pub const RESULTS_FILE: &str = "results.json";

/// The name of the history database in the home folder.
const HISTORY_FILE: &str = "history.sqlite";

/// The name of the file of exact metrics in the committed baselines.
const EXACT_FILE: &str = "exact.json";
/// The name of the file of instruction and allocation counts in a machine's committed baselines.
const INSTRUCTIONS_FILE: &str = "instructions.json";
/// The name of the committed exact metrics on the command line.
pub const EXACT_BASELINE: &str = "exact";

/// The maximum number of runs that an error message lists.
const MAX_LISTED_RUNS: usize = 5;
/// The folder for the results of test runs.
const TESTS_FOLDER: &str = "tests";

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

/// Results under one name. A baseline has a run per row, because its rows may have been saved by
/// different runs.
#[derive(Clone, Debug, PartialEq)]
pub struct NamedRuns {
    /// The display name: a run's id, a baseline's name, or a path.
    pub name: String,
    /// The results, each under the manifest it was measured with.
    pub runs: Vec<RunResults>,
}

impl NamedRuns {
    /// Returns all rows, in the order in which they ran.
    pub fn rows(&self) -> impl Iterator<Item = RowOfRun<'_>> {
        self.runs.iter().flat_map(|run| run.results.iter().map(move |row| RowOfRun { run, row }))
    }
}

/// An error in storing or finding results. The message is one line that includes the remedy.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum StoreError {
    /// A file could not be written, read or parsed.
    #[error(transparent)]
    File(#[from] FileError),
    /// A folder could not be made, listed or removed.
    #[error("{}: can't {doing} this folder: {source}", path.display())]
    Folder { doing: &'static str, path: PathBuf, source: std::io::Error },
    /// The name is not valid for a baseline.
    #[error(
        "`{name}` is not a valid baseline name: use letters, digits, `.`, `_` and `-`, do not start with `.`, and \
         avoid the reserved names `latest` and `exact`"
    )]
    BadName { name: String },
    #[error("no baseline `{name}`; {known}")]
    UnknownBaseline {
        name: String,
        /// A clause that lists all baselines.
        known: String,
    },
    /// The reference is not a path, a baseline or a run.
    #[error("`{reference}` is not a results file, run folder, baseline or run; {baselines}; {runs}")]
    UnknownReference {
        reference: String,
        /// A clause that lists all baselines.
        baselines: String,
        /// A clause that lists the latest runs.
        runs: String,
    },
    /// There is no run yet.
    #[error("no run with readable results in {}; `cargo consensus-bench run` makes one", home.display())]
    NoRuns {
        /// The folder that was searched.
        home: PathBuf,
    },
    /// A file of a baseline holds none or several results.
    #[error("{}: a baseline's file must contain one result, but this one contains {found}; save it again", path.display())]
    NotOneResult { path: PathBuf, found: usize },
    /// A row that was measured elsewhere, or before this machine's kernel or compiler changed.
    #[error(
        "{}: measured on another machine ({measured_on}, this one is {here}): measure it again here",
        path.display()
    )]
    OtherMachine { path: PathBuf, measured_on: String, here: String },
    /// There is no workspace to commit to.
    #[error(
        "there is no folder for committed baselines here: go to a workspace with a `baselines` folder beside its \
         Cargo.toml, or make a folder `baselines` here"
    )]
    NoWorkspace,
    /// There is no workspace with committed counts.
    #[error(
        "no `baselines/exact.json` to compare with: go to a workspace that has it beside its Cargo.toml, or make a \
         folder `baselines` here and call `cargo consensus-bench baseline exact`"
    )]
    NoExactBaseline,
    /// Only local baselines are removed.
    #[error("baseline `{name}` is committed: remove it with `git rm -r {}`", path.display())]
    Committed { name: String, path: PathBuf },
}

impl Store {
    /// Locates the store from the environment, the executable's path and the caller's working folder. The first call
    /// of a process removes what killed commands have left there.
    pub fn from_environment(fingerprint: &str) -> Store {
        let store = Store::from_inputs(
            |name| std::env::var_os(name),
            target_folder,
            &folder_of_caller(),
            fingerprint,
        );
        static CLEANING: Once = Once::new();
        CLEANING.call_once(|| {
            for folder in [&store.home, &store.local_baselines(), &store.programs_folder()] {
                remove_leftovers(folder);
            }
        });
        store
    }

    /// Locates the store from explicit inputs instead of the process's environment.
    fn from_inputs(
        variable: impl Fn(&str) -> Option<OsString>,
        target: impl FnOnce() -> PathBuf,
        here: &Path,
        fingerprint: &str,
    ) -> Store {
        let path_in = |name| variable(name).filter(|value| !value.is_empty()).map(PathBuf::from);
        let workspace = path_in("CARGO_MANIFEST_DIR")
            .and_then(|package| find_workspace(&package))
            .or_else(|| find_workspace(here));
        let home = match path_in("CONSENSUS_BENCH_HOME") {
            Some(home) => here.join(home),
            None => target().join("consensus-bench"),
        };
        // Outside a workspace, use the current folder's `baselines`, unless it is the home's folder of local baselines.
        let keeps_some = || (here != home && here.join("baselines").is_dir()).then(|| here.into());
        let committed = workspace.or_else(keeps_some).map(|root: PathBuf| root.join("baselines"));
        Store { home, committed, fingerprint: fingerprint.into() }
    }

    /// Creates the folder of a run that starts now.
    pub fn create_run(&self, label: &str) -> Result<RunFolder, StoreError> {
        RunFolder::create(&self.home, label)
    }

    /// Creates the folder of a test run. It is separate from the real runs, so that no lookup by name finds it.
    pub fn create_test(&self, label: &str) -> Result<RunFolder, StoreError> {
        RunFolder::create(&self.home.join(TESTS_FOLDER), label)
    }

    /// Reads the committed file of exact metrics, which are the same on every machine.
    pub fn exact_baseline(&self) -> Result<ExactValues, StoreError> {
        let folder = self.committed.as_ref().ok_or(StoreError::NoExactBaseline)?;
        Ok(ExactValues::read(&folder.join(EXACT_FILE))?)
    }

    /// Replaces the committed file of exact metrics.
    pub fn write_exact_baseline(&self, values: &ExactValues) -> Result<PathBuf, StoreError> {
        let folder = self.committed.as_ref().ok_or(StoreError::NoExactBaseline)?;
        let path = folder.join(EXACT_FILE);
        values.write(&path)?;
        Ok(path)
    }

    /// Reads this machine's committed counts of instructions and allocations, or returns `None` if there are none yet.
    /// The counts depend on the compiler, so each machine has its own.
    pub fn instructions_baseline(&self) -> Result<Option<ExactValues>, StoreError> {
        match ExactValues::read(&self.machine_file(INSTRUCTIONS_FILE)) {
            Ok(values) => Ok(Some(values)),
            Err(FileError::Missing { .. }) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Replaces the committed counts of instructions and allocations of this machine.
    pub fn write_instructions_baseline(&self, values: &ExactValues) -> Result<PathBuf, StoreError> {
        let path = self.machine_file(INSTRUCTIONS_FILE);
        if let Some(folder) = path.parent() {
            std::fs::create_dir_all(folder).map_err(|source| folder_error("make", folder, source))?;
        }
        values.write(&path)?;
        Ok(path)
    }

    /// Returns the path of a file about this machine: next to its committed baselines, or in the target folder if there
    /// is no workspace.
    pub fn machine_file(&self, name: &str) -> PathBuf {
        self.committed.as_ref().unwrap_or(&self.home).join(&self.fingerprint).join(name)
    }

    /// Returns the path of the history database.
    pub fn history_path(&self) -> PathBuf {
        self.home.join(HISTORY_FILE)
    }

    /// Returns the folders of all runs, oldest first. The list is empty if they can't be listed.
    pub fn run_folders(&self) -> Vec<PathBuf> {
        let ids = run_folder::list_ids(&self.home).unwrap_or_default();
        ids.iter().map(|id| self.home.join(id)).collect()
    }

    /// Returns the newest run with readable results. Runs that were killed before they wrote any are skipped.
    pub fn latest(&self) -> Result<RunResults, StoreError> {
        Ok(self.latest_with_folder()?.0)
    }

    fn latest_with_folder(&self) -> Result<(RunResults, PathBuf), StoreError> {
        let readable = |id: &String| {
            let folder = self.home.join(id);
            Some((files::read_results(&folder.join(RESULTS_FILE)).ok()?, folder))
        };
        let runs = run_folder::list_ids(&self.home)?;
        runs.iter().rev().find_map(readable).ok_or_else(|| StoreError::NoRuns { home: self.home.clone() })
    }

    /// Returns whether `reference` has the form of a run id, regardless of whether the run exists.
    pub fn is_run(reference: &str) -> bool {
        run_folder::is_id(reference)
    }

    /// Returns the file at this relative path for every run that has it, newest first.
    pub fn files_of_runs(&self, file: &Path) -> Vec<PathBuf> {
        let runs = run_folder::list_ids(&self.home).unwrap_or_default();
        let paths = runs.iter().rev().map(|id| self.home.join(id).join(file));
        paths.filter(|path| path.is_file()).collect()
    }

    /// Loads the results that `reference` names. It is tried in this order: as a baseline's name, as the path of a
    /// results file or a run's folder, as `latest`, and as a run's id.
    pub fn load(&self, reference: &str) -> Result<NamedRuns, StoreError> {
        Ok(self.locate(reference)?.0)
    }

    /// Loads results like [`Store::load`], and also returns the run's folder. The folder is `None` for a baseline, and
    /// for a file that is not named `results.json`.
    pub fn locate(&self, reference: &str) -> Result<(NamedRuns, Option<PathBuf>), StoreError> {
        let path = Path::new(reference);
        let in_home = self.home.join(reference);
        let one = |file: &Path, folder: Option<&Path>| {
            let runs = vec![files::read_results(file)?];
            Ok((NamedRuns { name: reference.into(), runs }, folder.map(Path::to_path_buf)))
        };
        let in_folder = |folder: &Path| one(&folder.join(RESULTS_FILE), Some(folder));
        if reference.is_empty() {
            Err(self.unknown_reference(reference))
        } else if self.baseline_folder(reference).is_some() {
            Ok((self.load_baseline(reference)?, None))
        } else if path.is_file() {
            let is_results = path.file_name().is_some_and(|name| name == RESULTS_FILE);
            one(path, path.parent().filter(|_| is_results))
        } else if path.join(RESULTS_FILE).is_file() {
            in_folder(path)
        } else if reference == "latest" {
            let (run, folder) = self.latest_with_folder()?;
            Ok((NamedRuns { name: run.run_id.clone(), runs: vec![run] }, Some(folder)))
        } else if run_folder::is_id(reference) && in_home.join(RESULTS_FILE).is_file() {
            in_folder(&in_home)
        } else {
            Err(self.unknown_reference(reference))
        }
    }

    /// Returns the folder of a run, or `None` if it no longer exists or the run's id is invalid.
    pub fn folder_of(&self, run: &RunResults) -> Option<PathBuf> {
        let folder = self.home.join(&run.run_id);
        (run_folder::is_id(&run.run_id) && folder.join(RESULTS_FILE).is_file()).then_some(folder)
    }

    fn unknown_reference(&self, reference: &str) -> StoreError {
        let ids = run_folder::list_ids(&self.home).unwrap_or_default();
        let last: Vec<&str> = ids.iter().rev().take(MAX_LISTED_RUNS).map(String::as_str).collect();
        let runs = if ids.iter().any(|id| id == reference) {
            "its folder has no results; if it holds a profile, `recommend` reads that without an argument"
                .to_string()
        } else if last.is_empty() {
            "there are no runs yet".to_string()
        } else {
            format!("last runs: {}", last.join(", "))
        };
        StoreError::UnknownReference {
            reference: reference.into(),
            baselines: self.known_baselines(reference),
            runs,
        }
    }
}

/// Returns the nearest enclosing workspace that has a `baselines` folder.
fn find_workspace(start: &Path) -> Option<PathBuf> {
    let is_workspace = |folder: &&Path| {
        let manifest = std::fs::read_to_string(folder.join("Cargo.toml")).unwrap_or_default();
        let has_one = |manifest: toml::Table| manifest.contains_key("workspace");
        folder.join("baselines").is_dir() && manifest.parse().is_ok_and(has_one)
    };
    start.ancestors().find(is_workspace).map(Path::to_path_buf)
}

/// Returns whether `name` is safe to use as the name of a file or folder.
fn is_safe_name(name: &str) -> bool {
    let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    !name.is_empty() && name.len() <= 100 && !name.starts_with('.') && name.chars().all(allowed)
}

fn folder_error(doing: &'static str, path: &Path, source: std::io::Error) -> StoreError {
    StoreError::Folder { doing, path: path.into(), source }
}

/// Returns the sorted names in a folder. A missing folder counts as empty.
fn list_names(folder: &Path) -> Result<Vec<String>, StoreError> {
    let failed = |source| folder_error("list", folder, source);
    let entries = match std::fs::read_dir(folder) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(failed)?,
    };
    let mut names = Vec::new();
    for entry in entries {
        // This program creates only UTF-8 names, so other names are skipped.
        names.extend(entry.map_err(failed)?.file_name().into_string());
    }
    names.sort();
    Ok(names)
}

/// Returns the exit code for an error of the store. It distinguishes missing or unusable results, usage errors, and
/// failures of the operating system.
pub fn exit_code_of(error: &StoreError) -> u8 {
    match error {
        StoreError::File(error) => exit_code_of_file(error),
        StoreError::Folder { .. } => EXIT_TOOL,
        StoreError::BadName { .. }
        | StoreError::NoWorkspace
        | StoreError::Committed { .. }
        | StoreError::OtherMachine { .. } => EXIT_USAGE,
        _ => EXIT_BASELINE,
    }
}

#[cfg(test)]
mod tests;
