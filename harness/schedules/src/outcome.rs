//! The results of a schedule: violations of guarantees, or the reason why it did not run.

use std::fmt;

use consensus_bench_common::escape::printable;
use protocol_core::{FaultError, LaunchError};
use serde::{Deserialize, Serialize};
use thiserror::Error;

/// The reason why a schedule could not be run. A protocol's misbehaviour is a [`Violation`] instead.
#[derive(Debug, Error)]
pub enum ExploreError {
    /// The protocol can't be simulated, or not in this size.
    #[error(transparent)]
    Launch(#[from] LaunchError),
    /// The simulation does not support a kind of fault.
    #[error("the simulation can't follow the schedule: {0}")]
    Fault(#[from] FaultError),
}

/// A guarantee that a cluster provides.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Promise {
    /// No replica panics, stops by itself, fails to start from its own log, or grows its memory without bound. Each
    /// replica is also deterministic for a given seed, which is checked before a schedule is shrunk.
    Health,
    /// All replicas apply the same commands in the same slots, also across restarts. A Raft term has one leader.
    Agreement,
    /// Replicas apply only commands that clients sent, with the original payload.
    Validity,
    /// Slots ascend, terms don't fall, a command is applied twice only if a client sent it twice, and the inner states
    /// of replicas satisfy their invariants.
    Integrity,
    /// Every acknowledged command is applied on every replica. Without a shared order, this holds only for replicas
    /// that did not crash.
    Durability,
    /// Reads and writes of a register take effect one at a time, each between its request and its response.
    Linearizability,
    /// Once all faults have ended, commands are answered and replicas catch up. Without a shared order, no single
    /// command is guaranteed to reach all replicas, and it is enough that some of the new commands do.
    Liveness,
}

impl Promise {
    /// Returns whether this is a safety guarantee. Crashes and stalls are not safety violations.
    pub fn is_safety(self) -> bool {
        !matches!(self, Promise::Health | Promise::Liveness)
    }

    /// Returns whether this is a guarantee of the protocol, which all promises but health are.
    pub fn is_guarantee(self) -> bool {
        self != Promise::Health
    }

    /// Returns what a protocol did that violates this guarantee, as the predicate of a sentence.
    pub(crate) fn violated_by(self) -> &'static str {
        match self {
            Promise::Health => "failed",
            Promise::Agreement => "let its replicas disagree",
            Promise::Validity => "applied what no client sent",
            Promise::Integrity => "broke one of its own rules",
            Promise::Durability => "lost an acknowledged command",
            Promise::Linearizability => "answered reads and writes in an impossible order",
            Promise::Liveness => "stalled",
        }
    }

    /// Returns the name used in reports.
    pub fn name(self) -> &'static str {
        match self {
            Promise::Health => "health",
            Promise::Agreement => "agreement",
            Promise::Validity => "validity",
            Promise::Integrity => "integrity",
            Promise::Durability => "durability",
            Promise::Linearizability => "linearizability",
            Promise::Liveness => "liveness",
        }
    }
}

/// A violation of a guarantee.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violation {
    /// The violated guarantee.
    pub promise: Promise,
    /// The description of the violation.
    pub what: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.promise.name(), printable(&self.what))
    }
}

/// The result of running a schedule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    /// The violations, in order of occurrence. An empty list is a pass.
    pub violations: Vec<Violation>,
    /// The number of events handled, or 0 after a panic, which loses the count.
    pub events: u64,
    /// The number of commands that were acknowledged to clients.
    pub acknowledged: u64,
    /// A digest of the commands that the replicas applied, to distinguish two runs.
    pub digest: u64,
}

impl Outcome {
    /// Returns whether this guarantee was violated.
    pub fn breaks(&self, promise: Promise) -> bool {
        self.violations.iter().any(|violation| violation.promise == promise)
    }
}
