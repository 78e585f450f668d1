//! consensus-bench adapter over [`libp2p_gossipsub`] (Vyzovitis et al., "GossipSub: Attack-Resilient Message Propagation
//! in the Filecoin and ETH2.0 Networks", 2020): a swarm of libp2p as a [`Replica`](protocol_core::Replica).

mod frame;
mod replica;
mod transport;

use libp2p_gossipsub::{Config, ConfigBuilder, MessageId, ValidationMode};
use protocol_core::{
    ClientRule, ClusterSpec, Command, Descriptor, DriverOptions, Family, Floors, LaunchError, Order,
    Particulars, Protocol, Replicas, Role, Timing, Tunable,
};

use replica::Node;

/// The library's limit of 65,536 bytes per message, minus space for the topic, the command's id and their lengths.
const LARGEST_PAYLOAD_BYTES: usize = 65_536 - 64;

const MESH_SIZE: Tunable = Tunable::linear("mesh_replicas", (2.0, 100.0), 6.0)
    .about("neighbours to which each replica forwards updates")
    .role(Role::Fanout)
    .trades("how many replicas may fail at once");
const FLOOD_PUBLISH: Tunable = Tunable::flag("flood_publish_flag", true)
    .about("whether a new update goes to all replicas, and not only to the neighbours of its source");

/// The protocol `gossipsub`.
#[derive(Clone, Copy, Debug, Default)]
pub struct Gossipsub;

impl Protocol for Gossipsub {
    fn descriptor(&self) -> Descriptor {
        Descriptor {
            implementation: "libp2p-gossipsub 0.50.1, unsigned",
            tolerates: |replicas, _| replicas.saturating_sub(1),
            cluster_sizes: (2, 101),
            order: Order::Set,
            commit_means: "delivered by every replica that lives and lived when it was sent; in memory, and in \
                           no order",
            floors: |replicas| Floors::without_cryptography(replicas.saturating_sub(1) as f64, 1.0),
            tunables: &[MESH_SIZE, FLOOD_PUBLISH, Timing::HEARTBEAT],
            constraints: &[Timing::WHOLE_HEARTBEAT],
            particulars: Particulars {
                largest_payload_bytes: Some(LARGEST_PAYLOAD_BYTES),
                forgets_safely: true,
                ..Particulars::default()
            },
            ..Descriptor::new("gossipsub", Family::Gossip)
        }
    }

    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        if spec.virtual_time {
            let why = "its library reads the system's clock and random numbers";
            return Err(LaunchError::NotSimulated { protocol: "gossipsub", why });
        }
        let config = config(&spec)?;
        let options =
            DriverOptions { clients: ClientRule::Broadcast, ..DriverOptions::of(&self.descriptor()) };
        Ok(Replicas::new(options, move |boot| Node::new(boot, config.clone(), spec.timing)))
    }
}

/// Builds the library's configuration. The default settings give the library's default mesh size and interval.
fn config(spec: &ClusterSpec) -> Result<Config, LaunchError> {
    let mesh = spec.settings.get(&MESH_SIZE) as usize;
    let interval = spec.timing.heartbeat * 20;
    ConfigBuilder::default()
        .validation_mode(ValidationMode::Anonymous)
        .message_id_fn(|message| {
            MessageId::new(message.data.get(..Command::HEADER_BYTES).unwrap_or_default())
        })
        .heartbeat_initial_delay(interval)
        .heartbeat_interval(interval)
        .flood_publish(spec.settings.get(&FLOOD_PUBLISH) != 0.0)
        .mesh_outbound_min(mesh / 3)
        .mesh_n_low(mesh - 1)
        .mesh_n(mesh)
        .mesh_n_high(mesh * 2)
        .retain_scores(mesh * 2 / 3)
        .build()
        .map_err(|error| LaunchError::Library(error.to_string()))
}
