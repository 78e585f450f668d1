//! Holds a thread whose library crashes the process, as with an abort or a stack overflow, until the watchdog has reported its
//! schedule. Neither can be caught like a panic, and the process would end without a word on the seed.

use std::cell::Cell;
use std::sync::atomic::{AtomicI32, AtomicU64, Ordering::SeqCst};

thread_local! {
    /// The id of the schedule that this thread runs, or 0.
    static SCHEDULE: Cell<u64> = const { Cell::new(0) };
}

/// The id of the first schedule that has crashed, and then its signal.
static CRASHED: AtomicU64 = AtomicU64::new(0);
static SIGNAL: AtomicI32 = AtomicI32::new(0);

/// Blames the schedule with this id for a crash of the calling thread. The id 0 blames none.
pub(super) fn blame(id: u64) {
    SCHEDULE.set(id);
}

/// Returns the way in which a schedule has crashed, or `None` if it has not.
pub(super) fn cause_in(id: u64) -> Option<&'static str> {
    let signal = SIGNAL.load(SeqCst);
    let (_, cause) = signals::FATAL.into_iter().find(|(one, _)| *one == signal)?;
    (CRASHED.load(SeqCst) == id).then_some(cause)
}

pub(super) use signals::listen;

#[cfg(unix)]
#[expect(unsafe_code, reason = "signal handlers are installed through the C library")]
mod signals {
    use std::sync::OnceLock;

    use libc::c_int;

    use super::*;

    pub(super) const FATAL: [(c_int, &str); 4] = [
        (libc::SIGABRT, "it aborts"),
        (libc::SIGSEGV, "its stack overflows, or it accesses invalid memory"),
        (libc::SIGBUS, "its stack overflows, or it accesses invalid memory"),
        (libc::SIGILL, "it executes an illegal instruction"),
    ];
    /// The seconds for which a thread is held. The watchdog never ends the process if it needs a lock of that thread.
    const HELD_S: u32 = 20;

    /// The dispositions that the signals had before.
    static FORMER: OnceLock<[libc::sigaction; FATAL.len()]> = OnceLock::new();

    /// Starts to hold the threads that crash under a schedule.
    pub(crate) fn listen() {
        FORMER.get_or_init(|| FATAL.map(|(signal, _)| replace_handler(signal)));
    }

    fn replace_handler(signal: c_int) -> libc::sigaction {
        // SAFETY: zeroes are a valid `sigaction`, and `hold` takes no lock and does not allocate.
        unsafe {
            let mut own: libc::sigaction = std::mem::zeroed();
            let mut former: libc::sigaction = std::mem::zeroed();
            own.sa_sigaction = hold as extern "C" fn(c_int) as libc::sighandler_t;
            own.sa_flags = libc::SA_ONSTACK;
            libc::sigaction(signal, &own, &mut former);
            former
        }
    }

    extern "C" fn hold(signal: c_int) {
        let id = SCHEDULE.get();
        if id != 0 {
            if CRASHED.compare_exchange(0, id, SeqCst, SeqCst).is_ok() {
                SIGNAL.store(signal, SeqCst);
            }
            // Another signal ends a sleep early, so one long sleep would not do.
            for _ in 0..HELD_S {
                // SAFETY: this call is safe in a handler.
                unsafe { libc::sleep(1) };
            }
        }
        let former =
            FATAL.iter().zip(FORMER.get().into_iter().flatten()).find(|((one, _), _)| *one == signal);
        // SAFETY: these calls are safe in a handler, and `former` came from the system.
        unsafe {
            match former {
                Some((_, former)) => _ = libc::sigaction(signal, former, std::ptr::null_mut()),
                None => _ = libc::signal(signal, libc::SIG_DFL),
            }
            // After a fault the instruction runs again, and the former handler gets its address.
            if signal == libc::SIGABRT {
                libc::raise(signal);
            }
        }
    }
}

#[cfg(not(unix))]
mod signals {
    pub(super) const FATAL: [(i32, &str); 0] = [];

    pub(crate) fn listen() {}
}
