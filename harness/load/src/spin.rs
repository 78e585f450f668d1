//! Spinning before a request is due. A thread that sleeps takes tens of microseconds to wake up, first the generator's and
//! then the cluster's, and both delays would count as the protocol's response time. So both threads are woken early, and
//! spin until the request is handed over. The CPU time of the spinning is counted apart.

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

/// `0` makes generator and cluster sleep until a request is due, and `1` makes them spin on a busy machine too.
pub const SPIN_VARIABLE: &str = "CONSENSUS_BENCH_SPIN";
/// Above this rate the gaps between requests are too short for threads to fall asleep deeply, and spinning would fill them.
pub const SPINS_UP_TO_PER_S: f64 = 5_000.0;

/// How long before a request the generator wakes up: enough for both threads to wake up, one after the other.
const LEAD_NS: u64 = 200_000;
/// Reading the CPU clock takes less than this, so it is not read when a request is due sooner.
const LAST_READING_NS: u64 = 2_000;
/// The cluster's thread checks this many times for the request between two readings of its CPU clock.
const CHECKS_PER_READING: usize = 128;
/// If these checks take longer than this, the thread has lost its core meanwhile.
const LONGEST_CHECKS: Duration = Duration::from_micros(15);

/// Two cores count as free when this much of them is idle.
const IDLE_CORES: f64 = 1.5;

/// Whether this process spins: where two cores are free, unless [`SPIN_VARIABLE`] says otherwise. A scheduler makes a thread
/// that spins wait behind other programs, which it would preempt if it slept. It is decided once, so that all rows of a
/// run are measured alike.
pub fn spins() -> bool {
    static SPINS: OnceLock<bool> = OnceLock::new();
    *SPINS.get_or_init(|| {
        let has_quota = || CpuQuota::of_this_process().cores().is_some_and(|cores| cores < 2.0);
        match std::env::var(SPIN_VARIABLE).as_deref() {
            Ok("0") => false,
            Ok("1") => thread_cpu_ns().is_some(),
            _ => !has_quota() && idle_cores().is_some_and(|cores| cores >= IDLE_CORES),
        }
    })
}

/// The spinning of one generator and its cluster.
#[derive(Debug, Default)]
pub struct Spin {
    announced: Notify,
    is_expected: AtomicBool,
    generator_ns: AtomicU64,
    cluster_ns: AtomicU64,
}

impl Spin {
    /// Prepares the runtime of a cluster in this process; none where this process [does not spin](spins).
    pub fn beside(runtime: &Handle) -> Option<Arc<Spin>> {
        if !spins() {
            return None;
        }
        let spin = Arc::new(Spin::default());
        runtime.spawn(spin.clone().await_requests());
        Some(spin)
    }

    /// Keeps the cluster's thread awake from each announcement until the request is there.
    async fn await_requests(self: Arc<Self>) {
        let runtime = Handle::current().metrics();
        // The generator's wake-up call to the runtime is a system call, for whose end nobody has to wait.
        let waits = |_| {
            spin_loop();
            self.is_expected.load(Acquire) && runtime.global_queue_depth() == 0
        };
        loop {
            self.announced.notified().await;
            let (begin, mut spent, mut read_at) = (thread_cpu_ns().unwrap_or(0), 0, Instant::now());
            // A generator that loses its core must not hold up the cluster.
            while spent < LEAD_NS && (0..CHECKS_PER_READING).all(waits) {
                (spent, read_at) = (thread_cpu_ns().map_or(LEAD_NS, |now| now - begin), Instant::now());
            }
            // Another reading of the CPU clock would delay the request.
            let last_checks = read_at.elapsed().min(LONGEST_CHECKS);
            self.cluster_ns.fetch_add(spent + last_checks.as_nanos() as u64, Relaxed);
        }
    }

    /// Returns when a request is due. The cluster's thread spins too if it `is_idle`; otherwise it has work to do.
    pub(crate) fn until(&self, pacer: &Pacer, due_ns: u64, is_idle: impl FnOnce() -> bool) {
        pacer.sleep_until(due_ns.saturating_sub(LEAD_NS));
        if is_idle() {
            self.is_expected.store(true, Release);
            self.announced.notify_one();
        }
        let (begin, mut spent) = (thread_cpu_ns().unwrap_or(0), 0);
        while let Some(left_ns) = due_ns.checked_sub(pacer.now_ns()) {
            if left_ns > LAST_READING_NS {
                spent = thread_cpu_ns().map_or(0, |now| now - begin);
            }
        }
        self.generator_ns.fetch_add(spent, Relaxed);
    }

    /// Lets the cluster's thread go on: the request is there.
    pub(crate) fn handed_over(&self) {
        self.is_expected.store(false, Release);
    }

    /// The CPU time of all spinning so far, with the generator's as the thread's.
    pub fn spent(&self) -> CpuTimes {
        let thread_ns = self.generator_ns.load(Relaxed);
        CpuTimes { process_ns: thread_ns + self.cluster_ns.load(Relaxed), thread_ns }
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_never_early_and_one_that_does_not_come_does_not_block_the_cluster() {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let (spin, pacer) = (Arc::new(Spin::default()), Pacer::start());
        runtime.spawn(spin.clone().await_requests());
        spin.until(&pacer, 1_000_000, || true);
        assert!(pacer.now_ns() >= 1_000_000);
        let before = thread_cpu_ns().unwrap();
        runtime.block_on(async { tokio::spawn(async {}).await }).unwrap();
        let (spun, all) = (spin.spent().others_ns(), thread_cpu_ns().unwrap() - before);
        assert!(
            (LEAD_NS..=all + LONGEST_CHECKS.as_nanos() as u64).contains(&spun),
            "{spun} ns of {all} ns were counted as spinning"
        );
    }
}
