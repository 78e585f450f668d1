//! Gathers the answers of several replicas to a command into one answer to its client.

use std::sync::{Arc, Mutex};

use super::votes::{Verdict, Votes};
use crate::client_rule::ClientRule;
use crate::command::CommandId;
use crate::lock::locked;
use crate::replica::ReplicaId;
use crate::request::{Acknowledgements, Answers, Committed, Reply, Request, SubmitError};

/// The state of commands with consecutive ids that were sent to several replicas.
pub(super) struct Gather {
    first: CommandId,
    open: Mutex<Vec<Open>>,
}

struct Open {
    votes: Votes,
    /// The latest successful answer.
    committed: Option<Committed>,
    /// The reply to the client, or `None` once it has been sent.
    reply: Option<Reply>,
}

impl Gather {
    /// Takes the clients' replies out of the requests, whose answers then come here. There must be a request.
    pub(super) fn of(requests: &mut [Request], rule: ClientRule, replicas: usize) -> Arc<Gather> {
        let gather = Arc::new(Gather { first: requests[0].command.id(), open: Mutex::default() });
        let open = requests.iter_mut().map(|request| {
            let reply =
                std::mem::replace(&mut request.reply, Reply::new(request.command.id(), gather.clone()));
            Open { votes: Votes::new(rule, replicas), committed: None, reply: Some(reply) }
        });
        *locked(&gather.open) = open.collect();
        gather
    }

    /// Returns a copy of one of the requests, for another replica.
    pub(super) fn copy(self: &Arc<Self>, request: &Request) -> Request {
        Request {
            command: request.command.clone(),
            reply: Reply::new(request.command.id(), self.clone()),
            ..*request
        }
    }

    fn index(&self, id: CommandId) -> usize {
        (id.0 - self.first.0) as usize
    }
}

impl Open {
    /// Counts an answer, and returns the client's reply with its outcome if that is now decided.
    fn count(
        &mut self,
        outcome: Result<Committed, SubmitError>,
    ) -> Option<(Reply, Result<Committed, SubmitError>)> {
        self.reply.as_ref()?;
        let verdict = match outcome {
            Ok(committed) => {
                self.committed = Some(committed);
                self.votes.accept(committed.slot, committed.output)
            }
            Err(SubmitError::TimedOut) => self.votes.time_out(),
            Err(_) => self.votes.lose(),
        };
        let outcome = match (verdict, self.committed) {
            (Verdict::Open, _) => return None,
            (Verdict::Settled, Some(committed)) => Ok(committed),
            _ => Err(outcome.err().unwrap_or(SubmitError::Unavailable)),
        };
        Some((self.reply.take()?, outcome))
    }
}

impl Answers for Gather {
    fn answer(&self, id: CommandId, outcome: Result<Committed, SubmitError>) {
        let decided = locked(&self.open)[self.index(id)].count(outcome);
        if let Some((reply, outcome)) = decided {
            reply.answer(outcome);
        }
    }

    fn acknowledge_all(&self, _: Option<ReplicaId>, all: &mut Vec<(Reply, Committed)>) {
        let mut onward = Acknowledgements::default();
        // A client's next commands get another `Gather`, so it may be answered under this lock.
        let mut open = locked(&self.open);
        for (own, committed) in all.drain(..) {
            let index = self.index(own.id());
            own.pass_on(None);
            match open[index].count(Ok(committed)) {
                Some((reply, Ok(committed))) => onward.add(None, reply, committed),
                Some((reply, failure)) => reply.answer(failure),
                None => {}
            }
        }
        drop(open);
        onward.send(None);
    }

    fn wants(&self, id: CommandId) -> bool {
        locked(&self.open)[self.index(id)].reply.is_some()
    }
}
