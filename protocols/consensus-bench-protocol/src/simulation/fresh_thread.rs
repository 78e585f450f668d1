//! Runs each simulation on its own thread, so that no thread-local state carries over to the next.

use std::cell::Cell;
use std::panic::resume_unwind;

/// The usual stack size of a main thread.
const STACK_BYTES: usize = 8 << 20;

thread_local! {
    static IS_FRESH: Cell<bool> = const { Cell::new(false) };
}

/// Runs `work` on a new thread, waits for it, and propagates its panic.
///
/// `HashMap` and `rand::rng` keep thread-local random state. Two simulations of a library that uses them on the tokio
/// host are therefore equal only if each has a fresh thread. The harness uses a fresh thread for each schedule and each
/// scenario. A test that compares two simulations must call this function.
///
/// # Panics
///
/// Panics if the thread cannot be spawned.
pub fn on_fresh_thread<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    std::thread::scope(|scope| {
        let fresh = || {
            mark_thread_as_fresh();
            work()
        };
        match std::thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, fresh) {
            Ok(thread) => thread.join().unwrap_or_else(|panic| resume_unwind(panic)),
            Err(error) => panic!("the simulation's thread can't be started: {error}"),
        }
    })
}

/// Treats the calling thread as one that [`on_fresh_thread`] has started. It must not have drawn random numbers yet.
#[doc(hidden)]
pub fn mark_thread_as_fresh() {
    IS_FRESH.set(true);
}

/// Returns whether [`on_fresh_thread`] has started the calling thread.
#[doc(hidden)]
pub fn is_on_fresh_thread() -> bool {
    IS_FRESH.get()
}
