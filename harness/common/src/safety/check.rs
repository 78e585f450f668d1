//! The outcome of a run's safety check, as stored in results.

use serde::{Deserialize, Serialize};

/// The safety check of a run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct Safety {
    /// Whether the check ran. No numbers are reported without it.
    pub checked: bool,
    /// A description of each violation.
    pub violations: Vec<String>,
    /// Commands sent.
    pub submitted: u64,
    /// Commands acknowledged to clients.
    pub acknowledged: u64,
    /// The highest number of commands that any replica applied.
    pub applied: u64,
    /// Deliveries that had no effect because they repeated a command that a client had resent.
    pub duplicates: u64,
    /// Replicas that were compared.
    pub replicas: usize,
    /// The highest number of acknowledged commands that any one replica did not apply.
    #[serde(default)]
    pub lost: u64,
    /// Commands that were delivered again although no client had resent them.
    #[serde(default)]
    pub applied_twice: u64,
    /// The result of the linearizability check, for a protocol with registers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registers: Option<RegisterCheck>,
}

impl Safety {
    /// Merges the check of another cluster of the same result.
    pub fn include(&mut self, other: Safety) {
        let first = !self.checked && self.violations.is_empty();
        self.checked = other.checked && (first || self.checked);
        self.violations.extend(other.violations);
        self.submitted += other.submitted;
        self.acknowledged += other.acknowledged;
        self.applied += other.applied;
        self.duplicates += other.duplicates;
        self.replicas = self.replicas.max(other.replicas);
        self.lost += other.lost;
        self.applied_twice += other.applied_twice;
        if let Some(registers) = other.registers {
            self.registers.get_or_insert_default().include(registers);
        }
    }
}

/// The result of checking every answered operation on every register for linearizability.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct RegisterCheck {
    /// Whether the protocol guarantees linearizability. If it does, a violated key makes the run unsafe.
    pub linearizable: bool,
    /// Operations that were answered, and checked.
    pub operations: u64,
    /// The number of registers that the operations accessed.
    pub keys: u64,
    /// The number of registers that are not linearizable.
    pub violated_keys: u64,
    /// A lower bound on the number of reads that returned an old value although a newer write had been answered before
    /// they began.
    pub stale_reads: u64,
}

impl RegisterCheck {
    /// Merges the check of another cluster.
    pub(crate) fn include(&mut self, other: RegisterCheck) {
        self.linearizable |= other.linearizable;
        self.operations += other.operations;
        self.keys += other.keys;
        self.violated_keys += other.violated_keys;
        self.stale_reads += other.stale_reads;
    }
}
