//! Prepares the programs of both sides: copies without debug sections, in one folder. Their names are equally long,
//! because even the length of a path can change the memory layout.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use crate::request::ChildRequest;
use crate::sides::ComparisonError;
use crate::verdict::Omission;
use consensus_bench_data::results::RowOfRun;
use consensus_bench_owned::{Proof, Temporary, remove};
use consensus_bench_process::child::{ChildError, QUICK, ask, copy_files_beside, variables_beside};
use consensus_bench_store::{ProgramError, Store, are_stripped_identical, write_with_symbols};

/// The prepared programs. Their folder is removed on drop.
pub(crate) struct PreparedPrograms<'a> {
    store: &'a Store,
    folder: Option<Temporary>,
    ready: BTreeMap<PathBuf, PathBuf>,
    same: BTreeMap<[PathBuf; 2], bool>,
    /// The links that start a row's own server or manifest, by the baseline, the run and the protocol.
    pinned: BTreeMap<[String; 3], PathBuf>,
    /// The number of names that were given out in the folder.
    named: usize,
}

impl<'a> PreparedPrograms<'a> {
    /// Creates an empty set. Copies go into the store's home, where they can share disk blocks with their originals.
    pub(crate) fn new(store: &'a Store) -> Self {
        PreparedPrograms {
            store,
            folder: None,
            ready: BTreeMap::new(),
            same: BTreeMap::new(),
            pinned: BTreeMap::new(),
            named: 0,
        }
    }

    /// Prepares a program, and returns the path to run.
    pub(crate) fn prepare(&mut self, program: &Path) -> Result<PathBuf, ProgramError> {
        if let Some(ready) = self.ready.get(program) {
            return Ok(ready.clone());
        }
        let path = self.next_path()?;
        // A partial copy would leave no room for the report.
        write_with_symbols(program, &path).inspect_err(|_| _ = remove(&path, Proof::Known))?;
        copy_files_beside(program, &path)
            .map_err(|source| ProgramError::Io { path: path.clone(), source })?;
        self.ready.insert(program.into(), path.clone());
        Ok(path)
    }

    /// Returns a link to a stored row's program, which starts the server or the manifest that the row has measured.
    pub(super) fn pinned(
        &mut self,
        program: &Path,
        baseline: &str,
        RowOfRun { run, row }: RowOfRun<'_>,
    ) -> Result<PathBuf, ProgramError> {
        let key = [baseline, &run.run_id, &row.protocol].map(String::from);
        if let Some(link) = self.pinned.get(&key) {
            return Ok(link.clone());
        }

        let link = self.next_path()?;
        let variables =
            BTreeMap::from([self.store.restore_started(baseline, row, &link.with_extension("files"))?]);
        let make_link = || {
            std::os::unix::fs::symlink(std::path::absolute(program)?, &link)?;
            std::fs::write(variables_beside(&link), serde_json::to_vec(&variables)?)
        };
        make_link().map_err(|source| ProgramError::Io { path: link.clone(), source })?;

        // What was kept may only be a script, which starts whatever is installed.
        let request = ChildRequest::Implementation { protocol: row.protocol.clone() };
        let now = match ask::<String>(&link, &request, QUICK) {
            Err(ChildError::NotUnderstood { reason, .. }) => format!("nothing ({reason})"),
            answer => answer?,
        };
        if now != row.implementation {
            return Err(ProgramError::OtherVersion { then: row.implementation.clone(), now });
        }

        self.pinned.insert(key, link.clone());
        Ok(link)
    }

    /// Returns a copy of a program with its debug sections. The original may be removed or replaced before a profile needs it.
    pub(super) fn with_debug_sections(&mut self, program: &Path) -> Result<PathBuf, ProgramError> {
        let ready = self.prepare(program)?;
        let path = ready.with_extension("debug");
        if !self.ready.contains_key(&path) {
            let copied = std::fs::copy(program, &path).inspect_err(|_| _ = remove(&path, Proof::Known));
            copied.map_err(|source| ProgramError::Io { path: path.clone(), source })?;
            self.ready.insert(path.clone(), ready);
        }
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
        let name = format!("{:03}", self.named);
        self.named += 1;
        Ok(folder.path().join(name).with_extension(std::env::consts::EXE_EXTENSION))
    }
}

/// Returns what it means for a check that the program of a side can't run, with the cause and the remedy.
pub(super) fn omission_of(side: &str, error: &ProgramError, home: &Path) -> (Omission, String) {
    match error {
        ProgramError::Io { source, .. }
            if matches!(source.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) =>
        {
            (Omission::Error, ComparisonError::NoRoom(format!("{}: {source}", home.display())).to_string())
        }
        ProgramError::NoStage { .. } => (Omission::Error, error.to_string()),
        _ => (Omission::UnusableBase, format!("{side}: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_disk_is_an_error_of_the_machine_and_not_of_the_baseline() {
        let of = |kind: ErrorKind| {
            omission_of("base", &ProgramError::Io { path: "a".into(), source: kind.into() }, "home".as_ref())
        };
        let (omission, reason) = of(ErrorKind::StorageFull);
        assert!(omission == Omission::Error && reason.contains("make room"), "{reason}");
        assert_eq!(of(ErrorKind::NotFound).0, Omission::UnusableBase);
    }
}
