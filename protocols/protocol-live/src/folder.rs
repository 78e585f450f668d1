//! The data folders of nodes.

use std::io;
use std::path::{Path, PathBuf};

use consensus_bench_owned::{Temporary, remove_leftovers};
use protocol_core::StorageSpec;
use protocol_data_plane::allowance::in_mb;

/// The in-memory file system of Linux. Other systems use the folder for temporary files instead.
const SHM_FOLDER: &str = "/dev/shm";
/// A file system with fewer free bytes counts as full, because data is written in blocks.
const MIN_FREE_BYTES: u64 = 64 << 10;

/// The folder of a cluster. Dropping it removes it.
pub(crate) enum DataFolder {
    /// A temporary folder that was created for the cluster.
    Temporary(Temporary),
    /// The folder of the run's logs, which the run removes.
    RunLogs(PathBuf),
}

impl DataFolder {
    pub(crate) fn create(storage: &StorageSpec) -> io::Result<Self> {
        match storage {
            StorageSpec::Wal { folder } => Ok(DataFolder::RunLogs(folder.clone())),
            StorageSpec::Memory => {
                let parent = Some(PathBuf::from(SHM_FOLDER)).filter(|folder| folder.is_dir());
                DataFolder::temporary_in(&parent.unwrap_or_else(std::env::temp_dir))
            }
        }
    }

    /// Creates a folder on a remote host, where the run has no folder.
    pub(crate) fn for_remote_host(durable: bool) -> io::Result<Self> {
        if !durable {
            return Self::create(&StorageSpec::Memory);
        }
        DataFolder::temporary_in(&std::env::temp_dir())
    }

    /// Creates a temporary folder, and first removes those of killed runs, because a host may see no other command.
    fn temporary_in(parent: &Path) -> io::Result<Self> {
        remove_leftovers(&std::env::temp_dir());
        remove_leftovers(parent);
        Temporary::folder_in(parent).map(DataFolder::Temporary)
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
    fn a_new_folder_replaces_those_of_killed_runs_and_none_of_the_user() {
        let parent = tempfile::tempdir().unwrap();
        let users = parent.path().join("consensus-bench-20270104-results");
        std::fs::create_dir(&users).unwrap();
        let living = DataFolder::temporary_in(parent.path()).unwrap();
        Temporary::folder_in(parent.path()).unwrap().abandon();
        drop(DataFolder::temporary_in(parent.path()).unwrap());
        assert!(users.is_dir() && living.path().is_dir());
        drop(living);
        assert_eq!(parent.path().read_dir().unwrap().count(), 1);
    }
}
