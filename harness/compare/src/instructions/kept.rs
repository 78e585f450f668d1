//! Keeps callgrind's files with the program that they belong to. Counts repeat, so no run is counted twice.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;

use consensus_bench_data::files::{digest, digest_of_file, write_atomically};
use consensus_bench_data::machine;
use consensus_bench_owned::{Proof, create_lasting_folder, has_record, remove};
use consensus_bench_process::child::{QUICK, needed_to_start, output_of};

/// The folder within the store's home.
const FOLDER: &str = "instructions";
/// The number of programs whose counts are kept. The one that was used longest ago gives way.
const MAX_PROGRAMS: usize = 16;

/// The kept counts of one program. A store that can't be written keeps none.
pub(super) struct KeptCounts(Option<PathBuf>);

impl KeptCounts {
    /// Opens the counts of a program. `tool` describes the version of valgrind and the way in which it runs.
    pub(super) fn of(home: &Path, program: &Path, tool: &str) -> KeptCounts {
        // The C library chooses its routines by the processor.
        let identity =
            identity_of(program).map(|files| format!("{files} {tool} {}", machine::describe().cpu_model));
        let folder = identity.map(|identity| home.join(FOLDER).join(digest(identity.as_bytes())));
        if let Some(folder) = &folder {
            create_lasting_folder(folder)
                .and_then(|()| File::open(folder)?.set_modified(SystemTime::now()))
                .ok();
            remove_oldest(&home.join(FOLDER));
        }
        KeptCounts(folder)
    }

    /// Returns the file of a run, which `run` describes completely.
    pub(super) fn get(&self, run: &str) -> Option<Vec<u8>> {
        fs::read(self.0.as_ref()?.join(digest(run.as_bytes()))).ok()
    }

    pub(super) fn keep(&self, run: &str, file: &[u8]) {
        self.0.iter().for_each(|folder| drop(write_atomically(&folder.join(digest(run.as_bytes())), file)));
    }
}

/// Returns the digests of a program and its shared libraries, or `None` if one of them is unknown.
fn identity_of(program: &Path) -> Option<String> {
    let listed =
        output_of(Command::new("ldd").arg(program).env_clear().envs(needed_to_start()), QUICK).ok()?;
    let listed = String::from_utf8_lossy(&listed.stdout);
    // A line is `NAME => PATH (ADDRESS)` or `PATH (ADDRESS)`.
    let libraries =
        listed.lines().filter_map(|line| line.rsplit_once(" (")?.0.rsplit("=>").next()).map(str::trim);
    let files = libraries.map(Path::new).filter(|path| path.is_absolute()).chain([program]);
    files.map(|file| digest_of_file(file).ok()).collect()
}

fn remove_oldest(folder: &Path) {
    let with_time = |entry: fs::DirEntry| Some((entry.metadata().ok()?.modified().ok()?, entry.path()));
    let mut programs: Vec<_> =
        fs::read_dir(folder).into_iter().flatten().flatten().filter_map(with_time).collect();
    programs.retain(|(_, path)| has_record(path));
    programs.sort();
    programs.iter().rev().skip(MAX_PROGRAMS).for_each(|(_, path)| drop(remove(path, Proof::Record)));
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn counts_belong_to_one_program_one_valgrind_and_one_run() {
        let home = tempfile::tempdir().unwrap();
        let program = home.path().join("program");
        let kept = |content: &str, tool: &str| {
            fs::write(&program, content).unwrap();
            KeptCounts::of(home.path(), &program, tool)
        };
        kept("one", "3.19").keep("idle", b"counts");
        assert_eq!(kept("one", "3.19").get("idle").unwrap(), b"counts");
        let others = [
            kept("one", "3.19").get("loss"),
            kept("two", "3.19").get("idle"),
            kept("one", "3.22").get("idle"),
        ];
        assert_eq!(others, [None, None, None]);
        let users = home.path().join(FOLDER).join(digest(b"mine"));
        fs::create_dir(&users).unwrap();
        (0..2 * MAX_PROGRAMS).for_each(|number| drop(kept(&number.to_string(), "3.19")));
        let left = fs::read_dir(home.path().join(FOLDER)).unwrap().map(|entry| entry.unwrap().path());
        assert_eq!(left.filter(|path| path.is_dir() && *path != users).count(), MAX_PROGRAMS);
        assert!(users.is_dir());
    }

    #[test]
    #[cfg(target_env = "gnu")]
    fn a_program_is_known_together_with_its_c_library() {
        let program = std::env::current_exe().unwrap();
        let alone = digest(&fs::read(&program).unwrap());
        let identity = identity_of(&program).unwrap();
        assert!(identity.ends_with(&alone) && identity.len() >= 3 * alone.len(), "{identity}");
    }
}
