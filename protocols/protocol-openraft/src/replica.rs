//! One replica of the real-time cluster: its externally visible state, and its lifecycle from start to crash.

use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use openraft::Config;
use openraft::async_runtime::WatchReceiver;
use protocol_core::{
    Application, Change, CounterCell, Fault, FaultError, FaultyDisk, Inbox, LaunchError, Network, Offer,
    ReplicaId, ReplicaStatus, Request, Settings, SharedClient, StorageSpec, locked,
};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::MissedTickBehavior;

use crate::changes::ChangeExecutor;
use crate::gate::GatedTasks;
use crate::log_store::LogStore;
use crate::network::{Carrier, Endpoint, Links, TransportConfig};
use crate::reads::Reads;
use crate::responder::{MONITOR_INTERVAL, PendingRequests, fail_expired, has_lost_its_quorum};
use crate::state_machine::StateMachine;
use crate::types::{Raft, Rpc, stop_reason};
use crate::writes::Writes;

/// The maximum number of requests that are accepted at once.
const MAX_ACCEPT_BATCH: usize = 1024;

/// The externally visible state of one replica, which persists across restarts.
#[derive(Default)]
pub(crate) struct Node {
    pub(crate) counters: Arc<CounterCell>,
    pub(crate) disk: FaultyDisk,
    pub(crate) live: AtomicBool,
    starts: AtomicU64,
    requests: Mutex<Option<mpsc::UnboundedSender<Request>>>,
    endpoint: Mutex<Option<Arc<Endpoint>>>,
    raft: Mutex<Option<Raft>>,
    changes: Mutex<Option<ChangeExecutor>>,
    application: Mutex<Application>,
    failure: Mutex<Option<String>>,
}

impl Node {
    /// Returns the inbox for this replica's messages. A replica that is down loses them, as on a real network.
    pub(crate) fn inbox(self: &Arc<Self>) -> Inbox<Rpc> {
        let node = self.clone();
        Box::new(move |from, message| {
            let endpoint = locked(&node.endpoint).clone();
            if let Some(endpoint) = endpoint {
                endpoint.receive(from, message);
            }
        })
    }

    /// Starts a change, or returns `None` if the replica is down.
    pub(crate) fn change(&self, change: Change) -> Option<()> {
        let endpoint = locked(&self.endpoint).clone()?;
        self.application().prepare(&change);
        locked(&self.changes).as_ref()?.begin(change, &endpoint.tasks);
        Some(())
    }

    pub(crate) fn application(&self) -> Application {
        locked(&self.application).clone()
    }

    /// Returns the term and the leader that this replica knows of, if it is up.
    pub(crate) fn leader(&self) -> Option<(u64, ReplicaId)> {
        let raft = locked(&self.raft).clone()?;
        let metrics = raft.server_metrics();
        let metrics = metrics.borrow_watched();
        Some((metrics.vote.leader_id.term, ReplicaId(metrics.current_leader? as u32)))
    }

    pub(crate) fn status(&self) -> ReplicaStatus {
        let application = self.application();
        let log = application.log();
        ReplicaStatus {
            corrupted: false,
            live: self.live.load(Relaxed),
            delivered: log.delivered(),
            digest: log.digest(),
            counters: self.counters.read(),
            restarts: self.starts.load(Relaxed).saturating_sub(1),
            suspects: Vec::new(),
            misbehaviour: Vec::new(),
            failure: locked(&self.failure).clone(),
        }
    }

    fn post(&self, request: Request) -> Result<(), Request> {
        match &*locked(&self.requests) {
            Some(requests) => requests.send(request).map_err(|error| error.0),
            None => Err(request),
        }
    }

    /// Marks the replica as down, and disconnects it from clients and peers.
    fn mark_down(&self) {
        self.live.store(false, Relaxed);
        *locked(&self.requests) = None;
        *locked(&self.raft) = None;
        *locked(&self.changes) = None;
        if let Some(endpoint) = locked(&self.endpoint).take() {
            endpoint.close();
        }
    }
}

/// Returns the function by which the client submits requests to replicas.
pub(crate) fn offer_to(nodes: Arc<Vec<Arc<Node>>>) -> Box<Offer> {
    Box::new(move |to, request| nodes[to.index()].post(request))
}

/// The shared configuration and resources with which every replica is started.
pub(crate) struct ReplicaContext {
    pub(crate) config: Arc<Config>,
    pub(crate) transport: TransportConfig,
    pub(crate) network: Network<Rpc>,
    pub(crate) client: Arc<SharedClient>,
    /// Whether logs use group commit.
    pub(crate) group_commit: bool,
    pub(crate) settings: Settings,
    pub(crate) reads: Reads,
}

/// A running replica, from its start to its crash.
pub(crate) struct Incarnation {
    pub(crate) raft: Raft,
    /// Whether the log was empty at the start, as it is before a cluster's first launch.
    pub(crate) new: bool,
    log: LogStore,
    node: Arc<Node>,
    endpoint: Arc<Endpoint>,
    waiting: Arc<PendingRequests>,
    submit_requests: JoinHandle<()>,
    monitor: JoinHandle<()>,
}

impl Incarnation {
    /// Starts a replica from its log at `path`, or with an in-memory log if there is no path.
    pub(crate) async fn start(
        id: ReplicaId,
        node: &Arc<Node>,
        context: &ReplicaContext,
        path: Option<&Path>,
    ) -> Result<Incarnation, LaunchError> {
        let log = match path {
            None => LogStore::in_memory(id, node.counters.clone()),
            Some(path) => LogStore::open_on(&node.disk, id, node.counters.clone(), path)
                .map_err(|source| LaunchError::Storage { path: path.to_path_buf(), source })?,
        };
        let writes = Writes::from_settings(&context.settings);
        let log = log.noting_commits(matches!(writes, Writes::Awaited));
        log.commit_in_groups(context.group_commit);
        let new = log.is_pristine();
        let application = context.reads.application();
        let machine = StateMachine::new(application.clone(), log.clone()).with_apply_delay(&context.settings);
        let tasks = GatedTasks::on_current_runtime();
        let endpoint = Arc::new(Endpoint::new(
            id,
            Carrier::Network(context.network.clone()),
            tasks,
            context.transport.clone(),
        ));
        let links = Links(endpoint.clone());
        let config = context.config.clone();
        let logged = log.clone();
        let built = endpoint.tasks.gate.guard(Box::pin(async {
            let raft = Raft::build(u64::from(id.0), config, links, logged, machine).await;
            raft.inspect(|raft| {
                endpoint.serve_with(raft.clone());
                raft.run();
            })
        }));
        let raft = built.await.map_err(|error| LaunchError::Library(error.to_string()))?;

        let waiting = Arc::new(PendingRequests::new(
            id,
            context.client.clone(),
            application.clone(),
            endpoint.sent.clone(),
            log.flushed(),
            log.committed(),
        ));
        let (sender, requests) = mpsc::unbounded_channel();
        let changes = ChangeExecutor::new(raft.clone(), application.clone(), log.clone(), &context.settings);
        changes.compact_every(StorageSpec::compaction_bytes(&context.settings), &endpoint.tasks);
        *locked(&node.changes) = Some(changes);
        *locked(&node.application) = application;
        *locked(&node.failure) = None;
        *locked(&node.raft) = Some(raft.clone());
        *locked(&node.endpoint) = Some(endpoint.clone());
        *locked(&node.requests) = Some(sender);
        node.starts.fetch_add(1, Relaxed);
        node.live.store(true, Relaxed);
        let lease = Duration::from_millis(context.config.election_timeout_max);
        let monitor = Monitor {
            id,
            node: node.clone(),
            raft: raft.clone(),
            waiting: waiting.clone(),
            client: context.client.clone(),
            lease,
        };
        Ok(Incarnation {
            submit_requests: tokio::spawn(endpoint.tasks.gate.guard(Box::pin(submit_requests(
                raft.clone(),
                waiting.clone(),
                context.reads.clone(),
                writes,
                endpoint.clone(),
                requests,
            )))),
            monitor: tokio::spawn(endpoint.tasks.gate.guard(Box::pin(monitor.run()))),
            endpoint,
            node: node.clone(),
            raft,
            new,
            log,
            waiting,
        })
    }

    /// Pauses the replica. Fails if it is down or already paused.
    pub(crate) fn pause(&self, fault: Fault) -> Result<(), FaultError> {
        let id = self.endpoint.id;
        if !self.node.live.load(Relaxed) {
            return Err(FaultError::is_down(fault, id));
        }
        if self.endpoint.pause() { Ok(()) } else { Err(FaultError::is_paused(fault, id)) }
    }

    /// Resumes a paused replica.
    pub(crate) fn resume(&self, fault: Fault) -> Result<(), FaultError> {
        if self.endpoint.resume() { Ok(()) } else { Err(FaultError::is_running(fault, self.endpoint.id)) }
    }

    /// Stops the replica as a crash does: its memory is lost, and its log keeps all writes that it was given.
    pub(crate) async fn crash(self) {
        self.monitor.abort();
        self.monitor.await.ok();
        self.node.mark_down();
        // Close the log first, so that nothing is acknowledged during the shutdown.
        self.log.close();
        // A paused replica must run in order to shut down. Nothing that it does has an effect any more.
        self.endpoint.tasks.gate.open();
        self.raft.shutdown().await.ok();
        // This task ends once it has submitted the queued requests, which the stopped library returns to the client.
        self.submit_requests.await.ok();
        self.waiting.reject_all(None);
    }
}

/// Passes requests on to the library, in batches of all that are queued.
async fn submit_requests(
    raft: Raft,
    waiting: Arc<PendingRequests>,
    reads: Reads,
    writes: Writes,
    endpoint: Arc<Endpoint>,
    mut queue: mpsc::UnboundedReceiver<Request>,
) {
    let mut requests = Vec::with_capacity(MAX_ACCEPT_BATCH);
    let mut proposals = Vec::with_capacity(MAX_ACCEPT_BATCH);
    while queue.recv_many(&mut requests, MAX_ACCEPT_BATCH).await > 0 {
        fail_expired(&mut requests);
        if reads.mix.is_some() {
            let apart = requests.extract_if(.., |request| reads.bypasses_log(request.command.id()));
            let tickets = waiting.register_reads(apart);
            if !tickets.is_empty() {
                endpoint.tasks.spawn(reads.answer(raft.clone(), tickets));
            }
        }
        waiting.register(&mut requests, &mut proposals);
        writes.submit(&raft, &endpoint.tasks, proposals.drain(..)).await;
    }
}

/// The monitor of one running replica, which handles the tasks that the library leaves to the application.
struct Monitor {
    id: ReplicaId,
    node: Arc<Node>,
    raft: Raft,
    waiting: Arc<PendingRequests>,
    client: Arc<SharedClient>,
    /// The time without a quorum's acknowledgement after which a leader cannot commit.
    lease: Duration,
}

impl Monitor {
    async fn run(self) {
        let mut metrics = self.raft.server_metrics();
        let mut interval = tokio::time::interval(MONITOR_INTERVAL);
        interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut leads = false;
        loop {
            let (leads_now, leader) = {
                let metrics = metrics.borrow_watched();
                (metrics.state.is_leader(), metrics.current_leader)
            };
            if leads_now != leads {
                leads = leads_now;
                self.leadership_changed(leads, leader);
            }
            tokio::select! {
                changed = metrics.changed() => if changed.is_err() { break },
                _ = interval.tick() => {
                    self.waiting.expire();
                    if leads && has_lost_its_quorum(&self.raft, self.lease) {
                        self.waiting.reject_all(None);
                    }
                }
            }
        }
        self.handle_failure();
    }

    fn leadership_changed(&self, leads: bool, leader: Option<u64>) {
        if leads {
            self.client.leader_is(self.id);
        } else {
            // This replica may never learn the outcome of its proposals, which the next leader decides.
            self.waiting.reject_all(leader.map(|leader| ReplicaId(leader as u32)));
        }
    }

    fn handle_failure(&self) {
        self.node.mark_down();
        *locked(&self.node.failure) = Some(stop_reason(&self.raft));
        self.waiting.reject_all(None);
    }
}
