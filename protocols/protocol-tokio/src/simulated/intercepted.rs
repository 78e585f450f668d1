//! Functions of the C library that this crate overrides, so that the linker sends the whole program's calls here.
//!
//! Outside of a simulated replica each one passes its call on unchanged.
#![expect(
    unsafe_code,
    reason = "these are C functions, and take the pointers that their manual pages describe"
)]

use std::ffi::{CStr, c_int, c_long, c_uint, c_void};
use std::sync::atomic::{AtomicPtr, Ordering::Relaxed};
use std::time::Duration;

use libc::{clockid_t, pthread_attr_t, pthread_t, size_t, ssize_t, timespec};

use super::machine::{self, Timeout, is_virtual_time, note_uncontrolled};

const STARTS_THREAD: &str =
    "its library starts a thread, as `spawn_blocking` and `tokio::fs` do too: run that work in a task";
const BLOCKS_THREAD: &str = "its library blocks its thread for some time: use `tokio::time`";
const OPENS_SOCKET: &str = "its library opens a real socket: send its messages through the `Port`";
const FLUSHES_FILE: &str = "its library flushes a real file: write its log through the `Port`";

/// Evaluates to the C library's own function of this name and type.
macro_rules! original {
    ($name:literal as $type:ty) => {{
        static ADDRESS: AtomicPtr<c_void> = AtomicPtr::new(std::ptr::null_mut());
        std::mem::transmute::<*mut c_void, $type>(resolve_symbol($name, &ADDRESS))
    }};
}

#[inline]
fn resolve_symbol(name: &CStr, known: &AtomicPtr<c_void>) -> *mut c_void {
    let mut address = known.load(Relaxed);
    if address.is_null() {
        // SAFETY: the name ends with a null byte.
        address = unsafe { libc::dlsym(libc::RTLD_NEXT, name.as_ptr()) };
        assert!(!address.is_null(), "the C library has no {name:?}");
        known.store(address, Relaxed);
    }
    address
}

/// Sets `errno` and returns -1, as a C function does after an error.
fn fail_with_errno(error: c_int) -> c_int {
    // SAFETY: the pointer is to this thread's `errno`.
    unsafe { *libc::__errno_location() = error };
    -1
}

// SAFETY of all functions below: each has the signature of the function that it replaces, passes its arguments on as they came,
// and uses a pointer only as its caller has to allow.

#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: clockid_t, time: *mut timespec) -> c_int {
    let simulated = match clock {
        libc::CLOCK_MONOTONIC
        | libc::CLOCK_MONOTONIC_RAW
        | libc::CLOCK_MONOTONIC_COARSE
        | libc::CLOCK_BOOTTIME => machine::read_clock(false),
        libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE => machine::read_clock(true),
        _ => None,
    };
    unsafe {
        let Some(now) = simulated else {
            return original!(c"clock_gettime" as unsafe extern "C" fn(clockid_t, *mut timespec) -> c_int)(
                clock, time,
            );
        };
        time.write(timespec { tv_sec: now.as_secs() as _, tv_nsec: now.subsec_nanos().into() });
    }
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut u8, length: size_t, flags: c_uint) -> ssize_t {
    if !machine::has_seeded_random() {
        return unsafe {
            original!(c"getrandom" as unsafe extern "C" fn(*mut u8, size_t, c_uint) -> ssize_t)(
                buffer, length, flags,
            )
        };
    }
    machine::draw_random(length, |index, byte| unsafe { buffer.add(index).write(byte) });
    length as ssize_t
}

/// Intercepts raw system calls, which locks and older versions of the crate `getrandom` use. The original is variadic,
/// but on the supported processors it receives integers like any other function.
#[unsafe(no_mangle)]
unsafe extern "C" fn syscall(
    number: c_long,
    a: c_long,
    b: c_long,
    c: c_long,
    d: c_long,
    e: c_long,
    f: c_long,
) -> c_long {
    unsafe {
        if number == libc::SYS_getrandom && machine::has_seeded_random() {
            return getrandom(a as *mut u8, b as size_t, c as c_uint) as c_long;
        }
        if number == libc::SYS_futex
            && is_virtual_time()
            && let Some(timeout) = futex_timeout(b as c_int, d as *const timespec)
        {
            if !machine::note_wait(timeout) {
                note_uncontrolled(BLOCKS_THREAD);
            }
            return fail_with_errno(libc::ETIMEDOUT).into();
        }
        original!(c"syscall" as unsafe extern "C" fn(c_long, ...) -> c_long)(number, a, b, c, d, e, f)
    }
}

/// Returns the timeout of a futex operation, if it is a wait and has one. Waits for locks have no timeout.
unsafe fn futex_timeout(operation: c_int, timeout: *const timespec) -> Option<Timeout> {
    let kind = match operation & !(libc::FUTEX_PRIVATE_FLAG | libc::FUTEX_CLOCK_REALTIME) {
        libc::FUTEX_WAIT => Timeout::After,
        libc::FUTEX_WAIT_BITSET => Timeout::At,
        _ => return None,
    };
    let timeout = unsafe { timeout.as_ref() }?;
    Some(kind(Duration::new(timeout.tv_sec as u64, timeout.tv_nsec as u32)))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn nanosleep(wait: *const timespec, left: *mut timespec) -> c_int {
    if note_uncontrolled(BLOCKS_THREAD) {
        return 0;
    }
    unsafe {
        original!(c"nanosleep" as unsafe extern "C" fn(*const timespec, *mut timespec) -> c_int)(wait, left)
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn clock_nanosleep(
    clock: clockid_t,
    flags: c_int,
    wait: *const timespec,
    left: *mut timespec,
) -> c_int {
    type Function = unsafe extern "C" fn(clockid_t, c_int, *const timespec, *mut timespec) -> c_int;
    if note_uncontrolled(BLOCKS_THREAD) {
        return 0;
    }
    unsafe { original!(c"clock_nanosleep" as Function)(clock, flags, wait, left) }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_create(
    thread: *mut pthread_t,
    attributes: *const pthread_attr_t,
    start: *mut c_void,
    argument: *mut c_void,
) -> c_int {
    type Function =
        unsafe extern "C" fn(*mut pthread_t, *const pthread_attr_t, *mut c_void, *mut c_void) -> c_int;
    if note_uncontrolled(STARTS_THREAD) {
        return libc::EPERM;
    }
    unsafe { original!(c"pthread_create" as Function)(thread, attributes, start, argument) }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn socket(domain: c_int, kind: c_int, protocol: c_int) -> c_int {
    if note_uncontrolled(OPENS_SOCKET) {
        return fail_with_errno(libc::EPERM);
    }
    unsafe {
        original!(c"socket" as unsafe extern "C" fn(c_int, c_int, c_int) -> c_int)(domain, kind, protocol)
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn fsync(file: c_int) -> c_int {
    note_uncontrolled(FLUSHES_FILE);
    unsafe { original!(c"fsync" as unsafe extern "C" fn(c_int) -> c_int)(file) }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn fdatasync(file: c_int) -> c_int {
    note_uncontrolled(FLUSHES_FILE);
    unsafe { original!(c"fdatasync" as unsafe extern "C" fn(c_int) -> c_int)(file) }
}
