//! Tests that each rare setting has its documented effect. Wide schedules test the settings under faults.
#![allow(clippy::unwrap_used)]

use std::time::Duration;

use protocol_conformance::conformance::virtual_time::{
    MILLISECOND, NEVER, closed_loop, command, crash, restart, run_for, settings, submit,
};
use protocol_core::{
    Change, Fault, Members, MessageKind, Protocol, ReplicaId, Simulation, SimulationSpec, View,
};
use protocol_raft_rs::RaftRs;

const SECOND: Duration = Duration::from_secs(1);

/// Returns a cluster in which replica 0 leads and has committed ten commands. Each link has a delay of 1 ms.
fn cluster(replicas: usize, values: &[(&str, f64)]) -> Box<dyn Simulation> {
    let usual = SimulationSpec::uniform(replicas, Duration::from_millis(1), 1);
    let spec = SimulationSpec { settings: settings(&RaftRs, values), durable: true, ..usual };
    let mut simulation = RaftRs.simulate(&spec).unwrap();
    closed_loop(&mut *simulation, 0..10);
    run_for(&mut *simulation, SECOND);
    simulation
}

/// Returns the results of a function with a flag off and with it on.
fn off_and_on<T>(flag: &str, of: impl Fn((&str, f64)) -> T) -> [T; 2] {
    [0.0, 1.0].map(|value| of((flag, value)))
}

fn keep_members(simulation: &mut dyn Simulation, ids: &[u32]) {
    let members: Members = ids.iter().copied().map(ReplicaId).collect();
    simulation.change(ReplicaId(0), Change::Members(members.clone())).unwrap();
    run_for(simulation, SECOND);
    assert_eq!(simulation.standing(ReplicaId(0)).members, Some(members));
}

fn isolate(simulation: &mut dyn Simulation, id: ReplicaId) {
    for peer in ReplicaId::all(3).filter(|&peer| peer != id) {
        simulation.inject(Fault::Cut { from: id, to: peer }).unwrap();
        simulation.inject(Fault::Cut { from: peer, to: id }).unwrap();
    }
}

fn snapshots(simulation: &dyn Simulation) -> u64 {
    simulation.observe().total().of(MessageKind::StateTransfer).messages
}

#[test]
fn forwarding_follower_answers_without_a_redirect() {
    for (flag, read_percent) in [("forward_writes_flag", 0.0), ("follower_reads_flag", 100.0)] {
        let sent_on = off_and_on(flag, |flag| {
            let mut simulation = cluster(3, &[flag, ("read_percent", read_percent)]);
            let before = simulation.observe().resubmissions;
            let now = simulation.now();
            simulation.submit_to(ReplicaId(2), now, command(10), NEVER);
            assert!(simulation.run_until_answer(now + SECOND));
            simulation.observe().resubmissions - before
        });
        assert_eq!(sent_on, [1, 0], "{flag}");
    }
}

#[test]
fn a_joint_configuration_takes_two_entries_however_many_voters_leave() {
    let entries = off_and_on("joint_consensus_flag", |flag| {
        let mut simulation = cluster(7, &[flag]);
        let last_slot = |simulation: &dyn Simulation| simulation.audit()[0].1.last_slot().unwrap().0;
        let before = last_slot(&*simulation);
        keep_members(&mut *simulation, &[0, 1, 2]);
        closed_loop(&mut *simulation, 10..11);
        last_slot(&*simulation) - before - 1
    });
    assert_eq!(entries, [4, 2]);
}

#[test]
fn a_lasting_learner_gets_the_commands_after_its_removal() {
    let delivered = off_and_on("lasting_learners_flag", |flag| {
        let mut simulation = cluster(4, &[flag]);
        keep_members(&mut *simulation, &[0, 1, 2]);
        closed_loop(&mut *simulation, 10..15);
        run_for(&mut *simulation, SECOND);
        simulation.observe().replicas[3].delivered
    });
    assert_eq!(delivered, [10, 15]);
}

#[test]
fn a_slow_state_machine_answers_later_by_its_delay_and_at_most_a_tick() {
    let latency = closed_loop(&mut *cluster(3, &[("apply_delay_ms", 200.0)]), 10..11)[0];
    assert!((202 * MILLISECOND..=212 * MILLISECOND).contains(&latency), "{latency}");
}

#[test]
fn short_log_or_request_triggers_a_snapshot() {
    let after_absence = |values: &[(&str, f64)]| {
        let mut simulation = cluster(3, values);
        crash(&mut *simulation, [ReplicaId(2)]);
        closed_loop(&mut *simulation, 10..20);
        restart(&mut *simulation, [ReplicaId(2)]);
        run_for(&mut *simulation, SECOND);
        snapshots(&*simulation)
    };
    assert_eq!(
        [after_absence(&[]), after_absence(&[("snapshot_interval_entries", 2.0), ("kept_entries", 0.0)])],
        [0, 1]
    );
    let requested = off_and_on("request_snapshots_flag", |flag| {
        let mut simulation = cluster(3, &[flag]);
        simulation.change(ReplicaId(2), Change::Compact { state_bytes: 0 }).unwrap();
        run_for(&mut *simulation, SECOND);
        snapshots(&*simulation)
    });
    assert_eq!(requested, [0, 1]);
}

#[test]
fn a_leader_refuses_commands_beyond_its_limit_of_uncommitted_bytes() {
    let has_refused = [0.0, 200.0].map(|limit| {
        let mut simulation = cluster(3, &[("max_uncommitted_bytes", limit)]);
        let before = simulation.observe().resubmissions;
        for id in 10..15 {
            submit(&mut *simulation, id..id + 1);
            run_for(&mut *simulation, Duration::from_micros(100));
        }
        simulation.observe().resubmissions > before
    });
    assert_eq!(has_refused, [false, true]);
}

#[test]
fn without_pre_vote_a_replica_that_returns_deposes_the_leader() {
    let is_first_term = off_and_on("pre_vote_flag", |flag| {
        let mut simulation = cluster(3, &[flag]);
        isolate(&mut *simulation, ReplicaId(2));
        run_for(&mut *simulation, 2 * SECOND);
        simulation.inject(Fault::Heal).unwrap();
        run_for(&mut *simulation, 2 * SECOND);
        simulation.observe().view == Some(View(1))
    });
    assert_eq!(is_first_term, [false, true]);
}

#[test]
fn without_the_quorum_check_a_leader_alone_goes_on_leading() {
    let leads = off_and_on("check_quorum_flag", |flag| {
        let mut simulation = cluster(3, &[flag]);
        crash(&mut *simulation, [1, 2].map(ReplicaId));
        run_for(&mut *simulation, 2 * SECOND);
        simulation.observe().leader.is_some()
    });
    assert_eq!(leads, [true, false]);
}

#[test]
fn a_learner_that_lost_its_link_for_a_while_becomes_a_voter_without_a_new_write() {
    let mut simulation = cluster(3, &[(Change::LASTING_LEARNERS.name, 1.0)]);
    keep_members(&mut *simulation, &[0, 1]);
    isolate(&mut *simulation, ReplicaId(2));
    run_for(&mut *simulation, SECOND);
    simulation.inject(Fault::Heal).unwrap();
    keep_members(&mut *simulation, &[0, 1, 2]);
}
