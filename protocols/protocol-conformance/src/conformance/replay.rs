//! Checks that virtual time is deterministic, and that replicas agree after faults.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::time::Duration;

use protocol_core::simulation::Trace;
use protocol_core::{AppliedLog, Fault, Observation, Protocol, ReplicaId, Simulation, SimulationSpec};

use super::failure::on_check_thread;
use super::virtual_time::{all_answered, closed_loop, crash, leader, lossy, restart, run_for, submit};
use super::{agree, bears_faults, keeps_its_leader, size};

type RunResult = (Vec<u64>, Observation, u64, Vec<(ReplicaId, AppliedLog)>);

/// Runs a simulation with every source of randomness, and with a crash if the protocol tolerates one. Returns
/// everything that can be observed.
fn run(protocol: &dyn Protocol, seed: u64, trace: &Trace) -> RunResult {
    let replicas = protocol.descriptor().size_for(5);
    let mut spec = SimulationSpec::uniform(replicas, Duration::from_millis(10), seed);
    lossy(&mut spec, Duration::from_millis(3), 0.01);
    for link in spec.links.iter_mut().flatten() {
        link.duplication = 0.01;
        link.fifo = false;
    }
    spec.durable = true;
    spec.costs.fsync_ns = 100_000.0;
    spec.costs.message_ns = 1_000.0;
    spec.clock_skew_ppm = vec![200, -300, 0, 77, -1];
    let mut simulation = protocol.simulate(&spec).unwrap();
    let is_traced = simulation.trace(trace);
    let mut latencies = closed_loop(&mut *simulation, 0..60);
    let victims = bears_faults(protocol).then(|| leader(&*simulation));
    crash(&mut *simulation, victims);
    latencies.extend(closed_loop(&mut *simulation, 60..90));
    restart(&mut *simulation, victims);
    latencies.extend(closed_loop(&mut *simulation, 90..120));
    if !is_traced {
        trace.look(simulation.now(), &simulation.observe());
    }
    if protocol.descriptor().order.shows_in_logs() {
        agree(protocol, &mut *simulation, replicas, 120);
    }
    (latencies, simulation.observe(), simulation.events(), simulation.audit())
}

pub fn the_same_seed_gives_the_same_run_and_another_seed_another(protocol: &dyn Protocol) {
    let traces = [Trace::default(), Trace::default()];
    // Catch panics, so that a failure caused by non-determinism is reported as non-determinism.
    let runs = [0, 1]
        .map(|index| catch_unwind(AssertUnwindSafe(|| on_check_thread(|| run(protocol, 7, &traces[index])))));
    if let Some(difference) = traces[0].difference(&traces[1]) {
        panic!("{difference}");
    }
    let [first, again] = runs.map(|run| run.unwrap_or_else(|failure| resume_unwind(failure)));
    assert!(
        first == again,
        "two runs of one seed differ in their latencies, counts or logs, although their traces are equal"
    );
    let other = run(protocol, 8, &Trace::default());
    assert!(
        first.0 != other.0,
        "seeds 7 and 8 give the same latencies: the protocol ignores its seed, or its links do"
    );
}

pub fn replicas_agree_after_a_crash_a_pause_and_a_cut(protocol: &dyn Protocol) {
    let replicas = size(protocol);
    let mut spec = SimulationSpec::uniform(replicas, Duration::from_millis(1), 3);
    spec.durable = true;
    let mut simulation = protocol.simulate(&spec).unwrap();
    closed_loop(&mut *simulation, 0..100);
    let first = leader(&*simulation);
    simulation.inject(Fault::Pause(first)).unwrap();
    let stands = |simulation: &dyn Simulation| simulation.observe().replicas[first.index()].delivered;
    let delivered = stands(&*simulation);
    // If clients send only to the leader, these commands wait at the paused replica while the others elect a new
    // leader.
    submit(&mut *simulation, 100..110);
    run_for(&mut *simulation, Duration::from_secs(5));
    assert_eq!(stands(&*simulation), delivered, "commands that a replica delivered, by the end of its pause");
    if keeps_its_leader(protocol) {
        assert_eq!(simulation.take_answers().len(), 0, "responses from a paused leader");
        closed_loop(&mut *simulation, 110..200);
        assert!(leader(&*simulation) != first, "the paused replica {first} still leads");
        simulation.inject(Fault::Resume(first)).unwrap();
        all_answered(&mut *simulation, 100..110);
    } else {
        all_answered(&mut *simulation, 100..110);
        closed_loop(&mut *simulation, 110..200);
        simulation.inject(Fault::Resume(first)).unwrap();
    }
    let second = leader(&*simulation);
    let other = ReplicaId::all(replicas).find(|&id| id != second).unwrap();
    simulation.inject(Fault::Cut { from: second, to: other }).unwrap();
    crash(&mut *simulation, [other]);
    closed_loop(&mut *simulation, 200..300);
    simulation.inject(Fault::Heal).unwrap();
    restart(&mut *simulation, [other]);
    agree(protocol, &mut *simulation, replicas, 300);
}
