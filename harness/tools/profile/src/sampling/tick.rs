//! The raw form of a sample, which all samplers share.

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
