//! Locking that ignores poisoning. A replica's panic is a result of the run, and the state that it left must still be
//! readable.
//!
//! Mutexes come from the standard library, because `Application::log` returns their guard.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Locks a mutex, even if a thread panicked while holding it.
#[inline]
pub fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
