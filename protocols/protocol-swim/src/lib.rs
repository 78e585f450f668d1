//! The consensus-bench adapter for [`foca`], which implements SWIM membership. Clients' updates are piggybacked on its
//! packets, and each member runs as a [`Replica`].
//!
//! Paper: Das, Gupta, Motivala, "SWIM: Scalable Weakly-consistent Infection-style Process Group Membership
//! Protocol" (DSN 2002).
//!
//! [`Replica`]: protocol_core::Replica

mod identity;
mod packet;
mod replica;
mod updates;

use protocol_core::{
    Change, ClientRule, ClusterSpec, Constraint, Descriptor, DriverOptions, Family, Floors, LaunchError,
    Order, Particulars, Protocol, Replicas, Role, Situation, Timing, Tunable,
};

pub use packet::Packet;
pub use replica::{SwimReplica, SwimSetup};

/// The payload limit: the smallest packet size, minus the longest header (32 bytes), an update's length and a command's
/// id.
const MAX_PAYLOAD_BYTES: usize = PACKET.range.0 as usize - 32 - 2 - 8;

const FANOUT: Tunable = Tunable::linear("gossip_fanout_replicas", (1.0, 100.0), 3.0)
    .about("number of peers that each member gossips to at every heartbeat")
    .role(Role::Fanout);
const PUSH: Tunable = Tunable::flag("push_flag", false)
    .about("1: new updates are passed on at once, not only with the next gossip");
const PACKET: Tunable = Tunable::logarithmic("max_packet_bytes", (1_400.0, 65_507.0), 1_400.0)
    .about("size of a packet, at most; updates that don't fit wait for the next");
const SUSPICION: Tunable = Tunable::linear("suspicion_periods", (1.0, 20.0), 4.0)
    .about("periods until a suspect is declared failed, times log10 of the cluster's size")
    .trades("time to detect a failed member, and rate of false suspicions");
const FREQUENT_ANNOUNCEMENTS: Tunable = Tunable::flag("frequent_announcements_flag", false)
    .about("1: members announce themselves every 10 probe periods; 0: every 30, and every 65 to members that are down")
    .trades("how soon the sides of a healed partition find each other");

/// A member that is probed more often than it gossips would be considered failed before its news could spread.
const PROBES_AFTER_GOSSIP: Constraint = Constraint {
    says: "election_max_ms > heartbeat_ms",
    broken: |Situation { timing, .. }| {
        (timing.election_max <= timing.heartbeat).then(|| {
            format!(
                "election_max_ms (the probe interval) is {:?}, and has to be longer than heartbeat_ms (the \
                 gossip interval), which is {:?}",
                timing.election_max, timing.heartbeat
            )
        })
    },
};

/// The protocol `swim`.
#[derive(Clone, Copy, Debug, Default)]
pub struct Swim;

impl Protocol for Swim {
    fn descriptor(&self) -> Descriptor {
        Descriptor {
            implementation: "foca 2.0.0",
            tolerates: |replicas, _| replicas.saturating_sub(1),
            cluster_sizes: (1, 1_000),
            order: Order::Set,
            commit_means: "delivered by every replica that lives and lived when it was sent; in memory, and in \
                           no order",
            // Updates of all clients share packets, so there is no minimum number of messages per update.
            floors: |replicas| Floors::without_cryptography(0.0, if replicas > 1 { 1.0 } else { 0.0 }),
            tunables: &[
                FANOUT,
                PUSH,
                PACKET,
                SUSPICION,
                Timing::HEARTBEAT,
                Timing::ELECTION_MAX,
                FREQUENT_ANNOUNCEMENTS,
            ],
            constraints: &[Timing::WHOLE_HEARTBEAT, PROBES_AFTER_GOSSIP],
            particulars: Particulars {
                largest_payload_bytes: Some(MAX_PAYLOAD_BYTES),
                forgets_safely: true,
                ..Particulars::default()
            },
            ..Descriptor::new("swim", Family::Gossip)
        }
    }

    fn supports(&self, change: &Change) -> bool {
        *change == Change::Leave
    }

    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        let ClusterSpec { timing, settings, seed, .. } = spec;
        let setup = SwimSetup { timing, settings, seed };
        let options =
            DriverOptions { clients: ClientRule::Broadcast, ..DriverOptions::of(&self.descriptor()) };
        Ok(Replicas::new(options, move |boot| Ok(SwimReplica::new(boot, &setup))))
    }
}
