//! Observations of a cluster's behaviour during a measurement, beyond cost and latency. The advice rules read them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::TimingUsed;

/// The cluster of a measured phase, or of one combination in virtual time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ClusterConduct {
    /// The number of times that the cluster entered a new view (term), although no injected fault required it.
    pub view_changes: u64,
    /// Submissions that were sent on to another replica, or again to the same one.
    pub resubmissions: u64,
    /// The replica that led in the end; none if there is no leader.
    pub leader: Option<u32>,
    /// Failure-detection times in force.
    pub timing: TimingUsed,
    /// The round-trip time of the slowest link as configured, in nanoseconds; 0 without delays.
    pub round_trip_ns_max: f64,
    /// The least time over these links from a replica taking a command up until it knows of its commit, in
    /// nanoseconds: the protocol's floor in delays, or where links differ the leader's nearest majority. None
    /// where neither is known.
    pub consensus_floor_ns: Option<f64>,
    /// The round-trip time between clients and the leader, in nanoseconds.
    pub client_round_trip_ns: f64,
    /// Each replica, in order of id.
    pub replicas: Vec<ReplicaConduct>,
}

/// The behaviour of one replica.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ReplicaConduct {
    /// Messages of all kinds that it sent.
    pub messages: u64,
    /// Their bytes.
    pub bytes: u64,
    /// Flushes of its log.
    pub syncs: u64,
    /// The number of deliveries by which it lagged behind the most advanced replica, averaged over all samples.
    pub behind_commands: f64,
}
