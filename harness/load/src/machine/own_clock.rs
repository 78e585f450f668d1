//! Measures the time that a thread spends on its own work regardless of other load, and the machine's speed.

use std::hint::black_box;
use std::time::Instant;

#[cfg(target_os = "linux")]
use super::proc_file::ProcFile;
use super::thread_cpu_ns;

/// The shortest sleep. A shorter time that is neither CPU time nor a wait for a core is attributed to the kernel.
const MIN_SLEEP_NS: u64 = 500_000;

/// A clock for the thread that created it. It counts CPU time and sleeps, but not waits for a core. If the system does
/// not report those times, it is the wall clock.
pub struct OwnClock {
    #[cfg(target_os = "linux")]
    statistics: Option<ProcFile>,
}

impl OwnClock {
    /// Creates the clock of the calling thread.
    pub fn of_this_thread() -> OwnClock {
        OwnClock {
            #[cfg(target_os = "linux")]
            statistics: ProcFile::open("/proc/thread-self/schedstat"),
        }
    }

    /// Runs `work` and returns the nanoseconds that it took.
    pub fn time(&mut self, work: impl FnOnce()) -> u64 {
        let (started, before) = self.read();
        work();
        let (ended, after) = self.read();
        let wall_ns = (ended - started).as_nanos() as u64;
        let Some((after, before)) = after.zip(before) else { return wall_ns };
        let cpu_ns = after.0 - before.0;
        let waited_ns = after.1 - before.1;
        let slept_ns = wall_ns.saturating_sub(cpu_ns + waited_ns);
        cpu_ns + if slept_ns >= MIN_SLEEP_NS { slept_ns } else { 0 }
    }

    /// Returns the wall clock, with the CPU time and the run delay at the same moment.
    fn read(&mut self) -> (Instant, Option<(u64, u64)>) {
        loop {
            let waited_ns = self.run_delay_ns();
            let now = Instant::now();
            let cpu_ns = thread_cpu_ns();
            // The thread may have lost its core between the readings.
            if waited_ns == self.run_delay_ns() {
                return (now, cpu_ns.zip(waited_ns));
            }
        }
    }

    fn run_delay_ns(&mut self) -> Option<u64> {
        #[cfg(target_os = "linux")]
        return Some(crate::resources::parse_schedstat(self.statistics.as_mut()?.read()?)?.1);
        #[cfg(not(target_os = "linux"))]
        None
    }
}

/// Returns the nanoseconds that the calling thread takes for a fixed computation: it sorts and copies pseudo-random numbers.
/// The time changes with the core's clock rate, and with the work of its sibling hardware thread.
#[inline(never)]
pub fn fixed_computation_ns() -> u64 {
    const NUMBERS: usize = 512;
    const ROUNDS: usize = 8;
    let started = Instant::now();
    let before = thread_cpu_ns();
    let mut state = 0x9E37_79B9_7F4A_7C15_u64;
    let mut numbers = [0_u64; NUMBERS];
    for _ in 0..ROUNDS {
        for number in &mut numbers {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            *number = state >> 32;
        }
        black_box(&mut numbers).sort_unstable();
        black_box(numbers);
    }
    thread_cpu_ns().zip(before).map_or(started.elapsed().as_nanos() as u64, |(now, before)| now - before)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn counts_work_and_sleep_without_exceeding_wall_time() {
        let mut clock = OwnClock::of_this_thread();
        let started = Instant::now();
        let spin = || {
            let until = thread_cpu_ns().unwrap() + 3_000_000;
            while thread_cpu_ns().unwrap() < until {}
        };
        let worked = clock.time(spin);
        let slept = clock.time(|| std::thread::sleep(Duration::from_millis(5)));
        assert!(worked >= 3_000_000 && slept >= 4_500_000, "{worked} {slept}");
        assert!(u128::from(worked + slept) <= started.elapsed().as_nanos() + 100_000);
    }
}
