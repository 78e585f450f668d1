//! A client's request, and the way back for its answer.
//!
//! Answers are passed to callbacks, because a future and a channel for each request would cost more than a whole commit
//! does in some libraries.

use std::sync::Arc;
use std::time::Instant;

use thiserror::Error;

use crate::command::{Command, CommandId};
use crate::phases::Phases;
use crate::replica::{ReplicaId, Slot};

/// The result of a command that took effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Committed {
    /// The command's position in the agreed order.
    pub slot: Slot,
    /// The command's output, or 0 if the protocol's commands have none.
    pub output: u64,
    /// The breakdown of the command's latency.
    pub phases: Phases,
}

/// The reason why a command was not acknowledged. The command may still take effect later.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum SubmitError {
    /// The replica is not the leader. The shared client follows the hint, and reports this error only if the deadline
    /// passes in the meantime.
    #[error("redirected to {leader:?} until the deadline passed")]
    Redirected {
        /// The most recent hint about the leader.
        leader: Option<ReplicaId>,
    },
    /// No replica accepted the command before its deadline.
    #[error("no replica accepted the command")]
    Unavailable,
    /// The replica that accepted the command went down before it answered.
    #[error("the replica that accepted the command crashed before it responded")]
    Lost,
    /// The command was not answered before the deadline.
    #[error("timed out")]
    TimedOut,
    /// The protocol does not support this operation.
    #[error("unsupported: {0}")]
    Unsupported(&'static str),
}

/// A receiver of answers. It is called on whichever thread produces the answer, so it must not block.
pub trait Answers: Send + Sync {
    /// Receives the outcome of one submission.
    fn answer(&self, id: CommandId, outcome: Result<Committed, SubmitError>);

    /// Receives the acknowledgement of one submission, with the replica that gave it.
    fn acknowledge(&self, id: CommandId, _by: ReplicaId, committed: Committed) {
        self.answer(id, Ok(committed));
    }

    /// Takes the commits of several commands, whose replies all lead here. `by` is the replica, if one alone has answered.
    #[doc(hidden)]
    fn acknowledge_all(&self, by: Option<ReplicaId>, all: &mut Vec<(Reply, Committed)>) {
        all.drain(..).for_each(|(reply, committed)| reply.commit(by, committed));
    }

    /// Returns whether the answer to this command is still wanted.
    #[doc(hidden)]
    fn wants(&self, _id: CommandId) -> bool {
        self.is_wanted()
    }

    /// Notes that a command is sent again, so that another replica may already have it.
    #[doc(hidden)]
    fn note_resubmission(&self, _id: CommandId) {}

    /// Returns whether the answer is still needed. If not, the request need not be retried.
    fn is_wanted(&self) -> bool {
        true
    }
}

/// A handle for answering one submission. The client gets exactly one answer: dropping an unanswered reply sends
/// [`SubmitError::Unavailable`].
pub struct Reply {
    id: CommandId,
    answers: Option<Arc<dyn Answers>>,
}

impl Reply {
    /// Creates a reply that passes the outcome of command `id` to `answers`.
    pub fn new(id: CommandId, answers: Arc<dyn Answers>) -> Self {
        Reply { id, answers: Some(answers) }
    }

    /// Sends the outcome to the client.
    pub fn answer(mut self, outcome: Result<Committed, SubmitError>) {
        if let Some(answers) = self.answers.take() {
            answers.answer(self.id, outcome);
        }
    }

    /// Sends the acknowledgement of replica `by` to the client. Unlike [`answer`](Reply::answer), this lets the harness
    /// check that the replica could reach a quorum.
    pub fn acknowledge(mut self, by: ReplicaId, committed: Committed) {
        if let Some(answers) = self.answers.take() {
            answers.acknowledge(self.id, by, committed);
        }
    }

    pub(crate) fn note_resubmission(&self) {
        if let Some(answers) = &self.answers {
            answers.note_resubmission(self.id);
        }
    }

    /// Returns whether the client is still waiting for the answer.
    pub fn is_wanted(&self) -> bool {
        self.answers.as_ref().is_some_and(|answers| answers.wants(self.id))
    }

    /// Returns the id of the command.
    #[doc(hidden)]
    pub fn id(&self) -> CommandId {
        self.id
    }

    /// Lets the receiver of answers, which has taken this one, use the handle for its next command, or end it.
    #[doc(hidden)]
    #[inline]
    pub fn pass_on(mut self, next: Option<CommandId>) -> Option<Reply> {
        let answers = self.answers.take();
        next.map(|id| Reply { id, answers })
    }

    fn commit(self, by: Option<ReplicaId>, committed: Committed) {
        match by {
            Some(by) => self.acknowledge(by, committed),
            None => self.answer(Ok(committed)),
        }
    }

    fn receiver(&self) -> Option<*const ()> {
        self.answers.as_ref().map(|answers| Arc::as_ptr(answers).cast())
    }
}

/// Commits that go to one receiver together, which then takes its lock and reads the clock only once.
#[derive(Default)]
pub(crate) struct Acknowledgements(Vec<(Reply, Committed)>);

impl Acknowledgements {
    /// Adds a commit, after sending those for another receiver.
    #[inline]
    pub(crate) fn add(&mut self, by: Option<ReplicaId>, reply: Reply, committed: Committed) {
        if self.0.first().is_some_and(|(first, _)| first.receiver() != reply.receiver()) {
            self.send(by);
        }
        self.0.push((reply, committed));
    }

    pub(crate) fn send(&mut self, by: Option<ReplicaId>) {
        match self.0.get(1).and_then(|(second, _)| second.answers.clone()) {
            Some(answers) => answers.acknowledge_all(by, &mut self.0),
            None => self.0.drain(..).for_each(|(reply, committed)| reply.commit(by, committed)),
        }
    }
}

impl Drop for Reply {
    fn drop(&mut self) {
        if let Some(answers) = self.answers.take() {
            answers.answer(self.id, Err(SubmitError::Unavailable));
        }
    }
}

impl std::fmt::Debug for Reply {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Reply").field(&self.id).finish()
    }
}

/// One submission of one command.
#[derive(Debug)]
pub struct Request {
    /// The command to commit.
    pub command: Command,
    /// The time at which the client sent the request.
    pub sent: Instant,
    /// The time at which the client stops waiting. The command should not be passed to a library after it.
    pub deadline: Instant,
    /// Whether the receiving replica should only report when it has delivered the command, which was submitted to
    /// another replica ([`ClientRule::Broadcast`](crate::ClientRule::Broadcast)).
    pub watches: bool,
    /// The handle for answering the client.
    pub reply: Reply,
}

impl Request {
    /// Creates a request that asks a replica to order a command.
    pub fn new(command: Command, sent: Instant, deadline: Instant, reply: Reply) -> Self {
        Request { command, sent, deadline, watches: false, reply }
    }
}
