//! A check that acknowledged commands are on enough disks.

use protocol_core::Protocol;

use super::bench::Bench;
use super::{size, spec};

/// The number of commands. They are sent one at a time, so that no two share a flush.
const COMMANDS: u64 = 40;

/// Checks that each command is flushed by one more replica than may fail before it is acknowledged. The check runs in
/// real time, where it counts flushes because it cannot cause real power failures.
pub async fn every_command_is_flushed_before_its_answer(protocol: &dyn Protocol) {
    let replicas = size(protocol);
    let disks = 1 + (protocol.descriptor().tolerates)(replicas, &Default::default()) as u64;
    let bench = Bench::launch_on_disk(protocol, spec(protocol)).await;
    bench.commit(1).await;
    let before = bench.cluster.observe().total().syncs;
    for _ in 0..COMMANDS {
        bench.commit(1).await;
    }
    let flushes = bench.cluster.observe().total().syncs - before;
    assert!(
        flushes >= COMMANDS * disks,
        "{flushes} flushes for {COMMANDS} commands that were sent one after the other: each has to be on {disks} disks \
         before it is acknowledged"
    );
    bench.stop().await;
}
