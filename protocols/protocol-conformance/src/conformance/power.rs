//! A check that the state behind a replica's messages survives a power failure.

use std::time::Duration;

use protocol_core::{Fault, Observation, Protocol, ReplicaId, Simulation, SimulationSpec, View};

use super::virtual_time::{MILLISECOND, all_answered, closed_loop, crash, restart, run_for, settle, submit};
use super::{agree, size};

const SEEDS: u64 = 12;
/// The number of times that the replicas between the two groups lose power.
const POWER_FAILURES: u64 = 16;
/// The duration of a flush. It exceeds the link delay, so a message that did not wait for its flush arrives before its
/// state is durable.
const FLUSH_TIME: Duration = Duration::from_millis(6);
/// The polling interval. `MAX_POLLS` is the number of polls after which the check stops waiting for a group to make
/// progress.
const POLL_INTERVAL: Duration = Duration::from_millis(1);
const MAX_POLLS: u64 = 300;

/// Checks that votes, entries and promises are on disk before they are sent.
///
/// Two groups of replicas can never reach each other. The replicas between them are connected to one group at a time,
/// form a quorum with it, and lose power as soon as it makes progress. Any state that was not on disk is then missing
/// when they form a quorum with the other group.
pub fn promises_outlast_power_failures(protocol: &dyn Protocol) {
    let replicas = size(protocol);
    let tolerated = (protocol.descriptor().tolerates)(replicas, &Default::default());
    for seed in 0..SEEDS {
        let mut spec = SimulationSpec::uniform(replicas, Duration::from_millis(2), seed);
        spec.durable = true;
        spec.costs.fsync_ns = FLUSH_TIME.as_nanos() as f64;
        let mut simulation = protocol.simulate(&spec).unwrap();
        closed_loop(&mut *simulation, 0..3);
        let mut all: Vec<ReplicaId> = ReplicaId::all(replicas).collect();
        all.rotate_left(seed as usize % replicas);
        let (parts, between) = all.split_at(2 * tolerated);
        let (one, other) = parts.split_at(tolerated);
        let mut sent = 3;
        for failure in 0..POWER_FAILURES {
            let away = if failure % 2 == 0 { other } else { one };
            simulation.inject(Fault::Heal).unwrap();
            cut_between(&mut *simulation, one, other);
            cut_between(&mut *simulation, between, away);
            submit(&mut *simulation, sent..sent + 2);
            sent += 2;
            run_until_progress(&mut *simulation);
            run_for(&mut *simulation, Duration::from_nanos((seed + failure) % 5 * MILLISECOND));
            crash(&mut *simulation, between.iter().copied());
            restart(&mut *simulation, between.iter().copied());
        }
        simulation.inject(Fault::Heal).unwrap();
        all_answered(&mut *simulation, 3..sent);
        settle(&mut *simulation, sent);
        if simulation.audit().iter().any(|(_, log)| log.ids().len() < sent) {
            // A leader elected after the last answer may need an entry of its own to commit earlier ones.
            closed_loop(&mut *simulation, sent..sent + 1);
            sent += 1;
        }
        agree(protocol, &mut *simulation, replicas, sent);
    }
}

pub(super) fn cut_between(simulation: &mut dyn Simulation, some: &[ReplicaId], others: &[ReplicaId]) {
    for (&from, &to) in some.iter().flat_map(|one| others.iter().map(move |other| (one, other))) {
        simulation.inject(Fault::Cut { from, to }).unwrap();
        simulation.inject(Fault::Cut { from: to, to: from }).unwrap();
    }
}

/// Runs until the leader or the view changes, or another command is delivered.
fn run_until_progress(simulation: &mut dyn Simulation) {
    let state = |seen: Observation| -> (Option<ReplicaId>, Option<View>, u64) {
        (seen.leader, seen.view, seen.replicas.iter().map(|replica| replica.delivered).sum())
    };
    let before = state(simulation.observe());
    for _ in 0..MAX_POLLS {
        run_for(simulation, POLL_INTERVAL);
        if state(simulation.observe()) != before {
            return;
        }
    }
}
