//! The storage of a replica's log: in memory, or in a file that survives a crash.

mod faulty;
mod file;
mod store;
mod wal;

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::disk_fault::{DiskFault, DiskFaultError};
use crate::replica::ReplicaId;
use crate::role::Role;
use crate::settings::Settings;
use crate::tunable::Tunable;

pub use faulty::FaultyDisk;
pub use store::{OpenLog, Records, Store};
pub use wal::{Recovered, Wal};

/// The kind of storage for logs. It is part of a result's name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StorageSpec {
    /// Nothing is written and syncs cost nothing; a crashed replica can't restart.
    Memory,
    /// Each replica appends to `replica-<id>.wal` in this folder, and flushes with `fdatasync`. Appends that queue up
    /// share a flush.
    Wal {
        /// The folder; it must exist.
        folder: PathBuf,
    },
}

impl StorageSpec {
    /// The tunable that enables group commit for a log on disk.
    pub const GROUP_COMMIT: Tunable = Tunable::flag("group_commit_flag", true)
        .about(
            "with a log on disk, 1: queued appends share one fsync (group commit); 0: one fsync per append",
        )
        .role(Role::GroupCommit);

    /// The tunable for how often a log on disk is compacted. All protocols use the same rule, so that they do the same
    /// amount of this work.
    pub const COMPACTION: Tunable = Tunable::logarithmic("compaction_mib", (0.001, 65_536.0), 64.0)
        .about("with a log on disk, MiB appended before the log is compacted to a snapshot and later entries")
        .trades("disk space, and the time to read the log at a restart");

    /// The tunable that makes all messages wait for pending flushes, for libraries that let their user decide whether a
    /// leader with a stalled disk keeps sending.
    pub const MESSAGES_WAIT: Tunable = Tunable::flag("messages_wait_flag", false)
        .about(
            "with a log on disk, 1: all messages, heartbeats included, wait for the sender's pending fsync",
        )
        .trades("whether a leader whose disk stalls is replaced");

    /// Returns the value of [`COMPACTION`](StorageSpec::COMPACTION) in bytes.
    pub fn compaction_bytes(settings: &Settings) -> usize {
        (settings.get(&StorageSpec::COMPACTION) * f64::from(1 << 20)) as usize
    }

    /// Returns the path of a replica's log, or `None` for memory storage.
    pub fn log_of(&self, id: ReplicaId) -> Option<PathBuf> {
        match self {
            StorageSpec::Memory => None,
            StorageSpec::Wal { folder } => Some(folder.join(format!("replica-{id}.wal"))),
        }
    }

    /// Checks that a disk fault is possible: the replica must exist, and its log must be on disk.
    pub fn check_disk(
        &self,
        fault: DiskFault,
        replica: ReplicaId,
        replicas: usize,
    ) -> Result<(), DiskFaultError> {
        if replica.index() >= replicas {
            let why = format!("there is no such replica; ids are 0 to {}", replicas.saturating_sub(1));
            return Err(DiskFaultError::new(fault, replica, why));
        }
        match self {
            StorageSpec::Memory => {
                Err(DiskFaultError::new(fault, replica, "its log is in memory; use wal storage"))
            }
            StorageSpec::Wal { .. } => Ok(()),
        }
    }

    /// Truncates the log of a replica that is down, as a power failure would.
    pub fn cut_power(&self, disk: &FaultyDisk, id: ReplicaId) -> Result<(), DiskFaultError> {
        let Some(log) = self.log_of(id) else { return Ok(()) };
        let refused = |error: std::io::Error| {
            DiskFaultError::new(DiskFault::PowerFailure, id, format!("{}: {error}", log.display()))
        };
        disk.cut_power(&log).map_err(refused)
    }

    /// Returns the name used in lists and results.
    pub fn name(&self) -> &'static str {
        match self {
            StorageSpec::Memory => "memory",
            StorageSpec::Wal { .. } => "wal",
        }
    }
}
