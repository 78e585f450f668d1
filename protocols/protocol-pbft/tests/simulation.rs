//! Tests PBFT in virtual time: its costs, agreement, and progress after every fault that it should tolerate.
#![allow(clippy::unwrap_used)]

use std::time::Duration;

use protocol_conformance::conformance::virtual_time::{
    NEVER, assert_agree_once, assert_no_one_accused, closed_loop, crash, quiet, restart, run_for, settings,
    submit,
};
use protocol_core::{
    Behaviour, Command, CommandId, Counters, Fault, MessageKind, Observation, Protocol, ReplicaId,
    Simulation, SimulationSpec, Time, View,
};
use protocol_pbft::{Pbft, SignatureScheme};

const SECOND: Duration = Duration::from_secs(1);
const BOTH: [Pbft; 2] = [Pbft::MAC, Pbft::SIGNED];

fn uniform(replicas: usize, one_way_ms: u64, seed: u64) -> SimulationSpec {
    SimulationSpec::uniform(replicas, Duration::from_millis(one_way_ms), seed)
}

fn counted(simulation: &mut dyn Simulation, ids: std::ops::Range<u64>) -> (Counters, Vec<u64>) {
    let before = simulation.observe().total();
    let latencies = closed_loop(simulation, ids);
    // The answer comes before the last COMMITs.
    run_for(simulation, SECOND);
    (simulation.observe().total() - before, latencies)
}

#[test]
fn a_batch_costs_what_the_paper_says() {
    for (protocol, replicas) in BOTH.into_iter().flat_map(|protocol| [4, 7, 10].map(|n| (protocol, n))) {
        let spec = quiet(uniform(replicas, 10, 1));
        let mut simulation = protocol.simulate(&spec).unwrap();
        closed_loop(&mut *simulation, 0..10);
        run_for(&mut *simulation, SECOND);
        let (cost, latencies) = counted(&mut *simulation, 10..60);
        // There are n − 1 PRE-PREPAREs, (n − 1)² PREPAREs and n (n − 1) COMMITs. Client messages are not counted.
        let n = replicas as u64;
        assert_eq!(cost.of(MessageKind::Protocol).messages, 50 * 2 * n * (n - 1));
        assert_eq!(cost.of(MessageKind::StateTransfer).messages, 0);
        assert!(latencies.iter().all(|&latency| latency == 30_000_000), "{latencies:?}");
        let floors = (protocol.descriptor().floors)(replicas);
        assert_eq!(cost.of(MessageKind::Protocol).messages as f64, 50.0 * floors.messages_per_batch);
        assert_eq!(cost.signatures as f64, 50.0 * floors.signatures_per_batch);
        let most = |floor: f64| 50.0 * (floor + if floor > n as f64 { n as f64 } else { 0.0 });
        // Each batch has one command.
        let macs = floors.macs_per_batch + floors.macs_per_command;
        // Replicas verify the votes that the quorums need, and each verifies the client's signature.
        let checks = if cost.signatures > 0 { (4 * ((n - 1) / 3) * n + n) as f64 } else { 0.0 };
        for (count, floor) in [(cost.verifications, checks), (cost.macs, macs)] {
            // A replica may verify a vote before its own vote makes that unnecessary.
            assert!(count as f64 >= 50.0 * floor && count as f64 <= most(floor), "{count} against {floor}");
        }
        assert_eq!((cost.proposals, cost.proposed_commands), (50, 50));
        assert_agree_once(&*simulation, replicas, 60);
        assert_no_one_accused(&*simulation);
    }
}

/// Covers signed votes and commands, checkpoints, a crashing primary, and a Byzantine replica with invalid signatures.
#[test]
fn ideal_signatures_count_weigh_and_convict_as_ed25519_does() {
    let protocol = Pbft::SIGNED;
    let run = |scheme| {
        let mut spec = uniform(7, 5, 1);
        let values = [
            ("client_signatures_flag", 1.0),
            ("checkpoint_interval_batches", 8.0),
            ("log_window_batches", 16.0),
        ];
        spec.settings = settings(&protocol, &values);
        let setup = protocol.simulated_setup(&spec, scheme).unwrap();
        let mut simulation = protocol.simulate_with(&spec, setup).unwrap();
        simulation.inject(Fault::Corrupt(ReplicaId(3), Behaviour::CorruptSignatures)).unwrap();
        let mut latencies = closed_loop(&mut *simulation, 0..20);
        simulation.inject(Fault::Crash(ReplicaId(0))).unwrap();
        latencies.extend(closed_loop(&mut *simulation, 20..30));
        run_for(&mut *simulation, SECOND);
        (simulation.observe(), simulation.events(), latencies)
    };
    let ideal = run(SignatureScheme::Ideal);
    assert_eq!(ideal, run(SignatureScheme::Ed25519));
    let (observation, ..) = ideal;
    assert!(observation.total().verifications > 0 && observation.leader == Some(ReplicaId(1)));
    assert!(observation.replicas[1].misbehaviour.iter().any(|found| found.replica == ReplicaId(3)));
}

#[test]
fn tentative_answers_save_a_delay() {
    let mut spec = quiet(uniform(4, 10, 1));
    spec.settings = settings(&Pbft::MAC, &[("tentative_flag", 1.0)]);
    let mut simulation = Pbft::MAC.simulate(&spec).unwrap();
    let latencies = closed_loop(&mut *simulation, 0..50);
    assert!(latencies.iter().all(|&latency| latency == 20_000_000), "{latencies:?}");
    run_for(&mut *simulation, SECOND);
    assert_agree_once(&*simulation, 4, 50);
}

#[test]
fn primaries_that_crash_one_after_the_other_are_replaced() {
    for protocol in BOTH {
        let mut simulation = protocol.simulate(&uniform(7, 5, 1)).unwrap();
        closed_loop(&mut *simulation, 0..20);
        for primary in 0..2 {
            simulation.inject(Fault::Crash(ReplicaId(primary))).unwrap();
            let first = 20 + u64::from(primary) * 20;
            closed_loop(&mut *simulation, first..first + 20);
            assert_eq!(simulation.observe().leader, Some(ReplicaId(primary + 1)));
        }
        run_for(&mut *simulation, 2 * SECOND);
        assert_agree_once(&*simulation, 5, 60);
        assert_no_one_accused(&*simulation);
    }
}

/// Cuts off the primary, and asserts that one view change is enough. The replicas in `late` receive the commands, and
/// therefore suspect the primary, `late_by_ms` after the others. With `pause` they are also paused meanwhile.
fn assert_that_the_next_view_is_given_its_time(replicas: usize, late: &[u32], late_by_ms: u64, pause: bool) {
    for protocol in BOTH {
        let mut spec = uniform(replicas, 5, 1);
        for &id in late {
            spec.client_delays[id as usize] = Duration::from_millis(late_by_ms);
        }
        let patience = spec.timing.election_min.as_nanos() as u64;
        let mut simulation = protocol.simulate(&spec).unwrap();
        submit(&mut *simulation, 0..100);
        run_for(&mut *simulation, SECOND);
        for peer in (1..replicas as u32).map(ReplicaId) {
            simulation.inject(Fault::Cut { from: ReplicaId(0), to: peer }).unwrap();
            simulation.inject(Fault::Cut { from: peer, to: ReplicaId(0) }).unwrap();
        }
        let start = simulation.now().0;
        submit(&mut *simulation, 100..300);
        // The other replicas suspect the primary at `patience`, and their VIEW-CHANGEs take 5 ms.
        simulation.run_until(Time(start + patience + 1_000_000));
        if pause {
            late.iter().for_each(|&id| simulation.inject(Fault::Pause(ReplicaId(id))).unwrap());
            simulation.run_until(Time(start + patience + (late_by_ms + 1) * 1_000_000));
            late.iter().for_each(|&id| simulation.inject(Fault::Resume(ReplicaId(id))).unwrap());
        }
        run_for(&mut *simulation, 10 * SECOND);
        assert_eq!(simulation.take_answers().len(), 300);
        assert_eq!(simulation.observe().view, Some(View(1)), "no other view was needed");
        assert_eq!(simulation.observe().replicas[0].delivered, 100);
        simulation.inject(Fault::Heal).unwrap();
        run_for(&mut *simulation, 10 * SECOND);
        assert_agree_once(&*simulation, replicas, 300);
    }
}

/// In a single round, the late replica receives the others' VIEW-CHANGEs and then the timeout of the previous view.
#[test]
fn timeout_of_the_previous_view_is_ignored() {
    assert_that_the_next_view_is_given_its_time(4, &[3], 20, true);
}

/// f + 1 replicas ask for the view. The replicas that join them run no timer until 2f + 1 have asked.
#[test]
fn previous_views_timer_is_cancelled_while_awaiting_view_changes() {
    assert_that_the_next_view_is_given_its_time(7, &[4, 5, 6], 7, false);
}

#[test]
fn two_primaries_that_crash_at_once_take_two_view_changes() {
    let mut simulation = Pbft::MAC.simulate(&uniform(7, 5, 1)).unwrap();
    closed_loop(&mut *simulation, 0..20);
    simulation.inject(Fault::Crash(ReplicaId(0))).unwrap();
    simulation.inject(Fault::Crash(ReplicaId(1))).unwrap();
    closed_loop(&mut *simulation, 20..40);
    assert_eq!(simulation.observe().leader, Some(ReplicaId(2)));
    run_for(&mut *simulation, 2 * SECOND);
    assert_agree_once(&*simulation, 5, 40);
}

#[test]
fn a_replica_cut_off_for_long_gets_the_state() {
    for protocol in BOTH {
        let mut spec = uniform(4, 1, 1);
        spec.settings =
            settings(&protocol, &[("checkpoint_interval_batches", 8.0), ("log_window_batches", 16.0)]);
        let mut simulation = protocol.simulate(&spec).unwrap();
        closed_loop(&mut *simulation, 0..20);
        for peer in 0..3 {
            simulation.inject(Fault::Cut { from: ReplicaId(peer), to: ReplicaId(3) }).unwrap();
            simulation.inject(Fault::Cut { from: ReplicaId(3), to: ReplicaId(peer) }).unwrap();
        }
        closed_loop(&mut *simulation, 20..220);
        simulation.inject(Fault::Heal).unwrap();
        run_for(&mut *simulation, 5 * SECOND);
        assert_agree_once(&*simulation, 4, 220);
        let transfer = simulation.observe().total().of(MessageKind::StateTransfer);
        assert!(transfer.messages > 0);
        closed_loop(&mut *simulation, 220..240);
        run_for(&mut *simulation, 5 * SECOND);
        assert_agree_once(&*simulation, 4, 240);
        assert_no_one_accused(&*simulation);
    }
}

fn lossy(seed: u64) -> SimulationSpec {
    let mut spec = uniform(4, 5, seed);
    spec.durable = true;
    for link in spec.links.iter_mut().flatten() {
        link.jitter = Duration::from_millis(3);
        link.loss = 0.05;
        link.fifo = false;
    }
    spec
}

#[test]
fn replicas_agree_and_progress_over_lossy_links() {
    for (protocol, seed) in BOTH.into_iter().flat_map(|protocol| (0..4).map(move |seed| (protocol, seed))) {
        let mut simulation = protocol.simulate(&lossy(seed)).unwrap();
        closed_loop(&mut *simulation, 0..100);
        run_for(&mut *simulation, 60 * SECOND);
        assert_agree_once(&*simulation, 4, 100);
        assert_no_one_accused(&*simulation);
    }
}

fn eventful(protocol: Pbft, seed: u64) -> (Vec<u64>, Observation, u64) {
    let mut spec = lossy(seed);
    spec.settings =
        settings(&protocol, &[("checkpoint_interval_batches", 16.0), ("log_window_batches", 32.0)]);
    let mut simulation = protocol.simulate(&spec).unwrap();
    let mut latencies = closed_loop(&mut *simulation, 0..50);
    for round in 0..4 {
        let leader = simulation.observe().leader.unwrap();
        simulation.inject(Fault::Crash(leader)).unwrap();
        let first = 50 + round * 50;
        latencies.extend(closed_loop(&mut *simulation, first..first + 30));
        simulation.inject(Fault::Restart(leader)).unwrap();
        latencies.extend(closed_loop(&mut *simulation, first + 30..first + 50));
    }
    run_for(&mut *simulation, 120 * SECOND);
    assert_agree_once(&*simulation, 4, 250);
    assert_no_one_accused(&*simulation);
    (latencies, simulation.observe(), simulation.events())
}

#[test]
fn the_same_seed_gives_the_same_run_and_another_seed_another() {
    for protocol in BOTH {
        let first = eventful(protocol, 7);
        assert_eq!(first, eventful(protocol, 7));
        assert_ne!(first.0, eventful(protocol, 8).0);
    }
}

#[test]
fn a_batch_that_some_prepared_survives_the_crash_of_its_primary() {
    // Crash the primary at every instant of the three phases.
    for moment in 0..40 {
        let mut spec = uniform(4, 10, moment);
        spec.durable = true;
        let mut simulation = Pbft::MAC.simulate(&spec).unwrap();
        closed_loop(&mut *simulation, 0..3);
        let now = simulation.now().0;
        for id in 3..13 {
            simulation.submit(Time(now + (id - 3) * 4_000_000), Command::new(CommandId(id), b"x"), NEVER);
        }
        simulation.run_until(Time(now + moment * 2_000_000));
        simulation.inject(Fault::Crash(ReplicaId(0))).unwrap();
        run_for(&mut *simulation, 30 * SECOND);
        assert_eq!(simulation.take_answers().len(), 10);
        assert_agree_once(&*simulation, 3, 13);
        simulation.inject(Fault::Restart(ReplicaId(0))).unwrap();
        run_for(&mut *simulation, 30 * SECOND);
        assert_agree_once(&*simulation, 4, 13);
    }
}

#[test]
fn all_replicas_restart_at_once_and_go_on() {
    let mut spec = uniform(4, 1, 1);
    spec.durable = true;
    spec.settings =
        settings(&Pbft::MAC, &[("checkpoint_interval_batches", 8.0), ("log_window_batches", 16.0)]);
    let mut simulation = Pbft::MAC.simulate(&spec).unwrap();
    closed_loop(&mut *simulation, 0..30);
    crash(&mut *simulation, ReplicaId::all(4));
    restart(&mut *simulation, ReplicaId::all(4));
    closed_loop(&mut *simulation, 30..60);
    run_for(&mut *simulation, 5 * SECOND);
    assert_agree_once(&*simulation, 4, 60);
}

#[test]
fn invalid_sizes_and_settings_are_refused_with_a_reason() {
    let refused = |replicas| match Pbft::MAC.simulate(&uniform(replicas, 1, 1)) {
        Ok(_) => panic!("{replicas} replicas were launched"),
        Err(error) => error.to_string(),
    };
    assert!(refused(3).contains("it supports 4 to 103"));
    assert!(refused(5).contains("nearest valid size: 4 and 7"), "{}", refused(5));
    assert!(refused(9).contains("nearest valid size: 7 and 10"), "{}", refused(9));
    let mut spec = uniform(4, 1, 1);
    spec.settings = settings(&Pbft::MAC, &[("log_window_batches", 16.0)]);
    let error = Pbft::MAC.simulate(&spec).err().unwrap().to_string();
    assert!(error.contains("checkpoint_interval_batches"), "{error}");
}

#[test]
fn a_tentative_answer_waits_until_the_batch_is_prepared_on_disk() {
    let mut spec = uniform(4, 10, 1);
    spec.durable = true;
    spec.costs.fsync_ns = 1_000_000.0;
    spec = quiet(spec);
    let [committed, tentative] = [0.0, 1.0].map(|flag| {
        spec.settings = settings(&Pbft::MAC, &[("tentative_flag", flag)]);
        closed_loop(&mut *Pbft::MAC.simulate(&spec).unwrap(), 0..1)[0]
    });
    assert_eq!(
        [committed, tentative],
        [33_000_000, 23_000_000],
        "it saves a delay, and none of three flushes"
    );
}

#[test]
fn lost_checkpoint_votes_do_not_keep_the_log_full() {
    for (interval, window) in [(1.0, 1.0), (2.0, 2.0), (2.0, 3.0)] {
        let mut spec = lossy(1);
        spec.links.iter_mut().flatten().for_each(|link| link.loss = 0.2);
        spec.settings = settings(
            &Pbft::MAC,
            &[("checkpoint_interval_batches", interval), ("log_window_batches", window)],
        );
        let mut simulation = Pbft::MAC.simulate(&spec).unwrap();
        // Without this replica, a certificate needs every vote.
        simulation.inject(Fault::Crash(ReplicaId(3))).unwrap();
        closed_loop(&mut *simulation, 0..100);
        run_for(&mut *simulation, 10 * SECOND);
        assert_agree_once(&*simulation, 3, 100);
        assert_no_one_accused(&*simulation);
    }
}
