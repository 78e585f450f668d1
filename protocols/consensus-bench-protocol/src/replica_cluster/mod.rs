//! Drives any [`Replica`] as a [`Cluster`], in real time on tokio: one task per replica, one inbox
//! each.
//!
//! Batching is explicit. At each wake-up the driver drains the inbox, passes every message to the replica, passes all
//! client commands as one [`Input::Requests`], and then calls [`Replica::flush`] once. The [counters](crate::Counters)
//! show the resulting batch sizes: commands per proposal, and messages per wake-up.
//!
//! [`Input::Requests`]: crate::Input::Requests
#![allow(clippy::disallowed_methods, reason = "the driver is where real time comes from")]

mod batches;
mod driver;
mod linger;
mod mailbox;
mod node;
mod pace;
mod running;
mod task;
mod waiting;

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use crate::applied::{Application, Order};
use crate::behaviour::Behaviour;
use crate::client_rule::{ClientRule, Seal};
use crate::cluster::Cluster;
use crate::descriptor::{Descriptor, Particulars};
use crate::launch_error::LaunchError;
use crate::launch_spec::LaunchSpec;
use crate::network::{Degradation, Inbox, Network, NetworkLinks, NetworkSpec};
use crate::replica::{Replica, ReplicaId, Time};
use crate::role::Role;
use crate::storage::{Store, Wal};
use crate::tunable::Tunable;
use driver::Driver;
use node::{Event, Node};
use running::{RunningCluster, TypedParts};
use task::ErasedDriver;
use waiting::WaitingRequests;

/// The arguments from which a replica is created.
#[derive(Debug)]
pub struct Boot<Record> {
    /// The replica's id.
    pub id: ReplicaId,
    /// The size of the cluster.
    pub replicas: usize,
    /// The replica's application. It starts empty, so recovered commands are delivered again.
    pub application: Application,
    /// The records in the replica's log, oldest first. The list is empty at the first start.
    pub records: Vec<Record>,
}

impl<Record> Boot<Record> {
    /// Returns the start time on the clock that is passed to [`Replica::step`], for libraries that need the time when
    /// they are created. After a crash it is not zero. It is zero if no driver created this value.
    pub fn now(&self) -> Time {
        self.application.start_time()
    }
}

/// Options of the driver that a protocol may set.
#[derive(Clone, Debug)]
pub struct DriverOptions {
    /// The maximum number of commands in one [`Input::Requests`](crate::Input::Requests).
    pub largest_proposal: usize,
    /// The rule by which clients choose replicas.
    pub clients: ClientRule,
    /// The seal that clients append to their commands, or `None` if replicas do not authenticate commands.
    pub seal: Option<Seal>,
    /// The kind of agreement that the replicas provide.
    pub order: Order,
    /// The protocol's tunables, some of which may change while the cluster runs.
    pub tunables: &'static [Tunable],
    /// The Byzantine behaviours that the replicas support.
    pub behaviours: &'static [Behaviour],
    /// Whether a replica may restart without a log ([`Particulars::forgets_safely`](crate::Particulars)).
    pub forgets_safely: bool,
}

impl DriverOptions {
    /// The tunable for how long commands wait for a batch to fill at the replica that orders them. Every protocol that
    /// allows this wait lists the tunable, and the driver implements it.
    pub const LINGER: Tunable = Tunable::logarithmic("linger_us", (0.0, 1e6), 0.0)
        .about("how long commands wait, at the replica that orders them, for others to share a batch")
        .role(Role::Linger)
        .live();
    /// The tunable for [`largest_proposal`](DriverOptions::largest_proposal), for protocols that let users set it.
    pub const LARGEST_PROPOSAL: Tunable =
        Tunable::logarithmic("largest_proposal_commands", (1.0, 65_536.0), 1_024.0)
            .about("commands in one proposal")
            .role(Role::BatchSize)
            .live();

    /// Returns the options that follow from a protocol's descriptor, with defaults for the rest.
    pub fn of(protocol: &Descriptor) -> Self {
        let Descriptor { order, tunables, particulars, .. } = *protocol;
        let Particulars { behaviours, forgets_safely, .. } = particulars;
        DriverOptions { order, tunables, behaviours, forgets_safely, ..DriverOptions::default() }
    }
}

impl Default for DriverOptions {
    fn default() -> Self {
        DriverOptions {
            largest_proposal: 1024,
            clients: ClientRule::default(),
            seal: None,
            order: Order::default(),
            tunables: &[],
            behaviours: &[],
            forgets_safely: false,
        }
    }
}

type Factory<R> = dyn Fn(Boot<<R as Replica>::Record>) -> Result<R, LaunchError> + Send + Sync;

/// A cluster of sans-IO replicas on the current tokio runtime.
pub struct ReplicaCluster<R: Replica> {
    factory: Box<Factory<R>>,
    network: Network<R::Message>,
}

impl<R: Replica> ReplicaCluster<R> {
    /// Opens the network and the logs, and starts every replica. `factory` creates a replica at its first start and
    /// again after each crash.
    pub async fn launch(
        spec: &LaunchSpec,
        options: DriverOptions,
        factory: impl Fn(Boot<R::Record>) -> Result<R, LaunchError> + Send + Sync + 'static,
    ) -> Result<Arc<dyn Cluster>, LaunchError> {
        ReplicaCluster::launch_in(spec, options, Box::new(factory), R::FIFO, None).await
    }

    /// Launches a cluster, with its logs in `store` instead of files if there is one.
    pub(crate) async fn launch_in(
        spec: &LaunchSpec,
        options: DriverOptions,
        factory: Box<Factory<R>>,
        is_fifo: bool,
        store: Option<Arc<dyn Store>>,
    ) -> Result<Arc<dyn Cluster>, LaunchError> {
        let nodes = Node::all(spec.replicas);
        let inboxes = nodes.iter().map(|node| inbox_for(node.clone())).collect();
        let counters = nodes.iter().map(|node| node.counters.clone()).collect();
        let link = if is_fifo { spec.network.link.connection() } else { spec.network.link };
        let network = NetworkSpec { link, ..spec.network };
        let network = Network::open(&network, inboxes, counters, spec.seed).await?;
        let told = nodes.clone();
        // Only the replicas of this process are live, so only they receive the event.
        network.on_link(move |peer, up| told.iter().for_each(|node| drop(node.post(Event::Link(peer, up)))));
        let typed = Box::new(ReplicaCluster { factory, network: network.clone() });
        let cluster = RunningCluster::launch(spec, options, is_fifo, store, nodes, typed)?;
        network.gather().await;
        Ok(cluster)
    }

    fn open_log(
        cluster: &RunningCluster,
        id: ReplicaId,
    ) -> Result<(Option<Wal>, Vec<R::Record>), LaunchError> {
        let Some((disk, path)) = cluster.disk_and_log_path(id) else { return Ok((None, Vec::new())) };
        let opened = match &cluster.store {
            Some(store) => Wal::open_in(&**store, disk, &path),
            None => Wal::open_on(disk, &path),
        };
        let (wal, recovered) = opened.map_err(|source| LaunchError::Storage { path, source })?;
        wal.commit_in_groups(cluster.group_commit);
        Ok((Some(wal), recovered.records))
    }
}

impl<R: Replica> TypedParts for ReplicaCluster<R> {
    fn boot(
        &self,
        cluster: &RunningCluster,
        id: ReplicaId,
    ) -> Result<(Box<dyn ErasedDriver>, Application), LaunchError> {
        let node = cluster.nodes[id.index()].clone();
        let (wal, records) = Self::open_log(cluster, id)?;
        let application = cluster.new_application();
        let boot = Boot { id, replicas: cluster.nodes.len(), application: application.clone(), records };
        let mut replica = (self.factory)(boot)?;
        replica.wake_with(node.clone().into());
        let driver = Driver {
            id,
            replica,
            effects: Default::default(),
            epoch: cluster.epoch,
            application: application.clone(),
            network: self.network.clone(),
            incarnation: node.incarnations.load(Relaxed),
            node,
            client: cluster.client.clone(),
            wal,
            mix: cluster.mix,
            timers: Vec::new(),
            waiting: WaitingRequests::default(),
            delivered: Vec::new(),
            acknowledgements: Default::default(),
            held: Default::default(),
            led_by_another: true,
            requests: Vec::new(),
            linger: cluster.linger.clone(),
            lingers_until: None,
            largest_proposal: cluster.options.largest_proposal.max(1),
        };
        Ok((Box::new(driver), application))
    }

    fn links(&self) -> &NetworkLinks {
        self.network.links()
    }

    fn degrade(&self, from: ReplicaId, to: ReplicaId, by: Degradation) -> io::Result<()> {
        self.network.degrade(from, to, by)
    }

    fn close(&self) {
        self.network.close();
    }
}

fn inbox_for<M: Send + 'static>(node: Arc<Node>) -> Inbox<M> {
    // A message to a replica that is down is lost, as it would be on a real network.
    Box::new(move |from, message| drop(node.post(Event::Message(from, Box::new(message)))))
}
