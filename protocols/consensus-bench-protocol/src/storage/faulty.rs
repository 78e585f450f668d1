//! A disk that can be given faults, below the log of a replica in real time.

use std::fs::OpenOptions;
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::disk_fault::{DiskFault, DiskSeen};
use crate::lock::locked;

/// The disk of one replica, in all its lives. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct FaultyDisk(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    fault: Option<DiskFault>,
    seen: DiskSeen,
    /// How much of the log a power failure leaves, where that can be imitated.
    saved_bytes: Option<u64>,
    /// How many records a failure left of a log that could not be cut, until it is opened again.
    surviving_records: Option<usize>,
}

/// Why something was not written or flushed.
#[derive(Debug)]
pub(super) enum WriteError {
    /// The disk's fault made it fail, and what no flush has saved is lost.
    Injected(io::Error),
    /// The store failed, or the log was closed first.
    Other(io::Error),
}

impl FaultyDisk {
    /// Gives it a fault, instead of an earlier one.
    pub fn give(&self, fault: DiskFault) {
        let mut state = self.state();
        if fault == DiskFault::Heal {
            state.fault = None;
        } else {
            (state.fault, state.seen) = (Some(fault), DiskSeen::default());
        }
        self.0.changed.notify_all();
    }

    /// What the latest fault did.
    pub fn seen(&self) -> DiskSeen {
        self.state().seen
    }

    /// Leaves of a closed log what a power failure does: what was saved, and half of what was written after it.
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

    /// Takes from a closed log all that no flush has saved. A log in one file is cut now; any other keeps this many records
    /// when it is opened again.
    pub(super) fn lose_unflushed(&self, log: &Path, flushed_records: usize) {
        let mut state = self.state();
        let cut = |bytes| OpenOptions::new().write(true).open(log).and_then(|file| file.set_len(bytes));
        if state.saved_bytes.is_none_or(|bytes| cut(bytes).is_err()) {
            state.surviving_records = Some(flushed_records);
        }
    }

    /// How many records the log that is being opened may keep; none if it has lost nothing.
    pub(super) fn take_surviving_records(&self) -> Option<usize> {
        self.state().surviving_records.take()
    }

    /// That so much of the log outlives a power failure.
    pub(super) fn saved(&self, bytes: Option<u64>) {
        self.state().saved_bytes = bytes;
    }

    /// An error where nothing can be written.
    pub(super) fn room(&self) -> Result<(), WriteError> {
        let mut state = self.state();
        if state.fault != Some(DiskFault::Full) {
            return Ok(());
        }
        state.seen.failed += 1;
        Err(WriteError::Injected(io::Error::new(io::ErrorKind::StorageFull, "no space left on device")))
    }

    /// Flushes as this disk does. A log that is closing waits for nothing.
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

    /// Waits until the disk has another fault or none, the log is closing, or the time is over.
    #[allow(clippy::disallowed_methods, reason = "disks take real time")]
    fn wait(
        &self,
        mut state: MutexGuard<'_, State>,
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

    /// Has a flush that stands still look whether its log is closing.
    pub(super) fn wake(&self) {
        // With the lock, so that it can't come between a look and the wait after it.
        let _state = self.state();
        self.0.changed.notify_all();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        locked(&self.0.state)
    }
}
