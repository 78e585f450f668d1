//! Counts heap allocations cheaply enough to stay enabled while latency is measured.
//!
//! A counter shared by all threads would move a cache line between the generator and the cluster with every request.
//! Each thread therefore has its own set of counters, called a lane, and a reader sums the lanes.

// The inner allocator is the system's, or dhat, which wraps the system's and records the callers.
#[cfg(not(feature = "dhat"))]
use std::alloc::System as Inner;
use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::ops::{AddAssign, Sub};
use std::sync::OnceLock;
use std::sync::atomic::{
    AtomicBool, AtomicU64, AtomicUsize,
    Ordering::{Acquire, Relaxed, Release},
};

#[cfg(feature = "dhat")]
use dhat::Alloc as Inner;
use protocol_core::{Caused, caused};

/// The number of lanes that have a single owner. A thread must release its lane explicitly, because a thread-local with
/// a destructor would itself allocate.
const OWN_LANES: usize = 2048;
/// The number of lanes that all later threads share.
const SHARED_LANES: usize = 64;
/// The index of the lane that no reader sums.
const UNCOUNTED_LANE: usize = OWN_LANES + SHARED_LANES;
/// The lane index of a thread that has not counted anything yet.
const NO_LANE: usize = usize::MAX;

static LANES: [Lane; UNCOUNTED_LANE + 1] = [const { Lane::new() }; UNCOUNTED_LANE + 1];
/// The number of threads that were ever assigned a new lane.
static THREADS: AtomicUsize = AtomicUsize::new(0);
/// The indices of released lanes.
static VACANT_LANES: [AtomicUsize; SHARED_LANES] = [const { AtomicUsize::new(NO_LANE) }; SHARED_LANES];
static ARE_FREES_WATCHED: AtomicBool = AtomicBool::new(false);
static WATCHER_OF_FREES: OnceLock<fn(usize)> = OnceLock::new();

thread_local! {
    static THREAD_COUNTERS: ThreadCounters =
        const { ThreadCounters { lane: Cell::new(NO_LANE), allocations: Cell::new(0), bytes: Cell::new(0), freed_bytes_offset: Cell::new(0) } };
}

/// One thread's counters. A lane fills two cache lines, because processors fetch them in pairs.
#[repr(align(128))]
struct Lane {
    allocations: AtomicU64,
    allocated_bytes: AtomicU64,
    freed_bytes: AtomicU64,
}

impl Lane {
    const fn new() -> Self {
        Lane {
            allocations: AtomicU64::new(0),
            allocated_bytes: AtomicU64::new(0),
            freed_bytes: AtomicU64::new(0),
        }
    }
}

/// This thread's lane, and its own counts, which stay exact when the lane is shared.
struct ThreadCounters {
    lane: Cell<usize>,
    allocations: Cell<u64>,
    bytes: Cell<u64>,
    /// The bytes that this thread has freed, minus the freed bytes in its own lane.
    freed_bytes_offset: Cell<u64>,
}

impl ThreadCounters {
    fn lane(&self) -> (&'static Lane, bool) {
        let mut index = self.lane.get();
        if index == NO_LANE {
            index = self.take_lane();
        }
        (&LANES[index], index < OWN_LANES)
    }

    #[cold]
    fn take_lane(&self) -> usize {
        let vacant =
            VACANT_LANES.iter().map(|slot| slot.swap(NO_LANE, Acquire)).find(|&index| index != NO_LANE);
        if let Some(index) = vacant {
            self.freed_bytes_offset.set(LANES[index].freed_bytes.load(Relaxed).wrapping_neg());
        }
        self.lane.set(vacant.unwrap_or_else(|| lane_of(THREADS.fetch_add(1, Relaxed))));
        self.lane.get()
    }
}

/// Releases the lane of the calling thread, which is about to end. Otherwise thousands of short-lived threads would use
/// up the fast lanes.
pub fn release_lane() {
    THREAD_COUNTERS.with(|counters| {
        let index = counters.lane.get();
        if index < OWN_LANES {
            counters.lane.set(OWN_LANES);
            VACANT_LANES.iter().any(|slot| slot.compare_exchange(NO_LANE, index, Release, Relaxed).is_ok());
        }
    });
}

/// Does work of the measurement without counting its use of the heap. Blocks that it keeps must be freed in this way too.
///
/// ```
/// use consensus_bench_common::resources::{CountingAllocator, HeapCounts, without_counting};
///
/// #[global_allocator]
/// static ALLOCATOR: CountingAllocator = CountingAllocator;
///
/// let before = HeapCounts::now();
/// let kept = without_counting(|| std::hint::black_box(vec![0_u8; 1000]));
/// assert_eq!(HeapCounts::now(), before);
/// without_counting(|| drop(kept));
/// assert_eq!(HeapCounts::now(), before);
/// ```
pub fn without_counting<T>(work: impl FnOnce() -> T) -> T {
    THREAD_COUNTERS.with(|counters| {
        let counts = [&counters.allocations, &counters.bytes, &counters.freed_bytes_offset];
        let before = counts.map(Cell::get);
        let lane = counters.lane.replace(UNCOUNTED_LANE);
        let result = work();
        counters.lane.set(lane);
        counts.into_iter().zip(before).for_each(|(count, before)| count.set(before));
        result
    })
}

/// Returns the lane of the `nth` thread that starts counting.
fn lane_of(nth: usize) -> usize {
    if nth < OWN_LANES { nth } else { OWN_LANES + (nth - OWN_LANES) % SHARED_LANES }
}

/// Adds to a counter. A lane with one owner needs no locked instruction, which would cost more than all other work
/// here.
fn add(count: &AtomicU64, amount: u64, is_own: bool) {
    if is_own {
        count.store(count.load(Relaxed).wrapping_add(amount), Relaxed);
    } else {
        count.fetch_add(amount, Relaxed);
    }
}

fn count_allocation(bytes: usize) {
    caused(Caused::Allocation { bytes });
    let bytes = bytes as u64;
    THREAD_COUNTERS.with(|counters| {
        let (lane, is_own) = counters.lane();
        add(&lane.allocations, 1, is_own);
        add(&lane.allocated_bytes, bytes, is_own);
        counters.allocations.set(counters.allocations.get().wrapping_add(1));
        counters.bytes.set(counters.bytes.get().wrapping_add(bytes));
    });
}

/// Has a profiler called with the size of each block that is freed, or with `None` no longer. A process keeps its first watcher.
pub fn watch_frees(watcher: Option<fn(usize)>) {
    ARE_FREES_WATCHED
        .store(watcher.map(|watcher| WATCHER_OF_FREES.get_or_init(|| watcher)).is_some(), Relaxed);
}

#[cold]
fn report_free(bytes: usize) {
    if let Some(watcher) = WATCHER_OF_FREES.get() {
        watcher(bytes);
    }
}

fn count_deallocation(bytes: usize) {
    THREAD_COUNTERS.with(|counters| {
        let (lane, is_own) = counters.lane();
        add(&lane.freed_bytes, bytes as u64, is_own);
        if !is_own {
            counters.freed_bytes_offset.set(counters.freed_bytes_offset.get().wrapping_add(bytes as u64));
        }
    });
}

/// The system's allocator, counted. A binary that wants its heap counted declares it:
///
/// ```
/// use consensus_bench_common::resources::{CountingAllocator, HeapCounts};
///
/// #[global_allocator]
/// static ALLOCATOR: CountingAllocator = CountingAllocator;
///
/// let before = HeapCounts::now().unwrap();
/// let kept = vec![0_u8; 1000];
/// let spent = HeapCounts::now().unwrap() - before;
/// assert_eq!((spent.thread_allocations, spent.thread_allocated_bytes), (1, 1000));
/// drop(kept);
/// ```
///
/// A reallocation counts as an allocation of the new size, as dhat counts it; bytes are those asked
/// for, without what the allocator adds.
#[derive(Debug)]
pub struct CountingAllocator;

#[expect(unsafe_code, reason = "the trait is unsafe; every call is forwarded unchanged")]
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller upholds this function's contract, which is the same as the inner allocator's.
        unsafe { Counting(Inner).alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: as above.
        unsafe { Counting(Inner).alloc_zeroed(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: as above.
        unsafe { Counting(Inner).dealloc(block, layout) }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        // SAFETY: as above.
        unsafe { Counting(Inner).realloc(block, layout, new_size) }
    }
}

/// Another allocator, such as jemalloc or mimalloc, counted like [`CountingAllocator`].
///
/// ```
/// use consensus_bench_common::resources::{Counting, HeapCounts};
/// # use std::alloc::System as MiMalloc;
///
/// #[global_allocator]
/// static ALLOCATOR: Counting<MiMalloc> = Counting(MiMalloc);
///
/// let before = HeapCounts::now().unwrap();
/// drop(std::hint::black_box(vec![1_u8; 1000]));
/// assert_eq!((HeapCounts::now().unwrap() - before).thread_allocated_bytes, 1000);
/// ```
#[derive(Debug)]
pub struct Counting<A>(pub A);

#[expect(unsafe_code, reason = "the trait is unsafe; every call is forwarded unchanged")]
unsafe impl<A: GlobalAlloc> GlobalAlloc for Counting<A> {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller upholds this function's contract, which is the same as the inner allocator's.
        let block = unsafe { self.0.alloc(layout) };
        if !block.is_null() {
            count_allocation(layout.size());
        }
        block
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: as above.
        let block = unsafe { self.0.alloc_zeroed(layout) };
        if !block.is_null() {
            count_allocation(layout.size());
        }
        block
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        if ARE_FREES_WATCHED.load(Relaxed) {
            report_free(layout.size());
        }
        count_deallocation(layout.size());
        // SAFETY: as above; `block` came from the inner allocator.
        unsafe { self.0.dealloc(block, layout) }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        // SAFETY: as above; `block` came from the inner allocator.
        let moved = unsafe { self.0.realloc(block, layout, new_size) };
        if !moved.is_null() {
            count_deallocation(layout.size());
            count_allocation(new_size);
        }
        moved
    }
}

/// The heap counters since the program started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HeapCounts {
    /// The number of allocations by all threads.
    pub allocations: u64,
    /// The bytes allocated by all threads.
    pub allocated_bytes: u64,
    /// The bytes currently allocated. Allocations and frees during the reading may be missed.
    pub live_bytes: u64,
    /// The number of allocations by the calling thread.
    pub thread_allocations: u64,
    /// The bytes allocated by the calling thread.
    pub thread_allocated_bytes: u64,
}

impl HeapCounts {
    /// Reads all counters, or returns `None` if no [`CountingAllocator`] is installed. It takes a few nanoseconds for
    /// each thread that ever ran.
    pub fn now() -> Option<Self> {
        let (used, of_ending_threads) = match THREADS.load(Relaxed) {
            0 => return None,
            threads => {
                (&LANES[..threads.min(UNCOUNTED_LANE)], (threads <= OWN_LANES).then(|| &LANES[OWN_LANES]))
            }
        };
        let sum = |count: fn(&Lane) -> &AtomicU64| {
            used.iter()
                .chain(of_ending_threads)
                .fold(0_u64, |sum, lane| sum.wrapping_add(count(lane).load(Relaxed)))
        };
        // Read the frees first, so that a block's free is almost never counted without its allocation.
        let freed_bytes = sum(|lane| &lane.freed_bytes);
        let allocated_bytes = sum(|lane| &lane.allocated_bytes);
        let (thread_allocations, thread_allocated_bytes) =
            THREAD_COUNTERS.with(|counters| (counters.allocations.get(), counters.bytes.get()));
        Some(HeapCounts {
            allocations: sum(|lane| &lane.allocations),
            allocated_bytes,
            live_bytes: allocated_bytes.saturating_sub(freed_bytes),
            thread_allocations,
            thread_allocated_bytes,
        })
    }
}

/// One thread's heap counters since it started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ThreadHeapCounts {
    /// The number of allocations.
    pub allocations: u64,
    /// The bytes allocated.
    pub allocated_bytes: u64,
}

impl ThreadHeapCounts {
    /// Reads the calling thread's counters, or returns `None` if no [`CountingAllocator`] is installed. A
    /// single-threaded program has the same counts in every run.
    pub fn now() -> Option<Self> {
        (THREADS.load(Relaxed) > 0).then(|| {
            THREAD_COUNTERS.with(|counters| ThreadHeapCounts {
                allocations: counters.allocations.get(),
                allocated_bytes: counters.bytes.get(),
            })
        })
    }
}

/// Returns the bytes that the calling thread has allocated minus the bytes that it has freed, or `None` if no
/// [`CountingAllocator`] is installed.
pub fn thread_live_bytes() -> Option<i64> {
    let taken = ThreadHeapCounts::now()?.allocated_bytes;
    let freed = THREAD_COUNTERS.with(|counters| match counters.lane() {
        (lane, true) => lane.freed_bytes.load(Relaxed).wrapping_add(counters.freed_bytes_offset.get()),
        (_, false) => counters.freed_bytes_offset.get(),
    });
    Some(taken.wrapping_sub(freed) as i64)
}

impl Sub for ThreadHeapCounts {
    type Output = ThreadHeapCounts;

    fn sub(self, earlier: ThreadHeapCounts) -> ThreadHeapCounts {
        ThreadHeapCounts {
            allocations: self.allocations.saturating_sub(earlier.allocations),
            allocated_bytes: self.allocated_bytes.saturating_sub(earlier.allocated_bytes),
        }
    }
}

impl AddAssign for ThreadHeapCounts {
    fn add_assign(&mut self, more: ThreadHeapCounts) {
        self.allocations += more.allocations;
        self.allocated_bytes += more.allocated_bytes;
    }
}

impl Sub for HeapCounts {
    type Output = HeapSpent;

    /// Returns the heap use between two readings by the same thread.
    fn sub(self, earlier: HeapCounts) -> HeapSpent {
        HeapSpent {
            allocations: self.allocations.saturating_sub(earlier.allocations),
            allocated_bytes: self.allocated_bytes.saturating_sub(earlier.allocated_bytes),
            live_growth_bytes: self.live_bytes.wrapping_sub(earlier.live_bytes) as i64,
            thread_allocations: self.thread_allocations.saturating_sub(earlier.thread_allocations),
            thread_allocated_bytes: self
                .thread_allocated_bytes
                .saturating_sub(earlier.thread_allocated_bytes),
        }
    }
}

/// The heap use between two readings by the same thread.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HeapSpent {
    /// The number of allocations by all threads.
    pub allocations: u64,
    /// The bytes allocated by all threads.
    pub allocated_bytes: u64,
    /// The change in live bytes. It is negative if more was freed than allocated.
    pub live_growth_bytes: i64,
    /// The number of allocations by the reading thread.
    pub thread_allocations: u64,
    /// The bytes allocated by the reading thread.
    pub thread_allocated_bytes: u64,
}

impl HeapSpent {
    /// Returns the number of allocations by all threads except the reading thread. If the load generator took the
    /// readings, this excludes its own allocations.
    pub fn allocations_of_others(&self) -> u64 {
        self.allocations.saturating_sub(self.thread_allocations)
    }

    /// Returns the bytes of the allocations in [`allocations_of_others`](HeapSpent::allocations_of_others).
    pub fn allocated_bytes_of_others(&self) -> u64 {
        self.allocated_bytes.saturating_sub(self.thread_allocated_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_are_none_without_the_counting_allocator() {
        drop(vec![1_u8; 100]);
        assert_eq!((HeapCounts::now(), ThreadHeapCounts::now()), (None, None));
    }

    #[test]
    fn threads_share_lanes_only_once_all_others_are_taken() {
        assert_eq!((lane_of(0), lane_of(OWN_LANES - 1)), (0, OWN_LANES - 1));
        let late: Vec<usize> = (OWN_LANES..OWN_LANES + 3 * SHARED_LANES).map(lane_of).collect();
        assert!(late.iter().all(|&lane| (OWN_LANES..LANES.len()).contains(&lane)));
        assert_eq!(late[0], late[SHARED_LANES]);
    }

    #[test]
    fn difference_has_signed_growth_and_excludes_the_reading_thread() {
        let before = HeapCounts {
            allocations: 10,
            allocated_bytes: 1_000,
            live_bytes: 600,
            thread_allocations: 2,
            thread_allocated_bytes: 50,
        };
        let after = HeapCounts {
            allocations: 17,
            allocated_bytes: 1_900,
            live_bytes: 200,
            thread_allocations: 5,
            thread_allocated_bytes: 350,
        };
        let spent = after - before;
        assert_eq!(spent.live_growth_bytes, -400);
        assert_eq!((spent.allocations_of_others(), spent.allocated_bytes_of_others()), (4, 600));
    }
}
