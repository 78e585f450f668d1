//! The state and the inbox of one replica, as seen from outside its task.

use std::any::Any;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::task::Wake;

use super::mailbox::Mailbox;
use super::pace::PauseControl;
use crate::accusations::Accusations;
use crate::applied::Application;
use crate::behaviour::Behaviour;
use crate::client::SharedClient;
use crate::cluster::ReplicaStatus;
use crate::counters::CounterCell;
use crate::lock::locked;
use crate::replica::{Change, ReplicaId, SyncToken, Time};
use crate::request::Request;

/// An event that is sent to a replica's task.
pub(super) enum Event {
    /// A message with its sender. The box hides the message's type, which may be several times larger than a request.
    Message(ReplicaId, Box<dyn Any + Send>),
    Request(Request),
    /// The result of a sync: the incarnation that requested it, its token, and the time at which it completed.
    Synced(u64, SyncToken, Result<Time, String>),
    Link(ReplicaId, bool),
    Corrupt(Behaviour),
    Change(Change),
    /// A tunable has a new value.
    Tune(&'static str, f64),
    /// A wake-up without any input.
    Wake,
}

/// The state of one replica that is shared with code outside its task.
pub(super) struct Node {
    /// The inbox, which all incarnations of the replica share.
    pub(super) inbox: Arc<Mailbox<Event>>,
    /// The lock that the task of the current incarnation holds.
    pub(super) running: Arc<tokio::sync::Mutex<()>>,
    pub(super) incarnations: AtomicU64,
    pub(super) application: Mutex<Application>,
    pub(super) counters: Arc<CounterCell>,
    pub(super) view: AtomicU64,
    pub(super) leader: AtomicU64,
    pub(super) live: AtomicBool,
    /// Whether the replica is Byzantine. If so, the commands that it has applied are ignored.
    pub(super) corrupted: AtomicBool,
    pub(super) pause_control: PauseControl,
    pub(super) accusations: Mutex<Accusations>,
    pub(super) failure: Mutex<Option<String>>,
}

pub(super) const NO_LEADER: u64 = u64::MAX;

impl Node {
    pub(super) fn all(replicas: usize) -> Vec<Arc<Node>> {
        (0..replicas).map(|_| Arc::new(Node::new())).collect()
    }

    fn new() -> Self {
        Node {
            inbox: Arc::new(Mailbox::new()),
            running: Arc::default(),
            incarnations: AtomicU64::new(0),
            application: Mutex::default(),
            counters: Arc::default(),
            view: AtomicU64::new(0),
            leader: AtomicU64::new(NO_LEADER),
            live: AtomicBool::new(false),
            corrupted: AtomicBool::new(false),
            pause_control: PauseControl::default(),
            accusations: Mutex::default(),
            failure: Mutex::default(),
        }
    }

    pub(super) fn post(&self, event: Event) -> Result<(), Event> {
        if !self.live.load(Relaxed) {
            return Err(event);
        }
        self.inbox.send([event]);
        Ok(())
    }

    /// Takes all requests from the iterator, unless the replica is down.
    pub(super) fn post_all(&self, requests: &mut dyn Iterator<Item = Request>) {
        if self.live.load(Relaxed) {
            self.inbox.send(requests.map(Event::Request));
        }
    }

    pub(super) fn set_view(&self, view: u64, leader: Option<ReplicaId>) {
        self.view.store(view, Relaxed);
        self.leader.store(leader.map_or(NO_LEADER, |leader| u64::from(leader.0)), Relaxed);
    }

    pub(super) fn fail(&self, failure: String) {
        self.live.store(false, Relaxed);
        *locked(&self.failure) = Some(failure);
    }

    pub(super) fn status(&self) -> ReplicaStatus {
        let application = locked(&self.application).clone();
        let status = locked(&self.accusations).status(&application);
        ReplicaStatus {
            live: self.live.load(Relaxed),
            corrupted: self.corrupted.load(Relaxed),
            counters: self.counters.read(),
            restarts: self.incarnations.load(Relaxed).saturating_sub(1),
            failure: locked(&self.failure).clone(),
            ..status
        }
    }
}

impl Wake for Node {
    fn wake(self: Arc<Self>) {
        self.post(Event::Wake).ok();
    }
}

/// Returns to the client all requests in an inbox that no task is reading.
pub(super) fn return_requests(by: ReplicaId, inbox: &Mailbox<Event>, client: &SharedClient) {
    for event in inbox.take_all() {
        if let Event::Request(request) = event {
            client.refused(by, request, None);
        }
    }
}
