//! The suite of Simplex, HotStuff, gossipsub and chitchat. They are separate from the other libraries because they add
//! 150 crates, and Simplex needs a newer Rust. The redb log is also here because of its build time.

mod redb_store;

use std::sync::Arc;

use consensus_bench::resources::CountingAllocator;
use consensus_bench::suite::Suite;
use consensus_bench_process::output::use_command;
use protocol_core::{OnStore, Protocol};
use protocol_raft_rs::RaftRs;

pub use redb_store::Redb;

/// Counts the heap allocations of commits, in every bench target and the binary.
#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

/// Returns the suite of these libraries, each listed after a protocol of the main suite with the same guarantee.
pub fn suite() -> Suite {
    use_command("cargo consensus-bench-extra");
    let protocols: [Arc<dyn Protocol>; 6] = [
        Arc::new(protocol_tendermint::Tendermint::SIGNATURES),
        Arc::new(protocol_simplex::Simplex),
        Arc::new(protocol_hotstuff::HotStuff),
        Arc::new(protocol_plumtree::Plumtree),
        Arc::new(protocol_gossipsub::Gossipsub),
        Arc::new(protocol_chitchat::Chitchat),
    ];
    Suite::of(protocols)
        .unwrap_or_else(|error| unreachable!("protocol names must be unique: {error}"))
        // These run only when they are named, because they differ only with logs on disk.
        .knowing("raft-rs", RaftRs)
        .knowing("raft-rs-redb", OnStore::new(RaftRs, Redb))
}
