//! Control threads that detect machine stalls. Each repeatedly sleeps for a millisecond on a core that the run uses,
//! and wakes up late if it does not get that core back (Gil Tene's jHiccup does the same for a virtual machine).

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;

use protocol_core::locked;

use super::quota::{CpuQuota, Periods};
use super::stalls::{Stalls, WakeUp};
use super::{CpuTimes, ThreadOwner, count_as_overhead, keep_to_cores_of, thread_id};
#[cfg(target_os = "linux")]
use super::{pin_to_core, proc_file::ProcFile};
use crate::pacer::Pacer;
use crate::resources::parse_schedstat;

/// The name of a control thread in `/proc`.
pub(super) const WATCH_THREAD: &str = "stall-watch";
/// The time between two wake-ups.
const WAKE_UP_INTERVAL_NS: u64 = 1_000_000;

/// The longest wait for a control thread.
const CATCH_UP_TIMEOUT_NS: u64 = 100_000_000;

/// The control threads of a run. They end when this value is dropped.
#[derive(Debug)]
pub struct StallWatch {
    stalls: Arc<Stalls>,
    should_stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
    quota: CpuQuota,
    /// The period counts of the quota's groups at the last call of `take_periods`.
    periods: Mutex<Vec<Periods>>,
}

impl StallWatch {
    /// Starts watching the cores of both sides. Times count from the pacer's epoch. Returns `None` if no thread can be
    /// spawned, or if the system does not report CPU times, without which a busy system under test would look like a
    /// stalled machine.
    pub fn start(pacer: &Pacer, cluster_thread: Option<i32>) -> Option<StallWatch> {
        CpuTimes::now_coarse()?;
        let sides = [(ThreadOwner::Generator, thread_id()), (ThreadOwner::Cluster, cluster_thread)];
        let quota = CpuQuota::of_this_process();
        let mut watch = StallWatch {
            periods: Mutex::new(quota.periods()),
            quota,
            stalls: Arc::new(Stalls::new(sides.len())),
            should_stop: Arc::default(),
            threads: Vec::with_capacity(sides.len()),
        };
        for (index, (side, thread)) in sides.into_iter().enumerate() {
            let stalls = watch.stalls.clone();
            let should_stop = watch.should_stop.clone();
            let pacer = pacer.clone();
            let started = std::thread::Builder::new().name(WATCH_THREAD.into()).spawn(move || {
                keep_to_cores_of(side);
                let mut watched = thread.and_then(WatchedThread::new);
                run_control_thread(
                    index,
                    side,
                    watched.as_mut(),
                    &pacer.on_this_thread(),
                    &stalls,
                    &should_stop,
                );
            });
            watch.threads.push(started.ok()?);
        }
        Some(watch)
    }

    /// Returns the CPU quota's period counts since the last call. They distinguish a throttled process from a stalled
    /// machine, which otherwise look the same.
    pub fn take_periods(&self) -> Periods {
        let now = self.quota.periods();
        let mut before = locked(&self.periods);
        let since = now.iter().zip(before.iter()).map(|(now, before)| now.since(*before));
        let worst = since.reduce(Periods::worse).unwrap_or_default();
        *before = now;
        worst
    }

    /// Returns the stalls that the control threads have found.
    pub fn stalls(&self) -> &Arc<Stalls> {
        &self.stalls
    }
}

/// Waits until all stalls up to now are known. Gives up if a control thread gets no core for a long time, because
/// that must not stop the run.
pub(crate) fn wait_until_caught_up(stalls: &Stalls, pacer: &Pacer) {
    let now_ns = pacer.now_ns();
    while stalls.known_until_ns() < now_ns && pacer.now_ns() < now_ns + CATCH_UP_TIMEOUT_NS {
        pacer.sleep_until(pacer.now_ns() + WAKE_UP_INTERVAL_NS / 4);
    }
}

impl Drop for StallWatch {
    fn drop(&mut self) {
        self.should_stop.store(true, Relaxed);
        self.stalls.set_paused(false);
        for thread in self.threads.drain(..) {
            thread.join().ok();
        }
        self.stalls.mark_ended();
    }
}

fn run_control_thread(
    index: usize,
    side: ThreadOwner,
    mut watched: Option<&mut WatchedThread>,
    pacer: &Pacer,
    stalls: &Stalls,
    should_stop: &AtomicBool,
) {
    let mut cpu = CpuTimes::now_coarse().unwrap_or_default();
    let mut before_ns = pacer.now_ns();
    let mut own_cpu_before = side_cpu_ns(side, cpu, stalls);
    while !should_stop.load(Relaxed) {
        if stalls.wait_while_paused() {
            cpu = CpuTimes::now_coarse().unwrap_or_default();
            before_ns = pacer.now_ns();
            own_cpu_before = side_cpu_ns(side, cpu, stalls);
            watched.as_mut().map(|watched| watched.follow(0));
        }
        let due_ns = pacer.now_ns() + WAKE_UP_INTERVAL_NS;
        pacer.sleep_until(due_ns);
        let now_ns = pacer.now_ns();
        let now = CpuTimes::now_coarse().unwrap_or_default();
        let ours = side_cpu_ns(side, now, stalls);
        let own_cpu_ns = ours.saturating_sub(own_cpu_before);
        let waited_ns = watched.as_mut().map_or(0, |watched| watched.follow(own_cpu_ns));
        stalls.record_wake_up(index, WakeUp { before_ns, due_ns, now_ns, own_cpu_ns, waited_ns });
        count_as_overhead(now.thread_ns - cpu.thread_ns);
        cpu = now;
        before_ns = now_ns;
        own_cpu_before = ours;
    }
}

/// A thread of the run whose core a control thread follows.
#[cfg(target_os = "linux")]
struct WatchedThread {
    stat: ProcFile,
    scheduling: ProcFile,
    core: Option<usize>,
    cpu_ns: u64,
    run_delay_ns: u64,
}

/// Other systems do not report these thread statistics.
#[cfg(not(target_os = "linux"))]
enum WatchedThread {}

#[cfg(not(target_os = "linux"))]
impl WatchedThread {
    fn new(_thread: i32) -> Option<Self> {
        None
    }

    fn follow(&mut self, _own_cpu_ns: u64) -> u64 {
        0
    }
}

#[cfg(target_os = "linux")]
impl WatchedThread {
    fn new(thread: i32) -> Option<Self> {
        let file = |name| ProcFile::open(format!("/proc/self/task/{thread}/{name}"));
        let stat = file("stat")?;
        let scheduling = file("schedstat")?;
        let mut watched = WatchedThread { stat, scheduling, core: None, cpu_ns: 0, run_delay_ns: 0 };
        watched.follow(0);
        Some(watched)
    }

    /// Moves the calling thread to the core on which the watched thread last ran, and returns the watched thread's run
    /// delay since the last call. The CPU time of the side's other threads is subtracted, because the logs and the
    /// cluster share the cores and delay each other. `own_cpu_ns` is the CPU time of the whole side.
    fn follow(&mut self, own_cpu_ns: u64) -> u64 {
        let core = self.stat.read().and_then(last_core);
        if core.is_some() && core != self.core {
            self.core = core;
            core.into_iter().for_each(pin_to_core);
        }
        let Some((cpu_ns, run_delay_ns)) = self.scheduling.read().and_then(parse_schedstat) else { return 0 };
        let waited_ns = run_delay_ns.saturating_sub(std::mem::replace(&mut self.run_delay_ns, run_delay_ns));
        let had_ns = cpu_ns.saturating_sub(std::mem::replace(&mut self.cpu_ns, cpu_ns));
        waited_ns.saturating_sub(own_cpu_ns.saturating_sub(had_ns))
    }
}

/// Returns the core on which a thread last ran, given its `stat` file.
#[cfg(target_os = "linux")]
fn last_core(stat: &str) -> Option<usize> {
    // The name in parentheses may contain anything. After it, the state is field 3 of proc(5) and the core is field 39.
    stat.rsplit_once(')')?.1.split_ascii_whitespace().nth(39 - 3)?.parse().ok()
}

/// Returns the CPU time that a side's threads have used.
fn side_cpu_ns(side: ThreadOwner, now: CpuTimes, stalls: &Stalls) -> u64 {
    match side {
        ThreadOwner::Generator => stalls.generator_cpu_ns(),
        ThreadOwner::Cluster => now.process_ns.saturating_sub(stalls.generator_cpu_ns()),
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::super::quota::tests::FakeGroup;
    use super::*;

    #[test]
    fn control_threads_wake_repeatedly_and_track_their_cpu_time() {
        let pacer = Pacer::start();
        let watch = StallWatch::start(&pacer, thread_id()).unwrap();
        // Keep waiting, however rarely a busy machine schedules the control threads.
        let mut wake_ups = 0;
        while wake_ups < 20 {
            wait_until_caught_up(watch.stalls(), &pacer);
            wake_ups += watch.stalls().take_delays().len();
        }
        drop(watch);
        assert!(super::super::OVERHEAD_NS.load(Relaxed) > 0);
    }

    #[test]
    fn throttled_periods_are_reported_once() {
        let group = FakeGroup::new(&[("cpu.stat", "nr_periods 40\nnr_throttled 10\n")]);
        let watch = StallWatch {
            quota: group.quota(),
            periods: Mutex::new(group.quota().periods()),
            stalls: Arc::new(Stalls::new(0)),
            should_stop: Arc::default(),
            threads: Vec::new(),
        };
        assert_eq!(watch.take_periods(), Periods::default());
        group.write("cpu.stat", "nr_periods 50\nnr_throttled 14\n");
        assert_eq!(watch.take_periods(), Periods { all: 10, throttled: 4 });
        assert_eq!(watch.take_periods(), Periods::default());
    }

    #[test]
    fn a_thread_is_followed_to_the_core_that_it_runs_on() {
        let stat = "1184 (a) b) S 1 1184 1184 0 -1 4194368 90 0 0 0 12 3 0 0 20 0 7 0 512 1 2 18446744073709551615 \
                    1 1 0 0 0 0 0 0 0 0 0 0 17 5 0 0 0 0 0";
        assert_eq!(last_core(stat), Some(5));
        assert_eq!(last_core("1 (a) S 1 2"), None);
        let watched = WatchedThread::new(thread_id().unwrap()).unwrap();
        assert_eq!(Some(rustix::thread::sched_getcpu()), watched.core);
    }
}
