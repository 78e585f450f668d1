//! The resident memory of this process, as the kernel counts it. The allocator instead counts all reserved memory,
//! touched or not.

use consensus_bench_data::metric;
use consensus_bench_data::results::{MemoryLevel, Resource, ScenarioResult};

/// Returns the resident bytes of data after making the allocator release its free pages. Later allocations would otherwise
/// reuse those pages and appear to cost nothing.
pub(crate) fn resident_bytes_in_use() -> Option<u64> {
    release_free_pages();
    #[cfg(target_os = "linux")]
    return super::kernel::anonymous_bytes();
    #[cfg(not(target_os = "linux"))]
    super::system::resident_bytes()
}

/// Keeps the kernel from rounding this process's memory up to huge pages, which it does whenever it has some left.
pub(crate) fn use_small_pages() {
    #[cfg(target_os = "linux")]
    rustix::thread::disable_transparent_huge_pages(true).ok();
}

/// Removes the resident memory from a row whose process may have run other rows, and all that follows from it.
pub(crate) fn without_resident_memory(mut row: ScenarioResult) -> ScenarioResult {
    let mut of_process =
        vec![metric::RSS_BYTES_MAX, metric::RSS_BYTES_ADDED, metric::RESIDENT_BYTES_PER_GROUP];
    if let Some(resources) = &mut row.resources {
        resources.samples.iter_mut().for_each(|sample| sample.rss_bytes = None);
        if resources.memory_growth_of.take_if(|level| *level == MemoryLevel::Rss).is_some() {
            of_process.push(metric::MEMORY_GROWTH_BYTES_PER_S);
            resources
                .bottlenecks
                .retain(|found| found.resource != Resource::Memory || found.unit != "bytes/s");
        }
    }
    row.metrics.retain(|metric| !of_process.iter().any(|key| metric.key.has_quantity_of(key)));
    row
}

/// Makes the allocator return its free pages to the kernel.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[expect(
    unsafe_code,
    reason = "declares a function of glibc that takes no pointer and may be called at any time"
)]
fn release_free_pages() {
    unsafe extern "C" {
        safe fn malloc_trim(pad: usize) -> std::ffi::c_int;
    }
    malloc_trim(0);
}

/// Other allocators have no such call.
#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
fn release_free_pages() {}

/// Makes the allocator keep its free pages for the rest of this process. Work that is repeated then has no page faults
/// after its first run, whose cost varies more than that of the work.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[expect(
    unsafe_code,
    reason = "declares a function of glibc that takes no pointer and may be called at any time"
)]
pub fn keep_free_pages() {
    use std::ffi::c_int;
    const M_TRIM_THRESHOLD: c_int = -1;
    const M_MMAP_THRESHOLD: c_int = -3;
    unsafe extern "C" {
        safe fn mallopt(parameter: c_int, value: c_int) -> c_int;
    }
    mallopt(M_TRIM_THRESHOLD, c_int::MAX);
    // This is the largest threshold that glibc takes.
    mallopt(M_MMAP_THRESHOLD, 32 << 20);
}

/// Does nothing, because other allocators have no such call.
#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
pub fn keep_free_pages() {}
