//! The quantities in which blocks are compared, and their tolerances. Comparisons of baselines, programs and protocols,
//! and the gate, all take their tolerances from one policy.

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::Better;

/// A number that blocks report.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct BlockQuantity {
    /// The metric that blocks report, and that the policy's rules name.
    pub metric: &'static Key,
    /// The unit.
    pub unit: &'static str,
    /// The direction in which it is better.
    pub better: Better,
    /// Whether other load on the machine's cores affects the quantity.
    pub needs_quiet: bool,
    /// The tolerated relative change; zero in the constants whose tolerance the policy sets.
    pub tolerance: f64,
}

impl BlockQuantity {
    /// The CPU time per commit.
    pub const CPU: BlockQuantity = BlockQuantity::lower_is_better(metric::CPU_NS_PER_COMMIT, "ns");
    /// The CPU time of a workload.
    pub const WORKLOAD_CPU: BlockQuantity = BlockQuantity::lower_is_better(metric::TOTAL_CPU_NS, "ns");
    /// The commits per second.
    pub const THROUGHPUT: BlockQuantity = BlockQuantity {
        better: Better::Higher,
        needs_quiet: true,
        ..BlockQuantity::lower_is_better(metric::THROUGHPUT_PER_S, "1/s")
    };
    /// The median response time.
    pub const P50: BlockQuantity =
        BlockQuantity { needs_quiet: true, ..BlockQuantity::lower_is_better(metric::RESPONSE_NS_P50, "ns") };
    /// The p99 of a block depends on a few requests.
    pub const P99: BlockQuantity = BlockQuantity {
        needs_quiet: true,
        tolerance: 0.5,
        ..BlockQuantity::lower_is_better(metric::RESPONSE_NS_P99, "ns")
    };
    /// The heap hardly varies.
    pub const MEMORY: BlockQuantity =
        BlockQuantity { tolerance: 0.02, ..BlockQuantity::lower_is_better(metric::OWN_HEAP_BYTES, "bytes") };
    /// An outage ends with a timer, whose phase differs from block to block.
    pub const OUTAGE: BlockQuantity =
        BlockQuantity { tolerance: 0.1, ..BlockQuantity::lower_is_better(metric::UNAVAILABILITY_NS, "ns") };

    /// A pause is a single event, whose length varies with the caches.
    pub const PAUSE: BlockQuantity =
        BlockQuantity { tolerance: 0.5, ..BlockQuantity::lower_is_better(metric::LONGEST_PAUSE_NS, "ns") };
    /// The CPU time per commit late in a long life.
    pub const AGED_CPU: BlockQuantity =
        BlockQuantity { tolerance: 0.15, ..BlockQuantity::lower_is_better(metric::AGED_NS_PER_COMMIT, "ns") };
    /// The heap late in a long life.
    pub(crate) const SETTLED_HEAP: BlockQuantity = BlockQuantity {
        tolerance: 0.02,
        ..BlockQuantity::lower_is_better(metric::SETTLED_HEAP_BYTES, "bytes")
    };
    /// The quantities of a long life.
    pub const LIFE_QUANTITIES: [BlockQuantity; 3] = [Self::PAUSE, Self::AGED_CPU, Self::SETTLED_HEAP];

    /// The quantities of blocks.
    pub const ALL: [BlockQuantity; 6] =
        [Self::CPU, Self::THROUGHPUT, Self::P50, Self::P99, Self::MEMORY, Self::OUTAGE];
    /// The quantities of every block with a load.
    pub const LOAD_QUANTITIES: [BlockQuantity; 3] = [Self::CPU, Self::THROUGHPUT, Self::P50];

    const fn lower_is_better(metric: &'static Key, unit: &'static str) -> BlockQuantity {
        BlockQuantity { metric, unit, better: Better::Lower, needs_quiet: false, tolerance: 0.0 }
    }

    /// Returns the quantity with at least this tolerance.
    pub fn with_min_tolerance(self, tolerance: f64) -> BlockQuantity {
        BlockQuantity { tolerance: self.tolerance.max(tolerance), ..self }
    }
}
