//! Checkpoints, garbage collection (OSDI '99 §4.3) and state transfer.
//!
//! A checkpoint's digest is that of the application's snapshot, so a lagging replica can also use a certificate to
//! verify the state that it receives.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use protocol_core::{Application, ReplicaId};

use crate::authenticator::Digest;
use crate::certificates::{Certificate, CheckpointVote};
use crate::messages::Body;
use crate::records::Record;
use crate::replica::{Out, PbftReplica};

/// Checkpoints of this replica and of others.
#[derive(Debug)]
pub(crate) struct Checkpoints {
    /// This replica's checkpoints since the last stable one.
    own: BTreeMap<u64, (Digest, Bytes)>,
    /// The latest votes of each replica. Their signatures are verified once there is a quorum.
    votes: Vec<BTreeMap<u64, CheckpointVote>>,
    /// The last stable checkpoint, with its snapshot.
    pub(crate) stable: Option<(Arc<Certificate>, Bytes)>,
    /// A stable checkpoint that this replica has yet to reach.
    pub(crate) ahead: Option<Arc<Certificate>>,
    /// The checkpoint that is waiting for the application to apply earlier deliveries.
    awaited: Option<u64>,
    /// Whether a sync was requested whose completion signals that those deliveries are applied.
    called: bool,
}

impl Checkpoints {
    /// The number of votes kept per replica.
    const KEPT_VOTES: usize = 8;

    pub(crate) fn new(replicas: usize) -> Self {
        let votes = vec![BTreeMap::new(); replicas];
        Checkpoints { own: BTreeMap::new(), votes, stable: None, ahead: None, awaited: None, called: false }
    }

    fn keep(&mut self, vote: CheckpointVote) {
        let votes = &mut self.votes[vote.replica.index()];
        votes.entry(vote.seq).or_insert(vote);
        if votes.len() > Self::KEPT_VOTES {
            votes.pop_first();
        }
    }

    /// Returns a state that `quorum` replicas voted for at `seq`, with their votes in order of replica.
    fn quorum_choice(&self, seq: u64, quorum: usize) -> Option<(Digest, Vec<CheckpointVote>)> {
        let votes: Vec<CheckpointVote> =
            self.votes.iter().filter_map(|votes| votes.get(&seq)).copied().collect();
        votes.iter().find_map(|candidate| {
            let same = votes.iter().filter(|vote| vote.state == candidate.state);
            let same: Vec<CheckpointVote> = same.copied().take(quorum).collect();
            (same.len() == quorum).then_some((candidate.state, same))
        })
    }
}

impl PbftReplica {
    /// Takes a checkpoint and votes for it, if one is due. Returns `false` while the application has not yet applied
    /// the earlier deliveries.
    pub(crate) fn take_checkpoint(&mut self, out: &mut Out) -> bool {
        let seq = self.executed;
        if !seq.is_multiple_of(self.options.checkpoint_interval)
            || seq == self.log.low()
            || self.checkpoints.own.contains_key(&seq)
        {
            return true;
        }
        if self.application.log().last_slot() != self.last_slot {
            if self.checkpoints.awaited != Some(seq) {
                self.checkpoints.awaited = Some(seq);
                self.checkpoints.called = false;
            }
            return false;
        }
        self.checkpoints.awaited = None;
        let (_, snapshot) = self.application.snapshot();
        let state = Digest::of(&snapshot);
        let vote = CheckpointVote::new(seq, state, &self.keys);
        out.signed(1);
        self.checkpoints.own.insert(seq, (state, snapshot));
        self.broadcast(Body::Checkpoint(vote), out);
        self.checkpoints.keep(vote);
        self.check_stable(seq, out);
        if let Some(ahead) = self.checkpoints.ahead.take_if(|ahead| ahead.seq <= seq) {
            self.on_stable_checkpoint(ahead, out);
        }
        true
    }

    /// Returns whether a checkpoint is waiting for the application and still needs a sync. Returns `true` only once per
    /// checkpoint.
    pub(crate) fn awaits_application(&mut self) -> bool {
        self.checkpoints.awaited.is_some() && !std::mem::replace(&mut self.checkpoints.called, true)
    }

    /// Resends this replica's vote for its latest checkpoint, unless that is stable already.
    pub(crate) fn resend_checkpoint(&mut self, to: ReplicaId, out: &mut Out) {
        if let Some((_, &vote)) = self.checkpoints.votes[self.id.index()].last_key_value() {
            self.send(to, Body::Checkpoint(vote), out);
        }
    }

    /// Handles a CHECKPOINT.
    pub(crate) fn on_checkpoint(&mut self, from: ReplicaId, vote: CheckpointVote, out: &mut Out) {
        if vote.replica != from || !vote.seq.is_multiple_of(self.options.checkpoint_interval) {
            return self.accuse(
                from,
                "sent a CHECKPOINT for another replica or for an invalid sequence number",
                out,
            );
        }
        self.checkpoints.keep(vote);
        self.check_stable(vote.seq, out);
    }

    /// Builds a certificate from a quorum of votes. If batch verification fails, drops the votes with invalid
    /// signatures and tries again.
    fn check_stable(&mut self, seq: u64, out: &mut Out) {
        let quorum = self.quorums.certificate();
        if seq <= self.log.low() || self.checkpoints.ahead.as_ref().is_some_and(|ahead| ahead.seq >= seq) {
            return;
        }
        while let Some((state, votes)) = self.checkpoints.quorum_choice(seq, quorum) {
            let signatures = votes.iter().map(|vote| (vote.replica, vote.signature)).collect();
            let certificate = Certificate { seq, state, votes: signatures };
            if self.verify_certificate(&certificate, out) {
                return self.on_stable_checkpoint(Arc::new(certificate), out);
            }
            out.verified(votes.len() as u64);
            let byzantine: Vec<_> = votes.iter().filter(|vote| !vote.is_signed(&self.keys)).collect();
            if byzantine.is_empty() {
                return;
            }
            for corrupted in byzantine {
                self.checkpoints.votes[corrupted.replica.index()].remove(&seq);
                self.accuse(corrupted.replica, "sent a CHECKPOINT with an invalid signature", out);
            }
        }
    }

    pub(crate) fn verify_certificate(&self, certificate: &Certificate, out: &mut Out) -> bool {
        if self.quorums.skips_verification() {
            return true;
        }
        out.verified(certificate.votes.len() as u64);
        certificate.is_valid(&self.quorums, &self.keys)
    }

    /// Handles a certificate from a peer.
    pub(crate) fn on_certificate(&mut self, from: ReplicaId, certificate: Arc<Certificate>, out: &mut Out) {
        if certificate.seq <= self.log.low() {
            return;
        }
        if self.verify_certificate(&certificate, out) {
            self.on_stable_checkpoint(certificate, out);
        } else {
            self.accuse(from, "showed an invalid certificate", out);
        }
    }

    /// Handles a stable checkpoint. Collects garbage if this replica has reached the same state, or notes that it is
    /// behind.
    pub(crate) fn on_stable_checkpoint(&mut self, certificate: Arc<Certificate>, out: &mut Out) {
        let own = self.checkpoints.own.get(&certificate.seq);
        match own {
            Some((state, snapshot)) if *state == certificate.state => {
                let snapshot = snapshot.clone();
                self.collect_garbage(certificate, snapshot, out);
            }
            _ if certificate.seq > self.executed || self.checkpoints.awaited == Some(certificate.seq) => {
                let known = self.checkpoints.ahead.as_ref().map_or(0, |ahead| ahead.seq);
                if certificate.seq > known {
                    self.checkpoints.ahead = Some(certificate);
                }
            }
            _ => {}
        }
    }

    /// Raises the low watermark to a stable checkpoint, and drops everything below it.
    fn collect_garbage(&mut self, certificate: Arc<Certificate>, snapshot: Bytes, out: &mut Out) {
        let seq = certificate.seq;
        if seq <= self.log.low() {
            return;
        }
        self.log.advance(seq);
        let Checkpoints { own, votes, .. } = &mut self.checkpoints;
        own.retain(|&kept, _| kept > seq);
        votes.iter_mut().for_each(|votes| votes.retain(|&kept, _| kept > seq));
        self.incomplete.retain(|&kept| kept > seq);
        self.checkpoints.stable = Some((certificate.clone(), snapshot.clone()));
        self.checkpoints.ahead.take_if(|ahead| ahead.seq <= seq);
        self.next = self.next.max(seq + 1);
        if self.durability.bytes >= self.options.compaction_bytes {
            self.rewrite_log(out);
        } else {
            self.persist(out, || Record::Stable(certificate, snapshot));
        }
        // Some sequence numbers of the NEW-VIEW may only now be between the watermarks.
        self.adopt_chosen(out);
    }

    /// Asks the next peer for the state of the stable checkpoint that this replica has not reached.
    pub(crate) fn fetch_state(&mut self, out: &mut Out) {
        if let Some(seq) = self.checkpoints.ahead.as_ref().map(|ahead| ahead.seq) {
            let to = self.next_peer();
            self.send(to, Body::FetchState { seq }, out);
        }
    }

    /// Replies with the state of the last stable checkpoint.
    pub(crate) fn on_fetch_state(&mut self, from: ReplicaId, seq: u64, out: &mut Out) {
        let Some((certificate, snapshot)) = &self.checkpoints.stable else { return };
        if certificate.seq >= seq {
            let certificate = certificate.clone();
            let snapshot = snapshot.clone();
            self.send(from, Body::State { certificate, snapshot }, out);
        }
    }

    /// Installs a received state if its certificate is valid and matches it.
    pub(crate) fn on_state(
        &mut self,
        from: ReplicaId,
        certificate: Arc<Certificate>,
        snapshot: Bytes,
        out: &mut Out,
    ) {
        if certificate.seq <= self.executed {
            return;
        }
        let proved = self.verify_certificate(&certificate, out);
        let right = self.quorums.skips_verification() || Digest::of(&snapshot) == certificate.state;
        if !proved || !right || !self.load_snapshot(&snapshot) {
            return self.accuse(from, "sent a state that its certificate does not prove", out);
        }
        out.restore(snapshot.clone());
        self.executed = certificate.seq;
        let executed = &self.executed_ids;
        self.pool.retain(|id| !executed.contains(id));
        self.checkpoints.awaited = None;
        self.collect_garbage(certificate, snapshot, out);
    }

    /// Loads the executed ids and the last slot from a snapshot. Returns `false` if the snapshot is invalid.
    pub(crate) fn load_snapshot(&mut self, snapshot: &Bytes) -> bool {
        let scratch = Application::default();
        if scratch.restore(snapshot.clone()).is_err() {
            return false;
        }
        let log = scratch.log();
        self.executed_ids = log.ids().clone();
        self.last_slot = log.last_slot();
        true
    }
}
