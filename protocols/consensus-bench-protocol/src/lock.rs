//! Locks that outlast a panic: a replica that fails is a result, and what it left behind is still read.
//!
//! Mutexes come from the standard library, because `Application::log` returns their guard.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Locks a mutex, also if a thread panicked while it held it.
#[inline]
pub fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
