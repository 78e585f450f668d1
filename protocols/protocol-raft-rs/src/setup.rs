//! The configuration of the replicas, and the library's configuration that follows from it.

use std::time::Duration;

use protocol_core::{Change, Operation, ReplicaId, Settings, Timing, Tunable};
use raft::{Config, NO_LIMIT, ReadOnlyOption};

use crate::members::{MembershipRules, node_id};
use crate::{
    BATCH_APPEND, CHECK_QUORUM, JOINT_CONSENSUS, MAX_INFLIGHT, MAX_SIZE_PER_MSG, MAX_UNCOMMITTED,
    SKIP_BCAST_COMMIT, Tick,
};

/// The configuration that all replicas of a cluster share.
#[derive(Clone, Debug)]
pub struct RaftSetup {
    /// The failure-detection times.
    pub timing: Timing,
    /// The values of the tunables.
    pub settings: Settings,
    /// Whether records survive a crash.
    pub durable: bool,
    /// The way in which election timeouts are chosen.
    pub elections: Elections,
}

/// The way in which election timeouts are chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Elections {
    /// The library draws a new timeout each time, from the thread's random number generator.
    Random,
    /// Each replica has its own fixed timeout between the minimum and the maximum, assigned by the seed. For timeouts
    /// that are both random and reproducible, see [`drawing_from`](crate::RaftReplica::drawing_from).
    Fixed {
        /// The seed.
        seed: u64,
    },
}

impl RaftSetup {
    /// Returns the library's configuration for a replica that has applied nothing.
    pub(crate) fn config(&self, id: ReplicaId, replicas: usize) -> Config {
        let RaftSetup { timing, settings, .. } = self;
        let tick = Tick::new(*timing, settings);
        let ticks = |time| tick.count(time);
        let (shortest, longest) = self.election_ticks(id, replicas, ticks);
        let max_uncommitted_size = match settings.get(&MAX_UNCOMMITTED) as u64 {
            0 => NO_LIMIT,
            bytes => bytes,
        };
        Config {
            id: node_id(id),
            election_tick: ticks(timing.election_min),
            min_election_tick: shortest,
            max_election_tick: longest,
            heartbeat_tick: tick.per_heartbeat,
            // The library refuses appends that are larger than the limit.
            max_size_per_msg: max_uncommitted_size.min(settings.get(&MAX_SIZE_PER_MSG) as u64),
            max_uncommitted_size,
            max_inflight_msgs: settings.get(&MAX_INFLIGHT) as usize,
            skip_bcast_commit: self.is_on(&SKIP_BCAST_COMMIT),
            batch_append: self.is_on(&BATCH_APPEND),
            check_quorum: self.is_on(&CHECK_QUORUM),
            pre_vote: self.is_on(&Timing::PRE_VOTE),
            read_only_option: match self.is_on(&Operation::LEASE_READS) {
                true => ReadOnlyOption::LeaseBased,
                false => ReadOnlyOption::Safe,
            },
            ..Config::default()
        }
    }

    pub(crate) fn membership_rules(&self) -> MembershipRules {
        MembershipRules {
            is_joint: self.is_on(&JOINT_CONSENSUS),
            keeps_learners: self.is_on(&Change::LASTING_LEARNERS),
        }
    }

    pub(crate) fn is_on(&self, flag: &Tunable) -> bool {
        self.settings.get(flag) != 0.0
    }

    /// Returns a replica's minimum and maximum election timeout, in ticks. The maximum is exclusive.
    fn election_ticks(
        &self,
        id: ReplicaId,
        replicas: usize,
        ticks: impl Fn(Duration) -> usize,
    ) -> (usize, usize) {
        let shortest = ticks(self.timing.election_min);
        let longest = ticks(self.timing.election_max);
        match self.elections {
            Elections::Random => (shortest, longest),
            Elections::Fixed { seed } => {
                let place = (id.index() + (seed % replicas as u64) as usize) % replicas;
                let apart = (longest.saturating_sub(shortest) / replicas).max(1);
                let own = shortest + place * apart;
                (own, own + 1)
            }
        }
    }
}
