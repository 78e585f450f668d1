//! Whom clients ask, and what they take for an answer.
//!
//! The driver routes requests, not the adapter, so that no protocol appears faster because of its client.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::command::{Command, CommandId};
use crate::replica::ReplicaId;
use crate::tunable::Tunable;

/// Whom clients ask, and what they take for an answer. One client for all protocols of a kind, so that
/// none looks faster by its own client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClientRule {
    /// The replica that leads, and its answer; redirects are followed. Raft and Paxos.
    #[default]
    Leader,
    /// One replica, in turn, and its answer; another one while that is down. What a replica had taken up
    /// when it went down is [lost](crate::SubmitError::Lost): it may or may not take effect, and sent
    /// again it might take effect twice, with another's in between. Quorum protocols.
    Coordinator,
    /// All replicas, and this many equal answers: f + 1 where f may be Byzantine. Replicas keep the commands in a
    /// [`Pool`](crate::Pool), and answer those that come late from [`Places`](crate::Places).
    Everyone {
        /// Answers of the same slot and output.
        matching: usize,
    },
    /// One replica, in turn; answered once every live replica has delivered the command. This client
    /// sees all replicas, which none on a network could: it measures dissemination. Gossip.
    Broadcast,
}

impl ClientRule {
    /// The replica whose turn it is with a command.
    pub fn home(id: CommandId, replicas: usize) -> ReplicaId {
        ReplicaId((id.0 % replicas as u64) as u32)
    }
}

/// What a client appends to its commands to prove that they are its own. Commands reach replicas sealed;
/// a replica takes the seal off by [`Command::unsealed`] before it delivers.
#[derive(Clone)]
pub struct Seal(Arc<dyn Fn(&Command) -> Bytes + Send + Sync>);

impl Seal {
    /// How clients authenticate their commands, where replicas use authentication codes among themselves.
    pub const CLIENT_SIGNATURES: Tunable = Tunable::flag("client_signatures_flag", false)
        .about("1: clients sign their commands; 0: they attach a MAC for each replica")
        .trades("whether clients can deny what they sent");
    /// The same setting where replicas sign: then clients do so too by default.
    pub const CLIENTS_SIGN_TOO: Tunable = Tunable { default: 1.0, ..Seal::CLIENT_SIGNATURES };

    /// A seal made by a function of the command, the same number of bytes each time.
    pub fn new(seal: impl Fn(&Command) -> Bytes + Send + Sync + 'static) -> Self {
        Seal(Arc::new(seal))
    }

    /// The command with its seal.
    pub fn apply(&self, command: &Command) -> Command {
        command.sealed(&(self.0)(command))
    }

    /// The same, but no seal of a command for which `forged` says so holds.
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
