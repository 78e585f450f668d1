//! The consensus-bench adapter for the sans-IO protocol of [`iroh_gossip`], which builds broadcast trees (PlumTree)
//! over an overlay of partial views (HyParView). Each node runs as a [`Replica`].
//!
//! Papers: Leitão, Pereira, Rodrigues, "Epidemic Broadcast Trees" (SRDS 2007) and "HyParView: a membership
//! protocol for reliable gossip-based broadcast" (DSN 2007).
//!
//! [`Replica`]: protocol_core::Replica

mod messages;
mod replica;

use protocol_core::{
    Change, ClientRule, ClusterSpec, Descriptor, DriverOptions, Family, Floors, LaunchError, Order,
    Particulars, Protocol, Replicas, Role, Timing, Tunable,
};

pub use messages::GossipMessage;
pub use replica::{GossipReplica, GossipSetup};

/// The payload limit: the library's 4,096 bytes per message, minus the overhead of a broadcast (at most 72 bytes) and
/// the command's id.
const MAX_PAYLOAD_BYTES: usize = 4_096 - 72 - 8;

const ACTIVE_VIEW: Tunable = Tunable::linear("active_view_replicas", (2.0, 100.0), 5.0)
    .about("neighbours of each replica, over which updates travel")
    .role(Role::Fanout)
    .trades("how many replicas may fail at once");
const PASSIVE_VIEW: Tunable = Tunable::logarithmic("passive_view_replicas", (2.0, 1_000.0), 30.0)
    .about("replicas that each one keeps as replacements for neighbours")
    .trades("how many replicas may fail at once");
const DISPATCH_DELAY: Tunable = Tunable::linear("dispatch_delay_ms", (0.0, 1_000.0), 5.0)
    .about("how long announcements to neighbours outside the tree wait to be sent together");
const OPTIMIZATION_THRESHOLD: Tunable = Tunable::linear("optimization_threshold_hops", (1.0, 100.0), 7.0)
    .about("hops that a link outside the tree has to save before it becomes part of it");

/// The protocol `plumtree`.
#[derive(Clone, Copy, Debug, Default)]
pub struct Plumtree;

impl Protocol for Plumtree {
    fn descriptor(&self) -> Descriptor {
        Descriptor {
            implementation: "iroh-gossip 0.101.0, its protocol without its network",
            tolerates: |replicas, _| replicas.saturating_sub(1),
            cluster_sizes: (1, 1_000),
            order: Order::Set,
            commit_means: "delivered by every replica that lives and lived when it was sent; in memory, and in \
                           no order",
            floors: |replicas| {
                let depth = tree_depth(replicas, ACTIVE_VIEW.default as usize);
                Floors::without_cryptography(replicas.saturating_sub(1) as f64, depth)
            },
            tunables: &[ACTIVE_VIEW, PASSIVE_VIEW, DISPATCH_DELAY, OPTIMIZATION_THRESHOLD, Timing::HEARTBEAT],
            constraints: &[Timing::WHOLE_HEARTBEAT],
            particulars: Particulars {
                largest_payload_bytes: Some(MAX_PAYLOAD_BYTES),
                forgets_safely: true,
                ..Particulars::default()
            },
            ..Descriptor::new("plumtree", Family::Gossip)
        }
    }

    fn supports(&self, change: &Change) -> bool {
        *change == Change::Leave
    }

    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        let ClusterSpec { timing, settings, seed, .. } = spec;
        let setup = GossipSetup { timing, settings, seed };
        let options =
            DriverOptions { clients: ClientRule::Broadcast, ..DriverOptions::of(&self.descriptor()) };
        Ok(Replicas::new(options, move |boot| Ok(GossipReplica::new(boot, &setup))))
    }
}

/// Returns the minimum number of hops in which an update reaches all replicas, if each has this many neighbours. The
/// origin sends to all of its neighbours, and every other replica to all but the sender.
fn tree_depth(replicas: usize, neighbours: usize) -> f64 {
    let mut reached = 1;
    let mut newest = 1;
    let mut depth = 0;
    while reached < replicas {
        newest *= if depth == 0 { neighbours } else { neighbours - 1 };
        reached += newest;
        depth += 1;
    }
    f64::from(depth)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tree_is_as_deep_as_its_degree_allows() {
        let depths = [1, 2, 6, 7, 26, 27, 100, 106, 107].map(|replicas| tree_depth(replicas, 5));
        assert_eq!(depths, [0.0, 1.0, 1.0, 2.0, 2.0, 3.0, 3.0, 3.0, 4.0]);
    }
}
