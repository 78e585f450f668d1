//! Checks that the reported phases are consistent with the measured latency.

use std::time::Duration;

use protocol_core::{Committed, LaunchSpec, Protocol};

use super::bench::Bench;
use super::{size, spec};

/// The number of commands in flight at once, which is enough for batches of many sizes.
const COMMANDS: u64 = 300;

fn nanos(time: Duration) -> u64 {
    time.as_nanos() as u64
}

/// Commits commands concurrently and then one at a time, checks their phases, and returns the results.
async fn commit(bench: &Bench, replicas: usize) -> Vec<Committed> {
    let mut committed = bench.commit(COMMANDS).await;
    for _ in 0..20 {
        committed.extend(bench.commit(1).await);
    }
    for (took, one) in &committed {
        let phases = one.phases;
        assert!(
            phases.total_ns() <= nanos(*took),
            "phases add up to more than the {took:?} that the command took: {phases:?}"
        );
        assert!(phases.fsync_ns <= phases.quorum_wait_ns, "the flush must be part of the wait: {phases:?}");
    }
    bench.agree(replicas).await;
    committed.into_iter().map(|(_, one)| one).collect()
}

pub async fn without_a_disk_nothing_is_flushed(protocol: &dyn Protocol) {
    let bench = Bench::launch(protocol, spec(protocol)).await;
    let committed = commit(&bench, size(protocol)).await;
    assert!(committed.iter().all(|one| one.phases.fsync_ns == 0), "a commit reports a flush without a disk");
    assert!(
        committed.iter().all(|one| one.phases.consensus_ns() > 0),
        "a commit reports no time for consensus"
    );
    bench.stop().await;
}

/// Checks that some command waits for a flush. On a fast disk the flush often finishes before the messages are sent, so
/// the check repeats until one command has waited.
pub async fn a_log_on_disk_is_waited_for(protocol: &dyn Protocol) {
    let bench = Bench::launch_on_disk(protocol, spec(protocol)).await;
    let mut committed = commit(&bench, size(protocol)).await;
    for _ in 0..100 {
        if committed.iter().any(|one| one.phases.fsync_ns > 0) {
            return bench.stop().await;
        }
        committed = commit(&bench, size(protocol)).await;
    }
    panic!("no command ever waited for the log");
}

/// Checks the phases of the smallest cluster, which for most protocols is a single replica.
pub async fn the_smallest_cluster_has_phases_too(protocol: &dyn Protocol) {
    let smallest = protocol.descriptor().size_for(1);
    for bench in [
        Bench::launch(protocol, LaunchSpec::in_memory(smallest)).await,
        Bench::launch_on_disk(protocol, LaunchSpec::in_memory(smallest)).await,
    ] {
        let committed = commit(&bench, smallest).await;
        assert!(
            committed.iter().all(|one| one.phases.consensus_ns() > 0),
            "a commit reports no time for consensus"
        );
        bench.stop().await;
    }
}

/// Checks that reaching a quorum takes at least a round trip.
///
/// Messages to several peers are sent in sequence, and the first answer may be to the first message. The round trip
/// therefore lies within replication and quorum wait together. At least one command must have a whole round trip in its
/// quorum wait; on a busy machine, where sending is interrupted, not every command does.
pub async fn a_quorum_takes_a_round_trip(protocol: &dyn Protocol) {
    let mut spec = spec(protocol);
    spec.network.link.delay = Duration::from_millis(5);
    let round_trip = nanos(2 * spec.network.link.delay);
    let bench = Bench::launch(protocol, spec).await;
    let committed = commit(&bench, size(protocol)).await;
    for one in &committed {
        let consensus = one.phases.consensus_ns();
        assert!(
            consensus >= round_trip,
            "from dequeue to commit took {consensus} ns, but a round trip takes {round_trip}: {:?}",
            one.phases
        );
    }
    let waited = committed.iter().any(|one| one.phases.quorum_wait_ns >= round_trip);
    assert!(waited, "none of {} commands waited for a round trip", committed.len());
    bench.stop().await;
}
