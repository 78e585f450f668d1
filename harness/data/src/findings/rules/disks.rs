//! What faults of disks showed, which is in the result and not in the facts of a load.

use crate::findings::facts::Facts;
use crate::findings::finding::{Finding, time};
use crate::results::{Confidence, FaultResult, Resource, ScenarioResult, Severity};

/// An outage that lasts for this share of the fault lasts as long as it.
const ALL_THE_TIME: f64 = 0.9;

/// A leader whose disk stands still keeps its place, which is an outage.
pub(in crate::findings) fn stalled_leader(result: &ScenarioResult) -> Option<Finding> {
    let fault = result.faults.iter().find(|fault| fault.fault == "disk_stall_leader")?;
    let (outage, replaced) = (metric(fault, "unavailability_ns")?, metric(fault, "replaced_share")?);
    let lasted = fault.cycles.iter().map(|cycle| cycle.fault_ns).min()? as f64;
    if replaced > 0.0 || outage < ALL_THE_TIME * lasted {
        return None;
    }
    let reason = format!(
        "the leader's disk stalled for {}, and the outage lasted as long: the leader kept sending heartbeats, so no \
         other replica took over",
        time(lasted)
    );
    Some(of_disks("disk-stall", reason).seen(&facts(fault), "unavailability_ns", outage, Some(lasted), "ns"))
}

/// A replica whose flush failed runs on, and takes no part.
pub(in crate::findings) fn idle_after_failure(result: &ScenarioResult) -> Option<Finding> {
    let idle = |fault: &&FaultResult| metric(fault, "restart_needed_share").is_some_and(|share| share > 0.0);
    let fault = result.faults.iter().filter(|fault| fault.fault.starts_with("flush_error")).find(idle)?;
    let share = metric(fault, "restart_needed_share")?;
    let reason = format!(
        "after an fsync error the replica kept running but stopped participating, in {:.0} % of the cycles: until it \
         was restarted, the cluster silently tolerated one failure less",
        share * 100.0
    );
    Some(of_disks("failed-flush", reason).seen(&facts(fault), "restart_needed_share", share, Some(0.0), "1"))
}

fn of_disks(rule: &'static str, reason: String) -> Finding {
    Finding::new(rule, Resource::Fsync, Severity::High, reason).impact(1.0).confidence(Confidence::High)
}

fn metric(fault: &FaultResult, name: &str) -> Option<f64> {
    fault.metrics.iter().find(|metric| metric.name == name).map(|metric| metric.value)
}

fn facts(fault: &FaultResult) -> Facts {
    Facts { source: fault.fault.clone(), ..Facts::default() }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::files;
    use crate::results::{FaultCycle, Metric};

    fn with(fault: &str, metrics: &[(&str, f64)]) -> ScenarioResult {
        let mut result =
            files::parse_results(Path::new("sample"), files::SAMPLE).unwrap().results.swap_remove(0);
        let cycle = FaultCycle {
            replicas: vec![0],
            fault_ns: 2_000_000_000,
            rate_before_per_s: 100.0,
            unavailability_ns: 0,
            first_commit_ns: None,
            recovered_ns: None,
            backlog_drain_ns: None,
            p99_before_ns: 0,
            p99_during_ns: 0,
            failed: 0,
            acknowledged_during: 0,
            views: 0,
            seed: None,
            caught_up_ns: None,
            timeline: None,
        };
        let metrics = metrics.iter().map(|&(name, value)| Metric::measured(name, value, None, 1)).collect();
        result.faults =
            vec![FaultResult { metrics, cycles: vec![cycle], ..FaultResult::empty(fault.into(), true) }];
        result
    }

    #[test]
    fn an_outage_as_long_as_the_stall_is_found_unless_another_leads() {
        let of = |outage: f64, replaced: f64| {
            stalled_leader(&with(
                "disk_stall_leader",
                &[("unavailability_ns", outage), ("replaced_share", replaced)],
            ))
        };
        assert!(of(2e9, 0.0).unwrap().reason.contains("stalled for 2.00 s"));
        assert!(of(1.5e9, 1.0).is_none() && of(5e6, 0.0).is_none());
    }

    #[test]
    fn a_replica_that_needs_a_restart_is_found() {
        let of = |share| {
            idle_after_failure(&with("flush_error_once_follower", &[("restart_needed_share", share)]))
        };
        assert!(of(0.5).unwrap().reason.contains("50 %") && of(0.0).is_none());
    }
}
