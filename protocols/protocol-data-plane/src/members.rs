//! The client's view of a cluster: the leader, the nodes that respond, and the connections to them.

use std::sync::atomic::{
    AtomicU64, AtomicUsize,
    Ordering::{Relaxed, SeqCst},
};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::time::Duration;

use protocol_core::{ReplicaId, locked};
use tokio::time::timeout;

use crate::node::{NODE_TIMEOUT, Node};
use crate::service::{Client, Failure, Room, Service, Status};

/// The timeout for checking that a node of an externally managed cluster is usable.
const USABILITY_CHECK_TIMEOUT: Duration = Duration::from_secs(5);
/// The value of `leader` while no leader is known.
const NO_LEADER: usize = usize::MAX;

/// The nodes of a cluster, with the connections to them and their latest states.
pub struct Members {
    service: Arc<dyn Service>,
    members: Vec<Member>,
    /// The index of the leader, which receives the requests, or `NO_LEADER`.
    leader: AtomicUsize,
    /// The index of the node to try first while no leader is known.
    first_to_try: AtomicUsize,
}

struct Member {
    node: Node,
    clients: RwLock<Vec<Option<Arc<dyn Client>>>>,
    known: Mutex<Known>,
    calls: AtomicU64,
    last_acknowledged: AtomicU64,
}

/// The requests that were sent to one node. They are numbered from 1.
#[derive(Clone, Copy, Debug, Default)]
pub struct Calls {
    /// The number of requests, whatever their outcome.
    pub sent: u64,
    /// The highest number of a request that the node acknowledged, or 0.
    pub last_acknowledged: u64,
}

/// The last known state of a node.
#[derive(Clone, Debug, Default)]
pub struct Known {
    /// Whether the node's process is supposed to be running.
    pub is_up: bool,
    /// Whether its process is stopped by a signal.
    pub is_paused: bool,
    /// The number of times that the node was restarted.
    pub restarts: u64,
    /// The latest status that the node reported since its last start.
    pub status: Option<Status>,
    /// Whether the node answered the latest poll of its status.
    pub answers: bool,
    /// The reason why the node exited unexpectedly.
    pub failure: Option<String>,
}

impl Members {
    /// Creates the view of nodes that have been started, with `connections` connections to each.
    pub fn new(service: Arc<dyn Service>, nodes: Vec<Node>, connections: usize) -> Self {
        let member = |node| Member {
            node,
            clients: RwLock::new(vec![None; connections]),
            known: Mutex::new(Known { is_up: true, ..Known::default() }),
            calls: AtomicU64::new(0),
            last_acknowledged: AtomicU64::new(0),
        };
        Members {
            service,
            members: nodes.into_iter().map(member).collect(),
            leader: AtomicUsize::new(NO_LEADER),
            first_to_try: AtomicUsize::new(0),
        }
    }

    /// Returns the nodes in the order of their ids.
    pub fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.members.iter().map(|member| &member.node)
    }

    /// Locks and returns the last known state of a node.
    pub fn known(&self, id: ReplicaId) -> MutexGuard<'_, Known> {
        locked(&self.members[id.index()].known)
    }

    /// Returns the leader, if one is known.
    pub fn leader(&self) -> Option<ReplicaId> {
        let leader = self.leader.load(Relaxed);
        (leader != NO_LEADER).then_some(ReplicaId(leader as u32))
    }

    /// Returns the highest term that any node reported.
    pub fn term(&self) -> u64 {
        self.statuses().map(|status| status.term).max().unwrap_or(0)
    }

    fn statuses(&self) -> impl Iterator<Item = Status> {
        ReplicaId::all(self.members.len()).filter_map(|id| self.known(id).status)
    }

    /// Returns a connection to the leader. Falls back to any other node, because the nodes may know more about the
    /// leader than this client does.
    pub(crate) fn client(&self, number: u64) -> Option<(usize, Arc<dyn Client>)> {
        let count = self.members.len();
        let first_to_try = self.first_to_try.load(Relaxed);
        let others = (0..count).map(|offset| (first_to_try + offset) % count);
        self.leader().map(ReplicaId::index).into_iter().chain(others).find_map(|index| {
            let clients = self.members[index].clients.read().unwrap_or_else(PoisonError::into_inner);
            let client = clients[number as usize % clients.len()].clone()?;
            Some((index, client))
        })
    }

    /// Returns the requests that were sent to a node so far.
    pub fn calls(&self, id: ReplicaId) -> Calls {
        let member = &self.members[id.index()];
        Calls { last_acknowledged: member.last_acknowledged.load(SeqCst), sent: member.calls.load(SeqCst) }
    }

    /// Records that a request is about to be sent to a node, and returns its number.
    pub(crate) fn record_call(&self, index: usize) -> u64 {
        self.members[index].calls.fetch_add(1, SeqCst) + 1
    }

    /// Records that a node acknowledged the request with this number.
    pub(crate) fn record_acknowledgement(&self, index: usize, call: u64) {
        self.members[index].last_acknowledged.fetch_max(call, SeqCst);
    }

    /// Records that a node failed to serve a request. Other nodes are tried until the leader is known again.
    pub(crate) fn skip_node(&self, index: usize) {
        self.leader.compare_exchange(index, NO_LEADER, Relaxed, Relaxed).ok();
        self.first_to_try.store(index + 1, Relaxed);
    }

    /// Records that the process of a node has ended, and discards its status and connections.
    pub fn went_down(&self, id: ReplicaId) {
        let mut known = self.known(id);
        known.is_up = false;
        known.is_paused = false;
        known.answers = false;
        known.status = None;
        drop(known);
        self.members[id.index()].disconnect();
        self.skip_node(id.index());
    }

    /// Records the result of a status poll, which is `None` if the node did not answer.
    fn record_status(&self, id: ReplicaId, status: Option<Status>) {
        let mut known = self.known(id);
        known.answers = known.is_up && status.is_some();
        known.status = match status {
            _ if !known.is_up => None,
            Some(status) => Some(status),
            // The node still holds its commands, but its view of the leader may be stale.
            None => known.status.map(|old| Status { leader: None, ..old }),
        };
        drop(known);
        let named: Vec<Status> = self.statuses().collect();
        self.leader.store(choose_leader(&named).map_or(NO_LEADER, ReplicaId::index), Relaxed);
    }

    /// Maintains the connections to a node and polls its status. Never returns.
    pub async fn watch(self: Arc<Self>, id: ReplicaId) {
        let member = &self.members[id.index()];
        let look_every = self.service.product().look_every;
        let mut own: Option<Box<dyn Client>> = None;
        loop {
            if self.known(id).is_up {
                member.connect(&*self.service).await;
                if own.as_ref().is_none_or(|client| !client.is_open()) {
                    own = connect(&*self.service, &member.node).await.ok();
                }
                let status = match &own {
                    Some(client) => timeout(NODE_TIMEOUT, client.status()).await.ok().and_then(Result::ok),
                    None => None,
                };
                self.record_status(id, status);
            } else {
                own = None;
            }
            tokio::time::sleep(look_every).await;
        }
    }

    /// Checks that every node responds and accepts writes, and returns the storage usage of each.
    pub async fn try_all(&self) -> Result<Vec<Option<Room>>, Failure> {
        let mut rooms = Vec::new();
        for node in self.nodes() {
            let tried = async {
                let client = connect(&*self.service, node).await?;
                client.status().await?;
                client.prepare().await?;
                // A client without permission to query the usage may still be able to write.
                Ok(client.room().await.unwrap_or_default())
            };
            let late = Err(Failure::Refused(format!("it did not answer within {USABILITY_CHECK_TIMEOUT:?}")));
            let unusable = |failure: Failure| {
                Failure::Refused(format!("{} can't be used: {}", node.address(), failure.why()))
            };
            rooms.push(timeout(USABILITY_CHECK_TIMEOUT, tried).await.unwrap_or(late).map_err(unusable)?);
        }
        Ok(rooms)
    }

    /// Returns the current storage usage of each node, or `None` for a node that does not report it.
    pub async fn rooms(&self) -> Vec<Option<Room>> {
        let mut rooms = Vec::new();
        for member in &self.members {
            let client = member.clients().first().cloned().flatten();
            rooms.push(match client {
                Some(client) => {
                    timeout(NODE_TIMEOUT, client.room()).await.ok().and_then(Result::ok).flatten()
                }
                None => None,
            });
        }
        rooms
    }

    /// Deletes all commands, trying each node until one succeeds.
    pub async fn clean_up(&self) -> Result<(), Failure> {
        let mut cleaned = Err(Failure::Refused("no node can be reached".into()));
        for node in self.nodes() {
            cleaned = match connect(&*self.service, node).await {
                Ok(client) => client.clean_up().await,
                Err(failure) => Err(failure),
            };
            if cleaned.is_ok() {
                break;
            }
        }
        cleaned
    }

    /// Prepares the nodes for commands, one after the other. Stops at a node that refuses, so that the caller retries
    /// it first. Continues after an unknown outcome, because that node may be waiting for the next one.
    pub async fn prepare(&self) -> Result<(), Failure> {
        let mut prepared = Ok(());
        for member in &self.members {
            let client = member.clients().first().cloned().flatten();
            let client = client
                .ok_or_else(|| Failure::Refused(format!("node {} accepts no connections", member.node.id)))?;
            // A cluster that is still forming may drop the request, so time out and let the caller retry.
            let answer = timeout(self.service.product().slowest_start / 3, client.prepare()).await;
            match answer.unwrap_or_else(|_| {
                Err(Failure::Unknown(
                    "it did not create the stream, queue or key space for the commands".into(),
                ))
            }) {
                Err(failure @ Failure::Refused(_)) => return Err(failure),
                outcome => prepared = prepared.and(outcome),
            }
        }
        prepared
    }
}

impl Member {
    /// Replaces missing and closed connections.
    async fn connect(&self, service: &dyn Service) {
        let missing =
            |client: &Option<Arc<dyn Client>>| client.as_ref().is_none_or(|client| !client.is_open());
        let count = self.clients().iter().filter(|client| missing(client)).count();
        for _ in 0..count {
            let Ok(client) = connect(service, &self.node).await else { return };
            if let Some(place) = self.clients().iter_mut().find(|client| missing(client)) {
                *place = Some(client.into());
            }
        }
    }

    fn disconnect(&self) {
        self.clients().fill(None);
    }

    fn clients(&self) -> std::sync::RwLockWriteGuard<'_, Vec<Option<Arc<dyn Client>>>> {
        self.clients.write().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Connects to a node, with a short timeout.
pub async fn connect(service: &dyn Service, node: &Node) -> Result<Box<dyn Client>, Failure> {
    let late = || Failure::Refused(format!("{} did not answer within {NODE_TIMEOUT:?}", node.address()));
    timeout(NODE_TIMEOUT, service.connect(node)).await.unwrap_or_else(|_| Err(late()))
}

/// Returns the leader that was reported with the highest term. Among equal terms, the leader reported most often wins.
fn choose_leader(named: &[Status]) -> Option<ReplicaId> {
    let votes = |leader| named.iter().filter(|status| status.leader == Some(leader)).count();
    let candidates = named.iter().filter_map(|status| Some((status.term, status.leader?)));
    candidates.max_by_key(|&(term, leader)| (term, votes(leader))).map(|(_, leader)| leader)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leader_is_chosen_by_term_then_by_votes() {
        let says = |leader: u32, term| Status { leader: Some(ReplicaId(leader)), term, held: 0 };
        let silent = Status { leader: None, term: 9, held: 0 };
        assert_eq!(choose_leader(&[says(0, 1), says(0, 1), says(2, 2), silent]), Some(ReplicaId(2)));
        assert_eq!(choose_leader(&[says(0, 0), says(1, 0), says(1, 0)]), Some(ReplicaId(1)));
        assert_eq!(choose_leader(&[silent]), None);
    }
}
