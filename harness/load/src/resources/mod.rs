//! Heap allocation counters.

mod allocator;

pub use allocator::{
    Counting, CountingAllocator, HeapCounts, HeapSpent, ThreadHeapCounts, release_lane, thread_live_bytes,
    watch_frees, without_counting,
};
