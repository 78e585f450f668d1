//! The CPU time of a cluster in this process, and the time for which other programs kept it from its core.

use std::time::Instant;

use consensus_bench_data::plan::Plan;
use consensus_bench_data::scenario::StorageConfig;
use consensus_bench_data::threshold::RUN_DELAY_AT_MOST;
use consensus_bench_load::machine::{CpuTimes, Threads};
use consensus_bench_load::quantity;
use protocol_core::Cluster;

use crate::resources::{CLUSTER_THREAD, GENERATOR_THREAD};

/// Returns the largest acceptable share of time in which a cluster waits for its core. The kernel threads that write
/// its log look like other programs, and take a few per cent.
pub(super) fn max_wait_share(plan: &Plan) -> f64 {
    const MAX_SHARE_WITH_LOG: f64 = 0.12;
    if plan.storage == StorageConfig::Wal { MAX_SHARE_WITH_LOG } else { RUN_DELAY_AT_MOST }
}

/// A reading of the threads' times. The kernel forgets a thread that has ended, so the cluster must be running at both
/// readings of a measurement.
pub struct CoreUse {
    pub(super) cpu: Option<CpuTimes>,
    at: Instant,
    /// The time for which the cluster's thread was ready and had no core.
    run_delay_ns: u64,
    /// The CPU time of the threads that share the cluster's cores, such as the log threads.
    neighbours_ns: u64,
}

impl CoreUse {
    /// Reads the times so far.
    pub fn of(cluster: &dyn Cluster) -> CoreUse {
        let (mut threads, processes) = (Threads::default(), cluster.processes());
        let (mut run_delay_ns, mut neighbours_ns) = (0, 0);
        for thread in threads.read(None) {
            match thread.name.as_str() {
                // If the replicas are other processes, this thread's clients also compete with them for cores.
                CLUSTER_THREAD if processes.is_empty() => run_delay_ns += thread.run_delay_ns,
                CLUSTER_THREAD | GENERATOR_THREAD => {}
                _ => neighbours_ns += thread.cpu_ns,
            }
        }
        let cpu = CpuTimes::now().map(|cpu| cpu.with_processes(&processes));
        CoreUse { cpu, at: Instant::now(), run_delay_ns, neighbours_ns }
    }

    /// Returns the nanoseconds for which other programs kept the cluster's thread from its core.
    pub(super) fn waited_since(&self, before: &CoreUse) -> u64 {
        let waited_ns = self.run_delay_ns.saturating_sub(before.run_delay_ns);
        waited_ns.saturating_sub(self.neighbours_ns.saturating_sub(before.neighbours_ns))
    }

    /// Returns that waiting time as a share of the time between the readings.
    pub fn share_waited_since(&self, before: &CoreUse) -> f64 {
        self.waited_since(before) as f64 / (self.at - before.at).as_nanos().max(1) as f64
    }

    /// Returns the reason to mark a row as disturbed, or `None` if the mean of its measurements' waiting `shares` is
    /// acceptable.
    pub fn disturbance(shares: &[f64], plan: &Plan) -> Option<String> {
        let mean = shares.iter().sum::<f64>() / shares.len().max(1) as f64;
        (mean > max_wait_share(plan)).then(|| {
            format!("other programs used the cluster's core for {} of the time", quantity::share(mean))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn row_is_disturbed_above_two_percent_waiting_time() {
        let in_memory = Plan::named("row");
        assert_eq!(CoreUse::disturbance(&[], &in_memory), None);
        assert_eq!(CoreUse::disturbance(&[0.0, 0.03], &in_memory), None);
        assert!(CoreUse::disturbance(&[0.0, 0.1], &in_memory).unwrap().contains("for 5"));
        assert_eq!(
            CoreUse::disturbance(&[0.0, 0.1], &Plan { storage: StorageConfig::Wal, ..in_memory }),
            None
        );
    }
}
