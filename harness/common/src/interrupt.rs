//! The request that this process stop as soon as it can.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

static REQUESTED: AtomicBool = AtomicBool::new(false);
static REQUESTED_AT: OnceLock<Instant> = OnceLock::new();
/// The interval at which a wait checks for an interrupt.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Asks this process to stop as soon as it can.
pub fn request() {
    REQUESTED_AT.get_or_init(Instant::now);
    REQUESTED.store(true, Relaxed);
}

/// Returns whether a stop was requested.
pub fn requested() -> bool {
    REQUESTED.load(Relaxed)
}

/// Returns whether a stop was requested more than `grace` ago, so that work has had time to end by itself.
pub fn is_overdue(grace: Duration) -> bool {
    requested() && REQUESTED_AT.get().is_some_and(|at| at.elapsed() > grace)
}

/// Waits for a message for at most `limit`, and for at most `grace` after a stop was requested.
pub fn receive<T>(from: &Receiver<T>, limit: Duration, grace: Duration) -> Result<T, RecvTimeoutError> {
    let started = Instant::now();
    loop {
        let left = limit.saturating_sub(started.elapsed());
        match from.recv_timeout(left.min(POLL_INTERVAL)) {
            Err(RecvTimeoutError::Timeout) if !left.is_zero() && !is_overdue(grace) => {}
            received => return received,
        }
    }
}
