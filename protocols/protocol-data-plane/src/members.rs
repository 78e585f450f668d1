//! What is known of the nodes of a cluster: who leads, who answers, and the connections to them.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::time::Duration;

use protocol_core::{ReplicaId, locked};
use tokio::time::timeout;

use crate::node::{Node, PATIENCE};
use crate::service::{Client, Failure, Room, Service, Status};

/// How long a node of a running cluster may take to show that it can be used.
const FIRST_ANSWERS: Duration = Duration::from_secs(5);
/// No node.
const NOBODY: usize = usize::MAX;

/// The nodes of a cluster, with the connections to them and their latest states.
pub struct Members {
    service: Arc<dyn Service>,
    members: Vec<Member>,
    /// Whom to ask; nobody while it is not known who leads.
    leader: AtomicUsize,
    /// Whom to begin with when nobody is known to lead.
    turn: AtomicUsize,
}

struct Member {
    node: Node,
    clients: RwLock<Vec<Option<Arc<dyn Client>>>>,
    known: Mutex<Known>,
}

/// What is known of a node.
#[derive(Clone, Debug, Default)]
pub struct Known {
    /// Whether its process is meant to run.
    pub is_up: bool,
    /// Whether its process is stopped by a signal.
    pub is_paused: bool,
    /// How often it was started again.
    pub restarts: u64,
    /// The latest answer since its last start.
    pub status: Option<Status>,
    /// Why it ended by itself.
    pub failure: Option<String>,
}

impl Members {
    /// Nodes that are started, with this many connections to each.
    pub fn new(service: Arc<dyn Service>, nodes: Vec<Node>, connections: usize) -> Self {
        let member = |node| Member {
            node,
            clients: RwLock::new(vec![None; connections]),
            known: Mutex::new(Known { is_up: true, ..Known::default() }),
        };
        Members {
            service,
            members: nodes.into_iter().map(member).collect(),
            leader: AtomicUsize::new(NOBODY),
            turn: AtomicUsize::new(0),
        }
    }

    /// Returns the nodes in the order of their ids.
    pub fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.members.iter().map(|member| &member.node)
    }

    /// Locks and returns what is known of a node.
    pub fn known(&self, id: ReplicaId) -> MutexGuard<'_, Known> {
        locked(&self.members[id.index()].known)
    }

    /// The leader, as far as it is known.
    pub fn leader(&self) -> Option<ReplicaId> {
        let leader = self.leader.load(Relaxed);
        (leader != NOBODY).then_some(ReplicaId(leader as u32))
    }

    /// The highest term that a node named.
    pub fn term(&self) -> u64 {
        self.statuses().map(|status| status.term).max().unwrap_or(0)
    }

    fn statuses(&self) -> impl Iterator<Item = Status> {
        ReplicaId::all(self.members.len()).filter_map(|id| self.known(id).status)
    }

    /// A connection to the leader, or while there is none to any node: they know better than we do.
    pub(crate) fn client(&self, number: u64) -> Option<(usize, Arc<dyn Client>)> {
        let count = self.members.len();
        let turn = self.turn.load(Relaxed);
        let others = (0..count).map(|offset| (turn + offset) % count);
        self.leader().map(ReplicaId::index).into_iter().chain(others).find_map(|index| {
            let clients = self.members[index].clients.read().unwrap_or_else(PoisonError::into_inner);
            let client = clients[number as usize % clients.len()].clone()?;
            Some((index, client))
        })
    }

    /// A node did not serve: others are asked until it is known who leads.
    pub(crate) fn pass_over(&self, index: usize) {
        self.leader.compare_exchange(index, NOBODY, Relaxed, Relaxed).ok();
        self.turn.store(index + 1, Relaxed);
    }

    /// The process of a node is gone, and with it all that was known.
    pub fn went_down(&self, id: ReplicaId) {
        let mut known = self.known(id);
        (known.is_up, known.is_paused, known.status) = (false, false, None);
        drop(known);
        self.members[id.index()].disconnect();
        self.pass_over(id.index());
    }

    /// A node answered, or did not.
    fn heard(&self, id: ReplicaId, status: Option<Status>) {
        let mut known = self.known(id);
        known.status = match status {
            _ if !known.is_up => None,
            Some(status) => Some(status),
            // What it held it still holds, but nobody is to believe its word on who leads.
            None => known.status.map(|old| Status { leader: None, ..old }),
        };
        drop(known);
        let named: Vec<Status> = self.statuses().collect();
        self.leader.store(elected(&named).map_or(NOBODY, ReplicaId::index), Relaxed);
    }

    /// Keeps connections to a node and asks for its state, for ever.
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
                    Some(client) => timeout(PATIENCE, client.status()).await.ok().and_then(Result::ok),
                    None => None,
                };
                self.heard(id, status);
            } else {
                own = None;
            }
            tokio::time::sleep(look_every).await;
        }
    }

    /// Whether every node answers and lets its clients write, and how full each is.
    pub async fn try_all(&self) -> Result<Vec<Option<Room>>, Failure> {
        let mut rooms = Vec::new();
        for node in self.nodes() {
            let tried = async {
                let client = connect(&*self.service, node).await?;
                client.status().await?;
                client.prepare().await?;
                // Who may not ask can still write.
                Ok(client.room().await.unwrap_or_default())
            };
            let late = Err(Failure::Refused(format!("it did not answer within {FIRST_ANSWERS:?}")));
            let unusable = |failure: Failure| {
                Failure::Refused(format!("{} can't be used: {}", node.address(), failure.why()))
            };
            rooms.push(timeout(FIRST_ANSWERS, tried).await.unwrap_or(late).map_err(unusable)?);
        }
        Ok(rooms)
    }

    /// How full the nodes are now; nothing of those that don't tell.
    pub async fn rooms(&self) -> Vec<Option<Room>> {
        let mut rooms = Vec::new();
        for member in &self.members {
            let client = member.clients().first().cloned().flatten();
            rooms.push(match client {
                Some(client) => timeout(PATIENCE, client.room()).await.ok().and_then(Result::ok).flatten(),
                None => None,
            });
        }
        rooms
    }

    /// Removes all commands, by whichever node does it.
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

    /// Makes every node ready for commands, one after the other. One that refuses is waited for; one that may become ready
    /// by itself may be waiting for the next.
    pub async fn prepare(&self) -> Result<(), Failure> {
        let mut prepared = Ok(());
        for member in &self.members {
            let client = member.clients().first().cloned().flatten();
            let client = client
                .ok_or_else(|| Failure::Refused(format!("node {} accepts no connections", member.node.id)))?;
            // A cluster that is still forming may drop the request, and has to be asked again.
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
    /// Connects where there is no connection that works.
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

/// Connects to a node, without waiting for long.
pub async fn connect(service: &dyn Service, node: &Node) -> Result<Box<dyn Client>, Failure> {
    let late = || Failure::Refused(format!("{} did not answer within {PATIENCE:?}", node.address()));
    timeout(PATIENCE, service.connect(node)).await.unwrap_or_else(|_| Err(late()))
}

/// Whom nodes take for the leader: the one named in the highest term, and by most where terms are equal.
fn elected(named: &[Status]) -> Option<ReplicaId> {
    let votes = |leader| named.iter().filter(|status| status.leader == Some(leader)).count();
    let candidates = named.iter().filter_map(|status| Some((status.term, status.leader?)));
    candidates.max_by_key(|&(term, leader)| (term, votes(leader))).map(|(_, leader)| leader)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_highest_term_decides_who_leads_and_then_the_majority() {
        let says = |leader: u32, term| Status { leader: Some(ReplicaId(leader)), term, held: 0 };
        let silent = Status { leader: None, term: 9, held: 0 };
        assert_eq!(elected(&[says(0, 1), says(0, 1), says(2, 2), silent]), Some(ReplicaId(2)));
        assert_eq!(elected(&[says(0, 0), says(1, 0), says(1, 0)]), Some(ReplicaId(1)));
        assert_eq!(elected(&[silent]), None);
    }
}
