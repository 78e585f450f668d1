//! Baselines: results saved under a name. Each row has its own file, so that it can be measured again separately.
//!
//! Local baselines are in the target folder and are deleted with it. Committed baselines are in the workspace, under
//! the fingerprint of the machine that measured them. A local baseline hides a committed one of the same name.

use std::path::{Path, PathBuf};

use super::{EXACT_BASELINE, NamedRuns, Store, StoreError, folder_error, is_safe_name, list_names};
use consensus_bench_data::files::{self, FileError};
use consensus_bench_data::results::{RunResults, ScenarioResult};
use consensus_bench_data::sharing::shared;
use consensus_bench_data::text::offer;

/// A baseline that [`Store::load_baseline`] finds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BaselineEntry {
    /// The baseline's name.
    pub name: String,
    /// The baseline's location.
    pub place: BaselineLocation,
    /// The baseline's folder.
    pub path: PathBuf,
    /// The number of rows.
    pub rows: usize,
}

/// The location of a baseline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BaselineLocation {
    /// In the target folder.
    Local,
    /// In the workspace, for this machine.
    Committed,
}

impl BaselineLocation {
    /// Returns the name used in lists.
    pub fn name(self) -> &'static str {
        match self {
            BaselineLocation::Local => "local",
            BaselineLocation::Committed => "committed",
        }
    }
}

impl Store {
    /// Loads a baseline: the local one if it exists, and otherwise the committed one for this machine.
    pub fn load_baseline(&self, name: &str) -> Result<NamedRuns, StoreError> {
        check_name(name)?;
        let folder = self.baseline_folder(name).ok_or_else(|| self.unknown_baseline(name))?;
        let runs = row_files(&folder)?.iter().map(|path| read_row(path)).collect::<Result<_, _>>()?;
        Ok(NamedRuns { name: name.into(), runs })
    }

    /// Lists the local baselines and this machine's committed ones, including hidden ones, sorted by name.
    pub fn list_baselines(&self) -> Result<Vec<BaselineEntry>, StoreError> {
        let mut found = Vec::new();
        let places = [
            (BaselineLocation::Local, Some(self.local_baselines())),
            (BaselineLocation::Committed, self.committed_baselines()),
        ];
        for (place, folder) in places {
            let Some(folder) = folder else { continue };
            for name in list_names(&folder)? {
                let path = folder.join(&name);
                // Neither a stray file nor a folder without rows is a baseline.
                let rows = if path.is_dir() { row_files(&path)?.len() } else { 0 };
                if rows > 0 && check_name(&name).is_ok() {
                    found.push(BaselineEntry { name, place, path, rows });
                }
            }
        }
        found.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(found)
    }

    /// Copies a local baseline to this machine's committed baselines, without what is private, and returns the files
    /// written.
    pub fn promote(&self, name: &str) -> Result<Vec<PathBuf>, StoreError> {
        check_name(name)?;
        let committed = self.committed_baselines().ok_or(StoreError::NoWorkspace)?.join(name);
        let paths = row_files(&self.local_baselines().join(name))?;
        if paths.is_empty() {
            return Err(self.unknown_baseline(name));
        }
        // Check all rows before copying the first one.
        let rows = paths.iter().map(|path| self.read_to_commit(path)).collect::<Result<Vec<_>, _>>()?;
        let copies: Vec<PathBuf> =
            paths.iter().filter_map(|path| path.file_name()).map(|name| committed.join(name)).collect();
        copies.iter().zip(&rows).try_for_each(|(copy, row)| write_row(copy, row))?;
        Ok(copies)
    }

    /// Reads a row in its shared form, and checks that this machine measured it, because the committed folder is named
    /// after the machine.
    fn read_to_commit(&self, path: &Path) -> Result<RunResults, StoreError> {
        let row = read_row(path)?;
        let measured_on = &row.manifest.machine.fingerprint;
        if *measured_on == self.fingerprint {
            let refused = |error: serde_json::Error| FileError::NotReadableBack {
                path: path.into(),
                reason: error.to_string(),
            };
            return Ok(shared(&row).map_err(refused)?);
        }
        Err(StoreError::OtherMachine {
            path: path.into(),
            measured_on: measured_on.clone(),
            here: self.fingerprint.clone(),
        })
    }

    /// Returns the folder of a baseline, if it exists and has rows.
    pub fn baseline_folder(&self, name: &str) -> Option<PathBuf> {
        check_name(name).ok()?;
        let folders = [Some(self.local_baselines()), self.committed_baselines()];
        let has_rows = |folder: &PathBuf| row_files(folder).is_ok_and(|rows| !rows.is_empty());
        folders.into_iter().flatten().map(|folder| folder.join(name)).find(has_rows)
    }

    /// Offers existing baselines in place of `typed`, as a clause for an error message.
    pub(super) fn known_baselines(&self, typed: &str) -> String {
        const MAX_LISTED: usize = 7;
        let mut names: Vec<String> =
            self.list_baselines().unwrap_or_default().into_iter().map(|entry| entry.name).collect();
        names.dedup();
        match names.as_slice() {
            [] => "there are no baselines yet".into(),
            names if names.len() <= MAX_LISTED => format!("baselines: {}", names.join(", ")),
            names => offer(typed, names.iter().map(String::as_str), "`cargo consensus-bench baseline list`"),
        }
    }

    pub(super) fn unknown_baseline(&self, name: &str) -> StoreError {
        StoreError::UnknownBaseline { name: name.into(), known: self.known_baselines(name) }
    }

    pub(super) fn local_baselines(&self) -> PathBuf {
        self.home.join("baselines")
    }

    pub(super) fn committed_baselines(&self) -> Option<PathBuf> {
        let folder = self.committed.as_ref()?;
        is_safe_name(&self.fingerprint).then(|| folder.join(&self.fingerprint))
    }
}

/// Checks that `name` is a valid name for a baseline.
pub fn check_name(name: &str) -> Result<(), StoreError> {
    // `latest` always means the newest run, and `exact` the committed counts.
    if is_safe_name(name) && name != "latest" && name != EXACT_BASELINE {
        return Ok(());
    }
    Err(StoreError::BadName { name: name.into() })
}

/// Returns the name of a row's file. Like the row's name, it includes the variant, the network and the storage.
pub fn file_name(row: &ScenarioResult) -> String {
    let scenario = &row.scenario;
    let variant = row.variant_after(".");
    let network = row.network_name();
    let storage = scenario.storage.name();
    files::file_name(&format!("{}.{}{variant}.{network}-{storage}", scenario.name, row.protocol), "json")
}

/// Returns the row files of a baseline, sorted. Temporary files have other extensions.
pub(super) fn row_files(folder: &Path) -> Result<Vec<PathBuf>, StoreError> {
    let names = list_names(folder)?;
    Ok(names.iter().filter(|name| name.ends_with(".json")).map(|name| folder.join(name)).collect())
}

pub(super) fn read_row(path: &Path) -> Result<RunResults, StoreError> {
    let run = files::read_results(path)?;
    match run.results.len() {
        1 => Ok(run),
        found => Err(StoreError::NotOneResult { path: path.into(), found }),
    }
}

pub(super) fn write_row(path: &Path, run: &RunResults) -> Result<(), StoreError> {
    if let Some(folder) = path.parent() {
        std::fs::create_dir_all(folder).map_err(|source| folder_error("make", folder, source))?;
    }
    Ok(files::write_results(path, run)?)
}
