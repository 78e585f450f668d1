//! Tracks the events that each agent has announced.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard};

use protocol_core::{Command, CommandId, ReplicaId, locked};
use tokio::sync::oneshot;

/// The events of a cluster, by node.
pub(crate) struct AnnouncedEvents {
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    nodes: Vec<NodeEvents>,
    /// The events that clients wait for, each with the number of nodes that have announced it.
    waiting: BTreeMap<CommandId, (usize, oneshot::Sender<()>)>,
}

#[derive(Clone, Default)]
struct NodeEvents {
    is_watched: bool,
    entries: Vec<Command>,
    /// The events announced before the current watch began. A restarted agent announces them again.
    earlier: BTreeSet<CommandId>,
}

impl AnnouncedEvents {
    pub(crate) fn new(nodes: usize) -> Self {
        let state = State { nodes: vec![NodeEvents::default(); nodes], ..State::default() };
        AnnouncedEvents { state: Mutex::new(state) }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        locked(&self.state)
    }

    /// Marks a node as watched. Returns `false` if it was already being watched.
    pub(crate) fn start_watching(&self, node: ReplicaId) -> bool {
        let node = &mut self.state().nodes[node.index()];
        if std::mem::replace(&mut node.is_watched, true) {
            return false;
        }
        node.earlier = node.entries.iter().map(Command::id).collect();
        true
    }

    pub(crate) fn stop_watching(&self, node: ReplicaId) {
        self.state().nodes[node.index()].is_watched = false;
    }

    pub(crate) fn is_watching_all(&self) -> bool {
        self.state().nodes.iter().all(|node| node.is_watched)
    }

    /// Returns a receiver that completes once all nodes that are being watched at that time have announced the event.
    pub(crate) fn wait_for(&self, id: CommandId) -> oneshot::Receiver<()> {
        let (done, everywhere) = oneshot::channel();
        self.state().waiting.insert(id, (0, done));
        everywhere
    }

    pub(crate) fn add(&self, node: ReplicaId, entry: Command) {
        let mut state = self.state();
        let id = entry.id();
        let live = state.nodes.iter().filter(|node| node.is_watched).count();
        let of_node = &mut state.nodes[node.index()];
        if of_node.earlier.contains(&id) {
            return;
        }
        of_node.entries.push(entry);
        let Some((seen, _)) = state.waiting.get_mut(&id) else { return };
        *seen += 1;
        if *seen >= live
            && let Some((_, done)) = state.waiting.remove(&id)
        {
            done.send(()).ok();
        }
    }

    pub(crate) fn by_node(&self, node: ReplicaId) -> Vec<Command> {
        self.state().nodes[node.index()].entries.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_is_everywhere_once_all_live_nodes_have_it() {
        let announced = AnnouncedEvents::new(3);
        let [a, b, c] = [0, 1, 2].map(ReplicaId);
        assert!(announced.start_watching(a) && announced.start_watching(b) && !announced.start_watching(a));
        let event = Command::new(CommandId(7), b"x");
        let mut everywhere = announced.wait_for(event.id());
        announced.add(a, event.clone());
        assert!(everywhere.try_recv().is_err());
        announced.add(b, event.clone());
        assert!(everywhere.try_recv().is_ok(), "the third node is not there");
        assert_eq!((announced.by_node(b), announced.by_node(c).len()), (vec![event], 0));
        assert!(!announced.is_watching_all());
    }

    #[test]
    fn duplicates_count_but_replays_after_a_restart_do_not() {
        let announced = AnnouncedEvents::new(1);
        let node = ReplicaId(0);
        let event = Command::new(CommandId(7), b"x");
        assert!(announced.start_watching(node));
        announced.add(node, event.clone());
        announced.add(node, event.clone());
        assert_eq!(announced.by_node(node).len(), 2);
        announced.stop_watching(node);
        assert!(announced.start_watching(node));
        announced.add(node, event);
        assert_eq!(announced.by_node(node).len(), 2);
    }
}
