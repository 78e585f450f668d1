//! Prepares the programs of both sides: copies without debug sections, in one folder. Their names are equally long,
//! because even the length of a path can change the memory layout.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use crate::sides::ComparisonError;
use consensus_bench_owned::{Proof, Temporary, remove};
use consensus_bench_store::{ProgramError, Store, are_stripped_identical, write_with_symbols};

/// The prepared programs. Their folder is removed on drop.
pub(crate) struct PreparedPrograms<'a> {
    store: &'a Store,
    folder: Option<Temporary>,
    ready: BTreeMap<PathBuf, PathBuf>,
    same: BTreeMap<[PathBuf; 2], bool>,
}

impl<'a> PreparedPrograms<'a> {
    /// Creates an empty set. Copies go into the store's home, where they can share disk blocks with their originals.
    pub(crate) fn new(store: &'a Store) -> Self {
        PreparedPrograms { store, folder: None, ready: BTreeMap::new(), same: BTreeMap::new() }
    }

    /// Prepares a program, and returns the path to run.
    pub(crate) fn prepare(&mut self, program: &Path) -> Result<PathBuf, ProgramError> {
        if let Some(ready) = self.ready.get(program) {
            return Ok(ready.clone());
        }
        let path = self.next_path()?;
        // A partial copy would leave no room for the report.
        write_with_symbols(program, &path).inspect_err(|_| _ = remove(&path, Proof::Known))?;
        self.ready.insert(program.into(), path.clone());
        Ok(path)
    }

    /// Returns whether two prepared programs are identical in everything that runs.
    pub(crate) fn are_identical(&mut self, one: &Path, other: &Path) -> bool {
        *self.same.entry([one.into(), other.into()]).or_insert_with(|| are_stripped_identical(one, other))
    }

    fn next_path(&mut self) -> Result<PathBuf, ProgramError> {
        let home = &self.store.home;
        let make = || {
            std::fs::create_dir_all(home)?;
            Temporary::folder_in(home)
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

/// Returns the cause and the remedy if a program could not be prepared because the disk is full.
pub(crate) fn lack_of_room(error: &ProgramError, home: &Path) -> Option<String> {
    let ProgramError::Io { source, .. } = error else { return None };
    matches!(source.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
        .then(|| ComparisonError::NoRoom(format!("{}: {source}", home.display())).to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_disk_is_told_from_a_missing_program() {
        let reason = |kind: ErrorKind| {
            lack_of_room(&ProgramError::Io { path: "000".into(), source: kind.into() }, Path::new("home"))
        };
        assert!(reason(ErrorKind::StorageFull).unwrap().contains("make room"));
        assert_eq!(reason(ErrorKind::NotFound), None);
    }
}
