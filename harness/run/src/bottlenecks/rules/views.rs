//! The rule for views that time out although no replica failed.

use protocol_core::Order;

use crate::bottlenecks::facts::Facts;
use crate::bottlenecks::finding::{Finding, format_duration};
use consensus_bench_data::metric;
use consensus_bench_data::results::{Change, Confidence, Resource, Severity};

/// Above this share of a core, requests may also be waiting because of load.
const MAX_IDLE_CORES: f64 = 0.5;
/// The corresponding share of all cores, because a library may have its own threads.
const MAX_IDLE_MACHINE_SHARE: f64 = 0.8;
/// The minimum and maximum impact. It is only an estimate, because views that end by timeout are not counted
/// separately.
const IMPACT_RANGE: (f64, f64) = (0.25, 0.9);

/// Finds views that time out needlessly. New views are normal if leaders rotate, so they count only if requests wait as
/// long as a timeout. Another rule covers timeouts that are too short for the links.
pub(super) fn needless_change(facts: &Facts) -> Option<Finding> {
    let timing = facts.timing?;
    let conduct = facts.conduct.as_ref()?;
    let waited = facts.response_ns_p99?;
    let seconds = facts.measured_s.filter(|&seconds| seconds > 0.0)?;
    let time_out = timing.election_min_ms * 1e6;
    let heartbeat = timing.heartbeat_ms * 1e6;
    let links = facts.round_trip_ns_max.unwrap_or_default();
    let is_idle = match facts.cluster_thread_cores {
        Some(cores) => cores < MAX_IDLE_CORES,
        // Virtual time does not show how busy replicas are, but closed-loop clients can't overload them.
        None => !facts.is_open_loop,
    };
    let is_idle = is_idle && facts.cpu_machine_share.is_none_or(|share| share < MAX_IDLE_MACHINE_SHARE);
    let fits_links = time_out >= links + heartbeat && 2.0 * links < waited;
    if facts.order != Some(Order::Total)
        || conduct.view_changes == 0
        || waited < time_out
        || time_out <= 0.0
        || !is_idle
        || !fits_links
    {
        return None;
    }
    let reason = format!(
        "{} views ended in a run without a fault, and the p99 response time ({}) matches the view time-out ({}), \
         while the replicas were mostly idle",
        conduct.view_changes,
        format_duration(waited),
        format_duration(time_out)
    );
    let action = "find out which message the view is waiting for when it times out";
    let lost = conduct.view_changes as f64 * timing.election_min_ms / 1e3 / seconds;
    let found = Finding::new("needless-view-change", Resource::System, Severity::High, reason)
        .impact(lost.clamp(IMPACT_RANGE.0, IMPACT_RANGE.1))
        .confidence(if facts.cluster_thread_cores.is_some() { Confidence::High } else { Confidence::Medium })
        .seen(facts, metric::RESPONSE_NS_P99.name(), waited, Some(time_out), "ns")
        .seen(facts, "view_changes", conduct.view_changes as f64, Some(0.0), "1");
    let found = match facts.cluster_thread_cores {
        Some(cores) => {
            found.seen(facts, metric::CLUSTER_THREAD_CORES.name(), cores, Some(MAX_IDLE_CORES), "cores")
        }
        None => found,
    };
    Some(found.change(Change::Code { place: facts.implementation.clone(), action: action.into() }))
}
