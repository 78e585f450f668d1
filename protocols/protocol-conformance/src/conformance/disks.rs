//! Checks that nothing is acknowledged before it is on disk, using disk faults.

use std::time::Duration;

use protocol_core::{
    DiskFault, Fault, Observation, Protocol, ReplicaId, Settings, Simulation, SimulationSpec,
};

use super::bench::Bench;
use super::failure::not_tried;
use super::power::cut_between;
use super::virtual_time::{all_answered, closed_loop, crash, outlast_timeouts, restart, run_for, submit};
use super::{agree, size, spec};

/// A time that is long enough to elect another leader, if that is possible.
const ELECTION_WAIT: Duration = Duration::from_secs(3);

fn tolerated_faults(protocol: &dyn Protocol) -> usize {
    (protocol.descriptor().tolerates)(size(protocol), &Settings::default())
}

/// Returns a cluster with logs, and its replicas rotated by the seed. If the simulation does not support disk faults,
/// it reports the check as skipped and returns `None`.
fn launch(protocol: &dyn Protocol, seed: u64, check: &str) -> Option<(Box<dyn Simulation>, Vec<ReplicaId>)> {
    let mut spec = SimulationSpec::uniform(size(protocol), Duration::from_millis(2), seed);
    spec.durable = true;
    spec.costs.fsync_ns = 500_000.0;
    let mut simulation = protocol.simulate(&spec).unwrap();
    if let Err(why) = simulation.break_disk(ReplicaId(0), DiskFault::Heal) {
        not_tried(check, &why.why);
        return None;
    }
    let mut all: Vec<ReplicaId> = ReplicaId::all(size(protocol)).collect();
    all.rotate_left(seed as usize % size(protocol));
    Some((simulation, all))
}

/// Stalls the disks of one more replica than may fail, so that no quorum can persist anything new.
pub fn nothing_is_acknowledged_while_too_many_disks_stall(protocol: &dyn Protocol) {
    let check = "nothing_is_acknowledged_while_too_many_disks_stall";
    for seed in 0..size(protocol) as u64 {
        let Some((mut simulation, all)) = launch(protocol, seed, check) else { return };
        let hit = &all[..=tolerated_faults(protocol)];
        closed_loop(&mut *simulation, 0..3);
        run_for(&mut *simulation, ELECTION_WAIT);
        hit.iter().for_each(|&id| simulation.break_disk(id, DiskFault::Stall).unwrap());
        submit(&mut *simulation, 3..6);
        outlast_timeouts(&mut *simulation);
        let answers = simulation.take_answers();
        assert!(
            answers.iter().all(|answer| answer.outcome.is_err()),
            "seed {seed}: the disks of replicas {hit:?} were stalled, yet commands were acknowledged that no quorum \
             can have persisted: {answers:?}"
        );
        hit.iter().for_each(|&id| simulation.break_disk(id, DiskFault::Heal).unwrap());
        all_answered(&mut *simulation, 3..6);
        agree(protocol, &mut *simulation, size(protocol), 6);
    }
}

/// Checks that acknowledged commands survive a failed flush.
///
/// One group of replicas is cut off, and in another group of the same size a flush fails while commands are submitted.
/// Then all replicas lose power, and those two groups continue alone. The check is only for crash-tolerant protocols:
/// in the others, a replica that loses data counts as Byzantine.
pub fn what_was_acknowledged_outlasts_a_failed_flush(protocol: &dyn Protocol) {
    for seed in 0..size(protocol) as u64 {
        let check = "what_was_acknowledged_outlasts_a_failed_flush";
        let Some((mut simulation, all)) = launch(protocol, seed, check) else { return };
        let (away, others) = all.split_at(tolerated_faults(protocol));
        let (failing, good) = others.split_at(tolerated_faults(protocol));
        closed_loop(&mut *simulation, 0..3);
        run_for(&mut *simulation, ELECTION_WAIT);
        cut_between(&mut *simulation, away, others);
        failing.iter().for_each(|&id| simulation.break_disk(id, DiskFault::FailOnce).unwrap());
        submit(&mut *simulation, 3..6);
        run_for(&mut *simulation, ELECTION_WAIT);
        let live = |id: &ReplicaId| simulation.observe().replicas[id.index()].live;
        let live: Vec<ReplicaId> = all.iter().copied().filter(live).collect();
        crash(&mut *simulation, live);
        simulation.inject(Fault::Heal).unwrap();
        cut_between(&mut *simulation, good, &[away, failing].concat());
        restart(&mut *simulation, all.iter().copied());
        submit(&mut *simulation, 6..8);
        run_for(&mut *simulation, ELECTION_WAIT);
        simulation.inject(Fault::Heal).unwrap();
        all_answered(&mut *simulation, 3..8);
        agree(protocol, &mut *simulation, size(protocol), 8);
    }
}

/// Injects each kind of disk fault at a follower in real time, ending with a power failure.
pub async fn a_follower_comes_back_from_every_fault_of_its_disk(protocol: &dyn Protocol) {
    let bench = Bench::launch_on_disk(protocol, spec(protocol)).await;
    bench.commit(20).await;
    for fault in [
        DiskFault::Slow(Duration::from_millis(2)),
        DiskFault::Stall,
        DiskFault::Full,
        DiskFault::FailOnce,
        DiskFault::PowerFailure,
    ] {
        let follower = ReplicaId((bench.leader().await.0 + 1) % size(protocol) as u32);
        if let Err(why) = bench.cluster.break_disk(follower, fault).await {
            let check = "a_follower_comes_back_from_every_fault_of_its_disk";
            not_tried(check, &why.why);
            return bench.stop().await;
        }
        bench.commit(20).await;
        bench.cluster.break_disk(follower, DiskFault::Heal).await.unwrap();
        bench.commit(1).await;
        // The replica may stop only after the others have answered.
        let stopped = |seen: &Observation| !seen.replicas[follower.index()].live;
        bench
            .until("the replica to catch up or to stop", |seen| {
                stopped(seen) || bench.all_same(size(protocol))
            })
            .await;
        if stopped(&bench.cluster.observe()) {
            bench.inject(Fault::Restart(follower)).await;
        }
        bench.agree(size(protocol)).await;
    }
    bench.stop().await;
}
