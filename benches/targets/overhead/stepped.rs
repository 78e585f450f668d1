//! An adapter's replicas in the contract's bare loop, which is the limit of what tuning the harness can reach.

use std::time::{Duration, Instant};

use consensus_bench::bench::Commit;
use protocol_core::{ClusterSpec, Protocol, SimulationSpec};

/// Starts a cluster that commits in waves of `clients` commands.
pub fn launch(protocol: &dyn Protocol, replicas: usize, clients: usize, payload_bytes: usize) -> Commit {
    let mut spec = ClusterSpec::from(&SimulationSpec::uniform(replicas, Duration::ZERO, 1));
    spec.virtual_time = false;
    let mut wave = protocol
        .replicas(spec)
        .and_then(|made| made.in_bare_loop(replicas))
        .expect("the replicas should start");
    let payload = vec![0; payload_bytes];
    Box::new(move |commands| {
        let started = Instant::now();
        for sent in (0..commands).step_by(clients) {
            assert!(wave((commands - sent).min(clients as u64), &payload), "a wave should be committed");
        }
        started.elapsed()
    })
}
