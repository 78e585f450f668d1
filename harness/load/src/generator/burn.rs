//! A deliberate slowdown, which tests whether a slowdown is detected.

use std::time::Instant;

use crate::machine::CpuTimes;

/// Runs a busy loop that the compiler can neither shorten nor remove. It is never inlined, because crates are optimised
/// differently and an iteration must take the same time for every caller.
#[inline(never)]
pub fn burn(iterations: u64) {
    for iteration in 0..iterations {
        std::hint::black_box(iteration);
    }
}

/// Returns the nanoseconds per iteration of `burn`, the loop that slows blocks down deliberately. The result is the
/// fastest of a few tries, in CPU time if the system reports it.
pub fn burn_ns() -> f64 {
    const ITERATIONS: u64 = 2_000_000;
    let timed = |_| {
        let started = Instant::now();
        let before = CpuTimes::now();
        burn(ITERATIONS);
        let spent = CpuTimes::now().zip(before).map(|(now, before)| (now - before).thread_ns as f64);
        spent.unwrap_or(started.elapsed().as_nanos() as f64) / ITERATIONS as f64
    };
    (0..5).map(timed).fold(f64::INFINITY, f64::min)
}
