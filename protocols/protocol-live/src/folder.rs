//! The data folders of nodes.

use std::io;
use std::path::{Path, PathBuf};

use protocol_core::StorageSpec;
use protocol_data_plane::allowance::in_mb;
use tempfile::TempDir;

/// The in-memory file system of Linux. Other systems use the folder for temporary files instead.
const SHM_FOLDER: &str = "/dev/shm";
/// A file system with fewer free bytes counts as full, because data is written in blocks.
const MIN_FREE_BYTES: u64 = 64 << 10;
/// The prefix of folder names. It is followed by the id of the process that created the folder.
const PREFIX: &str = "consensus-bench-";

/// The folder of a cluster. Dropping it removes it.
pub(crate) enum DataFolder {
    /// A temporary folder that was created for the cluster.
    Temporary(TempDir),
    /// The folder of the run's logs, which the run removes.
    RunLogs(PathBuf),
}

impl DataFolder {
    pub(crate) fn create(storage: &StorageSpec) -> io::Result<Self> {
        match storage {
            StorageSpec::Wal { folder } => Ok(DataFolder::RunLogs(folder.clone())),
            StorageSpec::Memory => {
                let parent = Some(PathBuf::from(SHM_FOLDER)).filter(|folder| folder.is_dir());
                let parent = parent.unwrap_or_else(std::env::temp_dir);
                remove_abandoned(&parent);
                Ok(DataFolder::Temporary(create_temp_folder(&parent)?))
            }
        }
    }

    /// Creates a folder on a remote host, where the run has no folder.
    pub(crate) fn for_remote_host(durable: bool) -> io::Result<Self> {
        if !durable {
            return Self::create(&StorageSpec::Memory);
        }
        let parent = std::env::temp_dir();
        remove_abandoned(&parent);
        Ok(DataFolder::Temporary(create_temp_folder(&parent)?))
    }

    pub(crate) fn path(&self) -> &Path {
        match self {
            DataFolder::Temporary(folder) => folder.path(),
            DataFolder::RunLogs(folder) => folder,
        }
    }
}

/// Returns whether a folder's file system is full. Not every server reports this in its log or to its clients.
pub(crate) fn is_full(folder: &Path) -> bool {
    free_bytes(folder).is_some_and(|free| free < MIN_FREE_BYTES)
}

fn free_bytes(folder: &Path) -> Option<u64> {
    let system = rustix::fs::statvfs(folder).ok()?;
    Some(system.f_bavail.saturating_mul(system.f_frsize))
}

/// Fails if a folder has fewer than `bytes` bytes of free space.
pub(crate) fn check_free_space(folder: &Path, bytes: u64) -> io::Result<()> {
    let Some(free) = free_bytes(folder).filter(|&free| free < bytes) else { return Ok(()) };
    let remedy = if folder.starts_with(SHM_FOLDER) {
        "give the container more with `--shm-size`, or keep data on disk with `--storage wal`"
    } else {
        "free some space there, or set CONSENSUS_BENCH_HOME to a folder on a larger disk"
    };
    let folder = folder.display();
    let free = in_mb(free);
    let bytes = in_mb(bytes);
    Err(io::Error::other(format!(
        "{folder} has {free} left, but its nodes need {bytes} at start-up: {remedy}"
    )))
}

fn create_temp_folder(parent: &Path) -> io::Result<TempDir> {
    tempfile::Builder::new().prefix(&format!("{PREFIX}{}-", std::process::id())).tempdir_in(parent)
}

/// Removes the folders left behind by benchmarks that were killed.
fn remove_abandoned(parent: &Path) {
    for entry in parent.read_dir().into_iter().flatten().flatten() {
        let name = entry.file_name();
        let process =
            name.to_str().and_then(|name| name.strip_prefix(PREFIX)?.split('-').next()?.parse().ok());
        if process.is_some_and(|process: u32| Path::new("/proc/self").exists() && !is_alive(process)) {
            std::fs::remove_dir_all(entry.path()).ok();
        }
    }
}

fn is_alive(process: u32) -> bool {
    Path::new("/proc").join(process.to_string()).exists()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folder_without_enough_space_is_refused_with_a_remedy() {
        let folder = tempfile::tempdir().unwrap();
        assert!(check_free_space(folder.path(), 1).is_ok());
        let error = check_free_space(folder.path(), u64::MAX).unwrap_err().to_string();
        assert!(error.contains("CONSENSUS_BENCH_HOME"), "{error}");
        if Path::new(SHM_FOLDER).is_dir() {
            let error = check_free_space(Path::new(SHM_FOLDER), u64::MAX).unwrap_err().to_string();
            assert!(error.contains("--shm-size"), "{error}");
        }
    }

    #[test]
    fn only_folders_of_dead_processes_are_abandoned() {
        let parent = tempfile::tempdir().unwrap();
        // No process has this id, because the limit on Linux is 4,194,304.
        let names = ["consensus-bench-4194999-x", "consensus-bench-mine", "other-4194999-x"];
        let own = format!("{PREFIX}{}-x", std::process::id());
        for name in names.into_iter().chain([own.as_str()]) {
            std::fs::create_dir(parent.path().join(name)).unwrap();
        }
        remove_abandoned(parent.path());
        let left = |name: &str| parent.path().join(name).exists();
        assert_eq!(names.map(left), [!cfg!(target_os = "linux"), true, true]);
        assert!(left(&own));
    }
}
