//! Samples a run's use of the machine's cores, memory, network and storage.

#[cfg(target_os = "linux")]
mod kernel;
mod reading;
mod resident;
mod sampler;
mod servers;
mod summary;
mod system;

pub use consensus_bench_load::resources::{
    Counting, CountingAllocator, HeapCounts, HeapSpent, ThreadHeapCounts,
};
pub use resident::keep_free_pages;
pub(crate) use resident::{resident_bytes_in_use, use_small_pages, without_resident_memory};
pub(crate) use sampler::Sampler;
pub use summary::within;
pub(crate) use summary::{memory_growth, resource_metrics};

/// The name of the cluster's thread.
pub(crate) const CLUSTER_THREAD: &str = "cluster";
/// The name of the load generator's thread.
pub(crate) const GENERATOR_THREAD: &str = "load";
/// The name of the sampler's thread.
pub(crate) const SAMPLER_THREAD: &str = "sampler";
