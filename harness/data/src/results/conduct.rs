//! Observations of a cluster's behaviour during a measurement, beyond cost and latency. The advice rules read them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::TimingUsed;

/// The behaviour of a cluster in a measured phase, or in one combination in virtual time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ClusterConduct {
    /// The number of times that the cluster entered a new view (term), although no injected fault required it.
    pub view_changes: u64,
    /// The number of submissions that were redirected to another replica or retried on the same one.
    pub resubmissions: u64,
    /// The leader at the end; none if there is no leader.
    pub leader: Option<u32>,
    /// The failure-detection times that were used.
    pub timing: TimingUsed,
    /// The round-trip time of the slowest link as configured, in nanoseconds; 0 without delays.
    pub round_trip_ns_max: f64,
    /// The minimum time that the links allow between a replica accepting a command and learning of its commit, in
    /// nanoseconds. It follows from the protocol's floor in message delays or, if the links differ, from the leader's
    /// nearest majority. It is missing if neither is known.
    pub consensus_floor_ns: Option<f64>,
    /// The round-trip time between clients and the leader, in nanoseconds.
    pub client_round_trip_ns: f64,
    /// Each replica, in order of id.
    pub replicas: Vec<ReplicaConduct>,
}

/// The behaviour of one replica.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ReplicaConduct {
    /// The number of messages of all kinds that the replica sent.
    pub messages: u64,
    /// The bytes of those messages.
    pub bytes: u64,
    /// The number of flushes of the replica's log.
    pub syncs: u64,
    /// The number of deliveries by which it lagged behind the most advanced replica, averaged over all samples.
    pub behind_commands: f64,
}
