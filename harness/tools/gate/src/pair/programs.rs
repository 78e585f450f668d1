//! The programs of both sides, ready to run: copies without debug sections, in one folder, under names that are
//! equally long, because even the length of a path can move code.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use consensus_bench_data::store::{ProgramError, Store, write_stripped};
use tempfile::TempDir;

/// A program that is ready to run.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ready {
    pub(super) path: PathBuf,
    /// Of its content.
    digest: String,
}

/// The folder is removed with the value.
pub(super) struct Programs {
    folder: TempDir,
    ready: BTreeMap<PathBuf, Ready>,
    copies: BTreeMap<PathBuf, PathBuf>,
}

impl Programs {
    /// In the store's home, where copies can share their blocks with what they are of.
    pub(super) fn new(store: &Store) -> Result<Programs, ProgramError> {
        let io = |source| ProgramError::Io { path: store.home.clone(), source };
        std::fs::create_dir_all(&store.home).map_err(io)?;
        let folder = tempfile::Builder::new().prefix(".side-by-side-").tempdir_in(&store.home).map_err(io)?;
        Ok(Programs { folder, ready: BTreeMap::new(), copies: BTreeMap::new() })
    }

    /// A program, ready to run.
    pub(super) fn prepare(&mut self, program: &Path) -> Result<Ready, ProgramError> {
        if let Some(ready) = self.ready.get(program) {
            return Ok(ready.clone());
        }
        let path = self.next_path();
        let (digest, _) = write_stripped(program, &path)?;
        let ready = Ready { path, digest };
        self.ready.insert(program.into(), ready.clone());
        Ok(ready)
    }

    /// A byte copy of the old program, by which noise is known; none when the new one is a copy already, unless it is
    /// to be judged as if it were another.
    pub(super) fn control(
        &mut self,
        old: &Ready,
        new: &Ready,
        always: bool,
    ) -> Result<Option<PathBuf>, ProgramError> {
        if old.digest == new.digest && !always {
            return Ok(None);
        }
        if let Some(copy) = self.copies.get(&old.path) {
            return Ok(Some(copy.clone()));
        }
        let path = self.next_path();
        std::fs::copy(&old.path, &path).map_err(|source| ProgramError::Io { path: path.clone(), source })?;
        self.copies.insert(old.path.clone(), path.clone());
        Ok(Some(path))
    }

    fn next_path(&self) -> PathBuf {
        let name = format!("{:03}", self.ready.len() + self.copies.len());
        self.folder.path().join(name).with_extension(std::env::consts::EXE_EXTENSION)
    }
}
