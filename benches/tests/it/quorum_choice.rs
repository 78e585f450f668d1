//! Tests the predicted network latency of commands against the simulator, and the ranking of quorums on the command
//! line.

use std::process::Output;

use consensus_bench_model::fitted::by_simulation::spec_at;
use consensus_bench_model::fitted::quorum_latency::{CommandKind, Pattern, Sites};
use consensus_bench_model::quorum_choice::{Choice, Latency, Wishes, rank, verify};
use protocol_core::{Protocol, Settings};
use serde_json::Value;

use crate::place::Place;

/// Returns a choice without settings, which uses the protocol's default quorums.
fn as_it_is(protocol: &dyn Protocol, replicas: usize) -> (Choice, Pattern) {
    let settings = Settings::default();
    let pattern = Pattern::of(&protocol.descriptor(), &settings, replicas).unwrap().unwrap();
    let nothing = Latency::of(&[]);
    let choice = Choice {
        read: 0,
        write: 0,
        settings: Default::default(),
        reads: nothing,
        writes: nothing,
        mean_ns: 0.0,
        reads_survive: 0,
        writes_survive: 0,
        may_be_stale: false,
        is_default: true,
    };
    (choice, pattern)
}

#[test]
fn predicted_latency_matches_the_simulator_for_every_family() {
    for (name, sizes, topologies) in [
        ("raft-rs", [3, 5], ["wan3", "wan5"]),
        ("omnipaxos", [3, 5], ["lan", "wan5"]),
        ("openraft", [3, 5], ["wan3", "wan5"]),
        ("pbft", [4, 7], ["wan5", "planet13"]),
        ("abd", [3, 5], ["wan3", "wan5"]),
        ("dynamo", [3, 5], ["lan", "wan5"]),
    ] {
        let suite = consensus_bench_suite::suite();
        let protocol = &*suite.get(name).unwrap().protocol;
        for (replicas, topology) in sizes.into_iter().zip(topologies) {
            let spec = spec_at(topology, replicas, 1).unwrap();
            let (choice, pattern) = as_it_is(protocol, replicas);
            let found = verify(protocol, &Settings::default(), &choice, &spec, 0.5).unwrap();
            let sites = Sites::of(&spec);
            let at: Vec<usize> = match found.leader {
                Some(leader) => vec![leader],
                None => (0..replicas).collect(),
            };
            let predicted = |access| {
                let times = at.iter().flat_map(|&at| pattern.times_ns(access, &sites, at, 1));
                Latency::of(&times.collect::<Vec<_>>()).mean_ns
            };
            let error = |predicted: f64, simulated: f64| predicted / simulated - 1.0;
            let writes = error(predicted(CommandKind::Write), found.writes.mean_ns);
            let reads = found.reads.map(|reads| error(predicted(CommandKind::Read), reads.mean_ns));
            println!(
                "{name} on {replicas} of {topology}, led by {:?}: writes {writes:+.4}, reads {reads:+.4?}",
                found.leader
            );
            // Reads get a larger tolerance, because a read sometimes overlaps a write and must then write back.
            assert!(writes.abs() < 0.02, "{name} on {topology}: {writes}");
            assert!(reads.is_none_or(|error| error.abs() < 0.1), "{name} on {topology}: {reads:?}");
        }
    }
}

#[test]
fn the_first_pair_is_no_slower_than_the_default_in_the_simulator_too() {
    let suite = consensus_bench_suite::suite();
    for (name, read_share) in [("abd", 0.9), ("abd", 0.1), ("omnipaxos", 0.5), ("dynamo", 0.9)] {
        let protocol = &*suite.get(name).unwrap().protocol;
        let spec = spec_at("wan5", 5, 1).unwrap();
        let wishes = Wishes { replicas: 5, read_share, tolerate: 1, leader: None, seed: 1 };
        let base = Settings::default();
        let ranked = rank(&protocol.descriptor(), &base, &Sites::of(&spec), &wishes).unwrap();
        let best = &ranked.choices[0];
        let usual = ranked.default_choice().unwrap();
        assert!(!best.may_be_stale && best.reads_survive.min(best.writes_survive) >= 1, "{best:?}");
        let mean = |choice| {
            let found = verify(protocol, &base, choice, &spec, read_share).unwrap();
            let reads = found.reads.map_or(found.writes.mean_ns, |reads| reads.mean_ns);
            read_share * reads + (1.0 - read_share) * found.writes.mean_ns
        };
        let of_best = mean(best);
        let of_usual = mean(usual);
        println!(
            "{name}, {read_share} reads: {} and {}: {of_best:.0} ns, default {of_usual:.0} ns",
            best.read, best.write
        );
        assert!(of_best <= of_usual * 1.001, "{name}: {of_best} against {of_usual}");
    }
}

#[test]
fn pairs_that_the_protocol_refuses_are_not_choices() {
    let suite = consensus_bench_suite::suite();
    let spec = spec_at("wan5", 5, 1).unwrap();
    let wishes = Wishes { replicas: 5, read_share: 0.5, tolerate: 0, leader: None, seed: 1 };
    let ranked = |name: &str| {
        let descriptor = suite.get(name).unwrap().protocol.descriptor();
        rank(&descriptor, &Settings::default(), &Sites::of(&spec), &wishes).unwrap().choices
    };
    assert!(ranked("abd").iter().all(|choice| choice.read + choice.write > 5));
    assert_eq!(ranked("abd").len(), 15, "half of 25 and the diagonal");
    assert!(ranked("omnipaxos").iter().all(|choice| choice.read >= choice.write && choice.write >= 2));
    let dynamo = ranked("dynamo");
    assert_eq!(dynamo.len(), 25);
    let first_stale = dynamo.iter().position(|choice| choice.may_be_stale).unwrap();
    assert!(dynamo[first_stale..].iter().all(|choice| choice.may_be_stale) && first_stale == 15);
}

fn run(arguments: &str) -> Output {
    Place::new().run(arguments)
}

#[test]
fn quorums_are_ranked_priced_and_verified_on_the_command_line() {
    let output = run("quorums abd --topology wan5 --reads 90 --verify");
    let text = String::from_utf8(output.stdout).unwrap();
    assert_eq!(output.status.code(), Some(0), "{text}");
    for expected in [
        "abd on 5 replicas of wan5, 90 % reads",
        "Fault tolerance, in replicas: reads continue with",
        "coordinator",
        "simulated mean/p99",
    ] {
        assert!(text.contains(expected), "{expected}\n{text}");
    }
    println!("{text}");
    let output = run("quorums omnipaxos --topology wan5 --format json");
    let json: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!((json["replicas"].as_u64(), json["ranked"]["is_log"].as_bool()), (Some(5), Some(true)));
    assert!(json["ranked"]["choices"][0]["write"].as_u64().unwrap() < 3, "a commit waits for fewer");
    println!("{}", String::from_utf8(run("quorums omnipaxos --topology wan5 --leader 3").stdout).unwrap());
    println!("{}", String::from_utf8(run("quorums dynamo --topology wan3 --tolerate 0").stdout).unwrap());
}

#[test]
fn invalid_arguments_are_refused_in_one_line() {
    for (arguments, code, expected) in [
        ("quorums raft-rs --topology wan5", 2, "its quorums can't be set"),
        ("quorums zab --topology wan5", 2, "no protocol `zab`"),
        ("quorums abd --topology mars", 2, "no topology `mars`"),
        ("quorums abd --topology wan5 --reads 150", 2, "a percentage from 0 to 100"),
        ("quorums abd --topology wan5 --tolerate 3", 2, "tolerate 3 failures; the maximum is 2"),
        ("quorums omnipaxos --topology wan5 --leader 5", 2, "replicas are numbered from 0 to 4"),
        ("quorums abd --topology wan5 --leader 0", 2, "abd has no leader"),
        ("quorums dynamo --topology wan5 --leader 9", 2, "replicas are numbered from 0 to 4"),
        ("quorums abd --topology wan5 --replicas 200", 2, "can't run 200 replicas"),
        ("model raft-rs", 5, "no run with readable results"),
        ("model zab", 2, "no protocol `zab`"),
        ("model raft-rs --set linger_us=3", 2, "give --predict too"),
        ("model raft-rs nowhere", 5, "`nowhere` is not a results file"),
    ] {
        let error = Place::new().refuses(arguments, code);
        assert!(error.contains(expected), "{arguments}: {error}");
    }
    let output = run("model raft-rs --predict clients=0");
    assert_eq!(output.status.code(), Some(2));
}
