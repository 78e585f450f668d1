//! Watches from the outside whether faults have their effect, whatever mechanism injects them: a paused node must not
//! answer, and a command must not reach both sides of a cut.
//!
//! Each check needs something to happen that the fault forbids. A busy machine only delays things, so it can't raise an
//! alarm.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use protocol_core::{Fault, ReplicaId};
use protocol_data_plane::node::Node;
use protocol_data_plane::service::Service;
use tokio::runtime::Handle;
use tokio::task::AbortHandle;

/// The number of entries that a node may count beside the commands, such as those of elections.
const MARGIN: u64 = 10;

/// The advice for nodes that talk past the proxy.
pub(crate) const PROXY_REMEDY: &str =
    "nodes must talk by TCP, and only to the peer addresses that they are given";

type Link = (ReplicaId, ReplicaId);

/// The observer of the faults in force.
#[derive(Default)]
pub(crate) struct Witness {
    /// The question to each paused node, and whether it was answered.
    questions: BTreeMap<ReplicaId, (AbortHandle, Arc<AtomicBool>)>,
    /// Whether any link has been cut or degraded since the last heal.
    pub(crate) has_link_faults: bool,
    cut: BTreeSet<Link>,
    /// The links that lose everything. Unlike a cut, the next degradation replaces this.
    lossy: BTreeSet<Link>,
    /// The number of commands that had been submitted when the links that carry nothing last changed. `None` if the
    /// nodes held more than that, so that their counts prove nothing.
    submitted_before: Option<u64>,
}

/// The commands of a cluster at one time.
pub(crate) struct Commands {
    /// The number that each node last reported to hold.
    pub(crate) held: Vec<u64>,
    /// The number of submissions, read after `held`.
    pub(crate) submitted: u64,
}

impl Commands {
    /// Returns the number of commands that the nodes have certainly copied to each other.
    pub(crate) fn copies(&self) -> u64 {
        let without_copies = self.submitted + MARGIN * self.held.len() as u64;
        if self.are_counted() { self.held.iter().sum::<u64>().saturating_sub(without_copies) } else { 0 }
    }

    /// Returns whether the nodes' counts can be those of the submitted commands. They are not if other processes submit
    /// commands too, or if a command makes several entries.
    fn are_counted(&self) -> bool {
        self.held.iter().all(|&held| held <= self.submitted + MARGIN)
    }
}

impl Witness {
    /// Asks a node that has just been paused for its status, on a new connection.
    pub(crate) fn ask_paused(&mut self, service: Arc<dyn Service>, node: Node, runtime: &Handle) {
        let (id, has_answered) = (node.id, Arc::new(AtomicBool::new(false)));
        let answered = has_answered.clone();
        let task = runtime.spawn(async move {
            if let Ok(client) = service.connect(&node).await {
                answered.store(client.status().await.is_ok(), Relaxed);
            }
        });
        self.questions.insert(id, (task.abort_handle(), has_answered));
    }

    /// Withdraws the question to a node whose pause is about to end. Fails if the node has answered.
    pub(crate) fn check_silence(&mut self, id: ReplicaId) -> Result<(), String> {
        let Some((task, has_answered)) = self.questions.remove(&id) else { return Ok(()) };
        task.abort();
        if has_answered.load(Relaxed) {
            return Err(format!(
                "node {id} answered while it was paused, so a process that the benchmark did not start serves it"
            ));
        }
        Ok(())
    }

    /// Records a network fault that has just been applied.
    pub(crate) fn record_links(&mut self, fault: Fault, now: &Commands) {
        self.has_link_faults = fault != Fault::Heal;
        let has_changed = match fault {
            Fault::Cut { from, to } => self.cut.insert((from, to)),
            Fault::Degrade { from, to, loss, .. } if loss >= 1.0 => self.lossy.insert((from, to)),
            Fault::Degrade { from, to, .. } => self.lossy.remove(&(from, to)),
            _ => {
                self.cut.clear();
                self.lossy.clear();
                true
            }
        };
        if has_changed {
            self.submitted_before = now.are_counted().then_some(now.submitted);
        }
    }

    /// Fails if commands have crossed the current cuts.
    ///
    /// A command is given to one node. If no node has a path to both of two nodes, only one of them can get it. Together
    /// they therefore can't hold more new commands than were submitted, however far either lags behind.
    pub(crate) fn check_cuts(&self, now: &Commands) -> Result<(), String> {
        let Some(before) = self.submitted_before else { return Ok(()) };
        let (new, nodes) = (now.submitted - before, now.held.len());
        let gain = |id: ReplicaId| now.held[id.index()].saturating_sub(before).min(new);
        let mut pairs =
            ReplicaId::all(nodes).flat_map(|one| ReplicaId::all(nodes).map(move |other| (one, other)));
        let crossed = pairs.find(|&(one, other)| {
            gain(one) + gain(other) > new + new / 4 + 2 * MARGIN
                && self.sources(one, nodes).is_disjoint(&self.sources(other, nodes))
        });
        crossed.map_or(Ok(()), |(one, other)| {
            Err(format!(
                "the cut had no effect: nodes {one} and {other} were cut off from each other, but got {} and {} of \
                 the {new} commands sent meanwhile; {PROXY_REMEDY}",
                gain(one),
                gain(other)
            ))
        })
    }

    /// Returns the nodes from which a path of working links leads to a node, including the node itself.
    fn sources(&self, node: ReplicaId, nodes: usize) -> BTreeSet<ReplicaId> {
        let (mut found, mut due) = (BTreeSet::from([node]), vec![node]);
        while let Some(to) = due.pop() {
            let works =
                |from: ReplicaId| !self.cut.contains(&(from, to)) && !self.lossy.contains(&(from, to));
            due.extend(ReplicaId::all(nodes).filter(|&from| works(from) && found.insert(from)));
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// Cuts links after 100 commands, and returns whether the counts after 200 more raise an alarm.
    fn is_alarm(links: &[(u32, u32)], before: [u64; 3], after: [u64; 3]) -> bool {
        let as_cut = |from, to| Fault::Cut { from, to };
        let as_loss = |from, to| Fault::Degrade { from, to, extra_delay: Duration::ZERO, loss: 1.0 };
        let [by_cut, by_loss] = [as_cut, as_loss].map(|fault: fn(ReplicaId, ReplicaId) -> Fault| {
            let (mut witness, then) = (Witness::default(), Commands { held: before.into(), submitted: 100 });
            for &(from, to) in links {
                witness.record_links(fault(ReplicaId(from), ReplicaId(to)), &then);
            }
            let now = Commands { held: after.into(), submitted: 300 };
            let is_alarm = witness.check_cuts(&now).is_err();
            witness.record_links(Fault::Heal, &then);
            assert_eq!(witness.check_cuts(&now), Ok(()));
            is_alarm
        });
        assert_eq!(by_cut, by_loss);
        by_cut
    }

    #[test]
    fn only_commands_on_both_sides_of_a_cut_raise_an_alarm() {
        let isolated = [(0, 1), (1, 0), (0, 2), (2, 0)];
        assert!(is_alarm(&isolated, [100; 3], [300, 290, 100]));
        assert!(!is_alarm(&isolated, [100; 3], [100, 300, 300]), "the majority goes on");
        assert!(!is_alarm(&isolated, [100; 3], [200; 3]), "both sides accept commands, one after the other");
        assert!(!is_alarm(&isolated, [0; 3], [100, 300, 300]), "a node applies its backlog");
        assert!(!is_alarm(&isolated, [500; 3], [500, 1_500, 1_500]), "the counts are not of commands");
        assert!(!is_alarm(&isolated[..2], [100; 3], [300; 3]), "a path leads through the third node");
        assert!(!is_alarm(&[(1, 0), (2, 0)], [100; 3], [300; 3]), "the leader can still send");
    }
}
