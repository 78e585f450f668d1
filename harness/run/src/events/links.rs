//! Combines concurrent link faults. A cluster keeps one condition per link, which the next fault replaces, and it can
//! only heal all cuts at once. It is therefore always given the sum of the faults in force.
//!
//! The remaining cuts are injected again after each heal. Between processes those links are open for some
//! milliseconds, which are not judged.

use std::collections::BTreeMap;
use std::time::Duration;

use protocol_core::{Fault, ReplicaId};

/// A sender and a receiver.
type Link = (ReplicaId, ReplicaId);

/// The combined effect of faults on one link.
#[derive(Clone, Copy, Default, PartialEq)]
struct LinkCondition {
    is_cut: bool,
    extra_delay: Duration,
    loss: f64,
}

/// The way in which a cluster restores a link that passed no messages.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum HealMode {
    /// All links are healed together, which creates new connections.
    AllAtOnce,
    /// Each link recovers by itself once its loss is below 100 %. This applies to the TCP connections of servers, which
    /// deliver all held-back data as soon as a link heals, however briefly. Their cuts are therefore injected as total
    /// losses.
    OneByOne,
}

/// The combined effect of some events on all links.
#[derive(Default)]
pub(super) struct LinkConditions(BTreeMap<Link, LinkCondition>);

impl LinkConditions {
    /// Combines events, each given as a list of faults. Delays add up, and each loss applies to the messages that the
    /// other losses let through.
    pub(super) fn sum<'a>(events: impl IntoIterator<Item = &'a [Fault]>) -> LinkConditions {
        let mut sum = LinkConditions::default();
        for faults in events {
            // An event lists a link twice if it affects both of its ends.
            for (link, own) in faults
                .iter()
                .filter_map(|&fault| LinkCondition::from_fault(fault))
                .collect::<BTreeMap<_, _>>()
            {
                let all = sum.0.entry(link).or_default();
                all.is_cut |= own.is_cut;
                all.extra_delay += own.extra_delay;
                all.loss += (1.0 - all.loss) * own.loss;
            }
        }
        sum
    }

    /// Returns the faults that begin an event. `self` must already include the event.
    pub(super) fn begin(&self, own: &[Fault]) -> Vec<Fault> {
        let with_others = |&fault| match fault {
            Fault::Degrade { from, to, .. } => self.condition((from, to)).degrade((from, to)),
            other => other,
        };
        own.iter().map(with_others).collect()
    }

    /// Returns the faults that end an event and leave `self`, the sum of the other events, in force.
    pub(super) fn end(&self, own: &[Fault], heal_mode: HealMode) -> Vec<Fault> {
        let own = LinkConditions::sum([own]).0;
        let comes_back = |(&link, own): (&Link, &LinkCondition)| {
            let left = self.condition(link);
            !left.is_cut && (own.is_cut || own.loss >= 1.0 && left.loss < 1.0)
        };
        if !own.is_empty()
            && (self.0.is_empty() || heal_mode == HealMode::AllAtOnce && own.iter().any(comes_back))
        {
            let cuts =
                self.0.iter().filter(|(_, left)| left.is_cut).map(|(&(from, to), _)| Fault::Cut { from, to });
            let degraded = self.0.iter().filter(|(_, left)| left.is_degraded());
            return [Fault::Heal]
                .into_iter()
                .chain(cuts)
                .chain(degraded.map(|(&link, left)| left.degrade(link)))
                .collect();
        }
        own.iter()
            .filter(|(_, own)| own.is_degraded())
            .map(|(&link, _)| self.condition(link).degrade(link))
            .collect()
    }

    fn condition(&self, link: Link) -> LinkCondition {
        self.0.get(&link).copied().unwrap_or_default()
    }
}

impl HealMode {
    /// Converts a fault to a form that this kind of mending can end.
    pub(super) fn adapt_fault(self, fault: Fault) -> Fault {
        match (self, fault) {
            (HealMode::OneByOne, Fault::Cut { from, to }) => {
                LinkCondition { loss: 1.0, ..LinkCondition::default() }.degrade((from, to))
            }
            _ => fault,
        }
    }
}

impl LinkCondition {
    fn from_fault(fault: Fault) -> Option<(Link, LinkCondition)> {
        match fault {
            Fault::Cut { from, to } => {
                Some(((from, to), LinkCondition { is_cut: true, ..LinkCondition::default() }))
            }
            Fault::Degrade { from, to, extra_delay, loss } => {
                Some(((from, to), LinkCondition { is_cut: false, extra_delay, loss }))
            }
            _ => None,
        }
    }

    fn is_degraded(&self) -> bool {
        self.loss > 0.0 || !self.extra_delay.is_zero()
    }

    fn degrade(self, (from, to): Link) -> Fault {
        Fault::Degrade { from, to, extra_delay: self.extra_delay, loss: self.loss }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CUT: Fault = Fault::Cut { from: ReplicaId(0), to: ReplicaId(1) };
    const OTHER_CUT: Fault = Fault::Cut { from: ReplicaId(2), to: ReplicaId(1) };

    fn degrade(ms: u64, loss: f64) -> Fault {
        Fault::Degrade { from: ReplicaId(0), to: ReplicaId(1), extra_delay: Duration::from_millis(ms), loss }
    }

    fn sum(events: &[Fault]) -> LinkConditions {
        LinkConditions::sum(events.chunks(1))
    }

    #[test]
    fn delays_and_losses_add_up_once_for_each_event() {
        let events = [degrade(5, 0.0), degrade(0, 0.5), degrade(2, 0.0), degrade(0, 0.5)];
        assert_eq!(sum(&events).begin(&events[3..]), [degrade(7, 0.75)]);
        assert_eq!(
            sum(&[degrade(0, 0.1), degrade(0, 1.0), degrade(0, 0.3)]).begin(&events[..1]),
            [degrade(0, 1.0)]
        );
        let twice = [degrade(5, 0.1); 2];
        assert_eq!(LinkConditions::sum([&twice[..]]).begin(&twice), twice);
    }

    #[test]
    fn links_are_healed_only_when_necessary() {
        let slow = degrade(5, 0.0);
        let dead = degrade(0, 1.0);
        for (ends, others, given) in [
            (slow, vec![], vec![Fault::Heal]),
            (slow, vec![dead, OTHER_CUT], vec![dead]),
            (slow, vec![CUT], vec![degrade(0, 0.0)]),
            (CUT, vec![CUT], vec![]),
            (CUT, vec![slow, OTHER_CUT], vec![Fault::Heal, OTHER_CUT, slow]),
            (dead, vec![slow], vec![Fault::Heal, slow]),
        ] {
            assert_eq!(sum(&others).end(&[ends], HealMode::AllAtOnce), given, "{ends:?} beside {others:?}");
        }
    }

    #[test]
    fn a_cut_between_servers_is_never_lifted_to_end_another() {
        let [ends, stays] = [CUT, OTHER_CUT].map(|cut| HealMode::OneByOne.adapt_fault(cut));
        assert_eq!(sum(&[stays]).end(&[ends], HealMode::OneByOne), [degrade(0, 0.0)]);
    }
}
