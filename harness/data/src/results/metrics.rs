//! The declarations of all quantities, one per line: the name, the unit, the better direction, and the class in real
//! time. docs/reference/metrics.md defines each quantity.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use super::declared::Form::{Bracket, CyclePercentile, Floor, Percentile, Share};
use super::declared::Kind::{Outage, Recovery, Requests, Resource, Response, Service, Stage, Traffic};
use super::declared::{Quantity, descriptive, higher, lower};

/// The metric that marks a real-time row whose replicas are another program.
pub const THROUGH_PIPE: &str = "through_pipe";
/// The caveat that is shown with rows marked by `THROUGH_PIPE`.
pub const OF_PROGRAMS: &str = "times and rates include a pipe to its program; CPU time is that of the program alone, measured by replay";

/// The CPU time per commit at one point of the curve. The point's offered rate is appended to the name.
pub(crate) const RUNG_CPU: &str = "curve_cpu_ns_per_commit";

/// The metrics of phases in real time. A run has a subset, which depends on its scenario and on the machine.
pub(super) const PHASES: &[Quantity] = &[
    higher("throughput_per_s", "1/s").head("commits/s"),
    higher("success_ratio", "1").form(Share).head("success"),
    // Response times, measured from when a request was due.
    lower("response_ns_mean", "ns").kind(Response).head("mean"),
    lower("response_ns_sd", "ns").kind(Response).head("sd"),
    lower("response_ns_p50", "ns").kind(Response).form(Percentile(5_000)).head("p50"),
    lower("response_ns_p75", "ns").kind(Response).form(Percentile(7_500)).head("p75"),
    lower("response_ns_p90", "ns").kind(Response).form(Percentile(9_000)).head("p90"),
    lower("response_ns_p95", "ns").kind(Response).form(Percentile(9_500)).head("p95"),
    lower("response_ns_p99", "ns").kind(Response).form(Percentile(9_900)).head("p99"),
    lower("response_ns_p999", "ns").kind(Response).form(Percentile(9_990)).head("p99.9"),
    lower("response_ns_p9999", "ns").kind(Response).form(Percentile(9_999)).head("p99.99"),
    // Separate response times of reads and writes, for loads with both.
    lower("read_response_ns_p50", "ns").kind(Response).form(Percentile(5_000)).head("read p50"),
    lower("read_response_ns_p99", "ns").kind(Response).form(Percentile(9_900)).head("read p99"),
    lower("write_response_ns_p50", "ns").kind(Response).form(Percentile(5_000)).head("write p50"),
    lower("write_response_ns_p99", "ns").kind(Response).form(Percentile(9_900)).head("write p99"),
    // Service times, measured from when a request was sent, and their stages.
    lower("service_ns_mean", "ns").kind(Service),
    lower("service_ns_p50", "ns").kind(Service).form(Percentile(5_000)),
    lower("service_ns_p99", "ns").kind(Service).form(Percentile(9_900)),
    lower("queue_delay_ns_p99", "ns").form(Percentile(9_900)),
    lower("submission_ns_mean", "ns").kind(Stage),
    lower("submission_ns_p50", "ns").kind(Stage).form(Percentile(5_000)),
    lower("submission_ns_p99", "ns").kind(Stage).form(Percentile(9_900)),
    lower("replication_ns_mean", "ns").kind(Stage),
    lower("replication_ns_p50", "ns").kind(Stage).form(Percentile(5_000)),
    lower("replication_ns_p99", "ns").kind(Stage).form(Percentile(9_900)),
    lower("quorum_wait_ns_mean", "ns").kind(Stage),
    lower("quorum_wait_ns_p50", "ns").kind(Stage).form(Percentile(5_000)),
    lower("quorum_wait_ns_p99", "ns").kind(Stage).form(Percentile(9_900)),
    lower("consensus_ns_mean", "ns"),
    lower("fsync_ns_mean", "ns").kind(Stage),
    lower("fsync_ns_p50", "ns").kind(Stage).form(Percentile(5_000)),
    lower("fsync_ns_p99", "ns").kind(Stage).form(Percentile(9_900)),
    lower("application_ns_mean", "ns").kind(Stage),
    lower("application_ns_p50", "ns").kind(Stage).form(Percentile(5_000)),
    lower("application_ns_p99", "ns").kind(Stage).form(Percentile(9_900)),
    lower("answer_ns_mean", "ns").kind(Stage),
    lower("answer_ns_p50", "ns").kind(Stage).form(Percentile(5_000)),
    lower("answer_ns_p99", "ns").kind(Stage).form(Percentile(9_900)),
    // Costs per commit.
    lower("cpu_ns_per_commit", "ns").kind(Resource).cpu_class().head("CPU/commit"),
    lower("messages_per_commit", "1").kind(Traffic).head("messages/commit"),
    lower("control_messages_per_commit", "1").kind(Traffic),
    lower("bytes_per_commit", "bytes").kind(Traffic).head("bytes/commit"),
    lower("syncs_per_commit", "1").kind(Traffic),
    lower("log_bytes_per_commit", "bytes").kind(Traffic),
    lower("allocations_per_commit", "1").head("allocations/commit"),
    lower("allocated_bytes_per_commit", "bytes"),
    descriptive("commands_per_proposal", "1").kind(Traffic),
    descriptive("messages_per_wake_up", "1"),
    descriptive("heartbeats_per_s", "1/s"),
    // Sustainable rates and breaking points.
    higher("sustainable_per_s", "1/s").head("sustained"),
    lower("saturated_cpu_ns_per_commit", "ns").kind(Resource).form(Bracket).cpu_class().head("CPU/commit"),
    descriptive(RUNG_CPU, "ns").cpu_class(),
    descriptive("young_sustainable_per_s", "1/s"),
    descriptive("aged_by_commands", "1"),
    descriptive("harness_cpu_ns_per_commit", "ns").kind(Resource).cpu_class(),
    descriptive("fixed_computation_ns", "ns").form(Bracket),
    higher("maximum_per_s", "1/s"),
    higher("optimal_per_s", "1/s"),
    higher("breaking_point_per_s", "1/s").form(Bracket),
    lower("recovery_ns", "ns").form(Bracket).head("recovery"),
    // A long life.
    descriptive("life_commands", "1").head("commands"),
    descriptive("life_age_ns", "ns").head("age"),
    lower("longest_pause_ns", "ns").head("longest pause"),
    descriptive("longest_pause_after_commands", "1"),
    lower("young_ns_per_commit", "ns"),
    lower("aged_ns_per_commit", "ns"),
    lower("ageing_factor", "1").head("ageing"),
    lower("settled_heap_bytes", "bytes").kind(Resource).head("settled memory"),
    descriptive("unsettled_bytes_per_commit", "bytes").kind(Resource),
    // The accuracy of the generator, and disturbances of the run.
    descriptive("achieved_over_offered", "1").form(Share),
    descriptive("lateness_ns_p99", "ns").form(Percentile(9_900)),
    descriptive("generator_cpu_ns_per_request", "ns").kind(Resource).cpu_class(),
    descriptive("spin_cpu_ns_per_request", "ns").kind(Resource).cpu_class(),
    descriptive("run_delay_ratio", "1").form(Share),
    descriptive("stalled_share", "1").form(Share),
    descriptive("throttled_share", "1").form(Share),
    descriptive("wake_up_delay_ns_p50", "ns").form(Percentile(5_000)),
    descriptive("election_window_ns_min", "ns"),
    descriptive("election_window_ns_max", "ns"),
    // The machine.
    descriptive("cpu_process_cores", "cores").kind(Resource).cpu_class(),
    descriptive("cpu_machine_share", "1").kind(Resource).form(Share).cpu_class(),
    descriptive("cpu_cluster_share", "1").kind(Resource).form(Share).cpu_class(),
    descriptive("cluster_thread_cores", "cores").kind(Resource).cpu_class(),
    descriptive("generator_thread_cores", "cores").kind(Resource).cpu_class(),
    descriptive("sampler_thread_cores", "cores").kind(Resource).cpu_class(),
    descriptive("busy_cores", "cores").kind(Resource).cpu_class(),
    descriptive("run_delay_share", "1").form(Share),
    descriptive("load_average", "1"),
    descriptive("cpu_pressure_share", "1").kind(Resource).form(Share),
    descriptive("io_pressure_share", "1").kind(Resource).form(Share),
    descriptive("memory_pressure_share", "1").kind(Resource).form(Share),
    lower("own_heap_bytes", "bytes").kind(Resource).head("memory"),
    lower("rss_bytes_max", "bytes").kind(Resource).head("resident memory"),
    lower("heap_live_bytes_max", "bytes").kind(Resource),
    lower("memory_used_bytes_max", "bytes").kind(Resource),
    lower("memory_growth_bytes_per_s", "bytes/s").kind(Resource),
    descriptive("os_network_bytes_per_s", "bytes/s"),
    descriptive("transport_bytes_per_s", "bytes/s"),
    descriptive("transport_messages_per_s", "1/s"),
    descriptive("log_bytes_per_s", "bytes/s"),
    descriptive("syncs_per_s", "1/s"),
    descriptive("storage_write_bytes_per_s", "bytes/s"),
    // Several hosts.
    descriptive("cores", "cores").kind(Resource),
    descriptive("host_round_trip_ns", "ns").form(Bracket),
    descriptive("host_bandwidth_per_s", "bytes/s").form(Bracket),
    descriptive("host_flush_ns", "ns").form(Bracket),
    descriptive("links_by_kernel", "1"),
    descriptive("generators", "1"),
    descriptive("generator_clock_error_ns", "ns"),
    // Replica programs.
    descriptive(THROUGH_PIPE, "1"),
];

/// The metrics of a fault in real time. In results they are prefixed with the fault's name.
pub(super) const FAULTS: &[Quantity] = &[
    lower("unavailability_ns", "ns").kind(Outage).ranked_in_parts(),
    lower("unavailability_ns_p90", "ns").kind(Outage).form(Percentile(9_000)),
    higher("availability_ratio", "1").form(Share).head("available"),
    descriptive("gap_before_ns", "ns"),
    descriptive("unrecovered_ns", "ns"),
    lower("first_commit_ns", "ns").kind(Recovery),
    lower("recovered_ns", "ns").kind(Recovery),
    lower("restart_ns", "ns"),
    lower("new_term_ns", "ns"),
    lower("new_leader_ns", "ns"),
    lower("backlog_drain_ns", "ns"),
    lower("response_ns_p99_before", "ns").kind(Response).form(CyclePercentile),
    lower("response_ns_p99_during", "ns").kind(Response).form(CyclePercentile),
    lower("failed_requests", "1").kind(Requests),
    lower("new_views", "1"),
    lower("commands_lost", "1"),
    lower("reads_unavailability_ns", "ns").kind(Outage).ranked_in_parts(),
    lower("reads_failed_requests", "1").kind(Requests),
    // Disk faults: shares of the cycles, and counts of the affected flushes.
    descriptive("replaced_share", "1").form(Share),
    descriptive("leader_rotates_share", "1").form(Share),
    descriptive("stopped_share", "1").form(Share),
    lower("restart_needed_share", "1").form(Share),
    descriptive("reads_answered_share", "1").form(Share),
    descriptive("flushes_held", "1"),
    descriptive("flushes_failed", "1"),
    // Changes of members, and replicas that need a snapshot.
    lower("changed_ns", "ns"),
    descriptive("changed_ns_floor", "ns").form(Floor),
    lower("snapshot_bytes_sent", "bytes"),
    lower("leader_cpu_ns", "ns").kind(Resource).cpu_class(),
];

/// The metrics of many groups in one process. In results they are prefixed with the number of groups.
pub(super) const GROUPS: &[Quantity] = &[
    lower("heap_bytes_per_group", "bytes").kind(Resource),
    lower("resident_bytes_per_group", "bytes").kind(Resource),
    lower("idle_cpu_ns_per_group_and_s", "ns").kind(Resource).cpu_class(),
    lower("busy_response_ns_p50", "ns").kind(Response).form(Percentile(5_000)),
    lower("busy_response_ns_p99", "ns").kind(Response).form(Percentile(9_900)),
    lower("idle_response_ns_p50", "ns").kind(Response).form(Percentile(5_000)),
    lower("idle_response_ns_p99", "ns").kind(Response).form(Percentile(9_900)),
];

/// The metrics of one cluster size. In results they are prefixed with the size.
pub(super) const SIZES: &[Quantity] = &[
    higher("best_per_s", "1/s").ranked_in_parts(),
    descriptive("peak_clients", "1"),
    higher("peak_per_s", "1/s"),
];

/// The metrics that exist only in virtual time. Virtual time also reports some of the metrics above.
const VIRTUAL_ONLY: &[Quantity] = &[
    lower("client_latency_ns_p50", "ns").form(Percentile(5_000)).head("p50"),
    lower("client_latency_ns_p99", "ns").form(Percentile(9_900)),
    lower("leader_latency_ns_p50", "ns").form(Percentile(5_000)),
    lower("leader_latency_ns_p99", "ns").form(Percentile(9_900)),
    lower("write_latency_ns_p50", "ns").form(Percentile(5_000)),
    lower("rounds_per_commit", "1"),
    lower("flushes_in_sequence", "1").head("flushes in sequence"),
    lower("signatures_per_commit", "1"),
    lower("verifications_per_commit", "1"),
    lower("macs_per_commit", "1"),
    // Reads that are sent one at a time. The read mode is prefixed to the name.
    lower("messages_per_read", "1").split(),
    lower("rounds_per_read", "1").split(),
    lower("allocations_per_read", "1").split(),
    lower("failed_hand_over_ns", "ns"),
    // The message variant is prefixed to the name.
    lower("sent_per_commit", "1").split(),
    // A cluster without load.
    lower("idle_messages_per_s", "1/s"),
    lower("messages_per_change", "1"),
    descriptive("messages_per_change_floor", "1").form(Floor),
    lower("busiest_card_in_bytes_per_commit", "bytes"),
    lower("busiest_card_out_bytes_per_commit", "bytes"),
    descriptive("leader_bytes_share", "1").form(Share),
    lower("growth_exponent", "1").split(),
    // Faults.
    lower("caught_up_ns", "ns"),
    lower("response_ns_p99_after", "ns").kind(Response).form(CyclePercentile),
    lower("messages_per_cycle", "1"),
    lower("bytes_per_cycle", "bytes"),
    lower("messages_to_down", "1"),
    lower("bytes_to_down", "bytes"),
    higher("commits_during", "1").kind(Requests),
    higher("recovered_before_its_end", "1"),
    // Dissemination of updates.
    lower("spread_50_ns_p50", "ns").form(Percentile(5_000)),
    lower("spread_50_ns_p99", "ns").form(Percentile(9_900)),
    lower("spread_90_ns_p50", "ns").form(Percentile(5_000)),
    lower("spread_90_ns_p99", "ns").form(Percentile(9_900)),
    lower("spread_99_ns_p50", "ns").form(Percentile(5_000)),
    lower("spread_99_ns_p99", "ns").form(Percentile(9_900)),
    lower("spread_100_ns_p50", "ns").form(Percentile(5_000)),
    lower("spread_100_ns_p99", "ns").form(Percentile(9_900)),
    higher("completeness_ratio", "1").form(Share),
    lower("payload_messages_per_delivery", "1"),
    lower("control_messages_per_delivery", "1"),
    lower("detection_ns", "ns"),
    lower("convergence_ns", "ns"),
    lower("false_suspicions", "1"),
];

/// The counts that the gate takes for its workloads, in addition to some of the metrics above.
const WORKLOADS: &[Quantity] = &[
    lower("instructions_per_commit", "1"),
    lower("instructions_per_operation", "1"),
    lower("allocations_per_operation", "1"),
    lower("allocated_bytes_per_operation", "bytes"),
];

impl Quantity {
    /// Returns all declared quantities.
    pub fn all() -> impl Iterator<Item = &'static Quantity> {
        [PHASES, FAULTS, GROUPS, SIZES, VIRTUAL_ONLY, WORKLOADS].into_iter().flatten()
    }

    /// Returns the declared quantity with exactly this name.
    pub fn named(name: &str) -> Option<&'static Quantity> {
        static BY_NAME: LazyLock<BTreeMap<&str, &Quantity>> =
            LazyLock::new(|| Quantity::all().map(|quantity| (quantity.name, quantity)).collect());
        BY_NAME.get(name).copied()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn each_metric_has_one_line_and_one_unit() {
        let all = Quantity::all;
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
            if known.name.ends_with("_share") || known.name.ends_with("_ratio") {
                assert_eq!(known.form, Share, "{}", known.name);
            }
            if known.name.contains("_ns_p") && !known.name.contains("_ns_per_") {
                assert!(matches!(known.form, Percentile(_) | CyclePercentile), "{}", known.name);
            }
        }
    }
}
