//! Checks with full and partial network partitions.

use std::time::Instant;

use protocol_core::{Fault, LaunchSpec, Protocol, ReplicaId};

use super::bench::Bench;
use super::failure::{Clock, record_wait};
use super::{keeps_its_leader, size, spec};

pub async fn a_leader_that_is_cut_off_is_replaced_and_rejoins(protocol: &dyn Protocol) {
    cut_off_the_leader(protocol, false).await;
}

/// Checks that commands which reach an isolated leader are committed by the next leader, during the partition.
pub async fn a_leader_that_is_cut_off_gives_commands_back(protocol: &dyn Protocol) {
    cut_off_the_leader(protocol, true).await;
}

async fn cut_off_the_leader(protocol: &dyn Protocol, steps_down: bool) {
    let bench = Bench::launch(protocol, spec(protocol)).await;
    bench.commit(100).await;
    let leader = bench.leader().await;
    bench.agree(size(protocol)).await;
    let delivered = || bench.cluster.observe().replicas[leader.index()].delivered;
    let before = delivered();
    for peer in ReplicaId::all(size(protocol)).filter(|&peer| peer != leader) {
        bench.inject(Fault::Cut { from: leader, to: peer }).await;
        bench.inject(Fault::Cut { from: peer, to: leader }).await;
    }
    let cut = Instant::now();
    if steps_down {
        // These reach the old leader, which can't commit them and gives them back.
        bench.commit(200).await;
    } else {
        bench.progress("commits without the old leader", 200).await;
    }
    assert!(!keeps_its_leader(protocol) || bench.leader().await != leader, "replica {leader} still leads");
    record_wait(cut.elapsed(), Clock::Real);
    assert_eq!(delivered(), before, "commands that the leader delivered, by the end of its isolation");
    heal_and_agree(bench, size(protocol)).await;
}

pub async fn a_leader_that_no_one_hears_is_replaced(protocol: &dyn Protocol) {
    let bench = Bench::launch(protocol, spec(protocol)).await;
    bench.commit(100).await;
    let leader = bench.leader().await;
    for peer in ReplicaId::all(size(protocol)).filter(|&peer| peer != leader) {
        bench.inject(Fault::Cut { from: leader, to: peer }).await;
    }
    bench.progress("commits without the old leader", 200).await;
    assert!(!keeps_its_leader(protocol) || bench.leader().await != leader, "replica {leader} still leads");
    heal_and_agree(bench, size(protocol)).await;
}

/// Checks that an idle leader steps down when it receives no messages. Its followers still receive its heartbeats, so
/// they would not start an election themselves.
pub async fn an_idle_leader_that_hears_no_one_gives_way(protocol: &dyn Protocol) {
    let bench = Bench::launch(protocol, spec(protocol)).await;
    bench.commit(100).await;
    bench.agree(size(protocol)).await;
    let leader = cut_links_to_leader(&bench, size(protocol)).await;
    bench.another_leader(leader).await;
    bench.progress("commits without the old leader", 200).await;
    heal_and_agree(bench, size(protocol)).await;
}

/// Cuts the incoming links of a leader whose log has commands that wait for a quorum. Some libraries keep sending those
/// commands, which prevents an election until the fault ends. No command may be lost in either case.
pub async fn a_busy_leader_that_hears_no_one(protocol: &dyn Protocol, gives_way: bool) {
    let bench = Bench::launch(protocol, spec(protocol)).await;
    bench.commit(100).await;
    let leader = cut_links_to_leader(&bench, size(protocol)).await;
    if gives_way {
        bench.progress("commits without the old leader", 200).await;
        assert!(
            !keeps_its_leader(protocol) || bench.leader().await != leader,
            "replica {leader} still leads"
        );
    } else {
        let before = bench.cluster.observe().resubmissions;
        bench.submit(50);
        bench
            .until("a leader without a majority to refuse commands", |seen| {
                seen.resubmissions >= before + 500
            })
            .await;
    }
    heal_and_agree(bench, size(protocol)).await;
}

/// Checks that every command is answered once a leader's incoming links are restored, whether or not the leader was
/// replaced.
pub async fn a_leader_that_hears_no_one_loses_nothing(protocol: &dyn Protocol) {
    let bench = Bench::launch(protocol, spec(protocol)).await;
    bench.commit(100).await;
    cut_links_to_leader(&bench, size(protocol)).await;
    bench.submit(50);
    bench.outlast_elections().await;
    heal_and_agree(bench, size(protocol)).await;
}

/// Cuts the leader's incoming links.
async fn cut_links_to_leader(bench: &Bench, replicas: usize) -> ReplicaId {
    let leader = bench.leader().await;
    for peer in ReplicaId::all(replicas).filter(|&peer| peer != leader) {
        bench.inject(Fault::Cut { from: peer, to: leader }).await;
    }
    leader
}

async fn heal_and_agree(bench: Bench, replicas: usize) {
    bench.inject(Fault::Heal).await;
    bench.all_answered().await;
    bench.commit(100).await;
    bench.agree(replicas).await;
    bench.stop().await;
}

/// Checks five replicas that can each reach only one hub, which is not the current leader. Only the hub can lead. This
/// is the *quorum-loss* case of Ng, Haridi and Carbone, "Omni-Paxos" (EuroSys 2023).
pub async fn only_the_hub_can_lead(protocol: &dyn Protocol) {
    let bench = Bench::launch(protocol, LaunchSpec::in_memory(5)).await;
    bench.commit(100).await;
    let leader = bench.leader().await;
    let hub = ReplicaId((leader.0 + 1) % 5);
    let apart = |&(from, to): &(ReplicaId, ReplicaId)| from != to && from != hub && to != hub;
    for (from, to) in
        ReplicaId::all(5).flat_map(|from| ReplicaId::all(5).map(move |to| (from, to))).filter(apart)
    {
        bench.inject(Fault::Cut { from, to }).await;
    }
    bench.progress("commits through the only replica that reaches a majority", 200).await;
    assert_eq!(bench.leader().await, hub, "the leader must be the only replica that can reach a majority");
    heal_and_agree(bench, 5).await;
}
