//! One round trip of a coordinator to all replicas, for a batch of commands.

use std::time::Duration;

use protocol_core::{Command, CommandId, ReplicaId, Slot, Time};

use crate::messages::{Found, RegisterMessage};
use crate::tag::Tag;

/// The newest state of a queried register among the answers so far.
#[derive(Clone, Debug, Default)]
pub(crate) struct Newest {
    /// The result with the highest tag.
    pub(crate) found: Option<Found>,
    /// The number of answers with that tag.
    pub(crate) holders: usize,
}

impl Newest {
    fn observe(&mut self, found: Found) {
        let tag = self.tag();
        if self.found.is_none() || found.tag > tag {
            self.found = Some(found);
            self.holders = 1;
        } else if found.tag == tag {
            self.holders += 1;
        }
    }

    pub(crate) fn tag(&self) -> Tag {
        self.found.as_ref().map_or(Tag::NONE, |found| found.tag)
    }
}

/// A command that completes once a write quorum has stored its value.
#[derive(Clone, Debug)]
pub(crate) enum Completion {
    /// A read, with its answer.
    Read { command: CommandId, slot: Slot, output: u64 },
    /// A write, with its slot.
    Write { slot: Slot, command: Command },
}

/// A round trip.
#[derive(Debug)]
pub(crate) struct RoundTrip {
    /// The request, kept for retries.
    pub(crate) ask: RegisterMessage,
    pub(crate) begun: Time,
    /// The time of the next retry. `retry_interval` is the current retry interval.
    pub(crate) retry_at: Time,
    pub(crate) retry_interval: Duration,
    answered: Vec<bool>,
    pub(crate) answers: usize,
    /// Whether a read quorum has answered or is not needed.
    pub(crate) queried: bool,
    /// Whether a write quorum has answered or is not needed.
    pub(crate) stored: bool,
    /// Reads that wait for a read quorum, each with the index of its query.
    pub(crate) reads: Vec<(CommandId, usize)>,
    /// Writes that wait for a read quorum, because they have no tag yet.
    pub(crate) writes: Vec<(Command, usize)>,
    /// Commands that wait for a write quorum.
    pub(crate) completions: Vec<Completion>,
    /// The newest result for each query.
    pub(crate) newest: Vec<Newest>,
    /// The tags that each replica answered, one per query, kept until read repair has checked them.
    pub(crate) tags: Vec<(ReplicaId, Vec<Tag>)>,
}

impl RoundTrip {
    pub(crate) fn new(ask: RegisterMessage, replicas: usize, now: Time, retry_interval: Duration) -> Self {
        let (queries, stores) = match &ask {
            RegisterMessage::Ask { queries, stores, .. } => (queries.len(), stores.len()),
            RegisterMessage::Answer { .. } | RegisterMessage::Repair { .. } => (0, 0),
        };
        RoundTrip {
            ask,
            begun: now,
            retry_at: now + retry_interval,
            retry_interval,
            answered: vec![false; replicas],
            answers: 0,
            queried: queries == 0,
            stored: stores == 0,
            reads: Vec::new(),
            writes: Vec::new(),
            completions: Vec::new(),
            newest: vec![Newest::default(); queries],
            tags: Vec::new(),
        }
    }

    /// Records an answer. Returns `false` if it is a duplicate or does not match the queries.
    pub(crate) fn answer(&mut self, from: ReplicaId, found: Vec<Found>, keep_tags: bool) -> bool {
        if self.has_answered(from) || found.len() != self.newest.len() {
            return false;
        }
        self.answered[from.index()] = true;
        self.answers += 1;
        if keep_tags && !found.is_empty() {
            self.tags.push((from, found.iter().map(|found| found.tag).collect()));
        }
        for (newest, found) in self.newest.iter_mut().zip(found) {
            newest.observe(found);
        }
        true
    }

    pub(crate) fn has_answered(&self, replica: ReplicaId) -> bool {
        self.answered[replica.index()]
    }

    /// Removes and returns the commands that the client can safely retry: reads, and writes that are not yet stored
    /// anywhere.
    pub(crate) fn take_retryable(&mut self) -> Vec<CommandId> {
        let mut given: Vec<CommandId> = self.reads.drain(..).map(|(id, _)| id).collect();
        given.extend(self.writes.drain(..).map(|(command, _)| command.id()));
        self.completions.retain(|completion| match completion {
            Completion::Read { command, .. } => {
                given.push(*command);
                false
            }
            Completion::Write { .. } => true,
        });
        given
    }

    /// Returns whether no command waits for this trip.
    pub(crate) fn is_over(&self) -> bool {
        self.reads.is_empty() && self.writes.is_empty() && self.completions.is_empty()
    }
}
