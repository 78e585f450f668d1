//! The CPU time and run delay of this process's threads, by thread name.

#[cfg(target_os = "linux")]
use super::proc_file::ProcFile;
use crate::resources::parse_schedstat;

/// The total times of all threads with one name since they started, in nanoseconds. The times never decrease.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ThreadTimes {
    /// The thread name, which Linux truncates to 15 bytes.
    pub name: String,
    /// The time spent on a core.
    pub cpu_ns: u64,
    /// The time spent runnable and waiting for a core.
    pub run_delay_ns: u64,
}

/// A reader that samples the threads of this process repeatedly.
///
/// A thread that has ended stays counted up to its last sample. The kernel updates a running thread's time at timer
/// ticks, so a sample lags by a few milliseconds.
#[derive(Debug, Default)]
pub struct Threads {
    #[cfg(target_os = "linux")]
    watched: Vec<SampledThread>,
    times: Vec<ThreadTimes>,
}

#[cfg(target_os = "linux")]
#[derive(Debug)]
struct SampledThread {
    tid: i32,
    schedstat: ProcFile,
    comm: ProcFile,
    cpu_ns: u64,
    run_delay_ns: u64,
}

impl Threads {
    /// Returns the threads' times so far, in the order in which their names were first seen. `running` is the current
    /// number of threads, if known. If it is unchanged and no thread has ended, the threads are not listed again, which
    /// is faster.
    #[cfg(target_os = "linux")]
    pub fn read(&mut self, running: Option<usize>) -> &[ThreadTimes] {
        let before = self.watched.len();
        let times = &mut self.times;
        self.watched.retain_mut(|thread| thread.sample(times).is_some());
        if self.watched.len() < before || running != Some(before) {
            self.add_new_threads();
        }
        &self.times
    }

    /// Returns an empty list, because this system does not report thread times.
    #[cfg(not(target_os = "linux"))]
    pub fn read(&mut self, _running: Option<usize>) -> &[ThreadTimes] {
        &self.times
    }

    /// Returns the thread names in the order in which they were first seen.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.times.iter().map(|times| times.name.as_str())
    }

    #[cfg(target_os = "linux")]
    fn add_new_threads(&mut self) {
        let Ok(tasks) = std::fs::read_dir("/proc/self/task") else { return };
        for tid in tasks.flatten().filter_map(|task| task.file_name().to_str()?.parse().ok()) {
            if self.watched.iter().any(|known| known.tid == tid) {
                continue;
            }
            // Skip a thread that has ended since it was listed.
            let Some(mut thread) = SampledThread::open(tid) else { continue };
            if thread.sample(&mut self.times).is_some() {
                self.watched.push(thread);
            }
        }
    }
}

#[cfg(target_os = "linux")]
impl SampledThread {
    fn open(tid: i32) -> Option<Self> {
        let file = |name| ProcFile::open(format!("/proc/self/task/{tid}/{name}"));
        Some(SampledThread {
            tid,
            schedstat: file("schedstat")?,
            comm: file("comm")?,
            cpu_ns: 0,
            run_delay_ns: 0,
        })
    }

    /// Adds the thread's times since the last sample to the totals of its name, or returns `None` if it has ended. The
    /// name is read each time, because a new thread inherits its parent's name and then renames itself.
    fn sample(&mut self, times: &mut Vec<ThreadTimes>) -> Option<()> {
        let (cpu_ns, run_delay_ns) = parse_schedstat(self.schedstat.read()?)?;
        let name = self.comm.read()?.trim_end_matches('\n');
        let index = times.iter().position(|known| known.name == name).unwrap_or_else(|| {
            times.push(ThreadTimes { name: name.into(), cpu_ns: 0, run_delay_ns: 0 });
            times.len() - 1
        });
        times[index].cpu_ns += cpu_ns.saturating_sub(self.cpu_ns);
        times[index].run_delay_ns += run_delay_ns.saturating_sub(self.run_delay_ns);
        self.cpu_ns = cpu_ns;
        self.run_delay_ns = run_delay_ns;
        Some(())
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::sync::mpsc::{channel, sync_channel};

    use super::*;
    use crate::machine::CpuTimes;

    #[test]
    fn thread_time_is_kept_by_name_after_thread_exit() {
        let (spent, spent_ns) = channel();
        let (end, ending) = sync_channel::<()>(0);
        let mut threads = Threads::default();
        threads.read(None);
        let spin = move || {
            while CpuTimes::now().unwrap().thread_ns < 3_000_000 {}
            spent.send(CpuTimes::now().unwrap().thread_ns).unwrap();
            ending.recv().ok();
        };
        let thread = std::thread::Builder::new().name("spins-for-tests".into()).spawn(spin).unwrap();
        let spent_ns: u64 = spent_ns.recv().unwrap();
        let of_name = |times: &[ThreadTimes]| {
            times.iter().find(|times| times.name == "spins-for-tests").map(|times| times.cpu_ns)
        };
        // The kernel reports a thread's time up to when it last left its core, so wait until the thread blocks.
        let mut seen = of_name(threads.read(None)).unwrap();
        while seen < spent_ns {
            std::thread::yield_now();
            seen = of_name(threads.read(None)).unwrap();
        }
        end.send(()).unwrap();
        thread.join().unwrap();
        assert!(of_name(threads.read(None)).unwrap() >= seen);
    }

    #[test]
    fn threads_are_not_relisted_while_their_count_is_unchanged() {
        // Other tests start threads too, but only the `running` argument matters here.
        let mut threads = Threads::default();
        threads.read(None);
        let seen = threads.watched.len();
        threads.watched.truncate(1);
        threads.read(Some(1));
        assert_eq!(threads.watched.len(), 1);
        threads.read(Some(seen + 1));
        assert!(threads.watched.len() > 1 || seen == 1);
    }

    #[test]
    fn scheduler_statistics_are_cpu_time_then_run_delay() {
        assert_eq!(parse_schedstat("8143261 52170 12\n"), Some((8_143_261, 52_170)));
        assert_eq!(parse_schedstat("8143261\n"), None);
    }
}
