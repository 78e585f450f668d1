//! This machine as a host, either for its own cluster or for a cluster that another machine controls.

use std::collections::BTreeMap;
use std::fs::File;
use std::hash::{DefaultHasher, Hasher};
use std::io::{self, Read, Write};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use protocol_core::{ReplicaId, StorageSpec, locked};
use protocol_data_plane::child_output::quote_log;
use rustix::process::Signal;

use super::talk::said_to_us;
use super::{Host, HostAnswer, HostOrder, ProgramVersions, clock, network};
use crate::assignment::{Assignment, Start};
use crate::folder::{DataFolder, is_full};
use crate::host_probe::{survey_host, usable_cores};
use crate::netem::Netem;
use crate::ports;
use crate::process::Processes;
use crate::process_use::{UsageReader, busy_ns};
use crate::servers::{InstalledProduct, Servers};
use crate::supervisor::Paused;
use crate::traced_disks::TracedDisks;

/// The kind of nodes that a host runs.
#[derive(Clone)]
pub(crate) enum NodeKind {
    /// Replicas of a library, each in a process of this program.
    Replicas(Arc<Start>),
    /// Third-party servers.
    Servers(InstalledProduct),
}

impl NodeKind {
    /// Returns the program versions that every host must have.
    pub(super) fn program_versions(&self) -> io::Result<ProgramVersions> {
        let server = match self {
            NodeKind::Replicas(_) => None,
            NodeKind::Servers(installed) => Some(installed.implementation.into()),
        };
        Ok(ProgramVersions { itself: executable_hash()?, server })
    }
}

pub(super) struct LocalHost {
    /// The servers and the proxy between them. This field is dropped before `processes`.
    servers: Mutex<Option<Servers>>,
    netem: Mutex<Option<Netem>>,
    disks: Mutex<TracedDisks>,
    paused: Mutex<BTreeMap<ReplicaId, Paused>>,
    processes: Arc<Processes>,
    usage: Mutex<UsageReader>,
    node_kind: NodeKind,
    folder: Mutex<Option<DataFolder>>,
}

impl LocalHost {
    pub(super) fn new(node_kind: NodeKind, folder: Option<DataFolder>) -> io::Result<Self> {
        let processes = Arc::new(Processes::new()?);
        let folder = Mutex::new(folder);
        let (servers, netem, disks, paused, usage) = Default::default();
        Ok(LocalHost { servers, netem, disks, paused, processes, usage, node_kind, folder })
    }

    fn folder(&self) -> io::Result<PathBuf> {
        let folder = locked(&self.folder);
        folder
            .as_ref()
            .map(|folder| folder.path().to_owned())
            .ok_or_else(|| io::Error::other("this host was not prepared"))
    }

    fn start_replica(&self, start: &Start, mut assignment: Assignment) -> io::Result<()> {
        let folder = self.folder()?;
        let id = assignment.replica;
        if let StorageSpec::Wal { folder: logs } = &mut assignment.spec.storage {
            logs.clone_from(&folder);
        }
        let (command, input) = start(&assignment)?;
        let file = folder.join(format!("replica-{id}.json"));
        std::fs::write(&file, input)?;
        // A replica that exited by itself may have left processes behind.
        self.signal(id, Signal::KILL)?;
        self.processes.start_node((id.index(), 0), command, File::open(file)?)
    }

    /// Returns a message if the folder has no space left, which not every server reports.
    fn full_folder(&self) -> Option<String> {
        let folder = self.folder().ok().filter(|folder| is_full(folder))?;
        Some(format!("no space left on device: {}", folder.display()))
    }

    fn last_message(&self, id: ReplicaId) -> String {
        let cause = || self.processes.output_of_node(id.index()).likely_cause();
        self.full_folder().or_else(|| cause().map(|line| quote_log(&line))).unwrap_or_default()
    }

    fn signal(&self, id: ReplicaId, signal: Signal) -> io::Result<HostAnswer> {
        self.processes.signal((id.index(), 0), signal).map(|()| HostAnswer::Done)
    }

    /// Returns the process that was started for a node's server or replica, unless it has been killed.
    fn child(&self, id: ReplicaId) -> Option<u32> {
        self.processes.all().into_iter().find(|(name, _)| *name == (id.index(), 0)).map(|(_, child)| child)
    }

    fn kill(&self, id: ReplicaId) -> io::Result<HostAnswer> {
        locked(&self.paused).remove(&id);
        self.signal(id, Signal::KILL).map_err(|error| not_done(id, "was not killed", &error))?;
        locked(&self.servers).as_ref().map_or(Ok(()), |all| all.check_gone(id)).map(|()| HostAnswer::Done)
    }

    fn pause(&self, id: ReplicaId) -> io::Result<HostAnswer> {
        let child = self.child(id).ok_or_else(|| io::Error::other(format!("node {id} is down")))?;
        let paused = Paused::stop(child).map_err(|error| not_done(id, "was not paused", &error))?;
        locked(&self.paused).insert(id, paused);
        Ok(HostAnswer::Done)
    }

    fn resume(&self, id: ReplicaId) -> io::Result<HostAnswer> {
        let child = self.child(id).ok_or_else(|| io::Error::other(format!("node {id} is down")))?;
        // A pause that failed may have stopped some processes.
        let paused = locked(&self.paused).remove(&id).unwrap_or_default();
        paused.resume(child).map_err(|error| not_done(id, "was not paused as planned", &error))?;
        Ok(HostAnswer::Done)
    }

    fn exit_reason(&self, id: ReplicaId) -> Option<String> {
        let below_wrapper = || locked(&self.servers).as_ref()?.exit_below_wrapper(id);
        let how = self.processes.exit_of_node(id.index()).or_else(below_wrapper)?;
        Some(self.full_folder().map(|full| format!("{full}; {how}")).unwrap_or(how))
    }

    fn with_servers<T>(&self, act: impl FnOnce(&Servers) -> io::Result<T>) -> io::Result<T> {
        locked(&self.servers).as_ref().map_or_else(|| Err(io::Error::other("this host runs no servers")), act)
    }
}

impl Host for LocalHost {
    fn request(&self, order: HostOrder) -> io::Result<HostAnswer> {
        match (order, &self.node_kind) {
            (HostOrder::Prepare { durable, ports, part }, _) => {
                let mut folder = locked(&self.folder);
                // A host that already has a folder is the caller's own machine, so its programs need no comparison.
                let has = if folder.is_none() { Some(self.node_kind.program_versions()?) } else { None };
                if folder.is_none() {
                    *folder = Some(DataFolder::for_remote_host(durable)?);
                }
                Ok(HostAnswer::Ready { ports: ports::find_free(ports, part)?, has })
            }
            (HostOrder::Clock, _) => Ok(HostAnswer::Clock(clock::now())),
            (HostOrder::Free(wanted), _) => Ok(HostAnswer::Ports(ports::filter_free(wanted))),
            (HostOrder::Replica(assignment), NodeKind::Replicas(start)) => {
                self.start_replica(&**start, *assignment).map(|()| HostAnswer::Done)
            }
            (HostOrder::Servers(setup), NodeKind::Servers(installed)) => {
                let servers = Servers::start(installed, &self.folder()?, *setup, self.processes.clone())?;
                *locked(&self.servers) = Some(servers);
                Ok(HostAnswer::Done)
            }
            (HostOrder::Replica(_) | HostOrder::Servers(_), _) => {
                Err(io::Error::other("this host is running something else"))
            }
            (HostOrder::Reach, _) => {
                locked(&self.servers).as_mut().map_or(Ok(()), Servers::check_reach).map(|()| HostAnswer::Done)
            }
            (HostOrder::Again(id), _) => self.with_servers(|all| all.restart(id)).map(|()| HostAnswer::Done),
            (HostOrder::Kill(id), _) => self.kill(id),
            (HostOrder::Terminate(id), _) => {
                self.signal(id, Signal::TERM).map_err(|error| not_done(id, "was not shut down", &error))
            }
            (HostOrder::Stop(id), _) => self.pause(id),
            (HostOrder::Continue(id), _) => self.resume(id),
            (HostOrder::Ended(id), _) => Ok(HostAnswer::Ended(self.exit_reason(id))),
            (HostOrder::Words(id), _) => Ok(HostAnswer::Words(self.last_message(id))),
            (HostOrder::Output(id), _) => {
                Ok(HostAnswer::Words(self.processes.output_of_node(id.index()).as_log()))
            }
            (HostOrder::Ways(peer_links), _) => {
                *locked(&self.netem) = Some(Netem::start(&peer_links)?);
                Ok(HostAnswer::Done)
            }
            (HostOrder::Links(fault), _) => {
                let changed = match &*locked(&self.netem) {
                    Some(netem) => netem.change(fault),
                    None => self.with_servers(|all| all.change_links(fault)),
                };
                changed.map(|()| HostAnswer::Done)
            }
            (HostOrder::BreakDisk(id, fault), _) => {
                let process =
                    self.child(id).ok_or_else(|| io::Error::other("the host's process has exited"))?;
                self.with_servers(|all| {
                    locked(&self.disks).inject(id, fault, process, all.traceable_folder(id)?)
                })
                .map(|()| HostAnswer::Done)
            }
            (HostOrder::DiskSeen(id), _) => Ok(HostAnswer::Disk(locked(&self.disks).effects(id))),
            (HostOrder::Bypass, _) => self.with_servers(|all| Ok(HostAnswer::Bypass(all.find_bypass()))),
            (HostOrder::Look, _) => {
                let mut seen = self.with_servers(|all| Ok(all.poll()))?;
                let ended = |&id: &ReplicaId| Some((id, self.exit_reason(id)?));
                seen.ended = seen.nodes.iter().filter_map(ended).collect();
                Ok(HostAnswer::Seen(seen))
            }
            (HostOrder::Echo(address), _) => network::echo(address).map(|()| HostAnswer::Done),
            (HostOrder::Probe(address), _) => network::probe(address).map(HostAnswer::Link),
            (HostOrder::Survey { folder, lasts }, _) => {
                survey_host(&folder.unwrap_or_else(std::env::temp_dir), lasts).map(HostAnswer::Survey)
            }
            (HostOrder::Flush, _) => network::measure_flush(&self.folder()?).map(HostAnswer::Flush),
            (HostOrder::Busy, _) => Ok(HostAnswer::Busy(busy_ns())),
            (HostOrder::Cores, _) => Ok(HostAnswer::Cores(usable_cores())),
            (HostOrder::Use, _) => {
                let all = self.processes.all().into_iter();
                let mut usage = locked(&self.usage);
                let used = all.filter_map(|((id, _), process)| usage.read(ReplicaId(id as u32), process));
                Ok(HostAnswer::Use(used.collect()))
            }
        }
    }
}

/// Returns the error for a signal that did not have its effect on a node.
fn not_done(id: ReplicaId, what: &str, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("node {id} {what}: {error}"))
}

/// Returns a hash of this program's executable.
fn executable_hash() -> io::Result<u64> {
    let mut program = File::open(std::env::current_exe()?)?;
    let mut hasher = DefaultHasher::new();
    let mut part = vec![0; 1 << 20];
    loop {
        match program.read(&mut part)? {
            0 => return Ok(hasher.finish()),
            read => hasher.write(&part[..read]),
        }
    }
}

/// Runs replicas of a library on this machine as ordered on standard input, until the orders end.
pub fn serve_replicas(start: Arc<Start>) -> io::Result<()> {
    serve(NodeKind::Replicas(start))
}

/// Runs servers on this machine as ordered on standard input, until the orders end.
pub(crate) fn serve_servers(installed: InstalledProduct) -> io::Result<()> {
    serve(NodeKind::Servers(installed))
}

fn serve(node_kind: NodeKind) -> io::Result<()> {
    let host = LocalHost::new(node_kind, None)?;
    let mut output = protocol_core::notices::Stream::Output;
    for line in said_to_us() {
        let answer = host.request(serde_json::from_str(&line)?);
        let answer = answer.unwrap_or_else(|error| HostAnswer::Failed(error.to_string()));
        writeln!(output, "{}", serde_json::to_string(&answer)?)?;
        output.flush()?;
    }
    Ok(())
}
