//! Tests each rule on facts that must trigger it, on facts of healthy runs, and at its threshold.

use protocol_core::{Order, Role};

use super::*;
use crate::bottlenecks::{TunableValue, UnservedLoad};
use consensus_bench_data::files::sample_run;
use consensus_bench_data::results::{
    Change, ClusterConduct, Evidence, ReplicaConduct, Resource, ScenarioResult, Severity, TimingUsed,
};
use consensus_bench_data::scenario::{Scenario, Scenarios, Work};

fn knob(name: &str, role: Role, value: f64, default: f64) -> TunableValue {
    TunableValue { name: name.into(), role, value, default, range: (0.0, 1e9) }
}

/// Returns the facts of a healthy cluster in one data centre, with 64 clients whose commands share batches.
fn healthy() -> Facts {
    let replica =
        |behind_commands| ReplicaConduct { messages: 1_000, bytes: 100_000, syncs: 1_000, behind_commands };
    Facts {
        source: "lan, 3 replicas, 64 clients".into(),
        implementation: "some library".into(),
        replicas: 3,
        payload_bytes: 128.0,
        has_log: true,
        order: Some(Order::Total),
        knobs: vec![
            knob("largest_proposal_commands", Role::BatchSize, 1_024.0, 1_024.0),
            knob("batch_commands", Role::MinimumBatch, 1.0, 1.0),
            knob("linger_us", Role::Linger, 0.0, 0.0),
            knob("window_messages", Role::Window, 256.0, 256.0),
            knob("heartbeat_ms", Role::Heartbeat, 0.0, 0.0),
            knob("election_min_ms", Role::ElectionMin, 0.0, 0.0),
            knob("election_max_ms", Role::ElectionMax, 0.0, 0.0),
            knob("group_commit_flag", Role::GroupCommit, 1.0, 1.0),
            knob("fanout_replicas", Role::Fanout, 3.0, 3.0),
        ],
        timing: Some(TimingUsed { heartbeat_ms: 50.0, election_min_ms: 300.0, election_max_ms: 600.0 }),
        round_trip_ns_max: Some(5e5),
        consensus_floor_ns: Some(5e5),
        client_round_trip_ns: 5e5,
        commits_per_s: Some(64_000.0),
        in_flight: Some(64.0),
        measured_s: Some(1.0),
        response_ns_p50: Some(1.05e6),
        response_ns_p99: Some(2e6),
        consensus_ns: Some(5.5e5),
        commands_per_proposal: Some(32.0),
        messages_per_commit: Some(0.25),
        messages_over_floor: Some(2.0),
        syncs_per_commit: Some(0.1),
        heartbeats_per_s: Some(80.0),
        allocations_per_commit: Some(4.0),
        conduct: Some(ClusterConduct {
            view_changes: 0,
            resubmissions: 0,
            leader: Some(0),
            timing: TimingUsed { heartbeat_ms: 50.0, election_min_ms: 300.0, election_max_ms: 600.0 },
            round_trip_ns_max: 5e5,
            consensus_floor_ns: Some(5e5),
            client_round_trip_ns: 5e5,
            replicas: vec![replica(0.0), replica(30.0), replica(35.0)],
        }),
        ..Facts::default()
    }
}

fn healthy_with(change: impl FnOnce(&mut Facts)) -> Facts {
    let mut facts = healthy();
    change(&mut facts);
    facts
}

fn set(facts: &mut Facts, name: &str, value: f64) {
    facts.knobs.iter_mut().find(|knob| knob.name == name).unwrap().value = value;
}

/// Returns the names of the rules that find something, and checks that every finding is well-formed and has its rule's
/// name.
fn rules_hit(facts: &Facts) -> Vec<&'static str> {
    let found = find(facts);
    for rule in RULES {
        assert!((rule.find)(facts).is_none_or(|finding| finding.rule == rule.name), "{}", rule.name);
    }
    for one in &found {
        assert!(!one.evidence.is_empty() && one.evidence[0].value.is_finite(), "{one:?}");
        assert!((0.0..=1.0).contains(&one.impact), "{one:?}");
        let effect =
            one.expected.iter().all(|effect| effect.lower <= effect.ratio && effect.ratio <= effect.upper);
        assert!(effect, "{one:?}");
        let is_code = matches!(one.change, Some(Change::Code { .. }));
        assert!(!is_code || one.expected.is_none(), "nothing predicts a change of code: {one:?}");
        assert!(one.bottleneck().value.is_finite());
    }
    found.iter().map(|finding| finding.rule).collect()
}

fn advised_setting(facts: &Facts, rule: &str) -> (String, f64, f64) {
    let found = find(facts).into_iter().find(|finding| finding.rule == rule).unwrap();
    match found.change {
        Some(Change::Setting { name, from, to }) => (name, from, to),
        other => panic!("{rule}: {other:?}"),
    }
}

#[test]
fn healthy_or_unknown_cluster_has_no_findings() {
    assert_eq!(rules_hit(&healthy()), [""; 0]);
    assert_eq!(rules_hit(&Facts::default()), [""; 0]);
}

#[test]
fn lagging_generator_suppresses_other_findings() {
    let facts = healthy_with(|facts| {
        facts.achieved_over_offered = Some(0.9949);
        facts.response_ns_p99 = Some(1e9);
    });
    assert_eq!(rules_hit(&facts), [GENERATOR_LIMITED]);
    assert_eq!(rules_hit(&healthy_with(|facts| facts.achieved_over_offered = Some(0.995))), [""; 0]);
}

#[test]
fn batch_limit_matters_only_with_more_requests_in_flight() {
    let limited = |limit, in_flight, batch| {
        healthy_with(|facts| {
            set(facts, "largest_proposal_commands", limit);
            facts.in_flight = Some(in_flight);
            facts.commands_per_proposal = Some(batch);
        })
    };
    let one_by_one = limited(1.0, 64.0, 1.0);
    assert_eq!(rules_hit(&one_by_one), ["batch-too-small"]);
    assert_eq!(
        advised_setting(&one_by_one, "batch-too-small"),
        ("largest_proposal_commands".into(), 1.0, 1_024.0)
    );
    assert_eq!(rules_hit(&limited(1.0, 1.9, 1.0)), [""; 0], "no one waits");
    assert_eq!(
        rules_hit(&limited(1_024.0, 100_000.0, 1_024.0)),
        [""; 0],
        "larger batches would save next to nothing"
    );
    assert_eq!(rules_hit(&limited(8.0, 64.0, 32.0)), [""; 0], "it is not what limits batches");
}

#[test]
fn a_limit_in_bytes_cuts_proposals_into_messages() {
    let facts = healthy_with(|facts| {
        facts.knobs.push(knob("max_message_bytes", Role::BatchSize, 0.0, 1_048_576.0));
        facts.messages_over_floor = Some(64.0);
    });
    // Advice later drops the second finding (low confidence) in favour of the first (high confidence).
    assert_eq!(rules_hit(&facts), ["batch-too-small", "message-amplification"]);
    assert_eq!(advised_setting(&facts, "batch-too-small"), ("max_message_bytes".into(), 0.0, 1_048_576.0));
}

#[test]
fn waiting_for_a_batch_shows_in_the_response() {
    let unfilled = healthy_with(|facts| {
        set(facts, "batch_commands", 1_000.0);
        facts.response_ns_p50 = Some(4e8);
        facts.response_ns_p99 = Some(4e8);
        facts.commits_per_s = Some(160.0);
    });
    assert_eq!(rules_hit(&unfilled), ["linger-too-long"]);
    assert_eq!(advised_setting(&unfilled, "linger-too-long"), ("batch_commands".into(), 1_000.0, 1.0));
    let lingering = |linger_us, response| {
        healthy_with(|facts| {
            set(facts, "linger_us", linger_us);
            facts.response_ns_p50 = Some(response);
            facts.response_ns_p99 = Some(response);
        })
    };
    assert_eq!(
        advised_setting(&lingering(20_000.0, 2.1e7), "linger-too-long"),
        ("linger_us".into(), 20_000.0, 0.0)
    );
    assert_eq!(rules_hit(&lingering(20_000.0, 1.1e6)), [""; 0], "no one waited");
    assert_eq!(rules_hit(&lingering(100.0, 2.1e7)), [""; 0], "it is something else that takes the time");
}

#[test]
fn a_full_window_makes_commands_wait() {
    let wan = |window, response| {
        healthy_with(|facts| {
            set(facts, "window_messages", window);
            facts.round_trip_ns_max = Some(1.5e8);
            facts.consensus_floor_ns = Some(1.4e8);
            facts.timing =
                Some(TimingUsed { heartbeat_ms: 300.0, election_min_ms: 2e3, election_max_ms: 4e3 });
            facts.commits_per_s = Some(200.0);
            facts.commands_per_proposal = Some(28.0);
            facts.response_ns_p50 = Some(response);
            facts.response_ns_p99 = Some(response);
            facts.conduct = None;
        })
    };
    assert!(rules_hit(&wan(1.0, 2e8)).contains(&"window-too-small"));
    assert_eq!(advised_setting(&wan(1.0, 2e8), "window-too-small"), ("window_messages".into(), 1.0, 256.0));
    assert!(
        !rules_hit(&wan(1.0, 1.41e8)).contains(&"window-too-small"),
        "in lockstep a window of one costs nothing"
    );
    assert!(!rules_hit(&wan(2.0, 2e8)).contains(&"window-too-small"), "it is not full");
}

#[test]
fn unshared_and_slow_flushes_are_found() {
    let alone = |flag, in_flight, syncs| {
        healthy_with(|facts| {
            set(facts, "group_commit_flag", flag);
            facts.in_flight = Some(in_flight);
            facts.syncs_per_commit = Some(syncs);
        })
    };
    assert_eq!(rules_hit(&alone(0.0, 64.0, 3.0)), ["group-commit-off"]);
    assert_eq!(
        advised_setting(&alone(0.0, 64.0, 3.0), "group-commit-off"),
        ("group_commit_flag".into(), 0.0, 1.0)
    );
    assert_eq!(rules_hit(&alone(1.0, 64.0, 3.0)), [""; 0]);
    assert_eq!(rules_hit(&alone(0.0, 1.0, 3.0)), [""; 0], "nothing to share");
    let bound = |fsync| healthy_with(|facts| (facts.fsync_ns, facts.consensus_ns) = (Some(fsync), Some(1e6)));
    assert_eq!(rules_hit(&bound(5e5)), [""; 0]);
    assert_eq!(rules_hit(&bound(5.1e5)), ["fsync-bound"]);
    assert_eq!(find(&bound(8.1e5))[0].severity, Severity::High);
    assert!(find(&bound(8.1e5))[0].change.is_none(), "there is no setting for a disk");
}

#[test]
fn elections_have_to_fit_the_links() {
    let timed = |heartbeat_ms, election_min_ms, view_changes| {
        healthy_with(|facts| {
            facts.timing =
                Some(TimingUsed { heartbeat_ms, election_min_ms, election_max_ms: 2.0 * election_min_ms });
            facts.round_trip_ns_max = Some(1e8);
            facts.consensus_floor_ns = None;
            facts.response_ns_p50 = Some(5e8);
            facts.conduct.as_mut().unwrap().view_changes = view_changes;
        })
    };
    let twitchy = timed(20.0, 60.0, 3);
    assert_eq!(rules_hit(&twitchy), ["election-too-twitchy"]);
    assert_eq!(advised_setting(&twitchy, "election-too-twitchy"), ("election_min_ms".into(), 60.0, 1_200.0));
    let also = find(&twitchy).remove(0).with;
    assert_eq!(also, [("heartbeat_ms".into(), 200.0), ("election_max_ms".into(), 2_400.0)].into());
    assert_eq!(rules_hit(&timed(20.0, 60.0, 0)), [""; 0], "nothing happened");
    assert_eq!(rules_hit(&timed(20.0, 200.0, 3)), [""; 0], "the links are not why");
    let dead = Facts { not_served: Some("nothing was committed".into()), ..timed(20.0, 60.0, 0) };
    assert_eq!(rules_hit(&dead), ["election-too-twitchy"]);

    let slow = |election_min_ms, recovery_ns: f64| {
        let mut facts = timed(50.0, election_min_ms, 0);
        facts.round_trip_ns_max = Some(5e5);
        facts.recovery_ns = Some(recovery_ns);
        facts.heartbeats_per_s = None;
        facts
    };
    assert_eq!(rules_hit(&slow(10_000.0, 1.5e10)), ["election-too-slow"]);
    assert_eq!(advised_setting(&slow(10_000.0, 1.5e10), "election-too-slow").2, 300.0);
    assert_eq!(rules_hit(&slow(300.0, 5e8)), [""; 0]);
    assert_eq!(rules_hit(&slow(10_000.0, 1e9)), [""; 0], "it was not waited for");
}

#[test]
fn election_timeout_must_exceed_the_transmission_of_an_entry() {
    let narrow = |election_min_ms, view_changes, leader| {
        healthy_with(|facts| {
            facts.payload_bytes = 1_048_576.0;
            facts.bandwidth_bytes_per_s = Some(1.5e6);
            facts.round_trip_ns_max = Some(0.0);
            facts.achieved_over_offered = Some(0.9);
            facts.timing = Some(TimingUsed {
                heartbeat_ms: 50.0,
                election_min_ms,
                election_max_ms: 2.0 * election_min_ms,
            });
            let conduct = facts.conduct.as_mut().unwrap();
            conduct.view_changes = view_changes;
            conduct.leader = leader;
            conduct.resubmissions = 9;
        })
    };
    // The generator fell behind because there was no leader, so the generator is not reported.
    for facts in [narrow(300.0, 33, Some(0)), narrow(300.0, 0, None)] {
        assert_eq!(rules_hit(&facts), ["election-too-twitchy"]);
        // An entry takes 699 ms.
        assert_eq!(
            advised_setting(&facts, "election-too-twitchy"),
            ("election_min_ms".into(), 300.0, 2_797.0)
        );
        assert!(explains_disturbance(&find(&facts)[0]));
    }
    assert_eq!(rules_hit(&narrow(300.0, 0, Some(0))), ["generator-limited"], "nothing happened");
    assert_eq!(rules_hit(&narrow(2_797.0, 3, Some(0))), ["generator-limited"], "the time-outs are not why");
    let registers = Facts { order: Some(Order::Reads), ..narrow(300.0, 0, None) };
    assert_eq!(rules_hit(&registers), ["generator-limited"], "they have no leader to lose");
}

#[test]
fn view_timeouts_are_found_in_idle_fault_free_clusters() {
    // A quarter of the views wait for votes that were dropped, and leaders take turns.
    let waiting = |view_changes, response| {
        healthy_with(|facts| {
            facts.response_ns_p50 = Some(response / 2.0);
            facts.response_ns_p99 = Some(response);
            facts.cluster_thread_cores = Some(0.1);
            facts.conduct.as_mut().unwrap().view_changes = view_changes;
        })
    };
    let timed_out = waiting(12, 3.1e8);
    assert_eq!(rules_hit(&timed_out), ["needless-view-change"]);
    let finding = find(&timed_out).remove(0);
    assert!(finding.reason.starts_with("12 views ended in a run without a fault"), "{}", finding.reason);
    let evidence: Vec<(&str, f64)> =
        finding.evidence.iter().map(|one| (one.what.as_str(), one.value)).collect();
    assert_eq!(evidence, [("response_ns_p99", 3.1e8), ("view_changes", 12.0), ("cluster_thread_cores", 0.1)]);
    assert!(matches!(finding.change, Some(Change::Code { .. })));

    assert_eq!(rules_hit(&waiting(0, 3.1e8)), [""; 0], "no view ended");
    assert_eq!(
        rules_hit(&waiting(1_000, 2.9e8)),
        [""; 0],
        "nobody waited for a time-out: leaders take turns"
    );
    let busy = Facts { cluster_thread_cores: Some(0.6), ..timed_out.clone() };
    assert_eq!(rules_hit(&busy), [""; 0], "requests may wait for work");
    let busy_elsewhere = Facts { cpu_machine_share: Some(0.8), ..timed_out.clone() };
    assert_eq!(rules_hit(&busy_elsewhere), [""; 0], "the library's own threads may have too much to do");
    let far = Facts { round_trip_ns_max: Some(2e8), consensus_floor_ns: None, ..timed_out.clone() };
    assert_eq!(rules_hit(&far), ["resource-constraint"], "the links take as long");
    // The view changes come first, because reducing work would not help a cluster that is waiting.
    let both = Facts { allocations_per_commit: Some(60.0), ..timed_out.clone() };
    assert_eq!(rules_hit(&both), ["needless-view-change", "allocation-heavy"]);
    let in_virtual_time = Facts { cluster_thread_cores: None, ..timed_out };
    assert_eq!(rules_hit(&in_virtual_time), ["needless-view-change"]);
    assert_eq!(
        rules_hit(&Facts { is_open_loop: true, ..in_virtual_time }),
        [""; 0],
        "the load may be too much"
    );
}

#[test]
fn heartbeats_are_a_storm_when_many_fit_into_an_election() {
    let beating = |heartbeat_ms, heartbeats| {
        healthy_with(|facts| {
            facts.timing = Some(TimingUsed { heartbeat_ms, election_min_ms: 300.0, election_max_ms: 600.0 });
            facts.heartbeats_per_s = Some(heartbeats);
            facts.commits_per_s = Some(100.0);
            facts.conduct = None;
        })
    };
    assert_eq!(rules_hit(&beating(1.0, 8_000.0)), ["heartbeat-storm"]);
    assert_eq!(
        advised_setting(&beating(1.0, 8_000.0), "heartbeat-storm"),
        ("heartbeat_ms".into(), 1.0, 50.0)
    );
    assert_eq!(rules_hit(&beating(50.0, 8_000.0)), [""; 0], "an idle cluster sends little else");
    assert_eq!(rules_hit(&beating(1.0, 5.0)), [""; 0], "they are few");
}

#[test]
fn more_messages_than_needed_are_a_guess_unless_something_explains_them() {
    let facts = healthy_with(|facts| facts.messages_over_floor = Some(4.0));
    assert_eq!(rules_hit(&facts), ["message-amplification"]);
    assert!(matches!(find(&facts)[0].change, Some(Change::Code { .. })));
    let mut wide = facts.clone();
    set(&mut wide, "fanout_replicas", 9.0);
    assert_eq!(advised_setting(&wide, "message-amplification"), ("fanout_replicas".into(), 9.0, 3.0));
    let mut resent = facts;
    resent.conduct.as_mut().unwrap().resubmissions = 32_000;
    assert!(matches!(find(&resent)[0].change, Some(Change::Surroundings { .. })));
    assert_eq!(rules_hit(&healthy_with(|facts| facts.messages_over_floor = Some(2.9))), [""; 0]);
}

#[test]
fn slow_replica_lags_more_than_its_peers_and_links_explain() {
    let behind = |commands| {
        healthy_with(|facts| facts.conduct.as_mut().unwrap().replicas[2].behind_commands = commands)
    };
    assert_eq!(rules_hit(&behind(1_500.0)), ["slow-replica"]);
    assert!(find(&behind(1_500.0))[0].reason.starts_with("replica 2 is "));
    assert_eq!(rules_hit(&behind(120.0)), [""; 0], "a batch or two");
    let everyone = healthy_with(|facts| {
        let replicas = &mut facts.conduct.as_mut().unwrap().replicas;
        replicas[1..].iter_mut().for_each(|replica| replica.behind_commands = 1_500.0);
    });
    assert_eq!(rules_hit(&everyone), [""; 0], "all alike");
    let mut leading = behind(1_500.0);
    leading.conduct.as_mut().unwrap().leader = Some(2);
    assert_eq!(rules_hit(&leading), [""; 0], "the leader is no slow follower");
    let load = UnservedLoad { offered_per_s: Some(1e5), served_share: 0.64, is_intended: false };
    assert_eq!(rules_hit(&Facts { unserved: Some(load), ..behind(1_500.0) }), [LOAD_NOT_SERVED]);
    let ramp = UnservedLoad { is_intended: true, ..load };
    assert_eq!(rules_hit(&Facts { unserved: Some(ramp), ..behind(1_500.0) }), [""; 0]);
    let unordered = Facts { order: Some(Order::Set), ..behind(1_500.0) };
    assert_eq!(rules_hit(&unordered), [""; 0]);
}

#[test]
fn imbalance_is_found_in_leaderless_protocols() {
    let busy = |messages| {
        healthy_with(|facts| {
            facts.order = Some(Order::Reads);
            facts.conduct.as_mut().unwrap().replicas[1].messages = messages;
        })
    };
    assert_eq!(rules_hit(&busy(3_100)), ["imbalance"]);
    assert_eq!(rules_hit(&busy(2_900)), [""; 0]);
}

#[test]
fn allocations_beyond_what_messages_and_replicas_explain_are_seen() {
    let taking = |count| healthy_with(|facts| facts.allocations_per_commit = Some(count));
    // 0.25 messages and three replicas explain 37.5.
    assert_eq!(rules_hit(&taking(38.0)), ["allocation-heavy"]);
    assert_eq!(rules_hit(&taking(37.0)), [""; 0]);
    let profiled =
        |kind: &str, share| healthy_with(|facts| facts.work_shares = [(kind.to_string(), share)].into());
    assert_eq!(rules_hit(&profiled("allocation", 0.26)), ["allocation-heavy"]);
    assert_eq!(rules_hit(&profiled("allocation", 0.25)), [""; 0]);
    assert_eq!(rules_hit(&profiled("encoding", 0.31)), ["serialisation-heavy"]);
    assert_eq!(rules_hit(&profiled("encoding", 0.3)), [""; 0]);
    let place = |what: &str| Evidence {
        what: what.into(),
        value: 0.2,
        threshold: None,
        unit: "of the CPU time".into(),
        source: "profile 1".into(),
    };
    let mut known = profiled("allocation", 0.26);
    known.places.protocol = vec![place("raft/src/raft.rs: step"), place("raft/src/log.rs: append")];
    let change = |facts: &Facts| match &find(facts)[0] {
        Finding { change: Some(Change::Code { place, action }), evidence, .. } => {
            (place.clone(), action.clone(), evidence[1..].to_vec())
        }
        other => panic!("{other:?}"),
    };
    let (at, action, evidence) = change(&known);
    assert_eq!(at, "some library");
    assert!(action.starts_with("find the allocation sites with an allocation profile"), "{action}");
    assert_eq!(evidence, known.places.protocol);
    // An allocation profile takes precedence.
    known.places.allocations = vec![place("raft/src/log.rs: grow")];
    let (at, action, _) = change(&known);
    assert_eq!(at, "some library, first raft/src/log.rs: grow");
    assert_eq!(action, "look at its allocations");
    let mut encoding = profiled("encoding", 0.31);
    encoding.places.encoding = vec![place("protobuf/src/rt.rs: bytes")];
    assert_eq!(change(&encoding).0, "some library, first protobuf/src/rt.rs: bytes");
    let than_usual = |usual| {
        healthy_with(|facts| {
            facts.messages_per_commit = Some(24.0);
            facts.allocations_per_commit = Some(120.0);
            facts.allocations_usual = Some(usual);
        })
    };
    assert_eq!(rules_hit(&than_usual(60.0)), ["allocation-heavy"]);
    assert_eq!(rules_hit(&than_usual(90.0)), [""; 0]);
}

/// A setter, a value at the threshold, a value beyond it, and the expected resource and severity.
type ThresholdCase = (fn(&mut Facts, f64), f64, f64, Resource, Severity);

#[test]
fn a_resource_is_short_beyond_its_threshold_and_not_at_it() {
    use Resource::{ClusterThread, Cpu, Memory, Network, RunQueue};
    let rules: [ThresholdCase; 7] = [
        (|facts, value| facts.cpu_machine_share = Some(value), 0.8, 0.81, Cpu, Severity::High),
        (|facts, value| facts.cluster_thread_cores = Some(value), 0.8, 0.81, ClusterThread, Severity::High),
        (|facts, value| facts.run_delay_share = Some(value), 0.02, 0.021, RunQueue, Severity::Medium),
        (|facts, value| facts.run_delay_share = Some(value), 0.02, 0.11, RunQueue, Severity::High),
        (
            |facts, value| facts.memory_growth_lower_bytes_per_s = Some(value),
            1_048_576.0,
            1_048_577.0,
            Memory,
            Severity::Medium,
        ),
        (|facts, value| facts.round_trip_ns_max = Some(value), 5e5, 6e5, Network, Severity::Medium),
        // 100,000 bytes over two links in a second.
        (|facts, value| facts.bandwidth_bytes_per_s = Some(1e5 / value), 1.6, 1.61, Network, Severity::High),
    ];
    for (set, at, beyond, resource, severity) in rules {
        let facts = |value| healthy_with(|facts| set(facts, value));
        assert_eq!(rules_hit(&facts(at)), [""; 0], "{resource:?} at {at}");
        assert_eq!(rules_hit(&facts(f64::NAN)), [""; 0], "{resource:?} of no number");
        let short = find(&facts(beyond));
        assert_eq!(short.len(), 1, "{short:#?}");
        assert_eq!((short[0].resource, short[0].severity), (resource, severity));
    }
}

#[test]
fn symptoms_are_seen_and_nothing_is_recommended_for_them() {
    let queue = healthy_with(|facts| (facts.submission_ns, facts.consensus_ns) = (Some(3e6), Some(1e6)));
    let degraded =
        healthy_with(|facts| (facts.optimal_per_s, facts.maximum_per_s) = (Some(79.0), Some(100.0)));
    let tail = healthy_with(|facts| facts.response_ns_p99 = Some(1.06e7));
    for (facts, rule) in
        [(queue, "queueing-before-leader"), (degraded, "throughput-degradation"), (tail, "latency-tail")]
    {
        assert_eq!(rules_hit(&facts), [rule]);
        assert!(find(&facts)[0].change.is_none());
    }
    assert_eq!(rules_hit(&healthy_with(|facts| facts.response_ns_p99 = Some(1.05e7))), [""; 0]);
    let held = healthy_with(|facts| (facts.optimal_per_s, facts.maximum_per_s) = (Some(80.0), Some(100.0)));
    assert_eq!(rules_hit(&held), [""; 0]);
}

#[test]
fn linger_is_recommended_and_tolerated_only_in_cost_scenarios() {
    let row = row_with_measure("event = [{ kind = 'crash', target = 'leader', at_s = 0.5 }]");
    let doing = |work| ScenarioResult { scenario: Scenario { work, ..row.scenario.clone() }, ..row.clone() };
    let of_cost = doing(Work::Resources);
    let of_latency = doing(Work::Latency);
    let at = |rate: f64, batch: f64| {
        healthy_with(|facts| (facts.commits_per_s, facts.commands_per_proposal) = (Some(rate), Some(batch)))
    };
    let advised = unbatched(&at(20_000.0, 1.0), &of_cost).unwrap();
    assert_eq!(advised.change, Some(Change::Setting { name: "linger_us".into(), from: 0.0, to: 1_000.0 }));
    assert_eq!(advised.expected, None, "only a trial can tell what a batch costs");
    assert_eq!(unbatched(&at(20_000.0, 1.0), &of_latency), None);
    assert_eq!(unbatched(&Facts { order: Some(Order::Reads), ..at(20_000.0, 1.0) }, &of_cost), None);
    assert_eq!(unbatched(&at(20_000.0, 4.0), &of_cost), None, "batches form by themselves");
    assert_eq!(unbatched(&at(7_000.0, 1.0), &of_cost), None, "few commands would share the wait");

    let mut lingers = at(20_000.0, 1.0);
    set(&mut lingers, "linger_us", 1_000.0);
    lingers.response_ns_p50 = Some(2e6);
    assert_eq!(unbatched(&lingers, &of_cost), None);
    let too_long = batching::linger_too_long(&lingers).unwrap();
    assert!(is_affordable_linger(&too_long, &of_cost) && !is_affordable_linger(&too_long, &of_latency));
}

/// Returns the sample's first row with a virtual-time scenario that has these keys in its `measure`.
pub(super) fn row_with_measure(keys: &str) -> ScenarioResult {
    let text = format!(
        "[[scenario]]\nname = 's'\nstorage = 'wal'\n[scenario.measure]\nkind = 'virtual_fault_tolerance'\n{keys}"
    );
    ScenarioResult {
        scenario: Scenarios::parse("s.toml", &text).unwrap().all.remove(0),
        ..sample_run().results.remove(0)
    }
}
