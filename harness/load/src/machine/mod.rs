//! The kernel's statistics about this process, and the CPU affinity of its threads.

mod core_ticks;
mod family;
mod own_clock;
#[cfg(target_os = "linux")]
pub mod proc_file;
pub mod quota;
pub mod stall_watch;
pub mod stalls;
#[cfg(target_os = "linux")]
mod thread_clocks;
mod threads;
mod wake_ups;

use std::ops::Sub;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use protocol_core::ProcessUse;

pub use core_ticks::{CoreTicks, CoresReading, foreign_cpu_s};
pub use family::FamilyClock;
pub use own_clock::{OwnClock, fixed_computation_ns};
pub use threads::{ThreadTimes, Threads};

/// The version of the compiler that built this program.
pub const COMPILER: &str = env!("CONSENSUS_BENCH_RUSTC");
/// Cargo's profile for this program, with its level of optimisation and the variables that override it.
pub const PROFILE: &str = env!("CONSENSUS_BENCH_BUILT_AS");
/// The flags that cargo passed to the compiler.
pub const COMPILER_FLAGS: &str = env!("CONSENSUS_BENCH_RUSTFLAGS");

/// The name of the thread on which the clients of servers and of replicas in other processes run.
pub const CLIENTS_THREAD: &str = "clients";

/// The CPU time of control threads and of the sampler's readings. It belongs to the measurement, and is no cost of a run.
static OVERHEAD_NS: AtomicU64 = AtomicU64::new(0);

/// Leaves CPU time that a thread of the measurement has used out of [`CpuTimes::process_ns`].
pub fn count_as_overhead(cpu_ns: u64) {
    OVERHEAD_NS.fetch_add(cpu_ns, Relaxed);
}

/// CPU time spent, in nanoseconds.
#[derive(Clone, Copy, Debug, Default)]
pub struct CpuTimes {
    /// The time of all threads of this process.
    pub process_ns: u64,
    /// The time of the calling thread.
    pub thread_ns: u64,
}

impl CpuTimes {
    /// Reads both clocks to the microsecond, or returns `None` if the system does not report CPU time.
    pub fn now() -> Option<Self> {
        #[cfg(target_os = "linux")]
        thread_clocks::refresh_process_clock();
        Self::now_coarse()
    }

    /// Reads both clocks faster than `now`. The time of other threads that run continuously is missing until the
    /// kernel's next timer tick, for up to 10 ms.
    #[cfg(target_os = "linux")]
    pub(crate) fn now_coarse() -> Option<Self> {
        use rustix::time::{ClockId, clock_gettime};
        let nanos = |clock| {
            let time = clock_gettime(clock);
            time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64
        };
        Some(CpuTimes {
            process_ns: nanos(ClockId::ProcessCPUTime).saturating_sub(OVERHEAD_NS.load(Relaxed)),
            thread_ns: nanos(ClockId::ThreadCPUTime),
        })
    }

    #[cfg(not(target_os = "linux"))]
    pub(crate) fn now_coarse() -> Option<Self> {
        None
    }
}

impl CpuTimes {
    /// Replaces the time of this process's other threads with the time of the cluster's `processes`. Returns the times
    /// unchanged if the cluster has no processes.
    pub fn with_processes(self, processes: &[ProcessUse]) -> Self {
        if processes.is_empty() {
            return self;
        }
        let others: u64 = processes.iter().map(|one| one.cpu_ns).sum();
        CpuTimes { process_ns: self.thread_ns + others, thread_ns: self.thread_ns }
    }

    /// Adds the time of the [`CLIENTS_THREAD`] to that of the calling thread, which sends the load through it.
    pub fn with_clients(self) -> Self {
        let mut threads = Threads::default();
        let clients = threads.read(None).iter().find(|times| times.name == CLIENTS_THREAD);
        CpuTimes { thread_ns: self.thread_ns + clients.map_or(0, |times| times.cpu_ns), ..self }
    }

    /// Returns the time of all threads except the calling thread. The two clocks are read one after the other, so the
    /// result may be slightly too small, but it is never negative.
    pub fn others_ns(self) -> u64 {
        self.process_ns.saturating_sub(self.thread_ns)
    }
}

impl Sub for CpuTimes {
    type Output = CpuTimes;

    fn sub(self, earlier: CpuTimes) -> CpuTimes {
        CpuTimes {
            process_ns: self.process_ns.saturating_sub(earlier.process_ns),
            thread_ns: self.thread_ns.saturating_sub(earlier.thread_ns),
        }
    }
}

/// Returns the CPU time of the calling thread, or `None` if the system does not report it.
pub fn thread_cpu_ns() -> Option<u64> {
    #[cfg(target_os = "linux")]
    {
        clock_ns(nix::time::ClockId::CLOCK_THREAD_CPUTIME_ID)
    }
    #[cfg(not(target_os = "linux"))]
    None
}

/// Returns the CPU time of this process, or `None` if the system does not report it. It is exact while no other thread
/// runs.
pub fn process_cpu_ns() -> Option<u64> {
    #[cfg(target_os = "linux")]
    {
        clock_ns(nix::time::ClockId::CLOCK_PROCESS_CPUTIME_ID)
    }
    #[cfg(not(target_os = "linux"))]
    None
}

/// Reads a clock through the C library. rustix would look for the kernel's vDSO, which crashes under valgrind.
#[cfg(target_os = "linux")]
fn clock_ns(clock: nix::time::ClockId) -> Option<u64> {
    Some(std::time::Duration::from(clock.now().ok()?).as_nanos() as u64)
}

/// Returns how many of the cores that this thread may use are idle during the next 200 ms, or 0 if the system does not
/// report it.
pub(crate) fn idle_cores() -> f64 {
    const SAMPLE_TIME: std::time::Duration = std::time::Duration::from_millis(200);
    let cores = allowed_cores();
    if cores.is_empty() {
        return 0.0;
    }
    let before = CoresReading::of(&cores);
    let start = std::time::Instant::now();
    std::thread::sleep(SAMPLE_TIME);
    CoresReading::of(&cores).idle_s_since(&before) / start.elapsed().as_secs_f64()
}

/// Returns the nanoseconds that this process's runnable threads waited for a core, or `None` if the system does not
/// report it. This is the best indicator of a disturbed run.
pub fn run_delay_ns() -> Option<u64> {
    let mut threads = Threads::default();
    let times = threads.read(None);
    let measured = times.iter().filter(|times| times.name != stall_watch::WATCH_THREAD);
    (!times.is_empty()).then(|| measured.map(|times| times.run_delay_ns).sum())
}

/// The owner of a thread. The two sides run on separate cores if there are enough cores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ThreadOwner {
    /// The load generator, alone on the last core.
    Generator,
    /// The system under test, on all other cores. Threads that it starts inherit these cores.
    Cluster,
}

/// Pins the calling thread to its side's cores. Otherwise the kernel tends to wake the cluster on the generator's core,
/// where the cluster waits until the generator sleeps. Does nothing with a single core, or if the system does not
/// support CPU affinity.
pub fn keep_to_cores_of(side: ThreadOwner) {
    #[cfg(target_os = "linux")]
    {
        use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
        let Ok(mut allowed) = sched_getaffinity(None) else { return };
        let Some(last) = (0..CpuSet::MAX_CPU).rev().find(|&core| allowed.is_set(core)) else { return };
        if allowed.count() < 2 {
            return;
        }
        match side {
            ThreadOwner::Cluster => allowed.unset(last),
            ThreadOwner::Generator => {
                allowed.clear();
                allowed.set(last);
            }
        }
        // Only seccomp refuses this call. The run then continues unpinned, and its run delay shows the effect.
        sched_setaffinity(None, &allowed).ok();
    }
    #[cfg(not(target_os = "linux"))]
    let _ = side;
}

/// Pins the calling thread to one core. Does nothing if the core is not allowed, or if the system does not support CPU
/// affinity.
pub fn pin_to_core(core: usize) {
    #[cfg(not(target_os = "linux"))]
    let _ = core;
    #[cfg(target_os = "linux")]
    if core < rustix::thread::CpuSet::MAX_CPU {
        let mut allowed = rustix::thread::CpuSet::new();
        allowed.set(core);
        rustix::thread::sched_setaffinity(None, &allowed).ok();
    }
}

/// Returns the cores that the calling thread may use. The list is empty if the system does not support CPU affinity.
pub fn allowed_cores() -> Vec<usize> {
    #[cfg(target_os = "linux")]
    if let Ok(allowed) = rustix::thread::sched_getaffinity(None) {
        return (0..rustix::thread::CpuSet::MAX_CPU).filter(|&core| allowed.is_set(core)).collect();
    }
    Vec::new()
}

/// Returns the kernel's id of the calling thread, or `None` if the system has no such call.
pub fn thread_id() -> Option<i32> {
    #[cfg(target_os = "linux")]
    {
        Some(rustix::thread::gettid().as_raw_nonzero().get())
    }
    #[cfg(not(target_os = "linux"))]
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(target_os = "linux")]
    fn cpu_time_grows_with_work() {
        let before = CpuTimes::now().unwrap();
        let mut sum = 0u64;
        let spent = || CpuTimes::now().unwrap() - before;
        // The process time can lag for a while, because the time of other tests' control threads is subtracted.
        while spent().thread_ns < 1_000_000 || spent().process_ns < 1_000_000 {
            sum = std::hint::black_box(sum + 1);
        }
        assert!(run_delay_ns().is_some());
    }

    /// Between timer ticks, the process clock alone would miss the time of a thread that never sleeps.
    #[test]
    #[cfg(target_os = "linux")]
    fn cpu_time_of_a_busy_thread_is_counted_immediately() {
        use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
        let spent_ns = AtomicU64::new(0);
        let over = AtomicBool::new(false);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                while !over.load(SeqCst) {
                    spent_ns.store(CpuTimes::now_coarse().map_or(0, |cpu| cpu.thread_ns), SeqCst);
                }
            });
            // A panic in here would leave the busy thread running for ever.
            let others_ns = || CpuTimes::now().map_or(0, CpuTimes::others_ns);
            let before = others_ns();
            let begun = spent_ns.load(SeqCst);
            let mut missing = 0;
            for _ in 0..1_000 {
                let busy_ns = spent_ns.load(SeqCst).saturating_sub(begun);
                let counted_ns = others_ns().saturating_sub(before);
                missing = busy_ns.saturating_sub(counted_ns).max(missing);
            }
            over.store(true, SeqCst);
            assert!(missing < 100_000, "{missing} ns of a busy thread were not counted");
        });
    }
}
