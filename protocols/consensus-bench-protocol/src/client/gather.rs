//! Gathers the answers of several replicas to one command into one answer to its client.

use std::sync::{Arc, Mutex, MutexGuard};

use super::votes::{Verdict, Votes};
use crate::client_rule::ClientRule;
use crate::cluster::{Answers, Committed, Reply, Request, SubmitError};
use crate::command::CommandId;
use crate::lock::locked;

/// The state of a command that was sent to several replicas.
struct Gather {
    open: Mutex<Open>,
}

struct Open {
    votes: Votes,
    /// The latest successful answer.
    committed: Option<Committed>,
    /// The reply to the client, or `None` once it has been sent.
    reply: Option<Reply>,
}

impl Gather {
    /// Locks the state, even if another thread panicked while holding the lock.
    fn open(&self) -> MutexGuard<'_, Open> {
        locked(&self.open)
    }
}

impl Answers for Gather {
    fn answer(&self, _: CommandId, outcome: Result<Committed, SubmitError>) {
        let mut open = self.open();
        let verdict = match outcome {
            Ok(committed) => {
                open.committed = Some(committed);
                open.votes.accept(committed.slot, committed.output)
            }
            Err(SubmitError::TimedOut) => open.votes.time_out(),
            Err(_) => open.votes.lose(),
        };
        if verdict == Verdict::Open {
            return;
        }
        let (reply, committed) = (open.reply.take(), open.committed);
        drop(open);
        let outcome = match (verdict, committed) {
            (Verdict::Settled, Some(committed)) => Ok(committed),
            _ => Err(outcome.err().unwrap_or(SubmitError::Unavailable)),
        };
        if let Some(reply) = reply {
            reply.answer(outcome);
        }
    }

    fn is_wanted(&self) -> bool {
        self.open().reply.is_some()
    }
}

/// Returns one copy of the request for each replica. Their answers are combined into one answer to the client.
pub(super) fn copies(request: Request, rule: ClientRule, replicas: usize) -> impl Iterator<Item = Request> {
    let Request { command, sent, deadline, watches, reply } = request;
    let id = command.id();
    let open = Open { votes: Votes::new(rule, replicas), committed: None, reply: Some(reply) };
    let gather = Arc::new(Gather { open: Mutex::new(open) });
    (0..replicas).map(move |_| {
        let reply = Reply::new(id, gather.clone());
        Request { command: command.clone(), sent, deadline, watches, reply }
    })
}
