//! Checks that commits continue with as many crashes as the protocol tolerates, and that one more crash stops them
//! without any false acknowledgement.

use std::time::Duration;

use protocol_core::{Protocol, ReplicaId, Simulation, SimulationSpec};

use super::failure::not_tried;
use super::virtual_time::{all_answered, closed_loop, crash, leader, outlast_timeouts, restart, submit};
use super::{agree, size, size_that_bears_more};

/// Returns the test cases: the cluster size, the number of faults that it tolerates, and whether the leader is among
/// the crashed replicas. They cover the usual size, and the next one that tolerates more.
fn cases(protocol: &dyn Protocol) -> Vec<(usize, usize, bool)> {
    let descriptor = protocol.descriptor();
    let least = size(protocol);
    let tolerates = |replicas| (descriptor.tolerates)(replicas, &Default::default());
    let more = size_that_bears_more(protocol, least, tolerates(least));
    if more.is_none() {
        let why = format!(
            "no cluster size tolerates more faults than the {} that {least} replicas tolerate",
            tolerates(least)
        );
        not_tried("a larger cluster that tolerates more", &why);
    }
    let sizes = [(least, false), (least, true)].into_iter().chain(more.map(|size| (size, true)));
    sizes.map(|(replicas, with_leader)| (replicas, tolerates(replicas), with_leader)).collect()
}

fn launch(protocol: &dyn Protocol, replicas: usize) -> Box<dyn Simulation> {
    let mut spec = SimulationSpec::uniform(replicas, Duration::from_millis(2), 1);
    spec.durable = true;
    protocol.simulate(&spec).unwrap()
}

/// Returns `count` consecutive replicas, starting with the leader or with the replica after it.
fn victims(simulation: &dyn Simulation, count: usize, with_leader: bool) -> Vec<ReplicaId> {
    let replicas = simulation.observe().replicas.len();
    let first = leader(simulation).index() + usize::from(!with_leader);
    (first..first + count).map(|index| ReplicaId((index % replicas) as u32)).collect()
}

pub fn the_tolerated_crashes_stop_no_one(protocol: &dyn Protocol) {
    for (replicas, tolerated, with_leader) in cases(protocol) {
        let mut simulation = launch(protocol, replicas);
        closed_loop(&mut *simulation, 0..10);
        let victims = victims(&*simulation, tolerated, with_leader);
        crash(&mut *simulation, victims.clone());
        closed_loop(&mut *simulation, 10..30);
        agree(protocol, &mut *simulation, replicas - tolerated, 30);
        restart(&mut *simulation, victims);
        closed_loop(&mut *simulation, 30..40);
        agree(protocol, &mut *simulation, replicas, 40);
    }
}

pub fn one_crash_more_stops_all_commits(protocol: &dyn Protocol) {
    for (replicas, tolerated, with_leader) in cases(protocol) {
        let mut simulation = launch(protocol, replicas);
        closed_loop(&mut *simulation, 0..10);
        agree(protocol, &mut *simulation, replicas, 10);
        let victims = victims(&*simulation, tolerated + 1, with_leader);
        crash(&mut *simulation, victims.clone());
        submit(&mut *simulation, 10..20);
        outlast_timeouts(&mut *simulation);
        let answers = simulation.take_answers().len();
        assert_eq!(answers, 0, "commands acknowledged though {} replicas are down", tolerated + 1);
        // The unacknowledged commands must not have been applied either.
        agree(protocol, &mut *simulation, replicas - tolerated - 1, 10);
        restart(&mut *simulation, victims);
        all_answered(&mut *simulation, 10..20);
        agree(protocol, &mut *simulation, replicas, 20);
    }
}
