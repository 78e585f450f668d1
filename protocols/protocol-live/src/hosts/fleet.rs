//! All hosts of a cluster.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use protocol_core::{HostUse, HostsMeasured, ProcessUse, ReplicaId, StorageSpec};

use super::{
    Agent, Host, HostAnswer, HostOrder, HostSpec, LinkMeasurement, NodeKind, clock, connect_host, network,
    unexpected_answer,
};
use crate::ports::PortPartition;

/// The hosts of a cluster. Nodes are assigned to them round-robin.
pub(crate) struct Fleet {
    hosts: Vec<Arc<dyn Host>>,
    /// The display name of each host, or `None` for this machine.
    names: Vec<Option<String>>,
}

/// Hosts that are ready for their nodes.
pub(crate) struct PreparedHosts {
    pub(crate) fleet: Fleet,
    /// The free ports of each host.
    pub(crate) ports: Vec<Vec<u16>>,
    /// The network and disk measurements, if there are several hosts.
    pub(crate) measured: Option<HostsMeasured>,
}

impl Fleet {
    /// Connects to all hosts in parallel and measures them. Each host finds `ports` free ports per node, in a range
    /// that no other host uses.
    pub(crate) fn connect(
        specs: &[HostSpec],
        nodes: usize,
        ports: usize,
        storage: &StorageSpec,
        node_kind: &NodeKind,
        agent: &Agent,
    ) -> io::Result<PreparedHosts> {
        let durable = *storage != StorageSpec::Memory;
        let ports = ports * nodes.div_ceil(specs.len());
        let prepare = |(index, one): (usize, &HostSpec)| {
            let host = connect_host(one, storage, node_kind, agent)?;
            let answer = host.request(HostOrder::Prepare {
                durable,
                ports,
                part: PortPartition::new(index, specs.len() + 1),
            })?;
            Ok((host, answer))
        };
        let prepared: Vec<io::Result<_>> = std::thread::scope(|scope| {
            let running: Vec<_> =
                specs.iter().enumerate().map(|one| scope.spawn(move || prepare(one))).collect();
            let gone = |_| Err(io::Error::other("a thread panicked"));
            running.into_iter().map(|one| one.join().unwrap_or_else(gone)).collect()
        });
        let ours =
            if specs.iter().all(HostSpec::is_local) { None } else { Some(node_kind.program_versions()?) };
        let mut hosts = Vec::new();
        let mut free = Vec::new();
        for (prepared, spec) in prepared.into_iter().zip(specs) {
            let (host, answer) = prepared?;
            let HostAnswer::Ready { ports, has } = answer else { return Err(unexpected_answer(&answer)) };
            if let (Some(theirs), Some(ours)) = (has, &ours)
                && theirs != *ours
            {
                return Err(io::Error::other(format!("{} {}", spec.name, theirs.describe_difference(ours))));
            }
            clock::check(&*host).map_err(|error| io::Error::other(format!("{}: {error}", spec.name)))?;
            hosts.push(host);
            free.push(ports);
        }
        let addresses: Vec<SocketAddr> =
            specs.iter().zip(&free).map(|(spec, ports)| SocketAddr::new(spec.address, ports[0])).collect();
        let names = specs.iter().map(|spec| (!spec.is_local()).then(|| spec.name.clone())).collect();
        let fleet = Fleet { hosts, names };
        let measured = network::measure(&fleet.with_addresses(&addresses))?;
        Ok(PreparedHosts { fleet, ports: free, measured })
    }

    fn with_addresses(&self, addresses: &[SocketAddr]) -> Vec<(Arc<dyn Host>, SocketAddr)> {
        self.hosts.iter().cloned().zip(addresses.iter().copied()).collect()
    }

    /// Measures the link from each host to the next, using the free ports in `addresses`.
    pub(crate) fn measure_links(&self, addresses: &[SocketAddr]) -> io::Result<Vec<LinkMeasurement>> {
        network::measure_links(&self.with_addresses(addresses))
    }

    /// Returns the host of a node.
    pub(crate) fn host(&self, id: ReplicaId) -> &dyn Host {
        &*self.hosts[id.index() % self.hosts.len()]
    }

    /// Returns every host with its index.
    pub(crate) fn all(&self) -> impl Iterator<Item = (usize, &dyn Host)> {
        self.hosts.iter().map(|host| &**host).enumerate()
    }

    /// Returns those of `ports` that are free on all hosts.
    pub(crate) fn free_everywhere(&self, mut ports: Vec<u16>) -> io::Result<Vec<u16>> {
        for (_, host) in self.all() {
            let answer = host.request(HostOrder::Free(ports))?;
            let HostAnswer::Ports(free) = answer else { return Err(unexpected_answer(&answer)) };
            ports = free;
        }
        Ok(ports)
    }

    /// Returns the busy CPU time of each remote host.
    pub(crate) fn host_use(&self) -> Vec<HostUse> {
        let of = |(host, name): (&Arc<dyn Host>, &Option<String>)| {
            let name = name.clone()?;
            match host.request(HostOrder::Busy) {
                Ok(HostAnswer::Busy(Some(busy_ns))) => Some(HostUse { name, busy_ns }),
                _ => None,
            }
        };
        self.hosts.iter().zip(&self.names).filter_map(of).collect()
    }

    /// Returns the number of usable cores of each remote host.
    pub(crate) fn cores(&self) -> Vec<(String, usize)> {
        let of = |(host, name): (&Arc<dyn Host>, &Option<String>)| match host.request(HostOrder::Cores) {
            Ok(HostAnswer::Cores(cores)) => Some((name.clone()?, cores)),
            _ => None,
        };
        self.hosts.iter().zip(&self.names).filter_map(of).collect()
    }

    /// Returns the resource usage of the processes of all nodes.
    pub(crate) fn processes(&self) -> Vec<ProcessUse> {
        let used = self.hosts.iter().filter_map(|host| match host.request(HostOrder::Use) {
            Ok(HostAnswer::Use(used)) => Some(used),
            _ => None,
        });
        used.flatten().collect()
    }
}
