//! The metrics that the summary of a run shows for a protocol. This module is internal to the harness and not
//! exported to programs.

use std::sync::LazyLock;

use crate::metric::{self, Key, Part};
use crate::results::{CurvePoint, Metric, Number, Outcome, ScenarioResult, System};
use crate::scenario::{Lifespan, StorageConfig, TransportKind, Work};

/// The longest gap between commits after the leader's crash.
pub static OUTAGE: LazyLock<Key> = LazyLock::new(|| after_leader_crash(metric::UNAVAILABILITY_NS));
/// The share of the requests during that fault that succeeded.
pub static AVAILABILITY: LazyLock<Key> = LazyLock::new(|| after_leader_crash(metric::AVAILABILITY_RATIO));
/// The share of the requests during that fault that were answered on time.
pub static ON_TIME: LazyLock<Key> = LazyLock::new(|| after_leader_crash(metric::ON_TIME_RATIO));
/// The longest delay with which an answer is on time. It counts from the median response time before the fault.
pub const ON_TIME_DELAY_MS: u64 = 100;

/// The number of commands after which memory is measured. It is fixed, because most protocols retain data for every
/// command for a while.
pub const MEMORY_COMMANDS: u64 = 10_000;

fn after_leader_crash(key: &Key) -> Key {
    key.at(Part::Episode("crash_leader".into()))
}

/// Returns whether a result's replicas have sockets and a log on disk.
pub fn is_durable(row: &ScenarioResult) -> bool {
    row.scenario.network.kind == TransportKind::Tcp && row.scenario.storage == StorageConfig::Wal
}

/// Returns the number of commands that fixed work asks for.
pub fn fixed_commands(work: Lifespan) -> u64 {
    work.commands.unwrap_or(Lifespan::USUAL_COMMANDS)
}

/// Returns the second number of requests in flight with which fixed work is measured: a quarter of the first.
pub fn fewer_clients(clients: usize) -> usize {
    clients.div_ceil(4)
}

/// Returns whether a row of fixed work got fewer commands because of its time limit.
pub fn was_cut_short(row: &ScenarioResult) -> bool {
    let Work::FixedWork(work) = row.scenario.work else { return false };
    row.outcome == Outcome::Completed
        && row.metric(metric::FIXED_COMMANDS).is_some_and(|done| done.value < fixed_commands(work) as f64)
}

/// Returns the metric for the median CPU time per commit of the probes at one rate.
pub fn cpu_of_rung(rate_per_s: f64, cpu_ns: f64, probes: usize) -> Metric {
    Metric::measured(&metric::CURVE_CPU_NS_PER_COMMIT.at(Part::Rung(rate_per_s)), cpu_ns, None, probes as u64)
}

/// Returns the CPU time per commit at a point of a result's curve, in nanoseconds.
pub fn cpu_at(row: &ScenarioResult, point: &CurvePoint) -> Option<f64> {
    row.metric(metric::CURVE_CPU_NS_PER_COMMIT.at(Part::Rung(point.offered_per_s))).map(|metric| metric.value)
}

/// Returns the resident memory of the replicas. For a library that is what they add to a fresh process, because the peak
/// of its process is mostly the harness's.
pub fn resident_memory(row: &ScenarioResult) -> Option<Number> {
    row.number(if row.system == System::Library { metric::RSS_BYTES_ADDED } else { metric::RSS_BYTES_MAX })
}
