//! Messages between replicas, and the parts of them that are authenticated.

use std::sync::Arc;

use bytes::Bytes;
use protocol_core::{Command, Message, MessageKind, ReplicaId};

use crate::authenticator::{Digest, Proof};
use crate::batch::Batch;
use crate::certificates::{Certificate, CheckpointVote, NewView, ViewChange};
use crate::encoding::Statement;

/// A message with the proof that it comes from its sender.
#[derive(Clone, Debug, PartialEq)]
pub struct PbftMessage {
    /// The content of the message.
    pub body: Body,
    /// The proof that authenticates the sender.
    pub proof: Proof,
}

/// A vote for a batch at a sequence number in a view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Vote {
    /// View.
    pub view: u64,
    /// Sequence number.
    pub seq: u64,
    /// Digest of the batch.
    pub digest: Digest,
}

/// The progress of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Status {
    /// The replica's view.
    pub view: u64,
    /// Whether the replica has entered that view. Otherwise it is waiting for a NEW-VIEW.
    pub active: bool,
    /// The replica's last stable checkpoint.
    pub stable: u64,
    /// The last sequence number that the replica executed.
    pub executed: u64,
    /// Whether the replica has pending work but made no progress since its last status. If so, its peers resend the
    /// messages that it may have missed.
    pub stuck: bool,
}

/// The content of a message. Section numbers refer to the OSDI '99 paper.
#[derive(Clone, Debug, PartialEq)]
pub enum Body {
    /// The primary assigns a sequence number to a batch (§4.2).
    PrePrepare {
        /// View.
        view: u64,
        /// Sequence number.
        seq: u64,
        /// The ids and digests of the requests. Replicas receive the requests themselves from the clients.
        batch: Batch,
    },
    /// A backup has accepted a PRE-PREPARE (§4.2).
    Prepare(Vote),
    /// A replica knows that a quorum has accepted a PRE-PREPARE (§4.2).
    Commit(Vote),
    /// The sender knows that this batch was committed in some view. Of f + 1 such messages one is from an honest
    /// replica, so they prove the commit to a replica that missed the three phases.
    Committed {
        /// Sequence number.
        seq: u64,
        /// Digest of the batch.
        digest: Digest,
    },
    /// A replica's state after a sequence number (§4.3).
    Checkpoint(CheckpointVote),
    /// A replica wants another primary (§4.4).
    ViewChange(Arc<ViewChange>),
    /// The new primary begins its view (§4.4).
    NewView(Arc<NewView>),
    /// The sender's progress, which triggers retransmission (§5.2 of the TOCS paper).
    Status(Status),
    /// A checkpoint is stable: replicas that are behind have to fetch its state.
    Stable(Arc<Certificate>),
    /// Asks for a batch and for some of its requests.
    Fetch {
        /// Sequence number.
        seq: u64,
        /// The batch's digest.
        digest: Digest,
        /// The indices of the missing requests. If empty, only the batch's entries are requested.
        missing: Vec<u32>,
    },
    /// The reply to `Fetch`.
    Content {
        /// Sequence number.
        seq: u64,
        /// The batch.
        batch: Batch,
        /// The requests, each with its index in the batch.
        requests: Vec<(u32, Command)>,
    },
    /// Asks for the state at the stable checkpoint `seq` or a later one.
    FetchState {
        /// The checkpoint's sequence number.
        seq: u64,
    },
    /// The reply to `FetchState`.
    State {
        /// The certificate for the state's digest.
        certificate: Arc<Certificate>,
        /// The application's state.
        snapshot: Bytes,
    },
}

impl Vote {
    pub(crate) fn statement(&self, tag: u8) -> Statement {
        Statement::for_vote(tag, [self.view, self.seq], &self.digest)
    }
}

impl Body {
    pub(crate) const PRE_PREPARE: u8 = 0;
    pub(crate) const PREPARE: u8 = 1;
    pub(crate) const COMMIT: u8 = 2;
    pub(crate) const CHECKPOINT: u8 = 3;
    pub(crate) const VIEW_CHANGE: u8 = 4;
    pub(crate) const NEW_VIEW: u8 = 5;
    pub(crate) const STATUS: u8 = 6;
    pub(crate) const STABLE: u8 = 7;
    pub(crate) const FETCH: u8 = 8;
    pub(crate) const CONTENT: u8 = 9;
    pub(crate) const FETCH_STATE: u8 = 10;
    pub(crate) const STATE: u8 = 11;
    pub(crate) const COMMITTED: u8 = 12;

    /// Returns whether the body contains its own signatures, so that any replica can relay it verifiably.
    pub fn proves_itself(&self) -> bool {
        use Body::{Checkpoint, NewView, Stable, ViewChange};
        matches!(self, Checkpoint(_) | ViewChange(_) | NewView(_) | Stable(_))
    }

    /// Returns whether the message binds its sender, which must then remember it after a restart.
    pub(crate) fn is_promise(&self) -> bool {
        use Body::{Checkpoint, Commit, NewView, PrePrepare, Prepare, ViewChange};
        matches!(
            self,
            PrePrepare { .. } | Prepare(_) | Commit(_) | Checkpoint(_) | ViewChange(_) | NewView(_)
        )
    }

    /// Returns the bytes that the sender's proof authenticates. A PRE-PREPARE's batch is represented by its digest,
    /// which the receiver verifies.
    pub(crate) fn statement(&self) -> Statement {
        match self {
            Body::PrePrepare { view, seq, batch } => {
                let vote = Vote { view: *view, seq: *seq, digest: batch.digest() };
                vote.statement(Self::PRE_PREPARE)
            }
            Body::Prepare(vote) => vote.statement(Self::PREPARE),
            Body::Commit(vote) => vote.statement(Self::COMMIT),
            _ => {
                let mut encoded = Vec::with_capacity(self.encoded_len());
                self.encode(&mut encoded);
                Statement::new(&encoded)
            }
        }
    }
}

impl Message for PbftMessage {
    fn kind(&self) -> MessageKind {
        match self.body {
            Body::Status(_) => MessageKind::Heartbeat,
            Body::Committed { .. }
            | Body::Stable(_)
            | Body::Fetch { .. }
            | Body::Content { .. }
            | Body::FetchState { .. }
            | Body::State { .. } => MessageKind::StateTransfer,
            _ => MessageKind::Protocol,
        }
    }

    fn variant(&self) -> Option<&'static str> {
        Some(match self.body {
            Body::PrePrepare { .. } => "PrePrepare",
            Body::Prepare(_) => "Prepare",
            Body::Commit(_) => "Commit",
            Body::Checkpoint(_) => "Checkpoint",
            Body::ViewChange(_) => "ViewChange",
            Body::NewView(_) => "NewView",
            _ => return None,
        })
    }

    fn describe(&self) -> Option<String> {
        Some(format!("{:?}", self.body))
    }
}

/// Returns the primary of `view` (§4.1 of the paper: p = v mod |R|).
pub(crate) fn primary_of(view: u64, replicas: usize) -> ReplicaId {
    ReplicaId((view % replicas as u64) as u32)
}
