//! Removes a local baseline, and none of the files that the user has put beside its rows.

use std::path::Path;

use super::baselines::{read_row, row_files};
use super::programs::{ProgramRecord, RECORD_FILE};
use super::{Store, StoreError, check_name, folder_error, list_names};
use consensus_bench_data::escape::printable;
use consensus_bench_owned::{Proof, remove};
use consensus_bench_process::output::note;

impl Store {
    /// Removes a local baseline. Committed baselines must be removed with git.
    pub fn remove(&self, name: &str) -> Result<(), StoreError> {
        check_name(name)?;
        let folder = self.local_baselines().join(name);
        if folder.is_dir() && (folder.join(RECORD_FILE).exists() || !row_files(&folder)?.is_empty()) {
            let _lock = self.lock_baselines()?;
            // An unreadable record must not prevent the removal of its baseline.
            let record = ProgramRecord::read(&folder).unwrap_or_default();
            remove_own_files(&folder, &record)?;
            // The baseline is gone, and a program that stays only takes space.
            self.remove_unused_programs(&record.programs).ok();
            return Ok(());
        }
        match self.baseline_folder(name) {
            Some(path) => Err(StoreError::Committed { name: name.into(), path }),
            None => Err(self.unknown_baseline(name)),
        }
    }
}

/// Removes the rows and the record of a baseline, and its folder unless the user has put other files there.
fn remove_own_files(folder: &Path, record: &ProgramRecord) -> Result<(), StoreError> {
    let failed = |source| folder_error("remove", folder, source);
    if folder.is_symlink() {
        return remove(folder, Proof::Named).map_err(failed);
    }
    let mut own = row_files(folder)?;
    own.retain(|path| record.lists(path) || read_row(path).is_ok());
    if own.is_empty() && record.programs.is_empty() {
        return Err(failed(std::io::Error::other(
            "it holds no results of consensus-bench, so it was left alone",
        )));
    }
    own.push(folder.join(RECORD_FILE));
    own.iter().try_for_each(|path| remove(path, Proof::Known)).map_err(failed)?;
    if let Some(other) = list_names(folder)?.first() {
        let left =
            format!("{} stays, because `{other}` in it is no result of consensus-bench", folder.display());
        note!("{}", printable(&left));
        return Ok(());
    }
    std::fs::remove_dir(folder).map_err(failed)
}
