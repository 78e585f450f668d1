//! A cluster in real time: its launch, its faults, and the status of its replicas. This code does not depend on the
//! replica type, so it is compiled once rather than with every adapter.

use std::io;
use std::path::PathBuf;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use async_trait::async_trait;
use tokio::task::JoinHandle;

use super::DriverOptions;
use super::linger::Linger;
use super::node::{Event, NO_LEADER, Node, return_requests};
use super::task::{ErasedDriver, Task};
use crate::applied::{Application, AppliedLog, Order};
use crate::behaviour::Behaviour;
use crate::change::{ChangeError, Standing};
use crate::client::SharedClient;
use crate::client_rule::ClientRule;
use crate::cluster::{Cluster, Fault, FaultError, Observation};
use crate::disk_fault::{DiskFault, DiskFaultError, DiskSeen};
use crate::launch_error::LaunchError;
use crate::launch_spec::LaunchSpec;
use crate::lock::locked;
use crate::network::{Degradation, NetworkLinks};
use crate::operation::Mix;
use crate::replica::{Change, ReplicaId, Time, View};
use crate::request::Request;
use crate::seat::Seat;
use crate::settings::LiveSettings;
use crate::storage::{FaultyDisk, StorageSpec, Store};
use crate::tunable::LiveError;

/// The parts of a cluster that depend on the type of its replicas.
pub(super) trait TypedParts: Send + Sync {
    /// Creates a replica from its log, and returns the driver and the application of the new incarnation.
    fn boot(
        &self,
        cluster: &RunningCluster,
        id: ReplicaId,
    ) -> Result<(Box<dyn ErasedDriver>, Application), LaunchError>;
    fn links(&self) -> &NetworkLinks;
    fn degrade(&self, from: ReplicaId, to: ReplicaId, by: Degradation) -> io::Result<()>;
    fn close(&self);
}

pub(super) struct RunningCluster {
    typed: Arc<dyn TypedParts>,
    pub(super) options: DriverOptions,
    /// Whether links are connections, which keep the order of messages.
    is_fifo: bool,
    storage: StorageSpec,
    /// The store of the logs on disk, or `None` for plain files.
    pub(super) store: Option<Arc<dyn Store>>,
    pub(super) epoch: Instant,
    pub(super) nodes: Vec<Arc<Node>>,
    disks: Vec<FaultyDisk>,
    pub(super) client: Arc<SharedClient>,
    client_task: JoinHandle<()>,
    pub(super) linger: Arc<Linger>,
    /// Whether logs are flushed in groups.
    pub(super) group_commit: bool,
    /// The mix of reads and writes, if there is one.
    pub(super) mix: Option<Mix>,
    /// Whether the other replicas run in other processes. Only the coordinator then knows which of them are running.
    is_multi_process: bool,
    /// Tunables that were changed since the launch.
    live: Mutex<LiveSettings>,
    tasks: tokio::sync::Mutex<Vec<Option<JoinHandle<()>>>>,
}

impl RunningCluster {
    /// Starts the clients, and every replica of this process.
    pub(super) fn launch(
        spec: &LaunchSpec,
        options: DriverOptions,
        is_fifo: bool,
        store: Option<Arc<dyn Store>>,
        nodes: Vec<Arc<Node>>,
        typed: Box<dyn TypedParts>,
    ) -> Result<Arc<dyn Cluster>, LaunchError> {
        let offer = offer_to(nodes.clone());
        let (client, client_task) =
            SharedClient::start(spec.replicas, options.clients, options.seal.clone(), offer);
        let epoch = Instant::now();
        let order = options.order;
        let wakers = nodes.clone();
        let wake = move |id: ReplicaId| drop(wakers[id.index()].post(Event::Wake));
        let linger = Linger::start(spec.settings.get(&DriverOptions::LINGER), epoch, Arc::new(wake))
            .map_err(|error| {
                LaunchError::Library(format!("the linger timer thread can't be started: {error}"))
            })?;
        let mut cluster = RunningCluster {
            typed: typed.into(),
            options,
            is_fifo,
            storage: spec.storage.clone(),
            store,
            epoch,
            nodes,
            disks: (0..spec.replicas).map(|_| FaultyDisk::default()).collect(),
            client,
            client_task,
            linger: Arc::new(linger),
            group_commit: spec.settings.get(&StorageSpec::GROUP_COMMIT) != 0.0,
            mix: Mix::of_log(&spec.settings).filter(|_| order == Order::Total),
            is_multi_process: Seat::current().is_some(),
            live: Mutex::default(),
            tasks: tokio::sync::Mutex::default(),
        };
        for id in ReplicaId::all(spec.replicas) {
            let task = Seat::is_here(id).then(|| cluster.boot(id)).transpose()?;
            cluster.tasks.get_mut().push(task);
        }
        Ok(Arc::new(cluster))
    }

    /// Returns the disk and the path of a replica's log, or `None` if logs are in memory.
    pub(super) fn disk_and_log_path(&self, id: ReplicaId) -> Option<(&FaultyDisk, PathBuf)> {
        Some((&self.disks[id.index()], self.storage.log_of(id)?))
    }

    /// Returns the empty application of a replica that starts now.
    pub(super) fn new_application(&self) -> Application {
        let now = Time(self.epoch.elapsed().as_nanos() as u64);
        Application::started_at(self.options.order, now).with_registers(self.mix, self.options.clients)
    }

    /// Starts one replica from its log.
    fn boot(&self, id: ReplicaId) -> Result<JoinHandle<()>, LaunchError> {
        let node = self.nodes[id.index()].clone();
        let running = node.running.clone().try_lock_owned().map_err(|_| {
            LaunchError::Library(format!("the previous instance of replica {id} has not stopped yet"))
        })?;
        let (driver, application) = self.typed.boot(self, id)?;
        *locked(&node.application) = application;
        *locked(&node.failure) = None;
        locked(&node.accusations).forget_suspects();
        // Events that arrived while the replica was down are lost, except for requests, which go back to the client.
        return_requests(id, &node.inbox, &self.client);
        node.incarnations.fetch_add(1, Relaxed);
        node.live.store(true, Relaxed);
        for &(name, value) in locked(&self.live).all() {
            node.post(Event::Tune(name, value)).ok();
        }

        // The connections of a replica that stops by itself close, as those of a crashed one do.
        let typed = self.typed.clone();
        let nodes = self.nodes.clone();
        let on_failure = Box::new(move || notify_peers(&nodes, typed.links(), id, false));

        let client = self.client.clone();
        let task = Task { id, driver, _running: running, node, client, epoch: self.epoch, on_failure };
        Ok(tokio::spawn(task.run()))
    }

    fn notify_link(&self, from: ReplicaId, to: ReplicaId, up: bool) {
        self.nodes[to.index()].post(Event::Link(from, up)).ok();
    }

    /// Notifies both ends of the connections that a restarted replica opens.
    fn notify_of_restart(&self, id: ReplicaId) {
        notify_peers(&self.nodes, self.typed.links(), id, true);
        if !self.is_fifo {
            return;
        }

        for peer in ReplicaId::all(self.nodes.len()).filter(|&peer| peer != id) {
            if self.nodes[peer.index()].live.load(Relaxed) && !self.typed.links().is_cut(peer, id) {
                self.notify_link(peer, id, true);
            }
        }
    }

    async fn crash(&self, fault: Fault, id: ReplicaId) -> Result<(), FaultError> {
        let Some(task) = self.tasks.lock().await[id.index()].take() else {
            return Err(FaultError::is_down(fault, id));
        };
        let node = &self.nodes[id.index()];
        node.live.store(false, Relaxed);
        node.corrupted.store(false, Relaxed);
        node.leader.store(NO_LEADER, Relaxed);
        task.abort();
        // Wait until the task has ended and its log is closed. The error only reports the abort.
        task.await.ok();
        node.pause_control.resume();
        drop(node.running.lock().await);
        return_requests(id, &node.inbox, &self.client);
        notify_peers(&self.nodes, self.typed.links(), id, false);
        Ok(())
    }

    async fn restart(&self, fault: Fault, id: ReplicaId) -> Result<(), FaultError> {
        if self.storage == StorageSpec::Memory && !self.options.forgets_safely {
            return Err(FaultError::forgotten(fault));
        }
        let mut tasks = self.tasks.lock().await;
        if let Some(task) = &mut tasks[id.index()] {
            if self.nodes[id.index()].live.load(Relaxed) {
                return Err(FaultError::is_running(fault, id));
            }
            // The replica stopped by itself.
            task.await.ok();
        }
        if self.is_fifo {
            // A restart ends the replica's connections. Messages from the previous incarnation could arrive until now,
            // and messages to it are lost.
            ReplicaId::all(self.nodes.len()).for_each(|peer| self.typed.links().reconnect(id, peer));
        }
        let task =
            self.boot(id).map_err(|error| FaultError::NotApplicable { fault, why: error.to_string() })?;
        tasks[id.index()] = Some(task);
        self.notify_of_restart(id);
        Ok(())
    }

    /// Pauses a replica. The tasks stay locked meanwhile, so that no crash or restart can interfere.
    async fn pause(&self, fault: Fault, id: ReplicaId) -> Result<(), FaultError> {
        let tasks = self.tasks.lock().await;
        let node = &self.nodes[id.index()];
        if tasks[id.index()].is_none() || !node.live.load(Relaxed) {
            return Err(FaultError::is_down(fault, id));
        }
        if !node.pause_control.pause() {
            return Err(FaultError::is_paused(fault, id));
        }
        if node.post(Event::Wake).is_err() {
            node.pause_control.resume();
            return Err(FaultError::is_down(fault, id));
        }
        node.pause_control.wait_until_paused().await;
        Ok(())
    }

    async fn resume(&self, fault: Fault, id: ReplicaId) -> Result<(), FaultError> {
        let tasks = self.tasks.lock().await;
        if tasks[id.index()].is_none() {
            return Err(FaultError::is_down(fault, id));
        }
        if !self.nodes[id.index()].pause_control.resume() {
            return Err(FaultError::is_running(fault, id));
        }
        Ok(())
    }
}

/// Notifies a replica's peers that their links to it went down or came up.
fn notify_peers(nodes: &[Arc<Node>], links: &NetworkLinks, id: ReplicaId, up: bool) {
    for peer in ReplicaId::all(nodes.len()).filter(|&peer| peer != id && !links.is_cut(id, peer)) {
        nodes[peer.index()].post(Event::Link(id, up)).ok();
    }
}

fn offer_to(nodes: Vec<Arc<Node>>) -> Box<crate::client::Offer> {
    Box::new(move |to, request| match nodes[to.index()].post(Event::Request(request)) {
        Ok(()) => Ok(()),
        Err(Event::Request(request)) => Err(request),
        Err(_) => unreachable!("a failed post returns the event that was posted"),
    })
}

#[async_trait]
impl Cluster for RunningCluster {
    fn submit(&self, request: Request) {
        self.client.submit(request);
    }

    fn submit_all(&self, requests: Vec<Request>) {
        self.client.submit_all(requests, &|to, requests| self.nodes[to.index()].post_all(requests));
    }

    async fn inject(&self, fault: Fault) -> Result<(), FaultError> {
        fault.check(self.nodes.len())?;
        match fault {
            Fault::Crash(id) => self.crash(fault, id).await,
            Fault::Restart(id) => self.restart(fault, id).await,
            Fault::Cut { from, to } => {
                self.typed.links().cut(from, to);
                self.notify_link(from, to, false);
                Ok(())
            }
            Fault::Degrade { from, to, extra_delay, loss } => self
                .typed
                .degrade(from, to, Degradation { extra_delay, loss })
                .map_err(|error| FaultError::no_delay_line(fault, &error)),
            Fault::Heal => {
                for (from, to) in self.typed.links().heal() {
                    // A connection carries both directions, so both ends of a new one are notified.
                    if self.is_fifo {
                        self.typed.links().reconnect(from, to);
                        self.notify_link(to, from, true);
                    }
                    self.notify_link(from, to, true);
                }
                Ok(())
            }
            Fault::Pause(id) => self.pause(fault, id).await,
            Fault::Resume(id) => self.resume(fault, id).await,
            Fault::Corrupt(id, behaviour) => {
                FaultError::check_behaviour(fault, behaviour, self.options.behaviours)?;
                let node = &self.nodes[id.index()];
                node.post(Event::Corrupt(behaviour)).map_err(|_| FaultError::is_down(fault, id))?;
                node.corrupted.store(behaviour != Behaviour::Honest, Relaxed);
                Ok(())
            }
        }
    }

    async fn break_disk(&self, id: ReplicaId, fault: DiskFault) -> Result<(), DiskFaultError> {
        self.storage.check_disk(fault, id, self.nodes.len())?;
        if fault != DiskFault::PowerFailure {
            self.disks[id.index()].give(fault);
            return Ok(());
        }
        let crashed = self.crash(Fault::Crash(id), id).await;
        crashed.map_err(|error| DiskFaultError::new(fault, id, error))?;
        self.storage.cut_power(&self.disks[id.index()], id)
    }

    fn disk_seen(&self, id: ReplicaId) -> DiskSeen {
        self.disks.get(id.index()).map(FaultyDisk::seen).unwrap_or_default()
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
        self.nodes[at.index()].post(Event::Change(change)).map_err(|_| ChangeError::Down(at))
    }

    fn standing(&self, id: ReplicaId) -> Standing {
        self.nodes.get(id.index()).map(|node| locked(&node.application).standing()).unwrap_or_default()
    }

    fn set_live(&self, name: &str, value: f64) -> Result<(), LiveError> {
        let tunable = LiveError::check(self.options.tunables, name, value)?;
        if tunable.name == DriverOptions::LINGER.name {
            let refused = |error: io::Error| LiveError::Refused {
                name: name.into(),
                value,
                why: format!("the linger timer thread can't be started: {error}"),
            };
            return self.linger.set(value).map_err(refused);
        }
        locked(&self.live).insert(tunable.name, value);
        // A replica that is down is notified after its restart.
        self.nodes.iter().for_each(|node| drop(node.post(Event::Tune(tunable.name, value))));
        Ok(())
    }

    fn observe(&self) -> Observation {
        let newest = self
            .nodes
            .iter()
            .filter(|node| node.leader.load(Relaxed) != NO_LEADER)
            .max_by_key(|node| node.view.load(Relaxed));
        Observation {
            leader: newest.map(|node| ReplicaId(node.leader.load(Relaxed) as u32)),
            view: newest.map(|node| View(node.view.load(Relaxed))),
            replicas: self.nodes.iter().map(|node| node.status()).collect(),
            resubmissions: self.client.resubmissions(),
        }
    }

    fn audit(&self) -> Vec<(ReplicaId, AppliedLog)> {
        ReplicaId::all(self.nodes.len())
            .zip(self.nodes.iter())
            .filter(|(_, node)| node.live.load(Relaxed) && !node.corrupted.load(Relaxed))
            .map(|(id, node)| (id, locked(&node.application).copy_of_log()))
            .collect()
    }

    fn mix(&self) -> Option<Mix> {
        self.mix
    }

    fn client_rule(&self) -> ClientRule {
        self.options.clients
    }

    async fn stop(&self) {
        self.client_task.abort();
        let nodes = ReplicaId::all(self.nodes.len()).zip(self.nodes.iter());
        for (task, (id, node)) in self.tasks.lock().await.iter_mut().zip(nodes) {
            node.live.store(false, Relaxed);
            if let Some(task) = task.take() {
                task.abort();
                task.await.ok();
            }
            // If the replica was paused, requests may have been waiting here for a long time.
            drop(node.running.lock().await);
            return_requests(id, &node.inbox, &self.client);
        }
        self.typed.close();
    }
}
