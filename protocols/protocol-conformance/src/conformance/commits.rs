//! Checks of agreement, validity and integrity without faults: all replicas apply the submitted commands in the same
//! order, and each once.

use std::collections::BTreeSet;
use std::time::Duration;

use protocol_core::{
    Application, Command, CommandId, FRAME_HEADER_BYTES, LaunchSpec, MessageKind, NetworkSpec, Protocol,
    SimulationSpec, SubmitError, Timing, submit_and_wait,
};

use super::bench::{Bench, PAYLOAD_BYTES};
use super::failure::brief;
use super::virtual_time::{command, one_by_one, settle};
use super::{deduplicates, needs_a_log, size, spec};

/// Timeouts so long that there is no election after the first, even on a busy machine.
const LONG_TIMEOUTS: Timing = Timing {
    heartbeat: Duration::from_millis(50),
    election_min: Duration::from_secs(10),
    election_max: Duration::from_secs(20),
};

pub async fn commands_commit_once_on_every_network_and_storage(protocol: &dyn Protocol) {
    for network in [NetworkSpec::channel(), NetworkSpec::tcp()] {
        let spec = LaunchSpec { network, timing: LONG_TIMEOUTS, ..spec(protocol) };
        commit_once(protocol, Bench::launch(protocol, spec.clone()).await, false).await;
        commit_once(protocol, Bench::launch_on_disk(protocol, spec).await, true).await;
    }
}

async fn commit_once(protocol: &dyn Protocol, bench: Bench, on_disk: bool) {
    const COMMANDS: u64 = 1_000;
    let n = size(protocol) as u64;
    bench.commit(1).await;
    let before = bench.cluster.observe();
    let committed = bench.commit(COMMANDS).await;
    bench.agree(size(protocol)).await;
    let slots: BTreeSet<_> = committed.iter().map(|(_, one)| one.slot).collect();
    assert_eq!(slots.len() as u64, COMMANDS, "distinct slots of the acknowledged commands");
    let after = bench.cluster.observe();
    assert!(after.replicas.iter().all(|replica| replica.misbehaviour.is_empty()), "{}", brief(&after));
    assert_eq!(
        after.resubmissions, before.resubmissions,
        "commands sent again so far, although nothing failed"
    );
    let spent = after.total() - before.total();
    let payload = COMMANDS * PAYLOAD_BYTES;
    assert_eq!(
        spent.proposed_commands, COMMANDS,
        "commands in counted proposals, compared with committed commands: the proposing replica must call \
         `Effects::proposed` or `Effects::proposed_batch`"
    );
    let proposals = spent.proposals;
    assert!((1..=COMMANDS).contains(&proposals), "{proposals} proposals counted for {COMMANDS} commands");
    let sent = spent.of(MessageKind::Protocol);
    // If clients send to every replica, commands need not travel between replicas.
    let carried = if deduplicates(protocol) { 0 } else { (n - 1) * payload };
    let least = carried + sent.messages * FRAME_HEADER_BYTES as u64;
    assert!(
        sent.bytes >= least,
        "bytes sent between replicas: {}, but the commands alone take {least}",
        sent.bytes
    );
    for (before, after) in before.replicas.iter().zip(&after.replicas) {
        let spent = after.counters - before.counters;
        let log_bytes = spent.log_bytes;
        let syncs = spent.syncs;
        if !on_disk {
            assert_eq!(log_bytes, 0, "bytes logged without a disk");
        } else if needs_a_log(protocol) {
            assert!(
                log_bytes >= payload,
                "bytes logged by a replica: {log_bytes}, fewer than the {payload} bytes of the commands"
            );
            assert!(syncs > 0, "no flush of the log was counted");
        }
    }
    bench.cluster.stop().await;
    let too_late = submit_and_wait(&*bench.cluster, Command::new(CommandId(COMMANDS + 1), b"")).await;
    assert_eq!(too_late, Err(SubmitError::Unavailable), "the answer of a cluster that was stopped");
}

/// Commits one command at a time, with two different link delays. The difference between the fastest commits gives the
/// number of one-way delays per commit, and the replicas' processing time cancels out.
pub async fn a_closed_loop_takes_the_delays_of_the_floor(protocol: &dyn Protocol) {
    let floor = (protocol.descriptor().floors)(size(protocol)).delays;
    let one_way = [20, 60].map(Duration::from_millis);
    let benches =
        [launch_with_delay(protocol, one_way[0]).await, launch_with_delay(protocol, one_way[1]).await];
    let mut fastest = [u64::MAX; 2];
    let mut delays = 0.0;
    for _ in 0..MAX_MEASUREMENT_ROUNDS {
        for ((bench, one_way), fastest) in benches.iter().zip(one_way).zip(&mut fastest) {
            // If leaders take turns, the latency depends on when in a turn a command arrives.
            for halves in 0..8 {
                tokio::time::sleep(one_way * halves / 2).await;
                *fastest = bench.commit(1).await[0].1.phases.total_ns().min(*fastest);
            }
        }
        delays = (fastest[1] as f64 - fastest[0] as f64) / (one_way[1] - one_way[0]).as_nanos() as f64;
        if (delays - floor).abs() < 0.5 {
            break;
        }
    }
    assert_eq!(
        delays.round(),
        floor,
        "one-way delays of the fastest commit (measured: {delays:.2}), compared with `Floors::delays`"
    );
    for bench in benches {
        bench.stop().await;
    }
}

/// The maximum number of rounds in which the fastest commits are measured before they are compared with the floor. A
/// busy machine slows some commits down.
const MAX_MEASUREMENT_ROUNDS: usize = 15;

async fn launch_with_delay(protocol: &dyn Protocol, one_way: Duration) -> Bench {
    let mut spec = spec(protocol);
    spec.network.link.delay = one_way;
    spec.timing = Timing::for_delay(one_way);
    let bench = Bench::launch(protocol, spec).await;
    bench.commit(1).await;
    bench
}

/// Checks that the submitted commands and the slots in their answers reproduce every replica's log.
pub fn answers_tell_what_every_replica_applied(protocol: &dyn Protocol) {
    let spec = SimulationSpec::uniform(size(protocol), Duration::from_millis(2), 1);
    let mut simulation = protocol.simulate(&spec).unwrap();
    let expected = Application::new(protocol.descriptor().order);
    for answer in one_by_one(&mut *simulation, 0..40) {
        expected.log().apply(answer.outcome.expect("a command was not committed"), &command(answer.id.0));
    }
    settle(&mut *simulation, 40);
    let logs = simulation.audit();
    assert_eq!(logs.len(), spec.replicas, "live replicas");
    for (id, log) in &logs {
        assert!(
            log.agrees_with(&expected.log()) == Ok(true),
            "replica {id} did not apply all 40 commands with their payloads, each in the slot reported to its client"
        );
    }
}
