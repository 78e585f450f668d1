//! Tests in virtual time that the advised timeouts let large entries commit over slow links.

use std::time::Duration;

use consensus_bench_data::results::{Change, ClusterConduct, TimingUsed};
use consensus_bench_data::scenario::Arrivals;
use consensus_bench_run::bottlenecks::{Facts, TunableValue, find};
use consensus_bench_run::{VirtualCluster, VirtualOpenLoop};
use protocol_core::{Order, Role, SimulationSpec, Timing};

const PAYLOAD_BYTES: usize = 1 << 20;
const BYTES_PER_S: f64 = 1.5e6;
const USUAL: TimingUsed = TimingUsed { heartbeat_ms: 50.0, election_min_ms: 300.0, election_max_ms: 600.0 };

/// Offers two entries per second for ten seconds. Returns the share that is served, and the cluster's behaviour.
fn served(timing: TimingUsed) -> (f64, ClusterConduct) {
    let suite = consensus_bench_suite::suite();
    let milliseconds = |ms: f64| Duration::from_secs_f64(ms / 1e3);
    let mut spec = SimulationSpec::uniform(3, Duration::ZERO, 1);
    spec.links.iter_mut().flatten().for_each(|link| link.bandwidth = Some(BYTES_PER_S));
    spec.timing = Timing {
        heartbeat: milliseconds(timing.heartbeat_ms),
        election_min: milliseconds(timing.election_min_ms),
        election_max: milliseconds(timing.election_max_ms),
    };
    let protocol = &suite.get("raft-rs").unwrap().protocol;
    let mut cluster = VirtualCluster::start(&**protocol, &spec, PAYLOAD_BYTES).unwrap();
    let before = cluster.observe();
    let record = cluster.open(&VirtualOpenLoop {
        arrivals: Arrivals::Constant,
        rate_per_s: 2.0,
        duration_s: 10.0,
        timeout: Duration::from_secs(60),
        seed: 1,
        lateness: None,
    });
    let after = cluster.observe();
    let view = |observed: &protocol_core::Observation| observed.view.map_or(0, |view| view.0);
    let conduct = ClusterConduct {
        view_changes: view(&after).saturating_sub(view(&before)),
        resubmissions: after.resubmissions - before.resubmissions,
        leader: after.leader.map(|leader| leader.0),
        timing,
        round_trip_ns_max: 0.0,
        consensus_floor_ns: None,
        client_round_trip_ns: 0.0,
        replicas: Vec::new(),
    };
    (record.summary().success, conduct)
}

#[test]
fn advised_election_timeout_lets_large_entries_commit() {
    let (before, conduct) = served(USUAL);
    let knob = |name: &str, role| TunableValue {
        name: name.into(),
        role,
        value: 0.0,
        default: 0.0,
        range: (0.0, 6e5),
    };
    let facts = Facts {
        replicas: 3,
        payload_bytes: PAYLOAD_BYTES as f64,
        bandwidth_bytes_per_s: Some(BYTES_PER_S),
        order: Some(Order::Total),
        timing: Some(USUAL),
        round_trip_ns_max: Some(0.0),
        // Whatever delays the cluster may delay the generator too.
        achieved_over_offered: Some(0.9),
        conduct: Some(conduct),
        knobs: vec![
            knob("heartbeat_ms", Role::Heartbeat),
            knob("election_min_ms", Role::ElectionMin),
            knob("election_max_ms", Role::ElectionMax),
        ],
        ..Facts::default()
    };
    let found = find(&facts).remove(0);
    assert_eq!(found.rule, "election-too-twitchy", "{found:?}");
    let Some(Change::Setting { to, .. }) = found.change else { panic!("{found:?}") };
    let (after, _) = served(TimingUsed {
        heartbeat_ms: found.with["heartbeat_ms"],
        election_min_ms: to,
        election_max_ms: found.with["election_max_ms"],
    });
    assert!(before < 0.6 && after == 1.0, "served {before} before and {after} after");
}
