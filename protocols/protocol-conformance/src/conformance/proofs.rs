//! Checks that messages and commands with invalid signatures or MACs are ignored.

use std::time::Duration;

use protocol_core::{Behaviour, ClusterSpec, CommandId, Fault, Protocol, ReplicaId, SimulationSpec};

use super::failure::not_tried;
use super::virtual_time::{closed_loop, command, crash, leader, run_for, submit};
use super::{agree, size};

/// A time that is long enough for many views.
const MANY_VIEWS_WAIT: Duration = Duration::from_secs(3);

fn spec(protocol: &dyn Protocol) -> SimulationSpec {
    SimulationSpec::uniform(size(protocol), Duration::from_millis(2), 1)
}

/// Crashes as many replicas as the protocol tolerates, and makes one more send invalid proofs. There is a quorum only
/// if that replica's votes are wrongly counted.
pub fn votes_without_valid_proofs_do_not_count(protocol: &dyn Protocol) {
    let descriptor = protocol.descriptor();
    let replicas = size(protocol);
    if !descriptor.particulars.behaviours.contains(&Behaviour::CorruptSignatures) {
        let why = "its replicas do not support the behaviour corrupt_signatures";
        return not_tried("votes_without_valid_proofs_do_not_count", why);
    }
    let tolerated = (descriptor.tolerates)(replicas, &Default::default());
    let mut simulation = protocol.simulate(&spec(protocol)).unwrap();
    closed_loop(&mut *simulation, 0..10);
    agree(protocol, &mut *simulation, replicas, 10);
    let first = leader(&*simulation).index();
    let behind = |distance: usize| ReplicaId(((first + distance) % replicas) as u32);
    crash(&mut *simulation, (1..=tolerated).map(behind));
    let forger = behind(tolerated + 1);
    simulation.inject(Fault::Corrupt(forger, Behaviour::CorruptSignatures)).unwrap();
    submit(&mut *simulation, 10..20);
    run_for(&mut *simulation, MANY_VIEWS_WAIT);
    let answers = simulation.take_answers().len();
    assert_eq!(
        answers, 0,
        "commands acknowledged while {tolerated} of {replicas} replicas are down and the signatures or MACs of replica \
         {forger} are invalid: its votes were counted without being verified"
    );
}

/// Gives every second command an invalid seal, and checks that only the others are applied.
pub fn forged_commands_are_never_applied(protocol: &dyn Protocol) {
    const COMMANDS: u64 = 10;
    let is_forged = |id: CommandId| !id.0.is_multiple_of(2);
    let spec = spec(protocol);
    let made = protocol.replicas(ClusterSpec::from(&spec)).ok();
    let Some(replicas) = made.and_then(|replicas| replicas.with_forged_commands(is_forged)) else {
        return not_tried("forged_commands_are_never_applied", "its clients do not authenticate commands");
    };
    let mut simulation = replicas.simulate(&spec).unwrap();
    for id in 0..COMMANDS {
        let now = simulation.now();
        simulation.submit(now, command(id), now + MANY_VIEWS_WAIT);
    }
    run_for(&mut *simulation, 2 * MANY_VIEWS_WAIT);
    for (id, log) in simulation.audit() {
        let forged = (0..COMMANDS).map(CommandId).find(|&id| is_forged(id) && log.ids().contains(id));
        assert_eq!(forged, None, "replica {id} applied a command with an invalid signature or MAC");
        assert_eq!(
            log.ids().len(),
            COMMANDS / 2,
            "commands that replica {id} applied, compared with the correctly authenticated commands"
        );
    }
}
