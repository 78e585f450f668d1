//! The one place where files and folders are removed.

use std::fs::{self, TryLockError};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use crate::record::{EXTENSION, Kind, Record, path_beside};

/// The evidence that a path may be removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Proof {
    /// The record beside it, which [`remove`] checks. Nothing else permits the removal of a folder.
    Record,
    /// A document of this program lists the file or is the file, or the file lies in a [`Temporary`](crate::Temporary).
    Known,
    /// The user has named the file as one to replace or remove.
    Named,
}

/// Removes a file, a link or a folder that is shown to be ours. A path that does not exist is no error.
///
/// Fails and removes nothing if the record is missing, or if a running process uses the thing.
pub fn remove(path: &Path, proof: Proof) -> io::Result<()> {
    if proof != Proof::Record {
        return unless_missing(fs::remove_file(path));
    }
    let Some(record) = Record::of(path) else {
        let why =
            "nothing shows that consensus-bench has made this, so it was left alone; move it or remove it";
        return unless_missing(path.symlink_metadata().and(Err(io::Error::other(why))));
    };
    // A file system without locks is no reason to fail.
    if matches!(record.file.try_lock(), Err(TryLockError::WouldBlock)) {
        return Err(io::Error::other("another command uses it; wait for that one to end"));
    }
    remove_recorded(&record)
}

/// Removes the temporary things that killed processes have left in a folder, and those to which its signposts lead.
/// Errors are ignored, because leftovers only waste space, and the next command tries again.
pub fn remove_leftovers(folder: &Path) {
    let paths = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let candidates = paths.filter(|path| path.extension().is_some_and(|found| found == EXTENSION));
    for record in candidates.filter_map(|path| Record::open(&path)) {
        if record.kind == Kind::Lasting {
            continue;
        }
        if let Some(own) = Record::of(&record.thing)
            && own.kind == Kind::Temporary
            && own.file.try_lock().is_ok()
        {
            remove_recorded(&own).ok();
        }
        if record.kind == Kind::Signpost && !path_beside(&record.thing).exists() {
            remove(&record.path, Proof::Known).ok();
        }
    }
}

/// Removes the thing of a record that the caller has locked. The record goes last, so that the next command can finish
/// a removal that was cut short.
pub(crate) fn remove_recorded(record: &Record) -> io::Result<()> {
    if record.is_void() {
        return Ok(());
    }
    if record.thing.symlink_metadata().is_ok_and(|found| found.is_dir()) {
        if let Some(entry) = entry_in_git(&record.thing) {
            fs::remove_dir_all(entry).ok();
        }
        unless_missing(fs::remove_dir_all(&record.thing))?;
    } else {
        unless_missing(fs::remove_file(&record.thing))?;
    }
    unless_missing(fs::remove_file(&record.path))
}

/// Returns the folder in which a repository lists a worktree, if each names the other (gitrepository-layout(5)).
/// `git worktree prune` would also drop the user's worktrees on disks that are not mounted.
fn entry_in_git(worktree: &Path) -> Option<PathBuf> {
    let link = worktree.canonicalize().ok()?.join(".git");
    let entry =
        worktree.join(fs::read_to_string(&link).ok()?.strip_prefix("gitdir: ")?.trim_end_matches('\n'));
    let entry = entry.canonicalize().ok()?;
    let back = entry.join(fs::read_to_string(entry.join("gitdir")).ok()?.trim_end_matches('\n'));
    if entry.parent()?.ends_with("worktrees") && back.canonicalize().ok()? == link {
        Some(entry)
    } else {
        None
    }
}

fn unless_missing(removed: io::Result<()>) -> io::Result<()> {
    match removed {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        other => other,
    }
}
