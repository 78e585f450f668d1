//! The cost of an operator's procedure apart from the outage, and its theoretical minimum.

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::Metric;
use consensus_bench_data::scenario::Procedure;
use protocol_core::{Counters, MessageKind};

use super::outage::median_metric;

/// The measurements of the procedures in one cycle.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProcedureCosts {
    /// The time from the start of the first procedure to the end of the last.
    pub(crate) took_ns: u64,
    /// The counters of all replicas, from the start until the end of the observation.
    pub(crate) sent: Counters,
    /// The leader's CPU time during the procedures, or `None` if the leader has no process of its own.
    pub(crate) leader_cpu_ns: Option<u64>,
}

/// Returns the medians over the cycles.
pub(crate) fn procedure_metrics(has_state: bool, changes: &[ProcedureCosts]) -> Vec<Metric> {
    let transfers = changes.iter().filter(|_| has_state);
    let all: [(&Key, Vec<f64>); 3] = [
        (metric::CHANGED_NS, changes.iter().map(|one| one.took_ns as f64).collect()),
        (
            metric::SNAPSHOT_BYTES_SENT,
            transfers.clone().map(|one| one.sent.of(MessageKind::StateTransfer).bytes as f64).collect(),
        ),
        (metric::LEADER_CPU_NS, transfers.filter_map(|one| Some(one.leader_cpu_ns? as f64)).collect()),
    ];
    let seen = all.into_iter().filter(|(_, values)| !values.is_empty());
    seen.map(|(key, values)| median_metric(key, values)).collect()
}

/// Returns the time needed to transfer the state over a link with `bandwidth` bytes per second.
pub(crate) fn transfer_floor(state_bytes: Option<u64>, bandwidth: Option<f64>) -> Option<Metric> {
    Some(Metric::measured(metric::CHANGED_NS_FLOOR, state_bytes? as f64 * 1e9 / bandwidth?, None, 1))
}

/// Returns the minimum numbers of messages and one-way delays for a procedure in Raft. `members` is the size before the
/// change, and a new member is assumed to need no catching up. An entry makes a round trip to the other live members of
/// the new configuration; a successor is told to start an election and is elected (Ongaro, 2014, §4.1 and §3.10).
pub(crate) fn procedure_floor(procedure: Procedure, members: u64) -> Option<(u64, u64)> {
    let round = |members: u64| 2 * (members - 1);
    match procedure {
        Procedure::Add => Some((round(members + 1), 2)),
        Procedure::RemoveFollower => Some((round(members - 1), 2)),
        Procedure::ReplaceDead => Some((2 * round(members), 4)),
        Procedure::MoveLeader => Some((1 + round(members), 3)),
        Procedure::RemoveLeader => Some((1 + round(members) + round(members - 1), 5)),
        _ => None,
    }
}
