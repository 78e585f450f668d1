//! The registers that a replica keeps beside its log if commands have keys.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::command::CommandId;
use crate::operation::{Mix, Operation};

/// The maximum number of stored read outputs. A client whose request arrives after the output was evicted gets its
/// answer from other replicas.
const MAX_STORED_OUTPUTS: usize = 65_536;

/// The values of all registers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Registers {
    mix: Mix,
    /// The id of each register's last write, plus one.
    held: BTreeMap<u64, u64>,
    /// The outputs of reads that went through the log, by command id. They are stored only if requests can reach some
    /// replicas late.
    outputs: Option<BTreeMap<u64, u64>>,
}

impl Registers {
    /// Creates empty registers. `answers_late` is for clients that collect several answers, and so may ask a replica
    /// for a read that it applied long ago.
    pub(crate) fn new(mix: Mix, answers_late: bool) -> Self {
        Registers { mix, held: BTreeMap::new(), outputs: answers_late.then(BTreeMap::new) }
    }

    /// Executes a command.
    pub(crate) fn apply(&mut self, id: CommandId) {
        let key = match self.mix.operation(id) {
            Operation::Append => return,
            Operation::Write { key } => {
                self.held.insert(key, id.0 + 1);
                return;
            }
            Operation::Read { key } => key,
        };
        let held = self.held.get(&key).copied().unwrap_or_default();
        if let Some(outputs) = &mut self.outputs {
            outputs.insert(id.0, held);
            if outputs.len() > MAX_STORED_OUTPUTS {
                outputs.pop_first();
            }
        }
    }

    pub(crate) fn is_read(&self, id: CommandId) -> bool {
        self.mix.is_read(id)
    }

    /// Returns the output that a command would have now.
    pub(crate) fn read(&self, id: CommandId) -> u64 {
        match self.mix.operation(id) {
            Operation::Read { key } => self.held.get(&key).copied().unwrap_or_default(),
            Operation::Append | Operation::Write { .. } => 0,
        }
    }

    /// Returns the output that a command had when it was applied, or `None` if it is no longer stored.
    pub(crate) fn recorded_output(&self, id: CommandId) -> Option<u64> {
        match &self.outputs {
            Some(outputs) if self.is_read(id) => outputs.get(&id.0).copied(),
            _ => Some(0),
        }
    }

    /// Returns alternating keys and values, for a snapshot.
    pub(crate) fn to_words(&self) -> Vec<u64> {
        self.held.iter().flat_map(|(&key, &value)| [key, value]).collect()
    }

    /// Returns registers with the same configuration and the values from a snapshot.
    pub(crate) fn with_words(&self, words: &[u64]) -> Self {
        let held = words.chunks_exact(2).map(|pair| (pair[0], pair[1])).collect();
        Registers { mix: self.mix, held, outputs: self.outputs.as_ref().map(|_| BTreeMap::new()) }
    }
}
