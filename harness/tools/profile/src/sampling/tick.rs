//! The raw form of a sample, which all samplers share, and the count of samples.

use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

/// The number of samples that all samplers of this process have taken.
static TAKEN: AtomicU64 = AtomicU64::new(0);

/// Counts a sample. A signal handler may call this function.
pub(super) fn count_sample() {
    TAKEN.fetch_add(1, SeqCst);
}

/// Returns the number of samples that this process has taken since its start.
pub(crate) fn samples_taken() -> u64 {
    TAKEN.load(SeqCst)
}

/// A stack captured at a tick.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Tick {
    /// Name of the thread.
    pub(super) thread: String,
    /// The addresses, innermost first. All but the first are return addresses. A lost sample has none.
    pub(super) addresses: Vec<usize>,
    /// Whether the first address is the interrupted instruction, rather than one inside the profiler.
    pub(super) starts_at_interrupt: bool,
    /// Whether the tick is known to lie outside every [measured part](consensus_bench_run::measured_part).
    pub(super) is_unmeasured: bool,
}
