//! Gives each round other copies of the programs.
//!
//! A file has a speed of its own, which comes from the memory pages that hold it: byte-identical copies of a program
//! differ by up to 7 % in every run. More rounds on one file do not remove that bias, but more files do (Kalibera and
//! Jones, "Rigorous Benchmarking in Reasonable Time", ISMM 2013).

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use consensus_bench_owned::Temporary;
use consensus_bench_process::child::copy_files_beside;
use consensus_bench_store::{ProgramError, write_stripped};
use protocol_core::locked;

use super::plan::PairedComparison;
use crate::sides::ComparisonError;

/// The number of copies of each program, which the rounds use in rotation. There are as many as fit in `MAX_BYTES`.
const MIN_COPIES: u64 = 4;
const MAX_COPIES: u64 = 16;
const MAX_BYTES: u64 = 2_000_000_000;

/// The copies of the programs of some comparisons. Each is written when a round first needs it, and all are kept until
/// this value is dropped, because a new file may get the pages of a removed one.
pub(crate) struct FreshFiles(Mutex<Result<Copies, ComparisonError>>);

struct Copies {
    folder: Temporary,
    /// Each program without its debug sections and symbols, which only profiles read.
    stripped: BTreeMap<PathBuf, PathBuf>,
    count: u64,
}

impl FreshFiles {
    /// Prepares the programs of these comparisons in the store's home.
    pub(crate) fn of(comparisons: &[PairedComparison]) -> FreshFiles {
        let sides = comparisons.iter().flat_map(|spec| [&spec.base, &spec.head]);
        let programs = sides.map(|side| side.program.as_path()).collect();
        FreshFiles::within(&consensus_bench_command::store().home, programs)
    }

    fn within(home: &Path, programs: BTreeSet<&Path>) -> FreshFiles {
        FreshFiles(Mutex::new(Copies::new(home, programs).map_err(|error| no_room(home, &error))))
    }

    /// Returns the copy of a program for a round. After a failure all copies are removed, which leaves room for the report.
    pub(crate) fn for_round(&self, program: &Path, round: u64) -> Result<PathBuf, ComparisonError> {
        let mut state = locked(&self.0);
        let copies = state.as_ref().map_err(Clone::clone)?;
        let home = copies.folder.path().parent().unwrap_or(copies.folder.path());
        let copy = copies.get(program, round).map_err(|error| no_room(home, &error));
        if let Err(error) = &copy {
            *state = Err(error.clone());
        }
        copy
    }
}

fn no_room(folder: &Path, error: &io::Error) -> ComparisonError {
    ComparisonError::NoRoom(format!("{}: {error}", folder.display()))
}

impl Copies {
    fn new(home: &Path, programs: BTreeSet<&Path>) -> io::Result<Copies> {
        fs::create_dir_all(home).ok();
        // A store that is only read can still be compared.
        let folder = Temporary::folder_in(home).or_else(|_| Temporary::folder())?;
        let mut stripped = BTreeMap::new();
        let mut bytes = 0;
        for (index, program) in programs.into_iter().enumerate() {
            // All names are equally long, because even the length of a path can change the memory layout.
            let path = folder.path().join(format!("{index:03}"));
            match write_stripped(program, &path) {
                Ok(size) => bytes += size,
                Err(ProgramError::Io { path, source }) if path != program => return Err(source),
                // A program that can't be read is started as it is, and so fails as a side.
                Err(_) => continue,
            }
            stripped.insert(program.into(), path);
        }
        let count = (MAX_BYTES / bytes.max(1)).clamp(MIN_COPIES, MAX_COPIES);
        Ok(Copies { folder, stripped, count })
    }

    fn get(&self, program: &Path, round: u64) -> io::Result<PathBuf> {
        let Some(stripped) = self.stripped.get(program) else { return Ok(program.into()) };
        let mut copy = stripped.clone().into_os_string();
        copy.push(format!("-{:02}", round % self.count));
        let copy = PathBuf::from(copy);
        if !copy.exists() {
            copy_program(stripped, &copy)?;
            copy_files_beside(program, &copy)?;
        }
        Ok(copy)
    }
}

/// Copies a program, and waits until it can be started. A child that another thread forks meanwhile inherits the open
/// file, and a file that is open for writing can't be executed. That child inherits the lock too.
fn copy_program(from: &Path, to: &Path) -> io::Result<()> {
    let mut copy = File::create(to)?;
    copy.lock().ok();
    io::copy(&mut File::open(from)?, &mut copy)?;
    copy.set_permissions(from.metadata()?.permissions())?;
    drop(copy);
    File::open(to)?.lock_shared().ok();
    Ok(())
}

#[cfg(test)]
mod tests {
    use consensus_bench_process::named_manifests::file_beside;

    use super::*;

    #[test]
    fn copies_rotate_and_have_the_manifests_of_their_program() {
        let folder = tempfile::tempdir().unwrap();
        let program = folder.path().join("program");
        fs::write(&program, "code").unwrap();
        fs::write(file_beside(&program), "[]").unwrap();
        let files = FreshFiles::within(&folder.path().join("home"), [program.as_path()].into());
        let copies: BTreeSet<_> = (0..99).map(|round| files.for_round(&program, round).unwrap()).collect();
        assert_eq!(copies.len() as u64, MAX_COPIES);
        for copy in &copies {
            assert_eq!(fs::read_to_string(copy).unwrap(), "code");
            assert_eq!(fs::read_to_string(file_beside(copy)).unwrap(), "[]");
        }
        drop(files);
        assert_eq!(fs::read_dir(folder.path().join("home")).unwrap().count(), 0);
    }

    #[test]
    fn a_copy_that_fails_ends_all_rounds_and_frees_the_disk() {
        let folder = tempfile::tempdir().unwrap();
        let program = folder.path().join("program");
        fs::write(&program, "code").unwrap();
        let files = FreshFiles::within(folder.path(), [program.as_path()].into());
        let first = files.for_round(&program, 0).unwrap();
        std::os::unix::fs::symlink("no/such/folder", first.with_file_name("000-01")).unwrap();
        let error = files.for_round(&program, 1).unwrap_err();
        assert!(matches!(error, ComparisonError::NoRoom(_)) && !first.exists(), "{error}");
        assert_eq!(files.for_round(&program, 0), Err(error));
    }
}
