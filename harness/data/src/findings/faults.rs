//! The effects of individual faults, whether each had its own cluster or they shared a timeline.

use crate::results::FaultResult;
use crate::row::Row;
use crate::scenario::plan::{Episode, EventKind};
use crate::scenario::{FaultKind, FaultTarget};

/// A fault that hit the leader, with the outage that it alone caused.
pub(super) struct LeaderFault<'a> {
    /// The results of its episode.
    pub(super) episode: &'a FaultResult,
    pub(super) duration_ns: Option<f64>,
    pub(super) outage_ns: f64,
    /// For a disk fault, whether another replica became leader before the fault ended.
    pub(super) is_replaced: Option<bool>,
}

/// Returns the episodes of a row, each with its results.
pub(super) fn measured_episodes(row: &Row) -> impl Iterator<Item = (Episode, &FaultResult)> {
    let with_results = |episode: Episode| {
        let found = row.faults.iter().find(|fault| fault.fault == episode.name)?;
        Some((episode, found))
    };
    row.episodes().into_iter().filter_map(with_results)
}

/// Returns a metric of an episode. A value that is not finite counts as absent.
pub(super) fn episode_metric(fault: &FaultResult, name: &str) -> Option<f64> {
    let found = fault.metrics.iter().find(|metric| metric.name == name)?;
    Some(found.value).filter(|value| value.is_finite())
}

/// Returns the outage after the first crash of the leader, in the median cycle.
pub(super) fn outage_after_crash(row: &Row) -> Option<f64> {
    Some(leader_faults(row, EventKind::Fault(FaultKind::Crash)).first()?.outage_ns)
}

/// Returns the faults of one kind that hit the leader and were the only event of their episode.
pub(super) fn leader_faults(row: &Row, kind: EventKind) -> Vec<LeaderFault<'_>> {
    let mut all = Vec::new();
    for (episode, found) in measured_episodes(row) {
        let Some(outage_ns) = episode_metric(found, "unavailability_ns") else { continue };
        if matches!(episode.events[..], [one] if one.kind == kind && one.target == Some(FaultTarget::Leader))
        {
            all.push(LeaderFault {
                episode: found,
                duration_ns: found.cycles.iter().map(|cycle| cycle.fault_ns as f64).reduce(f64::min),
                outage_ns,
                is_replaced: episode_metric(found, "replaced_share").map(|share| share > 0.0),
            });
        }
    }
    all
}
