//! Commands and reads that a follower forwards to the leader.
//!
//! The library neither retries nor rejects forwarded requests, so their clients are redirected to the leader if no
//! answer arrives. It also appends a proposal each time that it arrives, so forwarded messages are numbered to detect
//! duplicates.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use protocol_core::{CommandId, Time};
use raft::eraftpb::{Message, MessageType};

use crate::setup::RaftSetup;
use crate::{FOLLOWER_READS, FORWARD_WRITES};

/// The state of the requests that a replica has forwarded, and of those forwarded to it.
#[derive(Debug, Default)]
pub(crate) struct Forwarding {
    pub(crate) of_writes: bool,
    pub(crate) of_reads: bool,
    timeout: Duration,
    /// The forwarded commands with their deadlines, oldest first.
    waiting: VecDeque<(Time, Vec<CommandId>)>,
    last_number: u64,
    /// The highest number received from each originating replica.
    heard: BTreeMap<u64, u64>,
}

impl Forwarding {
    pub(crate) fn new(setup: &RaftSetup) -> Forwarding {
        Forwarding {
            of_writes: setup.is_on(&FORWARD_WRITES),
            of_reads: setup.is_on(&FOLLOWER_READS),
            timeout: setup.timing.election_max,
            ..Forwarding::default()
        }
    }

    pub(crate) fn wait_for(&mut self, now: Time, commands: Vec<CommandId>) {
        self.waiting.push_back((now + self.timeout, commands));
    }

    /// Returns the oldest batch of commands whose deadline has passed. It may include commands that were answered, but
    /// rejecting those has no effect.
    pub(crate) fn pop_overdue(&mut self, now: Time) -> Option<Vec<CommandId>> {
        self.waiting.front().filter(|(due, _)| *due <= now)?;
        self.waiting.pop_front().map(|(_, commands)| commands)
    }

    /// Numbers an outgoing forwarded message, in a field that the library does not use for it. The numbers follow the
    /// clock, so that they keep increasing after a restart.
    pub(crate) fn number(&mut self, now: Time, message: &mut Message) {
        if is_forwarded(message) && message.index == 0 {
            self.last_number = now.0.max(self.last_number + 1);
            message.index = self.last_number;
        }
    }

    /// Returns whether an incoming message is a duplicate, or was overtaken by a later one.
    pub(crate) fn is_stale(&mut self, message: &Message) -> bool {
        is_forwarded(message) && {
            let highest = self.heard.entry(message.from).or_default();
            std::mem::replace(highest, message.index.max(*highest)) >= message.index
        }
    }
}

fn is_forwarded(message: &Message) -> bool {
    matches!(message.msg_type, MessageType::MsgPropose | MessageType::MsgReadIndex)
}
