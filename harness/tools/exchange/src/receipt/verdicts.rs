//! Machine-independent results of faults in real time, as questions that each cycle answers with yes or no.

use std::collections::BTreeMap;

use consensus_bench_data::metric;
use serde::{Deserialize, Serialize};

use super::stored_metric;
use consensus_bench_data::results::{FaultCycle, ScenarioResult};
use consensus_bench_data::scenario::{Episode, EventKind, FaultKind, FaultTarget};

/// The outage limit in election timeouts. It allows for two failed elections.
const MAX_OUTAGE_TIMEOUTS: f64 = 3.0;

/// The number of a fault's cycles in which the answer to a question was yes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// The number of cycles with the answer yes.
    pub yes: u32,
    /// The total number of cycles.
    pub cycles: u32,
}

/// Returns a row's tallies by fault and question. Rows in virtual time have none, because their exact counts are more
/// informative.
pub(super) fn tallies_for(row: &ScenarioResult) -> BTreeMap<String, Tally> {
    let mut verdicts = BTreeMap::new();
    if row.scenario.work.is_virtual() || !row.safety.checked {
        return verdicts;
    }
    let window = |name, ms: f64| stored_metric(row, name).map_or(ms * 1e6, |ns| ns.0);
    let shortest_ns = window(metric::ELECTION_WINDOW_NS_MIN, row.timing.election_min_ms);
    let limit_ns = MAX_OUTAGE_TIMEOUTS * window(metric::ELECTION_WINDOW_NS_MAX, row.timing.election_max_ms);
    let episodes = row.scenario.episodes();
    for fault in row.faults.iter().filter(|fault| fault.not_measured.is_none() && !fault.cycles.is_empty()) {
        let mut ask = |question: &str, is_yes: &dyn Fn(&FaultCycle) -> bool| {
            let yes = fault.cycles.iter().filter(|cycle| is_yes(cycle)).count() as u32;
            let tally = Tally { yes, cycles: fault.cycles.len() as u32 };
            verdicts.insert(format!("{}_{question}", fault.fault), tally);
        };
        ask("commits_again", &|cycle| cycle.first_commit_ns.is_some());
        // With a shorter fault, the outage could end just because the fault does.
        let is_long = fault.cycles.iter().all(|cycle| cycle.fault_ns as f64 > limit_ns);
        if fault.tolerated
            && is_long
            && episodes.iter().any(|one| one.name == fault.fault && only_loses_leader(one))
        {
            ask("outage_over_half_a_timeout", &|cycle| cycle.unavailability_ns as f64 > shortest_ns / 2.0);
            ask("outage_under_3_timeouts", &|cycle| (cycle.unavailability_ns as f64) < limit_ns);
        }
    }
    verdicts
}

/// Returns whether the episode only takes out the leader, so that its outage depends on timeouts rather than on the
/// machine's speed.
fn only_loses_leader(episode: &Episode) -> bool {
    let [event] = episode.events[..] else { return false };
    matches!(event.kind, EventKind::Fault(FaultKind::Crash | FaultKind::Pause | FaultKind::Cut))
        && event.target == Some(FaultTarget::Leader)
}
