//! What the program takes from the heap.

mod allocator;

pub use allocator::{CountingAllocator, HeapCounts, HeapSpent, ThreadHeapCounts, kept_by_thread};
