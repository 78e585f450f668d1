//! The breakdown of one command's latency.

/// The parts of the time from [`Request::sent`] to the answer, in nanoseconds. The first four fields are consecutive;
/// the remainder is the answer's way back to the client.
///
/// [`Request::sent`]: crate::Request::sent
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Phases {
    /// The time from sending until a replica accepted the command.
    pub submission_ns: u64,
    /// The time from acceptance until that replica had passed the command to the network and to its log.
    pub replication_ns: u64,
    /// The time from replication until that replica knew that the command was committed.
    pub quorum_wait_ns: u64,
    /// The time from the commit until the command was applied.
    pub application_ns: u64,
    /// The part of `quorum_wait_ns` during which that replica's own log was still flushing the command, or 0 without a
    /// log on disk. It does not add to the total.
    pub fsync_ns: u64,
}

impl Phases {
    /// Returns the nanoseconds from when a replica accepted the command until it knew of the commit.
    pub fn consensus_ns(&self) -> u64 {
        self.replication_ns.saturating_add(self.quorum_wait_ns)
    }

    /// Returns the sum of the four consecutive phases, in nanoseconds. It never exceeds the time from [`Request::sent`]
    /// to the answer.
    ///
    /// [`Request::sent`]: crate::Request::sent
    pub fn total_ns(&self) -> u64 {
        self.submission_ns.saturating_add(self.consensus_ns()).saturating_add(self.application_ns)
    }
}

/// The state of a command's flush at the replica that accepted the command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Flush {
    /// Nothing had to be flushed, as with memory storage.
    #[default]
    None,
    /// The flush was still running when the command was applied.
    Pending,
    /// The flush finished at this time, in nanoseconds on the clock of the [`Milestones`].
    Done(u64),
}

/// The times at which one command passed from one phase to the next, in nanoseconds on a common clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Milestones {
    /// The time at which the client sent the command.
    pub sent: u64,
    /// The time at which a replica accepted the command.
    pub taken_up: u64,
    /// The time at which that replica had sent the command to its peers. It is `None` if that never happened, as in a
    /// cluster of one; replication then lasts until the commit.
    pub replicated: Option<u64>,
    /// The state of that replica's flush.
    pub flush: Flush,
    /// The time at which that replica knew that the command was committed.
    pub committed: u64,
    /// The time at which the command was applied.
    pub applied: u64,
}

impl Milestones {
    /// Returns the durations between the milestones.
    ///
    /// Timestamps are taken on several threads, so a milestone may appear to precede an earlier one. It then counts as
    /// simultaneous, so the phases never add up to more than the time from sending to the last milestone.
    #[inline]
    pub fn phases(&self) -> Phases {
        let taken_up = self.taken_up.max(self.sent);
        let committed = self.committed.max(taken_up);
        let replicated = self.replicated.map_or(committed, |at| at.clamp(taken_up, committed));
        let applied = self.applied.max(committed);
        let fsync_ns = match self.flush {
            Flush::None => 0,
            Flush::Pending => committed - replicated,
            Flush::Done(at) => at.clamp(replicated, committed) - replicated,
        };
        Phases {
            submission_ns: taken_up - self.sent,
            replication_ns: replicated - taken_up,
            quorum_wait_ns: committed - replicated,
            application_ns: applied - committed,
            fsync_ns,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const IN_ORDER: Milestones = Milestones {
        sent: 100,
        taken_up: 110,
        replicated: Some(130),
        flush: Flush::None,
        committed: 200,
        applied: 207,
    };

    #[test]
    fn every_phase_lasts_from_its_milestone_to_the_next() {
        let phases = IN_ORDER.phases();
        let expected = Phases {
            submission_ns: 10,
            replication_ns: 20,
            quorum_wait_ns: 70,
            application_ns: 7,
            fsync_ns: 0,
        };
        assert_eq!(phases, expected);
        assert_eq!((phases.consensus_ns(), phases.total_ns()), (90, 107));
    }

    #[test]
    fn fsync_time_is_the_overlap_with_the_quorum_wait() {
        let flushed = |flush| Milestones { flush, ..IN_ORDER }.phases().fsync_ns;
        assert_eq!(flushed(Flush::Done(150)), 20);
        assert_eq!(flushed(Flush::Done(250)), 70, "the quorum was faster than the own disk");
        assert_eq!(flushed(Flush::Pending), 70);
        assert_eq!(flushed(Flush::Done(120)), 0, "it was done before the messages were out");
    }

    #[test]
    fn without_peers_replication_lasts_until_the_commit() {
        let alone = Milestones { replicated: None, flush: Flush::Pending, ..IN_ORDER }.phases();
        assert_eq!((alone.replication_ns, alone.quorum_wait_ns, alone.fsync_ns), (90, 0, 0));
    }

    fn flush() -> impl Strategy<Value = Flush> {
        prop_oneof![Just(Flush::None), Just(Flush::Pending), (0u64..1000).prop_map(Flush::Done)]
    }

    proptest! {
        #[test]
        fn phases_never_exceed_the_elapsed_time(
            (sent, taken_up, committed, applied) in (0u64..1000, 0u64..1000, 0u64..1000, 0u64..1000),
            replicated in proptest::option::of(0u64..1000),
            flush in flush(),
        ) {
            let phases = Milestones { sent, taken_up, replicated, flush, committed, applied }.phases();
            let latest = sent.max(taken_up).max(committed).max(applied);
            prop_assert_eq!(phases.total_ns(), latest - sent);
            prop_assert!(phases.fsync_ns <= phases.quorum_wait_ns);
        }
    }
}
