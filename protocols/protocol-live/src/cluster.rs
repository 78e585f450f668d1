//! The implementation of `Cluster` for servers.

use std::io;
use std::sync::atomic::{
    AtomicBool, AtomicU64,
    Ordering::{Relaxed, SeqCst},
};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use protocol_core::{
    AppliedLog, Cluster, Counters, DiskFault, DiskFaultError, DiskSeen, Fault, FaultError, HostUse,
    HostsMeasured, LaunchError, MessageKind, Observation, Order, ProcessUse, ReplicaId, ReplicaStatus,
    Request, View, locked, notices,
};
use protocol_data_plane::allowance::Allowance;
use protocol_data_plane::error_messages::is_full;
use protocol_data_plane::members::Members;
use protocol_data_plane::node::Node;
use protocol_data_plane::refusals::Refusals;
use protocol_data_plane::running::Limit;
use protocol_data_plane::service::{Failure, Kept, Service};
use protocol_data_plane::serving::AGAIN_AFTER;
use tokio::sync::mpsc::UnboundedSender;

use crate::effects::{Commands, PROXY_REMEDY, Witness};
use crate::hosts::{HostAnswer, HostOrder};
use crate::read_back::{is_responsive, read_back};
use crate::servers::ServerPoll;
use crate::start::{ClusterResources, LinkControl, StartedServers};

/// The timeout for a graceful shutdown, after which the server is killed. A fault may take at most ten seconds.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(8);
/// The timeout for deleting a run's data. It is long because nothing else would delete the data.
const CLEAN_UP_TIMEOUT: Duration = Duration::from_secs(120);
/// The number of nodes that may fail to be read back before the rest is skipped. Each may use up its time limit, and
/// the caller would then give up without the cause.
const MAX_UNREAD_NODES: usize = 2;
/// The minimum interval between two polls of other hosts.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The owner of a cluster, which started it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Owner {
    ThisProcess,
    /// The cluster is externally managed. The benchmark injects no faults and deletes its data afterwards.
    External,
    /// Another process of this benchmark started the cluster and manages it.
    OtherProcess,
}

/// A running cluster of servers.
pub(crate) struct LiveCluster {
    pub(crate) members: Arc<Members>,
    pub(crate) service: Arc<dyn Service>,
    pub(crate) order: Order,
    /// Whether a crash is a graceful shutdown.
    pub(crate) graceful_shutdown: bool,
    pub(crate) owner: Owner,
    pub(crate) limit: Option<Arc<Limit>>,
    pub(crate) allowance: Option<Arc<Allowance>>,
    pub(crate) refusals: Arc<Refusals>,
    /// Whether a fault was injected, in which case failed requests are expected.
    pub(crate) had_fault: AtomicBool,
    pub(crate) requests: UnboundedSender<Request>,
    /// The number of requests that were submitted.
    pub(crate) submitted: AtomicU64,
    pub(crate) witness: Mutex<Witness>,
    pub(crate) resubmissions: Arc<AtomicU64>,
    pub(crate) resources: Mutex<Option<Arc<ClusterResources>>>,
    /// The time and result of the last poll of the hosts.
    pub(crate) last_poll: Mutex<Option<(Instant, ServerPoll)>>,
}

impl LiveCluster {
    /// Deletes the run's data from an externally managed cluster.
    pub(crate) async fn clean_up(&self) {
        let name = self.service.product().name;
        let members = self.members.clone();
        if let Err(failure) = self.run_on_client_thread(async move { members.clean_up().await }).await {
            let space = self.members.nodes().next().map_or("", |node| node.space.as_str());
            notices::print(format_args!(
                "{name}: this run's data was not deleted and remains under `{space}`: {}",
                failure.why()
            ));
        }
        if let Some(refusals) = self.limit.as_ref().and_then(|limit| limit.refusals()) {
            notices::print(format_args!("{name}: {refusals}"));
        }
        // Products for which `stays` is `None` free the space by themselves a little later.
        if let (Some(allowance), Some(_)) = (&self.allowance, self.service.stays())
            && let Some(remains) = allowance.remains(&self.members.rooms().await)
        {
            notices::print(format_args!("{name}: {remains}"));
        }
    }

    /// Returns the message of a node whose log reports that it has no space left.
    pub(crate) fn out_of_space_message(&self) -> Option<String> {
        let mut words = self.ids().filter_map(|id| Some((id, self.last_words(id)?)));
        words.find(|(_, words)| is_full(words)).map(|(id, words)| format!("node {id}: {words}"))
    }

    /// Returns the reason why this process may not inject faults, or `None` if it may.
    fn fault_refusal_reason(&self) -> Option<&'static str> {
        match self.owner {
            Owner::ThisProcess => None,
            Owner::External => Some("this cluster is managed externally, so no faults are injected"),
            Owner::OtherProcess => {
                Some("another process launched the cluster, and only that process can inject faults")
            }
        }
    }

    /// Returns the addresses on which the nodes listen for clients.
    pub(crate) fn addresses(&self) -> Vec<String> {
        self.members.nodes().map(Node::address).collect()
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = ReplicaId> + use<> {
        ReplicaId::all(self.members.nodes().count())
    }

    /// Runs a task on the clients' thread.
    pub(crate) async fn run_on_client_thread(
        &self,
        task: impl Future<Output = Result<(), Failure>> + Send + 'static,
    ) -> Result<(), Failure> {
        let Some(resources) = self.resources() else {
            return Err(Failure::Refused("the cluster was stopped".into()));
        };
        let done = resources.clients.handle().spawn(task).await;
        done.unwrap_or_else(|_| Err(Failure::Refused("the clients have ended".into())))
    }

    fn resources(&self) -> Option<Arc<ClusterResources>> {
        locked(&self.resources).clone()
    }

    /// Calls `act` with the started servers. Returns `None` if this process started none or has stopped them.
    fn with_started<T>(&self, act: impl FnOnce(&StartedServers) -> T) -> Option<T> {
        self.resources()?.started.as_ref().map(act)
    }

    pub(crate) fn request(&self, id: ReplicaId, order: HostOrder) -> io::Result<HostAnswer> {
        let stopped = || Err(io::Error::other("the cluster was stopped"));
        self.with_started(|started| started.fleet.host(id).request(order)).unwrap_or_else(stopped)
    }

    fn last_words(&self, id: ReplicaId) -> Option<String> {
        match self.request(id, HostOrder::Words(id)) {
            Ok(HostAnswer::Words(words)) => Some(words),
            _ => None,
        }
    }

    /// Polls all hosts, and records the servers that exited unexpectedly.
    pub(crate) fn poll_hosts(&self) -> ServerPoll {
        let mut last_poll = locked(&self.last_poll);
        let are_elsewhere = self.members.nodes().any(Node::is_on_network);
        if let Some((at, seen)) = &*last_poll
            && are_elsewhere
            && at.elapsed() < MIN_POLL_INTERVAL
        {
            return seen.clone();
        }
        let mut seen = ServerPoll::default();
        let hosts = |started: &StartedServers| {
            let hosts = started.fleet.all().map(|(index, host)| (index, host.request(HostOrder::Look)));
            (hosts.collect::<Vec<_>>(), started.fleet.all().count())
        };
        let (hosts, count) = self.with_started(hosts).unwrap_or_default();
        for (index, answer) in hosts {
            match answer {
                Ok(HostAnswer::Seen(one)) => seen.merge(one),
                Ok(_) => {}
                // The nodes of an unreachable host count as exited.
                Err(error) => {
                    let there = self.ids().filter(|id| id.index() % count == index);
                    seen.ended.extend(there.map(|id| (id, error.to_string())));
                }
            }
        }
        for (id, how) in &seen.ended {
            if self.members.known(*id).is_up {
                self.members.went_down(*id);
                self.members.known(*id).failure = Some(how.clone());
            }
        }
        *last_poll = Some((Instant::now(), seen.clone()));
        seen
    }

    /// Checks that signals reach the servers that this process started.
    pub(crate) fn check_reach(&self) -> Result<(), LaunchError> {
        let name = self.service.product().name;
        let check = |started: &StartedServers| {
            started.fleet.all().try_for_each(|(_, host)| host.execute(HostOrder::Reach))
        };
        self.with_started(check)
            .unwrap_or(Ok(()))
            .map_err(|error| LaunchError::Library(format!("{name}: {error}")))
    }

    /// Applies a network fault on all hosts. Fails if it would have no effect, or if those before it had none.
    fn change_links(&self, fault: Fault) -> Result<(), FaultError> {
        let unsupported = |why: &str| FaultError::Unsupported { fault, why: why.into() };
        let refused = |why: String| FaultError::NotApplicable { fault, why };
        let change = |started: &StartedServers| {
            if let LinkControl::Unavailable(why) = &started.links {
                return if fault == Fault::Heal { Ok(()) } else { Err(unsupported(why)) };
            }
            let mut witness = locked(&self.witness);
            // The search is slow, so it is not repeated between the links of one event.
            let had_faults = witness.has_link_faults;
            let is_heal = fault == Fault::Heal;
            if !had_faults && !is_heal {
                self.check_proxy(started).map_err(refused)?;
            }
            let had_effect = witness.check_cuts(&self.commands(), self.service.product().worth);
            let changed = started.fleet.all().try_for_each(|(_, host)| host.execute(HostOrder::Links(fault)));
            witness.record_links(fault, self.commands());
            changed.map_err(|error| refused(error.to_string()))?;
            if had_faults && is_heal {
                self.check_proxy(started).map_err(refused)?;
            }
            had_effect.map_err(refused)
        };
        match self.with_started(change) {
            None if fault == Fault::Heal => Ok(()),
            changed => changed.unwrap_or_else(|| Err(unsupported("the cluster was stopped"))),
        }
    }

    /// Checks that the nodes talk through the proxy, if that is what injects network faults.
    fn check_proxy(&self, started: &StartedServers) -> Result<(), String> {
        if started.links != LinkControl::Proxy {
            return Ok(());
        }
        let no_effect = |why: &str| format!("network faults have no effect: {why}; {PROXY_REMEDY}");
        let copies = self.commands().copies();
        let mut bytes = 0;
        for (_, host) in started.fleet.all() {
            if let HostAnswer::Bypass(Some(why)) =
                host.request(HostOrder::Bypass).map_err(|error| error.to_string())?
            {
                return Err(no_effect(&why));
            }
            if let HostAnswer::Seen(seen) =
                host.request(HostOrder::Look).map_err(|error| error.to_string())?
            {
                bytes += seen.bytes.iter().sum::<u64>();
            }
        }
        // No copy takes less than a byte.
        if bytes < copies {
            return Err(no_effect(&format!(
                "the nodes copied at least {copies} commands, but sent only {bytes} bytes through the proxy"
            )));
        }
        Ok(())
    }

    fn commands(&self) -> Commands {
        let held =
            self.ids().map(|id| self.members.known(id).status.map_or(0, |status| status.held)).collect();
        let calls = self.ids().map(|id| self.members.calls(id)).collect();
        Commands { held, calls, submitted: self.submitted.load(SeqCst) }
    }

    /// Pauses a node, and asks it a question that it must not answer.
    fn pause(&self, fault: Fault, id: ReplicaId) -> Result<(), FaultError> {
        self.members.known(id).is_paused = true;
        self.signal(fault, HostOrder::Stop(id), id)?;
        if let (Some(resources), Some(node)) = (self.resources(), self.members.nodes().nth(id.index())) {
            locked(&self.witness).ask_paused(self.service.clone(), node.clone(), resources.clients.handle());
        }
        Ok(())
    }

    /// Fails if a node has answered during its pause. Must be called before the pause ends.
    fn check_silence(&self, fault: Fault, id: ReplicaId) -> Result<(), FaultError> {
        locked(&self.witness).check_silence(id).map_err(|why| FaultError::NotApplicable { fault, why })
    }

    fn signal(&self, fault: Fault, order: HostOrder, id: ReplicaId) -> Result<(), FaultError> {
        let refused = |error: io::Error| FaultError::NotApplicable { fault, why: error.to_string() };
        self.request(id, order).map(drop).map_err(refused)
    }

    /// Shuts a server down gracefully, as an upgrade does, and waits at most `SHUTDOWN_TIMEOUT` for it to exit.
    async fn shut_down_gracefully(&self, fault: Fault, id: ReplicaId) -> Result<(), FaultError> {
        self.signal(fault, HostOrder::Terminate(id), id)?;
        let deadline = Instant::now() + SHUTDOWN_TIMEOUT;
        let runs = || matches!(self.request(id, HostOrder::Ended(id)), Ok(HostAnswer::Ended(None)));
        while runs() && Instant::now() < deadline {
            tokio::time::sleep(AGAIN_AFTER).await;
        }
        Ok(())
    }

    /// Reads back the commands of one node, or of the whole cluster if nodes expose no copy of their own. On failure,
    /// records the reason in the node's status and returns `None`.
    fn read_back(&self, id: ReplicaId) -> Option<AppliedLog> {
        if !self.order.shows_in_logs() {
            return Some(AppliedLog::new(self.order));
        }
        let resources = self.resources()?;
        let node = self.members.nodes().nth(id.index()).cloned()?;
        match read_back(self.service.clone(), node, self.order, resources.clients.handle(), &|| {
            self.has_exited(id)
        }) {
            Ok(read) => Some(read),
            Err(failure) => {
                let why = self.explain_failure(id, failure.why());
                self.members.known(id).failure = Some(format!("its data can't be read back: {why}"));
                None
            }
        }
    }
}

#[async_trait]
impl Cluster for LiveCluster {
    fn submit(&self, request: Request) {
        self.submitted.fetch_add(1, SeqCst);
        // Sending fails once the cluster has been stopped.
        self.requests.send(request).ok();
    }

    async fn inject(&self, fault: Fault) -> Result<(), FaultError> {
        if let Some(why) = self.fault_refusal_reason() {
            return Err(FaultError::Unsupported { fault, why: why.into() });
        }
        self.had_fault.store(true, Relaxed);
        let known = |id| self.members.known(id).clone();
        match fault {
            Fault::Crash(id) | Fault::Pause(id) if !known(id).is_up => Err(FaultError::is_down(fault, id)),
            Fault::Pause(id) if known(id).is_paused => Err(FaultError::is_paused(fault, id)),
            Fault::Restart(id) if known(id).is_up => Err(FaultError::is_running(fault, id)),
            Fault::Resume(id) if !known(id).is_paused => Err(FaultError::is_running(fault, id)),
            Fault::Crash(id) => {
                let was_silent = self.check_silence(fault, id);
                // Mark the node as down first, so that its exit is not reported as unexpected.
                self.members.went_down(id);
                if self.graceful_shutdown {
                    self.shut_down_gracefully(fault, id).await?;
                }
                self.signal(fault, HostOrder::Kill(id), id).and(was_silent)
            }
            Fault::Restart(id) => {
                self.signal(fault, HostOrder::Again(id), id)?;
                // Discard the cached poll, which would mark the node as down again.
                *locked(&self.last_poll) = None;
                let mut known = self.members.known(id);
                known.is_up = true;
                known.failure = None;
                known.restarts += 1;
                Ok(())
            }
            Fault::Pause(id) => self.pause(fault, id),
            Fault::Resume(id) => {
                let was_silent = self.check_silence(fault, id);
                self.members.known(id).is_paused = false;
                self.signal(fault, HostOrder::Continue(id), id).and(was_silent)
            }
            Fault::Cut { .. } | Fault::Degrade { .. } | Fault::Heal => self.change_links(fault),
            Fault::Corrupt(_, behaviour) => FaultError::check_behaviour(fault, behaviour, &[]),
        }
    }

    async fn break_disk(&self, id: ReplicaId, fault: DiskFault) -> Result<(), DiskFaultError> {
        let refused = |why: &str| DiskFaultError::new(fault, id, why);
        if let Some(why) = self.fault_refusal_reason() {
            return Err(refused(why));
        }
        self.had_fault.store(true, Relaxed);
        self.refusals.excuse();
        if !self.members.known(id).is_up {
            // The disk of a node that is down has no fault to heal.
            return if fault == DiskFault::Heal { Ok(()) } else { Err(refused("it is down")) };
        }
        self.request(id, HostOrder::BreakDisk(id, fault))
            .map(drop)
            .map_err(|error| refused(&error.to_string()))
    }

    fn disk_seen(&self, id: ReplicaId) -> DiskSeen {
        match self.request(id, HostOrder::DiskSeen(id)) {
            Ok(HostAnswer::Disk(seen)) => seen,
            _ => DiskSeen::default(),
        }
    }

    async fn answers_reads(&self, id: ReplicaId) -> Option<bool> {
        let resources = self.resources()?;
        let node = self.members.nodes().nth(id.index()).cloned()?;
        // The data that all nodes agreed on says nothing about this node, and reading a queue consumes its messages.
        if !self.order.shows_in_logs() || self.service.product().kept == Kept::ByAll {
            return None;
        }
        let is_responsive = is_responsive(self.service.clone(), node);
        resources.clients.handle().spawn(is_responsive).await.ok()
    }

    fn observe(&self) -> Observation {
        let seen = self.poll_hosts();
        let status = |id: ReplicaId| {
            let known = self.members.known(id);
            let mut counters = Counters { syncs: seen.flushes_of(id), ..Counters::default() };
            counters.traffic[MessageKind::Protocol.index()].bytes =
                seen.bytes.get(id.index()).copied().unwrap_or(0);
            ReplicaStatus {
                live: known.is_up,
                delivered: known.status.map_or(0, |status| status.held),
                counters,
                restarts: known.restarts,
                failure: known.failure.clone(),
                ..ReplicaStatus::default()
            }
        };
        Observation {
            leader: self.members.leader(),
            view: Some(View(self.members.term())),
            replicas: self.ids().map(status).collect(),
            resubmissions: self.resubmissions.load(Relaxed),
        }
    }

    fn refuses(&self) -> Option<String> {
        let all_were_served = self.refusals.all_were_served();
        self.end_run_after_exit(!all_were_served);
        let end = self.refusals.end();
        // A full server may report the problem only in its log, and leave its clients waiting.
        if end.is_some() || all_were_served {
            return end;
        }
        if let Some(full) = self.out_of_space_message() {
            self.refusals.end_with(&full);
        }
        self.refusals.end()
    }

    fn silence(&self) -> Option<String> {
        self.describe_silent_nodes()
    }

    fn audit(&self) -> Vec<(ReplicaId, AppliedLog)> {
        let live = self.ids().filter(|&id| self.members.known(id).is_up);
        let asked = match self.service.product().kept {
            _ if self.owner == Owner::OtherProcess => Vec::new(),
            Kept::ByEachNode => live.collect::<Vec<_>>(),
            Kept::ByAll => self.members.leader().into_iter().chain(live).take(1).collect(),
        };
        let mut logs = Vec::new();
        let mut unread = 0;
        for id in asked {
            match self.read_back(id) {
                Some(log) => logs.push((id, log)),
                None => unread += 1,
            }
            if unread == MAX_UNREAD_NODES {
                break;
            }
        }
        logs
    }

    fn order(&self) -> Order {
        self.order
    }

    fn hosts(&self) -> Option<HostsMeasured> {
        self.with_started(|started| started.measured)?
    }

    fn invitation(&self) -> Option<String> {
        let nodes: Vec<&Node> = self.members.nodes().collect();
        if self.owner == Owner::ThisProcess { serde_json::to_string(&nodes).ok() } else { None }
    }

    fn processes(&self) -> Vec<ProcessUse> {
        if self.owner == Owner::External {
            let unseen = ProcessUse {
                replica: ReplicaId(0),
                process: 0,
                cpu_ns: 0,
                resident_bytes: 0,
                stored_bytes: 0,
            };
            return vec![unseen];
        }
        self.with_started(|started| started.fleet.processes()).unwrap_or_default()
    }

    fn host_use(&self) -> Vec<HostUse> {
        self.with_started(|started| started.fleet.host_use()).unwrap_or_default()
    }

    fn host_cores(&self) -> Vec<(String, usize)> {
        self.with_started(|started| started.fleet.cores()).unwrap_or_default()
    }

    fn slowest_stop(&self) -> Duration {
        if self.owner == Owner::External { CLEAN_UP_TIMEOUT } else { Duration::from_secs(5) }
    }

    async fn stop(&self) {
        let is_explained = self.had_fault.load(Relaxed) || self.refusals.end().is_some();
        if self.resources().is_some() && !is_explained {
            let name = self.service.product().name;
            self.refusals.lines().iter().for_each(|line| notices::print(format_args!("{name}: {line}")));
        }
        if self.owner == Owner::External {
            self.clean_up().await;
        }
        drop(locked(&self.resources).take());
    }
}
