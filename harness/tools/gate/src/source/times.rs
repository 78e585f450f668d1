//! Preserves modification times across worktrees. Cargo rebuilds any file that is newer than its last build, and git
//! gives every file of a new worktree the current time.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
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
    /// The blob hashes of the symbolic links, by path.
    #[serde(default)]
    links: BTreeMap<String, String>,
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
    let is_link = |name: &str| tree.join(name).is_symlink();
    let (links, files): (Vec<_>, Vec<_>) =
        listed.split('\0').filter_map(parse_entry).partition(|(name, _)| is_link(name));
    let links: BTreeMap<_, _> =
        links.into_iter().map(|(name, blob)| (name.to_string(), blob.to_string())).collect();
    // Cargo looks only at the time of a link's target, so it would miss a link that now leads to another old file.
    let before = std::fs::read(&path)
        .ok()
        .and_then(|bytes| parse_record(&bytes))
        .filter(|before| before.links == links);
    let before = before.map(|before| before.files).unwrap_or_default();
    let mut now = BTreeMap::new();
    for (name, blob) in files.into_iter().filter(|(name, _)| tree.join(name).is_file()) {
        let file = tree.join(name);
        if let Some(known) = before.get(name).filter(|known| known.blob == blob) {
            let opened = File::options().write(true).open(&file);
            opened.and_then(|opened| opened.set_modified(known.modified)).ok();
        }
        if let Ok(modified) = file.metadata().and_then(|metadata| metadata.modified()) {
            now.insert(name.to_string(), FileStamp { blob: blob.into(), modified });
        }
    }
    if let Ok(bytes) = serde_json::to_vec(&StoredTimes { schema_version: VERSION, files: now, links }) {
        write_atomically(&path, &bytes).ok();
    }
}

/// Gives all files of a worktree the present time, which later worktrees in its folder keep.
pub(super) fn renew(tree: &Path) -> io::Result<()> {
    let now = SystemTime::now();
    set_all(tree, now)?;
    let path = record_path(tree);
    let Some(mut record) = std::fs::read(&path).ok().and_then(|bytes| parse_record(&bytes)) else {
        return Ok(());
    };
    record.files.values_mut().for_each(|stamp| stamp.modified = now);
    write_atomically(&path, &serde_json::to_vec(&record)?).map_err(io::Error::other)
}

fn set_all(folder: &Path, time: SystemTime) -> io::Result<()> {
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        let kind = entry.file_type()?;
        if kind.is_dir() {
            set_all(&entry.path(), time)?;
        } else if kind.is_file() {
            File::open(entry.path())?.set_modified(time)?;
        }
    }
    Ok(())
}

/// Parses a record. The earliest format had only the map of files.
fn parse_record(record: &[u8]) -> Option<StoredTimes> {
    let of_files = |files| StoredTimes { schema_version: VERSION, files, links: BTreeMap::new() };
    serde_json::from_slice(record).or_else(|_| serde_json::from_slice(record).map(of_files)).ok()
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

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;

    #[test]
    fn no_file_keeps_its_time_once_a_link_has_another_target() {
        let folder = tempfile::tempdir().unwrap();
        let tree = folder.path().join("head");
        std::fs::create_dir(&tree).unwrap();
        std::os::unix::fs::symlink("slow.rs", tree.join("main.rs")).unwrap();
        let checked_out_at = |seconds, link: &str| {
            let time = SystemTime::UNIX_EPOCH + std::time::Duration::from_secs(seconds);
            File::create(tree.join("slow.rs")).unwrap().set_modified(time).unwrap();
            restore(&tree, &format!("120000 {link} 0\tmain.rs\x00100644 same 0\tslow.rs\0"));
            tree.join("slow.rs").metadata().unwrap().modified().unwrap() == time
        };
        assert_eq!(
            [checked_out_at(1, "a"), checked_out_at(2, "a"), checked_out_at(3, "b")],
            [true, false, true]
        );
    }
}
