//! Measures a host before anything is installed on it: its fsync latency and its stalls.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::time::{Duration, Instant};

use rustix::fs::FallocateFlags;
use rustix::process::{Resource, getrlimit};
use serde::{Deserialize, Serialize};

use crate::process_use::read_steal_ticks;

/// The approximate size of a server's write: one entry of etcd's log, according to etcd's documentation.
const WRITE_PAYLOAD: [u8; 2_300] = [7; 2_300];
/// The number of bytes to preallocate. Logs do the same, so that a flush does not have to update the file's length.
const PREALLOCATED_BYTES: u64 = 64 << 20;
const WRITE_INTERVAL: Duration = Duration::from_millis(2);
const SLEEP_TIME: Duration = Duration::from_millis(1);
/// The number of iterations of the loop that measures the speed of a core.
const WORK_ITERATIONS: u64 = 20_000_000;

/// A summary of measured durations, in nanoseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Times {
    /// The median.
    pub p50_ns: u64,
    /// The 99th percentile.
    pub p99_ns: u64,
    /// The maximum.
    pub most_ns: u64,
    /// The number of samples.
    pub n: usize,
}

impl Times {
    fn from_samples(mut times: Vec<u64>) -> Self {
        times.sort_unstable();
        let at = |share: f64| {
            let place = (times.len() as f64 * share) as usize;
            times.get(place.min(times.len().saturating_sub(1))).copied().unwrap_or(0)
        };
        Times { p50_ns: at(0.5), p99_ns: at(0.99), most_ns: at(1.0), n: times.len() }
    }
}

/// The measured capabilities of one host.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct HostSurvey {
    /// The latency of a small write followed by a flush.
    pub flush: Times,
    /// The wake-up delay of a thread that does nothing but sleep.
    pub late: Times,
    /// The fraction of CPU time that the hypervisor stole, or `None` if the system does not report it.
    pub stolen: Option<f64>,
    /// The number of usable cores.
    pub cores: usize,
    /// The time that one core needs for a fixed amount of work.
    pub work_ns: u64,
    /// The limit on a process's open files and connections, or `None` if there is no limit.
    pub open_files: Option<u64>,
}

/// Measures this machine for the duration `lasts`.
pub(crate) fn survey_host(folder: &Path, lasts: Duration) -> io::Result<HostSurvey> {
    let deadline = Instant::now() + lasts;
    let before = read_steal_ticks();
    let (flush, late) = std::thread::scope(|scope| {
        let late = scope.spawn(|| measure_wake_delays(deadline));
        (time_flushes(folder, deadline), late.join().unwrap_or_default())
    });
    let stolen = before.zip(read_steal_ticks()).and_then(|(before, after)| {
        let all = after.1.checked_sub(before.1).filter(|&all| all > 0)?;
        Some(after.0.saturating_sub(before.0) as f64 / all as f64)
    });
    Ok(HostSurvey {
        flush: Times::from_samples(flush?),
        late: Times::from_samples(late),
        stolen,
        cores: usable_cores(),
        work_ns: (0..3).map(|_| time_work()).min().unwrap_or(0),
        open_files: getrlimit(Resource::Nofile).current,
    })
}

/// Returns the number of cores that this process may use. An allocation or a quota may limit it.
pub(crate) fn usable_cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

fn time_flushes(folder: &Path, deadline: Instant) -> io::Result<Vec<u64>> {
    let named = |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", folder.display()));
    let mut file: File = tempfile::tempfile_in(folder).map_err(named)?;
    // Not every file system supports preallocation.
    rustix::fs::fallocate(&file, FallocateFlags::empty(), 0, PREALLOCATED_BYTES).ok();
    let mut times = Vec::new();
    while times.is_empty()
        || (Instant::now() < deadline && (times.len() * WRITE_PAYLOAD.len()) < PREALLOCATED_BYTES as usize)
    {
        let started = Instant::now();
        file.write_all(&WRITE_PAYLOAD).and_then(|()| file.sync_data()).map_err(named)?;
        times.push(started.elapsed().as_nanos() as u64);
        std::thread::sleep(WRITE_INTERVAL);
    }
    Ok(times)
}

fn measure_wake_delays(deadline: Instant) -> Vec<u64> {
    let mut late = Vec::new();
    while Instant::now() < deadline {
        let started = Instant::now();
        std::thread::sleep(SLEEP_TIME);
        late.push(started.elapsed().saturating_sub(SLEEP_TIME).as_nanos() as u64);
    }
    late
}

fn time_work() -> u64 {
    let started = Instant::now();
    let mut state = 1_u64;
    for _ in 0..WORK_ITERATIONS {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
    }
    std::hint::black_box(state);
    started.elapsed().as_nanos() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn survey_measures_this_machine_and_leaves_no_files() {
        let folder = tempfile::tempdir().unwrap();
        let seen = survey_host(folder.path(), Duration::from_millis(50)).unwrap();
        assert!(seen.flush.n > 0 && seen.flush.p50_ns <= seen.flush.p99_ns && seen.late.n > 0);
        assert!(seen.cores > 0 && seen.work_ns > 0);
        assert_eq!(folder.path().read_dir().unwrap().count(), 0);
        let error = survey_host(Path::new("/no/such"), Duration::ZERO).unwrap_err().to_string();
        assert!(error.starts_with("/no/such: "), "{error}");
    }

    #[test]
    fn percentiles_are_those_of_the_sorted_times() {
        let times = Times::from_samples((1..=200).rev().collect());
        assert_eq!((times.p50_ns, times.p99_ns, times.most_ns, times.n), (101, 199, 200, 200));
        assert_eq!(Times::from_samples(Vec::new()), Times::default());
    }
}
