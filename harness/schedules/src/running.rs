//! The registry of running schedules, which a watchdog reads from another thread.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;

use consensus_bench_common::resources::parse_schedstat;
use protocol_core::simulation::Witness;
use protocol_core::{ReplicaId, Time, locked};

use super::crash;
use super::schedule::Schedule;

/// The watchdog's polling interval.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The running schedules, or `None` until a watchdog has asked for them.
static RUNNING: Mutex<Option<Vec<Weak<RunningSchedule>>>> = Mutex::new(None);

/// The id of the latest schedule.
static LATEST_ID: AtomicU64 = AtomicU64::new(0);

/// A schedule with the name and the settings of its protocol.
pub(super) type NamedSchedule = (String, BTreeMap<String, f64>, Schedule);

/// Returns the running schedules. Only schedules that begin after the first call are included.
pub(super) fn all() -> Vec<Arc<RunningSchedule>> {
    locked(&RUNNING).get_or_insert_default().iter().filter_map(Weak::upgrade).collect()
}

/// A running schedule. The watchdog polls it until it is dropped.
pub(super) struct RunningSchedule {
    id: u64,
    /// Whether the schedule's replicas still take steps. Its final checks take a long time without any.
    has_steps: AtomicBool,
    pub(super) schedule: NamedSchedule,
    pub(super) witness: Witness,
    /// The name of the thread that started the schedule. A new thread inherits its parent's name.
    pub(super) thread: String,
    /// The number of times that the simulation has returned. This shows progress for adapters that report nothing to
    /// the witness.
    returns: AtomicU64,
    /// The file in which Linux counts how long the thread has run, and waited for a core.
    schedstat: OnceLock<PathBuf>,
    standstill: Mutex<Option<Standstill>>,
}

/// The progress at the watchdog's last poll, and the time for which it has not changed.
#[derive(Clone, Copy)]
struct Standstill {
    progress: Progress,
    length: Duration,
    /// The thread's total times when the standstill began.
    times_before: ThreadTimes,
}

/// The times of a thread. They are zero where the system does not report them.
#[derive(Clone, Copy)]
pub(super) struct ThreadTimes {
    pub(super) on_core: Duration,
    pub(super) waiting_for_core: Duration,
}

type Progress = (u64, (Time, ReplicaId));

impl RunningSchedule {
    pub(super) fn new(schedule: NamedSchedule, witness: &Witness) -> RunningSchedule {
        let thread = std::thread::current().name().unwrap_or_default().into();
        RunningSchedule {
            id: LATEST_ID.fetch_add(1, Relaxed) + 1,
            has_steps: AtomicBool::new(true),
            schedule,
            witness: witness.clone(),
            thread,
            returns: AtomicU64::new(0),
            schedstat: OnceLock::new(),
            standstill: Mutex::default(),
        }
    }

    /// Registers this thread's schedule with the watchdog, if there is one.
    pub(super) fn register(
        schedule: impl FnOnce() -> NamedSchedule,
        witness: &Witness,
    ) -> Option<Arc<RunningSchedule>> {
        let mut all = locked(&RUNNING);
        let all = all.as_mut()?;
        let running = Arc::new(RunningSchedule::new(schedule(), witness));
        all.retain(|one| one.strong_count() > 0);
        all.push(Arc::downgrade(&running));
        Some(running)
    }

    /// Notes that the calling thread runs the schedule.
    pub(super) fn move_to_this_thread(&self) {
        crash::blame(self.id);
        if let Ok(path) = Path::new("/proc/thread-self/schedstat").canonicalize() {
            self.schedstat.set(path).ok();
        }
    }

    /// Notes that only the final checks are left, which can crash but do not hang.
    pub(super) fn end_steps(&self) {
        self.has_steps.store(false, Relaxed);
    }

    pub(super) fn has_steps(&self) -> bool {
        self.has_steps.load(Relaxed)
    }

    /// Returns the way in which the schedule's thread has crashed, if it has.
    pub(super) fn crash(&self) -> Option<&'static str> {
        crash::cause_in(self.id)
    }

    pub(super) fn record_progress(&self) {
        self.returns.fetch_add(1, Relaxed);
    }

    /// Returns the time for which the schedule has made no progress. It counts polls instead of reading a clock, so a
    /// suspended process does not appear to hang.
    pub(super) fn poll(&self) -> Duration {
        let progress = (self.returns.load(Relaxed), self.witness.latest_round());
        let mut standstill = locked(&self.standstill);
        let now = match standstill.filter(|before| before.progress == progress) {
            Some(before) => Standstill { length: before.length + POLL_INTERVAL, ..before },
            None => Standstill { progress, length: Duration::ZERO, times_before: self.total_times() },
        };
        standstill.insert(now).length
    }

    /// Returns the thread's times since the standstill began.
    pub(super) fn times_in_standstill(&self) -> ThreadTimes {
        let now = self.total_times();
        let before = locked(&self.standstill).map_or(now, |standstill| standstill.times_before);
        ThreadTimes {
            on_core: now.on_core.saturating_sub(before.on_core),
            waiting_for_core: now.waiting_for_core.saturating_sub(before.waiting_for_core),
        }
    }

    fn total_times(&self) -> ThreadTimes {
        let read = |path| parse_schedstat(&std::fs::read_to_string(path).ok()?);
        let (on_core_ns, waiting_ns) = self.schedstat.get().and_then(read).unwrap_or_default();
        ThreadTimes {
            on_core: Duration::from_nanos(on_core_ns),
            waiting_for_core: Duration::from_nanos(waiting_ns),
        }
    }
}
