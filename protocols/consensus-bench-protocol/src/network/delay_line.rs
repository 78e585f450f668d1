//! Holds messages back until they are due, to within tens of microseconds.
//!
//! Tokio's timers have a resolution of one millisecond, which would turn a 0.25 ms link into a 2 ms round trip.
//! Instead, one thread per network waits on a channel with a deadline. It holds numeric keys rather than messages, so
//! that it is compiled once rather than with every adapter.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// A thread that releases keys when they are due. Dropping it ends the thread and discards the remaining keys.
pub(crate) struct DelayLine {
    queue: Option<Sender<(u64, usize)>>,
    thread: Option<JoinHandle<()>>,
}

impl DelayLine {
    /// Starts the thread, which calls `release` with each item at its due time (in nanoseconds since `epoch`).
    #[allow(clippy::disallowed_methods, reason = "a thread of the real-time network, not a replica")]
    pub(crate) fn start(epoch: Instant, release: Box<dyn Fn(usize) + Send>) -> std::io::Result<Self> {
        let (queue, incoming) = channel();
        let thread = std::thread::Builder::new()
            .name("delay-line".into())
            .spawn(move || run(epoch, &incoming, &release))?;
        Ok(DelayLine { queue: Some(queue), thread: Some(thread) })
    }

    /// Holds `item` until `due`.
    pub(crate) fn hold(&self, due: u64, item: usize) {
        if let Some(queue) = &self.queue {
            queue.send((due, item)).ok();
        }
    }
}

impl Drop for DelayLine {
    fn drop(&mut self) {
        self.queue = None;
        // The last handle may be dropped inside `release`, on the line's own thread.
        match self.thread.take() {
            Some(thread) if thread.thread().id() != std::thread::current().id() => {
                thread.join().ok();
            }
            _ => {}
        }
    }
}

fn run(epoch: Instant, incoming: &Receiver<(u64, usize)>, release: &dyn Fn(usize)) {
    minimize_timer_slack();
    // The items are ordered by due time, and then by arrival.
    let mut held: BinaryHeap<Reverse<(u64, u64, usize)>> = BinaryHeap::new();
    let mut sequence = 0;
    loop {
        let now = epoch.elapsed().as_nanos() as u64;
        while let Some(&Reverse((_, _, item))) = held.peek().filter(|Reverse((due, ..))| *due <= now) {
            held.pop();
            release(item);
        }
        let next = match held.peek() {
            Some(Reverse((due, ..))) => {
                let wait = due.saturating_sub(epoch.elapsed().as_nanos() as u64);
                match incoming.recv_timeout(Duration::from_nanos(wait)) {
                    Ok(next) => next,
                    Err(RecvTimeoutError::Timeout) => continue,
                    Err(RecvTimeoutError::Disconnected) => return,
                }
            }
            None => match incoming.recv() {
                Ok(next) => next,
                Err(_) => return,
            },
        };
        for (due, item) in std::iter::once(next).chain(incoming.try_iter()) {
            sequence += 1;
            held.push(Reverse((due, sequence, item)));
        }
    }
}

/// Asks the kernel not to round this thread's sleeps up by its default 50 µs.
fn minimize_timer_slack() {
    #[cfg(target_os = "linux")]
    rustix::thread::set_current_timer_slack(std::num::NonZeroU64::new(1)).ok();
}
