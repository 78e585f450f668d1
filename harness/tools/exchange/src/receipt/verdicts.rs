//! What faults in real time show on any machine: questions that each cycle answers with yes or no.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::number;
use consensus_bench_data::plan::{Episode, EventKind};
use consensus_bench_data::results::{ELECTION_WINDOW, FaultCycle};
use consensus_bench_data::row::Row;
use consensus_bench_data::scenario::{FaultKind, FaultTarget};

/// Leaves room for two elections that fail.
const TIMEOUTS: f64 = 3.0;

/// In how many cycles of a fault the answer to a question was yes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// Cycles with the answer yes.
    pub yes: u32,
    /// All cycles.
    pub cycles: u32,
}

/// By fault and question. Virtual time has none: its counts say more.
pub(super) fn of(row: &Row) -> BTreeMap<String, Tally> {
    let mut verdicts = BTreeMap::new();
    if row.work.is_virtual() || !row.safety.checked {
        return verdicts;
    }
    let window = |name, ms: f64| number(row, name).map_or(ms * 1e6, |ns| ns.0);
    let shortest_ns = window(ELECTION_WINDOW[0], row.timing.election_min_ms);
    let limit_ns = TIMEOUTS * window(ELECTION_WINDOW[1], row.timing.election_max_ms);
    let episodes = row.episodes();
    for fault in row.faults.iter().filter(|fault| fault.not_measured.is_none() && !fault.cycles.is_empty()) {
        let mut ask = |question: &str, is_yes: &dyn Fn(&FaultCycle) -> bool| {
            let yes = fault.cycles.iter().filter(|cycle| is_yes(cycle)).count() as u32;
            let tally = Tally { yes, cycles: fault.cycles.len() as u32 };
            verdicts.insert(format!("{}_{question}", fault.fault), tally);
        };
        ask("commits_again", &|cycle| cycle.first_commit_ns.is_some());
        // The end of a shorter fault would end the outage too.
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

/// Whether time-outs decide the outage of an episode, and not the speed of the machine.
fn only_loses_leader(episode: &Episode) -> bool {
    let [event] = episode.events[..] else { return false };
    matches!(event.kind, EventKind::Fault(FaultKind::Crash | FaultKind::Pause | FaultKind::Cut))
        && event.target == Some(FaultTarget::Leader)
}
