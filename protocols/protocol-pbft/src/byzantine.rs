//! The forged messages that a Byzantine PBFT replica can create with its own keys.

use std::sync::Arc;

use bytes::Bytes;
use protocol_core::{Corruptible, ReplicaId};

use crate::authenticator::{Authentication, Digest, Proof, Signature};
use crate::batch::Batch;
use crate::certificates::{CheckpointVote, NewView, Seen, ViewChange};
use crate::messages::{Body, PbftMessage, Vote};
use crate::replica::PbftReplica;

/// The bytes whose digest refers to a batch or state that never existed.
const FAKE_CONTENT: &[u8] = b"made up";
/// The number of sequence numbers for which a forged view change makes claims.
const FORGED_CLAIMS: u64 = 4;

impl PbftReplica {
    /// Returns `body` as an authenticated replacement for `message`, for the same receiver.
    fn authenticate_replacement(&self, message: &PbftMessage, body: Body) -> Option<PbftMessage> {
        let proof = match (&message.proof, self.options.authentication) {
            _ if body.proves_itself() => Proof::Inside,
            (Proof::Tag(tag), Authentication::Mac) => {
                Proof::Tag(self.keys.tag(self.receiver(&message.body, tag)?, body.statement().bytes()))
            }
            _ => Proof::Signature(self.keys.sign(body.statement().bytes())),
        };
        Some(PbftMessage { body, proof })
    }

    /// Finds the receiver of a MAC by recomputing it for each peer, which only its sender can do.
    fn receiver(&self, body: &Body, tag: &crate::authenticator::Tag) -> Option<ReplicaId> {
        let statement = body.statement();
        self.peers().find(|&to| self.keys.tag(to, statement.bytes()) == *tag)
    }

    /// Returns the vote for the conflicting batch, which half of the peers received instead of the real one.
    fn conflicting_vote(&self, vote: &Vote) -> Vote {
        let content = self.log.get(vote.seq).and_then(|slot| slot.content(&vote.digest));
        Vote {
            digest: content
                .map_or(Digest::of(FAKE_CONTENT), |content| conflicting_batch(&content.batch).digest()),
            ..*vote
        }
    }

    /// Forges a view change that omits the prepared batches, or claims other batches in their place.
    fn forge_view_change(&self, change: &ViewChange) -> ViewChange {
        let made_up = |seq| Seen { seq, view: change.view - 1, digest: Digest::of(FAKE_CONTENT) };
        let low = change.low();
        // Alternates between claiming that nothing was prepared and claiming batches that no other replica knows.
        let silent = (change.view / self.replicas as u64).is_multiple_of(2);
        let claims: Vec<Seen> = (low + 1..=low + FORGED_CLAIMS).filter(|_| !silent).map(made_up).collect();
        let forged = ViewChange { prepared: claims.clone(), preprepared: claims, ..change.clone() };
        forged.signed(&self.keys)
    }
}

/// Returns a conflicting batch: the requests in reverse order, or an empty batch if there is only one request.
fn conflicting_batch(batch: &Batch) -> Batch {
    let mut entries: Vec<_> = batch.entries().collect();
    entries.reverse();
    if entries.len() == 1 {
        entries.clear();
    }
    Batch::of(entries)
}

impl Corruptible for PbftReplica {
    fn contradict(&self, message: &PbftMessage) -> Option<PbftMessage> {
        let body = match &message.body {
            Body::PrePrepare { view, seq, batch } => {
                Body::PrePrepare { view: *view, seq: *seq, batch: conflicting_batch(batch) }
            }
            Body::Prepare(vote) => Body::Prepare(self.conflicting_vote(vote)),
            Body::Commit(vote) => Body::Commit(self.conflicting_vote(vote)),
            Body::Committed { seq, .. } => Body::Committed { seq: *seq, digest: Batch::null().digest() },
            Body::Checkpoint(vote) => {
                Body::Checkpoint(CheckpointVote::new(vote.seq, Digest::of(FAKE_CONTENT), &self.keys))
            }
            Body::ViewChange(change) => Body::ViewChange(Arc::new(self.forge_view_change(change))),
            Body::NewView(new_view) if new_view.changes.len() > self.quorums.certificate() => {
                let changes = new_view.changes[1..].to_vec();
                Body::NewView(Arc::new(NewView { changes, ..(**new_view).clone() }.signed(&self.keys)))
            }
            Body::State { certificate, snapshot } => {
                // Corrupts only the application's own digest inside the snapshot.
                let mut bytes = snapshot.to_vec();
                bytes.iter_mut().skip(16).take(8).for_each(|byte| *byte ^= 1);
                Body::State { certificate: certificate.clone(), snapshot: Bytes::from(bytes) }
            }
            Body::Content { seq, batch, .. } => {
                Body::Content { seq: *seq, batch: batch.clone(), requests: Vec::new() }
            }
            Body::Status(status) => {
                let mut forged = *status;
                forged.executed = u64::MAX;
                forged.stable = u64::MAX;
                Body::Status(forged)
            }
            _ => return None,
        };
        self.authenticate_replacement(message, body)
    }

    fn forge(&self, message: &PbftMessage, choice: u64) -> Option<PbftMessage> {
        let (views, seqs) = match choice % 3 {
            0 => (1, 0),
            1 => (0, 1),
            _ => return self.contradict(message),
        };
        let later = |vote: &Vote| Vote { view: vote.view + views, seq: vote.seq + seqs, ..*vote };
        let body = match &message.body {
            Body::PrePrepare { view, seq, batch } => {
                Body::PrePrepare { view: view + views, seq: seq + seqs, batch: batch.clone() }
            }
            Body::Prepare(vote) => Body::Prepare(later(vote)),
            Body::Commit(vote) => Body::Commit(later(vote)),
            _ => return self.contradict(message),
        };
        self.authenticate_replacement(message, body)
    }

    fn spoil(&self, message: &PbftMessage) -> Option<PbftMessage> {
        let spoilt = |signature: &Signature| {
            let mut bytes = signature.to_bytes();
            bytes[40] ^= 1;
            Signature::from_bytes(&bytes)
        };
        let mut message = message.clone();
        match &mut message.proof {
            Proof::Tag(tag) => tag[0] ^= 1,
            Proof::Signature(signature) => *signature = spoilt(signature),
            Proof::Inside => {}
        }
        match &mut message.body {
            Body::Checkpoint(vote) => vote.signature = spoilt(&vote.signature),
            Body::ViewChange(change) => {
                let change = Arc::make_mut(change);
                change.signature = spoilt(&change.signature);
            }
            Body::NewView(new_view) => {
                let new_view = Arc::make_mut(new_view);
                new_view.signature = spoilt(&new_view.signature);
            }
            Body::Stable(certificate) => {
                let first = Arc::make_mut(certificate).votes.first_mut()?;
                first.1 = spoilt(&first.1);
            }
            _ => {}
        }
        Some(message)
    }

    fn rewrite_history(&self, message: &PbftMessage) -> Option<PbftMessage> {
        let body = match &message.body {
            Body::ViewChange(change) => Body::ViewChange(Arc::new(self.forge_view_change(change))),
            Body::NewView(new_view) => {
                let forged = NewView { chosen: Vec::new(), ..(**new_view).clone() };
                Body::NewView(Arc::new(forged.signed(&self.keys)))
            }
            _ => return None,
        };
        self.authenticate_replacement(message, body)
    }
}
