//! The share of its machine that a cluster uses. The machine's own counters would include every other program.

use consensus_bench_data::metric;
use consensus_bench_data::results::{Metric, ScenarioResult};

/// Returns the CPU time of all replicas as a share of their hosts' cores, or of `cores_here` if they run on this
/// machine. Returns `None` unless resources were sampled.
pub(crate) fn cluster_cpu_share(row: &ScenarioResult, cores_here: usize) -> Option<Metric> {
    row.resources.as_ref()?;
    let cpu = row.metric(metric::CPU_NS_PER_COMMIT)?;
    let rate = row.metric(metric::THROUGHPUT_PER_S)?;
    let hosts = row.metrics.iter().filter(|metric| metric.key.is(metric::CORES));
    let cores = hosts.map(|host| host.value).reduce(|all, one| all + one).unwrap_or(cores_here as f64);
    let share = |ns: f64| ns * rate.value / 1e9 / cores;
    let bounds = cpu.lower.map(share).zip(cpu.upper.map(share));
    Some(Metric::measured(metric::CPU_CLUSTER_SHARE, share(cpu.value), bounds, cpu.n))
}

#[cfg(test)]
mod tests {

    use consensus_bench_data::files;
    use consensus_bench_data::metric::Key;

    use super::*;

    #[test]
    fn a_cluster_is_charged_with_its_own_cpu_time_on_its_own_hosts() {
        let mut result = files::sample_run().results.remove(0);
        let metric = |name: &str, value| Metric::measured(&Key::parse(name), value, None, 1);
        result.metrics = vec![
            metric("cpu_ns_per_commit", 25_000.0),
            metric("throughput_per_s", 20_000.0),
            metric("cpu_machine_share", 1.0),
        ];
        result.resources = Some(Default::default());
        assert_eq!(cluster_cpu_share(&result, 2).unwrap().value, 0.25);
        result.metrics.extend(["a", "b"].map(|host| metric(&format!("cores@{host}"), 4.0)));
        assert_eq!(cluster_cpu_share(&result, 2).unwrap().value, 0.0625);
    }
}
