//! The declarations of all quantities: the name, the unit and the better direction, and then whatever else is true of one, such
//! as its formula, its tolerance and where it is shown. docs/reference/metrics.md defines those that users read.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use consensus_bench_load::generator::LatencyPart;
use protocol_core::MessageKind::{Control, Heartbeat, Protocol};

use super::declared::Combination::{Maximum, Minimum, P90, ShareOfCycles, ShareOfRequests, Sum};
use super::declared::Form::{Bracket, CyclePercentile, Floor, Percentile, Share};
use super::declared::Kind::{
    Outage, PartialSpread, Recovery, Requests, Resource, Response, Service, SimulatedResponse, Stage, Traffic,
};
use super::declared::{Area, Quantity, descriptive, higher, lower};
use super::declared::{IN_PROCESS, INSTRUMENTED, ON_CLUSTER_THREAD, SAMPLED, STARTED};
use super::key::{Key, Variant};
use super::window::{Formula, Per, TimeBase};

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

    THROUGHPUT_PER_S = higher("throughput_per_s", "1/s")
        .head("commits/s")
        .per(Per::Second, |window| Some(window.requests.arrived))
        .ranked().needs_quiet().area(Area::Rate).priority(2);

    SUSTAINABLE_PER_S = higher("sustainable_per_s", "1/s").head("sustained").ranked();

    // Response times, measured from when a request was due.
    RESPONSE_NS_MEAN = lower("response_ns_mean", "ns").kind(Response).head("mean");
    RESPONSE_NS_SD = lower("response_ns_sd", "ns").kind(Response).head("sd");
    RESPONSE_NS_P50 = lower("response_ns_p50", "ns")
        .kind(Response).form(Percentile(5_000)).head("p50").ranked().in_receipts().needs_quiet().priority(4);
    RESPONSE_NS_P75 = lower("response_ns_p75", "ns").kind(Response).form(Percentile(7_500)).head("p75");
    RESPONSE_NS_P90 = lower("response_ns_p90", "ns").kind(Response).form(Percentile(9_000)).head("p90");
    RESPONSE_NS_P95 = lower("response_ns_p95", "ns").kind(Response).form(Percentile(9_500)).head("p95");

    // The p99 of a block depends on a few requests, hence its tolerance.
    RESPONSE_NS_P99 = lower("response_ns_p99", "ns")
        .kind(Response).form(Percentile(9_900)).head("p99").ranked().needs_quiet().tolerance(0.5)
        .priority(5);

    RESPONSE_NS_P999 = lower("response_ns_p999", "ns").kind(Response).form(Percentile(9_990)).head("p99.9");
    RESPONSE_NS_P9999 = lower("response_ns_p9999", "ns")
        .kind(Response).form(Percentile(9_999)).head("p99.99");

    // Separate response times of reads and writes, for loads with both.
    READ_RESPONSE_NS_P50 = lower("read_response_ns_p50", "ns")
        .kind(Response).form(Percentile(5_000)).head("read p50");
    READ_RESPONSE_NS_P99 = lower("read_response_ns_p99", "ns")
        .kind(Response).form(Percentile(9_900)).head("read p99");
    WRITE_RESPONSE_NS_P50 = lower("write_response_ns_p50", "ns")
        .kind(Response).form(Percentile(5_000)).head("write p50");
    WRITE_RESPONSE_NS_P99 = lower("write_response_ns_p99", "ns")
        .kind(Response).form(Percentile(9_900)).head("write p99");

    // The requests that were answered.
    SUCCESS_RATIO = higher("success_ratio", "1")
        .form(Share).head("success")
        .per(Per::Request, |window| Some(window.requests.answered))
        .ranked().tolerance(0.001).area(Area::Response).priority(1).shown_otherwise();

    // Service times, measured from when a request was sent, and their stages.
    SERVICE_NS_MEAN = lower("service_ns_mean", "ns").kind(Service).column("their sum");
    SERVICE_NS_P50 = lower("service_ns_p50", "ns").kind(Service).form(Percentile(5_000));
    SERVICE_NS_P99 = lower("service_ns_p99", "ns").kind(Service).form(Percentile(9_900));
    QUEUE_DELAY_NS_P99 = lower("queue_delay_ns_p99", "ns").form(Percentile(9_900));
    SUBMISSION_NS_MEAN = lower("submission_ns_mean", "ns")
        .kind(Stage).only(INSTRUMENTED).column("submission");
    SUBMISSION_NS_P50 = lower("submission_ns_p50", "ns")
        .kind(Stage).form(Percentile(5_000)).only(INSTRUMENTED);
    SUBMISSION_NS_P99 = lower("submission_ns_p99", "ns")
        .kind(Stage).form(Percentile(9_900)).only(INSTRUMENTED);
    REPLICATION_NS_MEAN = lower("replication_ns_mean", "ns")
        .kind(Stage).only(INSTRUMENTED).column("replication");
    REPLICATION_NS_P50 = lower("replication_ns_p50", "ns")
        .kind(Stage).form(Percentile(5_000)).only(INSTRUMENTED);
    REPLICATION_NS_P99 = lower("replication_ns_p99", "ns")
        .kind(Stage).form(Percentile(9_900)).only(INSTRUMENTED);
    QUORUM_WAIT_NS_MEAN = lower("quorum_wait_ns_mean", "ns")
        .kind(Stage).only(INSTRUMENTED).column("quorum wait");
    QUORUM_WAIT_NS_P50 = lower("quorum_wait_ns_p50", "ns")
        .kind(Stage).form(Percentile(5_000)).only(INSTRUMENTED);
    QUORUM_WAIT_NS_P99 = lower("quorum_wait_ns_p99", "ns")
        .kind(Stage).form(Percentile(9_900)).only(INSTRUMENTED);
    CONSENSUS_NS_MEAN = lower("consensus_ns_mean", "ns")
        .only(INSTRUMENTED).shown_otherwise().column("consensus");
    FSYNC_NS_MEAN = lower("fsync_ns_mean", "ns").kind(Stage).only(INSTRUMENTED).column("of which\nown fsync");
    FSYNC_NS_P50 = lower("fsync_ns_p50", "ns").kind(Stage).form(Percentile(5_000)).only(INSTRUMENTED);
    FSYNC_NS_P99 = lower("fsync_ns_p99", "ns").kind(Stage).form(Percentile(9_900)).only(INSTRUMENTED);
    APPLICATION_NS_MEAN = lower("application_ns_mean", "ns")
        .kind(Stage).only(INSTRUMENTED).column("application");
    APPLICATION_NS_P50 = lower("application_ns_p50", "ns")
        .kind(Stage).form(Percentile(5_000)).only(INSTRUMENTED);
    APPLICATION_NS_P99 = lower("application_ns_p99", "ns")
        .kind(Stage).form(Percentile(9_900)).only(INSTRUMENTED);
    ANSWER_NS_MEAN = lower("answer_ns_mean", "ns").kind(Stage).only(INSTRUMENTED).column("answer");
    ANSWER_NS_P50 = lower("answer_ns_p50", "ns").kind(Stage).form(Percentile(5_000)).only(INSTRUMENTED);
    ANSWER_NS_P99 = lower("answer_ns_p99", "ns").kind(Stage).form(Percentile(9_900)).only(INSTRUMENTED);

    // Costs per commit, in the order of their columns.
    CPU_NS_PER_COMMIT = lower("cpu_ns_per_commit", "ns")
        .kind(Resource).cpu_class().head("CPU/commit").only(STARTED).column("CPU time")
        .per(Per::Commit, |window| window.cpu_ns)
        .only_in(TimeBase::Real).ranked().in_receipts().area(Area::Cpu).priority(3);

    MESSAGES_PER_COMMIT = lower("messages_per_commit", "1")
        .kind(Traffic).head("messages/commit").only(INSTRUMENTED).column("messages")
        .per(Per::Commit, |window| Some(window.traffic(Protocol)?.messages))
        .floor(|floors, batch| floors.messages_per_batch / batch)
        .ranked().in_receipts().priority(20).backs_guarantee();

    CONTROL_MESSAGES_PER_COMMIT = lower("control_messages_per_commit", "1")
        .kind(Traffic).only(INSTRUMENTED).column("control\nmessages").detail()
        .per(Per::Commit, |window| Some(window.traffic(Control)?.messages))
        .only_in(TimeBase::Real).omits_zero()
        .legend("Messages in all add heartbeats and control messages, such as the announcements of gossip.");

    BYTES_PER_COMMIT = lower("bytes_per_commit", "bytes")
        .kind(Traffic).head("bytes/commit").only(STARTED).column("sent")
        .per(Per::Commit, |window| Some(window.traffic(Protocol)?.bytes))
        .ranked().in_receipts().priority(25);

    ALLOCATIONS_PER_COMMIT = lower("allocations_per_commit", "1")
        .head("allocations/commit").only(IN_PROCESS).column("allocations")
        .per(Per::Commit, |window| window.allocations)
        .ranked().area(Area::Allocations).priority(32);

    SYNCS_PER_COMMIT = lower("syncs_per_commit", "1")
        .kind(Traffic).only(STARTED).words("flushes/commit").column("fsyncs")
        .per(Per::Commit, |window| Some(window.counters?.syncs))
        .ranked().area(Area::Log).priority(18).backs_guarantee();

    LOG_BYTES_PER_COMMIT = lower("log_bytes_per_commit", "bytes")
        .kind(Traffic).head("log bytes/commit").only(INSTRUMENTED).column("logged").detail()
        .per(Per::Commit, |window| Some(window.counters?.log_bytes))
        .only_in(TimeBase::Real).area(Area::Log);

    ALLOCATED_BYTES_PER_COMMIT = lower("allocated_bytes_per_commit", "bytes")
        .only(IN_PROCESS).words("allocated bytes/commit").column("allocated").detail()
        .per(Per::Commit, |window| window.allocated_bytes)
        .area(Area::Allocations).priority(34);

    COMMANDS_PER_PROPOSAL = descriptive("commands_per_proposal", "1")
        .kind(Traffic).only(INSTRUMENTED).column("commands/\nproposal")
        .per(Per::Proposal, |window| Some(window.counters?.proposed_commands));

    MESSAGES_PER_WAKE_UP = descriptive("messages_per_wake_up", "1")
        .only(INSTRUMENTED).column("messages/\nwake-up")
        .per(Per::WakeUp, |window| Some(window.counters?.drained_messages))
        .only_in(TimeBase::Real);

    HEARTBEATS_PER_S = descriptive("heartbeats_per_s", "1/s")
        .only(INSTRUMENTED)
        .per(Per::Second, |window| Some(window.traffic(Heartbeat)?.messages));

    // Sustainable rates and breaking points.
    SUSTAINED_FOR_NS = descriptive("sustained_for_ns", "ns").head("for");
    SATURATED_CPU_NS_PER_COMMIT = lower("saturated_cpu_ns_per_commit", "ns")
        .kind(Resource).form(Bracket).cpu_class().head("CPU/commit").only(STARTED);
    CURVE_CPU_NS_PER_COMMIT = descriptive("curve_cpu_ns_per_commit", "ns").cpu_class().only(STARTED);
    MAXIMUM_PER_S = higher("maximum_per_s", "1/s").column("maximum");
    OPTIMAL_PER_S = higher("optimal_per_s", "1/s").column("optimal");
    BREAKING_POINT_PER_S = higher("breaking_point_per_s", "1/s").form(Bracket).column("breaking point");

    RECOVERY_NS = lower("recovery_ns", "ns")
        .form(Bracket).head("recovery")
        .legend("Recovery is the time from a crash of the leader, or of any replica where none leads, to the next commit.");

    YOUNG_SUSTAINABLE_PER_S = descriptive("young_sustainable_per_s", "1/s");
    ESTIMATED_CAPACITY_PER_S = descriptive("estimated_capacity_per_s", "1/s");

    // Only results of earlier versions have this age, from which they corrected the highest rate.
    AGED_BY_COMMANDS = descriptive("aged_by_commands", "1");
    HARNESS_CPU_NS_PER_COMMIT = descriptive("harness_cpu_ns_per_commit", "ns")
        .kind(Resource).cpu_class().only(IN_PROCESS);
    FIXED_COMPUTATION_NS = descriptive("fixed_computation_ns", "ns").form(Bracket);

    // The rate that follows from the clients' waits. Only a closed loop that was too short for its slowest answers has it.
    IMPLIED_PER_S = descriptive("implied_per_s", "1/s");

    // Fixed work.
    FIXED_COMMANDS = descriptive("fixed_commands", "1").head("commands");
    FEWER_CLIENTS_PER_S = higher("fewer_clients_per_s", "1/s").column("commits/s");

    // A long life.
    LIFE_COMMANDS = descriptive("life_commands", "1").head("commands");
    LIFE_AGE_NS = descriptive("life_age_ns", "ns").head("age");

    // A pause is a single event, whose length varies with the caches.
    LONGEST_PAUSE_NS = lower("longest_pause_ns", "ns")
        .head("longest pause").tolerance(0.5).area(Area::Pause).priority(8);
    LONGEST_PAUSE_AFTER_COMMANDS = descriptive("longest_pause_after_commands", "1").column("after");
    YOUNG_NS_PER_COMMIT = lower("young_ns_per_commit", "ns").shown_otherwise().column("young");

    AGED_NS_PER_COMMIT = lower("aged_ns_per_commit", "ns")
        .words("aged CPU/commit").tolerance(0.15).area(Area::Cpu).priority(12).shown_otherwise()
        .column("aged");

    AGEING_FACTOR = lower("ageing_factor", "1").head("ageing");
    SETTLED_HEAP_BYTES = lower("settled_heap_bytes", "bytes")
        .kind(Resource).head("memory").tolerance(0.02).area(Area::Memory).priority(9);
    UNSETTLED_BYTES_PER_COMMIT = descriptive("unsettled_bytes_per_commit", "bytes").kind(Resource);

    // The accuracy of the generator, and disturbances of the run.
    ACHIEVED_OVER_OFFERED = descriptive("achieved_over_offered", "1").form(Share);
    LATENESS_NS_P99 = descriptive("lateness_ns_p99", "ns").form(Percentile(9_900));

    GENERATOR_CPU_NS_PER_REQUEST = descriptive("generator_cpu_ns_per_request", "ns")
        .kind(Resource).cpu_class()
        .per(Per::Request, |window| window.generator_cpu_ns)
        .only_in(TimeBase::Real);

    SPIN_CPU_NS_PER_REQUEST = descriptive("spin_cpu_ns_per_request", "ns")
        .kind(Resource).cpu_class().only(IN_PROCESS);
    RUN_DELAY_RATIO = descriptive("run_delay_ratio", "1").form(Share);
    STALLED_SHARE = descriptive("stalled_share", "1").form(Share);
    THROTTLED_SHARE = descriptive("throttled_share", "1").form(Share);
    WAKE_UP_DELAY_NS_P50 = descriptive("wake_up_delay_ns_p50", "ns").form(Percentile(5_000));
    ELECTION_WINDOW_NS_MIN = descriptive("election_window_ns_min", "ns");
    ELECTION_WINDOW_NS_MAX = descriptive("election_window_ns_max", "ns");

    // The machine.
    CPU_PROCESS_CORES = descriptive("cpu_process_cores", "cores")
        .kind(Resource).cpu_class().only(SAMPLED).column("process");
    CPU_MACHINE_SHARE = descriptive("cpu_machine_share", "1").kind(Resource).form(Share).cpu_class();
    CPU_CLUSTER_SHARE = descriptive("cpu_cluster_share", "1")
        .kind(Resource).form(Share).cpu_class().only(STARTED);
    CLUSTER_THREAD_CORES = descriptive("cluster_thread_cores", "cores")
        .kind(Resource).cpu_class().only(ON_CLUSTER_THREAD).column("cluster");
    GENERATOR_THREAD_CORES = descriptive("generator_thread_cores", "cores")
        .kind(Resource).cpu_class().column("load");
    SAMPLER_THREAD_CORES = descriptive("sampler_thread_cores", "cores").kind(Resource).cpu_class();
    BUSY_CORES = descriptive("busy_cores", "cores").kind(Resource).cpu_class();
    RUN_DELAY_SHARE = descriptive("run_delay_share", "1").form(Share);
    LOAD_AVERAGE = descriptive("load_average", "1");
    CPU_PRESSURE_SHARE = descriptive("cpu_pressure_share", "1").kind(Resource).form(Share);
    IO_PRESSURE_SHARE = descriptive("io_pressure_share", "1").kind(Resource).form(Share);
    MEMORY_PRESSURE_SHARE = descriptive("memory_pressure_share", "1").kind(Resource).form(Share);
    OWN_HEAP_BYTES = lower("own_heap_bytes", "bytes")
        .kind(Resource).head("memory").only(IN_PROCESS).tolerance(0.02).column("heap");
    RSS_BYTES_MAX = lower("rss_bytes_max", "bytes")
        .kind(Resource).head("resident memory").only(SAMPLED).column("most\nresident");
    RSS_BYTES_ADDED = descriptive("rss_bytes_added", "bytes")
        .kind(Resource).only(IN_PROCESS).column("resident\nmemory");
    HEAP_LIVE_BYTES_MAX = lower("heap_live_bytes_max", "bytes").kind(Resource).only(IN_PROCESS);
    MEMORY_USED_BYTES_MAX = lower("memory_used_bytes_max", "bytes").kind(Resource);
    MEMORY_GROWTH_BYTES_PER_S = lower("memory_growth_bytes_per_s", "bytes/s")
        .kind(Resource).only(SAMPLED).column("memory\ngrowth");
    OS_NETWORK_BYTES_PER_S = descriptive("os_network_bytes_per_s", "bytes/s").only(SAMPLED);
    TRANSPORT_BYTES_PER_S = descriptive("transport_bytes_per_s", "bytes/s").only(STARTED).column("network");
    TRANSPORT_MESSAGES_PER_S = descriptive("transport_messages_per_s", "1/s")
        .only(INSTRUMENTED).column("messages");
    LOG_BYTES_PER_S = descriptive("log_bytes_per_s", "bytes/s").only(INSTRUMENTED).column("log writes");
    SYNCS_PER_S = descriptive("syncs_per_s", "1/s").only(STARTED).column("fsyncs");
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

    // An outage ends with a timer, whose phase differs from block to block.
    UNAVAILABILITY_NS = lower("unavailability_ns", "ns")
        .kind(Outage).ranked_in_parts().words("outage").tolerance(0.1).priority(6).column("outage");
    UNAVAILABILITY_NS_P90 = lower("unavailability_ns_p90", "ns")
        .kind(Outage).form(Percentile(9_000)).combined(P90).column("p90");

    AVAILABILITY_RATIO = higher("availability_ratio", "1")
        .form(Share).head("served within the time-out").combined(ShareOfRequests).shown_otherwise()
        .column("served");

    ON_TIME_RATIO = higher("on_time_ratio", "1")
        .form(Share).head("at most 100 ms late").combined(ShareOfRequests).column("on time");
    GAP_BEFORE_NS = descriptive("gap_before_ns", "ns");
    UNRECOVERED_NS = descriptive("unrecovered_ns", "ns").combined(Minimum);
    FIRST_COMMIT_NS = lower("first_commit_ns", "ns").kind(Recovery).column("first commit");
    RECOVERED_NS = lower("recovered_ns", "ns").kind(Recovery).column("recovered");
    RESTART_NS = lower("restart_ns", "ns").column("restart");
    NEW_TERM_NS = lower("new_term_ns", "ns");
    NEW_LEADER_NS = lower("new_leader_ns", "ns").column("new leader");
    BACKLOG_DRAIN_NS = lower("backlog_drain_ns", "ns").column("drained");
    RESPONSE_NS_P99_BEFORE = lower("response_ns_p99_before", "ns")
        .kind(Response).form(CyclePercentile).column("p99 before");
    RESPONSE_NS_P99_DURING = lower("response_ns_p99_during", "ns")
        .kind(Response).form(CyclePercentile).column("p99");
    FAILED_REQUESTS = lower("failed_requests", "1").kind(Requests).combined(Sum).column("failed");
    NEW_VIEWS = lower("new_views", "1").combined(Sum);
    COMMANDS_LOST = lower("commands_lost", "1").combined(Sum).shown_otherwise().column("lost");
    READS_UNAVAILABILITY_NS = lower("reads_unavailability_ns", "ns")
        .kind(Outage).ranked_in_parts().words("outage of reads").priority(7);
    READS_FAILED_REQUESTS = lower("reads_failed_requests", "1").kind(Requests).combined(Sum);

    // Disk faults: shares of the cycles, and counts of the affected flushes.
    REPLACED_SHARE = descriptive("replaced_share", "1").form(Share).combined(ShareOfCycles);
    LEADER_ROTATES_SHARE = descriptive("leader_rotates_share", "1").form(Share).combined(ShareOfCycles);
    STOPPED_SHARE = descriptive("stopped_share", "1").form(Share).combined(ShareOfCycles);
    RESTART_NEEDED_SHARE = lower("restart_needed_share", "1")
        .form(Share).combined(ShareOfCycles).shown_otherwise();
    READS_ANSWERED_SHARE = descriptive("reads_answered_share", "1")
        .form(Share).combined(ShareOfCycles).column("serves reads");
    FLUSHES_HELD = descriptive("flushes_held", "1").column("held");
    FLUSHES_FAILED = descriptive("flushes_failed", "1").column("errors");

    // Changes of members, and replicas that need a snapshot.
    CHANGED_NS = lower("changed_ns", "ns").column("done after");
    CHANGED_NS_FLOOR = descriptive("changed_ns_floor", "ns").form(Floor).column("least time");
    SNAPSHOT_BYTES_SENT = lower("snapshot_bytes_sent", "bytes").column("snapshots");
    LEADER_CPU_NS = lower("leader_cpu_ns", "ns").kind(Resource).cpu_class().column("CPU time");
}

declare! {
    /// The metrics of many groups in one process. In results they are prefixed with the number of groups.
    pub const GROUPS;

    HEAP_BYTES_PER_GROUP = lower("heap_bytes_per_group", "bytes")
        .kind(Resource).only(IN_PROCESS).column("heap");
    RESIDENT_BYTES_PER_GROUP = lower("resident_bytes_per_group", "bytes")
        .kind(Resource).only(IN_PROCESS).column("resident\nmemory");
    IDLE_CPU_NS_PER_GROUP_AND_S = lower("idle_cpu_ns_per_group_and_s", "ns")
        .kind(Resource).cpu_class().only(IN_PROCESS).column("CPU time\nper second");
    BUSY_RESPONSE_NS_P50 = lower("busy_response_ns_p50", "ns")
        .kind(Response).form(Percentile(5_000)).only(IN_PROCESS).column("busy p50");
    BUSY_RESPONSE_NS_P99 = lower("busy_response_ns_p99", "ns")
        .kind(Response).form(Percentile(9_900)).only(IN_PROCESS).column("busy p99");
    IDLE_RESPONSE_NS_P50 = lower("idle_response_ns_p50", "ns")
        .kind(Response).form(Percentile(5_000)).only(IN_PROCESS).column("idle p50");
    IDLE_RESPONSE_NS_P99 = lower("idle_response_ns_p99", "ns")
        .kind(Response).form(Percentile(9_900)).only(IN_PROCESS).column("idle p99");
}

declare! {
    /// The metrics of one cluster size. In results they are prefixed with the size.
    pub const SIZES;

    BEST_PER_S = higher("best_per_s", "1/s").ranked_in_parts().shown_otherwise().column("best rate");
    PEAK_CLIENTS = descriptive("peak_clients", "1").column("peak clients");
    PEAK_PER_S = higher("peak_per_s", "1/s").column("peak commits/s");
}

declare! {
    /// The metrics that exist only in virtual time. Virtual time also reports some of the metrics above.
    const VIRTUAL_ONLY;

    CLIENT_LATENCY_NS_MEAN = descriptive("client_latency_ns_mean", "ns").kind(SimulatedResponse);
    CLIENT_LATENCY_NS_P50 = lower("client_latency_ns_p50", "ns")
        .form(Percentile(5_000)).head("p50").kind(SimulatedResponse);
    CLIENT_LATENCY_NS_P99 = lower("client_latency_ns_p99", "ns")
        .form(Percentile(9_900)).column("p99").kind(SimulatedResponse);

    LEADER_LATENCY_NS_P50 = lower("leader_latency_ns_p50", "ns")
        .form(Percentile(5_000)).shown_otherwise()
        .legend("At the leader, times exclude the client's round trip.")
        .column("p50 at\nthe leader").kind(SimulatedResponse);

    LEADER_LATENCY_NS_P99 = lower("leader_latency_ns_p99", "ns")
        .form(Percentile(9_900)).shown_otherwise().kind(SimulatedResponse);
    WRITE_LATENCY_NS_P50 = lower("write_latency_ns_p50", "ns")
        .form(Percentile(5_000)).column("of writes\nalone").kind(SimulatedResponse);

    ROUNDS_PER_COMMIT = lower("rounds_per_commit", "1")
        .words("one-way delays/commit").area(Area::Response).priority(15).backs_guarantee()
        .shown_otherwise().column("one-way\ndelays");

    FLUSHES_IN_SEQUENCE = lower("flushes_in_sequence", "1")
        .head("flushes in sequence").area(Area::Log).priority(10).column("flushes in\nsequence");

    SIGNATURES_PER_COMMIT = lower("signatures_per_commit", "1")
        .words("signatures/commit").column("signatures")
        .per(Per::Commit, |window| Some(window.counters?.signatures))
        .floor(|floors, batch| floors.signatures_per_batch / batch)
        .only_in(TimeBase::Virtual).area(Area::Cpu).priority(27).backs_guarantee();

    VERIFICATIONS_PER_COMMIT = lower("verifications_per_commit", "1")
        .words("signature checks/commit").column("verifications")
        .per(Per::Commit, |window| Some(window.counters?.verifications))
        .floor(|floors, batch| floors.verifications_per_batch / batch)
        .only_in(TimeBase::Virtual).area(Area::Cpu).priority(29).backs_guarantee();

    MACS_PER_COMMIT = lower("macs_per_commit", "1")
        .words("MACs/commit").column("MACs")
        .per(Per::Commit, |window| Some(window.counters?.macs))
        .floor(|floors, batch| floors.macs_per_batch / batch + floors.macs_per_command)
        .only_in(TimeBase::Virtual).area(Area::Cpu).priority(30).backs_guarantee();

    // Reads that are sent one at a time. The read mode is prefixed to the name.
    MESSAGES_PER_READ = lower("messages_per_read", "1")
        .split().words("messages/read").area(Area::Network).priority(21).column("messages for a read");
    ROUNDS_PER_READ = lower("rounds_per_read", "1")
        .split().words("one-way delays/read").area(Area::Response).priority(16);
    ALLOCATIONS_PER_READ = lower("allocations_per_read", "1")
        .split().words("allocations/read").area(Area::Allocations).priority(33);

    FAILED_HAND_OVER_NS = lower("failed_hand_over_ns", "ns")
        .legend("A failed hand-over is the time for which writes wait when the leader's chosen successor is cut off.")
        .column("failed\nhand-over");

    // The message variant is prefixed to the name.
    SENT_PER_COMMIT = lower("sent_per_commit", "1").split().area(Area::Network);

    // A cluster without load.
    IDLE_MESSAGES_PER_S = lower("idle_messages_per_s", "1/s").column("messages\nwhen idle");
    MESSAGES_PER_CHANGE = lower("messages_per_change", "1").column("messages");
    MESSAGES_PER_CHANGE_FLOOR = descriptive("messages_per_change_floor", "1").form(Floor).column("fewest");

    // Only an open loop whose backlog keeps growing has this rise of its response times per time.
    BACKLOG_GROWTH_SHARE = descriptive("backlog_growth_share", "1").form(Share);
    BUSIEST_CARD_IN_BYTES_PER_COMMIT = lower("busiest_card_in_bytes_per_commit", "bytes")
        .column("busiest\ncard, in");
    BUSIEST_CARD_OUT_BYTES_PER_COMMIT = lower("busiest_card_out_bytes_per_commit", "bytes")
        .column("busiest\ncard, out");
    BUSIEST_CARD_IN_SHARE = descriptive("busiest_card_in_share", "1").form(Share);
    BUSIEST_CARD_OUT_SHARE = descriptive("busiest_card_out_share", "1").form(Share);
    BUSIEST_CORE_SHARE = descriptive("busiest_core_share", "1").form(Share);
    BUSIEST_DISK_SHARE = descriptive("busiest_disk_share", "1").form(Share);

    LEADER_BYTES_SHARE = descriptive("leader_bytes_share", "1")
        .form(Share)
        .legend("Bytes include a header of 4 bytes for each message, and allocations include the simulator's. The floor is the theoretical minimum for this kind of protocol.")
        .column("leader's\nshare");

    GROWTH_EXPONENT = lower("growth_exponent", "1").split().column("grows as");

    // Faults.
    CAUGHT_UP_NS = lower("caught_up_ns", "ns")
        .legend("Caught up is the time from the last answer of a closed loop until every log is complete. It is awaited for a minute.")
        .column("caught up");

    RESPONSE_NS_P99_AFTER = lower("response_ns_p99_after", "ns")
        .kind(Response).form(CyclePercentile).combined(Maximum);
    MESSAGES_PER_CYCLE = lower("messages_per_cycle", "1").combined(Maximum);
    BYTES_PER_CYCLE = lower("bytes_per_cycle", "bytes").combined(Maximum);
    MESSAGES_TO_DOWN = lower("messages_to_down", "1").combined(Maximum);
    BYTES_TO_DOWN = lower("bytes_to_down", "bytes").combined(Maximum).column("wasted");

    // A change of members that ends sooner leaves less time for commits, so fewer are not worse.
    COMMITS_DURING = descriptive("commits_during", "1").kind(Requests).combined(Sum);
    RECOVERED_BEFORE_ITS_END = higher("recovered_before_its_end", "1").combined(Sum);

    // Dissemination of updates.
    SPREAD_50_NS_P50 = lower("spread_50_ns_p50", "ns")
        .form(Percentile(5_000)).column("50 %").kind(PartialSpread);
    SPREAD_50_NS_P99 = lower("spread_50_ns_p99", "ns").form(Percentile(9_900)).kind(PartialSpread);
    SPREAD_90_NS_P50 = lower("spread_90_ns_p50", "ns")
        .form(Percentile(5_000)).column("90 %").kind(PartialSpread);
    SPREAD_90_NS_P99 = lower("spread_90_ns_p99", "ns").form(Percentile(9_900)).kind(PartialSpread);
    SPREAD_99_NS_P50 = lower("spread_99_ns_p50", "ns")
        .form(Percentile(5_000)).column("99 %").kind(PartialSpread);
    SPREAD_99_NS_P99 = lower("spread_99_ns_p99", "ns").form(Percentile(9_900)).kind(PartialSpread);
    SPREAD_100_NS_P50 = lower("spread_100_ns_p50", "ns")
        .form(Percentile(5_000)).shown_otherwise().column("all").kind(SimulatedResponse);
    SPREAD_100_NS_P99 = lower("spread_100_ns_p99", "ns")
        .form(Percentile(9_900)).shown_otherwise().column("all, p99").kind(SimulatedResponse);

    COMPLETENESS_RATIO = higher("completeness_ratio", "1")
        .form(Share).shown_otherwise()
        .legend("Complete is the share of the updates that reached all replicas in time. Deliveries exclude the client's own replica.")
        .column("complete");

    PAYLOAD_MESSAGES_PER_DELIVERY = lower("payload_messages_per_delivery", "1").column("payloads/\ndelivery");
    CONTROL_MESSAGES_PER_DELIVERY = lower("control_messages_per_delivery", "1").column("control/\ndelivery");

    CONVERGENCE_NS = lower("convergence_ns", "ns")
        .legend("Back after is the time from the restart of crashed replicas until an update reaches all.")
        .column("back after");

    FALSE_SUSPICIONS = lower("false_suspicions", "1").column("false\nsuspicions");
}

declare! {
    /// The instructions, allocations and CPU time that the gate takes for its workloads.
    const WORKLOADS;

    INSTRUCTIONS_PER_COMMIT = lower("instructions_per_commit", "1")
        .words("instructions/commit").area(Area::Cpu).priority(13);
    INSTRUCTIONS_PER_OPERATION = lower("instructions_per_operation", "1");
    ALLOCATIONS_PER_OPERATION = lower("allocations_per_operation", "1");
    ALLOCATED_BYTES_PER_OPERATION = lower("allocated_bytes_per_operation", "bytes");

    // The costs of a whole workload.
    TOTAL_CPU_NS = lower("total_cpu_ns", "ns")
        .cpu_class().head("CPU time").only(IN_PROCESS).area(Area::Cpu).priority(11);
    TOTAL_INSTRUCTIONS = lower("total_instructions", "1")
        .head("instructions").area(Area::Cpu).priority(14).slack(50_000.0);
}

declare! {
    /// The counts of a workload, from causes to effects.
    pub const WORKLOAD_COUNTS;

    TOTAL_MESSAGES = lower("total_messages", "1")
        .head("messages").area(Area::Network).priority(19).slack(4.0).backs_guarantee();
    TOTAL_SENT_BYTES = lower("total_sent_bytes", "bytes")
        .head("bytes sent").area(Area::Network).priority(24).slack(1_024.0);
    TOTAL_FLUSHES = lower("total_flushes", "1")
        .head("flushes").area(Area::Log).priority(17).slack(2.0).backs_guarantee();
    TOTAL_LOG_WRITES = lower("total_log_writes", "1")
        .head("log writes").area(Area::Log).priority(35).slack(4.0).backs_guarantee();
    TOTAL_LOGGED_BYTES = lower("total_logged_bytes", "bytes")
        .head("bytes logged").area(Area::Log).priority(36).slack(1_024.0);
    TOTAL_SIGNATURES = lower("total_signatures", "1")
        .head("signatures").area(Area::Cpu).priority(26).slack(4.0).backs_guarantee();
    TOTAL_SIGNATURE_CHECKS = lower("total_signature_checks", "1")
        .head("signature checks").area(Area::Cpu).priority(28).slack(4.0).backs_guarantee();

    // The slack is for each second of a long fault, in which a rare path such as an election runs again and again.
    TOTAL_ALLOCATIONS = lower("total_allocations", "1")
        .head("allocations").area(Area::Allocations).priority(31).slack(64.0);

    // The sizes of types vary with compilers. The slack is for each replica, so that a new field for each peer does not block
    // in a large cluster.
    HELD_HEAP_BYTES = lower("held_heap_bytes", "bytes")
        .head("held heap").tolerance(0.02).area(Area::Memory).priority(23).slack(4_096.0);
    WAIT_NS_MEAN = lower("wait_ns_mean", "ns").head("mean response time").area(Area::Response).priority(22);

    // A script looks at a replica only every 64 ms.
    CATCH_UP_NS_MEAN = lower("catch_up_ns_mean", "ns")
        .head("time to catch up").area(Area::Outage).priority(37).slack(64e6);

    DETECTION_NS = lower("detection_ns", "ns")
        .words("time to detect a crash").area(Area::Outage).priority(38).slack(64e6)
        .legend("After a fifth of the replicas crash, detected is the time until all others consider them failed.")
        .column("detected");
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

/// Returns the keys of all declared quantities.
pub fn all_keys() -> impl Iterator<Item = &'static Key> {
    [PHASES, FAULTS, GROUPS, SIZES, VIRTUAL_ONLY, WORKLOADS, WORKLOAD_COUNTS].into_iter().flatten().copied()
}

/// Returns the metrics that runs in this clock compute from windows, with their formulas, in the order of the declarations.
pub fn formulas_in(clock: TimeBase) -> impl Iterator<Item = (&'static Key, Formula)> {
    let with_formula = all_keys().filter_map(|key| Some((key, key.quantity().formula?)));
    with_formula.filter(move |(_, formula)| formula.only_in.is_none_or(|only| only == clock))
}

/// Returns the metrics of this clock that are costs of a commit.
pub fn costs_in(clock: TimeBase) -> impl Iterator<Item = &'static Key> {
    formulas_in(clock).filter(|(_, formula)| formula.per == Per::Commit).map(|(key, _)| key)
}

impl Quantity {
    /// Returns all declared quantities.
    pub fn all() -> impl Iterator<Item = &'static Quantity> {
        all_keys().map(Key::quantity)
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

    use consensus_bench_load::ledger::Counts;
    use protocol_core::Counters;

    use super::*;
    use crate::metric::Window;

    #[test]
    fn formulas_divide_the_counts_of_a_window() {
        let mut counters =
            Counters { syncs: 30, proposals: 25, proposed_commands: 100, ..Counters::default() };
        counters.traffic[Protocol.index()] = protocol_core::Traffic { messages: 400, bytes: 8_000 };
        counters.traffic[Heartbeat.index()] = protocol_core::Traffic { messages: 10, bytes: 50 };
        let window = Window {
            duration_ns: 500_000_000,
            requests: Counts { due: 125, answered: 100, failed: 25, timed_out: 0, arrived: 100 },
            commits: 100,
            counters: Some(counters),
            cpu_ns: Some(70_000),
            ..Window::default()
        };

        for (key, expected) in [
            (THROUGHPUT_PER_S, Some(200.0)),
            (SUCCESS_RATIO, Some(0.8)),
            (CPU_NS_PER_COMMIT, Some(700.0)),
            (MESSAGES_PER_COMMIT, Some(4.0)),
            (BYTES_PER_COMMIT, Some(80.0)),
            (SYNCS_PER_COMMIT, Some(0.3)),
            (COMMANDS_PER_PROPOSAL, Some(4.0)),
            (HEARTBEATS_PER_S, Some(20.0)),
            (ALLOCATIONS_PER_COMMIT, None),
            (MESSAGES_PER_WAKE_UP, None),
        ] {
            assert_eq!(key.value_in(&window), expected, "{key}");
        }
    }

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
