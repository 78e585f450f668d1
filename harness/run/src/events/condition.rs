//! The combined faults of one replica, and the actions that move a replica from one such condition to another.

use consensus_bench_data::scenario::Event;
use protocol_core::{Action, Behaviour, DiskFault, Fault, ReplicaId};

/// The combined effect of faults on one replica, excluding its links.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct ReplicaCondition {
    /// The action that takes the replica down.
    down: Option<Action>,
    is_paused: bool,
    behaviour: Option<Behaviour>,
    pub(super) disk: Option<DiskFault>,
}

impl ReplicaCondition {
    /// Combines the events that affect a replica. Disk delays add up, and a disk that stalls or fails is not also slow.
    pub(super) fn sum<'a>(id: ReplicaId, events: impl Iterator<Item = &'a Event>) -> ReplicaCondition {
        let mut sum = ReplicaCondition::default();
        for action in events.filter_map(|event| event.on_replica(id)) {
            match (action, sum.disk) {
                (Action::Fault(Fault::Crash(_)) | Action::Disk(_, DiskFault::PowerFailure), _) => {
                    sum.down = Some(action)
                }
                (Action::Fault(Fault::Pause(_)), _) => sum.is_paused = true,
                (Action::Fault(Fault::Corrupt(_, behaviour)), _) => sum.behaviour = Some(behaviour),
                (Action::Disk(_, DiskFault::Slow(more)), Some(DiskFault::Slow(by))) => {
                    sum.disk = Some(DiskFault::Slow(by + more))
                }
                (Action::Disk(_, DiskFault::Slow(_)), Some(_)) => {}
                (Action::Disk(_, fault), _) => sum.disk = Some(fault),
                _ => {}
            }
        }
        sum
    }

    /// Moves this condition as close to `wanted` as is possible now, and returns the actions that do so.
    ///
    /// A replica that is down or paused accepts no action. It gets the remaining faults when it runs again.
    pub(super) fn transition_to(
        &mut self,
        mut wanted: ReplicaCondition,
        id: ReplicaId,
        mut is_live: bool,
    ) -> Vec<Action> {
        let mut actions = Vec::new();
        if wanted.down.is_some() {
            actions.extend(wanted.down.filter(|_| is_live));
            is_live = false;
        } else if self.down.is_some() {
            actions.push(Action::Fault(Fault::Restart(id)));
            is_live = true;
        }
        self.down = wanted.down;
        if !is_live {
            self.is_paused = false;
            self.behaviour = None;
            wanted = ReplicaCondition::default();
        }
        if self.is_paused && wanted.is_paused {
            return actions;
        }
        actions.extend(self.is_paused.then_some(Action::Fault(Fault::Resume(id))));
        if self.disk != wanted.disk {
            actions.push(Action::Disk(id, wanted.disk.unwrap_or(DiskFault::Heal)));
        }
        if self.behaviour != wanted.behaviour {
            actions.push(Action::Fault(Fault::Corrupt(id, wanted.behaviour.unwrap_or(Behaviour::Honest))));
        }
        actions.extend(wanted.is_paused.then_some(Action::Fault(Fault::Pause(id))));
        *self = ReplicaCondition { down: self.down, ..wanted };
        actions
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use consensus_bench_data::scenario::EventKind;

    use super::*;

    const ID: ReplicaId = ReplicaId(1);

    fn of(kinds: &[&str]) -> ReplicaCondition {
        let event =
            |name: &&str| Event::new(EventKind::all().find(|kind| kind.name() == *name).unwrap(), None);
        ReplicaCondition::sum(ID, kinds.iter().map(event).collect::<Vec<_>>().iter())
    }

    #[test]
    fn the_end_of_one_fault_leaves_the_others_in_force() {
        let (fault, disk) = (Action::Fault, |fault| Action::Disk(ID, fault));
        let slow = |ms| disk(DiskFault::Slow(Duration::from_millis(ms)));
        let mut given = ReplicaCondition::default();
        let mut is_live = true;
        for (in_force, actions) in [
            (&["disk_slow"][..], vec![slow(100)]),
            (&["disk_slow", "control"], vec![]),
            (&["disk_slow", "disk_slow"], vec![slow(200)]),
            (&["disk_stall", "disk_slow"], vec![disk(DiskFault::Stall)]),
            (&["disk_stall", "disk_slow", "pause"], vec![fault(Fault::Pause(ID))]),
            (&["disk_slow", "pause"], vec![]),
            (&["disk_slow", "pause", "crash"], vec![fault(Fault::Crash(ID)), disk(DiskFault::Heal)]),
            (&["disk_slow", "pause", "crash", "silent"], vec![]),
            (&["disk_slow", "pause"], vec![fault(Fault::Restart(ID)), slow(100), fault(Fault::Pause(ID))]),
            (&[], vec![fault(Fault::Resume(ID)), disk(DiskFault::Heal)]),
        ] {
            assert_eq!(given.transition_to(of(in_force), ID, is_live), actions, "{in_force:?}");
            is_live = !in_force.contains(&"crash");
        }
    }

    #[test]
    fn replica_that_stopped_by_itself_is_not_resumed() {
        assert_eq!(of(&["pause", "silent"]).transition_to(of(&[]), ID, false), []);
    }
}
