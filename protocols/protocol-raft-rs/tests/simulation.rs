//! Tests of the library in virtual time: runs are deterministic, and have the expected costs.
#![allow(clippy::unwrap_used)]

use std::time::Duration;

use protocol_conformance::conformance::reads;
use protocol_conformance::conformance::virtual_time::{
    NEVER, all_answered, assert_agree, closed_loop, crash, restart, run_for, settings, settle, submit,
};
use protocol_core::simulation::waking_ns;
use protocol_core::{
    Command, CommandId, Fault, MessageKind, Operation, Protocol, ReplicaId, SharedCores, Simulation,
    SimulationSpec, Time,
};
use protocol_raft_rs::RaftRs;

/// Returns five replicas without heartbeats, because a heartbeat response makes the leader resend the entries in flight.
fn quiet_cluster(values: &[(&str, f64)]) -> Box<dyn Simulation> {
    let mut spec = SimulationSpec::uniform(5, Duration::from_millis(10), 1);
    spec.settings = settings(&RaftRs, values);
    spec.timing.heartbeat = Duration::from_secs(100);
    spec.timing.election_min = Duration::from_secs(1_000);
    spec.timing.election_max = Duration::from_secs(2_000);
    RaftRs.simulate(&spec).unwrap()
}

#[test]
fn a_commit_costs_one_round_trip_and_two_messages_per_follower() {
    // Without the flag, each follower also gets the commit index in a message of its own, and responds to it.
    for (values, per_follower) in [(&[][..], 2), (&[("skip_bcast_commit_flag", 0.0)], 4)] {
        let mut simulation = quiet_cluster(values);
        closed_loop(&mut *simulation, 0..10);
        let before = simulation.observe().total();
        let latencies = closed_loop(&mut *simulation, 10..110);
        assert!(latencies.iter().all(|&latency| latency == 20_000_000), "{latencies:?}");
        let sent = (simulation.observe().total() - before).of(MessageKind::Protocol).messages;
        assert_eq!(sent, 100 * 4 * per_follower);
    }
}

#[test]
fn followers_learn_of_a_leaders_first_commit_at_once_and_of_later_ones_with_a_heartbeat() {
    let [mut simulation, mut eager] =
        [1.0, 0.0].map(|flag| quiet_cluster(&[("skip_bcast_commit_flag", flag)]));
    let sent_at_start = |simulation: &mut dyn Simulation| {
        run_for(simulation, Duration::from_secs(1));
        simulation.observe().total().of(MessageKind::Protocol).messages
    };
    assert_eq!(sent_at_start(&mut *simulation), sent_at_start(&mut *eager));
    closed_loop(&mut *simulation, 0..1);
    run_for(&mut *simulation, Duration::from_secs(1));
    let logs = simulation.audit();
    assert!(logs[1..].iter().all(|(_, log)| log.digest() != logs[0].1.digest()));
    run_for(&mut *simulation, Duration::from_secs(100));
    assert_agree(&*simulation, 5, 1);
}

/// Returns the nanoseconds of virtual time per commit, for this many clients with one command in flight each.
fn per_commit(spec: &SimulationSpec, clients: u64, commits: u64) -> f64 {
    let mut simulation = RaftRs.simulate(spec).unwrap();
    closed_loop(&mut *simulation, 0..1);
    let started = simulation.now();
    let mut next = 1;
    let mut send = |simulation: &mut dyn Simulation| {
        let now = simulation.now();
        simulation.submit(now, Command::new(CommandId(next), &[7; 128]), NEVER);
        next += 1;
    };
    (0..clients).for_each(|_| send(&mut *simulation));
    let mut done = 0;
    while done < commits {
        assert!(simulation.run_until_answer(NEVER));
        for answered in simulation.take_answers() {
            answered.outcome.unwrap();
            done += 1;
            send(&mut *simulation);
        }
    }
    (simulation.now().0 - started.0) as f64 / done as f64
}

#[test]
fn replicas_that_share_a_core_work_one_after_the_other() {
    let mut spec = SimulationSpec::uniform(3, Duration::ZERO, 1);
    spec.costs.delivery_ns = 10_000.0;
    // Followers would otherwise apply a batch only when the next arrives, after the leader has applied it.
    spec.settings = settings(&RaftRs, &[("skip_bcast_commit_flag", 0.0)]);
    // Each of three replicas applies every command: in parallel, two on a core, or all on one.
    let near =
        |found: f64, expected: f64| assert!((found / expected - 1.0).abs() < 0.02, "{found} {expected}");
    near(per_commit(&spec, 256, 20_000), 10_000.0);
    for (count, expected) in [(1, 30_000.0), (2, 15_000.0), (3, 10_000.0), (8, 10_000.0)] {
        spec.cores = Some(SharedCores { count, resume_ns: 0 });
        near(per_commit(&spec, 256, 20_000), expected);
    }
}

#[test]
fn only_a_sleeping_core_adds_wake_up_latency() {
    let mut spec = SimulationSpec::uniform(3, Duration::from_millis(1), 1);
    spec.cores = Some(SharedCores { count: 1, resume_ns: 50_000 });
    let latencies = closed_loop(&mut *RaftRs.simulate(&spec).unwrap(), 0..50);
    // The client's next request finds the core awake. The core sleeps while the append and its response are in flight.
    assert_eq!(latencies[40], 2_000_000 + 2 * waking_ns(50_000, 1_000_000));
    spec.links.iter_mut().flatten().for_each(|link| link.delay = Duration::ZERO);
    let latencies = closed_loop(&mut *RaftRs.simulate(&spec).unwrap(), 0..50);
    assert_eq!(latencies[40], 0, "a client that asks at once finds the core awake");
}

#[test]
fn shared_cores_are_released_on_crashes_and_pauses() {
    let mut spec = SimulationSpec::uniform(5, Duration::from_millis(1), 3);
    spec.durable = true;
    spec.costs.wake_up_ns = 30_000.0;
    spec.costs.message_ns = 20_000.0;
    spec.cores = Some(SharedCores { count: 1, resume_ns: 10_000 });
    let run = || {
        let mut simulation = RaftRs.simulate(&spec).unwrap();
        let mut ids = 0..;
        for round in 0..40_u64 {
            let leader = simulation.observe().leader.unwrap_or(ReplicaId(0));
            let now = simulation.now();
            for id in ids.by_ref().take(20) {
                simulation.submit(now, Command::new(CommandId(id), &[7; 16]), NEVER);
            }
            // Stop in the middle of some replica's round.
            simulation.run_until(Time(now.0 + 15_000 + round * 7_000));
            let (give, take_back) = match round % 2 {
                0 => (Fault::Crash(leader), Fault::Restart(leader)),
                _ => (Fault::Pause(leader), Fault::Resume(leader)),
            };
            simulation.inject(give).unwrap();
            let now = simulation.now();
            simulation.run_until(Time(now.0 + 2_000_000_000));
            simulation.inject(take_back).unwrap();
            let now = simulation.now();
            simulation.run_until(Time(now.0 + 2_000_000_000));
        }
        let acknowledged =
            simulation.take_answers().iter().filter(|answered| answered.outcome.is_ok()).count();
        assert_eq!(acknowledged, 800, "a core was lost");
        let logs = simulation.audit();
        assert!(logs.windows(2).all(|pair| pair[0].1.digest() == pair[1].1.digest()));
        simulation.events()
    };
    assert_eq!(run(), run());
}

/// Keeps a follower down for more commands than the logs retain, loses the first snapshot that is sent to it, and
/// checks that it catches up.
fn lose_the_first_snapshot(lose: impl FnOnce(&mut dyn Simulation, ReplicaId, ReplicaId)) {
    let mut spec = SimulationSpec::uniform(3, Duration::from_millis(10), 1);
    spec.durable = true;
    let mut simulation = RaftRs.simulate(&spec).unwrap();
    closed_loop(&mut *simulation, 0..10);
    let before = simulation.observe();
    let leader = before.leader.unwrap();
    let follower = ReplicaId::all(3).find(|&id| id != leader).unwrap();
    crash(&mut *simulation, [follower]);
    for first in (10..25_010).step_by(5_000) {
        submit(&mut *simulation, first..first + 5_000);
        all_answered(&mut *simulation, first..first + 5_000);
    }
    restart(&mut *simulation, [follower]);
    lose(&mut *simulation, leader, follower);
    settle(&mut *simulation, 25_010);
    assert_agree(&*simulation, 3, 25_010);
    assert_eq!(simulation.observe().view, before.view, "another leader starts over with its followers");
    assert!(snapshots(&*simulation) > 1, "none was lost");
}

fn snapshots(simulation: &dyn Simulation) -> u64 {
    simulation.observe().total().of(MessageKind::StateTransfer).messages
}

fn run_until_snapshot(simulation: &mut dyn Simulation) {
    let sent = (0..5_000).any(|_| {
        run_for(simulation, Duration::from_millis(1));
        snapshots(simulation) > 0
    });
    assert!(sent, "the follower is not that far behind");
}

#[test]
fn a_snapshot_that_is_lost_with_its_follower_is_sent_again() {
    lose_the_first_snapshot(|simulation, _, follower| {
        run_until_snapshot(simulation);
        crash(simulation, [follower]);
        run_for(simulation, Duration::from_millis(20));
        restart(simulation, [follower]);
    });
}

/// The leader does not notice the loss, because it keeps receiving messages from the follower.
#[test]
fn a_snapshot_that_is_lost_on_a_link_is_sent_again() {
    lose_the_first_snapshot(|simulation, from, to| {
        let sent = |simulation: &dyn Simulation| {
            let status = &simulation.observe().replicas[to.index()];
            status.counters.of(MessageKind::Heartbeat).messages
        };
        // The leader sends a snapshot as soon as the follower responds.
        let before = sent(simulation);
        while sent(simulation) == before {
            run_for(simulation, Duration::from_millis(1));
        }
        simulation.inject(Fault::Cut { from, to }).unwrap();
        run_until_snapshot(simulation);
        simulation.inject(Fault::Heal).unwrap();
    });
}

/// The library documents this: a lease is only as reliable as the clocks and the scheduler.
#[test]
fn replaced_leader_serves_stale_lease_reads() {
    let stale = reads::stale_reads(&RaftRs, Some(&Operation::LEASE_READS));
    assert!(stale.unwrap() > 0, "the check for stale reads finds none where there must be some");
}
