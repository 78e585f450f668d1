//! Derives a cluster's behaviour during a measurement from observations of its state.

use std::time::Duration;

use consensus_bench_data::results::{ClusterConduct, ReplicaConduct, TimingUsed};
use consensus_bench_data::scenario::Scenario;
use consensus_bench_load::generator::PhaseRecord;
use protocol_core::{Floors, LinkSpec, MessageKind, Observation, ReplicaId, SimulationSpec, Timing};

use super::has_counters;

/// The lag of each replica, summed over several observations.
#[derive(Clone, Debug, Default)]
pub struct LagSums {
    behind: Vec<u64>,
    count: u64,
}

impl LagSums {
    /// Adds an observation.
    pub fn take(&mut self, observed: &Observation) {
        let furthest = observed.replicas.iter().map(|replica| replica.delivered).max().unwrap_or(0);
        self.behind.resize(observed.replicas.len(), 0);
        for (behind, replica) in self.behind.iter_mut().zip(&observed.replicas) {
            *behind += furthest - replica.delivered;
        }
        self.count += 1;
    }

    fn mean(&self, index: usize) -> f64 {
        self.behind.get(index).map_or(0.0, |&sum| sum as f64 / self.count.max(1) as f64)
    }
}

/// The minimum times that the links allow, in nanoseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct LinkTimes {
    /// The round-trip time of the slowest link.
    pub round_trip_ns_max: f64,
    /// See [`ClusterConduct::consensus_floor_ns`].
    pub consensus_floor_ns: Option<f64>,
    /// The round-trip time between the clients and the leader.
    pub client_round_trip_ns: f64,
}

impl LinkTimes {
    /// Returns the link times of a simulated cluster with this leader.
    pub(crate) fn of_spec(spec: &SimulationSpec, floors: &Floors, leader: Option<ReplicaId>) -> Self {
        let delay = |from: usize, to: usize| spec.links[from][to].delay.as_nanos() as f64;
        let round_trip = |a: usize, b: usize| delay(a, b) + delay(b, a);
        let pairs = || (0..spec.replicas).flat_map(|a| (0..a).map(move |b| (a, b)));
        let round_trips: Vec<f64> = pairs().map(|(a, b)| round_trip(a, b)).collect();
        let longest = round_trips.iter().copied().fold(0.0, f64::max);
        let are_alike = round_trips.iter().all(|&one| one == longest);
        let nearest_majority = leader.filter(|_| floors.delays == 2.0).map(|leader| {
            let known = times_of_knowing(spec, leader, 2, spec.replicas / 2 + 1, |link| link.delay);
            known[leader.index()].as_nanos() as f64
        });
        let client = leader.map_or(0, ReplicaId::index);
        LinkTimes {
            round_trip_ns_max: longest,
            consensus_floor_ns: if are_alike {
                Some(floors.delays * longest / 2.0)
            } else {
                nearest_majority
            },
            client_round_trip_ns: 2.0 * spec.client_delays[client].as_nanos() as f64,
        }
    }

    /// Returns the link times of a real-time cluster, whose links are equal and whose clients are beside the leader.
    pub(crate) fn of_scenario(scenario: &Scenario, floors: &Floors) -> Self {
        let one_way_ns = (scenario.network.delay_ms + scenario.network.jitter_ms / 2.0) * 1e6;
        LinkTimes {
            round_trip_ns_max: 2.0 * (scenario.network.delay_ms + scenario.network.jitter_ms) * 1e6,
            consensus_floor_ns: Some(floors.delays * one_way_ns),
            client_round_trip_ns: 0.0,
        }
    }
}

/// Returns the earliest time at which each replica can know of a commit that takes `delays` messages in sequence. The
/// leader first sends to all. In each further round, every replica waits for a quorum, which includes itself.
pub(crate) fn times_of_knowing(
    spec: &SimulationSpec,
    leader: ReplicaId,
    delays: usize,
    quorum: usize,
    delay: fn(&LinkSpec) -> Duration,
) -> Vec<Duration> {
    let replicas = 0..spec.replicas;
    let between =
        |from: usize, to: usize| if from == to { Duration::ZERO } else { delay(&spec.links[from][to]) };
    let mut known: Vec<_> = replicas.clone().map(|to| between(leader.index(), to)).collect();
    for _ in 1..delays {
        let next = replicas.clone().map(|to| {
            let mut arrivals: Vec<_> = replicas.clone().map(|from| known[from] + between(from, to)).collect();
            *arrivals.select_nth_unstable(quorum - 1).1
        });
        known = next.collect();
    }
    known
}

/// Returns the cluster's behaviour between two observations.
pub(crate) fn conduct(
    (before, after): (&Observation, &Observation),
    looks: &LagSums,
    timing: Timing,
    links: LinkTimes,
) -> ClusterConduct {
    let view = |observed: &Observation| observed.view.map_or(0, |view| view.0);
    let replicas = before.replicas.iter().zip(&after.replicas).enumerate().map(|(index, (before, after))| {
        let spent = after.counters - before.counters;
        ReplicaConduct {
            messages: MessageKind::ALL.map(|kind| spent.of(kind).messages).iter().sum(),
            bytes: MessageKind::ALL.map(|kind| spent.of(kind).bytes).iter().sum(),
            syncs: spent.syncs,
            behind_commands: looks.mean(index),
        }
    });
    ClusterConduct {
        view_changes: view(after).saturating_sub(view(before)),
        resubmissions: after.resubmissions.saturating_sub(before.resubmissions),
        leader: after.leader.map(|leader| leader.index() as u32),
        timing: TimingUsed::of(timing),
        round_trip_ns_max: links.round_trip_ns_max,
        consensus_floor_ns: links.consensus_floor_ns,
        client_round_trip_ns: links.client_round_trip_ns,
        replicas: replicas.collect(),
    }
}

/// Returns the cluster's behaviour in a real-time phase. Returns `None` if the phase has no intervals, or if the
/// replicas have no counters and are only polled occasionally for their progress.
pub(crate) fn conduct_of_phase(
    record: &PhaseRecord,
    scenario: &Scenario,
    floors: &Floors,
    timing: Timing,
) -> Option<ClusterConduct> {
    let first = record.intervals.first()?;
    let last = record.intervals.last()?;
    if !has_counters(&last.observed.1.total()) {
        return None;
    }
    let mut looks = LagSums::default();
    record.intervals.iter().for_each(|block| looks.take(&block.observed.1));
    let links = LinkTimes::of_scenario(scenario, floors);
    Some(conduct((&first.observed.0, &last.observed.1), &looks, timing, links))
}

#[cfg(test)]
mod tests {
    use protocol_core::{ReplicaStatus, View};

    use super::*;

    fn observed(delivered: &[u64], view: u64) -> Observation {
        let replicas = delivered.iter().map(|&delivered| ReplicaStatus { delivered, ..Default::default() });
        Observation { replicas: replicas.collect(), view: Some(View(view)), ..Observation::default() }
    }

    #[test]
    fn lag_is_measured_from_the_most_advanced_replica() {
        let mut looks = LagSums::default();
        looks.take(&observed(&[10, 8, 0], 1));
        looks.take(&observed(&[20, 22, 10], 3));
        let before = observed(&[0, 0, 0], 1);
        let after = observed(&[20, 22, 10], 3);
        let found = conduct((&before, &after), &looks, Timing::default(), LinkTimes::default());
        let behind: Vec<f64> = found.replicas.iter().map(|replica| replica.behind_commands).collect();
        assert_eq!(behind, [1.0, 1.0, 11.0]);
        assert_eq!((found.view_changes, found.timing.heartbeat_ms), (2, 50.0));
    }

    #[test]
    fn floor_of_unequal_links_uses_the_leaders_nearest_majority() {
        let floors = Floors::without_cryptography(8.0, 2.0);
        let mut spec = SimulationSpec::uniform(5, Duration::from_millis(10), 1);
        let alike = LinkTimes::of_spec(&spec, &floors, None);
        assert_eq!((alike.round_trip_ns_max, alike.consensus_floor_ns), (20e6, Some(20e6)));
        for (to, millis) in [(1, 1), (2, 2), (3, 30), (4, 40)] {
            let link = LinkSpec { delay: Duration::from_millis(millis), ..LinkSpec::default() };
            spec.links[0][to] = link;
            spec.links[to][0] = link;
        }
        let differing = LinkTimes::of_spec(&spec, &floors, Some(ReplicaId(0)));
        assert_eq!((differing.round_trip_ns_max, differing.consensus_floor_ns), (80e6, Some(4e6)));
        assert_eq!(LinkTimes::of_spec(&spec, &floors, None).consensus_floor_ns, None, "no leader");
        let five_delays = Floors::without_cryptography(8.0, 5.0);
        assert_eq!(LinkTimes::of_spec(&spec, &five_delays, Some(ReplicaId(0))).consensus_floor_ns, None);
    }
}
