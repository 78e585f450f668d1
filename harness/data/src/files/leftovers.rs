//! Cleans up the temporary files and log folders that killed processes leave behind.
//!
//! A process holds a shared lock on each folder that it works in, and the operating system releases the lock however
//! the process ends. A process that gets the exclusive lock therefore knows that the folder's temporary files are
//! unused.

use std::collections::BTreeMap;
use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use protocol_core::locked;

/// The prefixes of temporary files and folders. `tempfile` appends random letters and digits.
const TEMPORARY_PREFIXES: [&str; 2] = [".tmp", ".side-by-side-"];
const RANDOM_SUFFIX_LENGTH: usize = 6;

/// The number of attempts to get the shared lock, which is briefly unavailable while another process cleans up.
const MAX_LOCK_ATTEMPTS: u32 = 20;
const LOCK_RETRY_DELAY: Duration = Duration::from_millis(10);

/// The folders that this process holds until it ends.
static HELD_FOLDERS: Mutex<BTreeMap<PathBuf, File>> = Mutex::new(BTreeMap::new());

/// Protects a folder from cleanup until the returned file is dropped. Returns `None` if the folder can't be locked. On
/// systems without folder locks, no process cleans up either.
pub fn hold(folder: &Path) -> Option<File> {
    let opened = File::open(folder).ok()?;
    for _ in 0..MAX_LOCK_ATTEMPTS {
        match opened.try_lock_shared() {
            Ok(()) => return Some(opened),
            Err(TryLockError::WouldBlock) => std::thread::sleep(LOCK_RETRY_DELAY),
            Err(TryLockError::Error(_)) => return None,
        }
    }
    None
}

/// Holds a folder until this process exits, and cleans it up first if no other process holds it.
pub fn hold_until_the_end(folder: &Path) {
    let mut held = locked(&HELD_FOLDERS);
    if !held.contains_key(folder) {
        remove_leftovers(folder);
        held.extend(hold(folder).map(|lock| (folder.to_path_buf(), lock)));
    }
}

/// Removes the leftovers of killed processes from a folder, unless a running process holds it. Errors are ignored,
/// because leftovers only waste space.
pub fn remove_leftovers(folder: &Path) {
    let Ok(opened) = File::open(folder) else { return };
    if opened.try_lock().is_err() {
        return;
    }
    for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
        if entry.file_name().to_str().is_some_and(is_temporary) {
            let removed = match entry.file_type() {
                Ok(kind) if kind.is_dir() => std::fs::remove_dir_all(entry.path()),
                _ => std::fs::remove_file(entry.path()),
            };
            removed.ok();
        }
    }
}

fn is_temporary(name: &str) -> bool {
    let random = TEMPORARY_PREFIXES.iter().find_map(|prefix| name.strip_prefix(prefix));
    random.is_some_and(|random| {
        random.len() == RANDOM_SUFFIX_LENGTH && random.chars().all(|c| c.is_ascii_alphanumeric())
    })
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn leftovers_are_removed_unless_the_folder_is_held() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path();
        let names = [".tmpAb12Cd", ".side-by-side-Ab12Cd", ".tmp-notes", "logs-server", "results.json"];
        std::fs::create_dir_all(path.join(names[1]).join("replica")).unwrap();
        for name in [names[0], names[2], names[3], names[4]] {
            std::fs::write(path.join(name), "x").unwrap();
        }
        let left = || names.map(|name| path.join(name).exists());
        let held = hold(path).unwrap();
        remove_leftovers(path);
        assert_eq!(left(), [true; 5]);
        drop(held);
        remove_leftovers(path);
        assert_eq!(left(), [false, false, true, true, true]);
    }

    #[test]
    fn holding_a_folder_cleans_it_once_and_then_protects_it() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join(".tmpAb12Cd");
        std::fs::write(&file, "x").unwrap();
        hold_until_the_end(folder.path());
        assert!(!file.exists());
        std::fs::write(&file, "x").unwrap();
        hold_until_the_end(folder.path());
        remove_leftovers(folder.path());
        assert!(file.exists());
    }
}
