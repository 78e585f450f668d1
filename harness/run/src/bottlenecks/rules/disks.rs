//! Rules for disk faults. They read the row itself, because the facts describe only loads.

use crate::bottlenecks::facts::Facts;
use crate::bottlenecks::faults::{LeaderFault, episode_metric, leader_faults, measured_episodes};
use crate::bottlenecks::finding::{Finding, format_duration};
use consensus_bench_data::metric;
use consensus_bench_data::results::{Confidence, FaultResult, Resource, ScenarioResult, Severity};
use consensus_bench_data::scenario::{DiskTrouble, Event, EventKind};

/// An outage of at least this share of the fault's duration counts as lasting throughout the fault.
const FULL_OUTAGE_SHARE: f64 = 0.9;

/// Finds a leader that remains leader while its disk stalls, which causes an outage.
pub(crate) fn stalled_leader(row: &ScenarioResult) -> Option<Finding> {
    leader_faults(row, EventKind::Disk(DiskTrouble::Stall)).iter().find_map(stall_without_failover)
}

fn stall_without_failover(stall: &LeaderFault) -> Option<Finding> {
    let fault = stall.episode;
    let outage = stall.outage_ns;
    let lasted = stall.duration_ns?;
    if stall.is_replaced? || outage < FULL_OUTAGE_SHARE * lasted {
        return None;
    }
    let reason = format!(
        "the leader's disk stalled for {}, and the outage lasted as long: the leader kept sending heartbeats, so no \
         other replica took over",
        format_duration(lasted)
    );
    Some(disk_finding("disk-stall", reason).seen(
        &facts(fault),
        metric::UNAVAILABILITY_NS.name(),
        outage,
        Some(lasted),
        "ns",
    ))
}

/// Finds a replica that keeps running after a failed flush but no longer takes part.
pub(crate) fn idle_after_failure(row: &ScenarioResult) -> Option<Finding> {
    let fails =
        |event: &Event| matches!(event.disk_trouble(), Some(DiskTrouble::FailOnce | DiskTrouble::Fail));
    let mut failing = measured_episodes(row).filter(|(episode, _)| episode.events.iter().any(fails));
    let (fault, share) = failing.find_map(|(_, fault)| {
        Some((fault, episode_metric(fault, metric::RESTART_NEEDED_SHARE).filter(|&share| share > 0.0)?))
    })?;
    let reason = format!(
        "after an fsync error the replica kept running but stopped participating, in {:.0} % of the cycles: until it \
         was restarted, the cluster silently tolerated one failure less",
        share * 100.0
    );
    Some(disk_finding("failed-flush", reason).seen(
        &facts(fault),
        metric::RESTART_NEEDED_SHARE.name(),
        share,
        Some(0.0),
        "1",
    ))
}

fn disk_finding(rule: &'static str, reason: String) -> Finding {
    Finding::new(rule, Resource::Fsync, Severity::High, reason).impact(1.0).confidence(Confidence::High)
}

fn facts(fault: &FaultResult) -> Facts {
    Facts { source: fault.fault.clone(), ..Facts::default() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bottlenecks::rules::tests::row_with_measure;

    use consensus_bench_data::metric::Key;
    use consensus_bench_data::results::{
        CycleRecord, EpisodeRecord, FaultCycle, FaultTimeline, Metric, Strike,
    };

    /// Returns a row with one fault, in the scenario's list named `list`.
    fn with(list: &str, kind: &str, target: &str, metrics: &[(&str, f64)]) -> ScenarioResult {
        let mut row = row_with_measure(&format!("{list} = [{{ kind = '{kind}', target = '{target}' }}]"));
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
        let metrics = metrics
            .iter()
            .map(|&(name, value)| Metric::measured(&Key::parse(name), value, None, 1))
            .collect();
        let empty = FaultResult::empty(row.scenario.episodes().remove(0).name, true);
        row.faults = vec![FaultResult { metrics, cycles: vec![cycle], ..empty }];
        row
    }

    #[test]
    fn stalled_leader_is_found_unless_it_was_replaced() {
        for list in ["fault", "event"] {
            let of = |target: &str, outage: f64, replaced: f64| {
                let metrics = [("unavailability_ns", outage), ("replaced_share", replaced)];
                stalled_leader(&with(list, "disk_stall", target, &metrics))
            };
            assert!(of("leader", 2e9, 0.0).unwrap().reason.contains("stalled for 2.00 s"));
            assert!(of("leader", 1.9e9, 1.0).is_none() && of("leader", 5e6, 0.0).is_none());
            assert!(of("majority", 2e9, 0.0).is_none());
        }
    }

    #[test]
    fn stalled_leader_is_found_on_a_timeline_if_the_outage_is_its_own() {
        // The leader's disk stalls from 3 s to 5 s, and a follower is paused for 1 s.
        let found = |pause_s: u64, outage: std::ops::Range<usize>| {
            let mut row = row_with_measure(&format!(
                "event = [{{ kind = 'pause', target = 'follower', at_s = {pause_s}, for_s = 1 }}, \
                 {{ kind = 'disk_stall', replica = 'leader', at_s = 3, for_s = 2 }}]"
            ));
            let episode = row.scenario.episodes().remove(0);
            let strike = |&event: &Event| {
                let span = episode.span_ns(&event);
                let hit_leader = event.target.is_none();
                let began_ns = span.start;
                let ended_ns = span.end;
                let replicas = vec![u32::from(!hit_leader)];
                Strike {
                    event,
                    replicas,
                    hit_leader,
                    began_ns,
                    held_ns: began_ns,
                    lifted_ns: ended_ns,
                    ended_ns,
                    met_no_flush: false,
                }
            };
            let mut strikes: Vec<_> = episode.events.iter().map(strike).collect();
            strikes.sort_by_key(|strike| strike.began_ns);
            let from_s = -(strikes[0].began_ns as f64) / 1e9;
            let cycles = vec![CycleRecord { strikes, ..CycleRecord::default() }];
            row.record.episodes = vec![EpisodeRecord { name: episode.name.clone(), cycles }];
            let metrics = [("unavailability_ns", 2e9), ("replaced_share", 0.0)];
            let mut fault = with("event", "disk_stall", "leader", &metrics).faults.remove(0);
            let commits = (0..80).map(|bin| u64::from(!outage.contains(&bin))).collect();
            fault.cycles[0].timeline = Some(FaultTimeline { from_s, bin_s: 0.1, commits });
            fault.cycles[0].unavailability_ns = 2_000_000_000;
            row.faults = vec![FaultResult { fault: episode.name, ..fault }];
            stalled_leader(&row).is_some()
        };
        assert!(found(0, 31..50) && found(6, 31..50));
        assert!(!found(0, 1..20), "the outage came before the stall");
        assert!(!found(4, 31..50), "the pause had a part in the outage");
    }

    #[test]
    fn a_replica_that_needs_a_restart_is_found() {
        for list in ["fault", "event"] {
            let of = |kind, share| {
                idle_after_failure(&with(list, kind, "follower", &[("restart_needed_share", share)]))
            };
            assert!(of("flush_error_once", 0.5).unwrap().reason.contains("50 %"));
            assert!(of("flush_error_once", 0.0).is_none() && of("disk_stall", 0.5).is_none());
        }
    }
}
