//! Captures the stack of the running thread at each tick of a timer on the process's CPU time.
//!
//! pprof samples on every system. On Linux it keeps only one address for each function on a stack, and so attributes all
//! code inlined there to the first address that it saw. The sampler for Linux in this module keeps all addresses.

use pprof::Error;

use super::pprof_ticks::PprofTicks;
use super::tick::Tick;

/// The samples per second of a thread that only computes. The number is prime.
pub(super) const THREAD_TICKS_PER_S: i32 = 1_999;

/// Sampling that runs until it is stopped or dropped.
pub(super) enum Ticks {
    Pprof(PprofTicks),
    #[cfg(target_os = "linux")]
    Own(system::Ticks),
}

impl Ticks {
    /// Starts pprof with at most this many ticks per second of CPU time.
    pub(super) fn start_pprof(per_s: i32) -> Result<Ticks, Error> {
        PprofTicks::start(per_s).map(Ticks::Pprof)
    }

    /// Starts this system's best sampler with at most this many ticks per second of CPU time.
    pub(super) fn start(per_s: i32) -> Result<Ticks, Error> {
        #[cfg(target_os = "linux")]
        return system::Ticks::start(per_s).map(Ticks::Own);
        #[cfg(not(target_os = "linux"))]
        Ticks::start_pprof(per_s)
    }

    /// Starts sampling the calling thread by wall time. If the system grants no timer for that, pprof samples all threads
    /// by CPU time.
    pub(super) fn start_on_this_thread(per_s: i32) -> Result<Ticks, Error> {
        #[cfg(target_os = "linux")]
        if let Some(ticks) = system::Ticks::start_on_this_thread(per_s)? {
            return Ok(Ticks::Own(ticks));
        }
        Ticks::start_pprof(per_s)
    }

    /// Starts sampling those threads that call [`tick_this_thread`]. If the system grants no timer for that, pprof samples
    /// all threads by CPU time.
    pub(super) fn start_for_threads() -> Result<Ticks, Error> {
        #[cfg(target_os = "linux")]
        if let Some(ticks) = system::Ticks::start_for_threads()? {
            return Ok(Ticks::Own(ticks));
        }
        Ticks::start_pprof(THREAD_TICKS_PER_S)
    }

    /// Stops sampling and returns the captured stacks.
    pub(super) fn stop(self) -> Result<Vec<Tick>, Error> {
        match self {
            Ticks::Pprof(ticks) => ticks.stop(),
            #[cfg(target_os = "linux")]
            Ticks::Own(ticks) => ticks.stop(),
        }
    }
}

/// Has the calling thread sampled by wall time until the result is dropped, which must happen before the sampling stops.
/// Unlike a timer on CPU time, this one is not limited by the kernel's clock tick.
pub(crate) fn tick_this_thread() -> impl Sized {
    #[cfg(target_os = "linux")]
    system::WallTimer::start(THREAD_TICKS_PER_S).ok()
}

#[cfg(target_os = "linux")]
#[expect(
    unsafe_code,
    reason = "sampling a running thread needs a signal handler, which requires calls to libc"
)]
mod system {
    use std::ffi::{CStr, c_int, c_void};
    use std::io;
    use std::mem::{size_of, zeroed};
    use std::ptr::null_mut;
    use std::sync::atomic::{AtomicBool, AtomicPtr, AtomicUsize, Ordering::SeqCst};

    use consensus_bench_run::measured_part;
    use pprof::Error;

    use super::super::tick::count_sample;
    use super::Tick;

    /// The maximum number of addresses in a stack. Outer frames beyond it are dropped.
    const MAX_FRAMES: usize = 192;
    /// The size of the buffer for all stacks, in words. Only the used part of these 64 MB becomes resident. It is
    /// enough for some hours at usual tick rates.
    const BUFFER_WORDS: usize = 8 << 20;
    /// The size of a thread's name in bytes, including the terminating zero.
    const THREAD_NAME_BYTES: usize = 16;
    /// The words in a stack's header: the number of addresses, the interrupted address, whether a measured part was
    /// running, and the thread's name.
    const HEADER_WORDS: usize = 3 + THREAD_NAME_BYTES / size_of::<usize>();

    /// Whether sampling is active in this process.
    static ACTIVE: AtomicBool = AtomicBool::new(false);
    /// Whether handlers may write.
    static BUFFER_OPEN: AtomicBool = AtomicBool::new(false);
    /// The number of handlers that may be writing.
    static RUNNING_HANDLERS: AtomicUsize = AtomicUsize::new(0);
    /// The buffer that handlers write to. `USED_WORDS` is the number of words reserved in it.
    static BUFFER: AtomicPtr<usize> = AtomicPtr::new(null_mut());
    static USED_WORDS: AtomicUsize = AtomicUsize::new(0);
    /// The address range of the unwinder's code. A thread interrupted there cannot be unwound, because it may hold the
    /// lock that the unwinder needs.
    static UNWINDER_CODE: [AtomicUsize; 2] = [AtomicUsize::new(0), AtomicUsize::new(0)];
    /// The address range of the C library's code, if the unwinder locks its list of libraries, as it does before glibc
    /// 2.35.
    static LOCKING_LIBC_CODE: [AtomicUsize; 2] = [AtomicUsize::new(0), AtomicUsize::new(0)];
    /// The address range of the program's code. `PROGRAM_IMAGE` is the range of the whole program, including its data.
    static PROGRAM_CODE: [AtomicUsize; 2] = [AtomicUsize::new(0), AtomicUsize::new(0)];
    static PROGRAM_IMAGE: [AtomicUsize; 2] = [AtomicUsize::new(0), AtomicUsize::new(0)];

    /// Sampling that runs until it is stopped or dropped.
    pub(in super::super) struct Ticks(Vec<usize>, Option<WallTimer>);

    impl Ticks {
        /// Starts sampling with at most this many ticks per second of CPU time.
        pub(in super::super) fn start(per_s: i32) -> Result<Ticks, Error> {
            let ticks = Ticks::prepare()?;
            set_timer(1_000_000 / i64::from(per_s.max(2)))?;
            Ok(ticks)
        }

        /// Starts sampling the calling thread with this many ticks per second of wall time. Returns `None` if the kernel
        /// refuses the timer, as it does at the limit of pending signals.
        pub(super) fn start_on_this_thread(per_s: i32) -> Result<Option<Ticks>, Error> {
            let mut ticks = Ticks::prepare()?;
            ticks.1 = WallTimer::start(per_s).ok();
            Ok(ticks.1.is_some().then_some(ticks))
        }

        /// Starts sampling for threads that start their own timers. Returns `None` if the kernel refuses such a timer.
        pub(super) fn start_for_threads() -> Result<Option<Ticks>, Error> {
            let ticks = Ticks::prepare()?;
            Ok(WallTimer::start(1).is_ok().then_some(ticks))
        }

        /// Starts sampling without a timer.
        fn prepare() -> Result<Ticks, Error> {
            if ACTIVE.swap(true, SeqCst) {
                return Err(Error::Running);
            }
            // Loads the unwinder, which must not happen in the handler.
            drop(backtrace::Backtrace::new_unresolved());
            let program = std::env::current_exe().unwrap_or_default();
            let program = program.to_string_lossy();
            let parts = [
                (&UNWINDER_CODE, "libgcc_s", "r-x"),
                (&PROGRAM_CODE, &*program, "r-x"),
                (&PROGRAM_IMAGE, &*program, "r"),
            ];
            for (place, file, permissions) in parts {
                let [from, to] = mapped_range(file, permissions);
                place[0].store(from, SeqCst);
                place[1].store(to, SeqCst);
            }
            // SAFETY: the name is NUL-terminated, and the returned address is not dereferenced.
            let finds_without_lock =
                !unsafe { libc::dlsym(libc::RTLD_DEFAULT, c"_dl_find_object".as_ptr()) }.is_null();
            let [from, to] = if finds_without_lock { [0, 0] } else { mapped_range("/libc", "r-x") };
            LOCKING_LIBC_CODE[0].store(from, SeqCst);
            LOCKING_LIBC_CODE[1].store(to, SeqCst);
            let mut ticks = Ticks(vec![0; BUFFER_WORDS], None);
            BUFFER.store(ticks.0.as_mut_ptr(), SeqCst);
            USED_WORDS.store(0, SeqCst);
            BUFFER_OPEN.store(true, SeqCst);
            let handler: extern "C" fn(c_int, *mut libc::siginfo_t, *mut c_void) = on_tick;
            set_handler(handler as libc::sighandler_t)?;
            Ok(ticks)
        }

        /// Stops sampling and returns the captured stacks.
        pub(in super::super) fn stop(mut self) -> Result<Vec<Tick>, Error> {
            self.disarm()?;
            let used = USED_WORDS.load(SeqCst).min(BUFFER_WORDS);
            let mut words = &self.0[..used];
            let mut seen = Vec::new();
            while let [length, at, is_measured, rest @ ..] = words
                && *length > 0
                && rest.len() >= HEADER_WORDS - 3 + length
            {
                let (name, rest) = rest.split_at(HEADER_WORDS - 3);
                let (addresses, rest) = rest.split_at(*length);
                let begin = addresses.iter().position(|address| address == at);
                seen.push(Tick {
                    thread: decode_thread_name(name),
                    addresses: addresses[begin.unwrap_or(0)..].to_vec(),
                    starts_at_interrupt: begin.is_some(),
                    is_unmeasured: *is_measured == 0,
                });
                words = rest;
            }
            Ok(seen)
        }

        fn disarm(&mut self) -> io::Result<()> {
            if !BUFFER_OPEN.swap(false, SeqCst) {
                return Ok(());
            }
            self.1 = None;
            let ended = set_timer(0);
            // Ignore the signal: a tick may still be pending, and its default action would terminate the process.
            let ignored = set_handler(libc::SIG_IGN);
            while RUNNING_HANDLERS.load(SeqCst) > 0 {
                std::thread::yield_now();
            }
            BUFFER.store(null_mut(), SeqCst);
            ACTIVE.store(false, SeqCst);
            ended.and(ignored)
        }
    }

    impl Drop for Ticks {
        fn drop(&mut self) {
            // Nothing can be done if the timer does not stop, and its signals are ignored by now.
            self.disarm().ok();
        }
    }

    /// The signal handler. It is async-signal-safe: it takes no lock and does not allocate.
    extern "C" fn on_tick(_: c_int, _: *mut libc::siginfo_t, context: *mut c_void) {
        // SAFETY: the address is that of this thread's own `errno`, which the interrupted code may be about to read.
        let errno = unsafe { libc::__errno_location() };
        // SAFETY: as above.
        let before = unsafe { *errno };
        RUNNING_HANDLERS.fetch_add(1, SeqCst);
        let words = BUFFER.load(SeqCst);
        if BUFFER_OPEN.load(SeqCst) && !words.is_null() {
            record_stack(words, context.cast());
        }
        RUNNING_HANDLERS.fetch_sub(1, SeqCst);
        // SAFETY: as above.
        unsafe { *errno = before };
    }

    fn record_stack(words: *mut usize, context: *const libc::ucontext_t) {
        let at = interrupted_at(context);
        if is_within(&UNWINDER_CODE, at) {
            return;
        }
        count_sample();
        let mut stack = [0_usize; HEADER_WORDS + MAX_FRAMES];
        // A thread inside the C library may be taking the unwinder's lock, so find its callers by scanning the stack
        // instead.
        let mut length =
            if is_within(&LOCKING_LIBC_CODE, at) { 0 } else { trace(&mut stack[HEADER_WORDS..]) };
        if stack[HEADER_WORDS..HEADER_WORDS + length]
            .iter()
            .position(|address| *address == at)
            .is_none_or(|place| place + 1 == length)
        {
            // The unwinder stopped at code without unwind information, such as assembly.
            length = callers::scan_stack(&mut stack[HEADER_WORDS..], at, context).unwrap_or(length);
        }
        if length == 0 {
            return;
        }
        stack[..3].copy_from_slice(&[length, at, measured_part::is_running().into()]);
        // SAFETY: the buffer has room for a name, and a thread may query its own name.
        unsafe {
            libc::pthread_getname_np(libc::pthread_self(), stack[3..].as_mut_ptr().cast(), THREAD_NAME_BYTES)
        };
        let size = HEADER_WORDS + length;
        let from = USED_WORDS.fetch_add(size, SeqCst);
        if from + size <= BUFFER_WORDS {
            // SAFETY: these words are inside the buffer and reserved for this handler alone, and the buffer lives until
            // no handler is running.
            unsafe { std::ptr::copy_nonoverlapping(stack.as_ptr(), words.add(from), size) };
        }
    }

    /// Writes the addresses on this thread's stack into `addresses`, and returns their number.
    fn trace(addresses: &mut [usize]) -> usize {
        let mut length = 0;
        // SAFETY: other threads may unwind concurrently, which the system's unwinder allows. Only symbol resolution
        // must not run concurrently, and it is not done here.
        unsafe {
            backtrace::trace_unsynchronized(|frame| {
                addresses[length] = frame.ip() as usize;
                length += 1;
                length < addresses.len()
            });
        }
        length
    }

    fn is_within(code: &[AtomicUsize; 2], address: usize) -> bool {
        (code[0].load(SeqCst)..code[1].load(SeqCst)).contains(&address)
    }

    /// Finds callers by scanning the stack for return addresses, because assembly functions often lack unwind
    /// information.
    #[cfg(target_arch = "x86_64")]
    mod callers {
        use std::ffi::c_void;
        use std::ptr::null_mut;

        use super::{PROGRAM_CODE, PROGRAM_IMAGE, is_within};

        /// The number of stack words that are scanned. A hash function may keep kilobytes on the stack.
        const SCANNED_WORDS: usize = 2048;
        const PAGE_BYTES: usize = 4096;
        /// The maximum size of a function in bytes.
        const MAX_FUNCTION_BYTES: usize = 1 << 16;
        /// The opcodes of a direct call and of a call through a table. Both take an offset from the next instruction.
        const CALL: u8 = 0xE8;
        const CALL_BY_TABLE: [u8; 2] = [0xFF, 0x15];
        /// The opcode of a call through a register. The next byte selects the register.
        const CALL_BY_REGISTER: u8 = 0xFF;
        /// The maximum number of calls collected from a stack.
        const MAX_CALLS: usize = 192;

        #[derive(Clone, Copy, PartialEq, Eq)]
        enum CallTarget {
            At(usize),
            ByRegister,
        }

        /// Writes `at` and the chain of return addresses that leads to it, in which each call targets the function that
        /// contains the previous address. Returns the chain's length, or `None` if there is no call on the stack.
        ///
        /// A function that was reached by a jump returns to the caller of another function. The innermost call is then
        /// used as an approximation.
        pub(super) fn scan_stack(
            addresses: &mut [usize],
            at: usize,
            context: *const libc::ucontext_t,
        ) -> Option<usize> {
            if context.is_null() {
                return None;
            }
            // SAFETY: the system created the context for this handler.
            let stack = unsafe { (*context).uc_mcontext.gregs[libc::REG_RSP as usize] as usize };
            let mut words = [0; SCANNED_WORDS];
            let copied = copy_memory(stack, &mut words);
            let mut calls = [(CallTarget::ByRegister, 0_usize); MAX_CALLS];
            let mut known = 0;
            let found = words[..copied].iter().filter_map(|&next| Some((call_ending_at(next)?, next)));
            for (place, call) in calls.iter_mut().zip(found) {
                *place = call;
                known += 1;
            }
            let mut rest = &calls[..known];
            let first = call_leading_to(at, rest).unwrap_or(0);
            addresses[0] = at;
            addresses[1] = rest.get(first)?.1;
            let mut length = 2;
            rest = &rest[first + 1..];
            while length < addresses.len() {
                let next = call_leading_to(addresses[length - 1], rest);
                // Fall back to a call through a register. These are common in loops, and their target is unknown.
                let next = next.or_else(|| rest.iter().position(|call| call.0 == CallTarget::ByRegister));
                let Some(next) = next else { break };
                addresses[length] = rest[next].1;
                length += 1;
                rest = &rest[next + 1..];
            }
            Some(length)
        }

        /// Returns the index of the innermost call of the function that contains `inner`. A stack also holds the return
        /// addresses of calls that have ended, so only the target that begins nearest before `inner` counts.
        fn call_leading_to(inner: usize, calls: &[(CallTarget, usize)]) -> Option<usize> {
            let distances = calls.iter().enumerate().filter_map(|(index, (target, _))| match target {
                CallTarget::At(start) => Some((inner.checked_sub(*start)?, index)),
                CallTarget::ByRegister => None,
            });
            distances.min().filter(|(distance, _)| *distance < MAX_FUNCTION_BYTES).map(|(_, index)| index)
        }

        /// Copies memory starting at `from`, and returns the number of words copied. It uses a system call, because the
        /// stack may end earlier and reading beyond it would crash the process.
        fn copy_memory(from: usize, words: &mut [usize; SCANNED_WORDS]) -> usize {
            let mut parts = [libc::iovec { iov_base: null_mut(), iov_len: 0 };
                size_of::<[usize; SCANNED_WORDS]>() / PAGE_BYTES + 1];
            let mut at = from;
            let end = from.saturating_add(size_of_val(words));
            for part in &mut parts {
                // Split at page boundaries, because unmapped memory always begins at one.
                let next = ((at / PAGE_BYTES + 1) * PAGE_BYTES).min(end);
                *part = libc::iovec { iov_base: at as *mut c_void, iov_len: next - at };
                at = next;
            }
            let to = libc::iovec { iov_base: words.as_mut_ptr().cast(), iov_len: size_of_val(words) };
            // SAFETY: the call writes only to `words`, and fails on unmapped memory instead of reading it.
            let copied = unsafe {
                libc::process_vm_readv(libc::getpid(), &to, 1, parts.as_ptr(), parts.len() as u64, 0)
            };
            usize::try_from(copied).unwrap_or(0) / size_of::<usize>()
        }

        /// Returns the target of the call instruction that ends at `next`, or `None` if there is no such call.
        fn call_ending_at(next: usize) -> Option<CallTarget> {
            const LENGTH: usize = CALL_BY_TABLE.len() + size_of::<i32>();
            let start = next
                .checked_sub(LENGTH)
                .filter(|start| is_within(&PROGRAM_CODE, *start) && is_within(&PROGRAM_CODE, next))?;
            // SAFETY: the address is within the program's code, which is readable.
            let bytes = unsafe { std::ptr::read_unaligned(start as *const [u8; LENGTH]) };
            let [first, second, distance @ ..] = bytes;
            let target = next.wrapping_add_signed(i32::from_le_bytes(distance) as isize);
            let called = match [first, second] {
                CALL_BY_TABLE
                    if target.is_multiple_of(align_of::<usize>()) && is_within(&PROGRAM_IMAGE, target) =>
                {
                    // SAFETY: this is an aligned word within the program's image, which the call instruction itself
                    // reads.
                    Some(unsafe { std::ptr::read_volatile(target as *const usize) })
                }
                [_, CALL] => Some(target),
                _ => None,
            };
            match (called.filter(|called| is_within(&PROGRAM_CODE, *called)), distance) {
                (Some(called), _) => Some(CallTarget::At(called)),
                (None, [.., CALL_BY_REGISTER, 0xD0..=0xD7]) => Some(CallTarget::ByRegister),
                _ => None,
            }
        }

        #[test]
        fn an_ended_call_of_a_neighbouring_function_is_no_caller() {
            let calls = [0x1000, 0x3000, 0x2000, 0x2000].map(|start| (CallTarget::At(start), 0));
            assert_eq!(call_leading_to(0x2040, &calls), Some(2));
            assert_eq!(call_leading_to(0x3000 + MAX_FUNCTION_BYTES, &calls), None);
        }
    }

    #[cfg(not(target_arch = "x86_64"))]
    mod callers {
        pub(super) fn scan_stack(_: &mut [usize], _: usize, _: *const libc::ucontext_t) -> Option<usize> {
            None
        }
    }

    /// Returns the interrupted address, or 0 if it is unknown. In that case the captured stack begins inside the
    /// handler.
    fn interrupted_at(context: *const libc::ucontext_t) -> usize {
        if context.is_null() {
            return 0;
        }
        // SAFETY: the system passes a valid context to handlers that request one, as this one does.
        #[cfg(target_arch = "x86_64")]
        let at = unsafe { (*context).uc_mcontext.gregs[libc::REG_RIP as usize] as usize };
        // SAFETY: as above.
        #[cfg(target_arch = "aarch64")]
        let at = unsafe { (*context).uc_mcontext.pc as usize };
        #[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
        let at = 0;
        at
    }

    fn set_handler(handler: libc::sighandler_t) -> io::Result<()> {
        // SAFETY: an all-zero `sigaction` is valid, with no flags and no blocked signals.
        let mut action: libc::sigaction = unsafe { zeroed() };
        action.sa_sigaction = handler;
        action.sa_flags = libc::SA_SIGINFO | libc::SA_RESTART;
        // SAFETY: the action outlives the call, and its handler either has the `SA_SIGINFO` signature or is `SIG_IGN`.
        check_errno(unsafe { libc::sigaction(libc::SIGPROF, &action, null_mut()) })
    }

    /// Sets the timer to tick every `every_us` microseconds of CPU time. 0 turns it off.
    fn set_timer(every_us: i64) -> io::Result<()> {
        // SAFETY: an all-zero `itimerval` is valid, and describes a disabled timer.
        let mut timer: libc::itimerval = unsafe { zeroed() };
        timer.it_interval.tv_usec = every_us as libc::suseconds_t;
        timer.it_value = timer.it_interval;
        // SAFETY: `timer` outlives the call.
        check_errno(unsafe { libc::setitimer(libc::ITIMER_PROF, &timer, null_mut()) })
    }

    /// A wall-clock timer that signals one thread until it is dropped. It also samples a sleeping thread, and is not
    /// limited by the kernel's clock tick.
    pub(super) struct WallTimer(usize);

    impl WallTimer {
        pub(super) fn start(per_s: i32) -> io::Result<WallTimer> {
            // SAFETY: an all-zero `sigevent` and `itimerspec` are valid and request nothing, and a thread may query its
            // own id.
            let (mut event, mut every, thread): (libc::sigevent, libc::itimerspec, _) =
                unsafe { (zeroed(), zeroed(), libc::gettid()) };
            event.sigev_notify = libc::SIGEV_THREAD_ID;
            event.sigev_signo = libc::SIGPROF;
            event.sigev_notify_thread_id = thread;
            every.it_interval.tv_nsec = (1_000_000_000 / per_s.max(2)).into();
            every.it_value = every.it_interval;
            let mut id = null_mut();
            // SAFETY: `event` and `id` outlive the call.
            check_errno(unsafe { libc::timer_create(libc::CLOCK_MONOTONIC, &mut event, &mut id) })?;
            let timer = WallTimer(id as usize);
            // SAFETY: the timer exists, and `every` outlives the call.
            check_errno(unsafe { libc::timer_settime(id, 0, &every, null_mut()) }).map(|()| timer)
        }
    }

    impl Drop for WallTimer {
        fn drop(&mut self) {
            // SAFETY: the timer exists, and nothing uses it afterwards.
            unsafe { libc::timer_delete(self.0 as libc::timer_t) };
        }
    }

    fn check_errno(code: c_int) -> io::Result<()> {
        if code == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
    }

    fn decode_thread_name(name: &[usize]) -> String {
        let bytes: Vec<u8> = name.iter().flat_map(|word| word.to_ne_bytes()).collect();
        CStr::from_bytes_until_nul(&bytes)
            .map_or_else(|_| String::new(), |name| name.to_string_lossy().into_owned())
    }

    /// Returns the address range from the first to the last mapping of a file with these permissions. The range is
    /// empty if the file is not loaded, as with a statically linked library.
    fn mapped_range(file: &str, permissions: &str) -> [usize; 2] {
        let maps = std::fs::read_to_string("/proc/self/maps").unwrap_or_default();
        let permissions = format!(" {permissions}");
        let parts = maps
            .lines()
            .filter(|line| line.contains(&permissions) && line.contains(file))
            .filter_map(|line| {
                let (from, to) = line.split_whitespace().next()?.split_once('-')?;
                Some([usize::from_str_radix(from, 16).ok()?, usize::from_str_radix(to, 16).ok()?])
            });
        parts.reduce(|[from, to], part| [from.min(part[0]), to.max(part[1])]).unwrap_or_default()
    }
}
