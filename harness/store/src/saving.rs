//! Saves runs in a local baseline. The new baseline is put together beside the old one and then takes its place in one
//! step, so no reader and no crash can meet the rows of one program with the record of another.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use thiserror::Error;

use super::baselines::{file_name, write_row};
use super::pin_record::Pin;
use super::pins::StartedFiles;
use super::programs::{ProgramCopy, ProgramRecord};
use super::{ProgramError, Store, StoreError, check_name, folder_error};
use consensus_bench_data::escape::printable;
use consensus_bench_data::results::{RunResults, ScenarioResult, reason_not_to_compare};
use consensus_bench_owned::Temporary;
use consensus_bench_process::output::note;

/// The file that a process locks while it changes baselines or their programs.
const LOCK_FILE: &str = ".lock";

/// The outcome of saving a run as a baseline.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SaveReport {
    /// Files written.
    pub saved: Vec<PathBuf>,
    /// The rows that were skipped. The baseline keeps its previous results for them.
    pub not_saved: Vec<NotSaved>,
}

/// A row that cannot be saved in a baseline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NotSaved {
    /// The names of the scenario and the row.
    pub row: String,
    /// The reason why the row was not saved.
    pub reason: String,
}

/// The reason why a baseline was left as it was.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum SaveError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("nothing was saved, because the program can't be kept: {0}")]
    Program(#[from] ProgramError),
}

impl Store {
    /// Saves the completed results of a run as a local baseline, one file per result.
    ///
    /// Rows with the same name are replaced, and the baseline's other rows are kept.
    pub fn save_baseline(&self, name: &str, run: &RunResults) -> Result<SaveReport, StoreError> {
        check_name(name)?;
        let _lock = self.lock_baselines()?;
        self.replace_rows(name, vec![(run, None)], BTreeMap::new())
    }

    /// Saves runs like [`Store::save_baseline`], each with the program that measured it, if that is known. `started`
    /// has the files of the protocols that run outside that program.
    pub fn save_with_programs(
        &self,
        name: &str,
        runs: &[(&RunResults, Option<PathBuf>)],
        started: &BTreeMap<String, StartedFiles>,
    ) -> Result<SaveReport, SaveError> {
        check_name(name)?;
        let _lock = self.lock_baselines()?;
        let mut kept = Vec::new();
        for (run, program) in runs {
            kept.push((
                *run,
                program.as_ref().map(|program| self.keep_copy(run, program)).transpose()?.flatten(),
            ));
        }

        let mut pins = BTreeMap::new();
        for (protocol, files) in started {
            match self.pin(files) {
                // Its stored counts can be compared even so.
                Err(error @ ProgramError::FolderTooLarge { .. }) => {
                    note!(
                        "{}",
                        printable(&format!("the timings of {protocol} will get no verdict: {error}"))
                    );
                }
                pin => _ = pins.insert(protocol.as_str(), pin?),
            }
        }
        Ok(self.replace_rows(name, kept, pins)?)
    }

    /// Waits until no other process changes baselines. That one might remove a program to which this one is about to refer.
    pub(super) fn lock_baselines(&self) -> Result<File, StoreError> {
        let all = self.local_baselines();
        fs::create_dir_all(&all).map_err(|source| folder_error("make", &all, source))?;
        let lock = File::options().create(true).append(true).open(all.join(LOCK_FILE));
        let lock = lock.map_err(|source| folder_error("write", &all, source))?;
        // A file system without locks is no reason to fail.
        lock.lock().ok();
        Ok(lock)
    }

    fn replace_rows(
        &self,
        name: &str,
        runs: Vec<(&RunResults, Option<ProgramCopy>)>,
        pins: BTreeMap<&str, (Pin, ProgramCopy)>,
    ) -> Result<SaveReport, StoreError> {
        let folder = self.local_baselines().join(name);
        let failed = |source| folder_error("write", &folder, source);
        let aside = Temporary::folder_in(self.local_baselines()).map_err(failed)?;
        let new = aside.path().join("new");
        copy_folder(&folder, &new).map_err(failed)?;
        // The rows of a damaged record have lost their programs already.
        let mut report = SaveReport::default();
        let mut record = ProgramRecord::read(&new).unwrap_or_default();
        let mut known = BTreeSet::new();
        for (run, copy) in &runs {
            for row in &run.results {
                let name = file_name(row);
                // The second row would overwrite the first.
                match reason_not_to_compare(row)
                    .or_else(|| (!known.insert(name.clone())).then(|| "the run has this row twice".into()))
                {
                    Some(reason) => report
                        .not_saved
                        .push(NotSaved { row: format!("{} {}", row.scenario.name, row.row_name()), reason }),
                    None => {
                        write_row(&new.join(&name), &single_result_run(run, row))?;
                        report.saved.push(folder.join(&name));
                        let pin =
                            pins.get(row.protocol.as_str()).map(|(pin, archive)| (pin, &archive.program));
                        record.assign(name, copy.as_ref().map(|copy| &copy.program), pin);
                    }
                }
            }
        }

        let unused = record.take_unused();
        if !report.saved.is_empty() {
            record.write(&new)?;
            let archives = pins.into_values().map(|(_, archive)| archive);
            for copy in runs.into_iter().filter_map(|(_, copy)| copy).chain(archives) {
                copy.keep_for(&record).map_err(failed)?;
            }
            exchange(&new, &folder).map_err(failed)?;
        }
        // The baseline is saved, and a program that stays only takes space.
        self.remove_unused_programs(&unused).ok();
        Ok(report)
    }
}

/// Copies a folder with all its content. A missing folder counts as empty.
fn copy_folder(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir(to)?;
    for entry in from.exists().then(|| fs::read_dir(from)).transpose()?.into_iter().flatten() {
        let entry = entry?;
        let path = entry.path();
        let copy = to.join(entry.file_name());
        if path.is_symlink() {
            std::os::unix::fs::symlink(path.read_link()?, &copy)?
        } else if path.is_dir() {
            copy_folder(&path, &copy)?
        } else {
            fs::copy(&path, &copy).and_then(|_| File::open(&copy)?.sync_all())?
        }
    }
    Ok(())
}

/// Puts the folder `new` in the place of `folder`, whose former content ends up beside `new` or in it.
fn exchange(new: &Path, folder: &Path) -> io::Result<()> {
    use rustix::fs::{CWD, RenameFlags, renameat_with};
    if !folder.exists() {
        return fs::rename(new, folder);
    }
    // Some file systems can't exchange two names in one step.
    renameat_with(CWD, new, CWD, folder, RenameFlags::EXCHANGE).or_else(|_| {
        let old = new.with_file_name("old");
        fs::rename(folder, &old)?;
        fs::rename(new, folder).inspect_err(|_| drop(fs::rename(&old, folder)))
    })
}

/// Returns a copy of `run` with only one result. It avoids cloning the other results, because a run may have thousands.
fn single_result_run(run: &RunResults, row: &ScenarioResult) -> RunResults {
    let mut row = ScenarioResult { doubled: None, ..row.clone() };
    // Comparisons use only metrics, so the resource samples are not saved in baselines.
    if let Some(resources) = &mut row.resources {
        resources.samples.clear();
    }
    RunResults {
        schema_version: run.schema_version,
        run_id: run.run_id.clone(),
        started_unix_s: run.started_unix_s,
        complete: true,
        manifest: run.manifest.clone(),
        results: vec![row],
        analysis: None,
        refused: Vec::new(),
        build: run.build.clone(),
    }
}
