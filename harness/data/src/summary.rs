//! The metrics that the summary of a run shows for a protocol, and their names in results. This module is internal to
//! the harness and not exported to programs.

use crate::results::key::Part;
use crate::results::metrics::RUNG_CPU;
use crate::results::{CurvePoint, Metric, Number};
use crate::row::Row;
use crate::scenario::{StorageConfig, TransportKind};

/// The highest rate that meets the latency target.
pub const HIGHEST_RATE: &str = "sustainable_per_s";
/// The highest rate on clusters that are seconds old. A result has it if `HIGHEST_RATE` was measured on an aged
/// cluster.
pub const YOUNG_RATE: &str = "young_sustainable_per_s";
/// The commands that the aged cluster had committed.
pub const AGED_BY: &str = "aged_by_commands";
/// The part of [`SATURATED_CPU`] that the harness's clients and driver take.
pub const HARNESS_CPU: &str = "harness_cpu_ns_per_commit";
/// The time of a fixed computation between the probes, which shows the machine's speed.
pub const FIXED_COMPUTATION: &str = "fixed_computation_ns";
/// The commands of a long life.
pub const LIFE_COMMANDS: &str = "life_commands";
/// The time on the replicas' clocks at the end of a long life.
pub const LIFE_AGE: &str = "life_age_ns";
/// The longest time for which the replicas of a long life delayed commands.
pub const LONGEST_PAUSE: &str = "longest_pause_ns";
/// The commands before that pause.
pub const PAUSE_PLACE: &str = "longest_pause_after_commands";
/// The time per commit in the first tenth of a long life, without pauses.
pub const YOUNG_COST: &str = "young_ns_per_commit";
/// The time per commit in the last tenth of a long life, without pauses.
pub const AGED_COST: &str = "aged_ns_per_commit";
/// [`AGED_COST`] divided by [`YOUNG_COST`].
pub const AGEING: &str = "ageing_factor";
/// The most memory that the replicas held in the last quarter of a long life.
pub const SETTLED_MEMORY: &str = "settled_heap_bytes";
/// The growth of that memory per command; a result has it only if the memory has not settled.
pub const UNSETTLED_GROWTH: &str = "unsettled_bytes_per_commit";
/// The flushes that a write to an idle cluster waits for, one after the other.
pub const FLUSHES: &str = "flushes_in_sequence";
/// The CPU time of all replicas per commit, while they have more work than they can do.
pub const SATURATED_CPU: &str = "saturated_cpu_ns_per_commit";
/// The heap that all replicas of a library hold after [`MEMORY_COMMANDS`] commands.
pub const OWN_MEMORY: &str = "own_heap_bytes";
/// The longest gap between commits after the leader's crash.
pub const OUTAGE: &str = "crash_leader_unavailability_ns";
/// The share of that fault's time with commits.
pub const AVAILABILITY: &str = "crash_leader_availability_ratio";

/// The number of commands after which memory is measured. It is fixed, because most protocols retain data for every
/// command for a while.
pub const MEMORY_COMMANDS: u64 = 10_000;

/// Returns whether a result's replicas have sockets and a log on disk.
pub fn is_durable(row: &Row) -> bool {
    row.plan.network.kind == TransportKind::Tcp && row.plan.storage == StorageConfig::Wal
}

/// Returns the highest rate of clusters that are seconds old, which is what other short measurements compare with.
pub fn young_rate(row: &Row) -> Option<Number> {
    let mut highest = row.number(HIGHEST_RATE)?;
    highest.metric.value = row.metric(YOUNG_RATE).map_or(highest.metric.value, |young| young.value);
    Some(highest)
}

/// Returns the metric for the median CPU time per commit of the probes at one rate.
pub fn cpu_of_rung(rate_per_s: f64, cpu_ns: f64, probes: usize) -> Metric {
    Metric::measured(&rung_metric_name(rate_per_s), cpu_ns, None, probes as u64)
}

/// Returns the CPU time per commit at a point of a result's curve, in nanoseconds.
pub fn cpu_at(row: &Row, point: &CurvePoint) -> Option<f64> {
    row.metric(&rung_metric_name(point.offered_per_s)).map(|metric| metric.value)
}

fn rung_metric_name(rate_per_s: f64) -> String {
    Part::Rung(rate_per_s).name_of(RUNG_CPU)
}

/// Returns the peak resident memory, if the replicas are separate processes. A library shares its process with the
/// harness, whose records make up most of the resident memory.
pub fn resident_memory(row: &Row) -> Option<Number> {
    // The messages of servers are not counted.
    let is_server = row.metric("messages_per_commit").is_none();
    row.number("rss_bytes_max").filter(|_| is_server || row.plan.placement.place.is_some())
}
