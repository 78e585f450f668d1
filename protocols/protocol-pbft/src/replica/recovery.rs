//! A replica's log on disk, and recovery from it.
//!
//! Before a replica sends PRE-PREPARE or PREPARE, it records the batch and its acceptance. Before COMMIT, it records
//! that the batch is prepared. It also records VIEW-CHANGE and NEW-VIEW before sending them. It therefore never
//! contradicts a message that it sent before a crash. It restarts from its last stable checkpoint, and executes again
//! the later batches that its peers report as committed.

use protocol_core::LaunchError;

use crate::certificates::NewView;
use crate::log::{Content, Request};
use crate::messages::Vote;
use crate::records::Record;
use crate::replica::{Out, PbftReplica};

impl NewView {
    /// Returns the highest sequence number that this NEW-VIEW decides, by its checkpoint or by its chosen batches.
    pub(crate) fn settled(&self) -> u64 {
        let stable = self.changes.iter().map(|change| change.low()).max().unwrap_or(0);
        self.chosen.last().map_or(stable, |&(seq, _)| seq.max(stable))
    }
}

impl PbftReplica {
    /// Restores the replica's state from the records of its log.
    pub(crate) fn recover(&mut self, records: Vec<Record>) -> Result<(), LaunchError> {
        for record in records {
            match record {
                Record::ViewChange(change) => {
                    self.view = change.view;
                    self.active = false;
                    self.changes[self.id.index()] = Some(change);
                }
                Record::NewView(new_view) => {
                    self.view = new_view.view;
                    self.active = true;
                    self.settled = new_view.settled();
                    self.new_view = Some(new_view);
                }
                Record::PrePrepared(Vote { view, seq, digest }) => {
                    if let Some(slot) = self.log.entry(seq) {
                        slot.preprepare(view, digest);
                    }
                }
                Record::Prepared(Vote { view, seq, digest }) => {
                    if let Some(slot) = self.log.entry(seq) {
                        slot.prepared = Some((view, digest));
                    }
                }
                Record::Content(seq, batch, requests) => {
                    let mut content = Content::new(batch);
                    for (place, command) in requests {
                        // A request is logged only after it has matched its entry, so it is not hashed again.
                        let Some(entry) = content.batch.entry(place as usize) else { continue };
                        let Some(opened) = self.seal.open_with(&command, &self.keys, |_| entry.digest) else {
                            continue;
                        };
                        let request = Request { command, authentic: opened.authentic };
                        if let Some(here) = content.requests.get_mut(place as usize) {
                            *here = Some(request);
                        }
                    }
                    let Content { requests, missing, .. } = &mut content;
                    missing.retain(|&place| requests[place as usize].is_none());
                    if let Some(slot) = self.log.entry(seq)
                        && slot.content(&content.batch.digest()).is_none()
                    {
                        slot.contents.push(content);
                    }
                }
                // A rewritten log begins with a newer checkpoint, which older records of the same round may follow.
                Record::Stable(certificate, _) if certificate.seq <= self.log.low() => {}
                Record::Stable(certificate, snapshot) => {
                    if !self.load_snapshot(&snapshot) {
                        let fault = "the log's last stable checkpoint holds no state of the application";
                        return Err(LaunchError::Library(fault.to_string()));
                    }
                    self.executed = certificate.seq;
                    self.log.advance(certificate.seq);
                    self.checkpoints.stable = Some((certificate, snapshot));
                }
            }
        }
        self.resume_view();
        Ok(())
    }

    /// Restores this replica's own votes in its current view.
    fn resume_view(&mut self) {
        let me = self.id;
        let view = self.view;
        let primary = self.primary();
        self.next = self.settled.max(self.executed) + 1;
        if !self.active {
            return;
        }
        for (seq, slot) in self.log.iter_mut() {
            let Some(&(digest, _)) = slot.preprepared.iter().find(|(_, of)| *of == view) else { continue };
            slot.proposal = Some(digest);
            slot.sent_prepare = true;
            self.next = self.next.max(seq + 1);
            if primary != me {
                slot.prepares.cast(view, digest, me);
            }
            if slot.prepared == Some((view, digest)) {
                slot.sent_commit = true;
                slot.commits.cast(view, digest, me);
            }
        }
    }

    /// Restores the application's state from the last stable checkpoint.
    pub(crate) fn restore_application(&mut self, out: &mut Out) {
        if let Some((_, snapshot)) = &self.checkpoints.stable {
            out.restore(snapshot.clone());
        }
        self.adopt_chosen(out);
    }

    /// Replaces the log with only the records that a restart needs.
    pub(crate) fn rewrite_log(&mut self, out: &mut Out) {
        if !self.options.durable {
            return;
        }
        let own_change = self.changes[self.id.index()].clone().filter(|_| !self.active);
        let mut records: Vec<Record> = self.new_view.clone().map(Record::NewView).into_iter().collect();
        records.extend(own_change.map(Record::ViewChange));
        let stable = self.checkpoints.stable.clone();
        records.extend(stable.map(|(certificate, snapshot)| Record::Stable(certificate, snapshot)));
        for (seq, slot) in self.log.iter() {
            records.extend(slot.contents.iter().map(|content| content.record(seq)));
            let vote = |(digest, view)| Vote { view, seq, digest };
            records.extend(slot.preprepared.iter().copied().map(vote).map(Record::PrePrepared));
            let prepared = slot.prepared.map(|(view, digest)| Vote { view, seq, digest });
            records.extend(prepared.map(Record::Prepared));
        }
        self.durability.bytes = 0;
        self.durability.mark_dirty();
        out.checkpoint(records);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use protocol_core::{Application, Boot, ReplicaId, SimulationSpec};

    use super::*;
    use crate::authenticator::Digest;
    use crate::certificates::Certificate;
    use crate::{Pbft, SignatureScheme};

    #[test]
    fn an_older_checkpoint_behind_a_rewritten_log_is_ignored() {
        let spec = SimulationSpec::uniform(4, Duration::from_millis(1), 1);
        let setup = Pbft::MAC.simulated_setup(&spec, SignatureScheme::Ideal).unwrap();
        let stable = |seq| {
            let (_, snapshot) = Application::default().snapshot();
            Record::Stable(
                Arc::new(Certificate { seq, state: Digest::of(&snapshot), votes: Vec::new() }),
                snapshot,
            )
        };
        let records = vec![stable(23), stable(22)];
        let boot = Boot { id: ReplicaId(0), replicas: 4, application: Application::default(), records };
        let replica = PbftReplica::new(boot, &setup).unwrap();
        assert_eq!((replica.executed, replica.log.low()), (23, 23));
    }
}
