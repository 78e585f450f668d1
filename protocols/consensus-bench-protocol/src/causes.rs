//! A hook that lets a profiler see which code sends a message, requests a flush or allocates memory. Without a watcher,
//! the hook costs one load of a value that never changes.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// A counted event, reported at the moment when code causes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Caused {
    /// A message to one peer.
    Message,
    /// A flush of the log.
    Flush,
    /// The creation or verification of signatures or authentication codes.
    Signatures,
    /// A heap allocation.
    Allocation {
        /// The size of the allocation.
        bytes: usize,
    },
}

static IS_WATCHED: AtomicBool = AtomicBool::new(false);
static WATCHER: OnceLock<fn(Caused)> = OnceLock::new();

/// Starts calling `watcher` on the stack of the code that causes each event, including inside the allocator. A process
/// can only ever have one watcher, so this returns `false` if a different one was installed before.
pub fn watch_causes(watcher: fn(Caused)) -> bool {
    let is_it = std::ptr::fn_addr_eq(*WATCHER.get_or_init(|| watcher), watcher);
    IS_WATCHED.store(is_it, Relaxed);
    is_it
}

/// Stops the calls that [`watch_causes`] started. Calls in progress may finish after this function returns.
pub fn ignore_causes() {
    IS_WATCHED.store(false, Relaxed);
}

/// Reports an event to the watcher, if there is one. The drivers and the benchmark's allocator call this.
#[inline]
pub fn caused(what: Caused) {
    if IS_WATCHED.load(Relaxed) {
        notify_watcher(what);
    }
}

#[cold]
fn notify_watcher(what: Caused) {
    if let Some(watcher) = WATCHER.get() {
        watcher(what);
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;
    use crate::replica::{EffectQueues, ReplicaId, SyncToken};

    thread_local! {
        // Other tests cause events too, on their own threads.
        static SEEN: RefCell<Vec<Caused>> = const { RefCell::new(Vec::new()) };
    }

    fn note(what: Caused) {
        SEEN.with_borrow_mut(|seen| seen.push(what));
    }

    #[test]
    fn only_the_first_watcher_sees_effects_while_watching() {
        let mut effects = EffectQueues::<u64, u64>::default();
        effects.send(ReplicaId(1), 0);
        assert!(watch_causes(note));
        effects.broadcast(ReplicaId(0), 3, &0);
        effects.send_after_sync(SyncToken(1), ReplicaId(1), 0);
        effects.sync(SyncToken(1));
        effects.verified(2);
        assert!(!watch_causes(|_| {}), "there is one already");
        effects.sync(SyncToken(2));
        let seen = SEEN.take();
        let of = |what| seen.iter().filter(|one| **one == what).count();
        assert_eq!((of(Caused::Message), of(Caused::Flush), of(Caused::Signatures)), (3, 1, 1));
        ignore_causes();
    }
}
