//! The roles of tunables, which let the advisor reason about protocols that it does not know by name.

/// The purpose of a tunable. The unit of its values is given separately, by the end of its name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// The maximum number of commands, entries or bytes in one proposal, message or write.
    BatchSize,
    /// The size at which a batch is sent without waiting any longer, even if it is not full.
    MinimumBatch,
    /// The time that a command may wait for others to join its batch.
    Linger,
    /// The number of unacknowledged proposals or messages in flight.
    Window,
    /// The time between heartbeats.
    Heartbeat,
    /// The shortest silence before an election.
    ElectionMin,
    /// The longest silence before an election.
    ElectionMax,
    /// The amount of work between two snapshots or checkpoints.
    SnapshotInterval,
    /// The number of replicas that a read or an election needs.
    ReadQuorum,
    /// The number of replicas that a write or a commit needs.
    WriteQuorum,
    /// The number of peers to which a replica sends each message.
    Fanout,
    /// The time that a view may last without a decision.
    ViewTimeout,
    /// A flag that makes appends which arrive during a flush share the next flush.
    GroupCommit,
    /// Any other purpose.
    #[default]
    Other,
}
