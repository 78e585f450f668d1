//! What blocks of two programs are compared in, and how much each may change. Baselines, programs, protocols and the gate take
//! their tolerances from one policy.

use consensus_bench_data::results::Better;
use consensus_bench_data::summary::{AGED_COST, LONGEST_PAUSE, SETTLED_MEMORY};

use crate::policy::Policy;
use crate::report::Tier;

/// A number that blocks report.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Quantity {
    /// Its name in a block, and in the policy's rules.
    pub(crate) metric: &'static str,
    pub(crate) unit: &'static str,
    pub(crate) better: Better,
    /// Whether it depends on who else uses the machine's cores.
    pub(crate) needs_quiet: bool,
    /// The tolerated relative change; zero in the constants whose tolerance the policy sets.
    pub(crate) tolerance: f64,
}

impl Quantity {
    pub(crate) const CPU: Quantity = Quantity::lower("cpu_ns_per_commit", "ns");
    pub(crate) const THROUGHPUT: Quantity =
        Quantity { better: Better::Higher, needs_quiet: true, ..Quantity::lower("throughput_per_s", "1/s") };
    pub(crate) const P50: Quantity =
        Quantity { needs_quiet: true, ..Quantity::lower("response_ns_p50", "ns") };
    /// The p99 of a block rests on a few requests.
    pub(crate) const P99: Quantity =
        Quantity { needs_quiet: true, tolerance: 0.5, ..Quantity::lower("response_ns_p99", "ns") };
    /// The heap hardly varies.
    pub(crate) const MEMORY: Quantity =
        Quantity { tolerance: 0.02, ..Quantity::lower("own_heap_bytes", "bytes") };
    /// An outage ends with a timer, whose phase differs from block to block.
    pub(crate) const OUTAGE: Quantity =
        Quantity { tolerance: 0.1, ..Quantity::lower("unavailability_ns", "ns") };

    /// A pause is a single event, whose length varies with the caches.
    pub(crate) const PAUSE: Quantity = Quantity { tolerance: 0.5, ..Quantity::lower(LONGEST_PAUSE, "ns") };
    pub(crate) const AGED: Quantity = Quantity { tolerance: 0.15, ..Quantity::lower(AGED_COST, "ns") };
    pub(crate) const SETTLED: Quantity =
        Quantity { tolerance: 0.02, ..Quantity::lower(SETTLED_MEMORY, "bytes") };
    /// Those of a long life.
    pub(crate) const OF_LIVES: [Quantity; 3] = [Self::PAUSE, Self::AGED, Self::SETTLED];

    pub(crate) const ALL: [Quantity; 6] =
        [Self::CPU, Self::THROUGHPUT, Self::P50, Self::P99, Self::MEMORY, Self::OUTAGE];
    /// Those of every block of a load.
    pub(crate) const OF_LOADS: [Quantity; 3] = [Self::CPU, Self::THROUGHPUT, Self::P50];

    const fn lower(metric: &'static str, unit: &'static str) -> Quantity {
        Quantity { metric, unit, better: Better::Lower, needs_quiet: false, tolerance: 0.0 }
    }

    /// The same with the tolerance that a policy gives it for a protocol, unless it has its own.
    pub(crate) fn under(self, policy: &Policy, protocol: &str) -> Quantity {
        if self.tolerance > 0.0 {
            return self;
        }
        self.tolerating(policy.ruling(Tier::Paired, &row(protocol), self.metric).tolerance)
    }

    /// The same with at least this tolerance.
    pub(crate) fn tolerating(self, tolerance: f64) -> Quantity {
        Quantity { tolerance: self.tolerance.max(tolerance), ..self }
    }
}

/// The name of a protocol's row.
pub fn row(protocol: &str) -> String {
    format!("commit/{protocol}")
}
