//! A thread that reads all resource counters at a fixed interval.

use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use consensus_bench_data::results::ResourceSample;
use consensus_bench_load::machine::{count_as_overhead, thread_cpu_ns};
use protocol_core::{Cluster, Counters, HostUse, ProcessUse};

use super::reading::{ResourceReading, ResourceReadings};
use super::servers::ProcessTracker;
use super::system::SystemReader;
use super::{HeapCounts, SAMPLER_THREAD};

/// The maximum number of readings. Beyond it the interval doubles, which happens after 100 s at 100 ms. Results keep
/// every sample at about 600 bytes each, and baselines are committed, so more detail is not worth its size.
const MAX_READINGS: usize = 1_000;

/// Samples the machine, this process and the cluster on a separate thread.
///
/// Start it from a thread that is not pinned to one side's cores, because the sampler's thread inherits them. Its
/// readings of the system count neither as CPU time of the process nor as use of the heap, so it adds only a few
/// allocations per sample, most of them in the caller's `totals`. If it is dropped without `stop`, its thread ends and the samples are lost.
#[derive(Debug)]
pub(crate) struct Sampler {
    stop: SyncSender<()>,
    thread: JoinHandle<Vec<ResourceSample>>,
}

impl Sampler {
    /// Starts sampling a cluster. If its replicas are separate processes, their usage is sampled instead of this
    /// process's.
    pub(crate) fn of_cluster(
        epoch: Instant,
        interval: Duration,
        cluster: Arc<dyn Cluster>,
    ) -> std::io::Result<Sampler> {
        Self::start(epoch, interval, move || {
            (cluster.observe().total(), cluster.processes(), cluster.host_use())
        })
    }

    /// Starts sampling every `interval`. Sample times are seconds since `epoch`. Fails if the thread cannot be spawned.
    fn start(
        epoch: Instant,
        interval: Duration,
        ask: impl Fn() -> ClusterUsage + Send + 'static,
    ) -> std::io::Result<Sampler> {
        let (stop, stopping) = sync_channel(1);
        let mut reader =
            ResourceReader { epoch, ask, system: SystemReader::new(), servers: ProcessTracker::default() };
        let mut readings = ResourceReadings::new(MAX_READINGS);
        // Take the first reading on this thread, so that nothing after this call is missed.
        readings.push(reader.read());
        let thread = std::thread::Builder::new().name(SAMPLER_THREAD.into()).spawn(move || {
            let mut step = interval;
            let mut due = Instant::now() + step;
            while let Err(RecvTimeoutError::Timeout) =
                stopping.recv_timeout(due.saturating_duration_since(Instant::now()))
            {
                if readings.push(reader.read()) {
                    step *= 2;
                }
                // Readings that were missed while this thread had no core are skipped.
                due = (due + step).max(Instant::now());
            }
            readings.finish(reader.read(), step.as_nanos() as u64 / 2);
            let names: Vec<String> = reader.servers.names().chain(reader.system.thread_names()).collect();
            readings.samples(&names)
        })?;
        Ok(Sampler { stop, thread })
    }

    /// Takes a last sample and ends the thread.
    ///
    /// # Panics
    ///
    /// Panics if `totals` panicked.
    pub(crate) fn stop(self) -> Vec<ResourceSample> {
        drop(self.stop);
        self.thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }
}

/// The summed counters of all replicas, the usage of their processes, and the usage of other hosts.
type ClusterUsage = (Counters, Vec<ProcessUse>, Vec<HostUse>);

struct ResourceReader<F> {
    epoch: Instant,
    ask: F,
    system: SystemReader,
    servers: ProcessTracker,
}

impl<F: Fn() -> ClusterUsage> ResourceReader<F> {
    fn read(&mut self) -> ResourceReading {
        let at_ns = self.epoch.elapsed().as_nanos() as u64;
        let cpu_before = thread_cpu_ns();
        let mut system = self.system.read();
        // The first reading is taken by the caller, whose own time is subtracted from that of the process elsewhere.
        if std::thread::current().name() == Some(SAMPLER_THREAD) {
            count_as_overhead(thread_cpu_ns().zip(cpu_before).map_or(0, |(now, before)| now - before));
        }
        let heap = HeapCounts::now().map(|heap| heap.live_bytes);
        let (counters, processes, hosts) = (self.ask)();
        self.servers.read(&processes, &hosts, &mut system);
        let heap_live_bytes = heap.filter(|_| !self.servers.has_processes());
        ResourceReading { at_ns, system, heap_live_bytes, counters }
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

    use consensus_bench_load::machine::{CpuTimes, process_cpu_ns};

    use super::*;

    #[test]
    fn samples_cover_all_activity_while_the_sampler_ran() {
        let syncs = Arc::new(AtomicU64::new(40));
        let counted = syncs.clone();
        let totals = move || Counters { syncs: counted.load(SeqCst), ..Counters::default() };
        let epoch = Instant::now();
        let before_ns = process_cpu_ns().unwrap();
        let sampler =
            Sampler::start(epoch, Duration::from_millis(1), move || (totals(), Vec::new(), Vec::new()))
                .unwrap();
        for _ in 0..10 {
            let start = CpuTimes::now().unwrap();
            while (CpuTimes::now().unwrap() - start).thread_ns < 1_000_000 {}
            syncs.fetch_add(5, SeqCst);
        }
        let samples = sampler.stop();
        let most_ns = process_cpu_ns().unwrap() - before_ns;

        assert!(!samples.is_empty());
        let sum = |of: &dyn Fn(&ResourceSample) -> f64| -> f64 {
            samples.iter().map(|sample| of(sample) * sample.interval_s).sum()
        };
        assert!((sum(&|sample| sample.syncs_per_s) - 50.0).abs() < 1e-6, "of the first look none is new");
        let cpu_ns = sum(&|sample| sample.cpu_process.unwrap()) * 1e9;
        assert!(cpu_ns <= most_ns as f64 + 1.0, "{cpu_ns} of {most_ns}");
        // The samples include the 10 ms of spinning. Another test's reading that began before them is subtracted from them.
        assert!(cpu_ns >= 5e6, "{cpu_ns}");
        assert!(samples.is_sorted_by(|a, b| a.at_s < b.at_s));
        let covered = sum(&|_| 1.0);
        assert!(covered <= samples[samples.len() - 1].at_s && covered <= epoch.elapsed().as_secs_f64());
        assert!(samples.iter().all(|sample| sample.rss_bytes.is_some()));
        assert!(samples[samples.len() - 1].cpu_threads.contains_key(SAMPLER_THREAD));
    }

    #[test]
    fn panic_in_totals_is_propagated() {
        let looks = AtomicU64::new(0);
        let totals = move || {
            assert_eq!(looks.fetch_add(1, SeqCst), 0, "this panic is on purpose");
            Counters::default()
        };
        let sampler = Sampler::start(Instant::now(), Duration::from_millis(1), move || {
            (totals(), Vec::new(), Vec::new())
        })
        .unwrap();
        let stopped = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| sampler.stop()));
        assert!(stopped.is_err());
    }
}
