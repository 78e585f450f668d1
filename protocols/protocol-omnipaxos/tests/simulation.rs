//! Tests the library in virtual time: a seed gives the same bytes every time, and the costs are as expected.
#![allow(clippy::unwrap_used)]

use std::time::Duration;

use protocol_conformance::conformance::virtual_time::{
    MILLISECOND, NEVER, assert_agree, closed_loop, command, crash, quiet, run_for, settings,
};
use protocol_core::{Command, CommandId, Fault, MessageKind, Protocol, ReplicaId, SimulationSpec, Time};
use protocol_omnipaxos::Omnipaxos;

#[test]
fn a_commit_costs_one_round_trip_and_three_messages_per_follower() {
    let spec = quiet(SimulationSpec::uniform(5, Duration::from_millis(10), 1));
    let mut simulation = Omnipaxos.simulate(&spec).unwrap();
    closed_loop(&mut *simulation, 0..10);
    run_for(&mut *simulation, Duration::from_secs(1));
    let before = simulation.observe().total();
    let latencies = closed_loop(&mut *simulation, 10..110);
    assert!(latencies.iter().all(|&latency| latency == 20 * MILLISECOND), "{latencies:?}");
    run_for(&mut *simulation, Duration::from_secs(1));
    let traffic = simulation.observe().total() - before;
    // Three messages per follower: the entry, its acceptance, and the decision.
    assert_eq!(traffic.of(MessageKind::Protocol).messages, 100 * 3 * 4);
    assert_eq!(traffic.of(MessageKind::Heartbeat).messages, 0);
}

#[test]
fn follower_forwards_commands_and_redirects_if_the_leader_fails() {
    let sent_on = |flag: f64, loses_leader: bool| {
        let usual = SimulationSpec::uniform(3, Duration::from_millis(1), 1);
        let spec =
            SimulationSpec { settings: settings(&Omnipaxos, &[("forward_writes_flag", flag)]), ..usual };
        let mut simulation = Omnipaxos.simulate(&spec).unwrap();
        closed_loop(&mut *simulation, 0..10);
        crash(&mut *simulation, loses_leader.then_some(ReplicaId(0)));
        let before = simulation.observe().resubmissions;
        let now = simulation.now();
        simulation.submit_to(ReplicaId(2), now, command(10), NEVER);
        assert!(simulation.run_until_answer(now + Duration::from_secs(5)));
        simulation.observe().resubmissions > before
    };
    assert_eq!([sent_on(0.0, false), sent_on(1.0, false), sent_on(1.0, true)], [true, false, true]);
}

#[test]
fn all_pairs_exchange_heartbeats_once_per_round() {
    let spec = SimulationSpec::uniform(5, Duration::from_millis(1), 1);
    let mut simulation = Omnipaxos.simulate(&spec).unwrap();
    run_for(&mut *simulation, Duration::from_secs(1));
    let before = simulation.observe().total();
    run_for(&mut *simulation, 10 * spec.timing.election_min / 2);
    let traffic = simulation.observe().total() - before;
    // Each ordered pair of replicas exchanges a request and a response.
    assert_eq!(traffic.of(MessageKind::Heartbeat).messages, 10 * 2 * 5 * 4);
    assert_eq!(traffic.of(MessageKind::Protocol).messages, 0);
}

/// This holds wherever in a round the crash occurs.
#[test]
fn a_leader_is_replaced_two_to_three_rounds_after_its_crash() {
    let spec = SimulationSpec::uniform(3, Duration::from_millis(1), 1);
    let outages: Vec<Duration> = (0..15)
        .map(|moment| {
            let mut simulation = Omnipaxos.simulate(&spec).unwrap();
            closed_loop(&mut *simulation, 0..10);
            run_for(&mut *simulation, Duration::from_millis(1_000 + moment * 10));
            let leader = simulation.observe().leader.unwrap();
            simulation.inject(Fault::Crash(leader)).unwrap();
            Duration::from_nanos(closed_loop(&mut *simulation, 10..11)[0])
        })
        .collect();
    let (shortest, longest) = Omnipaxos.election_window(spec.timing, &Default::default());
    assert_eq!((shortest, longest), (Duration::from_millis(300), Duration::from_millis(450)));
    let near = |found: &Duration, expected: Duration| found.abs_diff(expected) <= Duration::from_millis(20);
    let earliest = outages.iter().min().unwrap();
    let latest = outages.iter().max().unwrap();
    assert!(near(earliest, shortest) && near(latest, longest), "{outages:?}");
}

/// The leader flushes before its followers do, because the library treats every write as durable.
#[test]
fn a_durable_commit_waits_for_two_flushes_in_a_row() {
    let mut spec = quiet(SimulationSpec::uniform(3, Duration::from_millis(10), 1));
    spec.durable = true;
    spec.costs.fsync_ns = 1e6;
    let mut simulation = Omnipaxos.simulate(&spec).unwrap();
    closed_loop(&mut *simulation, 0..10);
    let latencies = closed_loop(&mut *simulation, 10..60);
    assert!(latencies.iter().all(|&latency| latency == 22 * MILLISECOND), "{latencies:?}");
}

#[test]
fn the_nearest_write_quorum_decides_the_latency() {
    let latency = |values: &[(&str, f64)]| {
        let mut spec = quiet(SimulationSpec::uniform(5, Duration::from_millis(10), 1));
        spec.settings = settings(&Omnipaxos, values);
        // Replica 1 is near to the leader and the others are far from it.
        for (from, to) in [(0, 1), (1, 0)] {
            spec.links[from][to].delay = Duration::from_millis(1);
        }
        let mut simulation = Omnipaxos.simulate(&spec).unwrap();
        closed_loop(&mut *simulation, 0..10);
        closed_loop(&mut *simulation, 10..11)[0]
    };
    assert_eq!(latency(&[]), 20 * MILLISECOND);
    let two = [("write_quorum_replicas", 2.0), ("read_quorum_replicas", 4.0)];
    assert_eq!(latency(&two), 2 * MILLISECOND);
}

#[test]
fn a_batch_of_the_library_waits_until_it_is_full_or_flushed() {
    let mut spec = SimulationSpec::uniform(3, Duration::from_millis(1), 1);
    spec.settings = settings(&Omnipaxos, &[("batch_commands", 4.0), ("flush_batch_ticks", 1.0)]);
    let mut simulation = Omnipaxos.simulate(&spec).unwrap();
    let alone = closed_loop(&mut *simulation, 0..10);
    // The leader holds a single command until its next tick, and the followers until theirs, ten milliseconds later.
    assert!(alone.iter().all(|latency| (20..=21).contains(&(latency / MILLISECOND))), "{alone:?}");
    let now = simulation.now();
    for id in 10..14 {
        simulation.submit(now, Command::new(CommandId(id), b""), NEVER);
    }
    assert!(simulation.run_until_answer(Time(now.0 + 1_000 * MILLISECOND)));
    assert_eq!(simulation.take_answers()[0].answered.0 - now.0, 2 * MILLISECOND, "a full one goes at once");
    run_for(&mut *simulation, Duration::from_secs(1));
    assert_agree(&*simulation, 3, 14);
}

/// If no message follows the lost one, only the reconnection tells the library about the loss.
#[test]
fn lost_messages_are_recovered_when_a_link_heals() {
    let spec = SimulationSpec::uniform(3, Duration::from_millis(1), 1);
    for loss in [None, Some(1.0)] {
        let mut simulation = Omnipaxos.simulate(&spec).unwrap();
        closed_loop(&mut *simulation, 0..10);
        let leader = simulation.observe().leader.unwrap();
        for peer in ReplicaId::all(3).filter(|&peer| peer != leader) {
            // Only the followers' responses are lost, so only the followers have something to resend.
            let from = peer;
            let to = leader;
            simulation
                .inject(match loss {
                    None => Fault::Cut { from, to },
                    Some(loss) => Fault::Degrade { from, to, extra_delay: Duration::ZERO, loss },
                })
                .unwrap();
        }
        let now = simulation.now();
        simulation.submit(now, Command::new(CommandId(10), b""), NEVER);
        // This is shorter than any election timeout.
        run_for(&mut *simulation, Duration::from_millis(50));
        assert_eq!(simulation.take_answers(), []);
        simulation.inject(Fault::Heal).unwrap();
        assert!(simulation.run_until_answer(simulation.now() + Duration::from_millis(20)));
        run_for(&mut *simulation, Duration::from_millis(20));
        assert_agree(&*simulation, 3, 11);
    }
}

#[test]
fn replica_behind_the_retained_log_gets_a_snapshot() {
    let mut spec = SimulationSpec::uniform(3, Duration::from_millis(1), 1);
    spec.durable = true;
    let mut simulation = Omnipaxos.simulate(&spec).unwrap();
    closed_loop(&mut *simulation, 0..10);
    simulation.inject(Fault::Crash(ReplicaId(2))).unwrap();
    for chunk in 0..50 {
        let now = simulation.now();
        for id in 10 + chunk * 1_000..10 + (chunk + 1) * 1_000 {
            simulation.submit(now, Command::new(CommandId(id), &[7; 8]), NEVER);
        }
        run_for(&mut *simulation, Duration::from_millis(20));
    }
    let before = simulation.observe().total();
    simulation.inject(Fault::Restart(ReplicaId(2))).unwrap();
    run_for(&mut *simulation, Duration::from_secs(2));
    assert_agree(&*simulation, 3, 50_010);
    let transfer = (simulation.observe().total() - before).of(MessageKind::StateTransfer);
    assert!(transfer.messages > 0);
    // Less than half of the entries are left to be sent one by one.
    assert!(transfer.bytes < 25_000 * 17, "{transfer:?}");
    // The replica recovers the received state from its own log.
    simulation.inject(Fault::Crash(ReplicaId(2))).unwrap();
    simulation.inject(Fault::Restart(ReplicaId(2))).unwrap();
    run_for(&mut *simulation, Duration::from_secs(2));
    assert_agree(&*simulation, 3, 50_010);
}

/// The test writes enough bytes for the logs to be rewritten.
#[test]
fn a_rewritten_log_brings_the_whole_cluster_back() {
    let mut spec = SimulationSpec::uniform(3, Duration::from_millis(1), 1);
    spec.durable = true;
    let mut simulation = Omnipaxos.simulate(&spec).unwrap();
    let payload = vec![7; 100_000];
    for id in 0..720 {
        let now = simulation.now();
        simulation.submit(now, Command::new(CommandId(id), &payload), NEVER);
        assert!(simulation.run_until_answer(now + Duration::from_secs(10)));
        simulation.take_answers();
    }
    run_for(&mut *simulation, Duration::from_secs(1));
    ReplicaId::all(3).for_each(|id| simulation.inject(Fault::Crash(id)).unwrap());
    ReplicaId::all(3).for_each(|id| simulation.inject(Fault::Restart(id)).unwrap());
    closed_loop(&mut *simulation, 720..730);
    run_for(&mut *simulation, Duration::from_secs(2));
    assert_agree(&*simulation, 3, 730);
}
