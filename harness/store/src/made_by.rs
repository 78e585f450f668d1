//! Records the program and the commit that produced a run. A run keeps no copy of its program, only a note that shows
//! whether the program still exists unchanged.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;

use serde::{Deserialize, Serialize};

use super::{ProgramError, Store};
use consensus_bench_data::files::{Document, write_atomically};
use consensus_bench_data::results::RunResults;
use consensus_bench_process::child::{TOOL_TIMEOUT, output_of};
use consensus_bench_process::output::report_error;

/// The name of the note's file in a run's folder.
pub(super) const NOTE_FILE: &str = "made-by.json";
const NOTE_DOCUMENT: Document = Document { what: "note on a run's program", version: 1 };

#[derive(Debug, Serialize, Deserialize)]
struct ProgramNote {
    schema_version: u32,
    program: PathBuf,
    size_bytes: u64,
    /// The file's modification time, which changes when the program is rebuilt.
    modified: SystemTime,
}

/// Records this process's executable in a run's folder. If that fails, the run is treated like one whose program no
/// longer exists. A failed write is reported.
pub fn note_program(folder: &Path) {
    let note = || {
        let program = std::env::current_exe().ok()?;
        let there = program.metadata().ok()?;
        let schema_version = NOTE_DOCUMENT.version;
        let size_bytes = there.len();
        let note = ProgramNote { schema_version, program, size_bytes, modified: there.modified().ok()? };
        serde_json::to_vec_pretty(&note).ok()
    };
    if let Some(Err(error)) = note().map(|bytes| write_atomically(&folder.join(NOTE_FILE), &bytes)) {
        report_error(error);
    }
}

impl Store {
    /// Returns the path of the program that produced a run, if the program is unchanged.
    pub fn program_of_run(&self, run: &RunResults) -> Result<PathBuf, ProgramError> {
        let folder = self.folder_of(run).ok_or(ProgramError::NoNote)?;
        let note: ProgramNote =
            NOTE_DOCUMENT.read(&folder.join(NOTE_FILE)).map_err(|_| ProgramError::NoNote)?;
        let unchanged = |there: std::fs::Metadata| {
            there.len() == note.size_bytes && there.modified().is_ok_and(|time| time == note.modified)
        };
        match note.program.metadata().is_ok_and(unchanged) {
            true => Ok(note.program),
            false => Err(ProgramError::BuiltAgain { path: note.program }),
        }
    }
}

/// Returns the current commit, followed by `+` if the working tree has changes, or `None` outside a git repository.
pub fn git_commit() -> Option<String> {
    let commit = git(&["rev-parse", "HEAD"])?;
    let changed = git(&["status", "--porcelain", "--untracked-files=no", "--ignore-submodules=untracked"])
        .is_some_and(|changes| !changes.is_empty());
    Some(if changed { format!("{commit}+") } else { commit })
}

/// Returns git's object id of a commit's `Cargo.lock`, in the current folder or above it. Returns `None` for a modified
/// working tree.
pub fn lock_file_of(commit: &str) -> Option<String> {
    let prefix = git(&["rev-parse", "--show-prefix"])
        .filter(|_| commit.bytes().all(|byte| byte.is_ascii_hexdigit()))?;
    let id_in = |folder: &Path| {
        git(&["rev-parse", "--verify", &format!("{commit}:{}", folder.join("Cargo.lock").display())])
    };
    Path::new(&prefix).ancestors().find_map(id_in)
}

/// Returns the Rust files and manifests that differ between a commit and another, or without one the working tree. Tests and
/// examples are left out. Returns `None` if this clone lacks a commit.
pub fn changed_sources(base: &str, head: Option<&str>) -> Option<Vec<PathBuf>> {
    let commits: Vec<&str> = [base].into_iter().chain(head).collect();
    let top = git(&["rev-parse", "--show-toplevel"])
        .filter(|_| commits.iter().all(|commit| commit.bytes().all(|byte| byte.is_ascii_hexdigit())))?;
    let diff = ["-C", &top, "diff", "--name-only", "-z", "--no-renames", "--no-ext-diff"];
    let listed = git(&[&diff[..], &commits, &["--", "*.rs", "*Cargo.toml", "*Cargo.lock"]].concat())?;
    let is_built = |file: &&str| !file.split('/').any(|part| part == "tests" || part == "examples");
    Some(listed.split_terminator('\0').filter(is_built).map(|file| Path::new(&top).join(file)).collect())
}

/// Runs git without letting it lock the index, because the lock would remain if git were killed.
fn git(arguments: &[&str]) -> Option<String> {
    let output =
        output_of(Command::new("git").arg("--no-optional-locks").args(arguments), TOOL_TIMEOUT).ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_string())
}
