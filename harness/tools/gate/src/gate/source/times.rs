//! Preserves modification times across worktrees. Cargo rebuilds any file that is newer than its last build, and git
//! gives every file of a new worktree the current time.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use consensus_bench_data::files::write_atomically;
use serde::{Deserialize, Serialize};

/// The stored modification times of a worktree.
#[derive(Debug, Serialize, Deserialize)]
struct StoredTimes {
    schema_version: u32,
    /// The files, by path.
    files: BTreeMap<String, FileStamp>,
}

const VERSION: u32 = 1;

/// A file's git blob hash and modification time.
#[derive(Debug, Serialize, Deserialize)]
struct FileStamp {
    blob: String,
    modified: SystemTime,
}

/// Gives the unchanged files of a new worktree the times that they had in the last worktree in the same folder.
/// `listed` is the output of `git ls-files --stage -z`. Other files keep their new times, which are later than any
/// build. A failure only causes unnecessary rebuilds.
pub(super) fn restore(tree: &Path, listed: &str) {
    let path = record_path(tree);
    let before = std::fs::read(&path).ok().and_then(|bytes| parse_record(&bytes)).unwrap_or_default();
    let mut now = BTreeMap::new();
    for (name, blob) in listed.split('\0').filter_map(parse_entry) {
        let file = tree.join(name);
        // Builds ignore the time of a symbolic link itself.
        if !file.symlink_metadata().is_ok_and(|metadata| metadata.is_file()) {
            continue;
        }
        if let Some(known) = before.get(name).filter(|known| known.blob == blob) {
            let opened = File::options().write(true).open(&file);
            opened.and_then(|opened| opened.set_modified(known.modified)).ok();
        }
        if let Ok(modified) = file.metadata().and_then(|metadata| metadata.modified()) {
            now.insert(name.to_string(), FileStamp { blob: blob.into(), modified });
        }
    }
    if let Ok(bytes) = serde_json::to_vec(&StoredTimes { schema_version: VERSION, files: now }) {
        write_atomically(&path, &bytes).ok();
    }
}

/// Parses a record. The earliest format had only the map of files.
fn parse_record(record: &[u8]) -> Option<BTreeMap<String, FileStamp>> {
    let files = serde_json::from_slice(record).map(|times: StoredTimes| times.files);
    files.or_else(|_| serde_json::from_slice(record)).ok()
}

/// Returns the path of the record. It is beside the worktree like the target directory, so that a clean-up removes
/// both.
fn record_path(tree: &Path) -> PathBuf {
    let mut name = tree.file_name().unwrap_or_default().to_os_string();
    name.push("-files.json");
    tree.with_file_name(name)
}

/// Parses `<mode> <hash> <stage>\t<path>` into the path and the hash.
fn parse_entry(line: &str) -> Option<(&str, &str)> {
    let (about, name) = line.split_once('\t')?;
    Some((name, about.split(' ').nth(1)?))
}
