//! The CPU time of a cluster in this process, and the time for which other programs kept it from its core.

use std::time::Instant;

use consensus_bench_load::machine::{CpuTimes, Threads, foreign_cpu_s};
use consensus_bench_load::quantity;
use protocol_core::Cluster;

use crate::resources::{CLUSTER_THREAD, GENERATOR_THREAD};

/// The largest share of the time in which a saturated cluster may wait for its core without being marked. Less changes a
/// rate no more than the machine's own speed does. The kernel threads that write a log look like other programs, and take
/// a few per cent.
pub(crate) const MAX_WAIT_SHARE: f64 = 0.12;

/// The error of the kernel's counts of ticks, in seconds for each core.
const TICK_ERROR_S: f64 = 0.03;

/// A reading of the threads' times. The kernel forgets a thread that has ended, so the cluster must be running at both
/// readings of a measurement.
pub struct CoreUse {
    pub(crate) cpu: Option<CpuTimes>,
    at: Instant,
    /// The time for which the cluster's thread was ready and had no core.
    run_delay_ns: u64,
    /// The CPU time of the threads that share the cluster's cores, such as the log threads.
    neighbours_ns: u64,
    /// The CPU seconds of other programs for each core, if the replicas are processes, which may use any core.
    foreign_s: Option<f64>,
}

impl CoreUse {
    /// Reads the times so far.
    pub fn of(cluster: &dyn Cluster) -> CoreUse {
        let mut threads = Threads::default();
        let processes = cluster.processes();
        let mut run_delay_ns = 0;
        let mut neighbours_ns = 0;
        for thread in threads.read(None) {
            match thread.name.as_str() {
                // If the replicas are other processes, this thread's clients also compete with them for cores.
                CLUSTER_THREAD if processes.is_empty() => run_delay_ns += thread.run_delay_ns,
                CLUSTER_THREAD | GENERATOR_THREAD => {}
                _ => neighbours_ns += thread.cpu_ns,
            }
        }
        let cpu = CpuTimes::now().map(|cpu| cpu.with_processes(&processes));
        let foreign = if processes.is_empty() { None } else { foreign_cpu_s(&processes) };
        let foreign_s = foreign.map(|(all_s, cores)| all_s / cores.max(1) as f64);
        CoreUse { cpu, at: Instant::now(), run_delay_ns, neighbours_ns, foreign_s }
    }

    /// Returns the nanoseconds for which other programs kept the cluster's thread from its core.
    pub(crate) fn waited_since(&self, before: &CoreUse) -> u64 {
        if let Some((now_s, before_s)) = self.foreign_s.zip(before.foreign_s) {
            return ((now_s - before_s - TICK_ERROR_S) * 1e9) as u64;
        }
        let waited_ns = self.run_delay_ns.saturating_sub(before.run_delay_ns);
        waited_ns.saturating_sub(self.neighbours_ns.saturating_sub(before.neighbours_ns))
    }

    /// Returns that waiting time as a share of the time between the readings.
    pub fn share_waited_since(&self, before: &CoreUse) -> f64 {
        self.waited_since(before) as f64 / (self.at - before.at).as_nanos().max(1) as f64
    }

    /// Returns the reason to mark a row as disturbed, or `None` if the mean of its measurements' waiting `shares` is
    /// acceptable.
    pub fn disturbance(shares: &[f64]) -> Option<String> {
        CoreUse::disturbance_above(MAX_WAIT_SHARE, shares)
    }

    /// Returns the reason like [`disturbance`](CoreUse::disturbance), if the mean exceeds `limit`.
    pub(crate) fn disturbance_above(limit: f64, shares: &[f64]) -> Option<String> {
        let mean = shares.iter().sum::<f64>() / shares.len().max(1) as f64;
        (mean > limit).then(|| {
            format!(
                "other programs used the cluster's core for {} of the time",
                quantity::share(mean.min(1.0))
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_few_percent_of_waiting_do_not_disturb_a_row() {
        assert_eq!(CoreUse::disturbance(&[]), None);
        assert_eq!(CoreUse::disturbance(&[0.021, 0.024]), None);
        assert!(CoreUse::disturbance(&[0.0, 0.5]).unwrap().contains("for 25 %"));
    }
}
