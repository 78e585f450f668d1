//! A fault of a plan as what is done to a cluster: whom it hits, what begins it, what ends it. The same in
//! real and in virtual time.

use std::iter;
use std::time::Duration;

use consensus_bench_data::results::FaultCycle;
use consensus_bench_data::scenario::{DiskTrouble, FaultConfig, FaultKind, FaultTarget, PlannedFault};
use protocol_core::{Behaviour, Descriptor, DiskFault, Fault, FaultModel, Order, ReplicaId, Settings};

use super::blow::Blow;

/// One fault on a cluster of some size.
pub(super) struct FaultScript {
    fault: PlannedFault,
    replicas: usize,
    /// Replicas that may fail at once.
    tolerates: usize,
    /// Whether any replica coordinates, and none has to have what others have.
    leaderless: bool,
    /// Whether a command can be acknowledged although more replicas fail than it tolerates.
    serves_beyond_tolerance: bool,
    /// Whether a commit is that every replica has the command.
    spreads: bool,
    /// The Byzantine behaviours that its replicas support.
    behaviours: &'static [Behaviour],
    /// Whether it tolerates crashes only.
    trusts: bool,
    /// Whether it promises anything about faults.
    bears_faults: bool,
}

/// Largest cluster that is asked what it tolerates.
const LARGEST: usize = 1_000;

/// Whether a protocol tolerates a fault in this cluster, or in one of any size. One that never does promises nothing
/// about replicas that come back, nor about messages that a cut loses.
pub fn bears_faults(protocol: &Descriptor, replicas: usize, settings: &Settings) -> bool {
    let mut sizes = protocol.cluster_sizes.0..=protocol.cluster_sizes.1.min(LARGEST);
    // Settings may be meant for this size alone.
    let usual = Settings::default();
    (protocol.tolerates)(replicas, settings) > 0
        || sizes.any(|size| protocol.fits(size) && (protocol.tolerates)(size, &usual) > 0)
}

/// Whether commands need so few replicas that some are acknowledged, as promised, without those that a fault of a majority
/// hits. A leader is among these: it is on its own then, and so are the others without one.
fn serves_without(protocol: &Descriptor, replicas: usize, settings: &Settings, hit: usize) -> bool {
    let left = if protocol.has_leader(replicas, settings) { 0 } else { replicas.saturating_sub(hit) };
    let Ok(quorums) = (protocol.quorums)(replicas, settings) else { return false };
    let mut needed = ["commit", "write", "read"].iter().filter_map(|step| quorums.get(step));
    needed.any(|&needed| needed <= left.max(1))
}

impl FaultScript {
    pub(super) fn new(
        fault: PlannedFault,
        replicas: usize,
        protocol: &Descriptor,
        settings: &Settings,
    ) -> Self {
        let tolerates = (protocol.tolerates)(replicas, settings);
        FaultScript {
            leaderless: !protocol.has_leader(replicas, settings),
            serves_beyond_tolerance: serves_without(protocol, replicas, settings, tolerates + 1),
            spreads: protocol.order == Order::Set,
            behaviours: protocol.particulars.behaviours,
            trusts: protocol.fault_model == FaultModel::Crash,
            bears_faults: bears_faults(protocol, replicas, settings),
            ..FaultScript::led(fault, replicas, tolerates)
        }
    }

    /// Of a protocol with a leader and one order.
    fn led(fault: PlannedFault, replicas: usize, tolerates: usize) -> Self {
        FaultScript {
            fault,
            replicas,
            tolerates,
            leaderless: false,
            serves_beyond_tolerance: false,
            spreads: false,
            behaviours: &[],
            trusts: true,
            bears_faults: true,
        }
    }

    /// Why the plan's faults say nothing of the protocol; none when they do.
    pub(super) fn means_nothing(&self) -> Option<&'static str> {
        let byzantine = self.listed().and_then(|fault| fault.kind.behaviour());
        if byzantine.is_some_and(|behaviour| !self.behaviours.contains(&behaviour)) {
            return Some(match self.trusts {
                true => "its replicas tolerate crashes only",
                false => "its descriptor does not list this behaviour",
            });
        }
        let pauses = self.listed().is_some_and(|fault| fault.kind == FaultKind::Pause);
        let loses_something = self.silences() && !pauses;
        if loses_something && !self.bears_faults {
            return Some("it tolerates no fault in a cluster of any size");
        }
        let hits_one = matches!(self.fault.target(), FaultTarget::Leader | FaultTarget::Follower);
        (self.spreads && !(hits_one && self.listed().is_some()))
            .then_some("it has no log and needs no majority")
    }

    /// The same in virtual time, where other scenarios are about the recovery of gossip.
    pub(super) fn means_nothing_virtually(&self) -> Option<&'static str> {
        let gossip = "it has no leader and needs no majority; `cost` and `wan` measure how it comes back";
        self.spreads.then_some(gossip).or(self.means_nothing())
    }

    /// Whether there is no leader: then the first replica counts as the leader, as all coordinate alike, each
    /// a share of the commands.
    pub(super) fn leaderless(&self) -> bool {
        self.leaderless
    }

    /// How many commands every replica must have in the end when one has this many: none where a replica may
    /// go without a write for ever.
    pub(super) fn owed_to_all(&self, most: u64) -> u64 {
        if self.leaderless { 0 } else { most }
    }

    /// Whether the cluster is to go on during the fault.
    pub(super) fn tolerated(&self) -> bool {
        let hit = match self.fault.target() {
            FaultTarget::Leader | FaultTarget::Follower => 1,
            FaultTarget::Minority => self.tolerates,
            FaultTarget::Majority => self.tolerates + 1,
        };
        !self.silences() || hit <= self.tolerates
    }

    /// Whether the others can't do with those that are hit. Slow and lossy replicas still take part.
    fn silences(&self) -> bool {
        match self.fault {
            PlannedFault::Disk(trouble, _) => !matches!(trouble, DiskTrouble::Control | DiskTrouble::Slow),
            PlannedFault::Listed(FaultConfig { kind: FaultKind::Slow, .. }) => false,
            PlannedFault::Listed(FaultConfig { kind: FaultKind::Loss, loss, .. }) => loss >= 1.0,
            _ => true,
        }
    }

    /// Whom it hits when this one leads; another follower in each cycle, as some sit better than others.
    pub(super) fn targets(&self, leader: Option<ReplicaId>, cycle: usize) -> Vec<ReplicaId> {
        let leader = leader.unwrap_or(ReplicaId(0));
        let others: Vec<ReplicaId> = ReplicaId::all(self.replicas).filter(|&id| id != leader).collect();
        let others = (0..others.len()).map(|index| others[(index + cycle) % others.len()]);
        match self.fault.target() {
            FaultTarget::Leader => vec![leader],
            FaultTarget::Follower => others.take(1).collect(),
            FaultTarget::Minority => others.take(self.tolerates).collect(),
            FaultTarget::Majority => iter::once(leader).chain(others.take(self.tolerates)).collect(),
        }
    }

    /// What befalls a disk; none for other faults.
    pub(super) fn trouble(&self) -> Option<DiskTrouble> {
        match self.fault {
            PlannedFault::Disk(trouble, _) => Some(trouble),
            _ => None,
        }
    }

    fn listed(&self) -> Option<FaultConfig> {
        match self.fault {
            PlannedFault::Listed(fault) => Some(fault),
            _ => None,
        }
    }

    /// What begins it, in order.
    pub(super) fn begin(&self, leader: Option<ReplicaId>, hit: &[ReplicaId]) -> Vec<Blow> {
        match (self.trouble(), self.listed()) {
            (Some(trouble), _) => hit.iter().map(|&id| Blow::Disk(id, trouble.fault())).collect(),
            (_, Some(fault)) => self.begin_listed(fault, leader, hit).map(Blow::Fault).collect(),
            _ => Vec::new(),
        }
    }

    fn begin_listed<'a>(
        &self,
        fault: FaultConfig,
        leader: Option<ReplicaId>,
        hit: &'a [ReplicaId],
    ) -> impl Iterator<Item = Fault> + use<'a> {
        let links = self.links(fault.kind, leader, hit).into_iter().filter(|(from, to)| from != to);
        let links = links.map(move |(from, to)| match fault.kind {
            FaultKind::Loss => Fault::Degrade { from, to, extra_delay: Duration::ZERO, loss: fault.loss },
            FaultKind::Slow => {
                let extra_delay = Duration::from_secs_f64(fault.extra_delay_ms / 1e3);
                Fault::Degrade { from, to, extra_delay, loss: 0.0 }
            }
            _ => Fault::Cut { from, to },
        });
        let replicas = hit.iter().filter_map(move |&id| match fault.kind {
            FaultKind::Crash => Some(Fault::Crash(id)),
            FaultKind::Pause => Some(Fault::Pause(id)),
            kind => kind.behaviour().map(|behaviour| Fault::Corrupt(id, behaviour)),
        });
        links.chain(replicas)
    }

    /// What ends it, in order.
    pub(super) fn end(&self, hit: &[ReplicaId]) -> Vec<Blow> {
        let Some(fault) = self.listed() else {
            return hit.iter().map(|&id| Blow::Disk(id, DiskFault::Heal)).collect();
        };
        let replicas = hit.iter().filter_map(|&id| match fault.kind {
            FaultKind::Crash => Some(Fault::Restart(id)),
            FaultKind::Pause => Some(Fault::Resume(id)),
            kind => kind.behaviour().map(|_| Fault::Corrupt(id, Behaviour::Honest)),
        });
        replicas.chain([Fault::Heal]).map(Blow::Fault).collect()
    }

    /// The violation, when a cluster beyond its tolerance acknowledged what it can't have agreed on.
    pub(super) fn false_acknowledgements(&self, cycles: &[FaultCycle]) -> Option<String> {
        let acknowledged: u64 = cycles.iter().map(|cycle| cycle.acknowledged_during).sum();
        let name = self.fault.name();
        (!self.tolerated() && !self.serves_beyond_tolerance && acknowledged > 0).then(|| {
            format!("{name}: {acknowledged} commands were acknowledged while a majority could not take part")
        })
    }

    /// The links that it changes, those of a replica to itself among them.
    fn links(
        &self,
        kind: FaultKind,
        leader: Option<ReplicaId>,
        hit: &[ReplicaId],
    ) -> Vec<(ReplicaId, ReplicaId)> {
        let all = || ReplicaId::all(self.replicas);
        let outgoing = || hit.iter().flat_map(|&from| all().map(move |to| (from, to)));
        let incoming = || outgoing().map(|(from, to)| (to, from));
        match kind {
            FaultKind::Crash | FaultKind::Pause => Vec::new(),
            FaultKind::Cut | FaultKind::Loss | FaultKind::Slow => outgoing().chain(incoming()).collect(),
            FaultKind::CutOutgoing => outgoing().collect(),
            FaultKind::CutIncoming => incoming().collect(),
            FaultKind::PartialConnectivity => {
                let hub = all().find(|&id| Some(id) != leader);
                let pairs = all().flat_map(|from| all().map(move |to| (from, to)));
                pairs.filter(|&(from, to)| Some(from) != hub && Some(to) != hub).collect()
            }
            _ => Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol_core::{Family, LaunchError, Operation, Quorums};

    use super::*;

    const LEADER: Option<ReplicaId> = Some(ReplicaId(1));

    fn config(kind: FaultKind, target: FaultTarget) -> PlannedFault {
        PlannedFault::Listed(losing(0.1, kind, target))
    }

    fn losing(loss: f64, kind: FaultKind, target: FaultTarget) -> FaultConfig {
        FaultConfig { kind, target, for_s: None, replicas: None, cycles: None, loss, extra_delay_ms: 20.0 }
    }

    fn ids(ids: &[u32]) -> Vec<ReplicaId> {
        ids.iter().map(|&id| ReplicaId(id)).collect()
    }

    #[test]
    fn targets_are_by_role_and_followers_take_turns() {
        for (target, cycle, expected) in [
            (FaultTarget::Leader, 0, ids(&[1])),
            (FaultTarget::Follower, 0, ids(&[0])),
            (FaultTarget::Follower, 1, ids(&[2])),
            (FaultTarget::Minority, 3, ids(&[4, 0])),
            (FaultTarget::Majority, 0, ids(&[1, 0, 2])),
        ] {
            let config = config(FaultKind::Crash, target);
            assert_eq!(FaultScript::led(config, 5, 2).targets(LEADER, cycle), expected, "{target:?}");
        }
    }

    #[test]
    fn only_more_silent_replicas_than_tolerated_stop_a_cluster() {
        for (kind, target, tolerated) in [
            (FaultKind::Crash, FaultTarget::Minority, true),
            (FaultKind::Crash, FaultTarget::Majority, false),
            (FaultKind::Slow, FaultTarget::Majority, true),
            (FaultKind::Loss, FaultTarget::Majority, true),
        ] {
            let config = config(kind, target);
            assert_eq!(FaultScript::led(config, 3, 1).tolerated(), tolerated, "{}", config.name());
        }
        let silent = losing(1.0, FaultKind::Loss, FaultTarget::Majority);
        assert!(!FaultScript::led(PlannedFault::Listed(silent), 3, 1).tolerated());
    }

    fn cycle(acknowledged_during: u64) -> FaultCycle {
        FaultCycle {
            replicas: vec![1, 0],
            fault_ns: 1,
            rate_before_per_s: 1.0,
            unavailability_ns: 1,
            first_commit_ns: None,
            recovered_ns: None,
            backlog_drain_ns: None,
            p99_before_ns: 1,
            p99_during_ns: 1,
            failed: 0,
            acknowledged_during,
            views: 0,
            seed: None,
            caught_up_ns: None,
            timeline: None,
        }
    }

    #[test]
    fn an_acknowledgement_beyond_tolerance_is_a_lie() {
        let majority = config(FaultKind::Cut, FaultTarget::Majority);
        let script = FaultScript::led(majority, 3, 1);
        assert_eq!(script.false_acknowledgements(&[cycle(0), cycle(0)]), None);
        let reported = script.false_acknowledgements(&[cycle(3), cycle(4)]).unwrap();
        assert_eq!(
            reported,
            "cut_majority: 7 commands were acknowledged while a majority could not take part"
        );
        let leader = config(FaultKind::Cut, FaultTarget::Leader);
        assert_eq!(FaultScript::led(leader, 3, 1).false_acknowledgements(&[cycle(7)]), None);
    }

    type ByQuorums = fn(usize, &Settings) -> Result<Quorums, LaunchError>;

    /// Registers that tolerate one failure, with steps of these sizes.
    fn registers(quorums: ByQuorums) -> Descriptor {
        Descriptor {
            tolerates: |_, _| 1,
            order: Order::Reads,
            operation: Operation::on_register,
            quorums,
            ..Descriptor::new("toy", Family::Quorum)
        }
    }

    const LED: ByQuorums = |_, _| Ok(Quorums::from([("commit", 2), ("election", 2)]));
    const LED_BY_ONE: ByQuorums = |_, _| Ok(Quorums::from([("commit", 1), ("election", 2)]));
    const ALIKE: ByQuorums = |_, _| Ok(Quorums::from([("write", 2), ("read", 2)]));
    const EAGER: ByQuorums = |_, _| Ok(Quorums::from([("write", 1), ("read", 2)]));

    #[test]
    fn registers_have_a_leader_where_one_is_elected() {
        let crash = config(FaultKind::Crash, FaultTarget::Leader);
        for (quorums, leaderless) in [(LED, false), (LED_BY_ONE, false), (ALIKE, true), (EAGER, true)] {
            let script = FaultScript::new(crash, 3, &registers(quorums), &Settings::default());
            assert_eq!(script.leaderless(), leaderless);
            // Where one leads, all come to have the same.
            assert_eq!(script.owed_to_all(9), if leaderless { 0 } else { 9 });
        }
    }

    #[test]
    fn who_needs_no_majority_may_go_on_without_one() {
        let cut = config(FaultKind::Cut, FaultTarget::Majority);
        for (quorums, lies) in [(LED, true), (LED_BY_ONE, false), (ALIKE, true), (EAGER, false)] {
            let script = FaultScript::new(cut, 3, &registers(quorums), &Settings::default());
            assert_eq!(script.false_acknowledgements(&[cycle(7)]).is_some(), lies);
        }
    }

    #[test]
    fn what_begins_is_what_ends() {
        let (one, others) = (ReplicaId(1), ids(&[0, 2]));
        let cut = |from, to| Fault::Cut { from, to };
        for (kind, begin, end) in [
            (FaultKind::Crash, vec![Fault::Crash(one)], vec![Fault::Restart(one), Fault::Heal]),
            (FaultKind::Pause, vec![Fault::Pause(one)], vec![Fault::Resume(one), Fault::Heal]),
            (FaultKind::CutOutgoing, others.iter().map(|&to| cut(one, to)).collect(), vec![Fault::Heal]),
            (FaultKind::CutIncoming, others.iter().map(|&from| cut(from, one)).collect(), vec![Fault::Heal]),
            // Replica 0 is the hub: only the two others lose each other.
            (
                FaultKind::PartialConnectivity,
                vec![cut(one, ReplicaId(2)), cut(ReplicaId(2), one)],
                vec![Fault::Heal],
            ),
        ] {
            let config = config(kind, FaultTarget::Leader);
            let script = FaultScript::led(config, 3, 1);
            let (begin, end) = (of_faults(begin), of_faults(end));
            assert_eq!((script.begin(LEADER, &[one]), script.end(&[one])), (begin, end), "{kind:?}");
        }
    }

    fn of_faults(faults: Vec<Fault>) -> Vec<Blow> {
        faults.into_iter().map(Blow::Fault).collect()
    }

    #[test]
    fn a_disk_fails_and_heals() {
        let disk = PlannedFault::Disk(DiskTrouble::Stall, FaultTarget::Follower);
        let (script, hit) = (FaultScript::led(disk, 3, 1), ids(&[0]));
        assert_eq!(script.targets(LEADER, 0), hit);
        assert_eq!(script.begin(LEADER, &hit), [Blow::Disk(ReplicaId(0), DiskFault::Stall)]);
        assert_eq!(script.end(&hit), [Blow::Disk(ReplicaId(0), DiskFault::Heal)]);
        assert!(script.tolerated());
    }
}
