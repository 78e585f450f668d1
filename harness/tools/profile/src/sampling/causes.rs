//! Attributes counted events to functions. It counts all allocations, messages, flush requests and signatures, and
//! samples the stacks of some of them.

use std::cell::Cell;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering::Relaxed, Ordering::SeqCst};

use protocol_core::{Caused, ignore_causes, locked, watch_causes};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::ticks::Tick;
use super::{Lines, Named, Stack};

/// A kind of event that is counted in addition to CPU time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Counted {
    /// Allocations on the heap.
    Allocations,
    /// Allocated bytes.
    AllocatedBytes,
    /// Messages to peers, one for each receiver.
    Messages,
    /// Flushes of a log that were asked for.
    Flushes,
    /// Signatures and authentication codes, made or checked at once.
    Signatures,
}

impl Counted {
    /// All kinds of counted events.
    pub const ALL: [Counted; 5] = [
        Counted::Allocations,
        Counted::AllocatedBytes,
        Counted::Messages,
        Counted::Flushes,
        Counted::Signatures,
    ];
}

/// The initial sampling interval of each kind of event. Frequent kinds are sampled less often.
const FIRST_EVERY: [u64; 4] = [32, 8, 1, 4];
/// The sampling rate halves after this many samples.
const LOOKS: u64 = 500;
/// The maximum number of frames kept of a stack.
const DEEPEST: usize = 128;

/// Whether a `Causes` is active in this process.
static TAKEN: AtomicBool = AtomicBool::new(false);
static KINDS: [Kind; 4] = [const { Kind::new() }; 4];
static LOOKED: Mutex<Vec<Look>> = Mutex::new(Vec::new());

thread_local! {
    /// Whether this thread is taking a sample. Sampling allocates too, and must not recurse.
    static LOOKS_NOW: Cell<bool> = const { Cell::new(false) };
}

/// The counters of one kind of event.
struct Kind {
    all: AtomicU64,
    bytes: AtomicU64,
    looks: AtomicU64,
    /// The mean number of events per sample.
    every: AtomicU64,
    /// The number of events until the next sample.
    left: AtomicI64,
}

impl Kind {
    const fn new() -> Kind {
        Kind {
            all: AtomicU64::new(0),
            bytes: AtomicU64::new(0),
            looks: AtomicU64::new(0),
            every: AtomicU64::new(1),
            left: AtomicI64::new(1),
        }
    }

    /// Counts an event. If it is to be sampled, returns the number of events that the sample represents. The interval
    /// is pseudo-random, because replicas produce events in a fixed order.
    fn counts(&self, bytes: u64) -> Option<u64> {
        let all = self.all.fetch_add(1, Relaxed);
        self.bytes.fetch_add(bytes, Relaxed);
        if self.left.fetch_sub(1, Relaxed) != 1 {
            return None;
        }
        let stands_for = self.every.load(Relaxed);
        if (self.looks.fetch_add(1, Relaxed) + 1).is_multiple_of(LOOKS) {
            self.every.fetch_add(self.every.load(Relaxed), Relaxed);
        }
        let mixed = (all + 1).wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 33;
        self.left.store(1 + (mixed % (2 * self.every.load(Relaxed) - 1)) as i64, Relaxed);
        Some(stands_for)
    }
}

/// A sampled event with its stack.
struct Look {
    kind: usize,
    /// The number of events that this sample represents.
    stands_for: u64,
    bytes: u64,
    addresses: Vec<usize>,
}

/// Event sampling that runs until it is stopped or dropped. A process can have only one at a time.
pub struct Causes(());

/// The sampled stacks of one kind of event.
#[derive(Clone, Debug)]
pub struct SeenCauses {
    /// The kind of event.
    pub of: Counted,
    /// The total count, including the events that were not sampled.
    pub all: u64,
    /// The sampled stacks, weighted by the count that they represent.
    pub stacks: Vec<Stack>,
    /// The source lines of the stacks' frames.
    pub lines: Lines,
    /// The number of samples, which determines the error of the shares.
    pub looks: u64,
}

impl Causes {
    /// Starts sampling, or returns `None` if events are already being observed.
    pub fn start() -> Option<Causes> {
        if TAKEN.swap(true, SeqCst) {
            return None;
        }
        for (kind, every) in KINDS.iter().zip(FIRST_EVERY) {
            for count in [&kind.all, &kind.bytes, &kind.looks] {
                count.store(0, Relaxed);
            }
            kind.every.store(every, Relaxed);
            kind.left.store(every as i64, Relaxed);
        }
        let watching = Causes(());
        watch_causes(look).then_some(watching)
    }

    /// Stops sampling, and returns the results for each kind of event that has samples.
    pub fn stop(self) -> Vec<SeenCauses> {
        ignore_causes();
        let looks = std::mem::take(&mut *locked(&LOOKED));
        let totals: Vec<[u64; 2]> =
            KINDS.iter().map(|kind| [kind.all.load(Relaxed), kind.bytes.load(Relaxed)]).collect();
        let mut named = Named::default();
        let mut seen = |of: Counted| {
            let (kind, is_bytes) = match of {
                Counted::Allocations => (0, false),
                Counted::AllocatedBytes => (0, true),
                Counted::Messages => (1, false),
                Counted::Flushes => (2, false),
                Counted::Signatures => (3, false),
            };
            let ticks: Vec<(Tick, u64)> = looks
                .iter()
                .filter(|look| look.kind == kind)
                .map(|look| {
                    let tick = Tick {
                        thread: String::new(),
                        addresses: look.addresses.clone(),
                        begins_where_it_was: false,
                    };
                    (tick, look.stands_for * if is_bytes { look.bytes } else { 1 })
                })
                .collect();
            let looks = ticks.len() as u64;
            let (stacks, lines) = named.stacks(ticks);
            SeenCauses { of, all: totals[kind][usize::from(is_bytes)], stacks, lines, looks }
        };
        Counted::ALL.into_iter().map(&mut seen).filter(|seen| !seen.stacks.is_empty()).collect()
    }
}

impl Drop for Causes {
    fn drop(&mut self) {
        ignore_causes();
        TAKEN.store(false, SeqCst);
    }
}

/// Handles an event. It is called on the stack of the code that causes the event, even inside the allocator.
fn look(what: Caused) {
    // The thread-local variable is gone if the thread is exiting.
    if LOOKS_NOW.try_with(|looks| looks.replace(true)).unwrap_or(true) {
        return;
    }
    let (kind, bytes) = match what {
        Caused::Allocation { bytes } => (0, bytes as u64),
        Caused::Message => (1, 0),
        Caused::Flush => (2, 0),
        _ => (3, 0),
    };
    if let Some(stands_for) = KINDS[kind].counts(bytes) {
        let mut addresses = Vec::with_capacity(DEEPEST);
        backtrace::trace(|frame| {
            addresses.push(frame.ip() as usize);
            addresses.len() < DEEPEST
        });
        locked(&LOOKED).push(Look { kind, stands_for, bytes, addresses });
    }
    LOOKS_NOW.with(|looks| looks.set(false));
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
        let messages = seen.iter().find(|seen| seen.of == Counted::Messages).unwrap();
        // Other tests of this process may send too.
        assert!(messages.all >= 160_000, "{}", messages.all);
        let by = |name: &str| -> u64 {
            let is_it = |stack: &&Stack| stack.frames.iter().any(|frame| frame.function.ends_with(name));
            messages.stacks.iter().filter(is_it).map(|stack| stack.samples).sum()
        };
        let (often, seldom) = (by("sends_often"), by("sends_seldom"));
        assert!(messages.looks > 1_000, "{}", messages.looks);
        assert!((2.0..4.5).contains(&(often as f64 / seldom as f64)), "{often} {seldom}");
        assert!(Causes::start().is_some(), "one after the other");
    }
}
