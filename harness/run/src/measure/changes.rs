//! What an operator's procedure took, beside the outage, and the least that it could.

use consensus_bench_data::results::Metric;
use consensus_bench_data::scenario::Procedure;
use protocol_core::{Counters, MessageKind};

use super::outage::median_metric;

/// The procedures of one cycle.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ChangeCycle {
    /// From the beginning of the first procedure until the last one was done.
    pub(crate) took_ns: u64,
    /// By all replicas, from its beginning for as long as the cluster was watched.
    pub(crate) sent: Counters,
    /// While it lasted; none where the leader has no process of its own.
    pub(crate) leader_cpu_ns: Option<u64>,
}

/// Medians over the cycles.
pub(crate) fn change_metrics(has_state: bool, changes: &[ChangeCycle]) -> Vec<Metric> {
    let transfers = changes.iter().filter(|_| has_state);
    let all: [(&str, Vec<f64>); 3] = [
        ("changed_ns", changes.iter().map(|one| one.took_ns as f64).collect()),
        (
            "snapshot_bytes_sent",
            transfers.clone().map(|one| one.sent.of(MessageKind::StateTransfer).bytes as f64).collect(),
        ),
        ("leader_cpu_ns", transfers.filter_map(|one| Some(one.leader_cpu_ns? as f64)).collect()),
    ];
    let seen = all.into_iter().filter(|(_, values)| !values.is_empty());
    seen.map(|(name, values)| median_metric(name, values)).collect()
}

/// The time that the state takes on a link of so many bytes per second.
pub(crate) fn transfer_floor(state_bytes: Option<u64>, bandwidth: Option<f64>) -> Option<Metric> {
    Some(Metric::measured("changed_ns_floor", state_bytes? as f64 * 1e9 / bandwidth?, None, 1))
}

/// Messages and one-way delays in Raft with so many members before, when a new one needs no catching up. An entry goes
/// to the other live members after it and back; a successor is told to stand, and elected (Ongaro, 2014, §4.1 and §3.10).
pub(crate) fn change_floor(procedure: Procedure, members: u64) -> Option<(u64, u64)> {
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
