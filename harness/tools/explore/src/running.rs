//! The schedules that run now, as a watchdog on another thread sees them.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use protocol_core::simulation::Witness;
use protocol_core::{ReplicaId, Time, locked};

use super::timeline::Timeline;

/// The time between two looks of the watchdog.
pub(super) const LOOK_EVERY: Duration = Duration::from_millis(500);

/// `None` until a watchdog has asked for them.
static RUNNING: Mutex<Option<Vec<Weak<Running>>>> = Mutex::new(None);

/// A schedule with the name and the settings of its protocol.
pub(super) type Named = (String, BTreeMap<String, f64>, Timeline);

/// Returns the schedules that run now. Only those that begin after the first call are known.
pub(super) fn all() -> Vec<Arc<Running>> {
    locked(&RUNNING).get_or_insert_default().iter().filter_map(Weak::upgrade).collect()
}

/// A schedule that runs. The watchdog looks at it until it is dropped.
pub(super) struct Running {
    pub(super) schedule: Named,
    pub(super) witness: Witness,
    pub(super) thread: String,
    /// Counts how often the simulation has returned, for adapters that tell the witness nothing.
    returns: AtomicU64,
    /// The progress at the watchdog's last look, and for how long it has been the same.
    seen: Mutex<Option<(Progress, Duration)>>,
}

type Progress = (u64, (Time, ReplicaId));

impl Running {
    pub(super) fn new(schedule: Named, witness: &Witness) -> Running {
        let thread = std::thread::current().name().unwrap_or_default().into();
        Running {
            schedule,
            witness: witness.clone(),
            thread,
            returns: AtomicU64::new(0),
            seen: Mutex::default(),
        }
    }

    /// Shows the schedule of this thread to the watchdog, if there is one.
    pub(super) fn begin(schedule: impl FnOnce() -> Named, witness: &Witness) -> Option<Arc<Running>> {
        let mut all = locked(&RUNNING);
        let all = all.as_mut()?;
        let running = Arc::new(Running::new(schedule(), witness));
        all.retain(|one| one.strong_count() > 0);
        all.push(Arc::downgrade(&running));
        Some(running)
    }

    pub(super) fn has_returned(&self) {
        self.returns.fetch_add(1, Relaxed);
    }

    /// Returns for how long the schedule has stood still. It counts looks instead of reading a clock, so a process that was
    /// suspended does not seem to hang.
    pub(super) fn look(&self) -> Duration {
        let progress = (self.returns.load(Relaxed), self.witness.latest_round());
        let mut seen = locked(&self.seen);
        let before = seen.filter(|(before, _)| *before == progress);
        seen.insert((progress, before.map_or(Duration::ZERO, |(_, still)| still + LOOK_EVERY))).1
    }
}
