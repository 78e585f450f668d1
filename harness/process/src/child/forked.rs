//! Runs work in a copy of this process. Under valgrind, a new program needs seconds to read its symbols, and a copy none.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};

use rustix::process::{Pid, WaitOptions, waitpid};

/// Calls `work` in a copy of this process, waits for the copy, and returns its id. The copy has only the calling thread,
/// so no other thread may hold a lock.
#[expect(
    unsafe_code,
    reason = "only the C library can fork, and its callers are children that have started no thread"
)]
pub fn in_forked_process(work: impl FnOnce()) -> io::Result<u32> {
    // SAFETY: The call takes no pointer, and the copy ends below without returning to the caller.
    let id = unsafe { libc::fork() };
    if id < 0 {
        return Err(io::Error::last_os_error());
    }
    if id == 0 {
        #[cfg(target_os = "linux")]
        rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL)).ok();
        let has_panicked = catch_unwind(AssertUnwindSafe(work)).is_err();
        // SAFETY: The call takes no pointer. It skips the handlers that belong to the original process.
        unsafe { libc::_exit(has_panicked.into()) }
    }
    match rustix::io::retry_on_intr(|| waitpid(Pid::from_raw(id), WaitOptions::empty()))? {
        Some((_, status)) if status.exit_status() == Some(0) => Ok(id.unsigned_abs()),
        _ => Err(io::Error::other("a copy of the process crashed")),
    }
}
