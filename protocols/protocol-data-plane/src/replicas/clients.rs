//! The clients of replicas that run in separate processes. Both the launching process and additional load generators
//! use them.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use protocol_core::{
    AppliedLog, ClientRule, Cluster, Fault, FaultError, Observation, ReplicaId, Request, SharedClient, View,
    locked, patient,
};
use serde::{Deserialize, Serialize};

use super::link::{Connection, Link};
use crate::runtime::OwnRuntime;

/// The interval between two scans for requests whose deadline has passed.
const EXPIRY_INTERVAL: Duration = Duration::from_millis(50);
/// The time within which running replicas must answer a new client.
const JOIN_TIMEOUT: Duration = Duration::from_secs(9);

/// Connects a client to the replicas and starts serving their links. Must be called within the clients' runtime.
pub fn connect(links: &Arc<Vec<Arc<Link>>>, connections: Vec<Connection>) -> Connected {
    // The adapter decides which replica clients contact, and only its replicas can report that rule.
    let rule = connections.first().map(|connection| connection.state.clients).unwrap_or_default();
    let offered = links.clone();
    let offer = Box::new(move |to: ReplicaId, request| offered[to.index()].offer(request));
    let (client, _) = SharedClient::start(links.len(), rule, None, offer);
    for ((id, link), connection) in ReplicaId::all(links.len()).zip(&**links).zip(connections) {
        link.serve(id, connection, &client);
    }
    tokio::spawn(expire(links.clone()));
    Connected { client, rule }
}

/// A client that is connected to its replicas.
pub struct Connected {
    /// The client to which requests are submitted.
    pub client: Arc<SharedClient>,
    /// The rule by which the client chooses a replica.
    pub rule: ClientRule,
}

async fn expire(links: Arc<Vec<Arc<Link>>>) {
    loop {
        tokio::time::sleep(EXPIRY_INTERVAL).await;
        links.iter().for_each(|link| link.expire(Instant::now()));
    }
}

/// Returns the leader and its view, as reported by the live replica with the highest view.
pub fn leader(links: &[Arc<Link>]) -> (Option<ReplicaId>, Option<View>) {
    let live = links.iter().filter(|link| link.is_up());
    let newest = live.map(|link| link.state()).filter(|state| state.leader.is_some());
    let newest = newest.max_by_key(|state| state.view);
    (newest.as_ref().and_then(|state| state.leader), newest.map(|state| View(state.view)))
}

/// The information that another process needs in order to connect to the replicas.
#[derive(Serialize, Deserialize)]
pub struct Invitation {
    /// The control address of each replica.
    pub replicas: Vec<SocketAddr>,
    /// The number that a client has to send first.
    pub password: u64,
}

/// A client for replicas that another process launched. It does not reconnect to a replica that goes down.
pub struct Guest {
    links: Arc<Vec<Arc<Link>>>,
    connected: Connected,
    clients: Mutex<Option<OwnRuntime>>,
}

impl Guest {
    /// Connects to all replicas of the invitation.
    pub async fn join(invitation: Invitation) -> io::Result<Arc<Self>> {
        let Invitation { replicas, password } = invitation;
        let clients = OwnRuntime::new("clients")?;
        let connecting = async move {
            let all = replicas.into_iter().map(|replica| Connection::open(replica, password));
            let late = |_| io::Error::other(format!("no answer within {:?}", patient(JOIN_TIMEOUT)));
            tokio::time::timeout(patient(JOIN_TIMEOUT), futures::future::try_join_all(all))
                .await
                .map_err(late)?
        };
        let connections = clients.handle().spawn(connecting).await.map_err(io::Error::other)??;
        let links = Arc::new(connections.iter().map(|_| Arc::default()).collect());
        let connected = {
            let _clients = clients.handle().enter();
            connect(&links, connections)
        };
        Ok(Arc::new(Guest { links, connected, clients: Mutex::new(Some(clients)) }))
    }
}

#[async_trait]
impl Cluster for Guest {
    fn submit(&self, request: Request) {
        self.connected.client.submit(request);
    }

    async fn inject(&self, fault: Fault) -> Result<(), FaultError> {
        let why = "another process launched the cluster, and only that process can inject faults".into();
        Err(FaultError::Unsupported { fault, why })
    }

    fn observe(&self) -> Observation {
        let (leader, view) = leader(&self.links);
        let replicas = self.links.iter().map(|link| link.state().status).collect();
        Observation { leader, view, replicas, resubmissions: self.connected.client.resubmissions() }
    }

    /// Returns no logs, because the process that launched the replicas collects them.
    fn audit(&self) -> Vec<(ReplicaId, AppliedLog)> {
        Vec::new()
    }

    fn client_rule(&self) -> ClientRule {
        self.connected.rule
    }

    async fn stop(&self) {
        drop(locked(&self.clients).take());
        for (id, link) in ReplicaId::all(self.links.len()).zip(&**self.links) {
            link.went_down(id, &self.connected.client);
        }
    }
}
