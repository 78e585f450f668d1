//! The rules for which replicas a client contacts, and which answers it accepts.
//!
//! The driver routes requests, not the adapter, so that no protocol appears faster because of its client.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::command::{Command, CommandId};
use crate::replica::ReplicaId;
use crate::tunable::Tunable;

/// The rule for which replicas a client contacts, and which answers it accepts. All protocols of a kind use the same
/// client, so that none appears faster because of its client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClientRule {
    /// The client sends to the leader and follows redirects. Raft and Paxos use this rule.
    #[default]
    Leader,
    /// The client sends to each replica in turn, and skips replicas that are down. Quorum protocols use this rule.
    ///
    /// If a replica goes down after accepting a command, the command is reported as [lost](crate::SubmitError::Lost),
    /// and may or may not take effect. It is not retried, because it could then take effect twice, with another command
    /// in between.
    Coordinator,
    /// The client sends to all replicas and waits for `matching` equal answers, which is f + 1 if f replicas may be
    /// Byzantine. Replicas keep pending commands in a [`Pool`](crate::Pool), and use [`Places`](crate::Places) to
    /// answer requests that arrive late.
    Everyone {
        /// The required number of answers with the same slot and output.
        matching: usize,
    },
    /// The client sends to each replica in turn, and is answered once every live replica has delivered the command.
    /// Gossip uses this rule. To measure dissemination, the client observes all replicas directly, which a real client
    /// could not.
    Broadcast,
}

impl ClientRule {
    /// Returns the replica to which a command goes first when replicas take turns.
    pub fn home(id: CommandId, replicas: usize) -> ReplicaId {
        ReplicaId((id.0 % replicas as u64) as u32)
    }
}

/// A function that computes a command's *seal*: the signature or MACs that a client appends to authenticate it.
/// Replicas receive sealed commands, and remove the seal with [`Command::unsealed`] before they deliver.
#[derive(Clone)]
pub struct Seal(Arc<dyn Fn(&Command) -> Bytes + Send + Sync>);

impl Seal {
    /// The tunable for how clients authenticate commands, for protocols whose replicas use MACs among themselves.
    pub const CLIENT_SIGNATURES: Tunable = Tunable::flag("client_signatures_flag", false)
        .about("1: clients sign their commands; 0: they attach a MAC for each replica")
        .trades("whether clients can deny what they sent");
    /// The variant of that tunable for protocols whose replicas sign. Clients then sign by default too.
    pub const CLIENTS_SIGN_TOO: Tunable = Tunable { default: 1.0, ..Seal::CLIENT_SIGNATURES };

    /// Creates a seal from a function of the command, which must always return the same number of bytes.
    pub fn new(seal: impl Fn(&Command) -> Bytes + Send + Sync + 'static) -> Self {
        Seal(Arc::new(seal))
    }

    /// Returns the command with its seal appended.
    pub fn apply(&self, command: &Command) -> Command {
        command.sealed(&(self.0)(command))
    }

    /// Returns a seal that is invalid for each command for which `forged` returns `true`.
    pub(crate) fn with_forgeries(self, forged: fn(CommandId) -> bool) -> Self {
        Seal::new(move |command| {
            let seal = (self.0)(command);
            if forged(command.id()) { seal.iter().map(|byte| !byte).collect() } else { seal }
        })
    }
}

impl fmt::Debug for Seal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Seal")
    }
}
