//! The declarations of all quantities, one per line: the constant for its key, the name, the unit, the better
//! direction, and the class in real time. docs/reference/metrics.md defines those that users read.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use consensus_bench_load::generator::LatencyPart;

use super::declared::Combination::{Maximum, Minimum, P90, ShareOfCycles, ShareOfRequests, Sum};
use super::declared::Form::{Bracket, CyclePercentile, Floor, Percentile, Share};
use super::declared::Kind::{Outage, Recovery, Requests, Resource, Response, Service, Stage, Traffic};
use super::declared::{IN_PROCESS, INSTRUMENTED, ON_CLUSTER_THREAD, SAMPLED, STARTED};
use super::declared::{Quantity, descriptive, higher, lower};
use super::key::{Key, Variant};

/// Declares a constant for the key of each quantity, and a list of these keys.
macro_rules! declare {
    ($(#[$doc:meta])* $visibility:vis const $list:ident; $($key:ident = $quantity:expr;)*) => {
        $(
            #[doc = concat!("The key of `", stringify!($quantity), "`.")]
            pub const $key: &Key = &Key::declared(&$quantity);
        )*
        $(#[$doc])*
        $visibility const $list: &[&Key] = &[$($key),*];
    };
}

declare! {
    /// The metrics of phases in real time. A run has a subset, which depends on its scenario and on the machine.
    pub const PHASES;

    THROUGHPUT_PER_S = higher("throughput_per_s", "1/s").head("commits/s");
    SUCCESS_RATIO = higher("success_ratio", "1").form(Share).head("success");
    // Response times, measured from when a request was due.
    RESPONSE_NS_MEAN = lower("response_ns_mean", "ns").kind(Response).head("mean");
    RESPONSE_NS_SD = lower("response_ns_sd", "ns").kind(Response).head("sd");
    RESPONSE_NS_P50 = lower("response_ns_p50", "ns").kind(Response).form(Percentile(5_000)).head("p50");
    RESPONSE_NS_P75 = lower("response_ns_p75", "ns").kind(Response).form(Percentile(7_500)).head("p75");
    RESPONSE_NS_P90 = lower("response_ns_p90", "ns").kind(Response).form(Percentile(9_000)).head("p90");
    RESPONSE_NS_P95 = lower("response_ns_p95", "ns").kind(Response).form(Percentile(9_500)).head("p95");
    RESPONSE_NS_P99 = lower("response_ns_p99", "ns").kind(Response).form(Percentile(9_900)).head("p99");
    RESPONSE_NS_P999 = lower("response_ns_p999", "ns").kind(Response).form(Percentile(9_990)).head("p99.9");
    RESPONSE_NS_P9999 = lower("response_ns_p9999", "ns").kind(Response).form(Percentile(9_999)).head("p99.99");
    // Separate response times of reads and writes, for loads with both.
    READ_RESPONSE_NS_P50 = lower("read_response_ns_p50", "ns").kind(Response).form(Percentile(5_000)).head("read p50");
    READ_RESPONSE_NS_P99 = lower("read_response_ns_p99", "ns").kind(Response).form(Percentile(9_900)).head("read p99");
    WRITE_RESPONSE_NS_P50 =
        lower("write_response_ns_p50", "ns").kind(Response).form(Percentile(5_000)).head("write p50");
    WRITE_RESPONSE_NS_P99 =
        lower("write_response_ns_p99", "ns").kind(Response).form(Percentile(9_900)).head("write p99");
    // Service times, measured from when a request was sent, and their stages.
    SERVICE_NS_MEAN = lower("service_ns_mean", "ns").kind(Service);
    SERVICE_NS_P50 = lower("service_ns_p50", "ns").kind(Service).form(Percentile(5_000));
    SERVICE_NS_P99 = lower("service_ns_p99", "ns").kind(Service).form(Percentile(9_900));
    QUEUE_DELAY_NS_P99 = lower("queue_delay_ns_p99", "ns").form(Percentile(9_900));
    SUBMISSION_NS_MEAN = lower("submission_ns_mean", "ns").kind(Stage).only(INSTRUMENTED);
    SUBMISSION_NS_P50 = lower("submission_ns_p50", "ns").kind(Stage).form(Percentile(5_000)).only(INSTRUMENTED);
    SUBMISSION_NS_P99 = lower("submission_ns_p99", "ns").kind(Stage).form(Percentile(9_900)).only(INSTRUMENTED);
    REPLICATION_NS_MEAN = lower("replication_ns_mean", "ns").kind(Stage).only(INSTRUMENTED);
    REPLICATION_NS_P50 = lower("replication_ns_p50", "ns").kind(Stage).form(Percentile(5_000)).only(INSTRUMENTED);
    REPLICATION_NS_P99 = lower("replication_ns_p99", "ns").kind(Stage).form(Percentile(9_900)).only(INSTRUMENTED);
    QUORUM_WAIT_NS_MEAN = lower("quorum_wait_ns_mean", "ns").kind(Stage).only(INSTRUMENTED);
    QUORUM_WAIT_NS_P50 = lower("quorum_wait_ns_p50", "ns").kind(Stage).form(Percentile(5_000)).only(INSTRUMENTED);
    QUORUM_WAIT_NS_P99 = lower("quorum_wait_ns_p99", "ns").kind(Stage).form(Percentile(9_900)).only(INSTRUMENTED);
    CONSENSUS_NS_MEAN = lower("consensus_ns_mean", "ns").only(INSTRUMENTED);
    FSYNC_NS_MEAN = lower("fsync_ns_mean", "ns").kind(Stage).only(INSTRUMENTED);
    FSYNC_NS_P50 = lower("fsync_ns_p50", "ns").kind(Stage).form(Percentile(5_000)).only(INSTRUMENTED);
    FSYNC_NS_P99 = lower("fsync_ns_p99", "ns").kind(Stage).form(Percentile(9_900)).only(INSTRUMENTED);
    APPLICATION_NS_MEAN = lower("application_ns_mean", "ns").kind(Stage).only(INSTRUMENTED);
    APPLICATION_NS_P50 = lower("application_ns_p50", "ns").kind(Stage).form(Percentile(5_000)).only(INSTRUMENTED);
    APPLICATION_NS_P99 = lower("application_ns_p99", "ns").kind(Stage).form(Percentile(9_900)).only(INSTRUMENTED);
    ANSWER_NS_MEAN = lower("answer_ns_mean", "ns").kind(Stage).only(INSTRUMENTED);
    ANSWER_NS_P50 = lower("answer_ns_p50", "ns").kind(Stage).form(Percentile(5_000)).only(INSTRUMENTED);
    ANSWER_NS_P99 = lower("answer_ns_p99", "ns").kind(Stage).form(Percentile(9_900)).only(INSTRUMENTED);
    // Costs per commit.
    CPU_NS_PER_COMMIT = lower("cpu_ns_per_commit", "ns").kind(Resource).cpu_class().head("CPU/commit").only(STARTED);
    MESSAGES_PER_COMMIT = lower("messages_per_commit", "1").kind(Traffic).head("messages/commit").only(INSTRUMENTED);
    CONTROL_MESSAGES_PER_COMMIT = lower("control_messages_per_commit", "1").kind(Traffic).only(INSTRUMENTED);
    BYTES_PER_COMMIT = lower("bytes_per_commit", "bytes").kind(Traffic).head("bytes/commit").only(STARTED);
    SYNCS_PER_COMMIT = lower("syncs_per_commit", "1").kind(Traffic).only(STARTED);
    LOG_BYTES_PER_COMMIT =
        lower("log_bytes_per_commit", "bytes").kind(Traffic).head("log bytes/commit").only(INSTRUMENTED);
    ALLOCATIONS_PER_COMMIT = lower("allocations_per_commit", "1").head("allocations/commit").only(IN_PROCESS);
    ALLOCATED_BYTES_PER_COMMIT = lower("allocated_bytes_per_commit", "bytes").only(IN_PROCESS);
    COMMANDS_PER_PROPOSAL = descriptive("commands_per_proposal", "1").kind(Traffic).only(INSTRUMENTED);
    MESSAGES_PER_WAKE_UP = descriptive("messages_per_wake_up", "1").only(INSTRUMENTED);
    HEARTBEATS_PER_S = descriptive("heartbeats_per_s", "1/s").only(INSTRUMENTED);
    // Sustainable rates and breaking points.
    SUSTAINABLE_PER_S = higher("sustainable_per_s", "1/s").head("sustained");
    SUSTAINED_FOR_NS = descriptive("sustained_for_ns", "ns").head("for");
    SATURATED_CPU_NS_PER_COMMIT =
        lower("saturated_cpu_ns_per_commit", "ns").kind(Resource).form(Bracket).cpu_class().head("CPU/commit").only(STARTED);
    CURVE_CPU_NS_PER_COMMIT = descriptive("curve_cpu_ns_per_commit", "ns").cpu_class().only(STARTED);
    MAXIMUM_PER_S = higher("maximum_per_s", "1/s");
    OPTIMAL_PER_S = higher("optimal_per_s", "1/s");
    BREAKING_POINT_PER_S = higher("breaking_point_per_s", "1/s").form(Bracket);
    RECOVERY_NS = lower("recovery_ns", "ns").form(Bracket).head("recovery");
    YOUNG_SUSTAINABLE_PER_S = descriptive("young_sustainable_per_s", "1/s");
    ESTIMATED_CAPACITY_PER_S = descriptive("estimated_capacity_per_s", "1/s");
    // Only results of earlier versions have this age, from which they corrected the highest rate.
    AGED_BY_COMMANDS = descriptive("aged_by_commands", "1");
    HARNESS_CPU_NS_PER_COMMIT =
        descriptive("harness_cpu_ns_per_commit", "ns").kind(Resource).cpu_class().only(IN_PROCESS);
    FIXED_COMPUTATION_NS = descriptive("fixed_computation_ns", "ns").form(Bracket);
    // The rate that follows from the clients' waits. Only a closed loop that was too short for its slowest answers has it.
    IMPLIED_PER_S = descriptive("implied_per_s", "1/s");
    // Fixed work.
    FIXED_COMMANDS = descriptive("fixed_commands", "1").head("commands");
    FEWER_CLIENTS_PER_S = higher("fewer_clients_per_s", "1/s");
    // A long life.
    LIFE_COMMANDS = descriptive("life_commands", "1").head("commands");
    LIFE_AGE_NS = descriptive("life_age_ns", "ns").head("age");
    LONGEST_PAUSE_NS = lower("longest_pause_ns", "ns").head("longest pause");
    LONGEST_PAUSE_AFTER_COMMANDS = descriptive("longest_pause_after_commands", "1");
    YOUNG_NS_PER_COMMIT = lower("young_ns_per_commit", "ns");
    AGED_NS_PER_COMMIT = lower("aged_ns_per_commit", "ns");
    AGEING_FACTOR = lower("ageing_factor", "1").head("ageing");
    SETTLED_HEAP_BYTES = lower("settled_heap_bytes", "bytes").kind(Resource).head("memory");
    UNSETTLED_BYTES_PER_COMMIT = descriptive("unsettled_bytes_per_commit", "bytes").kind(Resource);
    // The accuracy of the generator, and disturbances of the run.
    ACHIEVED_OVER_OFFERED = descriptive("achieved_over_offered", "1").form(Share);
    LATENESS_NS_P99 = descriptive("lateness_ns_p99", "ns").form(Percentile(9_900));
    GENERATOR_CPU_NS_PER_REQUEST = descriptive("generator_cpu_ns_per_request", "ns").kind(Resource).cpu_class();
    SPIN_CPU_NS_PER_REQUEST = descriptive("spin_cpu_ns_per_request", "ns").kind(Resource).cpu_class().only(IN_PROCESS);
    RUN_DELAY_RATIO = descriptive("run_delay_ratio", "1").form(Share);
    STALLED_SHARE = descriptive("stalled_share", "1").form(Share);
    THROTTLED_SHARE = descriptive("throttled_share", "1").form(Share);
    WAKE_UP_DELAY_NS_P50 = descriptive("wake_up_delay_ns_p50", "ns").form(Percentile(5_000));
    ELECTION_WINDOW_NS_MIN = descriptive("election_window_ns_min", "ns");
    ELECTION_WINDOW_NS_MAX = descriptive("election_window_ns_max", "ns");
    // The machine.
    CPU_PROCESS_CORES = descriptive("cpu_process_cores", "cores").kind(Resource).cpu_class().only(SAMPLED);
    CPU_MACHINE_SHARE = descriptive("cpu_machine_share", "1").kind(Resource).form(Share).cpu_class();
    CPU_CLUSTER_SHARE = descriptive("cpu_cluster_share", "1").kind(Resource).form(Share).cpu_class().only(STARTED);
    CLUSTER_THREAD_CORES =
        descriptive("cluster_thread_cores", "cores").kind(Resource).cpu_class().only(ON_CLUSTER_THREAD);
    GENERATOR_THREAD_CORES = descriptive("generator_thread_cores", "cores").kind(Resource).cpu_class();
    SAMPLER_THREAD_CORES = descriptive("sampler_thread_cores", "cores").kind(Resource).cpu_class();
    BUSY_CORES = descriptive("busy_cores", "cores").kind(Resource).cpu_class();
    RUN_DELAY_SHARE = descriptive("run_delay_share", "1").form(Share);
    LOAD_AVERAGE = descriptive("load_average", "1");
    CPU_PRESSURE_SHARE = descriptive("cpu_pressure_share", "1").kind(Resource).form(Share);
    IO_PRESSURE_SHARE = descriptive("io_pressure_share", "1").kind(Resource).form(Share);
    MEMORY_PRESSURE_SHARE = descriptive("memory_pressure_share", "1").kind(Resource).form(Share);
    OWN_HEAP_BYTES = lower("own_heap_bytes", "bytes").kind(Resource).head("memory").only(IN_PROCESS);
    RSS_BYTES_MAX = lower("rss_bytes_max", "bytes").kind(Resource).head("resident memory").only(SAMPLED);
    RSS_BYTES_ADDED = descriptive("rss_bytes_added", "bytes").kind(Resource).only(IN_PROCESS);
    HEAP_LIVE_BYTES_MAX = lower("heap_live_bytes_max", "bytes").kind(Resource).only(IN_PROCESS);
    MEMORY_USED_BYTES_MAX = lower("memory_used_bytes_max", "bytes").kind(Resource);
    MEMORY_GROWTH_BYTES_PER_S = lower("memory_growth_bytes_per_s", "bytes/s").kind(Resource).only(SAMPLED);
    OS_NETWORK_BYTES_PER_S = descriptive("os_network_bytes_per_s", "bytes/s").only(SAMPLED);
    TRANSPORT_BYTES_PER_S = descriptive("transport_bytes_per_s", "bytes/s").only(STARTED);
    TRANSPORT_MESSAGES_PER_S = descriptive("transport_messages_per_s", "1/s").only(INSTRUMENTED);
    LOG_BYTES_PER_S = descriptive("log_bytes_per_s", "bytes/s").only(INSTRUMENTED);
    SYNCS_PER_S = descriptive("syncs_per_s", "1/s").only(STARTED);
    STORAGE_WRITE_BYTES_PER_S = descriptive("storage_write_bytes_per_s", "bytes/s").only(SAMPLED);
    // Several hosts.
    CORES = descriptive("cores", "cores").kind(Resource);
    HOST_ROUND_TRIP_NS = descriptive("host_round_trip_ns", "ns").form(Bracket);
    HOST_BANDWIDTH_PER_S = descriptive("host_bandwidth_per_s", "bytes/s").form(Bracket);
    HOST_FLUSH_NS = descriptive("host_flush_ns", "ns").form(Bracket);
    LINKS_BY_KERNEL = descriptive("links_by_kernel", "1");
    GENERATORS = descriptive("generators", "1");
    GENERATOR_CLOCK_ERROR_NS = descriptive("generator_clock_error_ns", "ns");
    // Only results of earlier versions have this mark of a replica program.
    THROUGH_PIPE = descriptive("through_pipe", "1");
}

declare! {
    /// The metrics of a fault in real time. In results they are prefixed with the fault's name.
    pub const FAULTS;

    UNAVAILABILITY_NS = lower("unavailability_ns", "ns").kind(Outage).ranked_in_parts();
    UNAVAILABILITY_NS_P90 = lower("unavailability_ns_p90", "ns").kind(Outage).form(Percentile(9_000)).combined(P90);
    AVAILABILITY_RATIO =
        higher("availability_ratio", "1").form(Share).head("served within the time-out").combined(ShareOfRequests);
    ON_TIME_RATIO = higher("on_time_ratio", "1").form(Share).head("at most 100 ms late").combined(ShareOfRequests);
    GAP_BEFORE_NS = descriptive("gap_before_ns", "ns");
    UNRECOVERED_NS = descriptive("unrecovered_ns", "ns").combined(Minimum);
    FIRST_COMMIT_NS = lower("first_commit_ns", "ns").kind(Recovery);
    RECOVERED_NS = lower("recovered_ns", "ns").kind(Recovery);
    RESTART_NS = lower("restart_ns", "ns");
    NEW_TERM_NS = lower("new_term_ns", "ns");
    NEW_LEADER_NS = lower("new_leader_ns", "ns");
    BACKLOG_DRAIN_NS = lower("backlog_drain_ns", "ns");
    RESPONSE_NS_P99_BEFORE = lower("response_ns_p99_before", "ns").kind(Response).form(CyclePercentile);
    RESPONSE_NS_P99_DURING = lower("response_ns_p99_during", "ns").kind(Response).form(CyclePercentile);
    FAILED_REQUESTS = lower("failed_requests", "1").kind(Requests).combined(Sum);
    NEW_VIEWS = lower("new_views", "1").combined(Sum);
    COMMANDS_LOST = lower("commands_lost", "1").combined(Sum);
    READS_UNAVAILABILITY_NS = lower("reads_unavailability_ns", "ns").kind(Outage).ranked_in_parts();
    READS_FAILED_REQUESTS = lower("reads_failed_requests", "1").kind(Requests).combined(Sum);
    // Disk faults: shares of the cycles, and counts of the affected flushes.
    REPLACED_SHARE = descriptive("replaced_share", "1").form(Share).combined(ShareOfCycles);
    LEADER_ROTATES_SHARE = descriptive("leader_rotates_share", "1").form(Share).combined(ShareOfCycles);
    STOPPED_SHARE = descriptive("stopped_share", "1").form(Share).combined(ShareOfCycles);
    RESTART_NEEDED_SHARE = lower("restart_needed_share", "1").form(Share).combined(ShareOfCycles);
    READS_ANSWERED_SHARE = descriptive("reads_answered_share", "1").form(Share).combined(ShareOfCycles);
    FLUSHES_HELD = descriptive("flushes_held", "1");
    FLUSHES_FAILED = descriptive("flushes_failed", "1");
    // Changes of members, and replicas that need a snapshot.
    CHANGED_NS = lower("changed_ns", "ns");
    CHANGED_NS_FLOOR = descriptive("changed_ns_floor", "ns").form(Floor);
    SNAPSHOT_BYTES_SENT = lower("snapshot_bytes_sent", "bytes");
    LEADER_CPU_NS = lower("leader_cpu_ns", "ns").kind(Resource).cpu_class();
}

declare! {
    /// The metrics of many groups in one process. In results they are prefixed with the number of groups.
    pub const GROUPS;

    HEAP_BYTES_PER_GROUP = lower("heap_bytes_per_group", "bytes").kind(Resource).only(IN_PROCESS);
    RESIDENT_BYTES_PER_GROUP = lower("resident_bytes_per_group", "bytes").kind(Resource).only(IN_PROCESS);
    IDLE_CPU_NS_PER_GROUP_AND_S = lower("idle_cpu_ns_per_group_and_s", "ns").kind(Resource).cpu_class().only(IN_PROCESS);
    BUSY_RESPONSE_NS_P50 = lower("busy_response_ns_p50", "ns").kind(Response).form(Percentile(5_000)).only(IN_PROCESS);
    BUSY_RESPONSE_NS_P99 = lower("busy_response_ns_p99", "ns").kind(Response).form(Percentile(9_900)).only(IN_PROCESS);
    IDLE_RESPONSE_NS_P50 = lower("idle_response_ns_p50", "ns").kind(Response).form(Percentile(5_000)).only(IN_PROCESS);
    IDLE_RESPONSE_NS_P99 = lower("idle_response_ns_p99", "ns").kind(Response).form(Percentile(9_900)).only(IN_PROCESS);
}

declare! {
    /// The metrics of one cluster size. In results they are prefixed with the size.
    pub const SIZES;

    BEST_PER_S = higher("best_per_s", "1/s").ranked_in_parts();
    PEAK_CLIENTS = descriptive("peak_clients", "1");
    PEAK_PER_S = higher("peak_per_s", "1/s");
}

declare! {
    /// The metrics that exist only in virtual time. Virtual time also reports some of the metrics above.
    const VIRTUAL_ONLY;

    CLIENT_LATENCY_NS_MEAN = descriptive("client_latency_ns_mean", "ns");
    CLIENT_LATENCY_NS_P50 = lower("client_latency_ns_p50", "ns").form(Percentile(5_000)).head("p50");
    CLIENT_LATENCY_NS_P99 = lower("client_latency_ns_p99", "ns").form(Percentile(9_900));
    LEADER_LATENCY_NS_P50 = lower("leader_latency_ns_p50", "ns").form(Percentile(5_000));
    LEADER_LATENCY_NS_P99 = lower("leader_latency_ns_p99", "ns").form(Percentile(9_900));
    WRITE_LATENCY_NS_P50 = lower("write_latency_ns_p50", "ns").form(Percentile(5_000));
    ROUNDS_PER_COMMIT = lower("rounds_per_commit", "1");
    FLUSHES_IN_SEQUENCE = lower("flushes_in_sequence", "1").head("flushes in sequence");
    SIGNATURES_PER_COMMIT = lower("signatures_per_commit", "1");
    VERIFICATIONS_PER_COMMIT = lower("verifications_per_commit", "1");
    MACS_PER_COMMIT = lower("macs_per_commit", "1");
    // Reads that are sent one at a time. The read mode is prefixed to the name.
    MESSAGES_PER_READ = lower("messages_per_read", "1").split();
    ROUNDS_PER_READ = lower("rounds_per_read", "1").split();
    ALLOCATIONS_PER_READ = lower("allocations_per_read", "1").split();
    FAILED_HAND_OVER_NS = lower("failed_hand_over_ns", "ns");
    // The message variant is prefixed to the name.
    SENT_PER_COMMIT = lower("sent_per_commit", "1").split();
    // A cluster without load.
    IDLE_MESSAGES_PER_S = lower("idle_messages_per_s", "1/s");
    MESSAGES_PER_CHANGE = lower("messages_per_change", "1");
    MESSAGES_PER_CHANGE_FLOOR = descriptive("messages_per_change_floor", "1").form(Floor);
    // Only an open loop whose backlog keeps growing has this rise of its response times per time.
    BACKLOG_GROWTH_SHARE = descriptive("backlog_growth_share", "1").form(Share);
    BUSIEST_CARD_IN_BYTES_PER_COMMIT = lower("busiest_card_in_bytes_per_commit", "bytes");
    BUSIEST_CARD_OUT_BYTES_PER_COMMIT = lower("busiest_card_out_bytes_per_commit", "bytes");
    BUSIEST_CARD_IN_SHARE = descriptive("busiest_card_in_share", "1").form(Share);
    BUSIEST_CARD_OUT_SHARE = descriptive("busiest_card_out_share", "1").form(Share);
    BUSIEST_CORE_SHARE = descriptive("busiest_core_share", "1").form(Share);
    BUSIEST_DISK_SHARE = descriptive("busiest_disk_share", "1").form(Share);
    LEADER_BYTES_SHARE = descriptive("leader_bytes_share", "1").form(Share);
    GROWTH_EXPONENT = lower("growth_exponent", "1").split();
    // Faults.
    CAUGHT_UP_NS = lower("caught_up_ns", "ns");
    RESPONSE_NS_P99_AFTER =
        lower("response_ns_p99_after", "ns").kind(Response).form(CyclePercentile).combined(Maximum);
    MESSAGES_PER_CYCLE = lower("messages_per_cycle", "1").combined(Maximum);
    BYTES_PER_CYCLE = lower("bytes_per_cycle", "bytes").combined(Maximum);
    MESSAGES_TO_DOWN = lower("messages_to_down", "1").combined(Maximum);
    BYTES_TO_DOWN = lower("bytes_to_down", "bytes").combined(Maximum);
    // A change of members that ends sooner leaves less time for commits, so fewer are not worse.
    COMMITS_DURING = descriptive("commits_during", "1").kind(Requests).combined(Sum);
    RECOVERED_BEFORE_ITS_END = higher("recovered_before_its_end", "1").combined(Sum);
    // Dissemination of updates.
    SPREAD_50_NS_P50 = lower("spread_50_ns_p50", "ns").form(Percentile(5_000));
    SPREAD_50_NS_P99 = lower("spread_50_ns_p99", "ns").form(Percentile(9_900));
    SPREAD_90_NS_P50 = lower("spread_90_ns_p50", "ns").form(Percentile(5_000));
    SPREAD_90_NS_P99 = lower("spread_90_ns_p99", "ns").form(Percentile(9_900));
    SPREAD_99_NS_P50 = lower("spread_99_ns_p50", "ns").form(Percentile(5_000));
    SPREAD_99_NS_P99 = lower("spread_99_ns_p99", "ns").form(Percentile(9_900));
    SPREAD_100_NS_P50 = lower("spread_100_ns_p50", "ns").form(Percentile(5_000));
    SPREAD_100_NS_P99 = lower("spread_100_ns_p99", "ns").form(Percentile(9_900));
    COMPLETENESS_RATIO = higher("completeness_ratio", "1").form(Share);
    PAYLOAD_MESSAGES_PER_DELIVERY = lower("payload_messages_per_delivery", "1");
    CONTROL_MESSAGES_PER_DELIVERY = lower("control_messages_per_delivery", "1");
    DETECTION_NS = lower("detection_ns", "ns");
    CONVERGENCE_NS = lower("convergence_ns", "ns");
    FALSE_SUSPICIONS = lower("false_suspicions", "1");
}

declare! {
    /// The counts that the gate takes for its workloads, in addition to some of the metrics above.
    const WORKLOADS;

    INSTRUCTIONS_PER_COMMIT = lower("instructions_per_commit", "1");
    INSTRUCTIONS_PER_OPERATION = lower("instructions_per_operation", "1");
    ALLOCATIONS_PER_OPERATION = lower("allocations_per_operation", "1");
    ALLOCATED_BYTES_PER_OPERATION = lower("allocated_bytes_per_operation", "bytes");
    // The costs of a whole workload.
    TOTAL_CPU_NS = lower("total_cpu_ns", "ns").cpu_class().head("CPU time");
    TOTAL_INSTRUCTIONS = lower("total_instructions", "1").head("instructions");
    TOTAL_MESSAGES = lower("total_messages", "1").head("messages");
    TOTAL_SENT_BYTES = lower("total_sent_bytes", "bytes").head("bytes sent");
    TOTAL_FLUSHES = lower("total_flushes", "1").head("flushes");
    TOTAL_LOG_WRITES = lower("total_log_writes", "1").head("log writes");
    TOTAL_LOGGED_BYTES = lower("total_logged_bytes", "bytes").head("bytes logged");
    TOTAL_SIGNATURES = lower("total_signatures", "1").head("signatures");
    TOTAL_SIGNATURE_CHECKS = lower("total_signature_checks", "1").head("signature checks");
    TOTAL_ALLOCATIONS = lower("total_allocations", "1").head("allocations");
    HELD_HEAP_BYTES = lower("held_heap_bytes", "bytes").head("held heap");
    WAIT_NS_MEAN = lower("wait_ns_mean", "ns").head("mean response time");
    CATCH_UP_NS_MEAN = lower("catch_up_ns_mean", "ns").head("time to catch up");
}

/// The percentiles of response times that every phase has, with their quantiles.
pub const RESPONSE_PERCENTILES: [(&Key, f64); 4] =
    [(RESPONSE_NS_P50, 0.5), (RESPONSE_NS_P95, 0.95), (RESPONSE_NS_P99, 0.99), (RESPONSE_NS_P999, 0.999)];

/// The further percentiles that the measured phase has, with their quantiles.
pub const FURTHER_PERCENTILES: [(&Key, f64); 3] =
    [(RESPONSE_NS_P75, 0.75), (RESPONSE_NS_P90, 0.9), (RESPONSE_NS_P9999, 0.9999)];

/// Returns the keys of the mean, the median and the p99 of one stage of a request.
pub fn of_stage(stage: LatencyPart) -> [&'static Key; 3] {
    match stage {
        LatencyPart::Submission => [SUBMISSION_NS_MEAN, SUBMISSION_NS_P50, SUBMISSION_NS_P99],
        LatencyPart::Replication => [REPLICATION_NS_MEAN, REPLICATION_NS_P50, REPLICATION_NS_P99],
        LatencyPart::QuorumWait => [QUORUM_WAIT_NS_MEAN, QUORUM_WAIT_NS_P50, QUORUM_WAIT_NS_P99],
        LatencyPart::Application => [APPLICATION_NS_MEAN, APPLICATION_NS_P50, APPLICATION_NS_P99],
        LatencyPart::Answer => [ANSWER_NS_MEAN, ANSWER_NS_P50, ANSWER_NS_P99],
        LatencyPart::Fsync => [FSYNC_NS_MEAN, FSYNC_NS_P50, FSYNC_NS_P99],
    }
}

/// Returns the variants of phase metrics that occur in real time.
pub fn phase_variants() -> impl Iterator<Item = Key> {
    let percentiles = RESPONSE_PERCENTILES.into_iter().chain(FURTHER_PERCENTILES).map(|(key, _)| key);
    let times = percentiles.chain([RESPONSE_NS_MEAN, RESPONSE_NS_SD]);
    times.map(|key| key.with(Variant::OutsideStalls)).chain([MESSAGES_PER_COMMIT.with(Variant::OverFloor)])
}

impl Quantity {
    /// Returns all declared quantities.
    pub fn all() -> impl Iterator<Item = &'static Quantity> {
        [PHASES, FAULTS, GROUPS, SIZES, VIRTUAL_ONLY, WORKLOADS]
            .into_iter()
            .flatten()
            .map(|key| key.quantity())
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
