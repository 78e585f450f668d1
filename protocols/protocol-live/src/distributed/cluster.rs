//! A running cluster whose replicas have a process each.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::mpsc::channel;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use protocol_core::{
    AppliedLog, Change, ChangeError, ClientRule, Cluster, Descriptor, DiskFault, DiskFaultError, DiskSeen,
    Fault, FaultError, HostUse, HostsMeasured, LaunchError, LaunchSpec, LiveError, Mix, NetworkKind,
    Observation, ProcessUse, ReplicaId, ReplicaStatus, Request, SharedClient, Standing, StorageSpec, locked,
    open_files, patient,
};
use protocol_data_plane::replicas::{Connected, Connection, Invitation, Link, Report, Task, connect, leader};
use protocol_data_plane::runtime::OwnRuntime;
use tokio::sync::oneshot;

use super::Assignment;
use crate::hosts::{Agent, Fleet, HostAnswer, HostOrder, HostSpec, NodeKind, PreparedHosts};

/// The timeout for a replica's process to start. It is shorter than the caller's, so that the caller gets the cause.
const START_TIMEOUT: Duration = Duration::from_secs(9);
const CONNECT_RETRY_DELAY: Duration = Duration::from_millis(5);
/// The timeout for the connection to a replica to close after its process is gone.
const DISCONNECT_TIMEOUT: Duration = Duration::from_secs(8);
/// The timeout for a replica to return its applied log.
const AUDIT_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct DistributedCluster {
    descriptor: Descriptor,
    replicas: Vec<Replica>,
    measured: Option<HostsMeasured>,
    /// The links to the replicas.
    links: Arc<Vec<Arc<Link>>>,
    client: Arc<SharedClient>,
    rule: ClientRule,
    resources: Mutex<Option<Arc<ReplicaResources>>>,
    /// The state that a restarted replica must be sent again: link faults, disk faults and changed tunables.
    link_faults: Mutex<Vec<Fault>>,
    disk_faults: Mutex<BTreeMap<ReplicaId, DiskFault>>,
    live: Mutex<BTreeMap<String, f64>>,
    /// Whether a disk fault was injected, after which a replica may exit.
    had_disk_fault: AtomicBool,
}

struct Replica {
    assignment: Assignment,
    link: Arc<Link>,
    is_paused: AtomicBool,
    restarts: AtomicU64,
    failure: Mutex<Option<String>>,
}

/// The running parts of a cluster. They are stopped in the order of the fields.
struct ReplicaResources {
    clients: OwnRuntime,
    fleet: Fleet,
}

impl ReplicaResources {
    /// Starts the process of a replica, and connects to it once it is running.
    async fn start(&self, assignment: &Assignment) -> io::Result<Connection> {
        let id = assignment.replica;
        let deadline = Instant::now() + patient(START_TIMEOUT);
        self.fleet.host(id).execute(HostOrder::Replica(Box::new(assignment.clone())))?;
        let address = assignment.control;
        let password = assignment.password;
        loop {
            let connecting = self.clients.handle().spawn(async move {
                let opened = tokio::time::timeout_at(deadline.into(), Connection::open(address, password));
                opened.await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
            });
            let error = match connecting.await.map_err(io::Error::other)? {
                Ok(connection) => return Ok(connection),
                Err(error) => error,
            };
            if let HostAnswer::Ended(Some(how)) = self.fleet.host(id).request(HostOrder::Ended(id))? {
                return Err(io::Error::other(format!("replica {id} exited during start-up: {how}")));
            }
            if Instant::now() >= deadline {
                let limit = patient(START_TIMEOUT);
                let mut why = format!("replica {id} at {address} did not answer within {limit:?}: {error}");
                if let Ok(HostAnswer::Words(output)) = self.fleet.host(id).request(HostOrder::Output(id)) {
                    why += &format!("; {output}");
                }
                return Err(io::Error::other(why));
            }
            tokio::time::sleep(CONNECT_RETRY_DELAY).await;
        }
    }
}

/// Assigns the replicas to the hosts round-robin.
fn assign_replicas(spec: &LaunchSpec, hosts: &[HostSpec], ports: &[Vec<u16>]) -> io::Result<Vec<Assignment>> {
    let at = |id: ReplicaId, lane: usize| {
        let host = id.index() % hosts.len();
        let turn = id.index() / hosts.len();
        SocketAddr::new(hosts[host].address, ports[host][2 * turn + lane])
    };
    let listens = |id: ReplicaId| match spec.network.kind {
        NetworkKind::Tcp { base_port: Some(base), .. } => {
            let port = base
                .checked_add(id.0 as u16)
                .ok_or_else(|| io::Error::other("the port numbers would exceed 65535"))?;
            Ok(SocketAddr::new(at(id, 0).ip(), port))
        }
        _ => Ok(at(id, 0)),
    };
    let addresses: Vec<SocketAddr> = ReplicaId::all(spec.replicas).map(listens).collect::<io::Result<_>>()?;
    let password = RandomState::new().build_hasher().finish();
    let assignment = |replica: ReplicaId| Assignment {
        replica,
        addresses: addresses.clone(),
        control: at(replica, 1),
        password,
        spec: spec.clone(),
    };
    Ok(ReplicaId::all(spec.replicas).map(assignment).collect())
}

impl DistributedCluster {
    pub(super) async fn launch(
        descriptor: Descriptor,
        spec: LaunchSpec,
        node_kind: &NodeKind,
        agent: &Agent,
        hosts: &[HostSpec],
    ) -> Result<Arc<Self>, LaunchError> {
        let failed = |error: io::Error| LaunchError::Library(error.to_string());
        // Each replica has a connection and a pipe for its output.
        open_files::reserve(2 * spec.replicas).map_err(failed)?;
        // Each replica needs two ports: one for its peers and one for clients.
        let reached =
            Fleet::connect(hosts, spec.replicas, 2, &spec.storage, node_kind, agent).map_err(failed)?;
        let PreparedHosts { fleet, ports, measured } = reached;
        let resources = ReplicaResources { clients: OwnRuntime::new("clients").map_err(failed)?, fleet };
        let assignments = assign_replicas(&spec, hosts, &ports).map_err(failed)?;
        let starting = assignments.iter().map(|assignment| resources.start(assignment));
        let connections = futures::future::try_join_all(starting).await.map_err(failed)?;
        let replicas: Vec<Replica> = assignments.into_iter().map(Replica::new).collect();

        let links = Arc::new(replicas.iter().map(|replica| replica.link.clone()).collect());
        let Connected { client, rule } = {
            let _clients = resources.clients.handle().enter();
            connect(&links, connections)
        };
        Ok(Arc::new(DistributedCluster {
            descriptor,
            replicas,
            measured,
            links,
            client,
            rule,
            resources: Mutex::new(Some(Arc::new(resources))),
            link_faults: Mutex::default(),
            disk_faults: Mutex::default(),
            live: Mutex::default(),
            had_disk_fault: AtomicBool::default(),
        }))
    }

    fn resources(&self) -> Option<Arc<ReplicaResources>> {
        locked(&self.resources).clone()
    }

    /// Sends a task to a replica, and waits for its completion.
    async fn run_task(&self, id: ReplicaId, task: Task) -> Result<(), String> {
        let (done, report) = oneshot::channel();
        if !self.replicas[id.index()].link.ask(task, |report| drop(done.send(report))) {
            return Err(format!("replica {id} is down"));
        }
        match report.await {
            Ok(Report::Done(done)) => done,
            _ => Err(format!("replica {id} went down")),
        }
    }

    /// Sends a network fault to all replicas that are up.
    async fn broadcast_fault(&self, fault: Fault) -> Result<(), FaultError> {
        for replica in self.replicas.iter().filter(|replica| replica.link.is_up()) {
            let id = replica.assignment.replica;
            if replica.is_paused.load(Relaxed) {
                // A paused replica applies the fault when it resumes, so do not wait for it.
                replica.link.ask(Task::Inject(fault), drop);
            } else {
                let told = self.run_task(id, Task::Inject(fault)).await;
                told.map_err(|why| FaultError::NotApplicable { fault, why })?;
            }
        }
        Ok(())
    }

    async fn crash(&self, fault: Fault, replica: &Replica) -> Result<(), FaultError> {
        let id = replica.assignment.replica;
        let resources = self.resources().filter(|_| replica.link.is_up());
        let resources = resources.ok_or_else(|| FaultError::is_down(fault, id))?;
        let refused = |error: io::Error| FaultError::NotApplicable { fault, why: error.to_string() };
        resources.fleet.host(id).execute(HostOrder::Kill(id)).map_err(refused)?;
        replica.is_paused.store(false, Relaxed);
        let deadline = Instant::now() + patient(DISCONNECT_TIMEOUT);
        while replica.link.is_up() {
            if Instant::now() >= deadline {
                let why = format!("replica {id} was killed, but its connection stays open");
                return Err(FaultError::NotApplicable { fault, why });
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        Ok(())
    }

    async fn restart(&self, fault: Fault, replica: &Replica) -> Result<(), FaultError> {
        let assignment = &replica.assignment;
        let refused = |why: String| FaultError::NotApplicable { fault, why };
        if assignment.spec.storage == StorageSpec::Memory && !self.descriptor.particulars.forgets_safely {
            return Err(FaultError::forgotten(fault));
        }
        if replica.link.is_up() {
            if !replica.has_stopped() {
                return Err(FaultError::is_running(fault, assignment.replica));
            }
            // The replica has stopped, but its process is still running.
            self.crash(fault, replica).await?;
        }
        let resources = self.resources().ok_or_else(|| refused("the cluster was stopped".into()))?;
        let connection = resources.start(assignment).await.map_err(|error| refused(error.to_string()))?;
        {
            let _clients = resources.clients.handle().enter();
            replica.link.serve(assignment.replica, connection, &self.client);
        }
        replica.restarts.fetch_add(1, Relaxed);
        *locked(&replica.failure) = None;
        let tunables = locked(&self.live).clone().into_iter();
        let changed = tunables.map(|(name, value)| Task::SetLive { name, value });
        let cut = locked(&self.link_faults).clone().into_iter().map(Task::Inject);
        let disk = locked(&self.disk_faults).get(&assignment.replica).copied();
        let broken = disk.map(|fault| Task::BreakDisk(assignment.replica, fault));
        for task in changed.chain(cut).chain(broken) {
            self.run_task(assignment.replica, task).await.map_err(refused)?;
        }
        Ok(())
    }

    /// Pauses or resumes a replica.
    fn pause(&self, fault: Fault, replica: &Replica, pauses: bool) -> Result<(), FaultError> {
        let id = replica.assignment.replica;
        let resources = self.resources().filter(|_| replica.link.is_up());
        let resources = resources.ok_or_else(|| FaultError::is_down(fault, id))?;
        let order = match (replica.is_paused.swap(pauses, Relaxed), pauses) {
            (false, true) => HostOrder::Stop(id),
            (true, false) => HostOrder::Continue(id),
            (true, true) => return Err(FaultError::is_paused(fault, id)),
            (false, false) => return Err(FaultError::is_running(fault, id)),
        };
        let refused = |error: io::Error| FaultError::NotApplicable { fault, why: error.to_string() };
        resources.fleet.host(id).execute(order).map_err(refused)
    }
}

impl Replica {
    fn new(assignment: Assignment) -> Self {
        Replica {
            assignment,
            link: Arc::default(),
            is_paused: AtomicBool::default(),
            restarts: AtomicU64::default(),
            failure: Mutex::default(),
        }
    }

    /// Returns whether the replica has stopped on a failure while its process keeps running.
    fn has_stopped(&self) -> bool {
        self.link.state().status.failure.is_some()
    }

    fn status(&self, resources: Option<&ReplicaResources>) -> ReplicaStatus {
        let id = self.assignment.replica;
        let live = self.link.is_up() && !self.has_stopped();
        let mut failure = locked(&self.failure);
        if let (false, None, Some(resources)) = (live, &*failure, resources)
            && let Ok(HostAnswer::Ended(how)) = resources.fleet.host(id).request(HostOrder::Ended(id))
        {
            *failure = how;
        }
        let of_itself = self.link.state().status;
        ReplicaStatus {
            live,
            restarts: self.restarts.load(Relaxed),
            failure: failure.clone().or(of_itself.failure),
            ..of_itself
        }
    }
}

#[async_trait]
impl Cluster for DistributedCluster {
    fn submit(&self, request: Request) {
        self.client.submit(request);
    }

    async fn inject(&self, fault: Fault) -> Result<(), FaultError> {
        fault.check(self.replicas.len())?;
        let replica = |id: ReplicaId| &self.replicas[id.index()];
        match fault {
            Fault::Crash(id) => self.crash(fault, replica(id)).await,
            Fault::Restart(id) => self.restart(fault, replica(id)).await,
            Fault::Pause(id) => self.pause(fault, replica(id), true),
            Fault::Resume(id) => self.pause(fault, replica(id), false),
            Fault::Cut { .. } | Fault::Degrade { .. } => {
                locked(&self.link_faults).push(fault);
                self.broadcast_fault(fault).await
            }
            Fault::Heal => {
                locked(&self.link_faults).clear();
                self.broadcast_fault(fault).await
            }
            Fault::Corrupt(id, behaviour) => {
                FaultError::check_behaviour(fault, behaviour, self.descriptor.particulars.behaviours)?;
                let told = self.run_task(id, Task::Inject(fault)).await;
                told.map_err(|why| FaultError::NotApplicable { fault, why })
            }
        }
    }

    async fn break_disk(&self, id: ReplicaId, fault: DiskFault) -> Result<(), DiskFaultError> {
        let Some(replica) = self.replicas.get(id.index()) else {
            return Err(DiskFaultError::new(fault, id, "there is no such replica"));
        };
        let refused = |why: String| DiskFaultError::new(fault, id, why);
        self.had_disk_fault.store(true, Relaxed);
        match fault {
            DiskFault::Heal => drop(locked(&self.disk_faults).remove(&id)),
            DiskFault::FailOnce | DiskFault::PowerFailure => {}
            lasting => drop(locked(&self.disk_faults).insert(id, lasting)),
        }
        // A replica that is down does not need to be told to heal.
        if fault != DiskFault::Heal || replica.link.is_up() {
            self.run_task(id, Task::BreakDisk(id, fault)).await.map_err(refused)?;
        }
        if fault == DiskFault::PowerFailure {
            let crashed = self.crash(Fault::Crash(id), replica).await;
            crashed.map_err(|error| refused(error.to_string()))?;
        }
        Ok(())
    }

    fn disk_seen(&self, id: ReplicaId) -> DiskSeen {
        self.replicas.get(id.index()).map(|replica| replica.link.state().disk).unwrap_or_default()
    }

    fn change(&self, at: ReplicaId, change: Change) -> Result<(), ChangeError> {
        change.check(at, &self.replicas.iter().map(|replica| replica.link.is_up()).collect::<Vec<_>>())?;
        self.replicas[at.index()].link.ask(Task::Change(at, change), drop);
        Ok(())
    }

    fn standing(&self, id: ReplicaId) -> Standing {
        self.replicas.get(id.index()).map(|replica| replica.link.state().standing).unwrap_or_default()
    }

    fn set_live(&self, name: &str, value: f64) -> Result<(), LiveError> {
        LiveError::check(self.descriptor.tunables, name, value)?;
        locked(&self.live).insert(name.into(), value);
        for replica in self.replicas.iter() {
            replica.link.ask(Task::SetLive { name: name.into(), value }, drop);
        }
        Ok(())
    }

    fn observe(&self) -> Observation {
        let resources = self.resources();
        let (leader, view) = leader(&self.links);
        Observation {
            leader,
            view,
            replicas: self.replicas.iter().map(|replica| replica.status(resources.as_deref())).collect(),
            resubmissions: self.client.resubmissions(),
        }
    }

    fn refuses(&self) -> Option<String> {
        let resources = self.resources().filter(|_| !self.had_disk_fault.load(Relaxed))?;
        self.replicas.iter().filter(|replica| !replica.link.is_up()).find_map(|replica| {
            let how = replica.status(Some(&resources)).failure?;
            Some(format!("replica {} stopped: {how}", replica.assignment.replica))
        })
    }

    fn audit(&self) -> Vec<(ReplicaId, AppliedLog)> {
        let mut logs = Vec::new();
        for replica in self.replicas.iter().filter(|replica| !replica.is_paused.load(Relaxed)) {
            let (done, report) = channel();
            if replica.link.ask(Task::Audit, move |report| drop(done.send(report)))
                && let Ok(Report::Audited(Some(log))) = report.recv_timeout(patient(AUDIT_TIMEOUT))
            {
                logs.push((replica.assignment.replica, *log));
            }
        }
        logs
    }

    fn order(&self) -> protocol_core::Order {
        self.descriptor.order
    }

    fn mix(&self) -> Option<Mix> {
        let settings = &self.replicas.first()?.assignment.spec.settings;
        Mix::of_log(settings).filter(|_| self.descriptor.order == protocol_core::Order::Total)
    }

    fn client_rule(&self) -> ClientRule {
        self.rule
    }

    fn hosts(&self) -> Option<HostsMeasured> {
        self.measured
    }

    fn invitation(&self) -> Option<String> {
        let password = self.replicas.first()?.assignment.password;
        let replicas = self.replicas.iter().map(|replica| replica.assignment.control).collect();
        serde_json::to_string(&Invitation { replicas, password }).ok()
    }

    fn processes(&self) -> Vec<ProcessUse> {
        self.resources().map(|resources| resources.fleet.processes()).unwrap_or_default()
    }

    fn host_use(&self) -> Vec<HostUse> {
        self.resources().map(|resources| resources.fleet.host_use()).unwrap_or_default()
    }

    fn host_cores(&self) -> Vec<(String, usize)> {
        self.resources().map(|resources| resources.fleet.cores()).unwrap_or_default()
    }

    async fn stop(&self) {
        drop(locked(&self.resources).take());
        // The pending requests will never be answered.
        for replica in self.replicas.iter() {
            replica.link.went_down(replica.assignment.replica, &self.client);
        }
    }
}
