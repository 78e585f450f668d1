//! Tests in real time what the conformance checks leave out.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use protocol_conformance::conformance::{bench::Bench, partitions, spec, virtual_time::settings};
use protocol_core::{
    Cluster, Descriptor, Fault, LaunchError, LaunchSpec, MessageKind, NetworkSpec, Protocol, ReplicaId,
    Settings, StorageSpec, Timing,
};
use protocol_openraft::Openraft;

/// The library with pre-votes, and with a leader that stops its heartbeats once it has lost its quorum.
struct WithQuorumChecks;

#[async_trait]
impl Protocol for WithQuorumChecks {
    fn descriptor(&self) -> Descriptor {
        Openraft.descriptor()
    }

    async fn launch(&self, spec: LaunchSpec) -> Result<Arc<dyn Cluster>, LaunchError> {
        let settings = settings(&Openraft, &[("pre_vote_flag", 1.0), ("check_quorum_flag", 1.0)]);
        Openraft.launch(LaunchSpec { settings, ..spec }).await
    }
}

#[tokio::test]
async fn a_leader_that_is_cut_off_gives_commands_back() {
    partitions::a_leader_that_is_cut_off_gives_commands_back(&Openraft).await;
}

#[tokio::test]
async fn with_quorum_checks_an_idle_leader_that_hears_no_one_gives_way() {
    partitions::an_idle_leader_that_hears_no_one_gives_way(&WithQuorumChecks).await;
}

#[tokio::test]
async fn with_quorum_checks_only_the_hub_can_lead() {
    partitions::only_the_hub_can_lead(&WithQuorumChecks).await;
}

/// The leader keeps resending entries that wait for a quorum, so the followers start no election until the fault ends.
#[tokio::test]
async fn with_quorum_checks_a_busy_leader_that_hears_no_one_refuses_commands() {
    partitions::a_busy_leader_that_hears_no_one(&WithQuorumChecks, false).await;
}

/// A timing that allows no election after the first, however busy the machine is.
const NO_ELECTIONS: Timing = Timing {
    heartbeat: Duration::from_millis(50),
    election_min: Duration::from_secs(10),
    election_max: Duration::from_secs(20),
};

/// Returns settings that compact the log often, and keep no entries that a snapshot covers.
fn short_log() -> Settings {
    settings(
        &Openraft,
        &[("snapshot_interval_entries", 50.0), ("kept_entries", 0.0), ("compaction_mib", 0.01)],
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_commit_on_several_threads() {
    let spec = LaunchSpec { timing: NO_ELECTIONS, network: NetworkSpec::tcp(), ..spec(&Openraft) };
    let bench = Bench::launch(&Openraft, spec).await;
    bench.commit(2_000).await;
    bench.agree(3).await;
    assert!(bench.cluster.audit().iter().all(|(_, log)| log.duplicates() == 0));
    bench.stop().await;
}

#[tokio::test]
async fn invalid_timings_are_refused() {
    let changes: [fn(&mut LaunchSpec); 4] = [
        |spec| spec.timing.heartbeat = spec.timing.election_min,
        |spec| spec.timing.election_max = spec.timing.election_min,
        |spec| spec.timing.heartbeat = Duration::from_micros(900),
        // The response to a heartbeat would arrive after the next heartbeat is due.
        |spec| spec.network.link.delay = spec.timing.heartbeat / 2,
    ];
    for change in changes {
        let mut spec = spec(&Openraft);
        change(&mut spec);
        let refused = Openraft.launch(spec).await.err();
        assert!(matches!(refused, Some(LaunchError::Settings(_))), "{refused:?}");
    }
}

#[tokio::test]
async fn an_idle_cluster_sends_heartbeats_and_nothing_else() {
    let bench = Bench::launch(&Openraft, LaunchSpec { timing: NO_ELECTIONS, ..spec(&Openraft) }).await;
    bench.commit(10).await;
    bench.agree(3).await;
    let total = |kind| bench.cluster.observe().total().of(kind).messages;
    let protocol = total(MessageKind::Protocol);
    let heartbeats = total(MessageKind::Heartbeat);
    bench
        .until("twenty heartbeats", |seen| {
            seen.total().of(MessageKind::Heartbeat).messages >= heartbeats + 20
        })
        .await;
    // Followers learn of the last commit by one more request each.
    assert!(total(MessageKind::Protocol) <= protocol + 4, "heartbeats are counted apart");
    assert_eq!(total(MessageKind::StateTransfer), 0);
    bench.stop().await;
}

#[tokio::test]
async fn commits_survive_lossy_duplicating_and_reordering_links() {
    let mut spec = spec(&Openraft);
    let link = &mut spec.network.link;
    link.jitter = Duration::from_millis(2);
    link.loss = 0.02;
    link.duplication = 0.02;
    let bench = Bench::launch(&Openraft, spec).await;
    for _ in 0..20 {
        bench.commit(20).await;
    }
    bench.agree(3).await;
    bench.stop().await;
}

#[tokio::test]
async fn a_replica_whose_log_fails_stops_and_says_why() {
    let folder = tempfile::tempdir().unwrap();
    let storage = StorageSpec::Wal { folder: folder.path().into() };
    let spec = LaunchSpec { settings: short_log(), storage, ..spec(&Openraft) };
    let bench = Bench::launch(&Openraft, spec).await;
    bench.commit(10).await;
    // Open files keep working, but compaction can no longer create new ones.
    folder.close().unwrap();
    bench
        .until("a failure", |seen| {
            bench.submit(5);
            seen.replicas.iter().any(|replica| {
                !replica.live && replica.failure.as_ref().is_some_and(|why| why.contains("replica-"))
            })
        })
        .await;
    bench.stop().await;
}

/// The follower is partitioned but never down. The leader keeps the entries that it lacks until it considers it lost.
#[tokio::test]
async fn a_follower_behind_a_snapshot_catches_up() {
    for network in [NetworkSpec::channel(), NetworkSpec::tcp()] {
        for on_disk in [false, true] {
            let spec = LaunchSpec { network, settings: short_log(), ..spec(&Openraft) };
            let bench = match on_disk {
                true => Bench::launch_on_disk(&Openraft, spec).await,
                false => Bench::launch(&Openraft, spec).await,
            };
            behind_a_snapshot(&bench, on_disk).await;
            bench.stop().await;
        }
    }
}

async fn behind_a_snapshot(bench: &Bench, on_disk: bool) {
    bench.commit(100).await;
    let lost = ReplicaId((bench.leader().await.0 + 1) % 3);
    for peer in ReplicaId::all(3).filter(|&peer| peer != lost) {
        bench.inject(Fault::Cut { from: lost, to: peer }).await;
        bench.inject(Fault::Cut { from: peer, to: lost }).await;
    }
    for _ in 0..9 {
        bench.commit(100).await;
    }
    let sent = MessageKind::StateTransfer;
    bench.until("a snapshot on its way", |seen| seen.total().of(sent).messages > 0).await;
    bench.inject(Fault::Heal).await;
    bench.commit(100).await;
    bench.agree(3).await;
    if on_disk {
        // The follower's own log now starts with the snapshot.
        bench.inject(Fault::Crash(lost)).await;
        bench.inject(Fault::Restart(lost)).await;
        bench.commit(100).await;
        bench.agree(3).await;
    }
}
