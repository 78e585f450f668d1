//! Simulations on a thread of their own, so that nothing carries over from one to the next.

use std::cell::Cell;
use std::panic::resume_unwind;

/// The usual stack of a main thread.
const STACK_BYTES: usize = 8 << 20;

thread_local! {
    static IS_FRESH: Cell<bool> = const { Cell::new(false) };
}

/// Does work on a new thread, waits for it, and passes on its panic.
///
/// `HashMap` and `rand::rng` keep their random state in the thread. Two simulations of a library that uses them on the tokio
/// host are therefore equal only if each has a fresh thread. The harness gives one to each schedule and to each scenario.
/// A test that compares two simulations has to call this function.
///
/// # Panics
///
/// Panics if the system refuses another thread.
pub fn on_fresh_thread<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    std::thread::scope(|scope| {
        let fresh = || {
            IS_FRESH.set(true);
            work()
        };
        match std::thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, fresh) {
            Ok(thread) => thread.join().unwrap_or_else(|panic| resume_unwind(panic)),
            Err(error) => panic!("no thread for a simulation: {error}"),
        }
    })
}

/// Returns whether [`on_fresh_thread`] has started the calling thread.
#[doc(hidden)]
pub fn is_on_fresh_thread() -> bool {
    IS_FRESH.get()
}
