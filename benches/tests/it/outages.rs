//! Tests the measurement of outages: how cycles start, how long a cluster is unavailable, and which timeout determines
//! that.

use std::sync::{Arc, Mutex};

use consensus_bench::scenario;
use consensus_bench_data::results::{Outcome, ScenarioResult};
use consensus_bench_load::progress::Progress;
use consensus_bench_run::admission::jobs_of;
use consensus_bench_run::job::Job;
use consensus_bench_run::job::Limits;
use consensus_bench_table::election_time_out;
use protocol_core::{ClusterSpec, LaunchError, Protocol, Replicas};

use crate::place::Place;
use crate::plans::rows;

fn job(protocol: &str, measure: &str) -> Job {
    let text =
        format!("[[scenario]]\nname = 'a'\nstorage = 'wal'\ntimeout_ms = 8000\nmeasure = {{ {measure} }}");
    let scenario = scenario::parse("s.toml", &text).unwrap().remove(0);
    let suite = consensus_bench_suite::suite().select(&[protocol.into()]).unwrap();
    jobs_of(&suite, &[scenario], Limits::default()).unwrap().remove(0)
}

fn run(job: &Job) -> ScenarioResult {
    let result = job.run_sleeping(tempfile::tempdir().unwrap().path(), &Progress::default());
    assert_eq!(result.outcome, Outcome::Completed, "{}", job.name);
    result
}

/// A protocol that notes the seed of every cluster that it starts.
struct Watched {
    protocol: Arc<dyn Protocol>,
    seeds: Mutex<Vec<u64>>,
}

impl Protocol for Watched {
    protocol_core::forward_description!(protocol);

    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        self.seeds.lock().unwrap().push(spec.seed);
        self.protocol.replicas(spec)
    }
}

#[test]
fn every_cycle_in_real_time_has_a_new_cluster_with_its_own_seed() {
    let measure = "kind = 'fault_tolerance', rate_per_s = 100, before_s = 0.2, after_s = 0.2, cycles = 3, \
                   fault = [{ kind = 'crash', target = 'follower', for_s = 0.2 }]";
    let plain = job("raft-rs", measure);
    let watched = Arc::new(Watched { protocol: plain.protocol.clone(), seeds: Mutex::default() });
    let result = run(&Job { protocol: watched.clone(), ..plain });
    assert_eq!(*watched.seeds.lock().unwrap(), [1, 2, 3]);
    assert_eq!(result.metric("crash_follower_availability_ratio").unwrap().n, 3);
}

#[test]
fn failed_requests_are_summed_over_cycles_and_seeds() {
    for (kind, repeats) in [("fault_tolerance", "cycles"), ("virtual_fault_tolerance", "seeds")] {
        let measure = format!(
            "kind = '{kind}', rate_per_s = 200, before_s = 0.2, after_s = 0.5, {repeats} = 3, \
             fault = [{{ kind = 'crash', target = 'majority', for_s = 1.5 }}]"
        );
        let mut job = job("raft-rs", &measure);
        job.scenario.timeout_ms = 1_000.0;
        // In each cycle, the 100 requests of the fault's first half second time out.
        let failed = run(&job).metric("crash_majority_failed_requests").unwrap().value;
        assert!(failed >= 250.0, "{kind}: {failed}");
    }
}

fn after_a_crash_of_the_leader(protocol: &str) -> ScenarioResult {
    let measure = "kind = 'virtual_fault_tolerance', rate_per_s = 500, for_s = 2, seeds = 1, \
                   fault = [{ kind = 'crash', target = 'leader' }]";
    run(&job(protocol, measure))
}

#[test]
fn the_seeds_meet_all_parts_of_an_election_round() {
    // omnipaxos draws no timeouts, so its outage depends only on where the crash falls in its round of 150 ms.
    let measure = "kind = 'virtual_fault_tolerance', rate_per_s = 500, for_s = 1, seeds = 5, \
                   fault = [{ kind = 'crash', target = 'leader' }]";
    let result = run(&job("omnipaxos", measure));
    let [shortest, longest] = ["min", "max"]
        .map(|end| result.metric(format!("crash_leader_unavailability_ns_{end}")).unwrap().value);
    assert!(longest - shortest > 100e6, "{shortest} to {longest}");
}

#[test]
fn late_answers_are_available_and_tell_one_outage_from_outages_that_recur() {
    // The share on time, and what it would be if the longest outage were the only one.
    let [once, recurring, never] = ["pbft", "tendermint-mac", "abd"].map(|protocol| {
        let result = after_a_crash_of_the_leader(protocol);
        let value = |name: &str| result.metric(format!("crash_leader_{name}")).unwrap().value;
        assert_eq!((value("failed_requests"), value("availability_ratio")), (0.0, 1.0), "{protocol}");
        (value("on_time_ratio"), 1.0 - (value("unavailability_ns") - 100e6) / 2e9)
    });
    assert!(once.0 < 0.95 && (once.0 - once.1).abs() < 0.01, "{once:?}");
    assert!(recurring.0 < 0.4 && recurring.1 > 0.8, "{recurring:?}");
    assert_eq!(never.0, 1.0);
}

#[test]
fn an_outage_that_recurs_says_so() {
    for (protocol, recurs) in [("pbft", false), ("tendermint-mac", true), ("abd", false)] {
        let outage = after_a_crash_of_the_leader(protocol).number("crash_leader_unavailability_ns").unwrap();
        assert_eq!(outage.value_text().ends_with(" recurring"), recurs, "{protocol}: {outage}");
    }
}

fn run_from_file(protocol: &str, measure: &str) -> ScenarioResult {
    let text =
        format!("[[scenario]]\nname = 'a'\nstorage = 'wal'\ntimeout_ms = 8000\nmeasure = {{ {measure} }}");
    rows(&Place::with("s.toml", text), &format!("--protocol {protocol}")).remove(0)
}

#[test]
fn slow_disks_fail_no_request_and_make_none_late() {
    let measure = "kind = 'virtual_fault_tolerance', rate_per_s = 500, seeds = 1, \
                   event = [{ kind = 'disk_slow', target = 'majority', extra_delay_ms = 40, for_s = 2 }]";
    let result = run_from_file("raft-rs", measure);
    let value = |name: &str| result.metric(format!("timeline_{name}")).unwrap().value;
    assert!(value("unavailability_ns") >= 40e6);
    assert_eq!([value("availability_ratio"), value("on_time_ratio")], [1.0; 2]);
}

#[test]
fn requests_that_time_out_lower_the_availability() {
    let measure = "kind = 'virtual_fault_tolerance', rate_per_s = 100, for_s = 10, seeds = 1, \
                   fault = [{ kind = 'disk_stall', target = 'leader' }]";
    let available = |protocol| {
        run_from_file(protocol, measure).metric("disk_stall_leader_availability_ratio").unwrap().value
    };
    // A leader that sends heartbeats stays for all 10 s, and its clients wait for 8 s.
    assert!((available("omnipaxos+no_messages_wait") - 0.8).abs() < 0.01);
    assert_eq!(available("omnipaxos"), 1.0);
}

#[test]
fn outages_with_unequal_time_outs_are_not_ranked() {
    let scenario = "[[scenario]]\nname = 'a'\nstorage = 'wal'\nmeasure = { kind = 'virtual_fault_tolerance', \
                    rate_per_s = 200, for_s = 1.5, seeds = 5, fault = [{ kind = 'crash', target = 'leader' }] }";
    let place = Place::with("s.toml", scenario);
    let said = |protocols: &str| {
        let said = place.says(&format!("run --file s.toml --protocol {protocols}"));
        said.split_whitespace().collect::<Vec<_>>().join(" ")
    };
    let none = said("raft-rs,omnipaxos");
    let expected = "election time-out: 300 to 600 ms for raft-rs; 300 to 450 ms for omnipaxos";
    assert!(none.contains(expected) && !none.contains("is ahead"), "{none}");
    let some = said("omnipaxos,raft-rs,raft-rs+messages_wait");
    assert!(some.contains("; not ranked, because election time-outs differ: omnipaxos 300"), "{some}");
    assert!(some.contains("raft-rs and raft-rs+messages_wait are the same"), "{some}");
}

#[test]
fn a_follower_of_openraft_catches_up_through_a_slow_card() {
    // In the last two cases, one append takes longer to transmit than a response to a small one may take.
    for (payload_bytes, rate_per_s, entries) in [(4_096, 500, 300), (4_096, 500, 1_024), (8_192, 250, 300)] {
        let scenario = format!(
            "[[scenario]]\nname = 'a'\nstorage = 'wal'\npayload_bytes = {payload_bytes}\n\
             deployment = {{ card_bytes_per_s = 12.5e6 }}\nmeasure = {{ kind = 'virtual_fault_tolerance', \
             rate_per_s = {rate_per_s}, for_s = 5, after_s = 3, seeds = 1, \
             fault = [{{ kind = 'crash', target = 'follower' }}] }}"
        );
        let arguments = format!("--protocol openraft --set max_payload_entries={entries}");
        let row = rows(&Place::with("s.toml", scenario), &arguments).remove(0);
        assert_eq!(row.outcome, Outcome::Completed, "{entries} entries of {payload_bytes} bytes");
    }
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
