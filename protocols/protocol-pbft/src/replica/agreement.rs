//! The three phases, and execution (OSDI '99 §4.2).

use protocol_core::{ReplicaId, Slot};

use crate::authenticator::Digest;
use crate::batch::Batch;
use crate::log::{Content, VoteOutcome};
use crate::messages::{Body, Vote, primary_of};
use crate::records::Record;
use crate::replica::{Out, PbftReplica};

/// The number of slots per sequence number, and therefore the maximum number of requests in a batch.
pub(crate) const SLOTS_PER_BATCH: u64 = 1 << 16;

impl PbftReplica {
    /// Proposes batches of waiting requests if this replica is the primary, as far as the window and the watermarks
    /// allow.
    pub(crate) fn propose(&mut self, out: &mut Out) {
        while self.leads()
            && self.next <= self.log.high()
            && self.next.saturating_sub(self.executed + 1) < self.options.window
        {
            let entries = self.pool.next_batch(self.options.largest_batch);
            if entries.is_empty() {
                return;
            }
            let view = self.view;
            let seq = self.next;
            let batch = Batch::of(entries);
            self.next += 1;
            let Some(slot) = self.log.entry(seq) else { return };
            slot.proposal = Some(batch.digest());
            slot.contents.push(Content::new(batch.clone()));
            out.proposed_batch(batch.len() as u64);
            self.complete(seq, out);
            self.broadcast(Body::PrePrepare { view, seq, batch }, out);
        }
    }

    /// Handles a PRE-PREPARE. It is accepted if it comes from the current view's primary, lies between the watermarks,
    /// and is the first for its sequence number in this view.
    pub(crate) fn on_pre_prepare(
        &mut self,
        from: ReplicaId,
        view: u64,
        seq: u64,
        batch: Batch,
        out: &mut Out,
    ) {
        if from != primary_of(view, self.replicas) {
            return self.accuse(from, "sent a PRE-PREPARE in a view that it does not lead", out);
        }
        let current = self.view;
        let active = self.active;
        let settled = self.settled;
        let Some(slot) = self.log.entry(seq) else { return };
        if view > current || (view == current && !active) {
            // The NEW-VIEW may still be in flight. Keeping the batch avoids waiting for a retransmission.
            if slot.early.as_ref().is_none_or(|(early, _)| *early < view) {
                slot.early = Some((view, batch));
            }
            return;
        }
        let digest = batch.digest();
        let is_known = slot.content(&digest).is_some();
        if batch.len() as u64 > SLOTS_PER_BATCH || !(is_known || batch.is_genuine()) {
            return self.accuse(from, "sent a batch that does not match its digest", out);
        }
        if view == current {
            match slot.proposal {
                Some(accepted) if accepted != digest => {
                    return self.accuse(from, "proposed two batches for one sequence number", out);
                }
                // The NEW-VIEW already decided this sequence number, possibly as empty.
                None if seq <= settled => {
                    return self.accuse(
                        from,
                        "proposed a batch for a sequence number that its NEW-VIEW had settled",
                        out,
                    );
                }
                _ => slot.proposal = Some(digest),
            }
        }
        if slot.expected_digest() == Some(digest) {
            self.store_batch(seq, batch);
            self.complete(seq, out);
        }
    }

    /// Stores the entries of a batch whose digest has been verified.
    pub(crate) fn store_batch(&mut self, seq: u64, batch: Batch) {
        if let Some(slot) = self.log.entry(seq)
            && slot.content(&batch.digest()).is_none()
        {
            slot.contents.push(Content::new(batch));
        }
    }

    /// Fills in the missing requests of the batch at `seq`. Continues the protocol if the batch is then complete, and
    /// otherwise schedules a fetch.
    pub(crate) fn complete(&mut self, seq: u64, out: &mut Out) {
        let Some(slot) = self.log.get_mut(seq) else { return };
        let Some(digest) = slot.expected_digest() else { return };
        let complete = slot.content_mut(&digest).is_some_and(|content| {
            if !content.is_complete() {
                content.fill(&self.executed_ids, |_, entry| self.pool.find(entry));
            }
            content.is_complete()
        });
        if complete {
            self.incomplete.remove(&seq);
            self.accept(seq, out);
        } else {
            self.incomplete.insert(seq);
            self.fetch_later(out);
        }
    }

    /// Tries again to complete the batches that were waiting for client requests.
    pub(crate) fn complete_batches(&mut self, out: &mut Out) {
        for seq in std::mem::take(&mut self.incomplete) {
            self.complete(seq, out);
        }
    }

    /// Sends PREPARE for the primary's proposal once all its requests are known to be authentic: either their seals are
    /// valid, or f + 1 replicas, and thus an honest one, back the batch. The primary's PRE-PREPARE counts as its
    /// PREPARE.
    fn accept(&mut self, seq: u64, out: &mut Out) {
        let view = self.view;
        let primary = self.primary();
        let honest = self.quorums.weak_certificate();
        let Some(slot) = self.log.get_mut(seq).filter(|slot| self.active && !slot.sent_prepare) else {
            return;
        };
        let Some(digest) = slot.proposal else { return };
        let Some(content) = slot.content(&digest).filter(|content| content.is_complete()) else { return };
        let backers = slot.prepares.backers(&digest) | 1 << primary.0;
        if !(slot.chosen || content.is_authentic() || backers.count_ones() as usize >= honest) {
            return;
        }
        let persisted = slot.preprepared.iter().any(|(known, _)| *known == digest);
        slot.sent_prepare = true;
        slot.preprepare(view, digest);
        let vote = Vote { view, seq, digest };
        if !persisted {
            self.persist_content(seq, &digest, out);
        }
        self.persist(out, || Record::PrePrepared(vote));
        if primary != self.id {
            self.vote(Body::Prepare(vote), out);
        }
        self.check_prepared(seq, out);
    }

    fn persist_content(&mut self, seq: u64, digest: &Digest, out: &mut Out) {
        if !self.options.durable {
            return;
        }
        let record =
            self.log.get(seq).and_then(|slot| slot.content(digest)).map(|content| content.record(seq));
        if let Some(record) = record {
            self.persist(out, || record);
        }
    }

    /// Handles a backup's PREPARE.
    pub(crate) fn on_prepare(&mut self, from: ReplicaId, vote: Vote, out: &mut Out) {
        let Some(slot) = self.log.entry(vote.seq) else { return };
        if slot.prepares.cast(vote.view, vote.digest, from) == VoteOutcome::Contradiction {
            return self.accuse(from, "prepared two batches for one sequence number", out);
        }
        if vote.view == self.view && self.active {
            // This vote may bring the batch's backers to f + 1.
            self.accept(vote.seq, out);
            self.check_prepared(vote.seq, out);
        }
    }

    /// Sends COMMIT once the batch is *prepared*, that is, the log holds its PRE-PREPARE and 2f matching PREPAREs.
    fn check_prepared(&mut self, seq: u64, out: &mut Out) {
        let view = self.view;
        let needed = self.quorums.prepares();
        let Some(slot) = self.log.get_mut(seq) else { return };
        let Some(digest) = slot.proposal.filter(|_| slot.sent_prepare && !slot.sent_commit) else { return };
        if slot.prepares.count(view, &digest) < needed {
            return;
        }
        slot.sent_commit = true;
        slot.prepared = Some((view, digest));
        let vote = Vote { view, seq, digest };
        self.persist(out, || Record::Prepared(vote));
        self.vote(Body::Commit(vote), out);
    }

    /// Handles a COMMIT. A quorum of COMMITs in one view, f + 1 of them honest, proves that the batch is *committed*,
    /// so a replica that missed the earlier phases can still execute it.
    pub(crate) fn on_commit(&mut self, from: ReplicaId, vote: Vote, out: &mut Out) {
        let needed = self.quorums.commits();
        let Some(slot) = self.log.entry(vote.seq) else { return };
        if slot.commits.cast(vote.view, vote.digest, from) == VoteOutcome::Contradiction {
            return self.accuse(from, "committed two batches for one sequence number", out);
        }
        if slot.committed.is_none() && slot.commits.quorum_choice(needed).is_some() {
            slot.committed = slot.commits.quorum_choice(needed);
            self.complete(vote.seq, out);
        }
    }

    /// Handles another replica's claim that a batch is committed.
    pub(crate) fn on_committed(&mut self, from: ReplicaId, seq: u64, digest: Digest, out: &mut Out) {
        let honest = self.quorums.weak_certificate();
        let Some(slot) = self.log.entry(seq).filter(|slot| slot.committed.is_none()) else { return };
        // The view is irrelevant, because a batch that is committed in one view is committed in all.
        slot.claims.cast(0, digest, from);
        if slot.claims.quorum_choice(honest) == Some(digest) {
            slot.committed = Some(digest);
            self.complete(seq, out);
        }
    }

    /// Executes committed batches in order of sequence number, and each request only once.
    pub(crate) fn execute(&mut self, out: &mut Out) {
        // Execution pauses at a checkpoint until its snapshot has been taken.
        while self.take_checkpoint(out) {
            let seq = self.executed + 1;
            let Some(slot) = self.log.get(seq) else { break };
            let Some(digest) = slot.committed else { break };
            if slot.content(&digest).is_none_or(|content| !content.is_executable(&self.executed_ids)) {
                self.complete(seq, out);
                break;
            }
            self.execute_batch(seq, &digest, out);
            self.failures = 0;
        }
        if self.options.tentative {
            self.reply_tentatively(out);
        }
    }

    fn execute_batch(&mut self, seq: u64, digest: &Digest, out: &mut Out) {
        let PbftReplica { log, executed_ids, pool, seal, last_slot, .. } = self;
        let content = log.get(seq).and_then(|slot| slot.content(digest));
        let requests = content.into_iter().flat_map(|content| &content.requests);
        for (slot, request) in slots(seq).zip(requests) {
            // Absent requests were executed earlier. So were some present ones, if a primary proposed them again.
            let Some(request) = request else { continue };
            let Some(command) = seal.strip(&request.command) else { continue };
            if executed_ids.insert(command.id()) {
                pool.executed(command.id(), slot);
                *last_slot = Some(slot);
                out.deliver(slot, command);
            }
        }
        self.executed = seq;
        self.incomplete.remove(&seq);
    }

    /// Implements tentative execution (TOCS 2002 §5.1.2): replies to clients when a batch is prepared and all earlier
    /// ones are executed. Clients then wait for a quorum of matching replies, which shows that a quorum has prepared
    /// it. The application only sees committed batches, so nothing ever has to be undone.
    fn reply_tentatively(&mut self, out: &mut Out) {
        let seq = self.executed + 1;
        // A crash could still erase that the batch is prepared, and the next view would then drop it.
        if self.holds_commit(seq) {
            return;
        }
        let executed_ids = &self.executed_ids;
        let Some(slot) = self.log.get_mut(seq).filter(|slot| slot.sent_commit && !slot.tentative) else {
            return;
        };
        let Some(digest) = slot.proposal else { return };
        let Some(content) = slot.content(&digest).filter(|content| content.is_complete()) else { return };
        for (place, request) in slots(seq).zip(&content.requests) {
            if let Some(request) = request.as_ref().filter(|it| !executed_ids.contains(it.command.id())) {
                out.reply(request.command.id(), place, 0);
            }
        }
        slot.tentative = true;
    }
}

/// Returns the slots for the requests of `seq`. They are the same on every replica, whichever requests it skips.
fn slots(seq: u64) -> impl Iterator<Item = Slot> {
    (seq * SLOTS_PER_BATCH..(seq + 1) * SLOTS_PER_BATCH).map(Slot)
}
