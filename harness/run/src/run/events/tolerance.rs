//! What a protocol promises about the events of an episode: which replicas they hit, whether it has to go on, and why an
//! episode says nothing about it.

use consensus_bench_data::plan::{Clock, Episode, Event, EventKind};
use consensus_bench_data::results::FaultCycle;
use consensus_bench_data::scenario::{FaultKind, FaultTarget};
use protocol_core::{Descriptor, FaultModel, Order, Settings};

use crate::reading::{only_reads, writes_nothing};

/// One episode, and what a protocol tolerates in its cluster.
pub(super) struct Tolerance<'a> {
    pub(super) episode: &'a Episode,
    /// Whether there is no leader. Then the first replica counts as the leader, as all coordinate a share of the commands.
    pub(super) leaderless: bool,
    /// Whether the cluster is to go on during all of the events.
    pub(super) tolerated: bool,
    /// Whether any request is a write.
    pub(super) writes: bool,
    /// Replicas that may fail at once.
    tolerates: usize,
    protocol: Descriptor,
    settings: Settings,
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

impl<'a> Tolerance<'a> {
    pub(super) fn new(episode: &'a Episode, protocol: Descriptor, settings: Settings) -> Self {
        let mut tolerance = Tolerance {
            episode,
            leaderless: !protocol.has_leader(episode.members, &settings),
            tolerated: true,
            writes: !only_reads(&protocol, &settings),
            tolerates: (protocol.tolerates)(episode.members, &settings),
            protocol,
            settings,
        };
        tolerance.tolerated = tolerance.most_silent() <= tolerance.tolerates;
        tolerance
    }

    /// Whether a target includes the leader, and how many followers.
    pub(super) fn hits(&self, target: FaultTarget) -> (bool, usize) {
        match target {
            FaultTarget::Leader => (true, 0),
            FaultTarget::Follower => (false, 1),
            FaultTarget::Minority => (false, self.tolerates),
            FaultTarget::Majority => (true, self.tolerates),
        }
    }

    /// The most replicas that faults silence at one time, as they are planned.
    fn most_silent(&self) -> usize {
        let silencing = || self.episode.faults().filter(|event| event.silences());
        let count = |event: &Event| {
            event
                .target
                .map(|target| self.hits(target))
                .map_or(0, |(leader, followers)| usize::from(leader) + followers)
        };
        let at = |moment_s: f64| {
            let is_in_force = |event: &&Event| {
                let (begin_s, end_s) = self.episode.span_s(event);
                (begin_s..end_s).contains(&moment_s)
            };
            silencing().filter(is_in_force).map(count).sum()
        };
        silencing().map(|event| at(self.episode.span_s(event).0)).max().unwrap_or(0)
    }

    /// Why the episode says nothing about the protocol; none when it does.
    pub(super) fn means_nothing(&self) -> Option<&'static str> {
        if self.protocol.order == Order::Set && self.episode.load.clock != Clock::Real {
            return Some("it has no leader and needs no majority; `cost` and `wan` measure its recovery");
        }
        let is_idle = writes_nothing(&self.protocol, &self.settings);
        let needs_writes =
            |event: &Event| event.disk_trouble().is_some_and(|trouble| trouble.needs_witness());
        if is_idle && (self.episode.faults().any(needs_writes) || self.episode.state_bytes().is_some()) {
            return Some("all requests are reads, so nothing reaches a log: lower the share of reads");
        }
        self.episode.faults().find_map(|event| self.fault_means_nothing(event))
    }

    fn fault_means_nothing(&self, event: &Event) -> Option<&'static str> {
        let protocol = &self.protocol;
        if event.behaviour().is_some_and(|behaviour| !protocol.particulars.behaviours.contains(&behaviour)) {
            return Some(match protocol.fault_model {
                FaultModel::Crash => "its replicas tolerate crashes only",
                _ => "its descriptor does not list this behaviour",
            });
        }
        let loses_something = event.silences() && event.kind != EventKind::Fault(FaultKind::Pause);
        if loses_something && !bears_faults(protocol, self.episode.members, &self.settings) {
            return Some("it tolerates no fault in a cluster of any size");
        }
        let hits_one = matches!(event.target, Some(FaultTarget::Leader | FaultTarget::Follower));
        if protocol.order == Order::Set && !(hits_one && event.disk_trouble().is_none()) {
            return Some("it has no log and needs no majority");
        }
        let hits_none = event.target == Some(FaultTarget::Minority) && self.tolerates == 0;
        hits_none.then_some("it tolerates no fault in this cluster, so its minority has no replica")
    }

    /// The violation, when a cluster beyond its tolerance acknowledged writes that it can't have agreed on. Of several faults
    /// it is not known when all were in force, so only the safety check judges a timeline.
    pub(super) fn false_acknowledgements(&self, cycles: &[FaultCycle]) -> Option<String> {
        let acknowledged: u64 = cycles.iter().map(|cycle| cycle.acknowledged_during).sum();
        let may_serve =
            serves_without(&self.protocol, self.episode.members, &self.settings, self.tolerates + 1);
        let is_judged = self.episode.events.len() == 1 && (self.writes || self.leaderless);
        let name = &self.episode.name;
        (is_judged && !self.tolerated && !may_serve && acknowledged > 0).then(|| {
            format!("{name}: {acknowledged} commands were acknowledged while a majority could not take part")
        })
    }
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::plan::Plans;
    use protocol_core::{Family, LaunchError, Operation, Quorums};

    use super::*;
    use crate::measure::{FaultMarks, fault_cycle};

    fn episode(list: &str, events: &str) -> Episode {
        let text = format!(
            "[[scenario]]\nname = 'a'\nstorage = 'wal'\nmeasure = {{ kind = 'fault_tolerance', {list} = [{events}] }}"
        );
        let plan = Plans::parse("s.toml", &text).unwrap().all.remove(0);
        plan.work.episodes(&plan.scenario).remove(0)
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

    fn tolerance(episode: &Episode, quorums: ByQuorums) -> Tolerance<'_> {
        Tolerance::new(episode, registers(quorums), Settings::default())
    }

    #[test]
    fn only_more_silent_replicas_than_tolerated_stop_a_cluster() {
        let cut = "{ kind = 'cut', target = 'leader', for_s = 1 }";
        for (events, tolerated) in [
            ("{ kind = 'crash', target = 'minority' }".into(), true),
            ("{ kind = 'crash', target = 'majority' }".into(), false),
            ("{ kind = 'slow', target = 'majority' }".into(), true),
            ("{ kind = 'loss', target = 'majority' }".into(), true),
            ("{ kind = 'loss', target = 'majority', loss = 1 }".into(), false),
            (format!("{cut}, {{ kind = 'disk_stall', target = 'follower', at_s = 1 }}"), true),
            (format!("{cut}, {{ kind = 'disk_stall', target = 'follower', at_s = 0.9 }}"), false),
        ] {
            assert_eq!(tolerance(&episode("event", &events), LED).tolerated, tolerated, "{events}");
        }
    }

    #[test]
    fn registers_have_a_leader_where_one_is_elected() {
        let crash = episode("fault", "{ kind = 'crash', target = 'leader' }");
        for (quorums, leaderless) in [(LED, false), (LED_BY_ONE, false), (ALIKE, true), (EAGER, true)] {
            assert_eq!(tolerance(&crash, quorums).leaderless, leaderless);
        }
    }

    #[test]
    fn an_acknowledgement_beyond_tolerance_is_a_violation_where_a_majority_is_needed() {
        let marks = FaultMarks {
            replicas: vec![1, 0],
            calm_ns: 0,
            fault_ns: 1,
            held_ns: 1,
            end_ns: 2,
            ended_ns: 2,
            watched_ns: 3,
            tolerated: false,
            views: 0,
        };
        let cycle = |acknowledged_during| FaultCycle { acknowledged_during, ..fault_cycle(&[], &marks) };
        let majority = episode("fault", "{ kind = 'cut', target = 'majority' }");
        assert_eq!(tolerance(&majority, LED).false_acknowledgements(&[cycle(0), cycle(0)]), None);
        assert_eq!(
            tolerance(&majority, LED).false_acknowledgements(&[cycle(3), cycle(4)]).unwrap(),
            "cut_majority: 7 commands were acknowledged while a majority could not take part"
        );
        for (quorums, violates) in [(LED_BY_ONE, false), (ALIKE, true), (EAGER, false)] {
            assert_eq!(tolerance(&majority, quorums).false_acknowledgements(&[cycle(7)]).is_some(), violates);
        }
        let leader = episode("fault", "{ kind = 'cut', target = 'leader' }");
        assert_eq!(tolerance(&leader, LED).false_acknowledgements(&[cycle(7)]), None);
    }
}
