//! Parameters of a new replica.

use protocol_core::{Quorums, Settings, Timing};

/// The rules for reading and writing a register. This crate's protocols use only some combinations. The others exist
/// for tests that expect them to fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rules {
    /// The number of answers that a read, or the query phase of a write, waits for.
    pub read_quorum: usize,
    /// The number of replicas that must have stored a value.
    pub write_quorum: usize,
    /// Whether a write first asks for the newest tag. Otherwise it uses the coordinator's logical clock.
    pub writes_query: bool,
    /// Whether a read writes its value back before it answers.
    pub writes_back: bool,
    /// Whether a read skips the write-back if a write quorum already has the value.
    pub one_round_reads: bool,
    /// Whether replicas that answered a read with an old value are sent the new one.
    pub read_repair: bool,
}

impl Rules {
    /// Returns the quorum sizes, for the descriptor. The query phase of a write uses a read quorum.
    pub(crate) fn quorums(&self) -> Quorums {
        Quorums::from([("read", self.read_quorum), ("write", self.write_quorum)])
    }
}

/// The configuration that all replicas of a cluster share.
#[derive(Clone, Debug)]
pub struct RegisterSetup {
    /// The rules for reads and writes.
    pub rules: Rules,
    /// The timeouts. Requests are retried about every heartbeat. A command may wait for a quorum for the minimum
    /// election timeout before the client is sent to another replica.
    pub timing: Timing,
    /// The settings that map each command to a read or a write of a key.
    pub settings: Settings,
    /// Whether records survive a crash.
    pub durable: bool,
}
