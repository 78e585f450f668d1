//! Checks of membership changes, leader transfers and compaction, for protocols that [support](Protocol::supports)
//! them.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "tests fail by panicking")]

use std::time::Duration;

use protocol_core::{Change, Members, Protocol, ReplicaId, Simulation, SimulationSpec};

use super::failure::not_tried;
use super::virtual_time::{crash, leader, one_by_one, restart, run_for};
use super::{agree, size};

/// The interval at which a change is requested again. `MAX_ATTEMPTS` is the maximum number of requests.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
const MAX_ATTEMPTS: usize = 600;

/// Returns a cluster that has committed ten commands, or `None` if the protocol does not support this change.
fn launch_if_supported(
    protocol: &dyn Protocol,
    replicas: usize,
    change: &Change,
) -> Option<Box<dyn Simulation>> {
    if !protocol.supports(change) {
        not_tried(&format!("{change:?}"), "its adapter does not support it");
        return None;
    }
    let spec = SimulationSpec::uniform(replicas, Duration::from_millis(1), 1);
    let mut simulation = protocol.simulate(&SimulationSpec { durable: true, ..spec }).unwrap();
    one_by_one(&mut *simulation, 0..10);
    Some(simulation)
}

fn set_members(simulation: &mut dyn Simulation, wanted: &Members) {
    for _ in 0..MAX_ATTEMPTS {
        let now = simulation.observe();
        if let Some(leader) = now.leader {
            if wanted.contains(&leader) && simulation.standing(leader).members.as_ref() == Some(wanted) {
                return;
            }
            simulation.change(leader, Change::Members(wanted.clone())).ok();
        }
        run_for(simulation, RETRY_INTERVAL);
    }
    panic!("no leader in {wanted:?} reported that set as the membership");
}

/// Removes the leader. The remaining members must tolerate a crash without it, even after a restart, and it must catch
/// up once it is added again.
pub fn a_removed_member_is_not_needed_and_can_be_added_again(protocol: &dyn Protocol) {
    let replicas = protocol.descriptor().size_for(size(protocol) + 1);
    let all: Members = ReplicaId::all(replicas).collect();
    let Some(mut simulation) = launch_if_supported(protocol, replicas, &Change::Members(all.clone())) else {
        return;
    };
    let simulation = &mut *simulation;
    let removed = leader(simulation);
    let others = &all - &Members::from([removed]);
    set_members(simulation, &others);
    one_by_one(simulation, 10..20);
    crash(simulation, all.clone());
    restart(simulation, others.iter().skip(1).copied());
    one_by_one(simulation, 20..30);
    restart(simulation, [removed, *others.first().unwrap()]);
    set_members(simulation, &all);
    agree(protocol, simulation, replicas, 30);
}

/// Checks that the leadership can be transferred to each replica.
pub fn the_leader_moves(protocol: &dyn Protocol) {
    let replicas = size(protocol);
    let Some(mut simulation) = launch_if_supported(protocol, replicas, &Change::Leader(ReplicaId(0))) else {
        return;
    };
    for (next, command) in ReplicaId::all(replicas).zip(10..) {
        simulation.change(leader(&*simulation), Change::Leader(next)).unwrap();
        run_for(&mut *simulation, RETRY_INTERVAL);
        assert_eq!(leader(&*simulation), next, "the leader, {RETRY_INTERVAL:?} after a hand-over");
        one_by_one(&mut *simulation, command..command + 1);
    }
    agree(protocol, &mut *simulation, replicas, 10 + replicas as u64);
}

/// Checks that a replica behind a compaction receives a snapshot with the state's data and every command.
pub fn a_replica_behind_a_compaction_gets_the_whole_state(protocol: &dyn Protocol) {
    let replicas = size(protocol);
    let state_bytes = 100_000;
    let compact = Change::Compact { state_bytes };
    let Some(mut simulation) = launch_if_supported(protocol, replicas, &compact) else { return };
    let simulation = &mut *simulation;
    let behind = ReplicaId::all(replicas).find(|&id| id != leader(simulation)).unwrap();
    crash(simulation, [behind]);
    one_by_one(simulation, 10..20);
    for id in ReplicaId::all(replicas).filter(|&id| id != behind) {
        simulation.change(id, compact.clone()).unwrap();
        run_for(simulation, 10 * RETRY_INTERVAL);
        assert_eq!(simulation.standing(id).compactions, 1, "compactions that replica {id} reported");
    }
    restart(simulation, [behind]);
    agree(protocol, simulation, replicas, 20);
    assert_eq!(simulation.standing(behind).state_bytes, state_bytes, "bytes of state at replica {behind}");
}
