//! A running cluster of the library's replicas.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use async_trait::async_trait;
use openraft::Config;
use protocol_core::{
    AppliedLog, Change, ChangeError, ClientRule, Cluster, Degradation, DiskFault, DiskFaultError, DiskSeen,
    Fault, FaultError, LaunchError, LaunchSpec, Mix, Network, Observation, ReplicaId, Request, Seat,
    SharedClient, Standing, StorageSpec, View,
};
use tokio::sync::Mutex;
use tokio::task::JoinHandle;

use crate::reads::Reads;
use crate::replica::{Incarnation, Node, ReplicaContext, offer_to};
use crate::types::Rpc;

/// A cluster whose replicas run on the current runtime.
pub(crate) struct OpenraftCluster {
    nodes: Arc<Vec<Arc<Node>>>,
    context: ReplicaContext,
    storage: StorageSpec,
    client: Arc<SharedClient>,
    client_task: JoinHandle<()>,
    /// Whether the other replicas run in other processes. Only their coordinator then knows which of them are up.
    is_multi_process: bool,
    incarnations: Mutex<Vec<Option<Incarnation>>>,
}

impl OpenraftCluster {
    pub(crate) async fn launch(spec: &LaunchSpec, config: Config) -> Result<Self, LaunchError> {
        let nodes: Arc<Vec<Arc<Node>>> = Arc::new((0..spec.replicas).map(|_| Arc::default()).collect());
        let inboxes = nodes.iter().map(Node::inbox).collect();
        let counters = nodes.iter().map(|node| node.counters.clone()).collect();
        let network: Network<Rpc> = Network::open(&spec.network, inboxes, counters, spec.seed).await?;
        let (client, client_task) =
            SharedClient::start(spec.replicas, ClientRule::Leader, None, offer_to(nodes.clone()));
        let transport = crate::transport_config(spec.timing, &spec.settings, spec.network.link.bandwidth);
        let cluster = OpenraftCluster {
            nodes,
            context: ReplicaContext {
                config: Arc::new(config),
                transport,
                network,
                client: client.clone(),
                group_commit: spec.settings.get(&StorageSpec::GROUP_COMMIT) != 0.0,
                settings: spec.settings.clone(),
                reads: Reads::from_settings(&spec.settings),
            },
            storage: spec.storage.clone(),
            client,
            client_task,
            is_multi_process: !ReplicaId::all(spec.replicas).all(Seat::is_here),
            incarnations: Mutex::default(),
        };
        match cluster.start_all().await {
            Ok(()) => Ok(cluster),
            Err(error) => {
                cluster.stop().await;
                Err(error)
            }
        }
    }

    async fn start_all(&self) -> Result<(), LaunchError> {
        let mut incarnations = self.incarnations.lock().await;
        for id in ReplicaId::all(self.nodes.len()) {
            let incarnation = if Seat::is_here(id) { Some(self.start(id).await?) } else { None };
            incarnations.push(incarnation);
        }
        // Only a new cluster is initialised with its members, because existing logs already contain them. The replica
        // that is initialised becomes the first leader.
        match incarnations.first() {
            Some(Some(first)) if incarnations.iter().flatten().all(|incarnation| incarnation.new) => {
                let members: BTreeMap<u64, ()> = (0..self.nodes.len() as u64).map(|id| (id, ())).collect();
                let initialized = first.raft.initialize(members).await;
                initialized.map_err(|error| LaunchError::Library(error.to_string()))
            }
            _ => Ok(()),
        }
    }

    async fn start(&self, id: ReplicaId) -> Result<Incarnation, LaunchError> {
        let path = self.storage.log_of(id);
        Incarnation::start(id, &self.nodes[id.index()], &self.context, path.as_deref()).await
    }

    async fn crash(&self, fault: Fault, id: ReplicaId) -> Result<(), FaultError> {
        match self.incarnations.lock().await[id.index()].take() {
            Some(incarnation) => {
                incarnation.crash().await;
                Ok(())
            }
            None => Err(FaultError::is_down(fault, id)),
        }
    }

    async fn restart(&self, fault: Fault, id: ReplicaId) -> Result<(), FaultError> {
        if self.storage == StorageSpec::Memory {
            return Err(FaultError::forgotten(fault));
        }
        let mut incarnations = self.incarnations.lock().await;
        if self.nodes[id.index()].live.load(Relaxed) {
            return Err(FaultError::is_running(fault, id));
        }
        // A replica that stopped on a failure still has to be cleaned up.
        if let Some(incarnation) = incarnations[id.index()].take() {
            incarnation.crash().await;
        }
        let started = self.start(id).await;
        let incarnation =
            started.map_err(|error| FaultError::NotApplicable { fault, why: error.to_string() })?;
        incarnations[id.index()] = Some(incarnation);
        Ok(())
    }

    /// Applies a fault to a replica, or fails if the replica is down.
    async fn with_incarnation(
        &self,
        fault: Fault,
        id: ReplicaId,
        act: impl FnOnce(&Incarnation, Fault) -> Result<(), FaultError>,
    ) -> Result<(), FaultError> {
        match &self.incarnations.lock().await[id.index()] {
            Some(incarnation) => act(incarnation, fault),
            None => Err(FaultError::is_down(fault, id)),
        }
    }
}

#[async_trait]
impl Cluster for OpenraftCluster {
    fn submit(&self, request: Request) {
        self.client.submit(request);
    }

    async fn inject(&self, fault: Fault) -> Result<(), FaultError> {
        fault.check(self.nodes.len())?;
        match fault {
            Fault::Crash(id) => self.crash(fault, id).await,
            Fault::Restart(id) => self.restart(fault, id).await,
            Fault::Cut { from, to } => {
                self.context.network.cut(from, to);
                Ok(())
            }
            Fault::Degrade { from, to, extra_delay, loss } => self
                .context
                .network
                .degrade(from, to, Degradation { extra_delay, loss })
                .map_err(|error| FaultError::no_delay_line(fault, &error)),
            Fault::Pause(id) => self.with_incarnation(fault, id, Incarnation::pause).await,
            Fault::Resume(id) => self.with_incarnation(fault, id, Incarnation::resume).await,
            Fault::Corrupt(_, behaviour) => FaultError::check_behaviour(fault, behaviour, &[]),
            Fault::Heal => {
                self.context.network.heal();
                Ok(())
            }
        }
    }

    async fn break_disk(&self, id: ReplicaId, fault: DiskFault) -> Result<(), DiskFaultError> {
        self.storage.check_disk(fault, id, self.nodes.len())?;
        let disk = &self.nodes[id.index()].disk;
        if fault != DiskFault::PowerFailure {
            disk.give(fault);
            return Ok(());
        }
        let crashed = self.crash(Fault::Crash(id), id).await;
        crashed.map_err(|error| DiskFaultError::new(fault, id, error))?;
        self.storage.cut_power(disk, id)
    }

    fn disk_seen(&self, id: ReplicaId) -> DiskSeen {
        self.nodes.get(id.index()).map(|node| node.disk.seen()).unwrap_or_default()
    }

    fn change(&self, at: ReplicaId, change: Change) -> Result<(), ChangeError> {
        change.check(
            at,
            &self
                .nodes
                .iter()
                .map(|node| node.live.load(Relaxed) || self.is_multi_process)
                .collect::<Vec<_>>(),
        )?;
        self.nodes[at.index()].change(change).ok_or(ChangeError::Down(at))
    }

    fn standing(&self, id: ReplicaId) -> Standing {
        self.nodes.get(id.index()).map(|node| node.application().standing()).unwrap_or_default()
    }

    fn observe(&self) -> Observation {
        let newest = self.nodes.iter().filter_map(|node| node.leader()).max_by_key(|&(term, _)| term);
        Observation {
            leader: newest.map(|(_, leader)| leader),
            view: newest.map(|(term, _)| View(term)),
            replicas: self.nodes.iter().map(|node| node.status()).collect(),
            resubmissions: self.client.resubmissions(),
        }
    }

    fn audit(&self) -> Vec<(ReplicaId, AppliedLog)> {
        ReplicaId::all(self.nodes.len())
            .zip(self.nodes.iter())
            .filter(|(_, node)| node.live.load(Relaxed))
            .map(|(id, node)| (id, node.application().log().clone()))
            .collect()
    }

    fn mix(&self) -> Option<Mix> {
        self.context.reads.mix
    }

    async fn stop(&self) {
        self.client_task.abort();
        for incarnation in self.incarnations.lock().await.iter_mut() {
            if let Some(incarnation) = incarnation.take() {
                incarnation.crash().await;
            }
        }
        self.context.network.close();
    }
}
