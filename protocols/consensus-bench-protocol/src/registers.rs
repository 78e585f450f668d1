//! The registers that a replica keeps beside its log, where commands have keys.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::command::CommandId;
use crate::operation::{Mix, Operation};

/// Outputs of reads that are remembered, at most. A client that asks a replica later than that has its answer from others.
const REMEMBERED: usize = 65_536;

/// What each register holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Registers {
    mix: Mix,
    /// One more than the id of the last write, by register.
    held: BTreeMap<u64, u64>,
    /// What reads gave back that have a place in the log, where replicas answer a client later than others.
    outputs: Option<BTreeMap<u64, u64>>,
}

impl Registers {
    /// Empty ones. Clients that gather answers may ask a replica for a read that it applied long ago.
    pub(crate) fn new(mix: Mix, answers_late: bool) -> Self {
        Registers { mix, held: BTreeMap::new(), outputs: answers_late.then(BTreeMap::new) }
    }

    /// Carries out a command.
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
            if outputs.len() > REMEMBERED {
                outputs.pop_first();
            }
        }
    }

    pub(crate) fn is_read(&self, id: CommandId) -> bool {
        self.mix.is_read(id)
    }

    /// What a command gives back now.
    pub(crate) fn read(&self, id: CommandId) -> u64 {
        match self.mix.operation(id) {
            Operation::Read { key } => self.held.get(&key).copied().unwrap_or_default(),
            Operation::Append | Operation::Write { .. } => 0,
        }
    }

    /// What a command gave back when it was applied; none when that is forgotten.
    pub(crate) fn output_then(&self, id: CommandId) -> Option<u64> {
        match &self.outputs {
            Some(outputs) if self.is_read(id) => outputs.get(&id.0).copied(),
            _ => Some(0),
        }
    }

    /// Register and value in turns, for a snapshot.
    pub(crate) fn words(&self) -> Vec<u64> {
        self.held.iter().flat_map(|(&key, &value)| [key, value]).collect()
    }

    /// The same registers with what a snapshot holds.
    pub(crate) fn restored(&self, words: &[u64]) -> Self {
        let held = words.chunks_exact(2).map(|pair| (pair[0], pair[1])).collect();
        Registers { mix: self.mix, held, outputs: self.outputs.as_ref().map(|_| BTreeMap::new()) }
    }
}
