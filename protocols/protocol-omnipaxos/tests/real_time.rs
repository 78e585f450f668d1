//! Tests in real time what the conformance checks leave out.

use std::time::Duration;

use protocol_conformance::conformance::{bench::Bench, recovery, spec, virtual_time::settings};
use protocol_core::{Fault, LaunchError, LaunchSpec, LinkSpec, Protocol, ReplicaId, Settings};
use protocol_omnipaxos::Omnipaxos;

#[tokio::test]
async fn a_follower_beyond_the_kept_log_gets_a_snapshot() {
    recovery::a_follower_beyond_the_kept_log_gets_a_snapshot(&Omnipaxos, Settings::default(), 30_000).await;
}

fn quorums(write: u32, read: u32) -> Settings {
    let values = [("write_quorum_replicas", write.into()), ("read_quorum_replicas", read.into())];
    settings(&Omnipaxos, &values)
}

/// Two of five replicas commit, where a majority would be three.
#[tokio::test]
async fn a_small_write_quorum_commits_where_a_majority_is_gone() {
    let spec = LaunchSpec { settings: quorums(2, 4), ..LaunchSpec::in_memory(5) };
    let bench = Bench::launch(&Omnipaxos, spec).await;
    bench.commit(100).await;
    let leader = bench.leader().await;
    for id in ReplicaId::all(5).filter(|&id| id != leader).take(3) {
        bench.inject(Fault::Crash(id)).await;
    }
    bench.commit(100).await;
    assert_eq!(bench.leader().await, leader);
    bench.agree(2).await;
    bench.stop().await;
}

/// With majorities two of five replicas may fail. With a read quorum of four only one may, or no leader could be
/// elected.
#[test]
fn larger_quorums_tolerate_less() {
    let tolerates = |settings| (Omnipaxos.descriptor().tolerates)(5, &settings);
    assert_eq!((tolerates(Settings::default()), tolerates(quorums(2, 4))), (2, 1));
}

/// A lost message causes a retransmission, and does not end the session.
#[tokio::test]
async fn commits_survive_lossy_duplicating_and_reordering_links() {
    let mut spec = spec(&Omnipaxos);
    let jitter = Duration::from_millis(1);
    spec.network.link = LinkSpec { jitter, loss: 0.002, duplication: 0.2, ..LinkSpec::default() };
    let bench = Bench::launch(&Omnipaxos, spec).await;
    bench.commit(500).await;
    bench.agree(3).await;
    bench.stop().await;
}

#[tokio::test]
async fn quorums_that_may_not_intersect_are_refused() {
    let spec = LaunchSpec { settings: quorums(2, 3), ..LaunchSpec::in_memory(5) };
    let refused = Omnipaxos.launch(spec).await.err().unwrap();
    assert!(matches!(refused, LaunchError::Settings(_)), "{refused}");
}
