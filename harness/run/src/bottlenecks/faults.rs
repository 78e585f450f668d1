//! The effects of individual faults, whether each had its own cluster or they shared a timeline.

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{FaultResult, FaultTimeline, ScenarioResult, Strike};
use consensus_bench_data::scenario::{Episode, EventKind, FaultKind, FaultTarget};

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
pub(super) fn measured_episodes(row: &ScenarioResult) -> impl Iterator<Item = (Episode, &FaultResult)> {
    let with_results = |episode: Episode| {
        let found = row.faults.iter().find(|fault| fault.fault == episode.name)?;
        Some((episode, found))
    };
    row.scenario.episodes().into_iter().filter_map(with_results)
}

/// Returns a metric of an episode. A value that is not finite counts as absent.
pub(super) fn episode_metric(fault: &FaultResult, key: &Key) -> Option<f64> {
    let found = fault.metric(key)?;
    Some(found.value).filter(|value| value.is_finite())
}

/// Returns the outage after the first crash of the leader, in the median cycle.
pub(super) fn outage_after_crash(row: &ScenarioResult) -> Option<f64> {
    Some(leader_faults(row, EventKind::Fault(FaultKind::Crash)).first()?.outage_ns)
}

/// Returns the faults of one kind that hit only the leader, and whose outage no other event had a part in.
pub(super) fn leader_faults(row: &ScenarioResult, kind: EventKind) -> Vec<LeaderFault<'_>> {
    let mut all = Vec::new();
    for (episode, found) in measured_episodes(row) {
        let Some(longest_ns) = episode_metric(found, metric::UNAVAILABILITY_NS) else { continue };
        let is_replaced = episode_metric(found, metric::REPLACED_SHARE).map(|share| share > 0.0);
        let fault =
            |duration_ns, outage_ns| LeaderFault { episode: found, duration_ns, outage_ns, is_replaced };
        let records = row.record.cycles_of(&episode.name);
        let hits_leader =
            |strike: &&Strike| strike.event.kind == kind && strike.hit_leader && strike.replicas.len() == 1;
        if let [one] = episode.events[..] {
            // A replica that is named may or may not be the leader, which only the record shows.
            let always_hit = !records.is_empty()
                && records.iter().all(|cycle| cycle.strikes.iter().any(|one| hits_leader(&one)));
            if always_hit || one.kind == kind && one.target == Some(FaultTarget::Leader) {
                all.push(fault(
                    found.cycles.iter().map(|cycle| cycle.fault_ns as f64).reduce(f64::min),
                    longest_ns,
                ));
            }
            continue;
        }
        // Only the cycle with the median outage has the commits that tell the events' outages apart.
        for (cycle, record) in found.cycles.iter().zip(records) {
            let Some(commits) = &cycle.timeline else { continue };
            all.extend(record.strikes.iter().filter(hits_leader).filter_map(|strike| {
                let outage_ns =
                    own_outage_ns(strike, &record.strikes, commits)?.min(cycle.unavailability_ns as f64);
                Some(fault(Some((strike.ended_ns - strike.began_ns) as f64), outage_ns))
            }));
        }
    }
    all
}

/// Returns the longest outage that began during one of the `strikes` of a timeline, to within a bin. Returns `None` if
/// there was none, or if another event may have had a part in it.
fn own_outage_ns(strike: &Strike, strikes: &[Strike], timeline: &FaultTimeline) -> Option<f64> {
    let commits = &timeline.commits;
    let first_ns = strikes.first()?.began_ns;
    let bin = |ns: u64| {
        let index = ((ns.saturating_sub(first_ns) as f64 / 1e9 - timeline.from_s) / timeline.bin_s) as usize;
        index.min(commits.len())
    };
    let empty_from = |start: usize| commits[start..].iter().take_while(|&&count| count == 0).count();
    let began = bin(strike.began_ns);
    let (bins, start) = (began..=bin(strike.lifted_ns)).map(|start| (empty_from(start), start)).max()?;
    let is_apart = |other: &Strike| {
        let served_since =
            || commits.iter().take(began).skip(bin(other.ended_ns) + 1).any(|&count| count > 0);
        std::ptr::eq(other, strike) || bin(other.began_ns) > start + bins || served_since()
    };
    // On average, an outage also covers half of the bin on each side.
    (bins > 0 && strikes.iter().all(is_apart)).then(|| (bins + 1) as f64 * timeline.bin_s * 1e9)
}
