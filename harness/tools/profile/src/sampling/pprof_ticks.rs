//! Samples with pprof. A handler in front of pprof's keeps it from sampling between measured parts, and counts the ticks, so
//! that those which pprof drops are known.

#![expect(unsafe_code, reason = "a signal handler can only be installed through libc")]

use std::ffi::{c_int, c_void};
use std::iter::repeat_n;
use std::ptr::{null, null_mut};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::SeqCst};

use consensus_bench_run::measured_part;
use pprof::{Error, ProfilerGuard, ProfilerGuardBuilder};

use super::tick::{Tick, count_sample};

/// The libraries in which pprof takes no sample, because unwinding there could wait for a lock forever.
const NOT_UNWOUND: [&str; 4] = ["libc", "libgcc", "pthread", "vdso"];

type Handler = extern "C" fn(c_int, *mut libc::siginfo_t, *mut c_void);

static HANDLER_OF_PPROF: OnceLock<Handler> = OnceLock::new();
/// The number of measured parts before the start.
static EARLIER_PARTS: AtomicU64 = AtomicU64::new(0);
static PASSED_ON: AtomicUsize = AtomicUsize::new(0);
static UNMEASURED: AtomicUsize = AtomicUsize::new(0);

/// Sampling that runs until it is stopped or dropped.
pub(super) struct PprofTicks(ProfilerGuard<'static>);

impl PprofTicks {
    pub(super) fn start(per_s: i32) -> Result<PprofTicks, Error> {
        let guard = ProfilerGuardBuilder::default().frequency(per_s).blocklist(&NOT_UNWOUND).build()?;
        EARLIER_PARTS.store(measured_part::count(), SeqCst);
        PASSED_ON.store(0, SeqCst);
        UNMEASURED.store(0, SeqCst);
        // SAFETY: pprof has just installed its handler, always the same one and with `SA_SIGINFO`. It replaces ours when the
        // guard is dropped.
        unsafe {
            let mut action: libc::sigaction = std::mem::zeroed();
            if libc::sigaction(libc::SIGPROF, null(), &raw mut action) != 0 {
                return Err(std::io::Error::last_os_error().into());
            }
            HANDLER_OF_PPROF
                .get_or_init(|| std::mem::transmute::<libc::sighandler_t, Handler>(action.sa_sigaction));
            action.sa_sigaction = on_tick as Handler as libc::sighandler_t;
            libc::sigaction(libc::SIGPROF, &raw const action, null_mut());
        }
        Ok(PprofTicks(guard))
    }

    pub(super) fn stop(self) -> Result<Vec<Tick>, Error> {
        let passed_on = PASSED_ON.load(SeqCst);
        let unmeasured = repeat_n(Tick { is_unmeasured: true, ..Tick::default() }, UNMEASURED.load(SeqCst));
        let mut ticks = Vec::new();
        for (stack, count) in self.0.report().build_unresolved()?.data {
            let tick = Tick {
                thread: String::from_utf8_lossy(&stack.thread_name[..stack.thread_name_length]).into_owned(),
                addresses: stack.frames.iter().map(|frame| frame.ip() as usize).collect(),
                ..Tick::default()
            };
            ticks.extend(repeat_n(tick, usize::try_from(count).unwrap_or(0)));
        }
        ticks.resize(passed_on.max(ticks.len()), Tick::default());
        ticks.extend(unmeasured);
        Ok(ticks)
    }
}

extern "C" fn on_tick(signal: c_int, details: *mut libc::siginfo_t, context: *mut c_void) {
    if measured_part::count() > EARLIER_PARTS.load(SeqCst) && !measured_part::is_running() {
        UNMEASURED.fetch_add(1, SeqCst);
    } else if let Some(handler) = HANDLER_OF_PPROF.get() {
        PASSED_ON.fetch_add(1, SeqCst);
        count_sample();
        handler(signal, details, context);
    }
}
