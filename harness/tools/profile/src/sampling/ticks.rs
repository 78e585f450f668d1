//! What is on the stack of whichever thread runs, at each tick of a timer that runs with the CPU time of the process.
//!
//! On Linux pprof keeps one address of each function on a stack, and so takes everything that the compiler inlined there
//! for what it saw first. Here all addresses are kept. Elsewhere it does so too.

/// A stack that was seen at a tick.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Tick {
    /// Name of the thread.
    pub(super) thread: String,
    /// Addresses, the innermost first; the others are those to which functions return.
    pub(super) addresses: Vec<usize>,
    /// Whether the first is where the thread was, and not within what looks at it.
    pub(super) begins_where_it_was: bool,
}

pub(super) use system::Ticks;

#[cfg(target_os = "linux")]
#[expect(
    unsafe_code,
    reason = "only a signal's handler sees a thread where it is, and signals are the C library's"
)]
mod system {
    use std::ffi::{CStr, c_int, c_void};
    use std::io;
    use std::mem::{size_of, zeroed};
    use std::ptr::null_mut;
    use std::sync::atomic::{AtomicBool, AtomicPtr, AtomicUsize, Ordering::SeqCst};

    use pprof::Error;

    use super::Tick;

    /// Addresses of one stack; what is further out is left out.
    const DEEPEST: usize = 192;
    /// Words for all stacks together: 64 MB, of which only what is used is real. Enough for some hours of usual ticks.
    const ROOM: usize = 8 << 20;
    /// Bytes of a thread's name, with the zero at its end.
    const NAME: usize = 16;
    /// Before its addresses a stack has their number, the address where the thread was, and the thread's name.
    const HEAD: usize = 2 + NAME / size_of::<usize>();

    /// Whether there is a sampling in this process.
    static TAKEN: AtomicBool = AtomicBool::new(false);
    /// Whether handlers may write.
    static OPEN: AtomicBool = AtomicBool::new(false);
    /// Handlers that may be writing.
    static WRITING: AtomicUsize = AtomicUsize::new(0);
    /// Where they write, and how much is taken.
    static WORDS: AtomicPtr<usize> = AtomicPtr::new(null_mut());
    static USED: AtomicUsize = AtomicUsize::new(0);
    /// Where the unwinder's own code is: a stack inside of it can't be unwound, for it may hold the lock that the unwinder
    /// waits for.
    static UNWINDER: [AtomicUsize; 2] = [AtomicUsize::new(0), AtomicUsize::new(0)];
    /// Where the C library's code is, if the unwinder takes the lock of its list of libraries, as before glibc 2.35.
    static LOCKING_LIBC: [AtomicUsize; 2] = [AtomicUsize::new(0), AtomicUsize::new(0)];
    /// Where the program's own code is, and where all of it is.
    static PROGRAM: [AtomicUsize; 2] = [AtomicUsize::new(0), AtomicUsize::new(0)];
    static IMAGE: [AtomicUsize; 2] = [AtomicUsize::new(0), AtomicUsize::new(0)];

    /// Sampling that goes on until it is stopped or dropped.
    pub(in super::super) struct Ticks(Vec<usize>, Option<WallTimer>);

    impl Ticks {
        /// Starts, with this many ticks per second of CPU time at most.
        pub(in super::super) fn start(per_s: i32) -> Result<Ticks, Error> {
            let ticks = Ticks::prepare()?;
            set_timer(1_000_000 / i64::from(per_s.max(2)))?;
            Ok(ticks)
        }

        /// Starts, with this many ticks per second of the wall clock, all of which look at the calling thread.
        pub(in super::super) fn start_on_this_thread(per_s: i32) -> Result<Ticks, Error> {
            let mut ticks = Ticks::prepare()?;
            ticks.1 = Some(WallTimer::start(per_s)?);
            Ok(ticks)
        }

        fn prepare() -> Result<Ticks, Error> {
            if TAKEN.swap(true, SeqCst) {
                return Err(Error::Running);
            }
            // Loads the unwinder, which must not happen in the handler.
            drop(backtrace::Backtrace::new_unresolved());
            let program = std::env::current_exe().unwrap_or_default();
            let program = program.to_string_lossy();
            let parts =
                [(&UNWINDER, "libgcc_s", "r-x"), (&PROGRAM, &*program, "r-x"), (&IMAGE, &*program, "r")];
            for (place, file, rights) in parts {
                let [from, to] = parts_of(file, rights);
                place[0].store(from, SeqCst);
                place[1].store(to, SeqCst);
            }
            // SAFETY: the name ends with a zero, and nothing is done with the address.
            let finds_without_lock =
                !unsafe { libc::dlsym(libc::RTLD_DEFAULT, c"_dl_find_object".as_ptr()) }.is_null();
            let [from, to] = if finds_without_lock { [0, 0] } else { parts_of("/libc", "r-x") };
            LOCKING_LIBC[0].store(from, SeqCst);
            LOCKING_LIBC[1].store(to, SeqCst);
            let mut ticks = Ticks(vec![0; ROOM], None);
            WORDS.store(ticks.0.as_mut_ptr(), SeqCst);
            USED.store(0, SeqCst);
            OPEN.store(true, SeqCst);
            let handler: extern "C" fn(c_int, *mut libc::siginfo_t, *mut c_void) = look;
            set_handler(handler as libc::sighandler_t)?;
            Ok(ticks)
        }

        /// Stops; what was seen.
        pub(in super::super) fn stop(mut self) -> Result<Vec<Tick>, Error> {
            self.end()?;
            let used = USED.load(SeqCst).min(ROOM);
            let mut words = &self.0[..used];
            let mut seen = Vec::new();
            while let [length, at, rest @ ..] = words
                && *length > 0
                && rest.len() >= HEAD - 2 + length
            {
                let (name, rest) = rest.split_at(HEAD - 2);
                let (addresses, rest) = rest.split_at(*length);
                let begin = addresses.iter().position(|address| address == at);
                seen.push(Tick {
                    thread: text_of(name),
                    addresses: addresses[begin.unwrap_or(0)..].to_vec(),
                    begins_where_it_was: begin.is_some(),
                });
                words = rest;
            }
            Ok(seen)
        }

        fn end(&mut self) -> io::Result<()> {
            if !OPEN.swap(false, SeqCst) {
                return Ok(());
            }
            self.1 = None;
            let ended = set_timer(0);
            // A tick may be under way still, which would end the process if nobody expected it.
            let ignored = set_handler(libc::SIG_IGN);
            while WRITING.load(SeqCst) > 0 {
                std::thread::yield_now();
            }
            WORDS.store(null_mut(), SeqCst);
            TAKEN.store(false, SeqCst);
            ended.and(ignored)
        }
    }

    impl Drop for Ticks {
        fn drop(&mut self) {
            // Nothing can be done about a timer that does not stop, whose signals are ignored now.
            self.end().ok();
        }
    }

    /// The handler. It does nothing but what is allowed there: it takes no lock and no memory.
    extern "C" fn look(_: c_int, _: *mut libc::siginfo_t, context: *mut c_void) {
        // SAFETY: the address is this thread's own variable, which the code that was interrupted may be about to read.
        let errno = unsafe { libc::__errno_location() };
        // SAFETY: as above.
        let before = unsafe { *errno };
        WRITING.fetch_add(1, SeqCst);
        let words = WORDS.load(SeqCst);
        if OPEN.load(SeqCst) && !words.is_null() {
            write(words, context.cast());
        }
        WRITING.fetch_sub(1, SeqCst);
        // SAFETY: as above.
        unsafe { *errno = before };
    }

    fn write(words: *mut usize, context: *const libc::ucontext_t) {
        let at = interrupted_at(context);
        if is_within(&UNWINDER, at) {
            return;
        }
        let mut stack = [0_usize; HEAD + DEEPEST];
        // The thread may be taking that lock right now; then its callers are read from the stack.
        let mut length = if is_within(&LOCKING_LIBC, at) { 0 } else { trace(&mut stack[HEAD..]) };
        if stack[HEAD..HEAD + length]
            .iter()
            .position(|address| *address == at)
            .is_none_or(|place| place + 1 == length)
        {
            // The unwinder ended at code that does not say how to leave it, such as assembler.
            length = callers::trace_beyond(&mut stack[HEAD..], at, context).unwrap_or(length);
        }
        if length == 0 {
            return;
        }
        (stack[0], stack[1]) = (length, at);
        // SAFETY: there is room for a name, and a thread may ask for its own.
        unsafe { libc::pthread_getname_np(libc::pthread_self(), stack[2..].as_mut_ptr().cast(), NAME) };
        let size = HEAD + length;
        let from = USED.fetch_add(size, SeqCst);
        if from + size <= ROOM {
            // SAFETY: these words are within the room and nobody else's, and they stay until no handler is left.
            unsafe { std::ptr::copy_nonoverlapping(stack.as_ptr(), words.add(from), size) };
        }
    }

    /// Notes the addresses on this thread's stack; how many.
    fn trace(addresses: &mut [usize]) -> usize {
        let mut length = 0;
        // SAFETY: other threads unwind at the same time, which the system's unwinder allows; what must not happen at the same
        // time is finding names, and that is not done here.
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

    /// Functions in assembler often lack what the unwinder needs. Who called one is on the stack: the address after a call
    /// of it.
    #[cfg(target_arch = "x86_64")]
    mod callers {
        use std::ffi::c_void;
        use std::ptr::null_mut;

        use super::{IMAGE, PROGRAM, is_within};

        /// Words of the stack in which addresses are looked for: a hash may keep kilobytes there.
        const WORDS: usize = 2048;
        const PAGE: usize = 4096;
        /// Bytes of a function at most.
        const LONGEST: usize = 1 << 16;
        /// Calls of a function, and of one whose address is in a table, both by a distance from the next instruction.
        const CALL: u8 = 0xE8;
        const CALL_BY_TABLE: [u8; 2] = [0xFF, 0x15];
        /// A call of a function whose address is in a register, which the next byte names.
        const CALL_BY_REGISTER: u8 = 0xFF;
        /// Calls on a stack, at most.
        const MOST_CALLS: usize = 192;

        #[derive(Clone, Copy, PartialEq, Eq)]
        enum Called {
            At(usize),
            ByRegister,
        }

        /// Notes `at` and the calls that lead there, as far as each is of the function around the one before; none when there is
        /// no call. A function that was jumped to returns to whom another one was called by: then the innermost call has to do.
        pub(super) fn trace_beyond(
            addresses: &mut [usize],
            at: usize,
            context: *const libc::ucontext_t,
        ) -> Option<usize> {
            if context.is_null() {
                return None;
            }
            // SAFETY: the system made it for this handler.
            let stack = unsafe { (*context).uc_mcontext.gregs[libc::REG_RSP as usize] as usize };
            let mut words = [0; WORDS];
            let copied = copy(stack, &mut words);
            let (mut calls, mut known) = ([(Called::ByRegister, 0_usize); MOST_CALLS], 0);
            let found = words[..copied].iter().filter_map(|&next| Some((called_before(next)?, next)));
            for (place, call) in calls.iter_mut().zip(found) {
                *place = call;
                known += 1;
            }
            let leads_to = |inner: usize| {
                move |call: &(Called, usize)| match call.0 {
                    Called::At(start) => start <= inner && inner - start < LONGEST,
                    Called::ByRegister => false,
                }
            };
            let mut rest = &calls[..known];
            let first = rest.iter().position(leads_to(at)).unwrap_or(0);
            addresses[0] = at;
            addresses[1] = rest.get(first)?.1;
            let mut length = 2;
            rest = &rest[first + 1..];
            while length < addresses.len() {
                let next = rest.iter().position(leads_to(addresses[length - 1]));
                // In a loop a function is often called by a register, which says nothing of it.
                let next = next.or_else(|| rest.iter().position(|call| call.0 == Called::ByRegister));
                let Some(next) = next else { break };
                addresses[length] = rest[next].1;
                length += 1;
                rest = &rest[next + 1..];
            }
            Some(length)
        }

        /// Copies what is in memory from here on; how many words. The system does it, since the stack may end before, and
        /// reading beyond it would end the process.
        fn copy(from: usize, words: &mut [usize; WORDS]) -> usize {
            let mut parts =
                [libc::iovec { iov_base: null_mut(), iov_len: 0 }; size_of::<[usize; WORDS]>() / PAGE + 1];
            let (mut at, end) = (from, from.saturating_add(size_of_val(words)));
            for part in &mut parts {
                // What is missing is missing from the beginning of a page.
                let next = ((at / PAGE + 1) * PAGE).min(end);
                *part = libc::iovec { iov_base: at as *mut c_void, iov_len: next - at };
                at = next;
            }
            let to = libc::iovec { iov_base: words.as_mut_ptr().cast(), iov_len: size_of_val(words) };
            // SAFETY: it writes to `words` alone, and refuses to read what is not there.
            let copied = unsafe {
                libc::process_vm_readv(libc::getpid(), &to, 1, parts.as_ptr(), parts.len() as u64, 0)
            };
            usize::try_from(copied).unwrap_or(0) / size_of::<usize>()
        }

        /// What is called by the instruction before this one; none where that is not a call.
        fn called_before(next: usize) -> Option<Called> {
            const LENGTH: usize = CALL_BY_TABLE.len() + size_of::<i32>();
            let start = next
                .checked_sub(LENGTH)
                .filter(|start| is_within(&PROGRAM, *start) && is_within(&PROGRAM, next))?;
            // SAFETY: this is within the program's code, which can be read.
            let bytes = unsafe { std::ptr::read_unaligned(start as *const [u8; LENGTH]) };
            let [first, second, distance @ ..] = bytes;
            let target = next.wrapping_add_signed(i32::from_le_bytes(distance) as isize);
            let called = match [first, second] {
                CALL_BY_TABLE if target.is_multiple_of(align_of::<usize>()) && is_within(&IMAGE, target) => {
                    // SAFETY: this is an aligned word within the program, where the code reads its table itself.
                    Some(unsafe { std::ptr::read_volatile(target as *const usize) })
                }
                [_, CALL] => Some(target),
                _ => None,
            };
            match (called.filter(|called| is_within(&PROGRAM, *called)), distance) {
                (Some(called), _) => Some(Called::At(called)),
                (None, [.., CALL_BY_REGISTER, 0xD0..=0xD7]) => Some(Called::ByRegister),
                _ => None,
            }
        }
    }

    #[cfg(not(target_arch = "x86_64"))]
    mod callers {
        pub(super) fn trace_beyond(_: &mut [usize], _: usize, _: *const libc::ucontext_t) -> Option<usize> {
            None
        }
    }

    /// Where the thread was; 0 where that is not known, and then its stack begins within the handler.
    fn interrupted_at(context: *const libc::ucontext_t) -> usize {
        if context.is_null() {
            return 0;
        }
        // SAFETY: the system hands a context to handlers that ask for it, as this one does.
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
        // SAFETY: all zero is an action without flags and without blocked signals.
        let mut action: libc::sigaction = unsafe { zeroed() };
        action.sa_sigaction = handler;
        action.sa_flags = libc::SA_SIGINFO | libc::SA_RESTART;
        // SAFETY: the action lives as long as the call, and its handler is one for `SA_SIGINFO`, or none.
        result_of(unsafe { libc::sigaction(libc::SIGPROF, &action, null_mut()) })
    }

    /// Ticks after so many microseconds of CPU time each, or none after 0.
    fn set_timer(every_us: i64) -> io::Result<()> {
        // SAFETY: all zero is a timer that is off.
        let mut timer: libc::itimerval = unsafe { zeroed() };
        timer.it_interval.tv_usec = every_us as libc::suseconds_t;
        timer.it_value = timer.it_interval;
        // SAFETY: the timer lives as long as the call.
        result_of(unsafe { libc::setitimer(libc::ITIMER_PROF, &timer, null_mut()) })
    }

    /// A timer of the wall clock that signals one thread until it is dropped. It sees a thread that sleeps, and is not bound to
    /// the kernel's clock tick.
    struct WallTimer(usize);

    impl WallTimer {
        fn start(per_s: i32) -> io::Result<WallTimer> {
            // SAFETY: all zero is an event and a time that ask for nothing, and a thread may ask for its own number.
            let (mut event, mut every, thread): (libc::sigevent, libc::itimerspec, _) =
                unsafe { (zeroed(), zeroed(), libc::gettid()) };
            (event.sigev_notify, event.sigev_signo) = (libc::SIGEV_THREAD_ID, libc::SIGPROF);
            event.sigev_notify_thread_id = thread;
            every.it_interval.tv_nsec = (1_000_000_000 / per_s.max(2)).into();
            every.it_value = every.it_interval;
            let mut id = null_mut();
            // SAFETY: the event and the place for the id live as long as the call.
            result_of(unsafe { libc::timer_create(libc::CLOCK_MONOTONIC, &mut event, &mut id) })?;
            let timer = WallTimer(id as usize);
            // SAFETY: the timer exists, and the time lives as long as the call.
            result_of(unsafe { libc::timer_settime(id, 0, &every, null_mut()) }).map(|()| timer)
        }
    }

    impl Drop for WallTimer {
        fn drop(&mut self) {
            // SAFETY: the timer exists, and nothing uses it afterwards.
            unsafe { libc::timer_delete(self.0 as libc::timer_t) };
        }
    }

    fn result_of(code: c_int) -> io::Result<()> {
        if code == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
    }

    fn text_of(name: &[usize]) -> String {
        let bytes: Vec<u8> = name.iter().flat_map(|word| word.to_ne_bytes()).collect();
        CStr::from_bytes_until_nul(&bytes)
            .map_or_else(|_| String::new(), |name| name.to_string_lossy().into_owned())
    }

    /// The addresses of a file in memory, from the first of its parts with these rights to the last; none when it is not
    /// loaded, as a library is not that is part of the program.
    fn parts_of(file: &str, rights: &str) -> [usize; 2] {
        let maps = std::fs::read_to_string("/proc/self/maps").unwrap_or_default();
        let rights = format!(" {rights}");
        let parts =
            maps.lines().filter(|line| line.contains(&rights) && line.contains(file)).filter_map(|line| {
                let (from, to) = line.split_whitespace().next()?.split_once('-')?;
                Some([usize::from_str_radix(from, 16).ok()?, usize::from_str_radix(to, 16).ok()?])
            });
        parts.reduce(|[from, to], part| [from.min(part[0]), to.max(part[1])]).unwrap_or_default()
    }
}

#[cfg(not(target_os = "linux"))]
mod system {
    use pprof::{Error, ProfilerGuard, ProfilerGuardBuilder};

    use super::Tick;

    /// Sampling that goes on until it is stopped or dropped.
    pub(in super::super) struct Ticks(ProfilerGuard<'static>);

    impl Ticks {
        /// Starts, with this many ticks per second of CPU time at most.
        pub(in super::super) fn start(per_s: i32) -> Result<Ticks, Error> {
            Ok(Ticks(ProfilerGuardBuilder::default().frequency(per_s).build()?))
        }

        /// The same: this system has no timer for a single thread, so a sleep goes unseen.
        pub(in super::super) fn start_on_this_thread(per_s: i32) -> Result<Ticks, Error> {
            Ticks::start(per_s)
        }

        /// Stops; what was seen.
        pub(in super::super) fn stop(self) -> Result<Vec<Tick>, Error> {
            let seen = self.0.report().build_unresolved()?.data;
            let ticks = seen.into_iter().flat_map(|(stack, count)| {
                let name = &stack.thread_name[..stack.thread_name_length];
                let tick = Tick {
                    thread: String::from_utf8_lossy(name).into_owned(),
                    addresses: stack.frames.iter().map(|frame| frame.ip() as usize).collect(),
                    begins_where_it_was: false,
                };
                std::iter::repeat_n(tick, usize::try_from(count).unwrap_or(0))
            });
            Ok(ticks.collect())
        }
    }
}
