//! A small, correct Raft, and bugs that can be planted in it for the exploration to find.
//!
//! References are to D. Ongaro and J. Ousterhout, *In Search of an Understandable Consensus Algorithm
//! (Extended Version)*, 2014; "thesis" is D. Ongaro, *Consensus: Bridging Theory and Practice*, 2014.

mod log;
mod messages;
mod mini_raft;
mod progress;

use protocol_core::{
    ClusterSpec, Descriptor, DriverOptions, Family, Floors, LaunchError, Protocol, Replicas,
};

pub use mini_raft::MiniRaft;

/// The protocol of a [`MiniRaft`] with a bug.
pub struct Quarry(pub Planted);

impl Protocol for Quarry {
    fn descriptor(&self) -> Descriptor {
        Descriptor {
            tolerates: |replicas, _| (replicas - 1) / 2,
            cluster_sizes: (1, 9),
            floors: |_| Floors::without_cryptography(4.0, 2.0),
            ..Descriptor::new("mini-raft", Family::Raft)
        }
    }

    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        let planted = self.0;
        let ClusterSpec { timing, seed, .. } = spec;
        let make = move |boot| Ok(MiniRaft::new(boot, timing, planted, seed));
        let replicas = Replicas::new(DriverOptions::default(), make);
        Ok(if planted == Planted::AcceptTornRecord { replicas.with_unchecked_logs() } else { replicas })
    }
}

/// The bug planted in a [`MiniRaft`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Planted {
    /// No bug: the protocol is correct.
    None,
    /// The leader treats an entry as committed as soon as it has appended it. This shows when the leader fails before a
    /// majority has the entry.
    AcknowledgeBeforeQuorum,
    /// A restart restores the term but not the vote. This shows when a replica restarts between the requests of two
    /// candidates in one term.
    ForgetVote,
    /// Votes and responses to appends are sent before their records are durable. This shows when a crash loses the
    /// records.
    SkipSync,
    /// A follower treats every entry of an append as new, and applies entries again in later slots. This shows when an
    /// append is duplicated, or is delayed until it is sent again.
    ApplyTwice,
    /// A vote or an acceptance from an older term counts as one of the current term. This shows when a response is
    /// delayed beyond an election.
    CountStaleMessage,
    /// A leader commits an entry of an earlier term by counting replicas, as in figure 8.
    CommitOldTerm,
    /// A replica continues after a failed fsync as if everything were saved. This shows when it later loses power.
    GoOnAfterFailedFlush,
    /// A record torn by a power failure is accepted as complete.
    AcceptTornRecord,
}

impl Planted {
    /// All variants but [`Planted::None`].
    pub const FAULTS: [Planted; 8] = [
        Planted::AcknowledgeBeforeQuorum,
        Planted::ForgetVote,
        Planted::SkipSync,
        Planted::ApplyTwice,
        Planted::CountStaleMessage,
        Planted::CommitOldTerm,
        Planted::GoOnAfterFailedFlush,
        Planted::AcceptTornRecord,
    ];
}
