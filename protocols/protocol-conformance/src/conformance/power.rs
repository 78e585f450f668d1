//! What a replica has said it still knows after a power failure.

use std::time::Duration;

use protocol_core::{Fault, Observation, Protocol, ReplicaId, Simulation, SimulationSpec, View};

use super::virtual_time::{MILLISECOND, all_answered, closed_loop, crash, restart, run_for, settle, submit};
use super::{agree, size};

const SEEDS: u64 = 12;
/// How often the replicas between two parts lose power.
const FAILURES: u64 = 16;
/// Longer than a message is under way: an answer that did not wait for its flush arrives, and is forgotten.
const FLUSH: Duration = Duration::from_millis(6);
/// Between two looks, and looks until a part that gets nowhere is left.
const LOOK_INTERVAL: Duration = Duration::from_millis(1);
const LOOKS: u64 = 300;

/// Two parts of the cluster never hear each other. Those between them hear one part at a time, make a quorum with it, and
/// lose power as soon as it got anywhere: a vote, an entry or a promise that was not on the disk when it was sent is
/// broken towards the other part.
pub fn promises_outlast_power_failures(protocol: &dyn Protocol) {
    let replicas = size(protocol);
    let tolerated = (protocol.descriptor().tolerates)(replicas, &Default::default());
    for seed in 0..SEEDS {
        let mut spec = SimulationSpec::uniform(replicas, Duration::from_millis(2), seed);
        (spec.durable, spec.costs.fsync_ns) = (true, FLUSH.as_nanos() as f64);
        let mut simulation = protocol.simulate(&spec).unwrap();
        closed_loop(&mut *simulation, 0..3);
        let mut all: Vec<ReplicaId> = ReplicaId::all(replicas).collect();
        all.rotate_left(seed as usize % replicas);
        let (parts, between) = all.split_at(2 * tolerated);
        let (one, other) = parts.split_at(tolerated);
        let mut sent = 3;
        for failure in 0..FAILURES {
            let away = if failure % 2 == 0 { other } else { one };
            simulation.inject(Fault::Heal).unwrap();
            separate(&mut *simulation, one, other);
            separate(&mut *simulation, between, away);
            submit(&mut *simulation, sent..sent + 2);
            sent += 2;
            until_it_gets_anywhere(&mut *simulation);
            run_for(&mut *simulation, Duration::from_nanos((seed + failure) % 5 * MILLISECOND));
            crash(&mut *simulation, between.iter().copied());
            restart(&mut *simulation, between.iter().copied());
        }
        simulation.inject(Fault::Heal).unwrap();
        all_answered(&mut *simulation, 3..sent);
        settle(&mut *simulation, sent);
        if simulation.audit().iter().any(|(_, log)| log.ids().len() < sent) {
            // A leader that was elected after the last answer may commit earlier entries only with one of its own.
            closed_loop(&mut *simulation, sent..sent + 1);
            sent += 1;
        }
        agree(protocol, &mut *simulation, replicas, sent);
    }
}

pub(super) fn separate(simulation: &mut dyn Simulation, some: &[ReplicaId], others: &[ReplicaId]) {
    for (&from, &to) in some.iter().flat_map(|one| others.iter().map(move |other| (one, other))) {
        simulation.inject(Fault::Cut { from, to }).unwrap();
        simulation.inject(Fault::Cut { from: to, to: from }).unwrap();
    }
}

/// Until another leads, or something more is delivered.
fn until_it_gets_anywhere(simulation: &mut dyn Simulation) {
    let state = |seen: Observation| -> (Option<ReplicaId>, Option<View>, u64) {
        (seen.leader, seen.view, seen.replicas.iter().map(|replica| replica.delivered).sum())
    };
    let before = state(simulation.observe());
    for _ in 0..LOOKS {
        run_for(simulation, LOOK_INTERVAL);
        if state(simulation.observe()) != before {
            return;
        }
    }
}
