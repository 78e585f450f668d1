//! Tests that every protocol with a log restores it without new requests. The check after a disk fault relies on that.

use std::time::Duration;

use protocol_core::{
    AppliedLog, Command, CommandId, Fault, Protocol, ReplicaId, Simulation, SimulationSpec, Time,
};

use crate::equal_work::WITH_A_LOG;

const REPLICAS: usize = 4;
const COMMANDS: u64 = 24;
const SECOND: Duration = Duration::from_secs(1);

/// Returns a cluster whose links lose and reorder messages, so that its replicas recover at different speeds.
fn lossy_cluster(protocol: &dyn Protocol, seed: u64) -> Box<dyn Simulation> {
    let mut spec = SimulationSpec::uniform(REPLICAS, Duration::from_millis(5), seed);
    spec.durable = true;
    for link in spec.links.iter_mut().flatten() {
        link.jitter = Duration::from_millis(3);
        link.loss = 0.05;
        link.fifo = false;
    }
    protocol.simulate(&spec).unwrap()
}

/// Sends commands one at a time, and returns the acknowledged ones. `deaf` hears no peer during the last few, so it
/// may leave the view alone.
fn load(simulation: &mut dyn Simulation, deaf: ReplicaId) -> Vec<CommandId> {
    let mut acknowledged = Vec::new();
    for id in (0..COMMANDS).map(CommandId) {
        for from in ReplicaId::all(REPLICAS).filter(|&from| id.0 == COMMANDS - 4 && from != deaf) {
            simulation.inject(Fault::Cut { from, to: deaf }).unwrap();
        }
        let now = simulation.now();
        simulation.submit(now, Command::new(id, &[7; 16]), now + 5 * SECOND);
        assert!(simulation.run_until_answer(Time(u64::MAX)));
        acknowledged.extend(simulation.take_answers()[0].outcome.is_ok().then_some(id));
    }
    simulation.run_until(simulation.now() + SECOND);
    simulation.inject(Fault::Heal).unwrap();
    acknowledged
}

#[test]
fn an_idle_cluster_restores_its_log_after_a_restart_of_all_replicas() {
    let suite = consensus_bench_suite::suite();
    for name in WITH_A_LOG {
        for seed in 0..8 {
            let mut simulation = lossy_cluster(&*suite.get(name).unwrap().protocol, seed);
            let acknowledged = load(&mut *simulation, ReplicaId(seed as u32 % REPLICAS as u32));
            assert!(acknowledged.len() as u64 > COMMANDS / 2, "{name}, seed {seed}");
            for fault in [Fault::Crash, Fault::Restart] {
                ReplicaId::all(REPLICAS).for_each(|id| simulation.inject(fault(id)).unwrap());
            }
            simulation.run_until(simulation.now() + 10 * SECOND);
            let lacking =
                |log: &AppliedLog| acknowledged.iter().filter(|&&id| !log.ids().contains(id)).count();
            let lacking: Vec<_> = simulation.audit().iter().map(|(_, log)| lacking(log)).collect();
            assert_eq!(lacking, [0; REPLICAS], "{name}, seed {seed}");
        }
    }
}
