//! The quantities that the summary of a run shows for a protocol, and where a result keeps them. This module is for the
//! crates of the harness, and not exported to programs.

use crate::results::key::Part;
use crate::results::metrics::RUNG_CPU;
use crate::results::{CurvePoint, Metric, Number, ScenarioResult};

/// The highest rate that holds the target.
pub const HIGHEST_RATE: &str = "sustainable_per_s";
/// The CPU time of all replicas per commit, while they have more work than they can do.
pub const SATURATED_CPU: &str = "saturated_cpu_ns_per_commit";
/// The heap that all replicas of a library hold after [`MEMORY_COMMANDS`] commands.
pub const OWN_MEMORY: &str = "own_heap_bytes";
/// The longest gap between commits after the leader's crash.
pub const OUTAGE: &str = "crash_leader_unavailability_ns";
/// The share of that fault's time with commits.
pub const AVAILABILITY: &str = "crash_leader_availability_ratio";

/// Most protocols keep something of every command for a while, so memory is read after a fixed number of them.
pub const MEMORY_COMMANDS: u64 = 10_000;

/// The metric with the median CPU time per commit of the probes at one rate.
pub fn cpu_of_rung(rate_per_s: f64, cpu_ns: f64, probes: usize) -> Metric {
    Metric::measured(&name_of_rung(rate_per_s), cpu_ns, None, probes as u64)
}

/// The CPU time per commit at a point of a result's curve, in nanoseconds.
pub fn cpu_at(result: &ScenarioResult, point: &CurvePoint) -> Option<f64> {
    result.metric(&name_of_rung(point.offered_per_s)).map(|metric| metric.value)
}

fn name_of_rung(rate_per_s: f64) -> String {
    Part::Rung(rate_per_s).name_of(RUNG_CPU)
}

/// The peak resident memory of replicas that are processes of their own. A library shares its process with the harness,
/// whose records are most of the resident memory.
pub fn resident_memory(result: &ScenarioResult) -> Option<Number> {
    // The messages of servers are not counted.
    let is_server = result.metric("messages_per_commit").is_none();
    result.number("rss_bytes_max").filter(|_| is_server || result.is_placed())
}
