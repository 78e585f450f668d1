//! Commands and reads that a follower passes on to the leader.
//!
//! The library neither repeats nor refuses them, so their clients are sent to the leader when no answer comes. It also appends a
//! proposal as often as it arrives, so each gets a number by which a copy is recognised.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use protocol_core::{CommandId, Time};
use raft::eraftpb::{Message, MessageType};

use crate::setup::RaftSetup;
use crate::{FOLLOWER_READS, FORWARD_WRITES};

/// What a replica has passed on, and what it was passed.
#[derive(Debug, Default)]
pub(crate) struct Forwarding {
    pub(crate) of_writes: bool,
    pub(crate) of_reads: bool,
    patience: Duration,
    /// With the time at which they are overdue, the oldest first.
    waiting: VecDeque<(Time, Vec<CommandId>)>,
    last_number: u64,
    /// By the replica that began to pass them on, the highest number that has arrived.
    heard: BTreeMap<u64, u64>,
}

impl Forwarding {
    pub(crate) fn of(setup: &RaftSetup) -> Forwarding {
        Forwarding {
            of_writes: setup.is_on(&FORWARD_WRITES),
            of_reads: setup.is_on(&FOLLOWER_READS),
            patience: setup.timing.election_max,
            ..Forwarding::default()
        }
    }

    pub(crate) fn wait_for(&mut self, now: Time, commands: Vec<CommandId>) {
        self.waiting.push_back((now + self.patience, commands));
    }

    /// The oldest commands whose time is over. Those that were answered are among them, and refusing those does nothing.
    pub(crate) fn overdue(&mut self, now: Time) -> Option<Vec<CommandId>> {
        self.waiting.front().filter(|(due, _)| *due <= now)?;
        self.waiting.pop_front().map(|(_, commands)| commands)
    }

    /// Numbers a message that leaves, in a field that the library does not use there. Numbers follow the clock, so that
    /// they go on rising after a restart.
    pub(crate) fn number(&mut self, now: Time, message: &mut Message) {
        if is_forwarded(message) && message.index == 0 {
            self.last_number = now.0.max(self.last_number + 1);
            message.index = self.last_number;
        }
    }

    /// Whether a message that arrives is a copy, or was overtaken by a later one.
    pub(crate) fn is_repeated(&mut self, message: &Message) -> bool {
        is_forwarded(message) && {
            let highest = self.heard.entry(message.from).or_default();
            std::mem::replace(highest, message.index.max(*highest)) >= message.index
        }
    }
}

fn is_forwarded(message: &Message) -> bool {
    matches!(message.msg_type, MessageType::MsgPropose | MessageType::MsgReadIndex)
}
