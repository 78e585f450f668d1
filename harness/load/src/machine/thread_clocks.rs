//! The CPU clocks of individual threads. The kernel adds a thread's time to the process clock only when the thread
//! leaves its core, at a timer tick, or when the thread's own clock is read.

use std::mem::MaybeUninit;

use nix::time::{ClockId, clock_gettime};
use rustix::fs::{CWD, Mode, OFlags, RawDir, openat};

/// The buffer size, which fits the directory entries of a few dozen threads.
const BUFFER_BYTES: usize = 2_048;

/// Makes the kernel add the time of all threads of this process to the process clock. It does not allocate, because it
/// is called in processes whose allocations are counted.
pub(super) fn refresh_process_clock() {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let Ok(folder) = openat(CWD, c"/proc/self/task", flags, Mode::empty()) else { return };
    let mut buffer = [MaybeUninit::uninit(); BUFFER_BYTES];
    let mut threads = RawDir::new(folder, &mut buffer);
    while let Some(Ok(thread)) = threads.next() {
        let number = thread.file_name().to_str().ok().and_then(|name| name.parse().ok());
        // If the thread has ended, its time is already in the process clock.
        number.map(|thread| clock_gettime(thread_clock_id(thread)));
    }
}

/// Returns the clock id for a kernel thread id, computed as in glibc's `pthread_getcpuclockid`.
fn thread_clock_id(thread: i32) -> ClockId {
    const SCHEDULER: i32 = 2;
    const PER_THREAD: i32 = 4;
    ClockId::from_raw((!thread << 3) | SCHEDULER | PER_THREAD)
}
