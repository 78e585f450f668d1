//! Reads a log into the parts that a restart needs.

use std::collections::BTreeMap;
use std::sync::Arc;

use malachitebft_core_types::Value;
use protocol_core::LaunchError;

use crate::context::{Batch, BatchId, Height};
use crate::messages::{Decision, Snapshot};
use crate::records::Record;

/// The contents of a log, grouped for recovery.
pub(crate) struct Recovery {
    /// The last snapshot.
    pub(crate) snapshot: Option<Snapshot>,
    /// The decisions after the snapshot.
    pub(crate) decisions: Vec<Arc<Decision>>,
    /// The messages and timeouts of the heights that are not decided yet.
    pub(crate) records: Vec<Record>,
}

impl Recovery {
    /// Groups the records of a log. Returns `None` if the log is empty.
    pub(crate) fn from_records(records: Vec<Record>) -> Result<Option<Recovery>, LaunchError> {
        if records.is_empty() {
            return Ok(None);
        }
        let mut recovery = Recovery { snapshot: None, decisions: Vec::new(), records: Vec::new() };
        let mut proposed: BTreeMap<BatchId, Batch> = BTreeMap::new();
        for record in records {
            match record {
                // A snapshot may precede older records that were written in the same round.
                Record::Snapshot(Snapshot { height, .. }) if recovery.is_covered(height) => {}
                Record::Snapshot(snapshot) => {
                    recovery =
                        Recovery { snapshot: Some(snapshot), decisions: Vec::new(), records: Vec::new() };
                }
                Record::Decided { height, .. } if recovery.is_covered(height) => {}
                Record::Learned(Decision { height, .. }) if recovery.is_covered(height) => {}
                Record::Decided { height, round, batch, certificate } => {
                    let Some(batch) = proposed.remove(&batch) else {
                        return Err(LaunchError::Library(format!(
                            "the log is damaged: batch {batch} was decided at height {height} but is missing from the log"
                        )));
                    };
                    recovery.decide(Decision { height, round, batch, certificate });
                    proposed.clear();
                }
                Record::Learned(decision) => {
                    recovery.decide(decision);
                    proposed.clear();
                }
                record => {
                    if let Record::Proposal(proposal) = &record {
                        let batch = &proposal.message.batch;
                        proposed.insert(batch.id(), batch.clone());
                    }
                    recovery.records.push(record);
                }
            }
        }
        Ok(Some(recovery))
    }

    /// Returns whether the snapshot already covers `height`.
    fn is_covered(&self, height: Height) -> bool {
        self.snapshot.as_ref().is_some_and(|snapshot| height <= snapshot.height)
    }

    fn decide(&mut self, decision: Decision) {
        let next: Height = Height(decision.height.0 + 1);
        self.records.retain(|record| record.height() >= next);
        self.decisions.push(Arc::new(decision));
    }
}
