//! Reads that are answered without an entry in the log.
//!
//! All reads of a round share one request to the library ([`RawNode::read_index`]), called a *question* here. The
//! library answers with the index that the application must reach. It does so after a majority has confirmed the
//! leader, or at once if the lease is enough.
//!
//! [`RawNode::read_index`]: raft::RawNode::read_index

use std::collections::VecDeque;

use protocol_core::{Command, CommandId};
use raft::ReadState;

/// The reads that a replica has accepted.
#[derive(Debug, Default)]
pub(crate) struct Reads {
    next_question: u64,
    /// The unconfirmed reads with the number of their question, oldest first.
    asked: VecDeque<(u64, Vec<CommandId>)>,
    /// The confirmed reads, with the index that must be applied first.
    confirmed: Vec<(u64, Vec<CommandId>)>,
}

impl Reads {
    /// Accepts reads, and returns the context to pass to the library. The salt distinguishes the question from those of
    /// other replicas.
    pub(crate) fn ask(&mut self, reads: &[Command], salt: u64) -> Vec<u8> {
        let question = self.next_question ^ salt;
        self.next_question += 1;
        self.asked.push_back((question, reads.iter().map(Command::id).collect()));
        question.to_le_bytes().to_vec()
    }

    /// Handles the library's answers.
    pub(crate) fn confirm(&mut self, states: Vec<ReadState>) {
        for ReadState { index, request_ctx } in states {
            let at = self.asked.iter().position(|(question, _)| question.to_le_bytes()[..] == request_ctx);
            let reads = at.and_then(|at| self.asked.remove(at));
            self.confirmed.extend(reads.map(|(_, reads)| (index, reads)));
        }
    }

    /// Removes and returns the reads whose index has been applied.
    pub(crate) fn ready(&mut self, applied: u64) -> impl Iterator<Item = CommandId> {
        self.confirmed.extract_if(.., move |(index, _)| *index <= applied).flat_map(|(_, reads)| reads)
    }

    /// Stops waiting for the confirmation of these reads.
    pub(crate) fn forget(&mut self, reads: &[CommandId]) {
        self.asked.retain(|(_, asked)| asked != reads);
    }

    /// Removes and returns all pending reads, which cannot be answered after a change of term or leader.
    pub(crate) fn take_all(&mut self) -> impl Iterator<Item = CommandId> {
        let asked = std::mem::take(&mut self.asked);
        asked.into_iter().chain(std::mem::take(&mut self.confirmed)).flat_map(|(_, reads)| reads)
    }
}
