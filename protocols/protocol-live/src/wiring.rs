//! Assigns the addresses at which the nodes of a cluster reach each other through the proxy of each host.
//!
//! A node is given ports on its own machine instead of its peers' addresses. The host's proxy forwards each of these
//! ports to the corresponding peer, on the same host or on another.

use std::net::{IpAddr, Ipv4Addr};

use protocol_core::ReplicaId;
use protocol_data_plane::node::Peer;
use protocol_data_plane::service::Wiring;
use serde::{Deserialize, Serialize};

/// The address and ports on which a node listens for its peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ListenAddress {
    pub(crate) address: IpAddr,
    pub(crate) ports: Vec<u16>,
}

/// A forwarding rule of a proxy, from a local port to a port of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PortForward {
    /// The port on the proxy's own machine.
    pub(crate) at: u16,
    /// The node that uses this rule, or `None` if all nodes do and the proxy has to identify the one that connects.
    pub(crate) from: Option<ReplicaId>,
    /// The node to which connections are forwarded.
    pub(crate) to: ReplicaId,
    /// The address of that node.
    pub(crate) address: IpAddr,
    pub(crate) port: u16,
    /// A text to find in the first bytes of a connection, and its replacement of the same length. This is for products
    /// that announce their own address in a handshake.
    pub(crate) greeting: Option<(String, String)>,
}

/// Returns the number of forwarding rules that a cluster needs, with `lanes` peer ports per node.
pub(crate) fn count_forwards(wiring: Wiring, nodes: usize, lanes: usize) -> usize {
    match wiring {
        Wiring::Direct => 0,
        Wiring::OneAddress => nodes * lanes,
        Wiring::OwnAddresses => nodes * (nodes - 1) * lanes,
    }
}

/// Returns the peers' real addresses, for a cluster without a proxy.
pub(crate) fn wire_directly(nodes: &[ListenAddress]) -> Vec<Peer> {
    let peer = |(id, node): (ReplicaId, &ListenAddress)| Peer {
        id,
        host: node.address.to_string(),
        ports: node.ports.clone(),
    };
    ReplicaId::all(nodes.len()).zip(nodes).map(peer).collect()
}

/// Returns each node's list of peers, and the forwarding rules. The ports in `free` must be free on all hosts.
pub(crate) fn wire_through_proxy(
    wiring: Wiring,
    nodes: &[ListenAddress],
    free: &[u16],
) -> (Vec<Vec<Peer>>, Vec<PortForward>) {
    let ids = || ReplicaId::all(nodes.len());
    let mut free = free.iter().copied();
    let mut doors = Vec::new();
    let mut open = |from: Option<ReplicaId>, to: ReplicaId| -> Vec<u16> {
        let ListenAddress { address, ports } = &nodes[to.index()];
        let behind = ports.iter().zip(free.by_ref()).map(|(&port, at)| {
            doors.push(PortForward { at, from, to, address: *address, port, greeting: None });
            at
        });
        behind.collect()
    };
    let known: Vec<Vec<Vec<u16>>> = if wiring == Wiring::OneAddress {
        let all: Vec<Vec<u16>> = ids().map(|to| open(None, to)).collect();
        vec![all; nodes.len()]
    } else {
        let own = |id: ReplicaId| nodes[id.index()].ports.clone();
        let mut seen_by =
            |from| ids().map(|to| if from == to { own(to) } else { open(Some(from), to) }).collect();
        ids().map(&mut seen_by).collect()
    };
    for forward in &mut doors {
        if let Some(from) = forward.from {
            // The greeting must name the port at which the receiver reaches the sender.
            let greeter = from.index();
            let greeted = forward.to.index();
            let lane = nodes[greeted].ports.iter().position(|&port| port == forward.port).unwrap_or(0);
            let finds_at = known[greeted][greeter][lane];
            forward.greeting = Some((format!(":{}", nodes[greeter].ports[lane]), format!(":{finds_at}")));
        }
    }
    let peer = |(id, ports): (ReplicaId, Vec<u16>)| Peer { id, host: Ipv4Addr::LOCALHOST.to_string(), ports };
    (known.into_iter().map(|seen| ids().zip(seen).map(peer).collect()).collect(), doors)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns two nodes on separate hosts, with two ports each.
    fn nodes() -> [ListenAddress; 2] {
        let node =
            |last, ports: [u16; 2]| ListenAddress { address: [10, 0, 0, last].into(), ports: ports.into() };
        [node(1, [11, 12]), node(2, [21, 22])]
    }

    fn ports(peers: &[Peer]) -> Vec<&[u16]> {
        assert!(peers.iter().all(|peer| peer.host == "127.0.0.1"));
        peers.iter().map(|peer| &peer.ports[..]).collect()
    }

    #[test]
    fn nodes_with_one_address_share_proxy_ports() {
        let free: Vec<u16> = (90..90 + count_forwards(Wiring::OneAddress, 2, 2) as u16).collect();
        let (peers, doors) = wire_through_proxy(Wiring::OneAddress, &nodes(), &free);
        assert_eq!(peers[0], peers[1]);
        assert_eq!(ports(&peers[0]), [&[90, 91][..], &[92, 93]]);
        assert_eq!((doors.len(), doors[2].at, doors[2].from, doors[2].port), (4, 92, None, 21));
        assert_eq!(doors[2].address, nodes()[1].address);
    }

    #[test]
    fn greeting_is_rewritten_to_the_port_the_receiver_knows() {
        let free: Vec<u16> = (90..90 + count_forwards(Wiring::OwnAddresses, 2, 2) as u16).collect();
        let (peers, doors) = wire_through_proxy(Wiring::OwnAddresses, &nodes(), &free);
        assert_eq!(ports(&peers[0]), [&[11, 12][..], &[90, 91]]);
        assert_eq!(ports(&peers[1]), [&[92, 93][..], &[21, 22]]);
        // Node 0 announces its own second port, which node 1 knows as 93.
        let second = &doors[1];
        assert_eq!((second.from, second.to, second.port), (Some(ReplicaId(0)), ReplicaId(1), 22));
        assert_eq!(second.greeting, Some((":12".into(), ":93".into())));
    }

    #[test]
    fn without_a_proxy_peers_use_host_addresses() {
        assert_eq!(wire_directly(&nodes())[1].host, "10.0.0.2");
        assert_eq!(wire_directly(&nodes())[1].ports, [21, 22]);
    }
}
