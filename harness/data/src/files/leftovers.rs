//! What killed processes leave: temporary files, and folders of logs.
//!
//! A process holds the folders that it works in by a shared lock, which the system takes back whatever ends the
//! process. Who gets such a folder for itself alone knows that nothing temporary in it is of use any more.

use std::collections::BTreeMap;
use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use protocol_core::locked;

/// What names of temporary files and folders begin with; `tempfile` adds random letters and digits.
const PREFIXES: [&str; 2] = [".tmp", ".side-by-side-"];
const RANDOM_CHARACTERS: usize = 6;

/// Cleaning up takes a moment, in which others wait: so often, and so long each time.
const ATTEMPTS: u32 = 20;
const PAUSE: Duration = Duration::from_millis(10);

/// The folders that this process holds until it ends.
static HELD: Mutex<BTreeMap<PathBuf, File>> = Mutex::new(BTreeMap::new());

/// Keeps a folder from being cleaned up as long as the value lives. None where folders can't be locked: there
/// nobody cleans up either.
pub fn hold(folder: &Path) -> Option<File> {
    let opened = File::open(folder).ok()?;
    for _ in 0..ATTEMPTS {
        match opened.try_lock_shared() {
            Ok(()) => return Some(opened),
            Err(TryLockError::WouldBlock) => std::thread::sleep(PAUSE),
            Err(TryLockError::Error(_)) => return None,
        }
    }
    None
}

/// Holds a folder until this process ends, and cleans it up first if nobody else holds it.
pub fn hold_until_the_end(folder: &Path) {
    let mut held = locked(&HELD);
    if !held.contains_key(folder) {
        remove_leftovers(folder);
        held.extend(hold(folder).map(|lock| (folder.to_path_buf(), lock)));
    }
}

/// Removes what killed processes left in a folder, unless a living one holds it. What can't be removed stays: it is in
/// nobody's way but takes space.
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
    let random = PREFIXES.iter().find_map(|prefix| name.strip_prefix(prefix));
    random.is_some_and(|random| {
        random.len() == RANDOM_CHARACTERS && random.chars().all(|c| c.is_ascii_alphanumeric())
    })
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn leftovers_go_unless_someone_holds_their_folder() {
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
    fn who_works_in_a_folder_finds_it_clean_and_keeps_it() {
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
