//! Starts the servers of a cluster on their hosts, or describes the nodes of an externally managed cluster.

use std::hash::{BuildHasher, Hasher, RandomState};
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::SystemTime;

use protocol_core::{CommandId, HostsMeasured, LaunchSpec, Operation, Order, ReplicaId, Settings};
use protocol_data_plane::node::{Node, OWN_SPACE, Peer};
use protocol_data_plane::running::{Access, Running};
use protocol_data_plane::runtime::OwnRuntime;
use protocol_data_plane::service::{Service, Wiring};

use crate::hosts::{Agent, Fleet, HostOrder, HostSpec, NodeKind, PreparedHosts};
use crate::netem::PeerLinks;
use crate::ports::{self, PortPartition};
use crate::servers::{InstalledProduct, ServersSetup};
use crate::wiring::{ListenAddress, PortForward, count_forwards, wire_directly, wire_through_proxy};

/// The number of extra ports to look for, because some may be in use on other hosts.
const SPARE_PORTS: usize = 3;

/// The origin of a cluster.
#[derive(Clone)]
pub(crate) enum Origin {
    /// This process starts the nodes from an installed program.
    Program(InstalledProduct),
    /// The cluster is externally managed.
    Running(Running),
    /// Another process started these nodes.
    Invited(Vec<Node>),
}

/// The parameters for launching a cluster.
pub(crate) struct LaunchPlan {
    pub(crate) service: Arc<dyn Service>,
    pub(crate) origin: Origin,
    pub(crate) hosts: Vec<HostSpec>,
    /// The program that executes orders on remote hosts.
    pub(crate) agent: Agent,
    pub(crate) spec: LaunchSpec,
    /// The number of connections to each node.
    pub(crate) connections: usize,
    /// Whether the proxy is between the nodes.
    pub(crate) is_proxied: bool,
    /// Whether a crash is a graceful shutdown instead of a kill.
    pub(crate) graceful_shutdown: bool,
    /// Whether flushes to storage are counted.
    pub(crate) counts_flushes: bool,
    pub(crate) order: Order,
    pub(crate) operation: fn(CommandId, &Settings) -> Operation,
}

impl LaunchPlan {
    fn uses_proxy(&self) -> bool {
        self.is_proxied && self.service.product().wiring != Wiring::Direct
    }
}

/// The running parts of a cluster. They are stopped in the order of the fields.
pub(crate) struct ClusterResources {
    pub(crate) clients: OwnRuntime,
    /// The hosts and links, if this process started the cluster.
    pub(crate) started: Option<StartedServers>,
}

/// The mechanism that delays, drops and cuts the traffic between nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LinkControl {
    /// The proxy of each host.
    Proxy,
    /// The kernel of each host.
    Kernel,
    /// No mechanism is available, for the given reason.
    Unavailable(String),
}

pub(crate) struct StartedServers {
    pub(crate) fleet: Fleet,
    pub(crate) links: LinkControl,
    pub(crate) measured: Option<HostsMeasured>,
}

/// Starts all processes and listeners of a cluster, and returns them with the cluster's nodes.
pub(crate) fn start(plan: &LaunchPlan) -> io::Result<(ClusterResources, Vec<Node>)> {
    let (started, nodes) = match &plan.origin {
        Origin::Program(installed) => {
            let (started, nodes) = start_servers(plan, installed)?;
            (Some(started), nodes)
        }
        Origin::Running(running) => (None, external_nodes(plan, running)),
        Origin::Invited(nodes) => (None, nodes.clone()),
    };
    Ok((ClusterResources { clients: OwnRuntime::new("clients")?, started }, nodes))
}

fn external_nodes(plan: &LaunchPlan, running: &Running) -> Vec<Node> {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let space = format!("consensus-bench-{:x}-{:x}", std::process::id(), now.as_millis());
    let ids = || ReplicaId::all(running.endpoints.len());
    let peer =
        |(id, (host, port)): (ReplicaId, &(String, u16))| Peer { id, host: host.clone(), ports: vec![*port] };
    let peers: Vec<Peer> = ids().zip(&running.endpoints).map(peer).collect();
    let node = |(id, (host, port)): (ReplicaId, &(String, u16))| Node {
        space: space.clone(),
        access: running.access.clone(),
        ..base_node(plan, id, host.clone(), *port, peers.clone())
    };
    ids().zip(&running.endpoints).map(node).collect()
}

fn base_node(plan: &LaunchPlan, id: ReplicaId, host: String, client: u16, peers: Vec<Peer>) -> Node {
    Node {
        id,
        cluster: 0,
        program: Default::default(),
        folder: Default::default(),
        host,
        client,
        own: Vec::new(),
        other: Vec::new(),
        peers,
        settings: plan.spec.settings.clone(),
        space: OWN_SPACE.into(),
        access: Access::default(),
    }
}

fn start_servers(plan: &LaunchPlan, installed: &InstalledProduct) -> io::Result<(StartedServers, Vec<Node>)> {
    let LaunchPlan { service, spec, hosts, .. } = plan;
    let product = service.product();
    check_hosts(hosts, plan)?;
    let each = 1 + product.peer_ports + product.other_ports;
    let node_kind = NodeKind::Servers(installed.clone());
    let reached = Fleet::connect(hosts, spec.replicas, each, &spec.storage, &node_kind, &plan.agent)?;
    let PreparedHosts { fleet, ports: free, measured } = reached;
    let place = |id: ReplicaId| (id.index() % hosts.len(), id.index() / hosts.len());
    let own = |id: ReplicaId| {
        let (host, turn) = place(id);
        &free[host][turn * each..][..each]
    };
    let ids = || ReplicaId::all(spec.replicas);
    let listens = |id| ListenAddress {
        address: hosts[place(id).0].address,
        ports: own(id)[1..=product.peer_ports].into(),
    };
    let listens: Vec<ListenAddress> = ids().map(listens).collect();
    let (peers, doors) = if plan.uses_proxy() {
        let count = count_forwards(product.wiring, spec.replicas, product.peer_ports);
        let among = ports::find_free(count + SPARE_PORTS, PortPartition::new(hosts.len(), hosts.len() + 1))?;
        let free = fleet.free_everywhere(among)?;
        if free.len() < count {
            return Err(io::Error::other("its hosts have too few free ports in common; try again"));
        }
        wire_through_proxy(product.wiring, &listens, &free)
    } else {
        (vec![wire_directly(&listens); spec.replicas], Vec::new())
    };
    let cluster = RandomState::new().build_hasher().finish();
    let node = |(id, peers): (ReplicaId, Vec<Peer>)| {
        let ports = own(id);
        let host = hosts[place(id).0].address.to_string();
        Node {
            cluster,
            own: ports[1..=product.peer_ports].into(),
            other: ports[1 + product.peer_ports..].into(),
            ..base_node(plan, id, host, ports[usize::from(product.peers_come_as_clients)], peers)
        }
    };
    let nodes: Vec<Node> = ids().zip(peers).map(node).collect();
    let links = if plan.uses_proxy() { LinkControl::Proxy } else { start_netem(plan, &fleet, &listens) };
    if let LinkControl::Unavailable(why) = &links
        && !spec.network.link.is_perfect()
    {
        return Err(io::Error::other(format!(
            "its links can't be configured as the scenario requires: {why}"
        )));
    }
    for (index, host) in fleet.all() {
        let is_here = |id: ReplicaId| place(id).0 == index;
        let setup = ServersSetup {
            nodes: nodes.iter().filter(|node| is_here(node.id)).cloned().collect(),
            listens: listens.iter().map(|node| node.ports.clone()).collect(),
            doors: doors
                .iter()
                .filter(|forward: &&PortForward| forward.from.is_none_or(is_here))
                .cloned()
                .collect(),
            link: plan.uses_proxy().then_some(spec.network.link),
            seed: spec.seed ^ index as u64,
            counts_flushes: plan.counts_flushes,
        };
        host.execute(HostOrder::Servers(Box::new(setup)))?;
    }
    let by_kernel = links == LinkControl::Kernel;
    let measured = measured.map(|measured| HostsMeasured { links_by_kernel: by_kernel, ..measured });
    Ok((StartedServers { fleet, links, measured }, nodes))
}

/// Sets up `tc netem` for nodes that cannot use the proxy. This needs one host per node.
fn start_netem(plan: &LaunchPlan, fleet: &Fleet, nodes: &[ListenAddress]) -> LinkControl {
    if plan.service.product().wiring != Wiring::Direct || !plan.is_proxied {
        return LinkControl::Unavailable(
            "without the proxy the links between nodes can't be controlled; set proxy_flag to 1".into(),
        );
    }
    let no_proxy = "its nodes talk over UDP, which the proxy does not carry";
    if plan.hosts.len() < nodes.len() || nodes.len() < 2 {
        return LinkControl::Unavailable(format!(
            "{no_proxy}, and `tc netem` needs a separate host for each node"
        ));
    }
    let ids = || ReplicaId::all(nodes.len()).zip(nodes);
    let started = ids().try_for_each(|(from, node)| {
        let others = ids().filter(|(to, _)| *to != from);
        let peer_links = PeerLinks {
            from,
            port: node.ports[0],
            to: others.map(|(to, peer)| (to, peer.address, peer.ports[0])).collect(),
            link: plan.spec.network.link,
        };
        fleet.host(from).execute(HostOrder::Ways(Box::new(peer_links)))
    });
    match started {
        Ok(()) => LinkControl::Kernel,
        Err(error) => LinkControl::Unavailable(format!("{no_proxy}, and `tc netem` can't be used: {error}")),
    }
}

/// Checks that the servers can be spread over these hosts.
fn check_hosts(hosts: &[HostSpec], plan: &LaunchPlan) -> io::Result<()> {
    let wiring = plan.service.product().wiring;
    if hosts.len() < 2 || wiring == Wiring::Direct {
        return Ok(());
    }
    if !plan.is_proxied {
        return Err(io::Error::other("nodes on different hosts need the proxy: leave proxy_flag at 1"));
    }
    let same = |(index, one): (usize, &HostSpec)| {
        let address: IpAddr = one.address;
        let other = hosts[..index].iter().find(|other| other.address == address)?;
        Some(format!(
            "{} and {} are the same machine, {address}; list the machine once to run several nodes on it",
            other.name, one.name
        ))
    };
    hosts.iter().enumerate().find_map(same).map_or(Ok(()), |why| Err(io::Error::other(why)))
}
