//! What can come of a schedule: promises that were kept or broken, or a reason why it did not run.

use std::fmt;

use consensus_bench_data::output::printable;
use protocol_core::{FaultError, LaunchError};
use serde::{Deserialize, Serialize};
use thiserror::Error;

/// Why a schedule could not be run. What a protocol does wrong is a [`Violation`] instead.
#[derive(Debug, Error)]
pub enum ExploreError {
    /// The protocol can't be simulated, or not in this size.
    #[error(transparent)]
    Launch(#[from] LaunchError),
    /// The simulation refuses a kind of fault.
    #[error("the simulation can't follow the schedule: {0}")]
    Fault(#[from] FaultError),
}

/// What a cluster promises.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Promise {
    /// No replica panics, stops by itself, fails to start from its own log, or keeps ever more memory; and each does the same again under the
    /// same seed, which is looked at before a schedule is made smaller.
    Health,
    /// All replicas apply the same commands in the same slots, in all their lives; and a term of Raft has one leader.
    Agreement,
    /// Only what clients sent is applied, with the payload that they sent.
    Validity,
    /// Slots ascend, terms don't fall, a command comes twice only if a client sent it twice, and the inner states that replicas
    /// show keep their invariants.
    Integrity,
    /// What was acknowledged is applied on every replica; where replicas share no order, on every one that
    /// did not crash.
    Durability,
    /// Reads and writes of a register take effect one after the other, each while it is under way.
    Linearizability,
    /// Once all faults have ended, commands are answered and replicas catch up. Where replicas share no
    /// order, no single command is promised to reach them all, and it is enough that some of the new ones
    /// do.
    Liveness,
}

impl Promise {
    /// Whether breaking it is a safety violation. A crash and a stall are none.
    pub fn is_safety(self) -> bool {
        !matches!(self, Promise::Health | Promise::Liveness)
    }

    /// The name in reports.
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

/// A broken promise.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violation {
    /// Which.
    pub promise: Promise,
    /// How it was broken.
    pub what: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.promise.name(), printable(&self.what))
    }
}

/// What came of a schedule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    /// Broken promises, the first one first; none is a pass.
    pub violations: Vec<Violation>,
    /// Events that were handled; 0 after a panic, which takes the count with it.
    pub events: u64,
    /// Commands that were acknowledged to clients.
    pub acknowledged: u64,
    /// Digest of what the replicas applied: distinguishes two runs.
    pub digest: u64,
}

impl Outcome {
    /// Whether this promise was broken.
    pub fn breaks(&self, promise: Promise) -> bool {
        self.violations.iter().any(|violation| violation.promise == promise)
    }
}
