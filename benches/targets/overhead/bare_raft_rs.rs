//! A minimal driver for `raft`, with one task and one channel per node, and one-shot channels for replies. It has no
//! counters, digests, faults or safety check.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use raft::eraftpb::{ConfState, Entry, Message, MessageType};
use raft::storage::MemStorage;
use raft::{Config, RawNode, StateRole};
use tokio::sync::{mpsc, oneshot};

use crate::driven::Driven;

const NODES: u64 = 3;
const MAX_EVENTS_PER_ROUND: usize = 1024;
const COMPACT_EVERY: u64 = 20_000;

enum Event {
    Message(Message),
    Propose(Bytes, oneshot::Sender<()>),
    Tick,
}

type Inbox = mpsc::UnboundedSender<Event>;

/// A running cluster with its clients.
pub struct Bare {
    runtime: Driven,
    leader: Inbox,
    clients: usize,
    payload: usize,
}

impl Bare {
    /// Starts three nodes on one thread, with node 1 as the leader.
    pub fn launch(clients: usize, payload: usize) -> Self {
        let runtime = Driven::start();
        let (inboxes, receivers): (Vec<Inbox>, Vec<_>) =
            (0..NODES).map(|_| mpsc::unbounded_channel()).unzip();
        let inboxes = Arc::new(inboxes);
        for (id, receiver) in (1..=NODES).zip(receivers) {
            runtime.handle().spawn(Node::new(id, inboxes.clone()).run(receiver));
            let inbox = inboxes[id as usize - 1].clone();
            runtime.handle().spawn(async move {
                let mut ticks = tokio::time::interval(Duration::from_millis(10));
                while inbox.send(Event::Tick).is_ok() {
                    ticks.tick().await;
                }
            });
        }
        let bare = Bare { runtime, leader: inboxes[0].clone(), clients, payload };
        bare.commit(1);
        bare
    }

    /// Commits `commands` in a closed loop.
    pub fn commit(&self, commands: u64) -> Duration {
        let leader = self.leader.clone();
        let payload = self.payload;
        self.runtime.closed_loop(self.clients, commands, move |numbers| {
            let leader = leader.clone();
            async move {
                for _ in numbers {
                    // A node that does not lead yet drops the request.
                    loop {
                        let (done, committed) = oneshot::channel();
                        leader.send(Event::Propose(Bytes::from(vec![7u8; payload + 8]), done)).ok();
                        if committed.await.is_ok() {
                            break;
                        }
                        tokio::time::sleep(Duration::from_millis(1)).await;
                    }
                }
            }
        })
    }
}

struct Node {
    raft: RawNode<MemStorage>,
    peers: Arc<Vec<Inbox>>,
    waiting: VecDeque<(u64, oneshot::Sender<()>)>,
    applied: u64,
    compacted: u64,
}

impl Node {
    fn new(id: u64, peers: Arc<Vec<Inbox>>) -> Self {
        let members = ConfState::from(((1..=NODES).collect::<Vec<_>>(), Vec::new()));
        let config = Config {
            id,
            election_tick: 30,
            heartbeat_tick: 5,
            max_size_per_msg: 1 << 20,
            pre_vote: true,
            check_quorum: true,
            skip_bcast_commit: true,
            ..Config::default()
        };
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let mut raft =
            RawNode::new(&config, MemStorage::new_with_conf_state(members), &logger).expect("a valid config");
        if id == 1 {
            raft.campaign().expect("a new node should be able to campaign");
        }
        Node { raft, peers, waiting: VecDeque::new(), applied: 0, compacted: 0 }
    }

    async fn run(mut self, mut inbox: mpsc::UnboundedReceiver<Event>) {
        let mut events = Vec::with_capacity(MAX_EVENTS_PER_ROUND);
        let mut entries = Vec::new();
        let mut clients = Vec::new();
        while inbox.recv_many(&mut events, MAX_EVENTS_PER_ROUND).await > 0 {
            for event in events.drain(..) {
                match event {
                    Event::Message(message) => drop(self.raft.step(message)),
                    Event::Tick => drop(self.raft.tick()),
                    Event::Propose(data, client) => {
                        entries.push(Entry { data, ..Entry::default() });
                        clients.push(client);
                    }
                }
            }
            self.propose(&mut entries, &mut clients);
            self.ready();
        }
    }

    fn propose(&mut self, entries: &mut Vec<Entry>, clients: &mut Vec<oneshot::Sender<()>>) {
        if entries.is_empty() || self.raft.raft.state != StateRole::Leader {
            entries.clear();
            return clients.clear();
        }
        let first = self.raft.raft.raft_log.last_index() + 1;
        let mut proposal = Message::default();
        proposal.set_msg_type(MessageType::MsgPropose);
        proposal.from = self.raft.raft.id;
        proposal.set_entries(std::mem::take(entries).into());
        if self.raft.raft.step(proposal).is_ok() {
            self.waiting
                .extend(clients.drain(..).enumerate().map(|(at, client)| (first + at as u64, client)));
        }
        clients.clear();
    }

    fn ready(&mut self) {
        while self.raft.has_ready() {
            let mut ready = self.raft.ready();
            self.send(ready.take_messages());
            self.apply(ready.take_committed_entries());
            let store = self.raft.store().clone();
            store.wl().append(ready.entries()).expect("entries should be consecutive");
            if let Some(state) = ready.hs() {
                store.wl().set_hardstate(state.clone());
            }
            self.send(ready.take_persisted_messages());
            let mut light = self.raft.advance(ready);
            if let Some(commit) = light.commit_index() {
                store.wl().mut_hard_state().set_commit(commit);
            }
            self.send(light.take_messages());
            self.apply(light.take_committed_entries());
            self.raft.advance_apply();
        }
        if self.applied - self.compacted > COMPACT_EVERY {
            self.compacted = self.applied;
            self.raft.store().wl().compact(self.applied - 1_000).ok();
        }
    }

    fn send(&self, messages: Vec<Message>) {
        for message in messages {
            self.peers[message.to as usize - 1].send(Event::Message(message)).ok();
        }
    }

    fn apply(&mut self, entries: Vec<Entry>) {
        let Some(last) = entries.last() else { return };
        self.applied = last.index;
        while self.waiting.front().is_some_and(|waiting| waiting.0 <= self.applied) {
            if let Some((_, client)) = self.waiting.pop_front() {
                client.send(()).ok();
            }
        }
    }
}
