//! Every metric on a line of its own: its name, its unit, which way is better, and what kind of number a run in real
//! time gives. What each one means is in docs/reference/metrics.md.

use super::{Better, Class, Metric, OF};

/// The metric that marks a real-time row whose replicas are another program.
pub const THROUGH_PIPE: &str = "through_pipe";
/// What a reader has to know about such a row.
pub const OF_PROGRAMS: &str = "times and rates include a pipe to its program; CPU time is that of the program alone, measured by replay";

/// The CPU time per commit of one point of the curve, whose offered rate follows the name.
pub(crate) const RUNG_CPU: &str = "curve_cpu_ns_per_commit";

/// What all values of one metric have in common.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct KnownMetric {
    /// As in results; scenarios put the fault, the cluster's size or the place before it.
    pub name: &'static str,
    /// In words of the field.
    pub unit: &'static str,
    /// Which way is better.
    pub better: Better,
    /// In real time. What is counted in virtual time is exact.
    pub class: Class,
    /// The head of its column, wherever it has one.
    pub head: &'static str,
}

const fn lower(name: &'static str, unit: &'static str) -> KnownMetric {
    KnownMetric { name, unit, better: Better::Lower, class: Class::Wall, head: "" }
}

const fn higher(name: &'static str, unit: &'static str) -> KnownMetric {
    KnownMetric { name, unit, better: Better::Higher, class: Class::Wall, head: "" }
}

/// Neither way is better.
const fn describes(name: &'static str, unit: &'static str) -> KnownMetric {
    KnownMetric { name, unit, better: Better::Neither, class: Class::Wall, head: "" }
}

impl KnownMetric {
    const fn of_cpu(self) -> Self {
        KnownMetric { class: Class::Cpu, ..self }
    }

    const fn head(self, head: &'static str) -> Self {
        KnownMetric { head, ..self }
    }
}

/// Metrics of phases in real time. Which of them a run has depends on its scenario and on the machine.
pub const OF_PHASES: &[KnownMetric] = &[
    higher("throughput_per_s", "1/s").head("commits/s"),
    higher("success_ratio", "1").head("success"),
    // From when a request was due.
    lower("response_ns_mean", "ns").head("mean"),
    lower("response_ns_sd", "ns").head("sd"),
    lower("response_ns_p50", "ns").head("p50"),
    lower("response_ns_p75", "ns").head("p75"),
    lower("response_ns_p90", "ns").head("p90"),
    lower("response_ns_p95", "ns").head("p95"),
    lower("response_ns_p99", "ns").head("p99"),
    lower("response_ns_p999", "ns").head("p99.9"),
    lower("response_ns_p9999", "ns").head("p99.99"),
    lower("response_ns_p50_outside_stalls", "ns"),
    lower("response_ns_p95_outside_stalls", "ns"),
    lower("response_ns_p99_outside_stalls", "ns"),
    lower("response_ns_p999_outside_stalls", "ns"),
    // The same of reads and writes apart, where there are both.
    lower("read_response_ns_p50", "ns").head("read p50"),
    lower("read_response_ns_p99", "ns").head("read p99"),
    lower("write_response_ns_p50", "ns").head("write p50"),
    lower("write_response_ns_p99", "ns").head("write p99"),
    // From when it was sent, and its parts.
    lower("service_ns_mean", "ns"),
    lower("service_ns_p50", "ns"),
    lower("service_ns_p99", "ns"),
    lower("queue_delay_ns_p99", "ns"),
    lower("submission_ns_mean", "ns"),
    lower("submission_ns_p50", "ns"),
    lower("submission_ns_p99", "ns"),
    lower("replication_ns_mean", "ns"),
    lower("replication_ns_p50", "ns"),
    lower("replication_ns_p99", "ns"),
    lower("quorum_wait_ns_mean", "ns"),
    lower("quorum_wait_ns_p50", "ns"),
    lower("quorum_wait_ns_p99", "ns"),
    lower("consensus_ns_mean", "ns"),
    lower("fsync_ns_mean", "ns"),
    lower("fsync_ns_p50", "ns"),
    lower("fsync_ns_p99", "ns"),
    lower("application_ns_mean", "ns"),
    lower("application_ns_p50", "ns"),
    lower("application_ns_p99", "ns"),
    lower("answer_ns_mean", "ns"),
    lower("answer_ns_p50", "ns"),
    lower("answer_ns_p99", "ns"),
    // What a commit costs.
    lower("cpu_ns_per_commit", "ns").of_cpu().head("CPU/commit"),
    lower("messages_per_commit", "1").head("messages/commit"),
    lower("messages_per_commit_over_floor", "1"),
    lower("control_messages_per_commit", "1"),
    lower("bytes_per_commit", "bytes").head("bytes/commit"),
    lower("syncs_per_commit", "1"),
    lower("log_bytes_per_commit", "bytes"),
    lower("allocations_per_commit", "1").head("allocations/commit"),
    lower("allocated_bytes_per_commit", "bytes"),
    describes("commands_per_proposal", "1"),
    describes("messages_per_wake_up", "1"),
    describes("heartbeats_per_s", "1/s"),
    // Rates that hold, and where the load breaks them.
    higher("sustainable_per_s", "1/s").head("sustained"),
    lower("saturated_cpu_ns_per_commit", "ns").of_cpu().head("CPU/commit"),
    describes(RUNG_CPU, "ns").of_cpu(),
    higher("maximum_per_s", "1/s"),
    higher("optimal_per_s", "1/s"),
    higher("breaking_point_per_s", "1/s"),
    lower("recovery_ns", "ns").head("recovery"),
    // How well the generator kept its promise, and how undisturbed the run was.
    describes("achieved_over_offered", "1"),
    describes("lateness_ns_p99", "ns"),
    describes("generator_cpu_ns_per_request", "ns").of_cpu(),
    describes("spin_cpu_ns_per_request", "ns").of_cpu(),
    describes("run_delay_ratio", "1"),
    describes("stalled_share", "1"),
    describes("throttled_share", "1"),
    describes("wake_up_delay_ns_p50", "ns"),
    describes("election_window_ns_min", "ns"),
    describes("election_window_ns_max", "ns"),
    // The machine.
    describes("cpu_process_cores", "cores").of_cpu(),
    describes("cpu_machine_share", "1").of_cpu(),
    describes("cpu_cluster_share", "1").of_cpu(),
    describes("cluster_thread_cores", "cores").of_cpu(),
    describes("generator_thread_cores", "cores").of_cpu(),
    describes("sampler_thread_cores", "cores").of_cpu(),
    describes("busy_cores", "cores").of_cpu(),
    describes("run_delay_share", "1"),
    describes("load_average", "1"),
    describes("cpu_pressure_share", "1"),
    describes("io_pressure_share", "1"),
    describes("memory_pressure_share", "1"),
    lower("own_heap_bytes", "bytes").head("memory"),
    lower("rss_bytes_max", "bytes").head("resident memory"),
    lower("heap_live_bytes_max", "bytes"),
    lower("memory_used_bytes_max", "bytes"),
    lower("memory_growth_bytes_per_s", "bytes/s"),
    describes("os_network_bytes_per_s", "bytes/s"),
    describes("transport_bytes_per_s", "bytes/s"),
    describes("transport_messages_per_s", "1/s"),
    describes("log_bytes_per_s", "bytes/s"),
    describes("syncs_per_s", "1/s"),
    describes("storage_write_bytes_per_s", "bytes/s"),
    // Several hosts.
    describes("cores", "cores"),
    describes("host_round_trip_ns", "ns"),
    describes("host_bandwidth_per_s", "bytes/s"),
    describes("host_flush_ns", "ns"),
    describes("links_by_kernel", "1"),
    describes("generators", "1"),
    describes("generator_clock_error_ns", "ns"),
    // Replica programs.
    describes(THROUGH_PIPE, "1"),
];

/// Metrics of a fault in real time, whose name comes before them.
pub const OF_FAULTS: &[KnownMetric] = &[
    lower("unavailability_ns", "ns"),
    lower("unavailability_ns_p90", "ns"),
    lower("unavailability_ns_max", "ns"),
    higher("availability_ratio", "1").head("available"),
    describes("gap_before_ns", "ns"),
    describes("unrecovered_ns", "ns"),
    lower("first_commit_ns", "ns"),
    lower("recovered_ns", "ns"),
    lower("restart_ns", "ns"),
    lower("new_term_ns", "ns"),
    lower("new_leader_ns", "ns"),
    lower("backlog_drain_ns", "ns"),
    lower("response_ns_p99_before", "ns"),
    lower("response_ns_p99_during", "ns"),
    lower("failed_requests", "1"),
    lower("new_views", "1"),
    lower("commands_lost", "1"),
    lower("reads_unavailability_ns", "ns"),
    lower("reads_failed_requests", "1"),
    // Faults of disks: shares of the cycles, and the witnesses.
    describes("replaced_share", "1"),
    describes("leader_rotates_share", "1"),
    describes("stopped_share", "1"),
    lower("restart_needed_share", "1"),
    describes("reads_answered_share", "1"),
    describes("flushes_held", "1"),
    describes("flushes_failed", "1"),
    // Changes of members, and replicas that need a snapshot.
    lower("changed_ns", "ns"),
    describes("changed_ns_floor", "ns"),
    lower("snapshot_bytes_sent", "bytes"),
    lower("leader_cpu_ns", "ns").of_cpu(),
];

/// Metrics of many groups in one process, whose number comes before them.
pub const OF_GROUPS: &[KnownMetric] = &[
    lower("heap_bytes_per_group", "bytes"),
    lower("resident_bytes_per_group", "bytes"),
    lower("idle_cpu_ns_per_group_and_s", "ns").of_cpu(),
    lower("busy_response_ns_p50", "ns"),
    lower("busy_response_ns_p99", "ns"),
    lower("idle_response_ns_p50", "ns"),
    lower("idle_response_ns_p99", "ns"),
];

/// Metrics of a cluster's size, which comes before them.
pub const OF_SIZES: &[KnownMetric] =
    &[higher("best_per_s", "1/s"), describes("peak_clients", "1"), higher("peak_per_s", "1/s")];

/// What only virtual time tells, beside some of the above.
const COUNTED: &[KnownMetric] = &[
    lower("client_latency_ns_p50", "ns").head("p50"),
    lower("client_latency_ns_p99", "ns"),
    lower("leader_latency_ns_p50", "ns"),
    lower("leader_latency_ns_p99", "ns"),
    lower("rounds_per_commit", "1"),
    lower("signatures_per_commit", "1"),
    lower("verifications_per_commit", "1"),
    lower("macs_per_commit", "1"),
    // Of reads that come one by one; the way of reading comes before the name.
    lower("messages_per_read", "1"),
    lower("rounds_per_read", "1"),
    lower("allocations_per_read", "1"),
    lower("failed_hand_over_ns", "ns"),
    // The variant of the message comes before the name.
    lower("sent_per_commit", "1"),
    // Of a cluster without load.
    lower("idle_messages_per_s", "1/s"),
    lower("messages_per_change", "1"),
    describes("messages_per_change_floor", "1"),
    describes("leader_bytes_share", "1"),
    lower("growth_exponent", "1"),
    // Faults.
    lower("caught_up_ns", "ns"),
    lower("response_ns_p99_after", "ns"),
    lower("messages_per_cycle", "1"),
    lower("bytes_per_cycle", "bytes"),
    higher("commits_during", "1"),
    higher("recovered_before_its_end", "1"),
    // How updates spread.
    lower("spread_50_ns_p50", "ns"),
    lower("spread_50_ns_p99", "ns"),
    lower("spread_90_ns_p50", "ns"),
    lower("spread_90_ns_p99", "ns"),
    lower("spread_99_ns_p50", "ns"),
    lower("spread_99_ns_p99", "ns"),
    lower("spread_100_ns_p50", "ns"),
    lower("spread_100_ns_p99", "ns"),
    higher("completeness_ratio", "1"),
    lower("payload_messages_per_delivery", "1"),
    lower("control_messages_per_delivery", "1"),
    lower("detection_ns", "ns"),
    lower("convergence_ns", "ns"),
    lower("false_suspicions", "1"),
];

/// The line of a metric, whatever generator or host it is of.
///
/// # Panics
/// If it has none: a metric that nobody defined is a mistake in this program.
fn known(name: &str) -> KnownMetric {
    let own = name.split(OF).next().unwrap_or(name);
    let all = [OF_PHASES, OF_FAULTS, OF_GROUPS, OF_SIZES, COUNTED];
    let found = all.into_iter().flatten().find(|known| known.name == own);
    *found.unwrap_or_else(|| panic!("{own} is missing in results/metrics.rs"))
}

/// The head of a metric's column: the same in terminal tables and on pages.
pub fn head_of(name: &str) -> &'static str {
    known(name).head
}

impl Metric {
    /// A value of real time, with the bounds of its interval if these are finite.
    pub fn measured(name: &str, value: f64, bounds: Option<(f64, f64)>, n: u64) -> Self {
        let KnownMetric { unit, better, class, .. } = known(name);
        let bounds = bounds.filter(|(lower, upper)| lower.is_finite() && upper.is_finite());
        Metric {
            name: name.into(),
            value,
            lower: bounds.map(|bounds| bounds.0),
            upper: bounds.map(|bounds| bounds.1),
            unit: unit.into(),
            better,
            class,
            n,
        }
    }

    /// A count or a time of virtual time: nothing is sampled, so there is no interval.
    pub fn exact(name: &str, value: f64) -> Self {
        Metric { class: Class::Exact, ..Metric::measured(name, value, None, 1) }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn each_metric_has_one_line_and_one_unit() {
        let all = || [OF_PHASES, OF_FAULTS, OF_GROUPS, OF_SIZES, COUNTED].into_iter().flatten();
        let names: BTreeSet<&str> = all().map(|known| known.name).collect();
        assert_eq!(names.len(), all().count());
        for known in all() {
            let unit = match known.name {
                name if name.contains("_ns") => "ns",
                name if name.ends_with("bytes_per_s") || name == "host_bandwidth_per_s" => "bytes/s",
                name if name.ends_with("_per_s") => "1/s",
                name if name.ends_with("cores") => "cores",
                name if name.ends_with("_bytes") => "bytes",
                name if name.contains("bytes_") && !name.ends_with("share") => "bytes",
                _ => "1",
            };
            assert_eq!(known.unit, unit, "{}", known.name);
        }
    }
}
