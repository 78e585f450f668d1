//! Control threads that detect machine stalls. Each repeatedly sleeps for a millisecond on a core that the run uses,
//! and wakes up late if it does not get that core back (Gil Tene's jHiccup does the same for a virtual machine).

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;

use protocol_core::locked;

use super::quota::{CpuQuota, Periods};
use super::stalls::Stalls;
use super::wake_ups::{Reading, Readings};
use super::{CpuTimes, FamilyClock, ThreadOwner, count_as_overhead, keep_to_cores_of, thread_id};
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

/// The way to see whether the system under test ran. A delay is the machine's only if it did not.
#[derive(Clone, Debug)]
pub enum SystemClock {
    /// The system consists of threads of this process.
    ThisProcess,
    /// The system also has processes on this machine.
    Processes(FamilyClock),
    /// The system can't be observed. It may have caused any delay, so none is a stall.
    Unknown,
}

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
    pub fn start(pacer: &Pacer, cluster_thread: Option<i32>, system: &SystemClock) -> Option<StallWatch> {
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
            let system = system.clone();
            let started = std::thread::Builder::new().name(WATCH_THREAD.into()).spawn(move || {
                keep_to_cores_of(side);
                let watched = thread.and_then(WatchedThread::new);
                let pacer = pacer.on_this_thread();
                ControlThread { side, watched, system, pacer, stalls }.run(index, &should_stop);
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

/// The state of one control thread.
struct ControlThread {
    side: ThreadOwner,
    watched: Option<WatchedThread>,
    system: SystemClock,
    pacer: Pacer,
    stalls: Arc<Stalls>,
}

impl ControlThread {
    fn run(mut self, index: usize, should_stop: &AtomicBool) {
        let mut overhead_ns = 0;
        let mut readings = Readings::new(self.read(CpuTimes::now_coarse().unwrap_or_default(), None));
        while !should_stop.load(Relaxed) {
            if self.stalls.wait_while_paused() {
                readings.restart(self.read(CpuTimes::now_coarse().unwrap_or_default(), None));
            }

            let due_ns = self.pacer.now_ns() + WAKE_UP_INTERVAL_NS;
            self.pacer.sleep_until(due_ns);
            let cpu = CpuTimes::now_coarse().unwrap_or_default();
            let reading = self.read(cpu, Some((due_ns, readings.last())));

            let mut wake_up = readings.wake_up(due_ns, reading);
            if matches!(self.system, SystemClock::Unknown) {
                wake_up = wake_up.in_doubt();
            }
            self.stalls.record_wake_up(index, wake_up);

            count_as_overhead(cpu.thread_ns.saturating_sub(overhead_ns));
            overhead_ns = cpu.thread_ns;
        }
    }

    /// Takes a reading. `sleep` has the time at which this wake-up was due, and the reading before it.
    fn read(&mut self, cpu: CpuTimes, sleep: Option<(u64, Reading)>) -> Reading {
        let at_ns = self.pacer.now_ns();
        let (thread_cpu_ns, run_delay_ns) = self.watched.as_mut().map_or((0, 0), WatchedThread::follow);

        // The generator has a core of its own, so it can't delay the cluster. The system may run on any core.
        let mut own_cpu_ns = match self.side {
            ThreadOwner::Generator => cpu.process_ns,
            ThreadOwner::Cluster => cpu.process_ns.saturating_sub(self.stalls.generator_cpu_ns()),
        };

        if let SystemClock::Processes(family) = &mut self.system {
            let delay_ns = sleep.map_or(0, |(due_ns, before)| {
                at_ns.saturating_sub(due_ns).max(run_delay_ns.saturating_sub(before.run_delay_ns))
            });
            // The cause may be a process that the system has just started.
            if delay_ns > WAKE_UP_INTERVAL_NS / 2 {
                family.search();
            }
            own_cpu_ns += family.cpu_ns();
        }

        Reading { at_ns, own_cpu_ns, thread_cpu_ns, run_delay_ns }
    }
}

/// A thread of the run whose core a control thread follows.
#[cfg(target_os = "linux")]
struct WatchedThread {
    stat: ProcFile,
    scheduling: ProcFile,
    core: Option<usize>,
    /// The CPU time and the run delay at the last reading.
    times_ns: (u64, u64),
}

/// Other systems do not report these thread statistics.
#[cfg(not(target_os = "linux"))]
enum WatchedThread {}

#[cfg(not(target_os = "linux"))]
impl WatchedThread {
    fn new(_thread: i32) -> Option<Self> {
        None
    }

    fn follow(&mut self) -> (u64, u64) {
        (0, 0)
    }
}

#[cfg(target_os = "linux")]
impl WatchedThread {
    fn new(thread: i32) -> Option<Self> {
        let file = |name| ProcFile::open(format!("/proc/self/task/{thread}/{name}"));
        let stat = file("stat")?;
        let scheduling = file("schedstat")?;
        let mut watched = WatchedThread { stat, scheduling, core: None, times_ns: (0, 0) };
        watched.follow();
        Some(watched)
    }

    /// Moves the calling thread to the core on which the watched thread last ran, and returns the watched thread's CPU
    /// time and run delay so far.
    fn follow(&mut self) -> (u64, u64) {
        let core = self.stat.read().and_then(last_core);
        if core.is_some() && core != self.core {
            self.core = core;
            core.into_iter().for_each(pin_to_core);
        }
        if let Some(times_ns) = self.scheduling.read().and_then(parse_schedstat) {
            self.times_ns = times_ns;
        }
        self.times_ns
    }
}

/// Returns the core on which a thread last ran, given its `stat` file.
#[cfg(target_os = "linux")]
fn last_core(stat: &str) -> Option<usize> {
    // The name in parentheses may contain anything. After it, the state is field 3 of proc(5) and the core is field 39.
    stat.rsplit_once(')')?.1.split_ascii_whitespace().nth(39 - 3)?.parse().ok()
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::super::family::tests::Parent;
    use super::super::quota::tests::FakeGroup;
    use super::*;

    #[test]
    fn control_threads_wake_repeatedly_and_track_their_cpu_time() {
        let pacer = Pacer::start();
        let watch = StallWatch::start(&pacer, thread_id(), &SystemClock::ThisProcess).unwrap();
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

    #[test]
    fn both_sides_see_the_cpu_time_of_the_systems_processes() {
        let mut parent = Parent::start();
        let system = SystemClock::Processes(FamilyClock::of(vec![parent.id()]).unwrap());
        parent.work();

        for side in [ThreadOwner::Generator, ThreadOwner::Cluster] {
            let stalls = Arc::new(Stalls::new(1));
            let pacer = Pacer::start();
            pacer.sleep_until(WAKE_UP_INTERVAL_NS);
            let mut control = ControlThread { side, watched: None, system: system.clone(), pacer, stalls };

            let late = control.read(CpuTimes::default(), Some((0, Reading::default())));
            assert!(late.own_cpu_ns > 900_000_000, "{side:?}: {late:?}");
        }
    }
}
