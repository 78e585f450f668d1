//! Heap allocation counters.

mod allocator;

pub use allocator::{
    CountingAllocator, HeapCounts, HeapSpent, ThreadHeapCounts, give_lane_back, kept_by_thread,
};
