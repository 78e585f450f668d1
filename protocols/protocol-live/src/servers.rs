//! The servers of a cluster that run on one host, with their folders and the proxy between them.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use protocol_core::{Degradation, Fault, LinkSpec, ReplicaId, locked, notices, open_files};
use protocol_data_plane::node::Node;
use protocol_data_plane::runtime::OwnRuntime;
use protocol_data_plane::service::Service;
use rustix::process::Signal;
use serde::{Deserialize, Serialize};

use crate::flushes::{FlushCounter, check_tracer};
use crate::folder::check_free_space;
use crate::process::Processes;
use crate::proxy::Proxy;
use crate::reach::{Reached, check_closed, check_command, check_node, end_strays};
use crate::supervisor::{descendants, forbid_new_privileges, reaches_other_users};
use crate::wiring::PortForward;
use crate::wrapped::WrappedServer;

/// The minimum interval between two searches for new descendants of the servers' commands.
const MIN_SEARCH_INTERVAL: Duration = Duration::from_millis(40);

/// A product that is installed on this machine.
#[derive(Clone)]
pub(crate) struct InstalledProduct {
    pub(crate) service: Arc<dyn Service>,
    pub(crate) program: PathBuf,
    /// The product's name and version.
    pub(crate) implementation: &'static str,
}

impl InstalledProduct {
    /// Returns a node's data folder, inside the folder of its host.
    pub(crate) fn node_folder(&self, host: &Path, id: ReplicaId) -> PathBuf {
        host.join(format!("{}-{id}", self.service.product().name))
    }
}

/// The configuration that a host receives for its servers.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ServersSetup {
    /// The nodes of this host. The host fills in their programs and folders.
    pub(crate) nodes: Vec<Node>,
    /// The peer ports of every node of the cluster, on all hosts.
    pub(crate) listens: Vec<Vec<u16>>,
    /// The forwarding rules of this host's proxy.
    pub(crate) doors: Vec<PortForward>,
    /// The parameters of the proxy's links, or `None` if there is no proxy.
    pub(crate) link: Option<LinkSpec>,
    pub(crate) seed: u64,
    pub(crate) counts_flushes: bool,
}

/// The result of polling the servers of one or more hosts.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct ServerPoll {
    pub(crate) nodes: Vec<ReplicaId>,
    /// The number of bytes that each node of the cluster sent through the proxies of the polled hosts.
    pub(crate) bytes: Vec<u64>,
    /// The number of flushes of each entry of `nodes`. Empty if flushes are not counted.
    pub(crate) flushes: Vec<u64>,
    /// The servers that exited, each with the reason.
    pub(crate) ended: Vec<(ReplicaId, String)>,
}

impl ServerPoll {
    /// Merges the result of another host into this one.
    pub(crate) fn merge(&mut self, other: ServerPoll) {
        self.nodes.extend(other.nodes);
        self.flushes.extend(other.flushes);
        self.ended.extend(other.ended);
        self.bytes.resize(self.bytes.len().max(other.bytes.len()), 0);
        self.bytes.iter_mut().zip(other.bytes).for_each(|(sum, bytes)| *sum += bytes);
    }

    pub(crate) fn flushes_of(&self, id: ReplicaId) -> u64 {
        let place = self.nodes.iter().position(|&node| node == id);
        place.and_then(|place| self.flushes.get(place)).copied().unwrap_or(0)
    }
}

/// The running servers of one host.
pub(crate) struct Servers {
    service: Arc<dyn Service>,
    nodes: Vec<Node>,
    listens: Vec<Vec<u16>>,
    proxy: Option<Proxy>,
    /// The runtime for auxiliary services, if there is no proxy whose runtime they can share.
    _companions: Option<OwnRuntime>,
    processes: Arc<Processes>,
    /// The flush counter of each node. Empty if flushes are not counted.
    flushes: Vec<FlushCounter>,
    /// The servers that were seen to be within reach.
    reached: BTreeMap<ReplicaId, Reached>,
    /// Those among them that run below a wrapper.
    wrapped: Mutex<BTreeMap<ReplicaId, WrappedServer>>,
    last_search: Mutex<Option<Instant>>,
}

impl Servers {
    pub(crate) fn start(
        installed: &InstalledProduct,
        folder: &Path,
        setup: ServersSetup,
        processes: Arc<Processes>,
    ) -> io::Result<Self> {
        let ServersSetup { mut nodes, listens, doors, link, seed, counts_flushes } = setup;
        if counts_flushes {
            check_tracer()?;
        }
        open_files::reserve(nodes.len() + doors.len())?;
        check_free_space(folder, installed.service.first_bytes() * nodes.len() as u64)?;
        for node in &mut nodes {
            node.program.clone_from(&installed.program);
            node.folder = installed.node_folder(folder, node.id);
            std::fs::create_dir_all(&node.folder)?;
        }
        let proxy = link.map(|link| Proxy::new(listens.len(), link, seed, processes.clone())).transpose()?;
        for forward in doors {
            proxy.iter().try_for_each(|proxy| proxy.listen(forward.clone()))?;
        }
        let companions = if proxy.is_none() { Some(OwnRuntime::new("companions")?) } else { None };
        let runtime = proxy.as_ref().map(Proxy::runtime).or(companions.as_ref().map(OwnRuntime::handle));
        if let Some(runtime) = runtime {
            installed.service.companions(&nodes, runtime)?;
        }
        let counted = if counts_flushes { &nodes[..] } else { &[] };
        let flushes = counted.iter().map(|node| FlushCounter::new(flush_log_path(node))).collect();
        let service = installed.service.clone();
        let (reached, wrapped, last_search) = Default::default();
        let servers = Servers {
            service,
            nodes,
            listens,
            proxy,
            _companions: companions,
            processes,
            flushes,
            reached,
            wrapped,
            last_search,
        };
        for node in &servers.nodes {
            servers.start_processes(node, servers.service.processes(node)?)?;
        }
        Ok(servers)
    }

    fn start_processes(&self, node: &Node, commands: Vec<Command>) -> io::Result<()> {
        for (index, mut command) in commands.into_iter().enumerate() {
            check_command(&command, reaches_other_users())?;
            if index == 0 && !self.flushes.is_empty() {
                command = FlushCounter::wrap_command(&command, &flush_log_path(node));
            }
            if !reaches_other_users() {
                forbid_new_privileges(&mut command);
            }
            self.processes.start_node((node.id.index(), index), command, Stdio::null())?;
        }
        Ok(())
    }

    /// Returns the processes that were started for a node, the server first.
    fn children_of(&self, node: &Node) -> Vec<u32> {
        self.processes.pids_of_node(node.id.index())
    }

    fn node(&self, id: ReplicaId) -> io::Result<&Node> {
        let node = self.nodes.iter().find(|node| node.id == id);
        node.ok_or_else(|| io::Error::other(format!("node {id} does not run on this host")))
    }

    /// Checks that signals reach all servers, once they answer.
    pub(crate) fn check_reach(&mut self) -> io::Result<()> {
        let check = |node: &Node| Ok((node.id, check_node(node, &self.children_of(node))?));
        self.reached = self.nodes.iter().map(check).collect::<io::Result<_>>()?;
        let watch = |node: &Node| {
            let reached = self.reached.get(&node.id).filter(|reached| reached.is_wrapped)?;
            Some((node.id, WrappedServer::new(node.client, reached.listeners.clone())))
        };
        *locked(&self.wrapped) = self.nodes.iter().filter_map(watch).collect();
        Ok(())
    }

    /// Returns the report of a server's exit, if the last poll found it gone below a wrapper.
    pub(crate) fn exit_below_wrapper(&self, id: ReplicaId) -> Option<String> {
        let has_exited = locked(&self.wrapped).get(&id)?.has_exited();
        let output = || self.processes.output_of_node(id.index()).as_log();
        has_exited.then(|| format!("the server exited, but its wrapper still runs; {}", output()))
    }

    /// Checks that the ports of a server that was killed do not answer.
    pub(crate) fn check_gone(&self, id: ReplicaId) -> io::Result<()> {
        self.reached.get(&id).map_or(Ok(()), |reached| check_closed(self.node(id)?, &reached.ports))
    }

    /// Returns whether a node's server is, or may turn out to be, a descendant of the process that was started.
    fn is_wrapped(&self, id: ReplicaId) -> bool {
        self.reached.get(&id).is_none_or(|reached| reached.is_wrapped)
    }

    /// Records the processes below launchers such as `su`, which could not be found once the launcher has exited,
    /// and looks for the servers among them.
    fn search_descendants(&self) {
        let mut last_search = locked(&self.last_search);
        if last_search.is_none_or(|at| at.elapsed() >= MIN_SEARCH_INTERVAL) {
            for node in self.nodes.iter().filter(|node| self.is_wrapped(node.id)) {
                let family: Vec<_> = self.children_of(node).into_iter().flat_map(descendants).collect();
                if let Some(server) = locked(&self.wrapped).get_mut(&node.id) {
                    server.look(&family);
                }
            }
            *last_search = Some(Instant::now());
        }
    }

    /// Restarts the server of a node that has exited. Fails if something else serves its ports.
    pub(crate) fn restart(&self, id: ReplicaId) -> io::Result<()> {
        let node = self.node(id)?;
        // A server that exited by itself may have left processes behind.
        self.processes.signal((id.index(), 0), Signal::KILL)?;
        self.check_gone(id)?;
        if let Some(server) = locked(&self.wrapped).get_mut(&id) {
            server.restart();
        }
        let mut commands = self.service.processes(node)?;
        // The server's auxiliary processes, such as monitors, are still running.
        commands.truncate(1);
        self.start_processes(node, commands)
    }

    pub(crate) fn change_links(&self, fault: Fault) -> io::Result<()> {
        let proxy = self.proxy.as_ref().ok_or_else(|| io::Error::other("there is no proxy"))?;
        match fault {
            Fault::Cut { from, to } => proxy.cut(from, to),
            Fault::Degrade { from, to, extra_delay, loss } => {
                proxy.degrade(from, to, Degradation { extra_delay, loss });
            }
            Fault::Heal => proxy.heal(),
            _ => return Err(io::Error::other("that is not a network fault")),
        }
        Ok(())
    }

    /// Returns a node's data folder. Fails if the node is not on this host or is already being traced.
    pub(crate) fn traceable_folder(&self, id: ReplicaId) -> io::Result<&Path> {
        if !self.flushes.is_empty() {
            return Err(io::Error::other(
                "its flushes are counted, and a process can have only one tracer: set count_flushes_flag to 0",
            ));
        }
        Ok(&self.node(id)?.folder)
    }

    /// Describes traffic from a server of this host that the proxy's faults do not affect, if there is any.
    pub(crate) fn find_bypass(&self) -> Option<String> {
        self.proxy.as_ref()?.find_bypass(&self.listens)
    }

    pub(crate) fn poll(&self) -> ServerPoll {
        self.search_descendants();
        let bytes =
            |proxy: &Proxy| ReplicaId::all(self.listens.len()).map(|id| proxy.bytes_from(id)).collect();
        ServerPoll {
            nodes: self.nodes.iter().map(|node| node.id).collect(),
            bytes: self.proxy.as_ref().map(bytes).unwrap_or_default(),
            flushes: self.flushes.iter().map(FlushCounter::count).collect(),
            ended: Vec::new(),
        }
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        let supervised: Vec<_> =
            self.processes.all().into_iter().flat_map(|(_, child)| descendants(child)).collect();
        for error in self.nodes.iter().filter_map(|node| end_strays(node, &supervised).err()) {
            notices::print(format_args!("warning: a process was left running: {error}"));
        }
    }
}

/// Returns the path of a node's flush log. It is next to the node's folder, which belongs to the server.
fn flush_log_path(node: &Node) -> PathBuf {
    node.folder.with_extension("flushes")
}
