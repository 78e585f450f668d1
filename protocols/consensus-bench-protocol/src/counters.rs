//! Counters of a replica's work. They only increase, so a measurement is the difference of two readings.

use std::ops::{AddAssign, Sub};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use serde::{Deserialize, Serialize};

use crate::causes::{Caused, caused};
use crate::wire::MessageKind;

/// The number of messages of one kind, and their size on the wire including frame headers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Traffic {
    /// The number of messages sent.
    pub messages: u64,
    /// The number of bytes sent.
    pub bytes: u64,
}

/// All counters of one replica. Traffic is counted at the sender.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counters {
    /// The traffic sent, indexed by [`MessageKind::index`].
    pub traffic: [Traffic; MessageKind::ALL.len()],
    /// The number of flushes to stable storage that the replica requested.
    pub syncs: u64,
    /// The number of bytes written to the log.
    pub log_bytes: u64,
    /// The number of proposals (consensus instances, appends or blocks).
    pub proposals: u64,
    /// The number of commands in those proposals.
    pub proposed_commands: u64,
    /// The number of times that the driver woke the replica, or 0 if the library has its own runtime.
    pub wake_ups: u64,
    /// The number of messages passed to the replica at those wake-ups.
    pub drained_messages: u64,
    /// The number of signatures created.
    pub signatures: u64,
    /// The number of signatures verified.
    pub verifications: u64,
    /// The number of message authentication codes created or verified.
    pub macs: u64,
}

impl Counters {
    /// Returns the traffic of one kind of message.
    pub fn of(&self, kind: MessageKind) -> Traffic {
        self.traffic[kind.index()]
    }

    /// Applies `combine` to each pair of corresponding counters.
    fn zip(self, other: Counters, combine: impl Fn(u64, u64) -> u64) -> Counters {
        let mut traffic = self.traffic;
        for (mine, theirs) in traffic.iter_mut().zip(other.traffic) {
            mine.messages = combine(mine.messages, theirs.messages);
            mine.bytes = combine(mine.bytes, theirs.bytes);
        }
        Counters {
            traffic,
            syncs: combine(self.syncs, other.syncs),
            log_bytes: combine(self.log_bytes, other.log_bytes),
            proposals: combine(self.proposals, other.proposals),
            proposed_commands: combine(self.proposed_commands, other.proposed_commands),
            wake_ups: combine(self.wake_ups, other.wake_ups),
            drained_messages: combine(self.drained_messages, other.drained_messages),
            signatures: combine(self.signatures, other.signatures),
            verifications: combine(self.verifications, other.verifications),
            macs: combine(self.macs, other.macs),
        }
    }
}

impl AddAssign for Counters {
    fn add_assign(&mut self, other: Counters) {
        *self = self.zip(other, u64::wrapping_add);
    }
}

impl Sub for Counters {
    type Output = Counters;

    fn sub(self, earlier: Counters) -> Counters {
        self.zip(earlier, u64::saturating_sub)
    }
}

/// The atomic counters of a running replica. The replica's tasks write them, and any thread may read them.
#[derive(Debug, Default)]
pub struct CounterCell {
    messages: [AtomicU64; MessageKind::ALL.len()],
    bytes: [AtomicU64; MessageKind::ALL.len()],
    syncs: AtomicU64,
    log_bytes: AtomicU64,
    proposals: AtomicU64,
    proposed_commands: AtomicU64,
    wake_ups: AtomicU64,
    drained_messages: AtomicU64,
    cryptography: [AtomicU64; 3],
}

impl CounterCell {
    /// Counts one message of `bytes` on the wire.
    pub fn sent(&self, kind: MessageKind, bytes: usize) {
        caused(Caused::Message);
        self.messages[kind.index()].fetch_add(1, Relaxed);
        self.bytes[kind.index()].fetch_add(bytes as u64, Relaxed);
    }

    /// Counts one flush to stable storage.
    pub fn synced(&self) {
        caused(Caused::Flush);
        self.syncs.fetch_add(1, Relaxed);
    }

    /// Counts bytes written to the log.
    pub fn logged(&self, bytes: usize) {
        self.log_bytes.fetch_add(bytes as u64, Relaxed);
    }

    /// Counts proposals and the commands inside them.
    pub fn proposed(&self, proposals: u64, commands: u64) {
        self.proposals.fetch_add(proposals, Relaxed);
        self.proposed_commands.fetch_add(commands, Relaxed);
    }

    /// Counts one wake-up and the messages it drained.
    pub fn woke(&self, messages: u64) {
        self.wake_ups.fetch_add(1, Relaxed);
        self.drained_messages.fetch_add(messages, Relaxed);
    }

    /// Counts created signatures, verified signatures, and created or verified MACs, in that order.
    pub fn computed(&self, cryptography: [u64; 3]) {
        for (count, more) in self.cryptography.iter().zip(cryptography) {
            count.fetch_add(more, Relaxed);
        }
    }

    /// Returns the current counts.
    pub fn read(&self) -> Counters {
        let traffic = std::array::from_fn(|kind| Traffic {
            messages: self.messages[kind].load(Relaxed),
            bytes: self.bytes[kind].load(Relaxed),
        });
        Counters {
            traffic,
            syncs: self.syncs.load(Relaxed),
            log_bytes: self.log_bytes.load(Relaxed),
            proposals: self.proposals.load(Relaxed),
            proposed_commands: self.proposed_commands.load(Relaxed),
            wake_ups: self.wake_ups.load(Relaxed),
            drained_messages: self.drained_messages.load(Relaxed),
            signatures: self.cryptography[0].load(Relaxed),
            verifications: self.cryptography[1].load(Relaxed),
            macs: self.cryptography[2].load(Relaxed),
        }
    }
}
