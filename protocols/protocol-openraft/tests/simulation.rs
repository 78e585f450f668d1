//! Tests the library in virtual time: a seed gives the same bytes every time, and the costs are as expected.
#![allow(clippy::unwrap_used)]

use std::time::Duration;

use protocol_conformance::conformance::virtual_time::{NEVER, assert_agree, closed_loop, command, run_for};
use protocol_core::{
    Answered, Fault, FaultError, LaunchError, MessageKind, Protocol, ReplicaId, Settings, Simulation,
    SimulationSpec, Time,
};
use protocol_openraft::Openraft;

const SECOND: u64 = 1_000_000_000;

/// Returns a cluster that has elected a leader, and has a very long heartbeat interval.
fn quiet_cluster(replicas: usize) -> Box<dyn Simulation> {
    let mut spec = SimulationSpec::uniform(replicas, Duration::from_millis(10), 1);
    spec.timing.heartbeat = Duration::from_secs(100);
    spec.timing.election_min = Duration::from_secs(1_000);
    spec.timing.election_max = Duration::from_secs(2_000);
    let mut simulation = Openraft.simulate(&spec).unwrap();
    closed_loop(&mut *simulation, 0..10);
    run_for(&mut *simulation, Duration::from_secs(1));
    simulation
}

#[test]
fn a_commit_costs_one_round_trip_and_two_messages_per_follower_and_round() {
    for replicas in [3, 5] {
        let mut simulation = quiet_cluster(replicas);
        let before = simulation.observe().total();
        let latencies: Vec<u64> = (10..110)
            .flat_map(|id| {
                let latency = closed_loop(&mut *simulation, id..id + 1);
                // Followers learn of the commit before the next command.
                run_for(&mut *simulation, Duration::from_secs(1));
                latency
            })
            .collect();
        assert!(latencies.iter().all(|&latency| latency == 20_000_000), "{latencies:?}");
        // Four messages per follower: the append, the commit index, and a response to each.
        let sent = (simulation.observe().total() - before).of(MessageKind::Protocol).messages;
        assert_eq!(sent, 100 * 4 * (replicas as u64 - 1));
    }
}

#[test]
fn a_batch_costs_as_many_messages_as_one_command() {
    let mut simulation = quiet_cluster(5);
    let before = simulation.observe().total();
    let now = simulation.now();
    (10..110).for_each(|id| simulation.submit(now, command(id), NEVER));
    run_for(&mut *simulation, Duration::from_secs(1));
    let answers = simulation.take_answers();
    assert_eq!(answers.len(), 100);
    assert!(answers.iter().all(|answer| answer.answered.0 - answer.submitted.0 == 20_000_000));
    let spent = simulation.observe().total() - before;
    assert_eq!((spent.proposals, spent.proposed_commands), (1, 100));
    assert_eq!(spent.of(MessageKind::Protocol).messages, 4 * 4);
}

#[test]
fn a_crashed_leader_is_replaced_within_its_time_and_catches_up() {
    let mut spec = SimulationSpec::uniform(5, Duration::from_millis(1), 11);
    spec.durable = true;
    let mut simulation = Openraft.simulate(&spec).unwrap();
    closed_loop(&mut *simulation, 0..100);
    let leader = simulation.observe().leader.unwrap();
    simulation.inject(Fault::Crash(leader)).unwrap();
    let outage = closed_loop(&mut *simulation, 100..101)[0];
    // Allow one election timeout, and two more for split votes.
    let longest = u64::try_from(spec.timing.election_max.as_nanos()).unwrap();
    assert!((longest / 3..3 * longest).contains(&outage), "{outage} ns without a leader");
    simulation.inject(Fault::Restart(leader)).unwrap();
    closed_loop(&mut *simulation, 101..150);
    run_for(&mut *simulation, Duration::from_secs(5));
    assert_agree(&*simulation, 5, 150);
}

/// Over many seeds, the earliest and the latest elections after a crash are close to the ends of the configured window.
#[test]
fn elections_begin_within_the_times_that_were_asked_for() {
    let spec = |seed| SimulationSpec::uniform(3, Duration::from_millis(1), seed);
    let outages: Vec<Duration> = (0..60)
        .map(|seed| {
            let mut simulation = Openraft.simulate(&spec(seed)).unwrap();
            closed_loop(&mut *simulation, 0..10);
            let leader = simulation.observe().leader.unwrap();
            simulation.inject(Fault::Crash(leader)).unwrap();
            Duration::from_nanos(closed_loop(&mut *simulation, 10..11)[0])
        })
        .collect();
    let timing = spec(0).timing;
    let (shortest, longest) = Openraft.election_window(timing, &Settings::default());
    assert_eq!((shortest, longest), (Duration::from_millis(401), Duration::from_millis(600)));
    let earliest = *outages.iter().min().unwrap();
    let latest = *outages.iter().max().unwrap();
    assert!(earliest + timing.heartbeat >= shortest, "{earliest:?} is before {shortest:?}");
    assert!(earliest <= shortest + timing.heartbeat, "none within a heartbeat of {shortest:?}: {earliest:?}");
    // Votes may split.
    assert!(latest <= longest + timing.election_max / 2, "{latest:?}");
}

#[test]
fn only_what_a_flush_made_durable_survives_a_crash_of_all() {
    let mut spec = SimulationSpec::uniform(3, Duration::from_millis(1), 5);
    spec.durable = true;
    spec.costs.fsync_ns = 5_000_000.0;
    let mut simulation = Openraft.simulate(&spec).unwrap();
    // A commit waits for a flush at the leader and at a follower, which overlap.
    let latencies = closed_loop(&mut *simulation, 0..20);
    assert!(latencies[10..].iter().all(|&latency| latency >= 6_000_000), "{latencies:?}");
    let now = simulation.now();
    simulation.submit(now, command(20), NEVER);
    // The entry is now written on all replicas, but durable on none.
    simulation.run_until(Time(now.0 + 3_000_000));
    for id in ReplicaId::all(3) {
        simulation.inject(Fault::Crash(id)).unwrap();
    }
    for id in ReplicaId::all(3) {
        simulation.inject(Fault::Restart(id)).unwrap();
    }
    run_for(&mut *simulation, Duration::from_secs(10));
    // The client has resent the lost command, and all previously acknowledged commands have survived.
    assert_eq!(simulation.take_answers().len(), 1);
    assert_agree(&*simulation, 3, 21);
}

#[test]
fn a_busy_leader_bounds_throughput_and_messages_are_charged() {
    let mut spec = SimulationSpec::uniform(3, Duration::from_millis(1), 2);
    spec.costs.request_ns = 10_000.0;
    spec.costs.delivery_ns = 10_000.0;
    let mut simulation = Openraft.simulate(&spec).unwrap();
    closed_loop(&mut *simulation, 0..10);
    let start = simulation.now();
    (10..2010).for_each(|id| simulation.submit(start, command(id), NEVER));
    let mut last = 0;
    let mut ended = 0;
    while ended < 2000 {
        assert!(simulation.run_until_answer(Time(start.0 + 10 * SECOND)));
        let answers: Vec<Answered> = simulation.take_answers();
        ended += answers.len();
        last = answers.iter().map(|answer| answer.answered.0).max().unwrap();
    }
    // The leader spends 10 us accepting and 10 us delivering each of the 2000 commands.
    let busy = 2000 * 20_000;
    let took = last - start.0;
    assert!((busy..busy + 20_000_000).contains(&took), "{took} ns for {busy} ns of work");

    spec.costs.message_ns = 100_000.0;
    let mut charged = Openraft.simulate(&spec).unwrap();
    closed_loop(&mut *charged, 0..10);
    let latencies = closed_loop(&mut *charged, 10..20);
    // The request and its response are each charged when sent and when received. Other messages may add queueing time.
    assert!(latencies.iter().all(|&latency| latency >= 2_000_000 + 4 * 100_000), "{latencies:?}");
}

#[test]
fn lost_messages_delay_commands_but_lose_none() {
    let mut spec = SimulationSpec::uniform(3, Duration::from_millis(1), 9);
    spec.links.iter_mut().flatten().for_each(|link| link.loss = 0.2);
    let mut simulation = Openraft.simulate(&spec).unwrap();
    let latencies = closed_loop(&mut *simulation, 0..300);
    // The other follower makes up for a single loss, but sometimes the messages of both followers are lost.
    assert!(latencies.iter().any(|&latency| latency > 2_000_000));
    for row in 0..3 {
        for to in (0..3).filter(|&to| to != row) {
            let from = ReplicaId(row);
            let to = ReplicaId(to);
            let degrade = Fault::Degrade { from, to, extra_delay: Duration::from_millis(5), loss: 0.0 };
            simulation.inject(degrade).unwrap();
        }
    }
    assert!(closed_loop(&mut *simulation, 300..320).iter().all(|&latency| latency >= 12_000_000));
    simulation.inject(Fault::Heal).unwrap();
    run_for(&mut *simulation, Duration::from_secs(30));
    assert_agree(&*simulation, 3, 320);
}

#[test]
fn a_follower_far_behind_is_given_a_snapshot() {
    let mut spec = SimulationSpec::uniform(3, Duration::from_millis(1), 4);
    let settings = [("snapshot_interval_entries", 50.0), ("kept_entries", 5.0)];
    let values = settings.into_iter().map(|(name, value)| (name.to_string(), value)).collect();
    spec.settings = Settings::checked(values, &Openraft.descriptor()).unwrap();
    spec.durable = true;
    let mut simulation = Openraft.simulate(&spec).unwrap();
    closed_loop(&mut *simulation, 0..10);
    let leader = simulation.observe().leader.unwrap();
    let other = ReplicaId::all(3).find(|&id| id != leader).unwrap();
    simulation.inject(Fault::Crash(other)).unwrap();
    closed_loop(&mut *simulation, 10..300);
    simulation.inject(Fault::Restart(other)).unwrap();
    run_for(&mut *simulation, Duration::from_secs(10));
    assert_agree(&*simulation, 3, 300);
    assert!(simulation.observe().total().of(MessageKind::StateTransfer).messages > 0);
    // After this restart, the entries that the snapshot covers are not in the follower's log.
    simulation.inject(Fault::Crash(other)).unwrap();
    simulation.inject(Fault::Restart(other)).unwrap();
    run_for(&mut *simulation, Duration::from_secs(10));
    assert_agree(&*simulation, 3, 300);
}

#[test]
fn a_limit_on_events_stops_time() {
    let spec = SimulationSpec::uniform(3, Duration::from_millis(1), 1);
    let mut simulation = Openraft.simulate(&spec).unwrap();
    closed_loop(&mut *simulation, 0..10);
    let events = simulation.events();
    let now = simulation.now();
    assert!(events > 0);
    simulation.limit_events(events + 5);
    run_for(&mut *simulation, Duration::from_secs(100));
    assert_eq!(simulation.events(), events + 5);
    assert!(simulation.now().0 < now.0 + 100 * SECOND);
}

#[test]
fn faults_and_settings_that_make_no_sense_are_refused() {
    let mut spec = SimulationSpec::uniform(3, Duration::from_millis(1), 1);
    let mut simulation = Openraft.simulate(&spec).unwrap();
    let id = ReplicaId(1);
    let not_applicable = |result| matches!(result, Err(FaultError::NotApplicable { .. }));
    assert!(not_applicable(simulation.inject(Fault::Resume(id))));
    simulation.inject(Fault::Pause(id)).unwrap();
    assert!(not_applicable(simulation.inject(Fault::Pause(id))));
    simulation.inject(Fault::Crash(id)).unwrap();
    assert!(not_applicable(simulation.inject(Fault::Crash(id))));
    assert!(not_applicable(simulation.inject(Fault::Pause(id))));
    assert!(not_applicable(simulation.inject(Fault::Crash(ReplicaId(3)))));
    assert!(matches!(simulation.inject(Fault::Restart(id)), Err(FaultError::Unsupported { .. })));
    spec.timing.heartbeat = Duration::from_millis(2);
    assert!(matches!(Openraft.simulate(&spec), Err(LaunchError::Settings(_))));
}
