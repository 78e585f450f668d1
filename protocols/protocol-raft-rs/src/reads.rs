//! Reads that are answered without an entry in the log.
//!
//! All reads of a round share one question to the library ([`RawNode::read_index`]). It answers with the index that the
//! application has to reach: after a majority has confirmed the leader, or at once where its lease is enough.
//!
//! [`RawNode::read_index`]: raft::RawNode::read_index

use std::collections::VecDeque;

use protocol_core::{Command, CommandId};
use raft::ReadState;

/// The reads that a replica has taken up.
#[derive(Debug, Default)]
pub(crate) struct Reads {
    next_question: u64,
    /// By the number of their question, the oldest first.
    asked: VecDeque<(u64, Vec<CommandId>)>,
    /// By the index that has to be applied.
    confirmed: Vec<(u64, Vec<CommandId>)>,
}

impl Reads {
    /// Takes up reads; what to ask the library for them. The salt sets the question apart from those of other replicas.
    pub(crate) fn ask(&mut self, reads: &[Command], salt: u64) -> Vec<u8> {
        let question = self.next_question ^ salt;
        self.next_question += 1;
        self.asked.push_back((question, reads.iter().map(Command::id).collect()));
        question.to_le_bytes().to_vec()
    }

    /// The library's answers.
    pub(crate) fn confirm(&mut self, states: Vec<ReadState>) {
        for ReadState { index, request_ctx } in states {
            let at = self.asked.iter().position(|(question, _)| question.to_le_bytes()[..] == request_ctx);
            let reads = at.and_then(|at| self.asked.remove(at));
            self.confirmed.extend(reads.map(|(_, reads)| (index, reads)));
        }
    }

    /// Reads for which the application has come far enough.
    pub(crate) fn ready(&mut self, applied: u64) -> impl Iterator<Item = CommandId> {
        self.confirmed.extract_if(.., move |(index, _)| *index <= applied).flat_map(|(_, reads)| reads)
    }

    /// Waits no longer for the answer to the question of these reads.
    pub(crate) fn forget(&mut self, reads: &[CommandId]) {
        self.asked.retain(|(_, asked)| asked != reads);
    }

    /// Reads that will have no answer, as the term or its leader has changed.
    pub(crate) fn lost(&mut self) -> impl Iterator<Item = CommandId> {
        let asked = std::mem::take(&mut self.asked);
        asked.into_iter().chain(std::mem::take(&mut self.confirmed)).flat_map(|(_, reads)| reads)
    }
}
