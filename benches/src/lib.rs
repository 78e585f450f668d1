//! All protocols as a suite of the harness.

mod cryptography;

use consensus_bench::resources::CountingAllocator;
use consensus_bench::suite::Suite;

/// Counts the heap allocations of commits, in every bench target and the binary.
#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

/// One protocol of each family: Raft, Byzantine, gossip and quorum. Slow bench targets measure these by default.
pub const FAMILIES: [&str; 4] = ["raft-rs", "pbft", "plumtree", "abd"];

/// The default protocols of the bench targets for disks, members and groups.
pub const REFERENCES: [&str; 2] = ["raft-rs", "openraft"];

/// The default protocols of the bench target for Byzantine replicas.
pub const BYZANTINE: [&str; 2] = ["pbft", "tendermint-mac"];

/// Returns the suite of all protocols for the bench targets and the command line, in the order of the tables.
pub fn suite() -> Suite {
    Suite::of(consensus_bench_protocols::all()).and_then(cryptography::with_microbenchmarks).unwrap_or_else(
        |error| unreachable!("protocol names must be unique, and must include every timed protocol: {error}"),
    )
}
