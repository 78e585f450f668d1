//! The quantities in which blocks are compared, and their tolerances. Comparisons of baselines, programs and protocols,
//! and the gate, all take their tolerances from one policy.

use consensus_bench_data::metric::{self, Form, Key, Quantity};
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
    pub const CPU: BlockQuantity = BlockQuantity::of(metric::CPU_NS_PER_COMMIT);
    /// The CPU time of a workload.
    pub const WORKLOAD_CPU: BlockQuantity = BlockQuantity::of(metric::TOTAL_CPU_NS);
    /// The commits per second.
    pub const THROUGHPUT: BlockQuantity = BlockQuantity::of(metric::THROUGHPUT_PER_S);
    /// The median response time.
    pub const P50: BlockQuantity = BlockQuantity::of(metric::RESPONSE_NS_P50);
    /// The p99 of the response time.
    pub const P99: BlockQuantity = BlockQuantity::of(metric::RESPONSE_NS_P99);
    /// The share of the requests that were answered.
    pub const SUCCESS: BlockQuantity = BlockQuantity::of(metric::SUCCESS_RATIO);
    /// The heap after a fixed number of commands.
    pub const MEMORY: BlockQuantity = BlockQuantity::of(metric::OWN_HEAP_BYTES);
    /// The outage after a crash of the leader.
    pub const OUTAGE: BlockQuantity = BlockQuantity::of(metric::UNAVAILABILITY_NS);

    /// The longest pause of a long life.
    pub const PAUSE: BlockQuantity = BlockQuantity::of(metric::LONGEST_PAUSE_NS);
    /// The CPU time per commit late in a long life.
    pub const AGED_CPU: BlockQuantity = BlockQuantity::of(metric::AGED_NS_PER_COMMIT);
    /// The heap late in a long life.
    pub(crate) const SETTLED_HEAP: BlockQuantity = BlockQuantity::of(metric::SETTLED_HEAP_BYTES);
    /// The quantities of a long life.
    pub const LIFE_QUANTITIES: [BlockQuantity; 3] = [Self::PAUSE, Self::AGED_CPU, Self::SETTLED_HEAP];

    /// The quantities of blocks.
    pub const ALL: [BlockQuantity; 6] =
        [Self::CPU, Self::THROUGHPUT, Self::P50, Self::P99, Self::MEMORY, Self::OUTAGE];
    /// The quantities of every block with a load.
    pub const LOAD_QUANTITIES: [BlockQuantity; 3] = [Self::CPU, Self::THROUGHPUT, Self::P50];

    /// Returns a metric as it is declared.
    pub(crate) const fn of(metric: &'static Key) -> BlockQuantity {
        let &Quantity { unit, better, needs_quiet, tolerance, .. } = metric.quantity();
        BlockQuantity { metric, unit, better, needs_quiet, tolerance }
    }

    /// Returns whether the quantity is a share of the requests, and no cost.
    pub(crate) fn is_share(&self) -> bool {
        self.metric.quantity().form == Form::Share
    }

    /// Returns the quantity with at least this tolerance of costs, which leaves a share as it is.
    pub fn with_min_tolerance(self, tolerance: f64) -> BlockQuantity {
        if self.is_share() {
            return self;
        }
        BlockQuantity { tolerance: self.tolerance.max(tolerance), ..self }
    }
}
