//! The quantities in which blocks are compared, and their tolerances. Comparisons of baselines, programs and protocols,
//! and the gate, all take their tolerances from one policy.

use consensus_bench_data::results::Better;
use consensus_bench_data::summary::{AGED_COST, LONGEST_PAUSE, SETTLED_MEMORY};

/// A number that blocks report.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Quantity {
    /// Its name in a block, and in the policy's rules.
    pub metric: &'static str,
    /// The unit.
    pub unit: &'static str,
    /// The direction in which it is better.
    pub better: Better,
    /// Whether other load on the machine's cores affects the quantity.
    pub needs_quiet: bool,
    /// The tolerated relative change; zero in the constants whose tolerance the policy sets.
    pub tolerance: f64,
}

impl Quantity {
    /// The CPU time per commit.
    pub const CPU: Quantity = Quantity::lower_is_better("cpu_ns_per_commit", "ns");
    /// The commits per second.
    pub const THROUGHPUT: Quantity = Quantity {
        better: Better::Higher,
        needs_quiet: true,
        ..Quantity::lower_is_better("throughput_per_s", "1/s")
    };
    /// The median response time.
    pub const P50: Quantity =
        Quantity { needs_quiet: true, ..Quantity::lower_is_better("response_ns_p50", "ns") };
    /// The p99 of a block depends on a few requests.
    pub const P99: Quantity =
        Quantity { needs_quiet: true, tolerance: 0.5, ..Quantity::lower_is_better("response_ns_p99", "ns") };
    /// The heap hardly varies.
    pub const MEMORY: Quantity =
        Quantity { tolerance: 0.02, ..Quantity::lower_is_better("own_heap_bytes", "bytes") };
    /// An outage ends with a timer, whose phase differs from block to block.
    pub const OUTAGE: Quantity =
        Quantity { tolerance: 0.1, ..Quantity::lower_is_better("unavailability_ns", "ns") };

    /// A pause is a single event, whose length varies with the caches.
    pub const PAUSE: Quantity = Quantity { tolerance: 0.5, ..Quantity::lower_is_better(LONGEST_PAUSE, "ns") };
    /// The CPU time per commit late in a long life.
    pub const AGED_CPU: Quantity = Quantity { tolerance: 0.15, ..Quantity::lower_is_better(AGED_COST, "ns") };
    /// The heap late in a long life.
    pub const SETTLED_HEAP: Quantity =
        Quantity { tolerance: 0.02, ..Quantity::lower_is_better(SETTLED_MEMORY, "bytes") };
    /// The quantities of a long life.
    pub const LIFE_QUANTITIES: [Quantity; 3] = [Self::PAUSE, Self::AGED_CPU, Self::SETTLED_HEAP];

    pub(super) const ALL: [Quantity; 6] =
        [Self::CPU, Self::THROUGHPUT, Self::P50, Self::P99, Self::MEMORY, Self::OUTAGE];
    /// The quantities of every block with a load.
    pub const LOAD_QUANTITIES: [Quantity; 3] = [Self::CPU, Self::THROUGHPUT, Self::P50];

    const fn lower_is_better(metric: &'static str, unit: &'static str) -> Quantity {
        Quantity { metric, unit, better: Better::Lower, needs_quiet: false, tolerance: 0.0 }
    }

    /// Returns the quantity with at least this tolerance.
    pub fn with_min_tolerance(self, tolerance: f64) -> Quantity {
        Quantity { tolerance: self.tolerance.max(tolerance), ..self }
    }
}
