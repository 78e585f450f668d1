//! The implementation of `Protocol` for server products.

use std::any::Any;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use protocol_core::{
    Cluster, Constraint, Descriptor, FaultModel, Floors, LaunchError, LaunchSpec, Operation, Order,
    Particulars, Protocol, Quorums, Settings, SizeRule, Timing, Tunable, check_size, open_files, patient,
};
use protocol_data_plane::durability::Worth;
use protocol_data_plane::listener::Unknown;
use protocol_data_plane::node::Node;
use protocol_data_plane::running::Running;
use protocol_data_plane::service::{DiskStall, Product, Service, Usual};
use protocol_data_plane::traffic_recorder::{Overheard, overhear};
use protocol_data_plane::tunables::{
    CONNECTIONS, COUNT_FLUSHES, ENDS_IN_ORDER, LIMIT, LIMIT_MB, PROXY, WHOLE_UNITS,
};
use protocol_data_plane::write_mode::MANNERS;

use crate::cluster::LiveCluster;
use crate::hosts::{Agent, HostSpec, Hosts, serve_servers};
use crate::program::{find_program, read_version};
use crate::servers::InstalledProduct;
use crate::short_limits::shortened_in_tests;
use crate::start::{LaunchPlan, Origin};
use crate::wiring::count_forwards;

/// A product whose program was found.
#[derive(Clone)]
pub struct Server {
    service: Arc<dyn Service>,
    name: &'static str,
    origin: Origin,
    /// The agent and the hosts, if the nodes do not run on this machine.
    remote_hosts: Option<(Agent, Arc<Hosts>)>,
    implementation: &'static str,
    /// The description of the installed version of the product.
    product: Product,
    /// The rule for the size of an externally managed cluster.
    size_rule: Option<SizeRule>,
    registers: bool,
    tunables: &'static [Tunable],
    constraints: &'static [Constraint],
}

impl Server {
    /// Finds the product's program, which is `chosen` or else the installed one. The error says how to install it.
    pub fn find(service: Arc<dyn Service>, chosen: Option<&Path>) -> Result<Server, String> {
        let product = service.product();
        let program = find_program(&product, chosen).map_err(|missing| missing.to_string())?;
        crate::check_script(&program.to_string_lossy(), &program)
            .map_err(|why| format!("{} is left out: {why}", product.name))?;
        let version = read_version(service.version(&program)).map_err(|why| {
            format!(
                "{} is left out: {} does not report its version: it {why}",
                product.name,
                program.display()
            )
        })?;
        let implementation = leak_string(format!("{} {version}", product.name));
        let installed = InstalledProduct { service: service.clone(), program, implementation };
        let product = service.product_of(&version);
        Ok(Server::new(service, product, Origin::Program(installed), implementation))
    }

    /// Creates a server from a program whose path and version are already known.
    pub fn of_program(service: Arc<dyn Service>, program: PathBuf, implementation: &'static str) -> Server {
        let product = service.product();
        let installed = InstalledProduct { service: service.clone(), program, implementation };
        Server::new(service, product, Origin::Program(installed), implementation)
    }

    /// Attaches to an externally managed cluster of the product.
    pub fn attach(service: Arc<dyn Service>, running: Running) -> Result<Server, String> {
        // The cluster's operators may have raised the payload limit.
        let product = Product { largest_payload_bytes: None, ..service.product() };
        let name = product.name;
        service.attach(&running.access).map_err(|why| format!("can't attach to {name}: {why}"))?;
        let implementation =
            leak_string(format!("{name}, a running cluster, {} nodes", running.endpoints.len()));
        Ok(Server::new(service, product, Origin::Running(running), implementation))
    }

    fn new(
        service: Arc<dyn Service>,
        product: Product,
        origin: Origin,
        implementation: &'static str,
    ) -> Server {
        let tunables = all_tunables(&product, matches!(origin, Origin::Running(_)), false);
        let constraints: &[Constraint] = match origin {
            Origin::Running(_) => &[],
            _ => Vec::leak([product.constraints, &[WHOLE_UNITS]].concat()),
        };
        let name = product.name;
        let registers = false;
        let size_rule = match &origin {
            Origin::Running(running) => Some(endpoint_size_rule(running.endpoints.len())),
            _ => None,
        };
        Server {
            service,
            name,
            origin,
            remote_hosts: None,
            implementation,
            product,
            size_rule,
            registers,
            tunables,
            constraints,
        }
    }

    /// Downcasts a protocol to a `Server`, or returns `None` if it is not one.
    pub fn behind(protocol: &dyn Protocol) -> Option<&Server> {
        protocol.as_any()?.downcast_ref()
    }

    /// Records the requests of another cluster's clients until `is_over` returns `true`. `ready` is called with the
    /// address that the clients should use instead of the server's.
    /// Also returns the counts of the requests that could not be parsed.
    pub fn overhear(
        &self,
        port: u16,
        server: &str,
        ready: impl FnOnce(SocketAddr),
        is_over: impl Fn() -> bool,
    ) -> io::Result<(Overheard, Unknown)> {
        overhear(&self.service, port, server, Box::new(ready), &is_over)
    }

    /// Returns a variant that uses the servers as read/write registers, and is checked by the results of reads.
    pub fn as_registers(&self, name: &'static str) -> Server {
        let tunables = all_tunables(&self.product, matches!(self.origin, Origin::Running(_)), true);
        Server { name, registers: true, tunables, ..self.clone() }
    }

    /// Returns a variant whose nodes are placed on `hosts` round-robin, where `agent` [starts them](Server::serve).
    /// This has no effect on an externally managed cluster.
    pub fn on_hosts(&self, agent: Agent, hosts: Arc<Hosts>) -> Server {
        Server { remote_hosts: Some((agent, hosts)), ..self.clone() }
    }

    /// Returns the product's name and its program, unless the cluster is externally managed.
    #[doc(hidden)]
    pub fn program(&self) -> Option<(&'static str, &Path)> {
        let Origin::Program(installed) = &self.origin else { return None };
        Some((self.product.name, &installed.program))
    }

    /// Returns whether the cluster is externally managed.
    pub fn runs_already(&self) -> bool {
        matches!(self.origin, Origin::Running(_))
    }

    /// Returns whether an acknowledged write must be on the disks of a majority.
    #[doc(hidden)]
    pub fn promises_disks(&self) -> bool {
        self.service.product().worth == Worth::DisksOfMajority
    }

    /// Returns the limit on requests per second under these settings, or `None` if the cluster is not externally
    /// managed.
    pub fn most_per_s(&self, settings: &Settings) -> Option<f64> {
        self.runs_already().then(|| settings.get(&LIMIT))
    }

    /// Returns the number of files that this process opens at least for a cluster of this size.
    #[doc(hidden)]
    pub fn open_files(&self, replicas: usize, settings: &Settings) -> usize {
        // Each node has a further connection for its status.
        let clients = replicas * (settings.get(&CONNECTIONS) as usize + 1);
        if self.runs_already() || self.remote_hosts.is_some() {
            return clients;
        }
        // The proxy has two sockets for each connection, and every node has a connection to at least one other.
        let proxy = match count_forwards(self.product.wiring, replicas, self.product.peer_ports) {
            listeners @ 1.. if settings.get(&PROXY) >= 0.5 => listeners + 2 * replicas.saturating_sub(1),
            _ => 0,
        };
        // Each node also has a pipe for its output.
        clients + proxy + replicas
    }

    /// Returns the product's reference measurements, if it has any.
    pub fn usual(&self) -> Option<Usual> {
        self.service.usual()
    }

    /// Returns the effect of a stall of the leader's disk on clients, or `None` if that was not tested.
    pub fn on_disk_stall(&self) -> Option<DiskStall> {
        self.service.on_disk_stall()
    }

    /// Returns the name of the library that implements the same protocol.
    pub fn core(&self) -> Option<&'static str> {
        self.service.core()
    }

    /// Runs nodes on this machine as ordered on standard input, until the orders end.
    pub fn serve(&self) -> io::Result<()> {
        match &self.origin {
            Origin::Program(installed) => serve_servers(installed.clone()),
            _ => Err(io::Error::other("this cluster is managed externally")),
        }
    }

    /// Launches a cluster and also returns its client addresses, for use by external load generators.
    pub async fn launch_in_the_open(
        &self,
        spec: LaunchSpec,
    ) -> Result<(Arc<dyn Cluster>, Vec<String>), LaunchError> {
        let cluster = self.launch_live(spec).await?;
        let addresses = cluster.addresses();
        Ok((cluster, addresses))
    }

    async fn launch_live(&self, spec: LaunchSpec) -> Result<Arc<LiveCluster>, LaunchError> {
        check_size(&self.descriptor(), spec.replicas)?;
        let failed = |error: io::Error| LaunchError::Library(error.to_string());
        open_files::reserve(self.open_files(spec.replicas, &spec.settings)).map_err(failed)?;
        let (agent, hosts) = match (&self.remote_hosts, &self.origin) {
            (Some((agent, hosts)), Origin::Program(_)) => (agent.clone(), hosts().map_err(failed)?),
            _ => (Agent::default(), vec![HostSpec::here()]),
        };
        LiveCluster::launch(self.plan(self.origin.clone(), agent, hosts, spec)).await
    }

    fn plan(&self, origin: Origin, agent: Agent, hosts: Vec<HostSpec>, spec: LaunchSpec) -> LaunchPlan {
        let descriptor = self.descriptor();
        LaunchPlan {
            service: self.service.clone(),
            origin,
            hosts,
            agent,
            connections: spec.settings.get(&CONNECTIONS) as usize,
            is_proxied: spec.settings.get(&PROXY) >= 0.5,
            graceful_shutdown: spec.settings.get(&ENDS_IN_ORDER) >= 0.5,
            counts_flushes: spec.settings.get(&COUNT_FLUSHES) >= 0.5,
            order: descriptor.order,
            operation: descriptor.operation,
            spec,
        }
    }
}

#[async_trait]
impl Protocol for Server {
    fn descriptor(&self) -> Descriptor {
        let product = self.product;
        Descriptor {
            name: self.name,
            family: product.family,
            implementation: self.implementation,
            fault_model: FaultModel::Crash,
            tolerates: |replicas, _| replicas.saturating_sub(1) / 2,
            cluster_sizes: match &self.origin {
                Origin::Running(running) => (running.endpoints.len(), running.endpoints.len()),
                _ => (1, self.service.most_nodes()),
            },
            order: match (self.registers, product.worth) {
                (false, _) => product.order,
                (true, Worth::OneNode) => Order::Eventual,
                (true, _) => Order::Reads,
            },
            operation: if self.registers { Operation::on_register } else { Operation::append },
            commit_means: product.commit_means,
            quorums: product.quorums,
            floors: |_| Floors::without_cryptography(0.0, 2.0),
            tunables: self.tunables,
            constraints: self.constraints,
            particulars: Particulars {
                largest_payload_bytes: product.largest_payload_bytes,
                sizes: self.size_rule,
                ..Particulars::default()
            },
        }
    }

    fn promise(&self) -> &'static str {
        let descriptor = self.descriptor();
        let worth = self.service.product().worth;
        let of_worth = match descriptor.order {
            Order::Total => worth.promise(),
            Order::Reads | Order::Eventual => worth.promise_of_registers(),
            Order::Set => None,
        };
        of_worth.unwrap_or(descriptor.promise())
    }

    fn timing(&self, _: Timing, settings: &Settings) -> Timing {
        self.service.timing(settings)
    }

    fn slowest_start(&self) -> Duration {
        patient(shortened_in_tests(self.service.product().slowest_start))
    }

    async fn launch(&self, spec: LaunchSpec) -> Result<Arc<dyn Cluster>, LaunchError> {
        Ok(self.launch_live(spec).await?)
    }

    async fn join(&self, invitation: &str) -> Result<Arc<dyn Cluster>, LaunchError> {
        let unread = |error: serde_json::Error| LaunchError::Library(error.to_string());
        let nodes: Vec<Node> = serde_json::from_str(invitation).map_err(unread)?;
        let settings = nodes.first().map(|node| node.settings.clone()).unwrap_or_default();
        let spec = LaunchSpec { settings, ..LaunchSpec::in_memory(nodes.len()) };
        Ok(LiveCluster::launch(self.plan(Origin::Invited(nodes), Agent::default(), Vec::new(), spec)).await?)
    }

    fn as_any(&self) -> Option<&dyn Any> {
        Some(self)
    }
}

/// Leaks a string. Descriptors live as long as the program, and there are only a few such strings.
fn leak_string(text: String) -> &'static str {
    Box::leak(text.into_boxed_str())
}

/// Returns the rule that tells the user to ask for one replica per endpoint.
fn endpoint_size_rule(endpoints: usize) -> SizeRule {
    SizeRule { rule: leak_string(format!("`--replicas {endpoints}`, one for each endpoint")), fits: |_| true }
}

/// Returns the quorums of a product whose commits and elections need a majority.
pub fn majorities(replicas: usize, _: &Settings) -> Result<Quorums, LaunchError> {
    let majority = replicas / 2 + 1;
    Ok(Quorums::from([("commit", majority), ("election", majority)]))
}

/// Returns all tunables of a product, or of an externally managed cluster of it. The list is leaked, because
/// descriptors live as long as the program and there are only a few products.
fn all_tunables(product: &Product, is_running: bool, registers: bool) -> &'static [Tunable] {
    let of_registers: &[Tunable] =
        if registers { &[Operation::KEYS, Operation::READ_PERCENT, Operation::SKEW] } else { &[] };
    let of_clients: &[Tunable] = if product.manners && !registers { &MANNERS } else { &[] };
    let of_servers: &[Tunable] =
        if is_running { &[LIMIT, LIMIT_MB] } else { &[PROXY, ENDS_IN_ORDER, COUNT_FLUSHES] };
    let of_product = if is_running { &[] } else { product.tunables };
    Vec::leak([&[CONNECTIONS, Operation::SIZES], of_servers, of_product, of_clients, of_registers].concat())
}
