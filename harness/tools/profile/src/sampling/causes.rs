//! Attributes counted events to functions. It counts all allocations, messages, flush requests and signatures, and
//! samples the stacks of some of them.

use std::cell::Cell;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering::Relaxed, Ordering::SeqCst};

use consensus_bench_load::resources::watch_frees;
use consensus_bench_run::measured_part;
use protocol_core::{Caused, ignore_causes, locked, watch_causes};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::tick::Tick;
use super::{SampledLines, Stack, Symbolizer};

/// A kind of event that is counted in addition to CPU time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum CountedEvent {
    /// Allocations on the heap.
    Allocations,
    /// Allocated bytes.
    AllocatedBytes,
    /// Messages to peers, one for each receiver.
    Messages,
    /// Requested flushes of a log.
    Flushes,
    /// Creations or verifications of signatures and authentication codes. A batch counts once.
    Signatures,
}

impl CountedEvent {
    /// All kinds of counted events.
    pub const ALL: [CountedEvent; 5] = [
        CountedEvent::Allocations,
        CountedEvent::AllocatedBytes,
        CountedEvent::Messages,
        CountedEvent::Flushes,
        CountedEvent::Signatures,
    ];
}

/// The initial sampling interval of each kind of event. Frequent kinds are sampled less often.
const INITIAL_INTERVALS: [u64; 4] = [32, 8, 1, 4];
/// A block is short-lived if one of its size is freed, or one of twice its size is allocated, within this many
/// further allocations.
const SHORT_LIFE: u64 = 16;
/// The sampling rate halves after this many samples.
const SAMPLES_PER_HALVING: u64 = 500;
/// The maximum number of frames kept of a stack.
const MAX_FRAMES: usize = 128;

/// Whether a `Causes` is active in this process.
static ACTIVE: AtomicBool = AtomicBool::new(false);
/// Whether events outside measured parts are ignored.
static ONLY_MEASURED: AtomicBool = AtomicBool::new(false);
static COUNTERS: [EventCounter; 4] = [const { EventCounter::new() }; 4];
static SAMPLES: Mutex<Vec<EventSample>> = Mutex::new(Vec::new());

thread_local! {
    /// Whether this thread is taking a sample. Sampling allocates too, and must not recurse.
    static IS_SAMPLING: Cell<bool> = const { Cell::new(false) };
    /// The latest block that this thread has sampled, unless it was freed.
    static FOLLOWED: Cell<Option<FollowedBlock>> = const { Cell::new(None) };
}

/// The counters of one kind of event.
struct EventCounter {
    all: AtomicU64,
    bytes: AtomicU64,
    sample_count: AtomicU64,
    /// The mean number of events per sample.
    interval: AtomicU64,
    /// The number of events until the next sample.
    until_next_sample: AtomicI64,
}

impl EventCounter {
    const fn new() -> EventCounter {
        EventCounter {
            all: AtomicU64::new(0),
            bytes: AtomicU64::new(0),
            sample_count: AtomicU64::new(0),
            interval: AtomicU64::new(1),
            until_next_sample: AtomicI64::new(1),
        }
    }

    /// Counts an event. If it is to be sampled, returns the number of events that the sample represents. The interval
    /// is pseudo-random, because replicas produce events in a fixed order.
    fn count_event(&self, bytes: u64) -> Option<u64> {
        let all = self.all.fetch_add(1, Relaxed);
        self.bytes.fetch_add(bytes, Relaxed);
        if self.until_next_sample.fetch_sub(1, Relaxed) != 1 {
            return None;
        }
        let weight = self.interval.load(Relaxed);
        if (self.sample_count.fetch_add(1, Relaxed) + 1).is_multiple_of(SAMPLES_PER_HALVING) {
            self.interval.fetch_add(self.interval.load(Relaxed), Relaxed);
        }
        let mixed = (all + 1).wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 33;
        self.until_next_sample.store(1 + (mixed % (2 * self.interval.load(Relaxed) - 1)) as i64, Relaxed);
        Some(weight)
    }
}

/// A sampled event with its stack.
struct EventSample {
    kind: usize,
    /// The number of events that this sample represents.
    weight: u64,
    bytes: u64,
    addresses: Vec<usize>,
    /// The stack that freed a short-lived block, or that may have doubled it. It is empty for other events.
    freed_at: Vec<usize>,
}

#[derive(Clone, Copy)]
struct FollowedBlock {
    sample: usize,
    bytes: u64,
    /// The number of allocations before it.
    born: u64,
}

/// The samples of short-lived blocks. The two stacks of a block have its number in place of a thread's name.
pub(crate) struct ShortLived {
    pub(crate) allocated: SeenCauses,
    pub(crate) freed: Vec<Stack>,
}

/// Event sampling that runs until it is stopped or dropped. A process can have only one at a time.
pub(crate) struct Causes(());

/// The sampled stacks of one kind of event.
#[derive(Clone, Debug)]
pub(crate) struct SeenCauses {
    /// The kind of event.
    pub of: CountedEvent,
    /// The total count, including the events that were not sampled.
    pub all: u64,
    /// The sampled stacks, weighted by the count that they represent.
    pub stacks: Vec<Stack>,
    /// The source lines of the stacks' frames.
    pub lines: SampledLines,
    /// The number of samples, which determines the error of the shares.
    pub looks: u64,
}

impl Causes {
    /// Starts sampling, or returns `None` if events are already being observed.
    pub fn start() -> Option<Causes> {
        Causes::start_with(false)
    }

    /// Starts sampling like `start`, but only within measured parts, and with the blocks that are freed.
    pub(crate) fn start_for_measured_parts() -> Option<Causes> {
        Causes::start_with(true).inspect(|_| watch_frees(Some(on_free)))
    }

    fn start_with(only_measured: bool) -> Option<Causes> {
        if ACTIVE.swap(true, SeqCst) {
            return None;
        }
        for (kind, interval) in COUNTERS.iter().zip(INITIAL_INTERVALS) {
            for count in [&kind.all, &kind.bytes, &kind.sample_count] {
                count.store(0, Relaxed);
            }
            kind.interval.store(interval, Relaxed);
            kind.until_next_sample.store(interval as i64, Relaxed);
        }
        ONLY_MEASURED.store(only_measured, SeqCst);
        let watching = Causes(());
        watch_causes(on_event).then_some(watching)
    }

    /// Stops sampling, and returns the results for each kind of event that has samples.
    pub fn stop(self) -> Vec<SeenCauses> {
        self.stop_with_frees().0
    }

    /// Stops sampling like `stop`, and also returns the short-lived blocks.
    pub(crate) fn stop_with_frees(self) -> (Vec<SeenCauses>, ShortLived) {
        ignore_causes();
        watch_frees(None);
        let samples = std::mem::take(&mut *locked(&SAMPLES));
        let totals: Vec<[u64; 2]> =
            COUNTERS.iter().map(|kind| [kind.all.load(Relaxed), kind.bytes.load(Relaxed)]).collect();
        let mut symbolizer = Symbolizer::default();
        let mut seen = |of: CountedEvent, kind: usize| {
            let is_bytes = of == CountedEvent::AllocatedBytes;
            let ticks: Vec<(Tick, u64)> = samples
                .iter()
                .filter(|sample| sample.kind == kind)
                .map(|sample| {
                    let tick = Tick {
                        thread: String::new(),
                        addresses: sample.addresses.clone(),
                        starts_at_interrupt: false,
                        is_unmeasured: false,
                    };
                    (tick, sample.weight * if is_bytes { sample.bytes } else { 1 })
                })
                .collect();
            let looks = ticks.len() as u64;
            let (stacks, lines) = symbolizer.stacks(ticks);
            SeenCauses { of, all: totals[kind][usize::from(is_bytes)], stacks, lines, looks }
        };
        let all = CountedEvent::ALL.into_iter().zip([0, 0, 1, 2, 3]).map(|(of, kind)| seen(of, kind));
        let all = all.filter(|seen| !seen.stacks.is_empty()).collect();
        let blocks = samples.iter().filter(|sample| !sample.freed_at.is_empty()).enumerate();
        let tick = |number: usize, addresses: &[usize]| Tick {
            thread: number.to_string(),
            addresses: addresses.into(),
            ..Tick::default()
        };
        let (stacks, lines) =
            symbolizer.stacks(blocks.clone().map(|(number, one)| (tick(number, &one.addresses), one.weight)));
        let (freed, _) = symbolizer.stacks(blocks.map(|(number, one)| (tick(number, &one.freed_at), 1)));
        let allocated = SeenCauses {
            of: CountedEvent::Allocations,
            all: stacks.iter().map(|stack| stack.samples).sum(),
            looks: stacks.len() as u64,
            stacks,
            lines,
        };
        (all, ShortLived { allocated, freed })
    }
}

impl Drop for Causes {
    fn drop(&mut self) {
        ignore_causes();
        watch_frees(None);
        ACTIVE.store(false, SeqCst);
    }
}

/// Handles an event. It is called on the stack of the code that causes the event, even inside the allocator.
fn on_event(what: Caused) {
    let (kind, bytes) = match what {
        Caused::Allocation { bytes } => (0, bytes as u64),
        Caused::Message => (1, 0),
        Caused::Flush => (2, 0),
        _ => (3, 0),
    };
    unless_sampling(|| {
        // Only the stack tells whether this enlarges the followed block, so the block is followed further.
        if let Some(block) = young_block().filter(|block| bytes == 2 * block.bytes) {
            record_end(block);
        }
        if let Some(weight) = COUNTERS[kind].count_event(bytes) {
            let sample = EventSample { kind, weight, bytes, addresses: own_stack(), freed_at: Vec::new() };
            let mut samples = locked(&SAMPLES);
            if kind == 0 {
                FOLLOWED.set(Some(FollowedBlock {
                    sample: samples.len(),
                    bytes,
                    born: COUNTERS[0].all.load(Relaxed),
                }));
            }
            samples.push(sample);
        }
    });
}

fn on_free(bytes: usize) {
    let Some(block) = young_block().filter(|block| block.bytes == bytes as u64) else { return };
    unless_sampling(|| {
        FOLLOWED.set(None);
        record_end(block);
    });
}

/// Returns the block that this thread follows, unless it is too old to be short-lived.
fn young_block() -> Option<FollowedBlock> {
    FOLLOWED.get().filter(|block| COUNTERS[0].all.load(Relaxed) <= block.born + SHORT_LIFE)
}

fn record_end(block: FollowedBlock) {
    if let Some(sample) = locked(&SAMPLES).get_mut(block.sample) {
        sample.freed_at = own_stack();
    }
}

/// Calls `sample`, unless the event comes from the sampler itself or lies outside the wanted work.
fn unless_sampling(sample: impl FnOnce()) {
    let is_wanted = !ONLY_MEASURED.load(Relaxed) || measured_part::is_running();
    // The thread-local variable is gone if the thread is exiting.
    if is_wanted && !IS_SAMPLING.try_with(|is_sampling| is_sampling.replace(true)).unwrap_or(true) {
        sample();
        IS_SAMPLING.set(false);
    }
}

fn own_stack() -> Vec<usize> {
    let mut addresses = Vec::with_capacity(MAX_FRAMES);
    backtrace::trace(|frame| {
        addresses.push(frame.ip() as usize);
        addresses.len() < MAX_FRAMES
    });
    addresses
}

#[cfg(test)]
mod tests {
    use std::hint::black_box;

    use protocol_core::caused;

    use super::*;

    #[inline(never)]
    fn sends_often() {
        (0..30_000).for_each(|_| caused(black_box(Caused::Message)));
    }

    #[inline(never)]
    fn sends_seldom() {
        (0..10_000).for_each(|_| caused(black_box(Caused::Message)));
    }

    #[test]
    fn events_are_sampled_proportionally_and_counted_in_full() {
        let causes = Causes::start().unwrap();
        assert!(Causes::start().is_none(), "two at once");
        for _ in 0..4 {
            sends_often();
            sends_seldom();
        }
        let seen = causes.stop();
        let messages = seen.iter().find(|seen| seen.of == CountedEvent::Messages).unwrap();
        // Other tests of this process may send too.
        assert!(messages.all >= 160_000, "{}", messages.all);
        let by = |name: &str| -> u64 {
            let is_it = |stack: &&Stack| stack.frames.iter().any(|frame| frame.function.ends_with(name));
            messages.stacks.iter().filter(is_it).map(|stack| stack.samples).sum()
        };
        let often = by("sends_often");
        let seldom = by("sends_seldom");
        assert!(messages.looks > 1_000, "{}", messages.looks);
        assert!((2.0..4.5).contains(&(often as f64 / seldom as f64)), "{often} {seldom}");
        assert!(Causes::start().is_some(), "one after the other");
    }
}
