//! Checkpoint certificates and the messages of a view change. They are signed, so that replicas can also verify them
//! after they have been relayed.

use std::sync::Arc;

use protocol_core::{ReplicaId, WireError};

use crate::authenticator::Claim;
use crate::authenticator::{Digest, Keyring, Signature};
use crate::encoding::{Put, Reader, Statement};
use crate::quorums::Quorums;

/// The first byte of a signed statement, which distinguishes it from other kinds of statement and message.
const CHECKPOINT: u8 = 240;
const VIEW_CHANGE: u8 = 241;
const NEW_VIEW: u8 = 242;

/// A replica's claim of its state after executing a sequence number (OSDI '99 §4.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CheckpointVote {
    /// Sequence number.
    pub seq: u64,
    /// Digest of the application's snapshot.
    pub state: Digest,
    /// The replica that votes.
    pub replica: ReplicaId,
    /// The replica's signature.
    pub signature: Signature,
}

impl CheckpointVote {
    pub(crate) const BYTES: usize = 8 + Digest::BYTES + 4 + 64;

    pub(crate) fn new(seq: u64, state: Digest, keys: &Keyring) -> Self {
        let signature = keys.sign(checkpoint_statement(seq, &state).bytes());
        CheckpointVote { seq, state, replica: keys.id(), signature }
    }

    pub(crate) fn is_signed(&self, keys: &Keyring) -> bool {
        keys.verify(self.replica, checkpoint_statement(self.seq, &self.state).bytes(), &self.signature)
    }

    pub(crate) fn encode(&self, buffer: &mut Vec<u8>) {
        buffer.u64(self.seq);
        buffer.digest(&self.state);
        buffer.u32(self.replica.0);
        buffer.signature(&self.signature);
    }

    pub(crate) fn decode(reader: &mut Reader) -> Result<Self, WireError> {
        Ok(CheckpointVote {
            seq: reader.u64()?,
            state: reader.digest()?,
            replica: reader.replica()?,
            signature: reader.signature()?,
        })
    }
}

fn checkpoint_statement(seq: u64, state: &Digest) -> Statement {
    let mut bytes = vec![CHECKPOINT];
    bytes.u64(seq);
    bytes.digest(state);
    Statement::new(&bytes)
}

/// Proof that a checkpoint is stable: a quorum's signatures of the same state (OSDI '99 §4.3).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificate {
    /// Sequence number.
    pub seq: u64,
    /// Digest of the application's snapshot at `seq`.
    pub state: Digest,
    /// The signers and their signatures, in ascending order of replica.
    pub votes: Vec<(ReplicaId, Signature)>,
}

impl Certificate {
    /// Returns whether exactly a quorum of replicas signed. The signatures are verified as one batch, so that all
    /// replicas get the same result.
    pub(crate) fn is_valid(&self, quorums: &Quorums, keys: &Keyring) -> bool {
        let ascending = self.votes.windows(2).all(|pair| pair[0].0 < pair[1].0);
        if self.votes.len() != quorums.certificate() || !ascending {
            return false;
        }
        let statement = checkpoint_statement(self.seq, &self.state);
        let claims: Vec<Claim<'_>> = self
            .votes
            .iter()
            .map(|(by, signature)| Claim { by: *by, statement: statement.bytes(), signature })
            .collect();
        keys.verify_all(&claims)
    }

    pub(crate) fn encode(&self, buffer: &mut Vec<u8>) {
        buffer.u64(self.seq);
        buffer.digest(&self.state);
        buffer.u32(self.votes.len() as u32);
        for (replica, signature) in &self.votes {
            buffer.u32(replica.0);
            buffer.signature(signature);
        }
    }

    pub(crate) fn encoded_len(&self) -> usize {
        8 + Digest::BYTES + 4 + 68 * self.votes.len()
    }

    pub(crate) fn decode(reader: &mut Reader) -> Result<Self, WireError> {
        let seq = reader.u64()?;
        let state = reader.digest()?;
        let votes = reader.list(68, |reader| Ok((reader.replica()?, reader.signature()?)))?;
        Ok(Certificate { seq, state, votes })
    }
}

/// An element of the sets P and Q: a batch that a replica saw at a sequence number in a view.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Seen {
    /// Sequence number.
    pub seq: u64,
    /// View.
    pub view: u64,
    /// Digest of the batch.
    pub digest: Digest,
}

/// A VIEW-CHANGE message, with the state that a replica carries into a new view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ViewChange {
    /// The view that the sender wants to enter.
    pub view: u64,
    /// The certificate of the sender's last stable checkpoint, or `None` before the first one.
    pub stable: Option<Arc<Certificate>>,
    /// The set P: the batch last prepared at each sequence number above the checkpoint, in ascending order.
    pub prepared: Vec<Seen>,
    /// The set Q: every batch pre-prepared above the checkpoint, with the last view in which it was, in ascending
    /// order.
    pub preprepared: Vec<Seen>,
    /// The sender.
    pub replica: ReplicaId,
    /// The sender's signature.
    pub signature: Signature,
}

impl ViewChange {
    pub(crate) fn signed(mut self, keys: &Keyring) -> Self {
        self.signature = keys.sign(self.statement().bytes());
        self
    }

    pub(crate) fn is_signed(&self, keys: &Keyring) -> bool {
        keys.verify(self.replica, self.statement().bytes(), &self.signature)
    }

    /// Returns the sequence number of the sender's stable checkpoint.
    pub fn low(&self) -> u64 {
        self.stable.as_ref().map_or(0, |stable| stable.seq)
    }

    /// Returns whether the sets are sorted, lie within the watermarks and refer to earlier views, and whether the
    /// checkpoint's certificate is valid. [`decide`](crate::decision::decide) evaluates the claims in the sets.
    pub(crate) fn is_well_formed(&self, log_window: u64, quorums: &Quorums, keys: &Keyring) -> bool {
        let low = self.low();
        let within = |seen: &Seen| {
            seen.seq > low && seen.seq <= low.saturating_add(log_window) && seen.view < self.view
        };
        let once = self.prepared.windows(2).all(|pair| pair[0].seq < pair[1].seq);
        let ascending = self.preprepared.windows(2).all(|pair| pair[0].seq <= pair[1].seq);
        let proved =
            self.stable.as_ref().is_none_or(|stable| stable.seq > 0 && stable.is_valid(quorums, keys));
        once && ascending && self.prepared.iter().chain(&self.preprepared).all(within) && proved
    }

    fn statement(&self) -> Statement {
        let mut bytes = vec![VIEW_CHANGE];
        self.encode_content(&mut bytes);
        Statement::new(&bytes)
    }

    fn encode_content(&self, buffer: &mut Vec<u8>) {
        buffer.u64(self.view);
        buffer.u32(self.replica.0);
        buffer.push(u8::from(self.stable.is_some()));
        if let Some(stable) = &self.stable {
            stable.encode(buffer);
        }
        for set in [&self.prepared, &self.preprepared] {
            buffer.u32(set.len() as u32);
            for seen in set {
                buffer.u64(seen.seq);
                buffer.u64(seen.view);
                buffer.digest(&seen.digest);
            }
        }
    }

    pub(crate) fn encode(&self, buffer: &mut Vec<u8>) {
        self.encode_content(buffer);
        buffer.signature(&self.signature);
    }

    pub(crate) fn encoded_len(&self) -> usize {
        let stable = self.stable.as_ref().map_or(0, |stable| stable.encoded_len());
        8 + 4 + 1 + stable + 8 + 48 * (self.prepared.len() + self.preprepared.len()) + 64
    }

    pub(crate) fn decode(reader: &mut Reader) -> Result<Self, WireError> {
        let view = reader.u64()?;
        let replica = reader.replica()?;
        let stable = match reader.byte()? {
            0 => None,
            1 => Some(Arc::new(Certificate::decode(reader)?)),
            other => return Err(reader.malformed(format!("{other} is not a flag"))),
        };
        let seen = |reader: &mut Reader| {
            Ok(Seen { seq: reader.u64()?, view: reader.u64()?, digest: reader.digest()? })
        };
        let prepared = reader.list(48, seen)?;
        let preprepared = reader.list(48, seen)?;
        Ok(ViewChange { view, stable, prepared, preprepared, replica, signature: reader.signature()? })
    }
}

/// A NEW-VIEW message: the view changes that the new primary collected, and the batches that it chose from them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewView {
    /// The view that begins.
    pub view: u64,
    /// The set V: the view changes of at least a quorum, ordered by replica.
    pub changes: Vec<Arc<ViewChange>>,
    /// The set O: the batch for each sequence number above the chosen checkpoint.
    pub chosen: Vec<(u64, Digest)>,
    /// The new primary's signature.
    pub signature: Signature,
}

impl NewView {
    pub(crate) fn signed(mut self, keys: &Keyring) -> Self {
        self.signature = keys.sign(self.statement().bytes());
        self
    }

    pub(crate) fn is_signed(&self, primary: ReplicaId, keys: &Keyring) -> bool {
        keys.verify(primary, self.statement().bytes(), &self.signature)
    }

    fn statement(&self) -> Statement {
        let mut bytes = vec![NEW_VIEW];
        self.encode_content(&mut bytes);
        Statement::new(&bytes)
    }

    fn encode_content(&self, buffer: &mut Vec<u8>) {
        buffer.u64(self.view);
        buffer.u32(self.changes.len() as u32);
        self.changes.iter().for_each(|change| change.encode(buffer));
        buffer.u32(self.chosen.len() as u32);
        for (seq, digest) in &self.chosen {
            buffer.u64(*seq);
            buffer.digest(digest);
        }
    }

    pub(crate) fn encode(&self, buffer: &mut Vec<u8>) {
        self.encode_content(buffer);
        buffer.signature(&self.signature);
    }

    pub(crate) fn encoded_len(&self) -> usize {
        let changes = self.changes.iter().map(|change| change.encoded_len()).sum::<usize>();
        8 + 4 + changes + 4 + 40 * self.chosen.len() + 64
    }

    pub(crate) fn decode(reader: &mut Reader) -> Result<Self, WireError> {
        let view = reader.u64()?;
        let changes = reader.list(80, |reader| ViewChange::decode(reader).map(Arc::new))?;
        let chosen = reader.list(40, |reader| Ok((reader.u64()?, reader.digest()?)))?;
        Ok(NewView { view, changes, chosen, signature: reader.signature()? })
    }
}
