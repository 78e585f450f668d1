//! The linger time, for which requests wait for a batch to fill, and the thread that ends the wait. Tokio's timers have
//! a resolution of one millisecond, and the linger time is often a tenth of that.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use crate::network::DelayLine;
use crate::replica::{ReplicaId, Time};

type Wake = dyn Fn(ReplicaId) + Send + Sync;

/// The linger timer that all replicas of a cluster share.
pub(super) struct Linger {
    ns: AtomicU64,
    epoch: Instant,
    line: OnceLock<DelayLine>,
    wake: Arc<Wake>,
}

impl Linger {
    /// Creates a timer with a linger time of `us` microseconds. `wake` makes a replica check its requests again. No
    /// thread is started while the linger time is zero.
    pub(super) fn start(us: f64, epoch: Instant, wake: Arc<Wake>) -> std::io::Result<Self> {
        let linger = Linger { ns: AtomicU64::new(0), epoch, line: OnceLock::new(), wake };
        linger.set(us)?;
        Ok(linger)
    }

    /// Changes the linger time. Requests that are already waiting keep their old deadline.
    pub(super) fn set(&self, us: f64) -> std::io::Result<()> {
        let ns = (us * 1e3) as u64;
        if ns > 0 && self.line.get().is_none() {
            let wake = self.wake.clone();
            // If two callers race, the loser drops its idle thread.
            self.line
                .set(DelayLine::start(self.epoch, Box::new(move |index| wake(ReplicaId(index as u32))))?)
                .ok();
        }
        self.ns.store(ns, Relaxed);
        Ok(())
    }

    /// Returns the linger time.
    pub(super) fn duration(&self) -> Duration {
        Duration::from_nanos(self.ns.load(Relaxed))
    }

    /// Wakes a replica at time `at`.
    pub(super) fn wake_at(&self, id: ReplicaId, at: Time) {
        if let Some(line) = self.line.get() {
            line.hold(at.0, id.index());
        }
    }
}
