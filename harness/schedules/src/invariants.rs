//! The invariants that must hold after every step of a replica. A violation is reported at once, with the earlier step
//! that it contradicts.

use std::collections::BTreeMap;

use consensus_bench_common::command_maker::CommandMaker;
use protocol_core::simulation::{Seen, Step};
use protocol_core::{Command, Descriptor, Family, Order, ReplicaId, Slot, View};

use super::inner_invariants::InnerInvariants;
use super::outcome::{Promise, Violation};

/// A violation with the steps that show it, the earlier one first.
#[derive(Debug, PartialEq)]
pub(super) struct BlamedViolation {
    pub(super) violation: Violation,
    pub(super) culprits: Vec<Seen>,
}

/// The record of earlier steps against which each new step is checked.
pub(super) struct Invariants {
    family: Family,
    order: Order,
    maker: CommandMaker,
    /// The first delivery of each slot.
    slots: BTreeMap<Slot, FirstDelivery>,
    /// The first claim to lead each term.
    leaders: BTreeMap<View, Seen>,
    incarnations: Vec<Incarnation>,
    inner: InnerInvariants,
    /// The replicas that were ever Byzantine, which are exempt from all checks.
    byzantine: Vec<ReplicaId>,
}

struct FirstDelivery {
    seen: Seen,
    command: u64,
    /// The slot that the same replica applied before it, unless it had just started or installed a snapshot.
    after: Option<Slot>,
}

/// A replica's progress since it last started.
#[derive(Clone, Default)]
struct Incarnation {
    last_slot: Option<Slot>,
    term: Option<(View, Seen)>,
}

impl Invariants {
    pub(super) fn new(protocol: &Descriptor, maker: &CommandMaker, replicas: usize) -> Invariants {
        Invariants {
            family: protocol.family,
            order: protocol.order,
            maker: maker.clone(),
            slots: BTreeMap::new(),
            leaders: BTreeMap::new(),
            incarnations: vec![Incarnation::default(); replicas],
            inner: InnerInvariants::new(protocol.family, replicas),
            byzantine: Vec::new(),
        }
    }

    pub(super) fn mark_byzantine(&mut self, replica: ReplicaId) {
        self.byzantine.push(replica);
    }

    pub(super) fn check(&mut self, seen: &Seen) -> Result<(), BlamedViolation> {
        let incarnation = &mut self.incarnations[seen.replica.index()];
        match &seen.step {
            _ if self.byzantine.contains(&seen.replica) => {}
            // A reported term need not have been durable, so a restart resets it.
            Step::Started => {
                *incarnation = Incarnation::default();
                self.inner.restart(seen.replica.index());
            }
            // Inner invariants count as integrity, so that a later effect that clients see is reported as well.
            Step::Shows(state) => {
                self.inner.check(seen, state).map_err(|(what, earlier)| BlamedViolation {
                    violation: Violation { promise: Promise::Integrity, what },
                    culprits: earlier.into_iter().chain([seen.clone()]).collect(),
                })?
            }
            Step::Installed => incarnation.last_slot = None,
            Step::Entered(term, leader) => self.check_term(seen, *term, *leader)?,
            Step::Applied(slot, command) => {
                if self.order == Order::Total {
                    self.check_slot(seen, *slot, command.id().0)?;
                }
                self.check_payload(seen, command)?;
            }
            _ => {}
        }
        Ok(())
    }

    /// Checks that a replica's term never falls, and that a Raft term has one leader. Byzantine protocols count views
    /// by their own rules, and Paxos may report the round of a ballot without its owner.
    fn check_term(
        &mut self,
        seen: &Seen,
        term: View,
        leader: Option<ReplicaId>,
    ) -> Result<(), BlamedViolation> {
        let replica = seen.replica;
        let before = self.incarnations[replica.index()].term.replace((term, seen.clone()));
        let has_terms = matches!(self.family, Family::Raft | Family::Paxos);
        if let Some((View(higher), earlier)) = before.filter(|(before, _)| has_terms && *before > term) {
            let what = format!("the term of replica {replica} fell from {higher} to {}", term.0);
            return Err(blamed_violation(Promise::Integrity, what, [&earlier, seen]));
        }
        if self.family != Family::Raft || leader != Some(replica) {
            return Ok(());
        }
        match self.leaders.entry(term).or_insert_with(|| seen.clone()) {
            first if first.replica == replica => Ok(()),
            first => {
                let what = format!("replicas {} and {replica} both lead term {}", first.replica, term.0);
                Err(blamed_violation(Promise::Agreement, what, [&*first, seen]))
            }
        }
    }

    fn check_slot(&mut self, seen: &Seen, slot: Slot, command: u64) -> Result<(), BlamedViolation> {
        let replica = seen.replica;
        let after = self.incarnations[replica.index()].last_slot.replace(slot);
        let skipped = |skipper: ReplicaId, Slot(slot), first: &Seen, command| {
            let applier = if first.replica == skipper {
                "it also".into()
            } else {
                format!("replica {}", first.replica)
            };
            format!("replica {skipper} skipped slot {slot}, in which {applier} applied command {command}")
        };
        if let Some(Slot(last)) = after.filter(|&last| last >= slot) {
            let what = format!("replica {replica} applied slot {} after slot {last}", slot.0);
            return Err(blamed_violation(Promise::Integrity, what, [seen]));
        }
        if let Some(first) = self.slots.get(&slot).filter(|first| first.command != command) {
            let other = first.seen.replica;
            let theirs = first.command;
            let second = if other == replica { "later".into() } else { format!("replica {replica}") };
            let what = format!(
                "in slot {} replica {other} applied command {theirs}, and {second} applied command {command}",
                slot.0
            );
            return Err(blamed_violation(Promise::Agreement, what, [&first.seen, seen]));
        }
        let earlier = self.slots.range(..slot).next_back();
        if let Some((&gap, first)) = earlier.filter(|(known, _)| after.is_some_and(|last| **known > last)) {
            let what = skipped(replica, gap, &first.seen, first.command);
            return Err(blamed_violation(Promise::Agreement, what, [&first.seen, seen]));
        }
        let later = self.slots.range(slot..).next().map(|(_, later)| later);
        if let Some(later) = later.filter(|later| !self.slots.contains_key(&slot) && later.after.is_some()) {
            let what = skipped(later.seen.replica, slot, seen, command);
            return Err(blamed_violation(Promise::Agreement, what, [&later.seen, seen]));
        }
        self.slots.entry(slot).or_insert_with(|| FirstDelivery { seen: seen.clone(), command, after });
        Ok(())
    }

    fn check_payload(&self, seen: &Seen, applied: &Command) -> Result<(), BlamedViolation> {
        let Some(what) = self.maker.payload_mismatch(applied) else { return Ok(()) };
        let what = format!("replica {} {what}", seen.replica);
        Err(blamed_violation(Promise::Validity, what, [seen]))
    }
}

fn blamed_violation<const N: usize>(promise: Promise, what: String, culprits: [&Seen; N]) -> BlamedViolation {
    BlamedViolation {
        violation: Violation { promise, what },
        culprits: culprits.into_iter().cloned().collect(),
    }
}

#[cfg(test)]
mod tests {
    use protocol_core::{CommandId, Time};

    use super::*;

    fn applied(slot: u64, id: u64) -> Step {
        Step::Applied(Slot(slot), CommandMaker::plain(4).command(CommandId(id)))
    }

    fn leads(term: u64, leader: u32) -> Step {
        Step::Entered(View(term), Some(ReplicaId(leader)))
    }

    /// Returns the violation that the last step causes. The earlier steps must be valid.
    fn verdict(family: Family, steps: &[(u32, Step)]) -> Option<String> {
        let mut invariants = Invariants::new(&Descriptor::new("p", family), &CommandMaker::plain(4), 3);
        let seen = |(replica, step): &(u32, Step)| Seen {
            at: Time(0),
            replica: ReplicaId(*replica),
            step: step.clone(),
        };
        let (last, earlier) = steps.split_last().unwrap();
        earlier.iter().for_each(|step| invariants.check(&seen(step)).unwrap());
        invariants.check(&seen(last)).err().map(|broken| broken.violation.what)
    }

    #[test]
    fn a_slot_has_one_command_that_nobody_skips() {
        let of = |steps: &[_]| verdict(Family::Raft, steps);
        let two = "in slot 1 replica 0 applied command 7, and replica 2 applied command 8";
        assert_eq!(of(&[(0, applied(1, 7)), (1, applied(1, 7)), (2, applied(1, 8))]).unwrap(), two);
        let full = [1, 2, 3].map(|slot| (0, applied(slot, slot)));
        let gap = [1, 3].map(|slot| (1, applied(slot, slot)));
        let skipped = "replica 1 skipped slot 2, in which replica 0 applied command 2";
        assert_eq!(of(&[&full[..], &gap].concat()).unwrap(), skipped);
        assert_eq!(of(&[&gap[..], &full[..2]].concat()).unwrap(), skipped);
        assert_eq!(of(&[&full[..], &[gap[0].clone(), (1, Step::Installed), gap[1].clone()]].concat()), None);
        assert_eq!(of(&[full[0].clone(), (0, Step::Started), full[0].clone()]), None);
        let again = [(0, applied(1, 7)), (0, Step::Started), (0, applied(1, 8))];
        assert_eq!(of(&again).unwrap(), "in slot 1 replica 0 applied command 7, and later applied command 8");
        assert_eq!(of(&[full[0].clone(), full[0].clone()]).unwrap(), "replica 0 applied slot 1 after slot 1");
    }

    #[test]
    fn a_payload_is_the_one_that_was_sent() {
        for payload in [&b""[..], b"else", b"ZZZZZ"] {
            let step = Step::Applied(Slot(1), Command::new(CommandId(7), payload));
            assert!(
                verdict(Family::Raft, &[(0, step)])
                    .unwrap()
                    .contains("a payload that its client did not send")
            );
        }
    }

    #[test]
    fn a_term_has_one_leader_and_falls_only_with_a_restart() {
        let twice = [(0, leads(8, 0)), (2, leads(8, 0)), (1, leads(8, 1))];
        assert_eq!(verdict(Family::Raft, &twice).unwrap(), "replicas 0 and 1 both lead term 8");
        assert_eq!(verdict(Family::Paxos, &twice), None);
        let falls = [(0, leads(8, 1)), (0, leads(3, 2))];
        assert_eq!(verdict(Family::Paxos, &falls).unwrap(), "the term of replica 0 fell from 8 to 3");
        assert_eq!(verdict(Family::Byzantine, &falls), None);
        assert_eq!(verdict(Family::Raft, &[falls[0].clone(), (0, Step::Started), falls[1].clone()]), None);
    }
}
