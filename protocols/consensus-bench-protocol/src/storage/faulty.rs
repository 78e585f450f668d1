//! The injection of disk faults below a replica's log, in real time.

use std::fs::OpenOptions;
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::disk_fault::{DiskFault, DiskSeen};
use crate::lock::locked;

/// The fault state of one replica's disk, which persists across restarts. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct FaultyDisk(Arc<SharedDisk>);

#[derive(Debug, Default)]
struct SharedDisk {
    state: Mutex<FaultState>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct FaultState {
    fault: Option<DiskFault>,
    seen: DiskSeen,
    /// The number of bytes of the log that survive a power failure, if the log supports simulating one.
    saved_bytes: Option<u64>,
    /// The number of records that survived a failure, for a log that could not be truncated. It is applied when the log
    /// is reopened.
    surviving_records: Option<usize>,
}

/// The reason why a write or a flush failed.
#[derive(Debug)]
pub(super) enum WriteError {
    /// An injected fault caused the failure, and all unflushed data is lost.
    Injected(io::Error),
    /// The store failed, or the log was closed first.
    Other(io::Error),
}

impl FaultyDisk {
    /// Injects a fault, replacing any earlier one.
    pub fn give(&self, fault: DiskFault) {
        let mut state = self.state();
        if fault == DiskFault::Heal {
            state.fault = None;
        } else {
            state.fault = Some(fault);
            state.seen = DiskSeen::default();
        }
        self.0.changed.notify_all();
    }

    /// Returns the number of operations that the latest fault has affected.
    pub fn seen(&self) -> DiskSeen {
        self.state().seen
    }

    /// Truncates a closed log as a power failure would. It keeps the flushed bytes, and half of the bytes written after
    /// them.
    pub(super) fn cut_power(&self, log: &Path) -> io::Result<()> {
        let saved = self.state().saved_bytes;
        let saved = saved
            .ok_or_else(|| io::Error::other("only a log in one file can be truncated to its last flush"))?;
        let file = OpenOptions::new().write(true).open(log)?;
        let written = file.metadata()?.len();
        if written > saved {
            file.set_len(saved + (written - saved) / 2)?;
        }
        file.sync_data()
    }

    /// Discards the unflushed records of a closed log. A log in a single file is truncated now; any other log is cut to
    /// `flushed_records` when it is reopened.
    pub(super) fn lose_unflushed(&self, log: &Path, flushed_records: usize) {
        let mut state = self.state();
        let cut = |bytes| OpenOptions::new().write(true).open(log).and_then(|file| file.set_len(bytes));
        if state.saved_bytes.is_none_or(|bytes| cut(bytes).is_err()) {
            state.surviving_records = Some(flushed_records);
        }
    }

    /// Returns the number of records that the log which is being opened may keep, or `None` if it has lost nothing.
    pub(super) fn take_surviving_records(&self) -> Option<usize> {
        self.state().surviving_records.take()
    }

    /// Records how many bytes of the log would survive a power failure.
    pub(super) fn set_saved_bytes(&self, bytes: Option<u64>) {
        self.state().saved_bytes = bytes;
    }

    /// Returns an error if the disk is full.
    pub(super) fn check_space(&self) -> Result<(), WriteError> {
        let mut state = self.state();
        if state.fault != Some(DiskFault::Full) {
            return Ok(());
        }
        state.seen.failed += 1;
        Err(WriteError::Injected(io::Error::new(io::ErrorKind::StorageFull, "no space left on device")))
    }

    /// Runs `flush`, subject to the disk's current fault. A log that is closing does not wait.
    pub(super) fn flush(
        &self,
        closing: &AtomicBool,
        flush: impl FnOnce() -> io::Result<()>,
    ) -> Result<(), WriteError> {
        let mut state = self.state();
        let given = state.fault;
        let longest = match given {
            Some(DiskFault::Fail | DiskFault::FailOnce) => {
                state.seen.failed += 1;
                state.fault = given.filter(|fault| *fault == DiskFault::Fail);
                return Err(WriteError::Injected(io::Error::other("input/output error")));
            }
            Some(DiskFault::Stall) => None,
            Some(DiskFault::Slow(by)) => Some(by),
            _ => {
                drop(state);
                return flush().map_err(WriteError::Other);
            }
        };
        state.seen.held += 1;
        self.wait(state, given, closing, longest);
        if closing.load(SeqCst) {
            return Err(WriteError::Other(io::Error::other(
                "the log was closed before its disk had flushed",
            )));
        }
        flush().map_err(WriteError::Other)
    }

    /// Waits until the disk's fault changes, the log is closing, or the `longest` time has elapsed.
    #[allow(clippy::disallowed_methods, reason = "disks take real time")]
    fn wait(
        &self,
        mut state: MutexGuard<'_, FaultState>,
        given: Option<DiskFault>,
        closing: &AtomicBool,
        longest: Option<Duration>,
    ) {
        let began = Instant::now();
        while state.fault == given && !closing.load(SeqCst) {
            let left = longest.map(|longest| longest.saturating_sub(began.elapsed()));
            state = match left {
                Some(Duration::ZERO) => return,
                Some(left) => {
                    self.0.changed.wait_timeout(state, left).unwrap_or_else(PoisonError::into_inner).0
                }
                None => self.0.changed.wait(state).unwrap_or_else(PoisonError::into_inner),
            };
        }
    }

    /// Wakes a blocked flush, so that it checks whether its log is closing.
    pub(super) fn wake(&self) {
        // Hold the lock, so that the notification cannot fall between a check and the following wait.
        let _state = self.state();
        self.0.changed.notify_all();
    }

    fn state(&self) -> MutexGuard<'_, FaultState> {
        locked(&self.0.state)
    }
}
