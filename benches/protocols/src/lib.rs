//! The list of protocols, shared by all programs that run them. To add one, add a dependency in `Cargo.toml` and a line
//! here.

use std::sync::Arc;

use protocol_core::Protocol;

/// Returns every protocol, in the order of the tables.
pub fn all() -> Vec<Arc<dyn Protocol>> {
    vec![
        Arc::new(protocol_raft_rs::RaftRs),
        Arc::new(protocol_openraft::Openraft),
        Arc::new(protocol_omnipaxos::Omnipaxos),
        Arc::new(protocol_pbft::Pbft::MAC),
        Arc::new(protocol_pbft::Pbft::SIGNED),
        Arc::new(protocol_tendermint::Tendermint::CODES),
        Arc::new(protocol_tendermint::Tendermint::SIGNATURES),
        Arc::new(protocol_plumtree::Plumtree),
        Arc::new(protocol_swim::Swim),
        Arc::new(protocol_register::Abd),
        Arc::new(protocol_register::Dynamo),
    ]
}
