//! Applies a protocol's guarantee to an episode: which replicas the events affect, whether the cluster must keep
//! serving, and whether the episode is meaningful for the protocol.

use consensus_bench_common::control::bears_faults;
use consensus_bench_data::scenario::{Clock, Episode, Event, EventKind, FaultKind, FaultTarget};
use protocol_core::{Action, Descriptor, Fault, FaultModel, Order, Quorums, ReplicaId, Settings};

use crate::reading::{is_read_only, writes_nothing};

/// An episode with the fault tolerance of a protocol in its cluster.
pub(super) struct Tolerance<'a> {
    pub(super) episode: &'a Episode,
    /// Whether the protocol has no leader. The first replica then counts as the leader, because every replica
    /// coordinates a share of the commands.
    pub(super) leaderless: bool,
    /// Whether any request is a write.
    pub(super) writes: bool,
    /// Whether an acknowledgement guarantees that a write is on disk.
    pub(super) promises_disks: bool,
    protocol: Descriptor,
    settings: Settings,
}

impl<'a> Tolerance<'a> {
    pub(super) fn new(
        episode: &'a Episode,
        protocol: Descriptor,
        settings: Settings,
        promises_disks: bool,
    ) -> Self {
        Tolerance {
            episode,
            leaderless: !protocol.has_leader(episode.members, &settings),
            writes: !is_read_only(&protocol, &settings),
            promises_disks,
            protocol,
            settings,
        }
    }

    /// Returns whether a replica without a working disk can't be part of a quorum. A server may guarantee only that a write
    /// is in its nodes' memory, and flush periodically. A single fault of a majority's disks tests exactly that. On a
    /// timeline, a stalled disk beside another fault does not.
    pub(super) fn waits_for_disks(&self) -> bool {
        self.promises_disks || !self.episode.is_timeline()
    }

    /// Returns how many of `members` members may fail at once.
    pub(super) fn tolerates(&self, members: usize) -> usize {
        (self.protocol.tolerates)(members, &self.settings)
    }

    /// Returns whether `target` includes the leader, and how many followers it affects among `members` members.
    pub(super) fn hits(&self, target: FaultTarget, members: usize) -> (bool, usize) {
        match target {
            FaultTarget::Leader => (true, 0),
            FaultTarget::Follower => (false, 1),
            FaultTarget::Minority => (false, self.tolerates(members)),
            FaultTarget::Majority => (true, self.tolerates(members)),
        }
    }

    /// Returns whether the protocol tolerates each fault on its own. Nothing more is known about an episode that did
    /// not run.
    pub(super) fn tolerates_each(&self) -> bool {
        let members = self.episode.members;
        let targets = self.episode.faults().filter(|event| event.silences()).filter_map(|event| event.target);
        targets
            .map(|target| self.hits(target, members))
            .all(|(leads, more)| usize::from(leads) + more <= self.tolerates(members))
    }

    /// Returns whether the cluster cannot acknowledge anything while only `left` of its members take part. If they need
    /// a new leader, they must form the quorum of every step. An isolated replica can still serve if the quorum is 1.
    pub(super) fn must_stop(&self, members: usize, left: usize, needs_leader: bool) -> bool {
        if self.protocol.order == Order::Set {
            return false;
        }
        let quorums = (self.protocol.quorums)(members, &self.settings).unwrap_or_default();
        let serving = self.smallest_quorum(members, &quorums);
        let electing = quorums.values().copied().max().filter(|_| needs_leader).unwrap_or(0);
        serving > 1 && left < serving.max(electing)
    }

    /// Returns how many of `members` members a write or a read needs, or `None` if the protocol promises no quorum for
    /// it. A leader may answer reads alone under a lease.
    pub(super) fn quorum(&self, members: usize, is_read: bool) -> Option<usize> {
        if self.protocol.order == Order::Set || is_read && !self.leaderless {
            return None;
        }
        let quorums = (self.protocol.quorums)(members, &self.settings).ok()?;
        let own = quorums.get(if is_read { "read" } else { "write" }).copied();
        Some(own.unwrap_or_else(|| self.smallest_quorum(members, &quorums)))
    }

    /// Returns the fewest members that can serve any request.
    fn smallest_quorum(&self, members: usize, quorums: &Quorums) -> usize {
        let declared = ["commit", "write", "read"].iter().filter_map(|step| quorums.get(step)).min().copied();
        declared.unwrap_or(members.saturating_sub(self.tolerates(members)))
    }

    /// Returns the reason why the episode is meaningless for the protocol, if it is.
    pub(super) fn meaningless_reason(&self) -> Option<&'static str> {
        if self.protocol.order == Order::Set && self.episode.load.clock != Clock::Real {
            return Some("it has no leader and needs no majority; `cost` and `wan` measure its recovery");
        }
        let is_idle = writes_nothing(&self.protocol, &self.settings);
        let needs_writes =
            |event: &Event| event.disk_trouble().is_some_and(|trouble| trouble.needs_witness());
        if is_idle && (self.episode.faults().any(needs_writes) || self.episode.state_bytes().is_some()) {
            return Some("all requests are reads, so nothing reaches a log: lower the share of reads");
        }
        let keeps_all_running = |event: &Event| {
            matches!(event.kind, EventKind::Fault(_) | EventKind::ClockJump)
                && !matches!(event.on_replica(ReplicaId(0)), Some(Action::Fault(Fault::Crash(_))))
        };
        if self.protocol.particulars.never_restarts && !self.episode.events.iter().all(keeps_all_running) {
            return Some("its replicas never restart, and the event may need that");
        }
        self.episode.faults().find_map(|event| self.meaningless_fault_reason(event))
    }

    fn meaningless_fault_reason(&self, event: &Event) -> Option<&'static str> {
        let protocol = &self.protocol;
        if event.behaviour().is_some_and(|behaviour| !protocol.particulars.behaviours.contains(&behaviour)) {
            return Some(match protocol.fault_model {
                FaultModel::Crash => "its replicas tolerate crashes only",
                _ => "its descriptor does not list this behaviour",
            });
        }
        let loses_something =
            event.severs() || event.silences() && event.kind != EventKind::Fault(FaultKind::Pause);
        if loses_something && !bears_faults(protocol, self.episode.members, &self.settings) {
            return Some("it tolerates no fault in a cluster of any size");
        }
        let hits_one = matches!(event.target, None | Some(FaultTarget::Leader | FaultTarget::Follower));
        (protocol.order == Order::Set && !(hits_one && event.disk_trouble().is_none()))
            .then_some("it has no log and needs no majority")
    }
}

#[cfg(test)]
pub(super) mod tests {
    use consensus_bench_data::scenario::Scenarios;
    use protocol_core::{Family, LaunchError, Operation};

    use super::*;

    pub(in super::super) fn episode(list: &str, events: &str) -> Episode {
        let text = format!(
            "[[scenario]]\nname = 'a'\nstorage = 'wal'\nmeasure = {{ kind = 'fault_tolerance', {list} = [{events}] }}"
        );
        let scenario = Scenarios::parse("s.toml", &text).unwrap().all.remove(0);
        scenario.episodes().remove(0)
    }

    pub(in super::super) type QuorumsFn = fn(usize, &Settings) -> Result<Quorums, LaunchError>;

    /// Returns a register protocol that tolerates one failure and has these quorum sizes.
    fn registers(quorums: QuorumsFn) -> Descriptor {
        Descriptor {
            tolerates: |_, _| 1,
            order: Order::Reads,
            operation: Operation::on_register,
            quorums,
            ..Descriptor::new("toy", Family::Quorum)
        }
    }

    pub(in super::super) const LEADER_MAJORITY: QuorumsFn =
        |_, _| Ok(Quorums::from([("commit", 2), ("election", 2)]));
    pub(in super::super) const LEADER_COMMITS_ALONE: QuorumsFn =
        |_, _| Ok(Quorums::from([("commit", 1), ("election", 2)]));
    pub(in super::super) const LEADERLESS_MAJORITY: QuorumsFn =
        |_, _| Ok(Quorums::from([("write", 2), ("read", 2)]));
    pub(in super::super) const LEADERLESS_WRITES_ALONE: QuorumsFn =
        |_, _| Ok(Quorums::from([("write", 1), ("read", 2)]));

    pub(in super::super) fn tolerance(episode: &Episode, quorums: QuorumsFn) -> Tolerance<'_> {
        Tolerance::new(episode, registers(quorums), Settings::default(), true)
    }

    #[test]
    fn only_more_silent_replicas_than_tolerated_stop_a_cluster() {
        for (events, tolerated) in [
            ("{ kind = 'crash', target = 'minority' }", true),
            ("{ kind = 'crash', target = 'majority' }", false),
            ("{ kind = 'slow', target = 'majority' }", true),
            ("{ kind = 'loss', target = 'majority' }", true),
            ("{ kind = 'loss', target = 'majority', loss = 1 }", false),
        ] {
            assert_eq!(
                tolerance(&episode("event", events), LEADER_MAJORITY).tolerates_each(),
                tolerated,
                "{events}"
            );
        }
    }

    #[test]
    fn replicas_that_never_restart_get_no_crash() {
        for (kind, is_refused) in [("crash", true), ("pause", false)] {
            let episode = episode("fault", &format!("{{ kind = '{kind}', target = 'follower' }}"));
            let mut protocol = registers(LEADER_MAJORITY);
            protocol.particulars.never_restarts = true;
            let reason = Tolerance::new(&episode, protocol, Settings::default(), true).meaningless_reason();
            assert_eq!(reason.is_some(), is_refused, "{kind}: {reason:?}");
        }
    }

    #[test]
    fn registers_have_a_leader_where_one_is_elected() {
        let crash = episode("fault", "{ kind = 'crash', target = 'leader' }");
        for (quorums, leaderless) in [
            (LEADER_MAJORITY, false),
            (LEADER_COMMITS_ALONE, false),
            (LEADERLESS_MAJORITY, true),
            (LEADERLESS_WRITES_ALONE, true),
        ] {
            assert_eq!(tolerance(&crash, quorums).leaderless, leaderless);
        }
    }
}
