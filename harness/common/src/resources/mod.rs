//! The counters of the heap, and the times of a thread.

mod allocator;

pub use allocator::{
    Counting, CountingAllocator, HeapCounts, HeapSpent, ThreadHeapCounts, release_lane, thread_live_bytes,
    watch_frees, without_counting,
};

/// Returns the nanoseconds that a thread spent on a core and waiting for one, given the text of its `schedstat` file.
pub fn parse_schedstat(text: &str) -> Option<(u64, u64)> {
    let mut numbers = text.split_ascii_whitespace().map(str::parse);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}
