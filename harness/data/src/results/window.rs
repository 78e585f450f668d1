//! The window of counters from which declared formulas compute metrics, in real and in virtual time.

use consensus_bench_load::ledger::Counts;
use protocol_core::{Counters, Floors, MessageKind, Traffic};

/// The counts of a period of load. Whatever was not observed is `None`, and so is every metric that needs it.
#[derive(Clone, Copy, Debug, Default)]
pub struct Window {
    /// The length of the period.
    pub duration_ns: u64,
    /// The requests that were due in it, and the answers that arrived.
    pub requests: Counts,
    /// The commands whose costs the period has.
    pub commits: u64,
    /// The counters of all replicas.
    pub counters: Option<Counters>,
    /// The CPU time of all replicas.
    pub cpu_ns: Option<u64>,
    /// The CPU time of the load generator.
    pub generator_cpu_ns: Option<u64>,
    /// The allocations of all replicas.
    pub allocations: Option<u64>,
    /// The bytes of those allocations.
    pub allocated_bytes: Option<u64>,
}

impl Window {
    pub(super) fn traffic(&self, kind: MessageKind) -> Option<Traffic> {
        Some(self.counters?.of(kind))
    }
}

/// A count of a window, divided by another. Several windows give the quotient of the sums.
#[derive(Clone, Copy, Debug)]
pub struct Formula {
    pub(super) count: fn(&Window) -> Option<u64>,
    /// The divisor.
    pub per: Per,
    /// The theoretical minimum for a kind of protocol, with this many commands in a batch.
    pub floor: Option<fn(&Floors, f64) -> f64>,
    /// The only clock whose runs have the metric, or `None` if those of both do.
    pub(super) only_in: Option<TimeBase>,
    /// Whether a value of 0 says that the protocol has no such thing, and is left out.
    pub omits_zero: bool,
}

/// The clock of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum TimeBase {
    Real,
    Virtual,
}

/// The divisor of a formula.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Per {
    Commit,
    Request,
    Second,
    Proposal,
    WakeUp,
}

impl Formula {
    /// Returns the count and its divisor in a window.
    pub fn fraction(&self, window: &Window) -> Option<(f64, f64)> {
        let divisor = match self.per {
            Per::Commit => window.commits as f64,
            Per::Request => window.requests.due as f64,
            Per::Second => window.duration_ns as f64 / 1e9,
            Per::Proposal => window.counters?.proposals as f64,
            Per::WakeUp => window.counters?.wake_ups as f64,
        };
        Some(((self.count)(window)? as f64, divisor))
    }
}
