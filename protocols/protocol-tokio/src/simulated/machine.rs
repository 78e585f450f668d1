//! The clock and the random numbers that a simulated replica sees instead of the system's.
//!
//! They apply to one thread, and only while that thread runs the replica. The intercepted functions read them even in
//! signal handlers and while a thread exits, so nothing here allocates, locks or has a destructor.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::time::Duration;

use protocol_core::simulation::is_on_fresh_thread;
use protocol_core::{Time, panics};

/// The start of the monotonic clock. It is not zero, so that a library can subtract from the first instant.
const MONOTONIC_START: Duration = Duration::from_secs(86_400);
/// The wall clock starts on 1 January 2025.
const WALL_CLOCK_START: Duration = Duration::from_secs(1_735_689_600);
/// The number of clock readings in one round beyond which a replica is assumed to be busy-waiting.
const MAX_CLOCK_READS: u32 = 2_000_000;
const BUSY_WAITS: &str = "its library hangs in a busy loop that reads the clock, or on a timer that is always due: \
                          sleep for at least 1 ms in each turn";

thread_local! {
    static THREAD: ThreadState = const {
        ThreadState {
            now: Cell::new(None),
            random: Cell::new(Random::new(0)),
            clock_reads: Cell::new(0),
            is_parking: Cell::new(false),
            requested_wait: Cell::new(None),
            skips_wait: Cell::new(false),
            uncontrolled: Cell::new(None),
        }
    };
}

struct ThreadState {
    /// The time of the replica that this thread runs, or `None` outside of any.
    now: Cell<Option<Time>>,
    /// The replica's random state. Outside a replica, it is the state for a fresh thread.
    random: Cell<Random>,
    clock_reads: Cell<u32>,
    /// Whether tokio has run out of tasks, so that the next wait comes from tokio rather than the library.
    is_parking: Cell<bool>,
    requested_wait: Cell<Option<Duration>>,
    /// Whether the next reading of the monotonic clock shows the end of the requested wait.
    skips_wait: Cell<bool>,
    /// The replica's first operation that the host cannot control, and whether panics were quiet before it.
    uncontrolled: Cell<Option<(&'static str, bool)>>,
}

/// The state of a replica's machine between its rounds.
pub(super) struct Machine {
    now: Time,
    random: Random,
}

/// A stream of random bytes for each size of request.
///
/// Some crates draw a seed once in a process. With a single stream, the first simulation would then differ from all later ones.
#[derive(Clone, Copy)]
struct Random {
    seed: u64,
    draws: [u32; 9],
}

impl Machine {
    pub(super) fn new(seeds: [u64; 2], now: Time) -> Machine {
        Machine { now, random: Random::new(splitmix64(splitmix64(splitmix64(seeds[0]) ^ seeds[1]) ^ now.0)) }
    }

    pub(super) fn seed(&self) -> u64 {
        self.random.seed
    }

    pub(super) fn now(&self) -> Time {
        self.now
    }

    /// Runs `work` on this machine. The error describes an operation of `work` that cannot be simulated.
    pub(super) fn enter<T>(&mut self, now: Time, work: impl FnOnce() -> T) -> Result<T, &'static str> {
        let outside = self.begin(now);
        let outcome = catch_unwind(AssertUnwindSafe(work));
        self.end(outside)?;
        Ok(outcome.unwrap_or_else(|panic| resume_unwind(panic)))
    }

    fn begin(&mut self, now: Time) -> Random {
        self.now = now;
        THREAD.with(|thread| {
            thread.now.set(Some(now));
            thread.clock_reads.set(0);
            thread.requested_wait.set(None);
            thread.random.replace(self.random)
        })
    }

    fn end(&mut self, outside: Random) -> Result<(), &'static str> {
        THREAD.with(|thread| {
            thread.now.set(None);
            self.random = thread.random.replace(outside);
            thread.uncontrolled.take().map_or(Ok(()), |(why, was_quiet)| {
                panics::set_quiet(was_quiet);
                Err(why)
            })
        })
    }
}

/// Returns whether the caller runs inside a simulated replica.
#[inline]
pub fn is_virtual_time() -> bool {
    THREAD.with(|thread| thread.now.get().is_some())
}

/// Returns the time of the wall clock or the monotonic clock, or `None` outside of a replica.
#[inline]
pub(super) fn read_clock(is_wall_clock: bool) -> Option<Duration> {
    THREAD.with(|thread| {
        let mut now = thread.now.get()?;
        thread.clock_reads.set(thread.clock_reads.get().saturating_add(1));
        if thread.clock_reads.get() > MAX_CLOCK_READS {
            note_uncontrolled(BUSY_WAITS);
        }
        if thread.uncontrolled.get().is_some() {
            // The run has already failed, so advance the clock to let it end.
            now = now + Duration::from_secs(1);
            thread.now.set(Some(now));
        }
        if is_wall_clock {
            return Some(WALL_CLOCK_START + Duration::from_nanos(now.0));
        }
        let skipped = thread.requested_wait.get().filter(|_| thread.skips_wait.take());
        Some(MONOTONIC_START + Duration::from_nanos(now.0) + skipped.unwrap_or_default())
    })
}

/// Returns whether this thread's random bytes are drawn from a seed.
pub(super) fn has_seeded_random() -> bool {
    is_virtual_time() || is_on_fresh_thread()
}

/// Passes `length` seeded random bytes to `write`, each with its index.
pub(super) fn draw_random(length: usize, mut write: impl FnMut(usize, u8)) {
    let mut random = THREAD.with(|thread| thread.random.get());
    let size = length.div_ceil(8).min(random.draws.len() - 1);
    random.draws[size] = random.draws[size].wrapping_add(1);
    THREAD.with(|thread| thread.random.set(random));
    let request = splitmix64(random.seed ^ splitmix64(u64::from(random.draws[size]) << 8 | size as u64));
    (0..length).for_each(|index| write(index, splitmix64(request.wrapping_add(index as u64)) as u8));
}

/// Records that the replica performs an operation that cannot be simulated. Returns `false` outside a replica.
pub(super) fn note_uncontrolled(why: &'static str) -> bool {
    THREAD.with(|thread| {
        if thread.now.get().is_some() && thread.uncontrolled.get().is_none() {
            // Silence the panic that may follow, because `why` is more informative than its message.
            thread.uncontrolled.set(Some((why, panics::set_quiet(true))));
        }
        thread.now.get().is_some()
    })
}

pub(super) fn begin_parking() {
    THREAD.with(|thread| thread.is_parking.set(true));
}

pub(super) fn end_parking() {
    THREAD.with(|thread| {
        thread.is_parking.set(false);
        thread.skips_wait.set(false);
    });
}

/// The time-out of a wait.
pub(super) enum Timeout {
    /// A duration. The caller then reads the clock, and waits again unless that much time has passed.
    After(Duration),
    /// A time of the monotonic clock.
    At(Duration),
}

/// Records a timed wait as tokio's wait for its next timer. Returns `false` if the wait comes from the library instead.
pub(super) fn note_wait(timeout: Timeout) -> bool {
    THREAD.with(|thread| {
        let Some(now) = thread.now.get().filter(|_| thread.is_parking.get()) else { return false };
        thread.skips_wait.set(matches!(timeout, Timeout::After(_)));
        thread.requested_wait.set(Some(match timeout {
            Timeout::After(wait) => wait,
            Timeout::At(end) => end.saturating_sub(MONOTONIC_START + Duration::from_nanos(now.0)),
        }));
        true
    })
}

/// Returns the duration of the wait that tokio has requested in this round.
pub(super) fn requested_wait() -> Option<Duration> {
    THREAD.with(|thread| thread.requested_wait.get())
}

/// Returns whether the round is over, because all tasks wait or the replica can't be simulated.
pub(super) fn is_round_over() -> bool {
    THREAD.with(|thread| thread.requested_wait.get().is_some() || thread.uncontrolled.get().is_some())
}

impl Random {
    const fn new(seed: u64) -> Random {
        Random { seed, draws: [0; 9] }
    }
}

/// The output function of SplitMix64 (Steele et al., 2014).
fn splitmix64(value: u64) -> u64 {
    let mut z = value.wrapping_add(0x9E37_79B9_7F4A_7C15);
    z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    z ^ (z >> 31)
}
