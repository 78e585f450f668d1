//! Simplex, HotStuff, gossipsub and chitchat as a suite of the harness. They are apart from the other libraries because they
//! bring 150 more crates, and Simplex needs a newer Rust. The log in redb is here for its build time too.

mod redb_store;

use std::sync::Arc;

use consensus_bench::output::use_command;
use consensus_bench::resources::CountingAllocator;
use consensus_bench::suite::Suite;
use protocol_core::{OnStore, Protocol};
use protocol_raft_rs::RaftRs;

pub use redb_store::Redb;

/// Counts what a commit takes from the heap, in every bench target and the binary.
#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

/// Returns these libraries, each after a protocol of the main suite that promises the same.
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
        .unwrap_or_else(|error| unreachable!("the list names each protocol once: {error}"))
        // Found by their names only: they differ with logs on disk alone.
        .knowing("raft-rs", RaftRs)
        .knowing("raft-rs-redb", OnStore::new(RaftRs, Redb))
}
