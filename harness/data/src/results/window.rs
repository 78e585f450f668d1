//! The window of counters from which declared formulas compute metrics, in real and in virtual time.

use consensus_bench_load::ledger::Counts;
use protocol_core::{Counters, Floors, MessageKind, Traffic};

use super::key::Key;
use super::metrics;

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

    /// Returns the value of a metric, or `None` if it has no formula or the window lacks what that needs.
    pub fn value(&self, key: &Key) -> Option<f64> {
        let (count, divisor) = key.quantity().formula?.fraction(self)?;
        Some(count / divisor).filter(|value| value.is_finite())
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

    /// Returns the metrics that runs in this clock compute from windows, with their formulas, in the order of the declarations.
    pub fn all_in(clock: TimeBase) -> impl Iterator<Item = (&'static Key, Formula)> {
        let with_formula = metrics::all_keys().filter_map(|key| Some((key, key.quantity().formula?)));
        with_formula.filter(move |(_, formula)| formula.only_in.is_none_or(|only| only == clock))
    }

    /// Returns the metrics of this clock that are costs of a commit.
    pub fn costs_in(clock: TimeBase) -> impl Iterator<Item = &'static Key> {
        Formula::all_in(clock).filter(|(_, formula)| formula.per == Per::Commit).map(|(key, _)| key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formulas_divide_the_counts_of_a_window() {
        let mut counters =
            Counters { syncs: 30, proposals: 25, proposed_commands: 100, ..Counters::default() };
        counters.traffic[MessageKind::Protocol.index()] = Traffic { messages: 400, bytes: 8_000 };
        counters.traffic[MessageKind::Heartbeat.index()] = Traffic { messages: 10, bytes: 50 };
        let window = Window {
            duration_ns: 500_000_000,
            requests: Counts { due: 125, answered: 100, failed: 25, timed_out: 0, arrived: 100 },
            commits: 100,
            counters: Some(counters),
            cpu_ns: Some(70_000),
            ..Window::default()
        };

        for (key, expected) in [
            (metrics::THROUGHPUT_PER_S, Some(200.0)),
            (metrics::SUCCESS_RATIO, Some(0.8)),
            (metrics::CPU_NS_PER_COMMIT, Some(700.0)),
            (metrics::MESSAGES_PER_COMMIT, Some(4.0)),
            (metrics::BYTES_PER_COMMIT, Some(80.0)),
            (metrics::SYNCS_PER_COMMIT, Some(0.3)),
            (metrics::COMMANDS_PER_PROPOSAL, Some(4.0)),
            (metrics::HEARTBEATS_PER_S, Some(20.0)),
            (metrics::ALLOCATIONS_PER_COMMIT, None),
            (metrics::MESSAGES_PER_WAKE_UP, None),
        ] {
            assert_eq!(window.value(key), expected, "{key}");
        }
    }
}
