//! Spins before a request is due. A sleeping thread takes tens of microseconds to wake up. The generator's thread and
//! then the cluster's thread would each add this delay to the protocol's response time. Both threads are therefore
//! woken early, and spin until the request is handed over. The CPU time of spinning is counted separately.

use std::hint::spin_loop;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use tokio::runtime::Handle;
use tokio::sync::Notify;

use crate::machine::quota::CpuQuota;
use crate::machine::{CpuTimes, idle_cores, thread_cpu_ns};
use crate::pacer::Pacer;

/// The environment variable that overrides spinning. `0` makes the generator and the cluster sleep until a request is
/// due, and `1` makes them spin even on a busy machine.
pub const SPIN_VARIABLE: &str = "CONSENSUS_BENCH_SPIN";
/// The highest rate at which threads spin. At higher rates the gaps between requests are too short for deep sleep, and
/// spinning would fill them.
pub const MAX_SPIN_RATE_PER_S: f64 = 5_000.0;

/// The time by which the generator wakes up early. It is enough for both threads to wake up in sequence.
const LEAD_NS: u64 = 200_000;
/// The CPU clock is not read if a request is due sooner than this. A reading takes less time than this.
const CLOCK_READ_MARGIN_NS: u64 = 2_000;
/// The number of times that the cluster's thread checks for the request between two readings of its CPU clock.
const CHECKS_PER_READING: usize = 128;
/// If one batch of checks takes longer than this, the thread has lost its core.
const MAX_CHECK_BATCH_TIME: Duration = Duration::from_micros(15);

/// The idle capacity, in cores, from which two cores count as free.
const MIN_IDLE_CORES: f64 = 1.5;

/// Returns whether this process spins. It does if two cores are free, unless [`SPIN_VARIABLE`] overrides that. On a
/// busy machine a spinning thread would wait behind other programs, which a sleeping thread would preempt. The decision
/// is made once, so that all rows of a run are measured alike.
pub fn spins() -> bool {
    static SPINS: OnceLock<bool> = OnceLock::new();
    *SPINS.get_or_init(|| {
        let has_quota = || CpuQuota::of_this_process().cores().is_some_and(|cores| cores < 2.0);
        match std::env::var(SPIN_VARIABLE).as_deref() {
            Ok("0") => false,
            Ok("1") => thread_cpu_ns().is_some(),
            _ => !has_quota() && idle_cores() >= MIN_IDLE_CORES,
        }
    })
}

/// The shared state with which a generator and its cluster spin.
#[derive(Debug, Default)]
pub struct Spin {
    announced: Notify,
    is_expected: AtomicBool,
    generator_ns: AtomicU64,
    cluster_ns: AtomicU64,
}

impl Spin {
    /// Sets up spinning on the runtime of an in-process cluster, or returns `None` if this process [does not
    /// spin](spins).
    pub fn beside(runtime: &Handle) -> Option<Arc<Spin>> {
        if !spins() {
            return None;
        }
        let spin = Arc::new(Spin::default());
        runtime.spawn(spin.clone().await_requests());
        Some(spin)
    }

    /// Keeps the cluster's thread awake from each announcement until the request arrives.
    async fn await_requests(self: Arc<Self>) {
        let runtime = Handle::current().metrics();
        // Stop as soon as a task is queued, without waiting for the generator's wake-up system call to return.
        let waits = |_| {
            spin_loop();
            self.is_expected.load(Acquire) && runtime.global_queue_depth() == 0
        };
        loop {
            self.announced.notified().await;
            let begin = thread_cpu_ns().unwrap_or(0);
            let mut spent = 0;
            let mut read_at = Instant::now();
            // The spin is bounded, so that a generator that loses its core cannot block the cluster.
            while spent < LEAD_NS && (0..CHECKS_PER_READING).all(waits) {
                spent = thread_cpu_ns().map_or(LEAD_NS, |now| now - begin);
                read_at = Instant::now();
            }
            // Another reading of the CPU clock would delay the request.
            let last_checks = read_at.elapsed().min(MAX_CHECK_BATCH_TIME);
            self.cluster_ns.fetch_add(spent + last_checks.as_nanos() as u64, Relaxed);
        }
    }

    /// Waits until a request is due. The cluster's thread also spins if it `is_idle`; otherwise it has work to do.
    pub(crate) fn wait_until(&self, pacer: &Pacer, due_ns: u64, is_idle: impl FnOnce() -> bool) {
        pacer.sleep_until(due_ns.saturating_sub(LEAD_NS));
        if is_idle() {
            self.is_expected.store(true, Release);
            self.announced.notify_one();
        }
        let begin = thread_cpu_ns().unwrap_or(0);
        let mut spent = 0;
        while let Some(left_ns) = due_ns.checked_sub(pacer.now_ns()) {
            if left_ns > CLOCK_READ_MARGIN_NS {
                spent = thread_cpu_ns().map_or(0, |now| now - begin);
            }
        }
        self.generator_ns.fetch_add(spent, Relaxed);
    }

    /// Tells the cluster's thread to stop spinning, because the request has been handed over.
    pub(crate) fn mark_handed_over(&self) {
        self.is_expected.store(false, Release);
    }

    /// Returns the CPU time of all spinning so far. The thread time is the generator's.
    pub fn spent(&self) -> CpuTimes {
        let thread_ns = self.generator_ns.load(Relaxed);
        CpuTimes { process_ns: thread_ns + self.cluster_ns.load(Relaxed), thread_ns }
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn spin_never_ends_early_and_never_blocks_the_cluster() {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let spin = Arc::new(Spin::default());
        let pacer = Pacer::start();
        runtime.spawn(spin.clone().await_requests());
        spin.wait_until(&pacer, 1_000_000, || true);
        assert!(pacer.now_ns() >= 1_000_000);
        let before = thread_cpu_ns().unwrap();
        runtime.block_on(async { tokio::spawn(async {}).await }).unwrap();
        let spun = spin.spent().others_ns();
        let all = thread_cpu_ns().unwrap() - before;
        assert!(
            (LEAD_NS..=all + MAX_CHECK_BATCH_TIME.as_nanos() as u64).contains(&spun),
            "{spun} ns of {all} ns were counted as spinning"
        );
    }
}
