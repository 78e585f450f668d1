//! Marks the time in which a benchmark does its measured work, so that a profiler can leave out its preparation and its
//! checks. The mark belongs to the process, because a cluster may work on other threads than its benchmark.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

static BEGUN: AtomicU64 = AtomicU64::new(0);
static ENDED: AtomicU64 = AtomicU64::new(0);

/// Runs `work` as a measured part.
pub fn measured_part<T>(work: impl FnOnce() -> T) -> T {
    /// Ends the part, also if `work` panics.
    struct Part;
    impl Drop for Part {
        fn drop(&mut self) {
            ENDED.fetch_add(1, Relaxed);
        }
    }
    BEGUN.fetch_add(1, Relaxed);
    let _part = Part;
    work()
}

/// Returns whether a measured part is running. A signal handler may call this.
pub fn is_running() -> bool {
    BEGUN.load(Relaxed) > ENDED.load(Relaxed)
}

/// Returns the number of measured parts that have begun.
pub fn count() -> u64 {
    BEGUN.load(Relaxed)
}
