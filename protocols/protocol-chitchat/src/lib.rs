//! The consensus-bench adapter for [`chitchat`], which implements Scuttlebutt gossip with a phi-accrual failure
//! detector. It runs on the [tokio host](protocol_tokio).
//!
//! Paper: van Renesse, Dumitriu, Gough, Thomas, "Efficient Reconciliation and Flow Control for Anti-Entropy Protocols"
//! (LADIS 2008).

mod node;
mod transport;

use protocol_core::{
    ClientRule, ClusterSpec, Descriptor, DriverOptions, Family, Floors, LaunchError, Order, Particulars,
    Protocol, Replicas, Timing, Tunable,
};

use node::{Node, Setup};

/// The payload limit. A value must fit into one datagram as text, together with the digest of the largest cluster.
const MAX_PAYLOAD_BYTES: usize = 32_000;

const RETENTION: Tunable = Tunable::logarithmic("retention_heartbeats", (10.0, 100_000.0), 20.0)
    .about("heartbeats for which each replica keeps an update and passes it on")
    .trades("memory, and how long a replica can be down and still receive the updates that it missed");

/// The protocol `chitchat`.
#[derive(Clone, Copy, Debug, Default)]
pub struct Chitchat;

impl Protocol for Chitchat {
    fn descriptor(&self) -> Descriptor {
        Descriptor {
            implementation: "chitchat 0.11.2",
            tolerates: |replicas, _| replicas.saturating_sub(1),
            cluster_sizes: (2, 101),
            order: Order::Set,
            commit_means: "delivered by every replica that lives and lived when it was sent; in memory, and in \
                           no order",
            // Updates of all clients share datagrams, so there is no minimum number of messages per update.
            floors: |_| Floors::without_cryptography(0.0, 1.0),
            tunables: &[RETENTION, Timing::HEARTBEAT],
            constraints: &[Timing::WHOLE_HEARTBEAT],
            particulars: Particulars {
                largest_payload_bytes: Some(MAX_PAYLOAD_BYTES),
                forgets_safely: true,
                ..Particulars::default()
            },
            ..Descriptor::new("chitchat", Family::Gossip)
        }
    }

    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        let descriptor = self.descriptor();
        let interval = spec.timing.heartbeat;
        let setup = Setup { interval, retention: interval.mul_f64(spec.settings.get(&RETENTION)) };
        let options = DriverOptions { clients: ClientRule::Broadcast, ..DriverOptions::of(&descriptor) };
        protocol_tokio::replicas(&descriptor, &spec, options, move |port, boot| {
            Node::start(port, boot.id, boot.replicas, setup)
        })
    }
}
