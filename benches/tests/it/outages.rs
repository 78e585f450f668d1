//! Tests the measurement of outages: how cycles start, how long a cluster is unavailable, and which timeout determines
//! that.

use std::sync::{Arc, Mutex};

use consensus_bench::progress::Progress;
use consensus_bench::results::{Outcome, ScenarioResult};
use consensus_bench::run::{Limits, Pair};
use consensus_bench::scenario;
use consensus_bench::table::election_time_out;
use protocol_core::{ClusterSpec, Descriptor, LaunchError, Protocol, Replicas};

fn pair(protocol: &str, measure: &str) -> Pair {
    let text =
        format!("[[scenario]]\nname = 'a'\nstorage = 'wal'\ntimeout_ms = 8000\nmeasure = {{ {measure} }}");
    let scenario = scenario::parse("s.toml", &text).unwrap().remove(0);
    let suite = consensus_bench_suite::suite().select(&[protocol.into()]).unwrap();
    suite.pairs(&[scenario], Limits::default()).unwrap().remove(0)
}

fn run(pair: &Pair) -> ScenarioResult {
    let result = pair.run(tempfile::tempdir().unwrap().path(), &Progress::default());
    assert_eq!(result.outcome, Outcome::Completed, "{}", pair.name);
    result
}

/// A protocol that notes the seed of every cluster that it starts.
struct Watched {
    protocol: Arc<dyn Protocol>,
    seeds: Mutex<Vec<u64>>,
}

impl Protocol for Watched {
    fn descriptor(&self) -> Descriptor {
        self.protocol.descriptor()
    }

    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        self.seeds.lock().unwrap().push(spec.seed);
        self.protocol.replicas(spec)
    }
}

#[test]
fn every_cycle_in_real_time_has_a_new_cluster_with_its_own_seed() {
    let measure = "kind = 'fault_tolerance', rate_per_s = 100, before_s = 0.2, after_s = 0.2, cycles = 3, \
                   fault = [{ kind = 'crash', target = 'follower', for_s = 0.2 }]";
    let plain = pair("raft-rs", measure);
    let watched = Arc::new(Watched { protocol: plain.protocol.clone(), seeds: Mutex::default() });
    let result = run(&Pair { protocol: watched.clone(), ..plain });
    assert_eq!(*watched.seeds.lock().unwrap(), [1, 2, 3]);
    assert_eq!(result.metric("crash_follower_availability_ratio").unwrap().n, 3);
}

fn after_a_crash_of_the_leader(protocol: &str) -> ScenarioResult {
    let measure = "kind = 'virtual_fault_tolerance', rate_per_s = 500, for_s = 2, seeds = 1, \
                   fault = [{ kind = 'crash', target = 'leader' }]";
    run(&pair(protocol, measure))
}

#[test]
fn availability_tells_one_outage_from_outages_that_recur() {
    // The availability, and what it would be if the longest outage were the only one.
    let [once, recurring, never] = ["pbft", "tendermint-mac", "abd"].map(|protocol| {
        let result = after_a_crash_of_the_leader(protocol);
        let value = |name: &str| result.metric(&format!("crash_leader_{name}")).unwrap().value;
        (value("availability_ratio"), 1.0 - value("unavailability_ns") / 2e9)
    });
    assert!(once.0 < 0.9 && (once.0 - once.1).abs() < 0.01, "{once:?}");
    assert!(recurring.0 < 0.15 && recurring.1 > 0.75, "{recurring:?}");
    assert_eq!(never.0, 1.0);
}

#[test]
fn virtual_time_shows_the_election_time_out_that_is_in_force() {
    for (protocol, expected) in [
        ("raft-rs", "300 to 600 ms"),
        ("openraft", "401 to 600 ms"),
        ("omnipaxos", "300 to 450 ms"),
        ("pbft", "300 ms"),
    ] {
        assert_eq!(
            election_time_out(&after_a_crash_of_the_leader(protocol)).unwrap(),
            expected,
            "{protocol}"
        );
    }
}
