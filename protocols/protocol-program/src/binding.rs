//! Pins a simulation's thread and its child process to one core. They never run at the same time, and waking a process
//! on another, idle core takes several times as long as a round, especially in a virtual machine.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};

use protocol_core::locked;

/// The number of threads that are bound to each core.
static THREADS_PER_CORE: Mutex<BTreeMap<usize, usize>> = Mutex::new(BTreeMap::new());

thread_local! {
    /// The binding that all simulations on this thread share.
    static THREAD_BINDING: RefCell<Weak<CoreBinding>> = const { RefCell::new(Weak::new()) };
}

/// A guard that binds a thread to a core until it is dropped. Processes that the thread starts meanwhile stay on that
/// core.
pub(crate) struct CoreBinding {
    pub(crate) core: usize,
    release: Box<dyn Fn() + Send + Sync>,
}

impl CoreBinding {
    /// Binds the calling thread, or returns `None` if the system does not support that.
    pub(crate) fn for_current_thread() -> Option<Arc<CoreBinding>> {
        THREAD_BINDING.with_borrow_mut(|own| {
            let binding = own.upgrade().or_else(|| CoreBinding::new().map(Arc::new))?;
            *own = Arc::downgrade(&binding);
            Some(binding)
        })
    }

    /// Takes the allowed core with the fewest bound threads, and prefers the core that the scheduler chose.
    #[cfg(target_os = "linux")]
    fn new() -> Option<CoreBinding> {
        use rustix::thread::{CpuSet, gettid, sched_getaffinity, sched_getcpu, sched_setaffinity};
        let allowed = sched_getaffinity(None).ok()?;
        let current = sched_getcpu();
        let thread = gettid();
        let mut bound = locked(&THREADS_PER_CORE);
        let cores = (0..CpuSet::MAX_CPU).filter(|&core| allowed.is_set(core));
        let core = cores.min_by_key(|core| (bound.get(core).copied().unwrap_or(0), *core != current))?;
        let mut one = CpuSet::new();
        one.set(core);
        sched_setaffinity(None, &one).ok()?;
        *bound.entry(core).or_default() += 1;
        let release = move || sched_setaffinity(Some(thread), &allowed).unwrap_or_default();
        Some(CoreBinding { core, release: Box::new(release) })
    }

    #[cfg(not(target_os = "linux"))]
    fn new() -> Option<CoreBinding> {
        None
    }
}

impl Drop for CoreBinding {
    fn drop(&mut self) {
        (self.release)();
        locked(&THREADS_PER_CORE).entry(self.core).and_modify(|threads| *threads -= 1);
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn affinity_is_restored_when_the_last_binding_drops() {
        let cores = || rustix::thread::sched_getaffinity(None).unwrap().count();
        let before = cores();
        let first = CoreBinding::for_current_thread().unwrap();
        let second = CoreBinding::for_current_thread().unwrap();
        drop(first);
        assert_eq!(cores(), 1);
        drop(second);
        assert_eq!(cores(), before);
    }
}
