//! Watches from the outside whether faults have their effect, whatever mechanism injects them: a paused node must not
//! answer, and a command must not cross a cut.
//!
//! Each check needs something to happen that the fault forbids. A busy machine only delays things, so it can't raise an
//! alarm.
//!
//! Only the links as a whole are checked, so a fault on one idle link passes. If commands bypass the proxy
//! while heartbeats go through it, only a cut that should stop commands shows this. Delays, partial losses
//! and cuts of only the answers are then trusted.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use protocol_core::{Fault, ReplicaId};
use protocol_data_plane::durability::Worth;
use protocol_data_plane::members::Calls;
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
    /// The commands at the time when `cut` or `lossy` last changed.
    before: Option<Commands>,
}

/// The commands of a cluster at one time.
pub(crate) struct Commands {
    /// The number that each node last reported to hold.
    pub(crate) held: Vec<u64>,
    /// The requests to each node, read after `held`.
    pub(crate) calls: Vec<Calls>,
    /// The number of submissions, read after `calls`.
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
        let id = node.id;
        let has_answered = Arc::new(AtomicBool::new(false));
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
    pub(crate) fn record_links(&mut self, fault: Fault, now: Commands) {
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
            self.before = Some(now);
        }
    }

    /// Fails if commands have crossed the current cuts.
    ///
    /// A node can hold only the commands from before the cuts, and those sent since then to nodes with a path to it.
    /// If it holds more, and a node without such a path has acknowledged a new command, that command has crossed.
    pub(crate) fn check_cuts(&self, now: &Commands, promise: Worth) -> Result<(), String> {
        let before = self.before.as_ref().filter(|before| before.are_counted() && now.are_counted());
        let Some(before) = before else { return Ok(()) };
        let nodes = now.held.len();
        let old = before.held.iter().copied().fold(before.submitted, u64::max);
        let sent_to = |id: &ReplicaId| now.calls[id.index()].sent - before.calls[id.index()].sent;
        let has_acknowledged =
            |id: &ReplicaId| now.calls[id.index()].last_acknowledged > before.calls[id.index()].sent;
        let sources: Vec<_> = ReplicaId::all(nodes).map(|id| self.sources(id, nodes)).collect();
        for from in ReplicaId::all(nodes).filter(has_acknowledged) {
            // This node is about to be blamed for acknowledging without a majority, so a few commands are enough.
            let reached = sources.iter().filter(|sources| sources.contains(&from)).count();
            let is_suspect = promise != Worth::OneNode && 2 * reached <= nodes;
            let margin = if is_suspect { MARGIN.min(sent_to(&from) / 2) } else { MARGIN };
            for (to, sources) in sources.iter().enumerate().filter(|(_, sources)| !sources.contains(&from)) {
                let crossed = now.held[to].saturating_sub(old + sources.iter().map(sent_to).sum::<u64>());
                if crossed > margin {
                    return Err(format!(
                        "the cut had no effect: no link led from node {from} to node {to}, but node {to} got \
                         {crossed} of the commands from beyond the cut; {PROXY_REMEDY}"
                    ));
                }
            }
        }
        Ok(())
    }

    /// Returns the nodes from which a path of working links leads to a node, including the node itself.
    fn sources(&self, node: ReplicaId, nodes: usize) -> BTreeSet<ReplicaId> {
        let mut found = BTreeSet::from([node]);
        let mut due = vec![node];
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

    const ISOLATED: [(u32, u32); 4] = [(0, 1), (0, 2), (1, 0), (2, 0)];

    /// The requests that are sent to each node during a cut, and those among them that it acknowledges.
    type Load = [(u64, u64); 3];

    /// Cuts links after 100 commands to node 0, and returns whether the counts after a load raise an alarm.
    fn is_alarm(links: &[(u32, u32)], promise: Worth, before: [u64; 3], load: Load, after: [u64; 3]) -> bool {
        let commands = |held: [u64; 3], load: Load| {
            let calls = load.iter().zip([100, 0, 0]).map(|((sent, acknowledged), earlier)| Calls {
                sent: earlier + sent,
                last_acknowledged: earlier + acknowledged,
            });
            let calls: Vec<_> = calls.collect();
            Commands { held: held.into(), submitted: calls.iter().map(|calls| calls.sent).sum(), calls }
        };
        let as_cut = |from, to| Fault::Cut { from, to };
        let as_loss = |from, to| Fault::Degrade { from, to, extra_delay: Duration::ZERO, loss: 1.0 };
        let [by_cut, by_loss] = [as_cut, as_loss].map(|fault: fn(ReplicaId, ReplicaId) -> Fault| {
            let mut witness = Witness::default();
            let then = || commands(before, Load::default());
            for &(from, to) in links {
                witness.record_links(fault(ReplicaId(from), ReplicaId(to)), then());
            }
            let now = commands(after, load);
            let is_alarm = witness.check_cuts(&now, promise).is_err();
            witness.record_links(Fault::Heal, then());
            assert_eq!(witness.check_cuts(&now, promise), Ok(()));
            is_alarm
        });
        assert_eq!(by_cut, by_loss);
        by_cut
    }

    #[test]
    fn only_commands_that_cross_a_cut_raise_an_alarm() {
        let alarm = |links, before, load, after| is_alarm(links, Worth::DisksOfMajority, before, load, after);
        let to_first = [(200, 200), (0, 0), (0, 0)];
        let to_second = [(50, 0), (150, 150), (0, 0)];
        assert!(alarm(&ISOLATED, [100; 3], to_first, [300, 290, 100]));
        assert!(alarm(&ISOLATED[..2], [100; 3], to_first, [300; 3]), "the leader can only receive");
        assert!(!alarm(&ISOLATED, [100; 3], to_first, [300, 102, 102]), "the leader goes on alone");
        assert!(!alarm(&ISOLATED, [100; 3], to_second, [150, 252, 252]), "the majority goes on");
        assert!(!alarm(&ISOLATED, [0; 3], to_first, [300, 100, 100]), "a node applies its backlog");
        assert!(!alarm(&ISOLATED, [500; 3], to_first, [1_500; 3]), "the counts are not of commands");
        assert!(
            !alarm(&[(0, 1), (1, 0)], [100; 3], to_first, [300; 3]),
            "a path leads through the third node"
        );
        assert!(!alarm(&ISOLATED[2..], [100; 3], to_first, [300; 3]), "the leader can still send");
    }

    #[test]
    fn one_command_is_enough_if_its_acknowledgement_would_be_a_violation() {
        let one = [(1, 1), (0, 0), (0, 0)];
        let unanswered = [(1, 0), (0, 0), (0, 0)];
        let majority = Worth::MemoryOfMajority;
        let follower = [(0, 1), (2, 1)];
        assert!(is_alarm(&ISOLATED, majority, [100; 3], one, [101; 3]));
        // In the other cases the entry may be that of an election.
        assert!(!is_alarm(&ISOLATED, majority, [100; 3], unanswered, [101; 3]));
        assert!(!is_alarm(&ISOLATED, Worth::OneNode, [100; 3], one, [101; 3]));
        assert!(!is_alarm(&follower, majority, [100; 3], one, [101; 3]));
    }
}
