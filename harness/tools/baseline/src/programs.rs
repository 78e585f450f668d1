//! Prepares the programs of both sides: copies without debug sections, in one folder. Their names are equally long,
//! because even the length of a path can change the memory layout.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use consensus_bench_store::{ProgramError, Store, are_stripped_identical, write_with_symbols};
use tempfile::TempDir;

/// The prepared programs. Their folder is removed on drop.
pub(super) struct PreparedPrograms<'a> {
    store: &'a Store,
    folder: Option<TempDir>,
    ready: BTreeMap<PathBuf, PathBuf>,
    same: BTreeMap<[PathBuf; 2], bool>,
}

impl<'a> PreparedPrograms<'a> {
    /// Creates an empty set. Copies go into the store's home, where they can share disk blocks with their originals.
    pub(super) fn new(store: &'a Store) -> Self {
        PreparedPrograms { store, folder: None, ready: BTreeMap::new(), same: BTreeMap::new() }
    }

    /// Prepares a program, and returns the path to run.
    pub(super) fn prepare(&mut self, program: &Path) -> Result<PathBuf, ProgramError> {
        if let Some(ready) = self.ready.get(program) {
            return Ok(ready.clone());
        }
        let path = self.next_path()?;
        write_with_symbols(program, &path)?;
        self.ready.insert(program.into(), path.clone());
        Ok(path)
    }

    /// Returns whether two prepared programs are identical in everything that runs.
    pub(super) fn are_identical(&mut self, one: &Path, other: &Path) -> bool {
        *self.same.entry([one.into(), other.into()]).or_insert_with(|| are_stripped_identical(one, other))
    }

    fn next_path(&mut self) -> Result<PathBuf, ProgramError> {
        let home = &self.store.home;
        let make = || {
            std::fs::create_dir_all(home)?;
            tempfile::Builder::new().prefix(".side-by-side-").tempdir_in(home)
        };
        let folder = self.folder.take().map_or_else(make, Ok);
        let folder = self.folder.insert(
            folder
                .map_err(|error| ProgramError::NoStage { reason: format!("{}: {error}", home.display()) })?,
        );
        let name = format!("{:03}", self.ready.len());
        Ok(folder.path().join(name).with_extension(std::env::consts::EXE_EXTENSION))
    }
}
