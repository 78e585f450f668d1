//! The protocols that this program measures.

use std::sync::Arc;

use consensus_bench::resources::CountingAllocator;
use consensus_bench::suite::Suite;

/// Counts what a commit takes from the heap. `resources::Counting(Jemalloc)` counts another allocator.
#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

pub mod primary_backup;

/// Every protocol, in the order of tables.
pub fn suite() -> Suite {
    Suite::of([
        Arc::new(primary_backup::PrimaryBackup) as Arc<dyn protocol_core::Protocol>,
        // `consensus-bench new --protocol NAME` adds protocols above this line.
    ])
    .expect("each name once")
}
