//! Messages that wait for the log to become durable. Real and virtual time share this code.

use std::collections::VecDeque;

use crate::replica::{ReplicaId, SyncToken};

/// The messages that a replica holds back until its log is durable. They do not survive a crash.
#[derive(Debug)]
pub(crate) struct HeldMessages<Message> {
    waiting: VecDeque<(SyncToken, ReplicaId, Message)>,
    /// The lowest token that is not durable yet.
    durable_below: u64,
}

impl<Message> Default for HeldMessages<Message> {
    /// Token 0 stands for the empty log, and is durable until a sync is requested with it.
    fn default() -> Self {
        HeldMessages { waiting: VecDeque::new(), durable_below: 1 }
    }
}

impl<Message> HeldMessages<Message> {
    /// Takes the messages that a round held back, and notes the sync that the round requested.
    #[inline]
    pub(crate) fn extend(
        &mut self,
        messages: &mut Vec<(SyncToken, ReplicaId, Message)>,
        asked: Option<SyncToken>,
    ) {
        if let Some(token) = asked {
            // A reused token now stands for the latest records.
            self.durable_below = self.durable_below.min(token.0);
        }
        if !messages.is_empty() {
            self.waiting.extend(messages.drain(..));
        }
    }

    /// Marks all records up to this token as durable.
    pub(crate) fn mark_durable(&mut self, token: SyncToken) {
        self.durable_below = self.durable_below.max(token.0.saturating_add(1));
    }

    /// Removes and returns the next message if its token is durable. Messages stay in order, regardless of their
    /// tokens.
    pub(crate) fn next_durable(&mut self) -> Option<(ReplicaId, Message)> {
        let is_durable = self.waiting.front()?.0.0 < self.durable_below;
        is_durable.then(|| self.waiting.pop_front()).flatten().map(|(_, to, message)| (to, message))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Holds one message for each token, with the token as its content, and returns the messages that may be sent.
    fn hold(held: &mut HeldMessages<u64>, tokens: &[u64], asked: Option<u64>) -> Vec<u64> {
        let messages = tokens.iter().map(|&token| (SyncToken(token), ReplicaId(0), token));
        held.extend(&mut messages.collect(), asked.map(SyncToken));
        durable(held)
    }

    fn durable(held: &mut HeldMessages<u64>) -> Vec<u64> {
        std::iter::from_fn(|| held.next_durable()).map(|(_, message)| message).collect()
    }

    #[test]
    fn messages_wait_in_order_for_unfinished_syncs_only() {
        let mut held = HeldMessages::default();
        assert_eq!(hold(&mut held, &[0], None), [0], "nothing was written yet");
        assert_eq!(hold(&mut held, &[1, 2], Some(2)), []);
        held.mark_durable(SyncToken(1));
        assert_eq!(durable(&mut held), [1]);
        held.mark_durable(SyncToken(2));
        assert_eq!(durable(&mut held), [2]);
        assert_eq!(hold(&mut held, &[2, 1], None), [2, 1]);
        assert_eq!(hold(&mut held, &[3, 1], Some(3)), [], "order is kept");
        held.mark_durable(SyncToken(3));
        assert_eq!(durable(&mut held), [3, 1]);
    }

    #[test]
    fn a_token_that_is_used_again_waits_again() {
        let mut held = HeldMessages::default();
        for _ in 0..2 {
            assert_eq!(hold(&mut held, &[0], Some(0)), []);
            held.mark_durable(SyncToken(0));
            assert_eq!(durable(&mut held), [0]);
        }
    }
}
